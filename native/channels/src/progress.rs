//! A local replica's progress, readable without waiting for the event loop.
//!
//! The loop writes it after each iteration. Reads take no lock, so two values may come from different
//! iterations. Some values are also exported as metrics, but those are only for monitoring. Code that
//! makes a decision must read [`Progress`].

use crate::watches::Watches;
use parking_lot::Mutex;
use raftwerk_core::trace::Role;
use raftwerk_core::{Raft, WriteSeq};
use raftwerk_disk::flusher::FileChecker;
use raftwerk_disk::monitor::FileStatus;
use raftwerk_disk::wal::DirFiles;
use raftwerk_kv::Store;
use raftwerk_wire::ids::ReplicaId;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// How long a write that exceeded the quota counts as a health problem.
const REJECTION_TIME: Duration = Duration::from_secs(60);

/// A replica's published progress.
#[derive(Debug, Default)]
pub struct Progress {
    term: AtomicU64,
    last_index: AtomicU64,
    commit: AtomicU64,
    applied: AtomicU64,
    written: AtomicU64,
    synced: AtomicU64,
    revision: AtomicU64,
    keys: AtomicU64,
    bytes: AtomicU64,
    history_bytes: AtomicU64,
    watch_bytes: AtomicU64,
    restoring: AtomicBool,
    /// The leader's ID, or 0.
    leader: AtomicU64,
    has_seen_leader: AtomicBool,
    is_leader: AtomicBool,
    is_campaigning: AtomicBool,
    learner: AtomicBool,
    suspect: AtomicBool,
    disk_full: AtomicBool,
    /// Set only for `main`, on behalf of the whole node.
    files: Mutex<FileStatus>,
    /// Spares each write the lock on `files`.
    has_lost_files: AtomicBool,
    file_checker: OnceLock<FileChecker<DirFiles>>,
    watches: Watches,
    /// When this leader last rejected a write for its quota, unless the store has shrunk since.
    quota_rejection: Mutex<Option<Instant>>,
}

impl Progress {
    /// Publishes the state after a loop iteration.
    pub fn publish(&self, raft: &Raft, store: &Store) {
        let view = raft.view();
        let campaigns = matches!(view.role(), Role::PreCandidate | Role::Candidate);
        let learner = view
            .membership()
            .is_some_and(|membership| membership.members.learners.contains(&view.id()));
        self.term.store(view.term().0, Relaxed);
        self.last_index.store(view.last().index.0, Relaxed);
        self.commit.store(view.commit().0, Relaxed);
        self.suspect.store(view.suspect().is_some(), Relaxed);
        self.applied.store(view.applied().0, Relaxed);
        self.revision.store(store.revision(), Relaxed);
        self.restoring.store(store.is_importing(), Relaxed);
        let leader = view.leader().map_or(0, |leader| leader.0);
        self.leader.store(leader, Relaxed);
        if view.leader().is_some() {
            self.has_seen_leader.store(true, Relaxed);
        }
        self.keys.store(store.keys() as u64, Relaxed);
        if store.bytes() < self.bytes() {
            *self.quota_rejection.lock() = None;
        }
        self.bytes.store(store.bytes(), Relaxed);
        self.history_bytes.store(store.history_bytes(), Relaxed);
        self.is_leader.store(view.role() == Role::Leader, Relaxed);
        self.is_campaigning.store(campaigns, Relaxed);
        self.learner.store(learner, Relaxed);
    }

    /// Publishes whether the disk is full.
    pub fn set_disk_full(&self, full: bool) {
        self.disk_full.store(full, Relaxed);
    }

    /// Publishes the state of the node's files.
    pub fn set_files(&self, status: FileStatus) {
        self.has_lost_files.store(status.lost.is_some(), Relaxed);
        *self.files.lock() = status;
    }

    /// Connects [`Progress::refresh_files`] to the WAL thread.
    pub fn set_file_checker(&self, checker: FileChecker<DirFiles>) {
        let _ = self.file_checker.set(checker);
    }

    /// Brings [`Progress::files`] up to date during a shutdown, unless the WAL thread has stopped.
    pub async fn refresh_files(&self) {
        if let Some(checker) = self.file_checker.get() {
            let (done, checked) = tokio::sync::oneshot::channel();
            checker.check(move || _ = done.send(()));
            let _ = checked.await;
        }
    }

    /// The state of the node's files.
    pub fn files(&self) -> FileStatus {
        self.files.lock().clone()
    }

    /// Describes the missing files that the node cannot rewrite, if any.
    pub fn lost_files(&self) -> Option<String> {
        self.has_lost_files
            .load(Relaxed)
            .then(|| self.files().lost)?
    }

    /// Publishes that a write was queued for the WAL.
    pub fn set_written(&self, seq: WriteSeq) {
        self.written.store(seq.0, Relaxed);
    }

    /// Publishes that all writes up to this one are durable.
    pub fn set_synced(&self, seq: WriteSeq) {
        self.synced.store(seq.0, Relaxed);
    }

    /// The sequence number of the last write queued for the WAL.
    pub fn written(&self) -> u64 {
        self.written.load(Relaxed)
    }

    /// The sequence number of the last durable write.
    pub fn synced(&self) -> u64 {
        self.synced.load(Relaxed)
    }

    /// The index of the last log entry.
    pub fn last_index(&self) -> u64 {
        self.last_index.load(Relaxed)
    }

    /// The commit index.
    pub fn commit(&self) -> u64 {
        self.commit.load(Relaxed)
    }

    /// Whether the replica has lost log entries, and cannot vote until it has recovered them.
    pub fn is_suspect(&self) -> bool {
        self.suspect.load(Relaxed)
    }

    /// The current term.
    pub fn term(&self) -> u64 {
        self.term.load(Relaxed)
    }

    /// The index of the last entry that was applied.
    pub fn applied(&self) -> u64 {
        self.applied.load(Relaxed)
    }

    /// The revision of the store.
    pub fn revision(&self) -> u64 {
        self.revision.load(Relaxed)
    }

    /// The number of keys in the store.
    pub fn keys(&self) -> u64 {
        self.keys.load(Relaxed)
    }

    /// The size of the keys and values, with their past versions.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// Records that a write would have taken the store above its quota.
    pub fn on_quota_rejection(&self) {
        *self.quota_rejection.lock() = Some(Instant::now());
    }

    /// Whether that has happened in the last minute, and the store has not shrunk since.
    pub fn has_rejected_for_quota(&self) -> bool {
        let rejection = *self.quota_rejection.lock();
        rejection.is_some_and(|at| at.elapsed() < REJECTION_TIME)
    }

    /// The memory that the history uses.
    pub fn history_bytes(&self) -> u64 {
        self.history_bytes.load(Relaxed)
    }

    /// The compacted history that stays in memory for watches that are behind.
    pub fn watch_bytes(&self) -> u64 {
        self.watch_bytes.load(Relaxed)
    }

    /// Sets [`Progress::watch_bytes`].
    pub fn set_watch_bytes(&self, bytes: u64) {
        self.watch_bytes.store(bytes, Relaxed);
    }

    /// Whether an unfinished restore blocks writes.
    pub fn is_restoring(&self) -> bool {
        self.restoring.load(Relaxed)
    }

    /// Whether a leader is known.
    pub fn has_leader(&self) -> bool {
        self.leader().is_some()
    }

    /// The leader, if one is known.
    pub fn leader(&self) -> Option<ReplicaId> {
        let leader = self.leader.load(Relaxed);
        (leader != 0).then_some(ReplicaId(leader))
    }

    /// Whether a leader has been known at any time since startup.
    pub fn has_seen_leader(&self) -> bool {
        self.has_seen_leader.load(Relaxed)
    }

    /// Whether this node is the leader.
    pub fn is_leader(&self) -> bool {
        self.is_leader.load(Relaxed)
    }

    /// Whether the replica is a candidate or pre-candidate.
    pub fn is_campaigning(&self) -> bool {
        self.is_campaigning.load(Relaxed)
    }

    /// Whether the replica is a learner.
    pub fn is_learner(&self) -> bool {
        self.learner.load(Relaxed)
    }

    /// Whether the disk is full, so that the WAL is using the space that was reserved for that
    /// case.
    pub fn is_disk_full(&self) -> bool {
        self.disk_full.load(Relaxed)
    }

    /// The open watches of the group's store.
    pub fn watches(&self) -> &Watches {
        &self.watches
    }
}
