//! `range recover`: replaces the group of a range that has lost quorum, and restores its keys.
//!
//! The procedure is in `raftwerk_disk::recover::range`. This file implements its requests, files
//! and messages.

use super::list::fetch_metrics;
use super::{fetch_ranges, with_range};
use crate::base::output::{Failure, Output, print_stderr, warn};
use crate::client::ClientFlags;
use crate::client::backup_download::OLD_NODE;
use crate::client::backup_file::{BackupFile, Kind};
use crate::client::endpoints::{Endpoints, RETRY_DELAY, parse_json};
use crate::stores::backup::{create_partial_file, save};
use crate::stores::recover::{LOST_LOCKS, confirm};
use crate::stores::restore::full::{NextRevision, Restore};
use crate::stores::restore::leases::shared_in;
use crate::stores::restore::protection::Exposure;
use bytes::Bytes;
use clap::Args;
use hyper::http::Method;
use raftwerk_disk::backup::BackupError;
use raftwerk_disk::recover::LeaseCopies;
use raftwerk_disk::recover::plan::{Plan, Planner, Role};
use raftwerk_disk::recover::range::{
    self, Driver, Loss, RangeRecoveryError, RecoverySource, ReplicaUnavailable, Saved,
};
use raftwerk_kv::{Keys, Lease};
use raftwerk_server::options::placement::name;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::metrics::pluralize;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{KeyMigration, KeyRange, MAIN, RangeMap, RangesView, range_keys};
use std::path::PathBuf;
use std::time::SystemTime;
use tokio::time::{Instant, sleep};

pub const HELP: &str = "\
Examples:
  raftwerk range recover users
  raftwerk range recover users --from monday.backup

Use this only if the failed nodes are permanently lost. If they can be restarted, the range recovers
automatically. Otherwise, make sure that they are stopped and cannot restart until recovery finishes.
Other ranges stay available.

Each surviving replica is first saved to a file. Without --from, the most up-to-date one is restored,
and writes that reached only the failed nodes are lost. New replicas are placed on reachable nodes.
The revision jumps forward, so watchers must list their keys again. If recovery is interrupted, rerun
it with --from and the saved file, which is then the only copy.

Keys within the range's current bounds are restored, even from a cluster backup that predates a split
or merge. Keys that are migrating into the range are taken from the source range.";

/// Flags of `raftwerk range recover`.
#[derive(Debug, Args)]
pub struct RecoverFlags {
    /// Range name.
    #[arg(value_parser = name)]
    name: String,
    /// Restore from this cluster or range backup instead of the surviving replicas.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Accept that keys which required authentication become public.
    #[arg(long, requires = "from")]
    allow_public: bool,
    /// Discard the range's keys, except for keys that are migrating into it.
    #[arg(long, conflicts_with = "from")]
    empty: bool,
    /// Directory for backups of the surviving replicas.
    #[arg(long, value_name = "DIR", default_value = ".")]
    save_to: PathBuf,
    /// Proceed even if a surviving replica has lost acknowledged writes or cannot be saved, or if
    /// migrated keys may be missing.
    #[arg(long)]
    accept_loss: bool,
    /// Skip the confirmation prompt. Required without a terminal.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// `range recover NAME`.
pub async fn recover(endpoints: &Endpoints, flags: &RecoverFlags) -> Result<Output, Failure> {
    let name = &flags.name;
    if name == MAIN {
        let message =
            "main is recovered offline with `raftwerk recover DIR`; see `raftwerk help recover`";
        return Err(rejected(message.to_string()));
    }
    let data = match &flags.from {
        Some(path) => RecoverySource::Backup(BackupFile::open(path)?),
        None if flags.empty => RecoverySource::Empty,
        None => RecoverySource::Survivors,
    };
    if let RecoverySource::Backup(file) = &data {
        let exposure = Exposure::of(endpoints, file).await?;
        exposure.check(flags.allow_public, "--allow-public")?;
    }
    let view = view_after_elections(endpoints, name).await?;
    let range = range_of(&view, name)?;
    let mut recovery = Recovery {
        endpoints,
        range_endpoints: with_range(endpoints, name)?,
        flags,
        view: &view,
        range,
        data: &data,
        cluster_status: Status::default(),
        backup_name: None,
    };
    let result = range::recover(&mut recovery, &view, range, &data).await;
    let mut output = result.map_err(|error| match error {
        RangeRecoveryError::Rejected(message) => rejected(message),
        RangeRecoveryError::BoundsChanged => {
            recovery.interrupted("a concurrent key migration changed the range's bounds")
        }
        RangeRecoveryError::Driver(failure) => failure,
    })?;
    output.json["file"] = recovery.backup_name.into();
    Ok(output)
}

/// Waits until `main` has a leader, and the range has one or cannot elect one. During an election, a
/// healthy group looks like one that has lost its quorum. Returns the last view after the timeout.
async fn view_after_elections(endpoints: &Endpoints, name: &str) -> Result<RangesView, Failure> {
    let deadline = Instant::now() + endpoints.timeout();
    loop {
        let view = fetch_ranges(endpoints).await?;
        let is_electing =
            |range: &KeyRange| view.report(range.group).is_none() && !view.has_lost_majority(range);
        let is_settled = view.leader.is_some() && !view.map.named(name).is_some_and(is_electing);
        if is_settled || Instant::now() >= deadline {
            return Ok(view);
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Performs the I/O of the recovery procedure: HTTP requests, backup files and terminal prompts.
struct Recovery<'a> {
    endpoints: &'a Endpoints,
    /// The same endpoints, with the range selected.
    range_endpoints: Endpoints,
    flags: &'a RecoverFlags,
    view: &'a RangesView,
    range: &'a KeyRange,
    data: &'a RecoverySource<BackupFile>,
    /// The response to the last [`Driver::members`].
    cluster_status: Status,
    /// The backup file that the keys are restored from. After an interruption, the error tells the
    /// user to rerun the command with this file.
    backup_name: Option<String>,
}

impl Recovery<'_> {
    fn url(&self, node: NodeId) -> &str {
        let member = self
            .cluster_status
            .members
            .iter()
            .find(|member| member.id == node);
        member.expect("it was listed").url.trim_end_matches('/')
    }

    /// The error for a recovery that stopped partway. It names the command that completes it.
    fn interrupted(&self, message: &str) -> Failure {
        // Later lines may advise rerunning a `restore`, which does not apply to a recovery.
        let message = message.lines().next().unwrap_or_default();
        let name = &self.range.name;
        let file = self.backup_name.as_ref();
        let source_flag = file.map_or("--empty".to_string(), |file| format!("--from {file}"));
        Failure::outcome_unknown(format!(
            "{message}\nThe recovery was interrupted. To complete it, run `raftwerk range recover {name} {source_flag}`"
        ))
    }
}

impl Driver for Recovery<'_> {
    type File = PathBuf;
    type Backup = BackupFile;
    type Staged = BackupFile;
    type Output = Output;
    type Error = Failure;

    async fn members(&mut self) -> Result<Vec<NodeId>, Failure> {
        self.cluster_status = status(self.endpoints).await?;
        Ok(self
            .cluster_status
            .members
            .iter()
            .map(|member| member.id)
            .collect())
    }

    /// Whether this node responds at its address and takes part in the cluster. A node reports an
    /// `exclusion` if it runs but does not participate, for example after its disk was wiped.
    async fn is_running(&mut self, node: NodeId) -> bool {
        let response = self.endpoints.probe_status(self.url(node)).await;
        let status = response
            .ok()
            .and_then(|response| parse_json::<Status>(&response).ok());
        status.is_some_and(|status| {
            status.node == node
                && status.cluster == self.cluster_status.cluster
                && status.exclusion.is_none()
        })
    }

    /// Tells the user which data the range will be recreated from.
    async fn announce(
        &mut self,
        planner: &Planner<'_, BackupFile>,
        has_survivor: bool,
    ) -> Result<(), Failure> {
        let name = &self.range.name;
        let source: &str = match self.data {
            RecoverySource::Backup(file) => {
                &format!("its keys in {}; later writes are lost", file.name)
            }
            RecoverySource::Empty => "no data: its keys are discarded",
            RecoverySource::Survivors => {
                "the surviving data; writes that reached only the failed nodes are lost"
            }
        };
        print_stderr(&format!("Range {name} will be recreated with {source}."));
        if let RecoverySource::Backup(file) = self.data {
            compare_backup(self.endpoints, name, file, planner, has_survivor).await?;
        }
        Ok(())
    }

    /// The leases of `group` that also have a copy in another Raft group.
    async fn shared_leases(&mut self, group: GroupId) -> Vec<Lease> {
        shared_in(self.endpoints, self.view.map.name_of(group)).await
    }

    async fn confirm(&mut self) -> Result<(), Failure> {
        warn(LOST_LOCKS);
        if !self.flags.yes {
            confirm("Are its failed nodes permanently lost?")?;
        }
        Ok(())
    }

    /// Fails on possible data loss, unless `--accept-loss` was given.
    fn accept(&mut self, loss: Loss) -> Result<(), Failure> {
        let loss = match loss {
            Loss::Unsaved(node, message) => {
                format!("the replica on node {node} cannot be saved: {message}")
            }
            Loss::Corrupt(node, lost) => format!("the log of node {node} is damaged: {lost}"),
            Loss::Missing(keys) => missing_keys_message(&self.range.name, keys, self.data),
        };
        if !self.flags.accept_loss {
            let message = format!(
                "{loss}. Nothing was changed; add --accept-loss to continue with the remaining data"
            );
            return Err(Failure::new("damaged", message));
        }
        print_stderr(&format!("LOST: {loss}."));
        Ok(())
    }

    /// Downloads a replica from `node` to a new backup file. Normally that is the replica of the
    /// range being recovered. If keys were migrating into that range, a separate call passes the
    /// migration to download the replica of its source range, which still has those keys.
    ///
    /// The inner error means that the node did not supply the replica. The outer error ends the recovery.
    async fn save(
        &mut self,
        node: NodeId,
        incoming_migration: Option<&KeyMigration>,
    ) -> Result<Saved<PathBuf>, Failure> {
        let url = self.url(node);
        let Some(migration) = incoming_migration else {
            let file = file_for(&self.range.name, node, self.flags)?;
            return save_replica(
                &self.range_endpoints,
                (node, url),
                /* query */ "",
                file,
            )
            .await;
        };
        let source_name = self.view.map.name_of(migration.source);
        let file = file_for(source_name, node, self.flags)?;
        // `hand_over` is the API's name for a key migration.
        let query = format!("&hand_over={}", migration.id);
        let saved = save_replica(self.endpoints, (node, url), &query, file).await?;
        match &saved {
            // Before a migration copies its keys, the source range seals them, which makes them
            // read-only. A backup that was taken after that point has their final values.
            Ok((header, _)) if header.is_sealed() => print_stderr(&format!(
                "The keys in {}..{} come from {source_name}, which has sealed {}.",
                migration.from,
                migration.to,
                pluralize(migration.keys, "key")
            )),
            Ok(_) => {}
            Err(err) => print_stderr(&format!(
                "The replica of {source_name} on node {node} cannot be saved: {err}"
            )),
        }
        Ok(saved)
    }

    fn open(&mut self, file: &PathBuf) -> Result<BackupFile, Failure> {
        BackupFile::open(file)
    }

    fn add_stores<'a>(
        &mut self,
        planner: &mut Planner<'a, BackupFile>,
        file: &'a BackupFile,
    ) -> Result<(), Failure> {
        self.backup_name = Some(file.name.clone());
        add_stores(planner, file, self.range)
    }

    /// Writes the keys and leases that the range will get to a temporary backup file.
    async fn stage(
        &mut self,
        plan: &Plan<'_, BackupFile>,
        copies: &LeaseCopies,
    ) -> Result<BackupFile, Failure> {
        BackupFile::of_plan(&self.range.name, plan, copies).map_err(|err| unreadable(&err))
    }

    /// Replaces the range's Raft group with an empty one, and returns the new range map.
    async fn replace_group(&mut self) -> Result<RangeMap, Failure> {
        let interrupted = |failure: Failure| self.interrupted(&failure.detail);
        let range_endpoints = self.range_endpoints.idempotent();
        let path = "/v1/restore?do=recover";
        let (url, _) = match range_endpoints
            .request(Method::POST, path, Bytes::new())
            .await
        {
            // A 4xx status is a definite rejection. After any other failure the group may have
            // been replaced, so the recovery counts as interrupted.
            Err(failure) if failure.server_error.is_some_and(|kind| kind.status() < 500) => {
                return Err(failure);
            }
            response => response.map_err(interrupted)?,
        };
        // Read the map from the node that served the request, because other nodes may lag behind.
        let view = fetch_ranges(&self.endpoints.only(url, self.endpoints.timeout())).await;
        Ok(view.map_err(interrupted)?.map)
    }

    /// Restores the recovered keys into the new group.
    async fn import(
        &mut self,
        store: BackupFile,
        migration_id: Option<u64>,
    ) -> Result<Output, Failure> {
        let interrupted = |failure: Failure| self.interrupted(&failure.detail);
        let started = Restore::begin(&self.range_endpoints, &store, migration_id).await;
        let Some(restore) = started.map_err(interrupted)? else {
            let name = &self.range.name;
            let message =
                format!("another client has already written keys to range {name}; they were kept");
            return Err(Failure::new("not_empty", message));
        };
        let completed = restore.complete(&store, NextRevision::Clock).await;
        completed.map_err(interrupted)
    }
}

/// Helps the user notice that `file` is the wrong backup. Prints its key count next to that of the
/// surviving replica, and warns if it comes from another cluster.
async fn compare_backup(
    endpoints: &Endpoints,
    name: &str,
    file: &BackupFile,
    planner: &Planner<'_, BackupFile>,
    has_survivor: bool,
) -> Result<(), Failure> {
    let mut keys = 0_u64;
    let scanned = planner.plan().scan(&mut |_| {
        keys += 1;
        Ok(())
    });
    scanned.map_err(|err| unreadable(&err))?;
    let keys = pluralize(keys, "key");
    let mut line = format!("{} has {keys} for this range.", file.name);
    if has_survivor
        && let Some(range) = fetch_metrics(endpoints).await.ranges.iter().find(|range| range.name == name)
        // A replica that has not reported yet also shows 0 keys, so that count is not printed.
        && range.keys > 0
    {
        line += &format!(
            " The surviving replica has {}.",
            pluralize(range.keys, "key")
        );
    }
    print_stderr(&line);
    let backup_cluster = &file.preamble.header.cluster;
    let this_cluster = status(endpoints).await?.cluster;
    if !backup_cluster.is_empty() && *backup_cluster != this_cluster {
        warn(&format!(
            "{} is from a different cluster, {backup_cluster}; this cluster is {this_cluster}",
            file.name
        ));
    }
    Ok(())
}

/// Looks up the range to recover. A migration can involve a Raft group that has a name but owns no
/// keys, such as the new group of an unfinished split. Such a group cannot be recovered, so the
/// error gives the advice for that group, if there is any.
fn range_of<'a>(view: &'a RangesView, name: &str) -> Result<&'a KeyRange, Failure> {
    view.map.named(name).ok_or_else(|| {
        // Unlike `named`, `groups` includes the groups that own no keys.
        let keyless_group = view.map.groups().find(|group| group.name == name);
        let advice = keyless_group.and_then(|group| view.advice(group));
        rejected(advice.unwrap_or_else(|| format!("there is no range {name}")))
    })
}

/// Chooses the path at which to save `node`'s replica of the range `name`.
fn file_for(name: &str, node: NodeId, flags: &RecoverFlags) -> Result<PathBuf, Failure> {
    let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let file = format!("{name}-node{node}-{}.backup", time.as_millis());
    let file = flags.save_to.join(file);
    // Create a trial file, which is deleted again when it is dropped. If an unwritable directory
    // were noticed only during the download, the replica would count as unavailable, and with
    // `--accept-loss` the recovery would go on without its data.
    let overwrite = false;
    if let Err(Failure { detail, .. }) = create_partial_file(&file, overwrite) {
        return Err(rejected(format!(
            "{detail}. Use --save-to to choose a directory for the surviving replicas"
        )));
    }
    Ok(file)
}

/// Downloads a node's replica to `file`, including log entries that are not known to be committed.
/// `query` is empty or holds further URL parameters.
async fn save_replica(
    endpoints: &Endpoints,
    (node, url): (NodeId, &str),
    query: &str,
    file: PathBuf,
) -> Result<Saved<PathBuf>, Failure> {
    let path = format!("/v1/backup?read=stale&uncommitted=true{query}");
    let overwrite = false;
    let at_node = endpoints.only(url, endpoints.timeout());
    let saved = match save(&at_node, &path, &file, overwrite).await {
        // The peer port serves no clients, so another node has to fetch the replica.
        Err(failure) if failure.server_error == Some(ErrorKind::NodesOnly) => {
            save(endpoints, &format!("{path}&node={node}"), &file, overwrite).await
        }
        saved => saved,
    };
    let header = match saved {
        Ok((header, _)) => header,
        // The replica is intact, so `--accept-loss` must not discard it.
        Err(failure) if failure.kind == OLD_NODE => return Err(failure),
        Err(failure) => return Ok(Err(ReplicaUnavailable(failure.detail))),
    };
    if header.node != node {
        // Remove the file, because its name has the wrong node ID.
        let _ = std::fs::remove_file(file);
        let reason = format!("the response came from node {}", header.node);
        return Ok(Err(ReplicaUnavailable(reason)));
    }
    let keys = pluralize(header.keys, "key");
    let file_name = file.display();
    print_stderr(&format!("Saved {keys} of node {node} to {file_name}."));
    Ok(Ok((header, file)))
}

async fn status(endpoints: &Endpoints) -> Result<Status, Failure> {
    parse_json(
        &endpoints
            .request(Method::GET, "/v1/cluster", Bytes::new())
            .await?
            .1,
    )
}

/// Explains why keys may be missing in these intervals, and how to keep them.
fn missing_keys_message(name: &str, missing: &[Keys], data: &RecoverySource<BackupFile>) -> String {
    let missing = Vec::from_iter(missing.iter().map(Keys::to_string)).join(" and ");
    let message = match data {
        RecoverySource::Backup(file) => format!("{} is not known to hold them", file.name),
        _ => "no reachable replica is known to hold them all".to_string(),
    };
    format!(
        "range {name} may lack keys in {missing}, or restore outdated or deleted ones: the keys \
         were migrated to it, and {message}. To keep them, start a failed node, or pass a full \
         cluster backup with --from"
    )
}

/// Offers a backup to the planner, which chooses the source of each key of the recovered `range`.
/// A backup has one store (a set of keys and leases) per Raft group. The planner needs to know which
/// key intervals each store holds. `Role::Own` marks a complete copy of the range, and
/// `Role::Partial` a store that may lack some keys.
fn add_stores<'a>(
    planner: &mut Planner<'a, BackupFile>,
    file: &'a BackupFile,
    range: &KeyRange,
) -> Result<(), Failure> {
    file.warnings().for_each(|warning| print_stderr(&warning));
    let header = &file.preamble.header;
    // Some older backups of a single range do not record which intervals the range owned. Such a
    // backup names its range in the header, unless it has the first format, which stores no name.
    let lacks_recorded_bounds =
        header.complete_intervals.is_none() && (!header.range.is_empty() || file.has_only_keys());
    if !header.prefix.is_empty() || matches!(file.kind, Kind::Etcd { .. }) {
        // A prefix backup or an etcd snapshot is not known to hold any interval completely. With no
        // intervals, the plan does not use it, and the check below rejects it.
        planner.add(Role::Partial, /* intervals */ Vec::new(), file);
    } else if lacks_recorded_bounds {
        // Assume that the backup had the range's current bounds. If keys have ever migrated into
        // the range, the backup may predate that and lack them, so it counts as partial.
        print_stderr(
            "warning: this backup does not record its range and may belong to a different one",
        );
        let role = match range.received {
            0 => Role::Own,
            _ => Role::Partial,
        };
        planner.add(role, range_keys(&range.from, &range.to), file);
    } else {
        // The backup's header records the intervals of each of its stores.
        planner.add_backup(header, file, &file.ranges);
    }
    if planner.plan().stores().next().is_none() {
        return Err(rejected(format!(
            "{} is not a complete backup of range {}; `raftwerk inspect` shows its contents",
            file.name, range.name
        )));
    }
    Ok(())
}

fn unreadable(err: &BackupError) -> Failure {
    Failure::new(
        "backup",
        format!("cannot combine the keys: {err}. Nothing was changed"),
    )
}

fn rejected(message: String) -> Failure {
    Failure::new("not_possible", format!("{message}. Nothing was changed"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::backup_download::mock::{FORMAT_1, node_with};

    #[tokio::test]
    async fn replica_of_an_old_node_does_not_count_as_lost() {
        let dir = tempfile::tempdir().unwrap();
        let (url, endpoints) = node_with(FORMAT_1).await;
        let file = dir.path().join("replica");
        let saved = save_replica(&endpoints, (NodeId(1), &url), /* query */ "", file).await;
        assert!(saved.is_err_and(|failure| failure.kind == OLD_NODE));
    }
}
