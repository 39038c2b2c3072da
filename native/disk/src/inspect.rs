//! Read-only inspection of a data directory, for `raftwerk inspect`.
//!
//! It reads the identity, WAL, snapshots and membership with the same code as a starting node, and
//! reports all corruption without repairing it. A directory that is in use can be inspected too,
//! but files that are being written may appear incomplete.

mod ranges;

pub use ranges::{Replica, SharedWal};

use crate::evidence::{Evidence, group_name};
use crate::identity::{
    Addresses, DirLock, Identity, JOINING_FILE, check_layout, is_rebuilt, read_json,
};
use crate::older_versions;
use crate::ownership::{AccessDenied, check_readable};
use crate::recover::{DIVERGED, GroupState};
use crate::snapshots::boot;
use crate::snapshots::directory::SnapshotDir;
use crate::wal::inspect::{Ending, LogContent, ReadOnly};
use crate::wal::older_versions::suspect_file::SUSPECT_FILE;
use crate::wal::{Files, MAIN, State, TornTail, WalError};
use raftwerk_core::{ClusterId, EntryBody, Index, Membership, SnapshotMeta};
use raftwerk_node::admission::joining::JoinState;
use raftwerk_wire::entries;
use raftwerk_wire::explain::suspicion;
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::newer::NewerVersionError;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::record::FileIdentity;
use raftwerk_wire::view::EntryView;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// What happens at startup to a log whose snapshot is lost.
const LOST_SNAPSHOT_OUTCOME: &str = "The next start discards the log and marks the node as suspect; if there is \
                       no other voter, the node refuses to start";

/// Why a directory cannot be inspected at all. Corruption is reported in [`Inspection`] instead.
#[derive(Debug, thiserror::Error)]
pub enum InspectError {
    /// The path is not a directory.
    #[error("{} is not a directory", .0.display())]
    NotADirectory(PathBuf),
    /// The directory cannot be listed.
    #[error("{} cannot be read: {}", .0.display(), .1)]
    Unreadable(PathBuf, io::Error),
    /// This user may not read one of its files.
    #[error(transparent)]
    Denied(#[from] AccessDenied),
    /// The directory has no node data.
    #[error(
    "{} is not the data directory of a node: it has neither identity.json nor log",
    .0.display()
)]
    NotADataDirectory(PathBuf),
    /// The directory has a newer version's layout.
    #[error("{0}")]
    Newer(NewerVersionError),
    /// The lock file cannot be opened or tested.
    #[error("cannot lock {}: {}", .0.display(), .1)]
    Lock(PathBuf, io::Error),
    /// The WAL in this directory cannot be read.
    #[error("{}: {}", .0.display(), .1)]
    Wal(PathBuf, WalError),
    /// The snapshots in this directory cannot be read.
    #[error("{}: {}", .0.display(), .1)]
    Snapshots(PathBuf, io::Error),
}

/// The content of a data directory.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Inspection {
    /// Whether a running node holds the directory's lock.
    pub in_use: bool,
    /// The owning node, or `None` if `identity.json` is missing or unreadable.
    pub identity: Option<Identity>,
    /// Whether the node knows that it was removed from the cluster.
    pub removed: bool,
    /// Current term.
    pub term: u64,
    /// The node that it voted for in this term.
    pub vote: Option<u64>,
    /// The log of `main`.
    pub log: Log,
    /// The other groups in the log, if the node has had a replica of a range.
    pub shared: Option<SharedWal>,
    /// The usable snapshots of `main`, newest first.
    pub snapshots: Vec<Snapshot>,
    /// The newest recorded membership.
    pub members: Option<MembersRecord>,
    /// The addresses of other nodes that this one has learned.
    pub addresses: Addresses,
    /// A description of the entries that the node has lost and not yet recovered.
    pub suspect: Option<String>,
    /// A description of data from a newer version, which would keep this version from starting.
    pub newer: Option<String>,
    /// All corruption that was found.
    pub damage: Vec<CorruptionReport>,
    /// What to do if the damage keeps the node from starting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// The names of corrupt files that earlier repairs have saved.
    pub kept: Vec<String>,
    /// The requested log entries.
    pub entries: Vec<EntryView>,
}

/// A summary of the readable part of the log.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Log {
    /// The first entry's index.
    pub first: u64,
    /// The last entry's index, or `first - 1` if the log is empty.
    pub last: u64,
    /// Term of the last entry; 0 if there is none.
    pub last_term: u64,
    /// The number of readable WAL records.
    pub records: u64,
    /// Segment names and lengths, oldest first.
    pub files: Vec<(String, usize)>,
}

/// A summary of a verified snapshot.
#[derive(Clone, Debug, Serialize)]
pub struct Snapshot {
    /// The file name.
    pub name: String,
    /// The index of the last entry that it covers.
    pub last: u64,
    /// That entry's term.
    pub term: u64,
    /// The size of the encoded store.
    pub bytes: u64,
    /// The store's revision.
    pub revision: u64,
    /// The store's key count.
    pub keys: u64,
}

/// A membership, and where it was found.
#[derive(Clone, Debug, Serialize)]
pub struct MembersRecord {
    /// `log`, `snapshot` or `members.json`.
    pub from: String,
    /// The index of the membership entry.
    pub index: u64,
    /// Voters.
    pub voters: Vec<u64>,
    /// During joint consensus, the voters of the old configuration.
    pub outgoing: Vec<u64>,
    /// Learners.
    pub learners: Vec<u64>,
}

/// One instance of corruption.
#[derive(Clone, Debug, Serialize)]
pub struct CorruptionReport {
    /// The file, with the position in it if that is known.
    pub place: String,
    /// What is wrong, and how a starting node would handle it.
    pub what: String,
}

/// Inspects a data directory. The result includes the log entries in the index range `requested`.
pub fn inspect(
    path: &Path,
    requested: Option<RangeInclusive<u64>>,
) -> Result<Inspection, InspectError> {
    if !path.is_dir() {
        return Err(InspectError::NotADirectory(path.into()));
    }
    std::fs::read_dir(path).map_err(|err| InspectError::Unreadable(path.into(), err))?;
    check_readable(path)?;
    if !path.join("identity.json").exists() && !path.join("log").is_dir() {
        return Err(InspectError::NotADataDirectory(path.into()));
    }
    check_layout(path).map_err(InspectError::Newer)?;
    let mut report = Inspection::default();
    let lock = lock(path).map_err(|err| InspectError::Lock(path.into(), err))?;
    report.in_use = matches!(lock, Lock::InUse);
    report.read_small_files(path);
    let recorded: Option<Membership> = report.read_or_report(path, "members.json");
    let evidence = Evidence::read(path);
    let log = report.read_log(path, &evidence)?;
    report.summarize_log(&log);
    report.check_identity_matches_log(path, &log);
    let snapshot = report.verify_snapshots(path, &log)?;
    report.name_ranges_from(log.main());
    report.check_divergence(path, &log);
    let covered = snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
    let after_snapshot = log.main().entries.iter();
    let after_snapshot = after_snapshot.filter(|entry| entry.id.index > covered);
    report.newer = entries::first_from_newer_version(after_snapshot).map(|newer| newer.to_string());
    report.members = newest_membership(log.main(), snapshot.as_ref(), recorded.as_ref());
    let is_expendable = |damage: &CorruptionReport| {
        is_rebuilt(&damage.place) || (damage.place == JOINING_FILE && report.identity.is_some())
    };
    if !report.damage.iter().all(is_expendable)
        || log.groups.values().any(|log| log.suspicion.is_some())
    {
        report.advice = Some(evidence.advice(log.main()));
    } else if !report.damage.is_empty() {
        let advice = "Move the damaged files aside; the node keeps its ID and data without them";
        report.advice = Some(advice.to_string());
    }
    if let Some(requested) = requested {
        report.show_entries(&log, &requested);
    }
    Ok(report)
}

/// The state of the directory's lock.
enum Lock {
    /// Another process holds the lock.
    InUse,
    /// No other process holds the lock. If there is a lock file, this process keeps it locked, so
    /// that no node starts during the inspection.
    Available { _guard: Option<DirLock> },
}

fn lock(path: &Path) -> io::Result<Lock> {
    let file = match File::open(path.join("lock")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok(Lock::Available { _guard: None });
        }
        opened => opened?,
    };
    match file.try_lock() {
        Ok(()) => Ok(Lock::Available {
            _guard: Some(DirLock(file)),
        }),
        Err(TryLockError::WouldBlock) => Ok(Lock::InUse),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

impl Inspection {
    fn report_corruption(&mut self, place: impl Into<String>, what: impl Into<String>) {
        let place = place.into();
        let what = what.into();
        self.damage.push(CorruptionReport { place, what });
    }

    /// Reads a JSON file, and reports corruption if it exists but is invalid.
    fn read_or_report<T: DeserializeOwned>(&mut self, path: &Path, name: &str) -> Option<T> {
        read_json(&path.join(name)).unwrap_or_else(|err| {
            self.report_corruption(name, format!("cannot be used: {err}"));
            None
        })
    }

    /// Reads and validates the directory's JSON files.
    fn read_small_files(&mut self, path: &Path) {
        self.identity = self.read_or_report(path, "identity.json");
        self.removed = self
            .read_or_report(path, "removed.json")
            .unwrap_or_default();
        self.addresses = self
            .read_or_report(path, "addresses.json")
            .unwrap_or_default();
        for (id, url) in self.addresses.clone() {
            if let Err(err) = PeerUrl::parse(&url) {
                self.report_corruption(
                    "addresses.json",
                    format!("cannot be used, node {id}: {err}"),
                );
            }
        }
        // The report does not show the peers' disk IDs, or which peers say that this node lost its
        // data. Their files are read only to detect corruption.
        let _locations: Option<raftwerk_node::admission::Locations> =
            self.read_or_report(path, crate::identity::LOCATIONS_FILE);
        let _verdicts: Option<raftwerk_node::admission::Verdicts> =
            self.read_or_report(path, crate::identity::RIVALS_FILE);
        let _keyring: Option<raftwerk_node::admission::node_key::Keyring> =
            self.read_or_report(path, crate::identity::NODE_KEY_FILE);
        let _disk_ids: Option<BTreeMap<u64, String>> = self.read_or_report(path, "peers.json");
        let _data_loss_reports: Option<Vec<u64>> = self.read_or_report(path, "forgot.json");
        let _join_state: Option<JoinState> = self.read_or_report(path, JOINING_FILE);
    }

    /// Checks that the identity and the WAL belong together, as a starting node does.
    fn check_identity_matches_log(&mut self, path: &Path, log: &LogContent) {
        let state = log.main();
        let hard_state = state.hard_state;
        let Some(identity) = &self.identity else {
            // A new node writes its first log entry before its identity, and resumes after a crash
            // in between. So a missing identity is an error only if the log has more than that
            // entry.
            let has_run =
                state.last_index().0 > 1 || hard_state.term.0 > 1 || hard_state.vote.is_some();
            if has_run && !path.join("identity.json").exists() {
                let reason = "is missing, although there is a log: the node refuses to start";
                self.report_corruption("identity.json", reason);
            }
            return;
        };
        let is_corrupt = matches!(log.end, Ending::Corruption { .. });
        // The identity exists, so the log must exist too, and belong to the same node.
        let what = match log.owner {
            Some(owner) if !owns(identity, &owner) => format!(
                "does not match the log, which belongs to node {} of cluster {}: the node \
                 refuses to start",
                owner.node, owner.cluster
            ),
            // A corrupt log can look empty too, but that corruption is already reported.
            _ if *state == State::default() && !is_corrupt => {
                "the node has run before, but the log is empty, so it was removed: the node \
                 refuses to start"
                    .to_string()
            }
            _ => return,
        };
        self.report_corruption("identity.json", what);
    }

    /// Reports this node's replicas that are known to hold wrong data, as `recover` does.
    fn check_divergence(&mut self, path: &Path, log: &LogContent) {
        let Some(owner) = log.owner else {
            return;
        };
        // Other checks report why `main` cannot be read.
        let Ok(main) = GroupState::read(path, owner.cluster, MAIN, log.main()) else {
            return;
        };
        let diverged = main.diverged_replicas();
        for (group, state) in &log.groups {
            let id = match *group {
                MAIN => owner.node.main_replica(),
                _ => state.replica.id,
            };
            if !state.replica.destroyed && diverged.contains(&(*group, id)) {
                self.report_corruption(group_name(*group), DIVERGED);
            }
        }
    }

    /// Reads the log, and lists the ranges in it.
    fn read_log(&mut self, path: &Path, evidence: &Evidence) -> Result<LogContent, InspectError> {
        let failed = |dir: &str, error: WalError| InspectError::Wal(path.join(dir), error);
        // Version 0.1.0 keeps ranges in a separate WAL, the nested log, which may also hold `main`.
        if older_versions::ranges::needs_conversion(path) {
            let dir = older_versions::ranges::NESTED;
            let nested =
                older_versions::ranges::inspect(path).map_err(|error| failed(dir, error))?;
            let is_old_range_log = true;
            self.check_ending(dir, &nested.log, is_old_range_log);
            if let Some(reason) = nested.lost {
                self.report_corruption(dir, format!("{reason}: the node refuses to start"));
            }
            self.list_ranges(path, &nested.log, nested.holds_main)?;
            if nested.holds_main {
                return Ok(nested.log);
            }
        }
        let log = evidence.read_log().map_err(|error| failed("log", error))?;
        let is_old_range_log = false;
        self.check_ending("log", &log, is_old_range_log);
        // A running node may have taken a snapshot since the log was read.
        if !self.in_use {
            for loss in evidence.missing_tails(&log.groups).into_values() {
                self.report_corruption("log", format!("{loss}. The node refuses to start"));
            }
        }
        let has_ranges = log.groups.len() > 1;
        if has_ranges {
            let holds_main = true;
            self.list_ranges(path, &log, holds_main)?;
        }
        Ok(log)
    }

    /// Reports a torn write or corruption at the end of the WAL in `dir`.
    fn check_ending(&mut self, dir: &str, log: &LogContent, is_old_range_log: bool) {
        match &log.end {
            Ending::Clean => {}
            Ending::Torn(TornTail {
                file,
                offset,
                bytes,
            }) => self.report_corruption(
                format!("{dir}/{file}, byte {offset}"),
                format!(
                    "torn write: {bytes} bytes that the log does not show as acknowledged. A \
                     successful start truncates them"
                ),
            ),
            Ending::Corruption {
                file,
                offset,
                record,
                reason,
                repairable,
            } => {
                let outcome = if is_old_range_log {
                    "It may have contained a vote for any group: the node refuses to start"
                } else if log.is_corruption_harmless() {
                    "No group needs it, so the next start skips it"
                } else if *repairable {
                    "The next start truncates the log at this record and marks each affected \
                     group as suspect; if such a group has no other voter, the node refuses to start"
                } else {
                    "No later record contains the term and vote: the node refuses to start"
                };
                let what =
                    format!("record {record} {reason}, although it was acknowledged. {outcome}");
                self.report_corruption(format!("{dir}/{file}, byte {offset}"), what);
            }
        }
    }

    /// Summarizes the log of `main`, and reports commands that fail their checksum.
    fn summarize_log(&mut self, log: &LogContent) {
        let state = log.main();
        if let Some(reason) = &log.suspect_file_error {
            self.report_corruption(format!("log/{SUSPECT_FILE}"), reason.to_string());
        }
        for entry in &state.entries {
            if let Some(id) = entries::first_corrupt([entry]) {
                let place = format!("log, entry {id}");
                self.report_corruption(place, "its command is damaged: checksum mismatch");
            }
        }
        let last = state.entries.last();
        self.log = Log {
            first: state.base.0 + 1,
            last: state.last_index().0,
            last_term: last.map_or(0, |entry| entry.id.term.0),
            records: log.records,
            files: log.files.clone(),
        };
        self.term = state.hard_state.term.0;
        self.vote = state.hard_state.vote.map(|node| node.0);
        self.suspect = state.suspicion.map(suspicion);
    }

    /// Verifies the snapshots of `main`. Returns the newest one that a node could start from.
    fn verify_snapshots(
        &mut self,
        path: &Path,
        log: &LogContent,
    ) -> Result<Option<SnapshotMeta>, InspectError> {
        let failed = |error| InspectError::Snapshots(path.join("snapshots"), error);
        for part in ["log", "snapshots", older_versions::ranges::NESTED] {
            let names = ReadOnly(path.join(part)).names().map_err(failed)?;
            // List the corrupt files that earlier repairs have kept for manual analysis.
            let saved_copies = names.iter().filter(|name| name.starts_with("damaged-"));
            self.kept
                .extend(saved_copies.map(|name| format!("{part}/{name}")));
        }
        // A snapshot must have this cluster's ID. If no file tells the ID, 0 stands in for it.
        let cluster = log.owner.map(|owner| owner.cluster);
        let cluster = cluster.or_else(|| self.identity.as_ref().and_then(Identity::cluster_id));
        let cluster = cluster.unwrap_or(ClusterId(0));
        let (all, newest) = self.verify_snapshot_dir(path, "snapshots", cluster, log.main())?;
        self.snapshots = all;
        let base = log.main().base;
        if newest.as_ref().map_or(Index(0), |meta| meta.last.index) < base {
            let what = format!(
                "it starts after entry {base}, and no usable snapshot covers the earlier entries. \
                 {LOST_SNAPSHOT_OUTCOME}"
            );
            self.report_corruption("log", what);
        }
        Ok(newest)
    }

    /// Returns the usable snapshots in `subdir` and the newest one's metadata. Reports the others
    /// as corrupt.
    fn verify_snapshot_dir(
        &mut self,
        path: &Path,
        subdir: &str,
        cluster: ClusterId,
        log: &State,
    ) -> Result<(Vec<Snapshot>, Option<SnapshotMeta>), InspectError> {
        let failed = |error| InspectError::Snapshots(path.join(subdir), error);
        let dir = SnapshotDir::new(ReadOnly(path.join(subdir)), cluster);
        let mut usable = Vec::new();
        let mut newest = None::<SnapshotMeta>;
        for (name, last) in dir.candidates(log.installed).map_err(failed)? {
            match boot::load(&dir, &name, last).map_err(failed)? {
                Ok((meta, store)) => {
                    if let Some((_, settings)) = store.settings() {
                        self.name_ranges(settings);
                    }
                    usable.push(Snapshot {
                        name,
                        last: meta.last.index.0,
                        term: meta.last.term.0,
                        bytes: meta.bytes,
                        revision: store.revision(),
                        keys: store.keys() as u64,
                    });
                    if newest
                        .as_ref()
                        .is_none_or(|current| current.last.index < last.index)
                    {
                        newest = Some(meta);
                    }
                }
                Err(err) => self.report_corruption(format!("{subdir}/{name}"), err.to_string()),
            }
        }
        Ok((usable, newest))
    }
}

/// Whether a log belongs to the node that the identity names.
fn owns(identity: &Identity, log: &FileIdentity) -> bool {
    identity.node == log.node && identity.cluster_id() == Some(log.cluster)
}

/// The newest membership in the log, the snapshot or `members.json`.
fn newest_membership(
    log: &State,
    snapshot: Option<&SnapshotMeta>,
    recorded: Option<&Membership>,
) -> Option<MembersRecord> {
    let from_log = log
        .entries
        .iter()
        .rev()
        .find_map(|entry| match &entry.body {
            EntryBody::Membership(members) => Some(("log", entry.id.index.0, &**members)),
            EntryBody::Noop | EntryBody::Command(_) => None,
        });
    let from_snapshot = snapshot.map(|meta| &meta.membership);
    let from_snapshot =
        from_snapshot.map(|membership| ("snapshot", membership.index().0, &membership.members));
    let recorded =
        recorded.map(|membership| ("members.json", membership.index().0, &membership.members));
    let all = [recorded, from_snapshot, from_log].into_iter().flatten();
    let (from, index, members) = all.max_by_key(|(_, index, _)| *index)?;
    let ids = |nodes: &[ReplicaId]| nodes.iter().map(|node| node.0).collect();
    Some(MembersRecord {
        from: from.to_string(),
        index,
        voters: ids(&members.voters),
        outgoing: ids(&members.outgoing),
        learners: ids(&members.learners),
    })
}

#[cfg(test)]
mod tests {
    use super::inspect;
    use crate::recover::tests::survivor_with_divergence;
    use raftwerk_wire::ids::ReplicaId;

    #[test]
    fn only_own_divergence_is_damage() {
        for (wrong, reports) in [(1, 0), (2, 1)] {
            let temp = tempfile::tempdir().unwrap();
            survivor_with_divergence(temp.path(), ReplicaId(wrong));
            let damage = inspect(temp.path(), None).unwrap().damage;
            assert_eq!(damage.len(), reports, "{damage:?}");
        }
    }
}
