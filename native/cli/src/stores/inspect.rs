//! `inspect`: describes a data directory or backup offline, without modifying it.

use crate::base::output::{Failure, Output};
use crate::client::backup_file::{BackupFile, Kind};
use anyhow::anyhow;
use clap::Args;
use raftwerk_disk::inspect::{self, Inspection, MembersRecord, Replica, SharedWal, Snapshot};
use raftwerk_node::access::{Access, Password};
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::metrics::pluralize;
use raftwerk_wire::ranges::MAIN;
use serde_json::json;
use std::fmt::Write;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// Flags of `raftwerk inspect`.
#[derive(Debug, Args)]
pub struct InspectFlags {
    /// Data directory or backup file. `-` reads a backup from standard input.
    #[arg(value_name = "PATH")]
    dir: PathBuf,
    /// Show the log entries in this inclusive interval, such as 17..20, 17.. or ..20.
    #[arg(long, value_name = "FROM..TO", value_parser = range)]
    entries: Option<RangeInclusive<u64>>,
    /// Show entries from this range's log instead of main's.
    #[arg(long = "of", value_name = "RANGE", requires = "entries")]
    range: Option<String>,
    /// Exit with status 1 if any data is corrupt or was written by a newer version.
    #[arg(long)]
    pub check: bool,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

/// Runs `inspect`. Also returns whether the data is free of corruption.
pub fn inspect(flags: &InspectFlags) -> Result<(Output, bool), Failure> {
    if flags.dir == Path::new("-") || (flags.dir.exists() && !flags.dir.is_dir()) {
        if flags.entries.is_some() {
            let message = "--entries needs a data directory: a backup has no log";
            return Err(Failure::new("usage", message));
        }
        // Opening a backup fails if it is corrupt.
        let file = BackupFile::open(&flags.dir)?;
        return Ok((backup(&file), /* is_intact */ true));
    }
    let report = inspect::inspect(&flags.dir, flags.entries.clone());
    let mut report = report.map_err(|err| Failure::new("unreadable", err.to_string()))?;
    if let Some(name) = flags.range.as_ref().filter(|name| *name != MAIN) {
        // `shared` is the WAL that holds the logs of all range replicas on this node.
        let mut replicas = report.shared.iter().flat_map(|log| &log.replicas);
        let replica = replicas.find(|item| item.range.as_ref() == Some(name));
        let message = format!("this directory has no replica of range {name}");
        let replica = replica.ok_or_else(|| Failure::new("no_such_range", message))?;
        report.entries = replica.entries.clone();
    }
    let output = Output {
        plain: format_report(&report).into_bytes(),
        json: json!(report),
        note: None,
    };
    let mut replicas = report.shared.iter().flat_map(|log| &log.replicas);
    // A suspect log has been repaired, but may have lost acknowledged entries. `newer` describes
    // data that a later version has written, and that this one cannot check.
    let is_suspect = report.suspect.is_some() || replicas.any(|item| item.suspect.is_some());
    let is_intact = report.damage.is_empty() && !is_suspect && report.newer.is_none();
    Ok((output, is_intact))
}

/// Describes a verified backup.
fn backup(file: &BackupFile) -> Output {
    let header = &file.preamble.header;
    let leases = file.preamble.leases.len();
    let access = file.users.clone().unwrap_or_default();
    let users = access.users.len();
    let roles = access.roles.len();
    let (format, mut lines) = match file.kind {
        Kind::Raftwerk(format) => (
            format.to_string(),
            vec![format!("backup in format {format}")],
        ),
        Kind::Etcd { .. } => ("etcd".to_string(), vec!["snapshot of etcd".to_string()]),
    };
    if !header.cluster.is_empty() {
        lines.push(format!(
            "made by node {} of cluster {}, version {}",
            header.node, header.cluster, header.version
        ));
    }
    let contents = |keys: u64, leases: usize| {
        format!("{}, {}", pluralize(keys, "key"), pluralize(leases, "lease"))
    };
    let group = if header.ranges.is_empty() {
        ""
    } else {
        " in main"
    };
    lines.push(format!(
        "revision {}: {}{group}",
        header.revision,
        contents(header.keys, leases)
    ));
    if !header.range.is_empty() {
        lines.push(format!("only the range {}", header.range));
    }
    for (range, store) in header.ranges.iter().zip(&file.ranges) {
        let from = range.from.escape_debug();
        let to = range.to.escape_debug();
        let leases = store.preamble.leases.len();
        lines.push(format!(
            "range {}, {from}..{to}, revision {}: {}",
            range.name,
            range.revision,
            contents(range.keys, leases)
        ));
    }
    if !header.ranges.is_empty() {
        lines.push(format!("total: {}", pluralize(header.total_keys(), "key")));
    }
    if !header.prefix.is_empty() {
        lines.push(format!("only keys with the prefix {:?}", header.prefix));
    }
    let enabled = if access.enabled { "" } else { "not " };
    lines.push(format!(
        "{}, {}; authentication is {enabled}enabled",
        pluralize(users, "user"),
        pluralize(roles, "role")
    ));
    let created = date(header.created);
    lines.extend(created.iter().map(|date| format!("created {date}")));
    lines.extend(file.warnings());
    let locked_out = match file.kind {
        Kind::Etcd { .. } => users_unusable_in_etcd(&access),
        Kind::Raftwerk(_) => Vec::new(),
    };
    lines.extend(locked_out.iter().map(|user| {
        format!(
            "warning: etcd cannot read the password of user {user:?}. Before you move to etcd, set it \
             again with `raftwerk access set-password`, and save a new snapshot"
        )
    }));
    lines.push("no damage found".to_string());
    Output::line(
        json!({ "format": format, "cluster": header.cluster, "node": header.node,
            "version": header.version, "revision": header.revision, "prefix": header.prefix,
            "keys": header.keys, "leases": leases, "users": users, "roles": roles,
            "users_enabled": access.enabled, "omitted_entries": header.omitted_entries,
            "range": header.range, "ranges": header.ranges, "total_keys": header.total_keys(),
            "created": created, "users_unusable_in_etcd": locked_out }),
        lines.join("\n"),
    )
}

/// The users whose password is not stored with bcrypt, the only hash that etcd knows.
fn users_unusable_in_etcd(access: &Access) -> Vec<&String> {
    let users = access.users.iter();
    let users = users.filter(|(_, user)| matches!(user.password, Some(Password::Pbkdf2 { .. })));
    users.map(|(name, _)| name).collect()
}

/// Formats a recorded Unix time as RFC 3339, which ends with the year 9999.
fn date(seconds: u64) -> Option<String> {
    const START_OF_YEAR_10000: u64 = 253_402_300_800;
    // A backup that records no time has 0.
    let time = (1..START_OF_YEAR_10000)
        .contains(&seconds)
        .then(|| UNIX_EPOCH + Duration::from_secs(seconds))?;
    Some(humantime::format_rfc3339_seconds(time).to_string())
}

fn range(text: &str) -> anyhow::Result<RangeInclusive<u64>> {
    let syntax_error = || anyhow!("expected an interval such as 17..20, 17.. or ..20");
    let (from, to) = text.split_once("..").ok_or_else(syntax_error)?;
    let number = |text: &str, if_omitted: u64| match text {
        "" => Ok(if_omitted),
        text => text.parse().map_err(|_| syntax_error()),
    };
    let from = number(from, 0)?;
    let to = number(to, u64::MAX)?;
    if from <= to {
        Ok(from..=to)
    } else {
        Err(anyhow!("{from} comes after {to}"))
    }
}

/// Formats a data directory's report as text.
fn format_report(report: &Inspection) -> String {
    let mut lines: Vec<String> = Vec::new();
    if report.in_use {
        let message = "a node is using this directory: data that it is writing may look incomplete";
        lines.push(message.to_string());
    }
    lines.push(match &report.identity {
        Some(item) => format!(
            "node {} of cluster {}, disk {}, first members {:?}",
            item.node, item.cluster, item.disk, item.initial_members
        ),
        None => "the identity of the node cannot be read".to_string(),
    });
    if report.removed {
        lines.push("removed: the node knows that it was removed from the cluster".to_string());
    }
    let vote = report
        .vote
        .map_or("nobody".to_string(), |node| format!("node {node}"));
    lines.push(format!("term {}, vote for {vote}", report.term));
    lines.push(log(report));
    lines.extend(report.snapshots.iter().map(snapshot));
    if report.snapshots.is_empty() {
        lines.push("no snapshot".to_string());
    }
    lines.push(
        report
            .members
            .as_ref()
            .map_or("members unknown".to_string(), members),
    );
    lines.extend(report.shared.iter().flat_map(format_shared_wal));
    for (id, url) in &report.addresses {
        lines.push(format!("node {id} is reached at {url}"));
    }
    // A suspect node may have lost acknowledged entries. `newer` is data from a later version.
    lines.extend(report.suspect.iter().map(|lost| format!("suspect: {lost}")));
    lines.extend(report.newer.iter().map(|newer| format!("NEWER: {newer}")));
    for item in &report.damage {
        lines.push(format!("DAMAGE {}: {}", item.place, item.what));
    }
    lines.push(match &report.advice {
        Some(advice) => format!("if the node refuses to start: {advice}"),
        None => "no damage found".to_string(),
    });
    lines.extend(
        report
            .kept
            .iter()
            .map(|name| format!("kept from earlier damage: {name}")),
    );
    for entry in &report.entries {
        let index = entry.index;
        let term = entry.term;
        let text = &entry.text;
        lines.push(format!("{index}\tterm {term}\t{}\t{text}", entry.kind));
    }
    lines.join("\n") + "\n"
}

/// Describes the index range and the size of the main Raft log.
fn log(report: &Inspection) -> String {
    let log = &report.log;
    let bytes: usize = log.files.iter().map(|(_, bytes)| bytes).sum();
    let mut line = if log.first > log.last {
        format!("log: no entries; the next one is {}", log.first)
    } else {
        format!(
            "log: entries {} to {}, the last of term {}",
            log.first, log.last, log.last_term
        )
    };
    let files = pluralize(log.files.len(), "file");
    let _ = write!(
        line,
        "; {}, {files}, {bytes} bytes",
        pluralize(log.records, "record")
    );
    line
}

/// Describes the WAL that the node's range replicas share.
fn format_shared_wal(log: &SharedWal) -> Vec<String> {
    let bytes: usize = log.files.iter().map(|(_, bytes)| bytes).sum();
    let main = if log.holds_main { "with" } else { "without" };
    let files = pluralize(log.files.len(), "file");
    let mut lines = vec![format!("shared log, {main} main: {files}, {bytes} bytes")];
    lines.extend(log.replicas.iter().flat_map(replica));
    lines
}

/// Describes one range replica: its term, vote, log and snapshots.
fn replica(item: &Replica) -> Vec<String> {
    let node = |id: u64| match item.nodes.get(&ReplicaId(id)) {
        Some(node) => format!("node {node}"),
        None => format!("replica {id}"),
    };
    let vote = item.vote.map_or("nobody".to_string(), node);
    let mut facts = vec![format!(
        "term {}, vote for {vote}, log up to {}",
        item.term, item.last
    )];
    facts.extend(item.snapshots.iter().map(snapshot));
    facts.extend(item.suspect.iter().map(|lost| format!("suspect: {lost}")));
    // Within a range's Raft group, members have replica IDs that differ from their node IDs. If log
    // entries are printed, show the mapping, because membership entries use replica IDs.
    let ids = item.nodes.iter();
    let ids =
        Vec::from_iter(ids.map(|(ReplicaId(id), node)| format!("node {node} is member {id}")));
    if !ids.is_empty() && !item.entries.is_empty() {
        facts.push(ids.join(", "));
    }
    let group = match &item.range {
        Some(range) => format!("range {range}"),
        None => format!("group {}", item.group),
    };
    Vec::from_iter(facts.iter().map(|fact| format!("{group}: {fact}")))
}

fn snapshot(item: &Snapshot) -> String {
    format!(
        "snapshot {}: up to entry {} of term {}, {} bytes, {}, revision {}",
        item.name,
        item.last,
        item.term,
        item.bytes,
        pluralize(item.keys, "key"),
        item.revision
    )
}

fn members(record: &MembersRecord) -> String {
    let MembersRecord {
        from,
        index,
        voters,
        outgoing,
        learners,
    } = record;
    let mut line = format!("members: voters {voters:?}, learners {learners:?}");
    if !outgoing.is_empty() {
        let _ = write!(line, ", until the change is complete also {outgoing:?}");
    }
    let _ = write!(line, " (entry {index}, from {from})");
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_index_intervals() {
        assert_eq!(range("3..5").unwrap(), 3..=5);
        assert_eq!(range("3..").unwrap(), 3..=u64::MAX);
        assert_eq!(range("..5").unwrap(), 0..=5);
        for bad in ["", "3", "a..b", "5..3", "1..2..3", "-1..2"] {
            assert!(range(bad).is_err(), "{bad}");
        }
    }
}
