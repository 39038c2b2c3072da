//! Checks snapshots and compacted logs. A snapshot must cover only committed entries and hold
//! exactly the state, membership and sessions at its index (paper 7; pitfalls S6, S11).
//!
//! It is checked as soon as it is complete on disk, before anything depends on it: the decoded
//! store against the digest at that index, its keys against the reference model, and its sessions
//! against the requests that they executed.

use super::{Check, Checks};
use crate::base::text::t;
use crate::hardware::snapshot::Snapshot;
use raftwerk_core::{LogId, Raft};
use raftwerk_kv::Store;

impl Checks {
    /// Checks a local or received snapshot once it is complete on disk.
    pub fn on_snapshot(&mut self, node: u64, snapshot: &Snapshot) {
        let meta = &snapshot.meta;
        if self.checked_snapshots.get(&meta.last) == Some(&meta.hash) {
            // The same snapshot was checked before.
            return;
        }
        self.checked_snapshots.insert(meta.last, meta.hash);
        self.check_snapshot_committed(node, meta.last);
        let membership = &meta.membership;
        let committed = self.global_log.members_at(meta.last.index.0);
        if committed != Some((membership.id, &membership.members)) {
            let detail = format!(
                "S{node} has a snapshot up to {} with the members {membership:?}, but the \
                 committed membership at that index is {committed:?}",
                meta.last
            );
            self.fail(Check::Snapshots, detail);
        }
        match snapshot.load() {
            Ok(store) => {
                self.on_load(node, meta.last.index.0, &store);
                self.compare_with_oracle(node, meta.last, &store);
            }
            Err(err) => self.on_unreadable(node, meta.last.index.0, &err.to_string()),
        }
    }

    fn compare_with_oracle(&mut self, node: u64, last: LogId, store: &Store) {
        let Some(difference) = self.oracle.differs_from(store, last.index.0) else {
            return;
        };
        let detail = format!("S{node} has a snapshot up to {last} with {difference}");
        self.fail(Check::Snapshots, detail);
    }

    /// A node's new active snapshot must end at a committed entry.
    pub(super) fn check_snapshot_committed(&mut self, node: u64, last: LogId) {
        let committed = self.global_log.committed_term(last.index.0);
        if committed != Some(last.term.0) {
            self.fail(
                Check::CommittedStays,
                format!(
                    "S{node} has a snapshot up to {last}, but the committed term is {committed:?}"
                ),
            );
        }
    }

    /// The first index in a node's log. Fails if the compacted prefix is not committed.
    pub(super) fn checked_first_index(&mut self, node: u64, raft: &Raft) -> Option<u64> {
        let base = raft.view().base();
        let committed = self.global_log.committed_term(base.index.0);
        if base.index.0 > 0 && committed != Some(base.term.0) {
            self.fail(
                Check::CommittedStays,
                format!(
                    "S{node}'s log starts after {base}, but the committed term is {committed:?}"
                ),
            );
            return None;
        }
        Some(base.index.0 + 1)
    }

    /// Checks a state machine that should reflect the log up to index `last`, for example after
    /// loading a snapshot. Its digest must equal that of the other nodes at the same index.
    pub fn on_load(&mut self, node: u64, last: u64, store: &Store) {
        let applied = store.applied();
        let known = match applied {
            0 => Some(Store::new().digest()),
            _ => self.global_log.digest(applied),
        };
        if known != Some(store.digest()) {
            let digest = store.digest();
            self.fail(
                Check::SameState,
                t!(
                    "violation.snapshot_digest",
                    node,
                    applied,
                    digest = format!("{digest:x}"),
                    known = format!("{known:x?}")
                ),
            );
        }
        // The store never sees no-op and membership entries, so its applied index may be below
        // `last`. But no entry in between may be a command. The checks record a digest only for
        // commands, so a digest at such an index reveals a missing command.
        let missing = (applied + 1..=last).find(|index| self.global_log.digest(*index).is_some());
        if let Some(index) = missing {
            let detail =
                format!("S{node} has a state up to index {last} that lacks command {index}");
            self.fail(Check::SameState, detail);
        }
    }

    /// A state machine was loaded from a snapshot that came from another node.
    pub fn on_installed(&mut self, node: u64, last: u64, store: &Store) {
        self.installed_snapshots += 1;
        self.on_load(node, last, store);
    }

    /// A state machine that has applied up to `applied` has more entries to apply. The core must
    /// not have compacted them yet (pitfall S9).
    pub(super) fn check_unapplied_entries_kept(&mut self, applied: u64, raft: &Raft) {
        let first = raft.view().first().0;
        if first > applied + 1 {
            let id = raft.view().id().0;
            let detail =
                format!("S{id} has applied {applied} and continues, but its log begins at {first}");
            self.fail(Check::Snapshots, detail);
        }
    }

    /// Reports an unreadable active snapshot.
    pub fn on_unreadable(&mut self, node: u64, last: u64, reason: &str) {
        let detail = format!("S{node} cannot read its snapshot up to {last}: {reason}");
        self.fail(Check::Snapshots, detail);
    }
}
