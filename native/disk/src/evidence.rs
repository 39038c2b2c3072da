//! Compares the WAL with the other files in a data directory. Startup, `inspect` and `recover` all
//! use this, so they agree on what is lost.
//!
//! An entry is durable before it is applied. So a WAL that ends before the `applied` file or a
//! snapshot does was truncated, or replaced by an older copy, even if all its records are intact.

use crate::boot::{NO_OTHER_VOTER, OtherNodes};
use crate::identity::applied::{self, APPLIED, ReplicaProgress};
use crate::identity::{Addresses, Identity, group_cluster_id, read_json, snapshot_dir_name};
use crate::snapshots::directory::SnapshotDir;
use crate::wal::inspect::{LogContent, ReadOnly, inspect_with, owner_of};
use crate::wal::{MAIN, State, WalError};
use raftwerk_core::{ClusterId, Index, SnapshotMeta};
use raftwerk_wire::explain::suspicion;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Why a directory with an identity but no log cannot be used.
pub const LOG_DELETED: &str =
    "the log is empty, although this node has run before: its files were deleted";

/// What a data directory records outside its WAL. Unreadable files count as absent.
pub struct Evidence {
    path: PathBuf,
    cluster: ClusterId,
    others: OtherNodes,
    applied: BTreeMap<GroupId, ReplicaProgress>,
    /// Each group's newest intact snapshot. Verification is slow, so it happens on demand.
    verified: RefCell<BTreeMap<GroupId, Option<SnapshotMeta>>>,
}

impl Evidence {
    /// Reads the small files. If a node may be running, call this before reading the WAL.
    #[must_use]
    pub fn read(path: &Path) -> Evidence {
        let identity: Option<Identity> = read_json(&path.join("identity.json")).ok().flatten();
        let owner = identity
            .as_ref()
            .and_then(|found| Some((found.cluster_id()?, found.node)));
        let owner = owner.or_else(|| {
            owner_of(&ReadOnly(path.join("log"))).map(|owner| (owner.cluster, owner.node))
        });
        let (cluster, me) = owner.unwrap_or((ClusterId(0), NodeId(0)));
        let addresses: Option<Addresses> = read_json(&path.join("addresses.json")).ok().flatten();
        let initial_members = identity.into_iter().flat_map(|found| found.initial_members);
        let mut known = initial_members.chain(addresses.unwrap_or_default().into_keys());
        Evidence {
            path: path.to_path_buf(),
            cluster,
            others: OtherNodes {
                me: me.main_replica(),
                recorded_membership: read_json(&path.join("members.json")).ok().flatten(),
                has_peer_addresses: known.any(|node| node != me),
            },
            applied: applied::read_progress(&path.join(APPLIED)),
            verified: RefCell::default(),
        }
    }

    /// Reads the WAL as a starting node would, without changing it.
    pub(crate) fn read_log(&self) -> Result<LogContent, WalError> {
        let files = ReadOnly(self.path.join("log"));
        inspect_with(&files, Some(&|group| self.covered(group)))
    }

    /// The last index in a group's newest intact snapshot, or 0.
    pub fn covered(&self, group: GroupId) -> Index {
        self.snapshot(group)
            .map_or(Index(0), |meta| meta.last.index)
    }

    pub(crate) fn snapshot(&self, group: GroupId) -> Option<SnapshotMeta> {
        let mut verified = self.verified.borrow_mut();
        let newest = || self.snapshot_dir(group).newest_intact();
        verified.entry(group).or_insert_with(newest).clone()
    }

    /// The last index in a group's newest snapshot file, which may be corrupt, or 0.
    fn newest_snapshot_file(&self, group: GroupId, log: &State) -> Index {
        let files = self.snapshot_dir(group).candidates(log.installed);
        let indexes = files.into_iter().flatten().map(|(_, last)| last.index);
        indexes.max().unwrap_or(Index(0))
    }

    fn snapshot_dir(&self, group: GroupId) -> SnapshotDir<ReadOnly> {
        let files = ReadOnly(self.path.join(snapshot_dir_name(group)));
        SnapshotDir::new(files, group_cluster_id(self.cluster, group))
    }

    /// Describes each group whose log lacks its newest entries, although the WAL does not show it.
    pub(crate) fn missing_tails<'a>(
        &self,
        logs: impl IntoIterator<Item = (&'a GroupId, &'a State)>,
    ) -> BTreeMap<GroupId, String> {
        let absent = State::default();
        let mut all = BTreeMap::from_iter(self.applied.keys().map(|group| (*group, &absent)));
        for (group, log) in logs {
            all.insert(*group, log);
        }
        let loss = |(group, log)| Some((group, self.missing_tail(group, log)?));
        all.into_iter().filter_map(loss).collect()
    }

    fn missing_tail(&self, group: GroupId, log: &State) -> Option<String> {
        // The record may describe an earlier replica of a range. Replica IDs only increase.
        let applied = self.applied.get(&group);
        let applied = applied.filter(|applied| group == MAIN || applied.replica >= log.replica.id);
        let name = group_name(group);
        if applied.is_some_and(|applied| applied.replica > log.replica.id) {
            return Some(format!(
                "the log of {name} is missing, although this node had applied entries from it"
            ));
        }
        // A suspect log's loss is already known.
        if log.replica.destroyed || log.suspicion.is_some() {
            return None;
        }
        let last = log.last_index();
        let snapshot = self.newest_snapshot_file(group, log);
        let reached = applied.map_or(snapshot, |applied| applied.index.max(snapshot));
        // Only an applied index that is as new as the snapshot can show that no entry followed it.
        // Other voters would still have such entries.
        let is_snapshot_enough = |applied: &ReplicaProgress| {
            reached <= self.covered(group)
                && (applied.index >= snapshot || !self.is_sole_voter(group, log))
        };
        if reached <= last || applied.is_some_and(is_snapshot_enough) {
            return None;
        }
        Some(format!(
            "the log of {name} ends at entry {last}, but this node had applied entry {reached}: \
             its files were deleted, truncated or replaced by an older copy"
        ))
    }

    /// Why a node that has run before must not start from these logs. Unless the WAL `is_corrupt`,
    /// and would be rewritten, corruption in snapshots is left for [`crate::boot::load`] to find.
    pub fn fatal_loss(&self, logs: &BTreeMap<GroupId, &State>, is_corrupt: bool) -> Option<String> {
        if *logs[&MAIN] == State::default() {
            return Some(LOG_DELETED.to_string());
        }
        // Votes may be missing too, so other voters cannot repair this.
        let mut tails = self.missing_tails(logs.iter().map(|(group, log)| (group, *log)));
        if let Some((_, loss)) = tails.pop_first() {
            return Some(format!("{loss}. The node refuses to start"));
        }
        let mut live = logs.iter().filter(|(_, log)| !log.replica.destroyed);
        live.find_map(|(group, log)| {
            let covered = match is_corrupt {
                true if log.installed.is_none() => self.covered(*group),
                _ => self.newest_snapshot_file(*group, log),
            };
            let name = group_name(*group);
            let loss = match log.suspicion {
                Some(lost) => format!("the log of {name} is damaged: {}", suspicion(lost)),
                None if covered < log.base => {
                    format!("no usable snapshot of {name} reaches its log")
                }
                None => return None,
            };
            self.is_sole_voter(*group, log)
                .then(|| format!("{loss}. {NO_OTHER_VOTER}"))
        })
    }

    fn is_sole_voter(&self, group: GroupId, log: &State) -> bool {
        let mut others = self.others.clone();
        if group != MAIN {
            others.me = log.replica.id;
            others.recorded_membership = None;
        }
        others.is_sole_voter(&log.entries, self.snapshot(group).as_ref())
    }

    pub(crate) fn advice(&self, main: &State) -> String {
        let path = self.path.display();
        if self.others.me == ReplicaId(0) {
            return "Put back any files that were moved. Otherwise move this directory aside. If \
                    its cluster still has a quorum, replace the node, with --join and without \
                    --bootstrap; or else restore a backup"
                .to_string();
        }
        if self.is_sole_voter(MAIN, main) {
            let snapshot = self.snapshot(MAIN);
            let members = self.others.newest_members(&main.entries, snapshot.as_ref());
            if let Some(learner) = members.and_then(|members| members.learners.first()) {
                return format!(
                    "Keep every data directory: this is the only voter, but a learner such as node \
                     {} may have a complete copy. Put back any files that were moved. Otherwise \
                     stop the learners, and choose a directory as `raftwerk recover --help` describes",
                    learner.0
                );
            }
            return format!(
                "Keep this directory: no other voter has a copy. Put back any files that were \
                 moved, or run `raftwerk recover {path}` to see what is lost, and whether the rest \
                 is usable. To restore a backup instead, move the directory aside"
            );
        }
        format!(
            "Put back any files that were moved. Otherwise, if `raftwerk status` shows that the \
             other nodes have a leader for all keys, move {path} aside and replace this node with \
             one that has a new ID. Start that with --join and without --bootstrap, which would \
             create a second cluster, and with a copy of any `tls` subdirectory. If they have no \
             leader, keep every data directory and see `raftwerk recover --help`, or \
             `raftwerk range recover --help` if only a range has no leader"
        )
    }
}

/// What to do with a data directory from which its node cannot start. This reads the whole
/// directory, to find out whether another voter exists.
#[must_use]
pub fn advice(path: &Path) -> String {
    let evidence = Evidence::read(path);
    match evidence.read_log() {
        Ok(log) => evidence.advice(log.main()),
        Err(_) => evidence.advice(&State::default()),
    }
}

pub(crate) fn group_name(group: GroupId) -> String {
    match group {
        MAIN => "main".to_string(),
        _ => format!("range group {group}"),
    }
}
