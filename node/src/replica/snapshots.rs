//! When a snapshot is taken, and how a received one replaces the store (paper 7; traps S9, D5).
//!
//! The replica owns the store and the applied index, so both are copied and replaced together,
//! between two entries. Everything slow is the driver's work: writing, sending and decoding.

use super::Replica;
use super::applying::load_settings;
use crate::host::Host;
use crate::schedule::{Schedule, is_worth_it};
use raftwerk_core::{Index, LogId, SnapshotMeta, Span, Time};
use raftwerk_kv::Store;

/// While a snapshot is postponed, applied entries are evicted each time the log grows by this much.
const EVICTION_INTERVAL_BYTES: u64 = 4 << 20;

/// The delay before retrying a failed snapshot that is urgently needed.
const RETRY_DELAY: Span = Span::millis(10_000);

/// The snapshots that are due or in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct SnapshotWork {
    /// A snapshot is due now.
    pub wanted: bool,
    /// A snapshot is due when this schedule says so.
    schedule: Option<Schedule>,
    /// Bytes of the entries that were applied since the last snapshot began.
    pub logged: u64,
    /// The bytes before those, which the snapshot in progress will cover unless it fails.
    covering: u64,
    /// A snapshot is being written.
    pub taking: bool,
    /// The last entry of the snapshot that has to replace the store next.
    pub installing: Option<LogId>,
    /// While a snapshot is postponed: the value of `logged` at which to evict next.
    evict_at: Option<u64>,
    /// The earliest time to begin a snapshot for a peer, or to free memory.
    pub retry_at: Time,
}

impl SnapshotWork {
    pub fn failed(&mut self, now: Time) {
        (self.taking, self.retry_at) = (false, now + RETRY_DELAY);
        self.logged += self.covering;
    }
}

impl<C> Replica<C> {
    /// Begins a snapshot, if one is due and none is being written. The driver writes
    /// [`store`](Self::store) as it is now, and reports the end as an [`Input`](crate::Input).
    pub(crate) fn begin_snapshot(&mut self, now: Time) -> Option<SnapshotMeta> {
        let work = &mut self.snapshots;
        let schedule = work.schedule.as_mut();
        work.wanted |= schedule.is_some_and(|schedule| schedule.is_due(self.applied, now));
        work.wanted |= self.raft.view().needs_snapshot() && !work.taking && now >= work.retry_at;
        // The store of a halted replica may hold more than its applied index says.
        if !work.wanted || work.taking || self.halted.is_some() {
            return None;
        }
        // `None` while a received snapshot is being installed.
        let meta = self.raft.snapshot_meta(self.applied)?;
        (work.wanted, work.schedule, work.taking) = (false, None, true);
        (work.covering, work.evict_at) = (std::mem::take(&mut work.logged), None);
        Some(meta)
    }

    /// Whether a snapshot is due and has not begun.
    #[must_use]
    pub fn wants_snapshot(&self) -> bool {
        self.snapshots.wanted
    }

    /// Whether the core has handed out a snapshot that is not installed yet.
    #[must_use]
    pub fn is_installing(&self) -> bool {
        self.snapshots.installing.is_some()
    }

    /// Replaces the store by that of the snapshot that the last `Output::Install` named. Returns
    /// the old one, since freeing a large store takes long.
    ///
    /// # Panics
    /// If there was no such output.
    pub(crate) fn install(&mut self, now: Time, store: Store, host: &mut impl Host) -> Store {
        let last = self.snapshots.installing.take();
        let last = last.expect("the core has handed out a snapshot");
        self.applied = last.index;
        (self.snapshots.logged, self.snapshots.evict_at) = (0, None);
        self.leases.load(&store, last);
        self.raft.applied(now, self.applied);
        load_settings(&mut self.settings, &store);
        let old = std::mem::replace(&mut self.store, store);
        // At once, so that the watches do not hold the last copy of the old store.
        self.publish(host);
        old
    }

    /// The core has asked for a snapshot.
    pub(super) fn snapshot_is_due(&mut self, at_least: Index) {
        let state = self.store.present_bytes() + self.store.history_bytes();
        // The core asks again when the log has grown by its limits once more.
        if !is_worth_it(self.snapshots.logged, state) {
            self.snapshots.evict_at = Some(0);
            return;
        }
        if self.options.stagger_snapshots {
            let schedule = || Schedule::new(self.raft.view(), at_least);
            self.snapshots.schedule.get_or_insert_with(schedule);
        } else {
            self.snapshots.wanted = true;
        }
    }

    /// Keeps the in-memory log of a large store as short as that of a small one.
    pub(super) fn evict_log(&mut self) {
        let work = &mut self.snapshots;
        let is_due = !work.taking && work.evict_at.is_some_and(|at| work.logged >= at);
        if is_due && !self.raft.evict_applied() {
            work.evict_at = Some(work.logged + EVICTION_INTERVAL_BYTES);
        }
    }

    pub(super) fn snapshot_if_it_frees_space(&mut self) {
        let covered = self.raft.view().snapshot().map(|meta| meta.last.index);
        self.snapshots.wanted |= covered.unwrap_or_default() < self.applied;
    }
}
