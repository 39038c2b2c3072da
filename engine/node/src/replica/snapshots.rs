//! Taking and installing snapshots (paper section 7).
//!
//! The replica owns the store and the applied index, so both are captured and replaced together,
//! between entries. The driver does the slow work: writing, sending and decoding.

use super::Replica;
use super::applying::load_settings;
use crate::host::Host;
use crate::snapshot_schedule::{SnapshotSchedule, catch_up_log_bytes, is_log_large_enough};
use raftwerk_core::{Index, LogId, SnapshotMeta, Span, Time};
use raftwerk_kv::Store;

/// While a snapshot is postponed, applied entries are evicted each time the log grows by this much.
const EVICTION_INTERVAL_BYTES: u64 = 4 << 20;

/// The delay before retrying a failed snapshot that is urgently needed.
const RETRY_DELAY: Span = Span::millis(10_000);

/// The snapshots that are due or in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct SnapshotState {
    /// A snapshot is due now.
    pub wanted: bool,
    /// A snapshot is due when this schedule says so.
    schedule: Option<SnapshotSchedule>,
    /// The size of the entries applied since the last snapshot began.
    pub log_bytes: u64,
    /// While a lack of memory lowers the core's threshold: the `log_bytes` that a snapshot still
    /// waits for.
    pub min_log_bytes: u64,
    /// The size of the entries that the snapshot in progress covers. If the snapshot fails, this is
    /// added back to `log_bytes`.
    bytes_in_snapshot: u64,
    /// A snapshot is being written.
    pub in_progress: bool,
    /// The last entry of the snapshot that has to replace the store next.
    pub installing: Option<LogId>,
    /// While a snapshot is postponed: the value of `log_bytes` at which applied entries are next
    /// evicted from the in-memory log.
    pub evict_at_bytes: Option<u64>,
    /// The earliest time to begin a snapshot for a peer, or to free memory.
    pub retry_at: Time,
}

impl SnapshotState {
    pub fn failed(&mut self, now: Time) {
        self.in_progress = false;
        self.retry_at = now + RETRY_DELAY;
        self.log_bytes += self.bytes_in_snapshot;
    }
}

impl<C> Replica<C> {
    /// Begins a snapshot, if one is due and none is being written. The driver writes
    /// [`store`](Self::store) as it is now, and reports the end as a
    /// [`ReplicaInput`](crate::ReplicaInput).
    pub(crate) fn begin_snapshot(&mut self, now: Time) -> Option<SnapshotMeta> {
        let snapshots = &mut self.snapshots;
        let schedule = snapshots.schedule.as_mut();
        snapshots.wanted |= schedule.is_some_and(|schedule| schedule.is_due(self.applied, now));
        // A leader also needs a snapshot for a peer that lacks entries that were evicted from the
        // log.
        snapshots.wanted |= self.raft.view().needs_snapshot()
            && !snapshots.in_progress
            && now >= snapshots.retry_at;
        // A halted replica takes no snapshot, because its store may be ahead of its applied index.
        if !snapshots.wanted || snapshots.in_progress || self.halted.is_some() {
            return None;
        }
        // `None` while a received snapshot is being installed.
        let meta = self.raft.snapshot_meta(self.applied)?;
        snapshots.wanted = false;
        snapshots.schedule = None;
        snapshots.in_progress = true;
        snapshots.bytes_in_snapshot = std::mem::take(&mut snapshots.log_bytes);
        snapshots.evict_at_bytes = None;
        Some(meta)
    }

    /// Whether a snapshot is due and has not begun.
    #[must_use]
    pub fn wants_snapshot(&self) -> bool {
        self.snapshots.wanted
    }

    pub(crate) fn is_writing_snapshot(&self) -> bool {
        self.snapshots.in_progress
    }

    /// Whether a received snapshot is waiting to be installed.
    #[must_use]
    pub fn is_installing(&self) -> bool {
        self.snapshots.installing.is_some()
    }

    /// Acts as if the driver were loading a snapshot that ends at `last`.
    #[cfg(test)]
    pub(crate) fn set_installing(&mut self, last: Option<LogId>) {
        self.snapshots.installing = last;
    }

    /// Installs the store from the last `Output::Install`. Returns the old store, because dropping
    /// it may be slow.
    ///
    /// # Panics
    ///
    /// If there was no such output.
    pub(crate) fn install(&mut self, now: Time, store: Store, host: &mut impl Host) -> Store {
        let last = self.snapshots.installing.take();
        let last = last.expect("the core has requested an install");
        self.applied = last.index;
        self.snapshots.log_bytes = 0;
        self.snapshots.evict_at_bytes = None;
        self.leases.load(last);
        self.raft.applied(now, self.applied);
        load_settings(&mut self.settings, &store);
        let old = std::mem::replace(&mut self.store, store);
        // Publish now, so that the watches do not hold the last reference to the old store.
        self.publish(host);
        old
    }

    /// Schedules the snapshot that the core has requested, unless the log is still small relative
    /// to the store.
    pub(super) fn on_snapshot_requested(&mut self, at_least: Index) {
        let store_bytes = self.store.live_bytes() + self.store.history_bytes();
        // Writing a large store to discard a small log is not worth it. The core repeats its
        // request after the log has grown by its limit again.
        if !is_log_large_enough(self.snapshots.log_bytes, store_bytes) {
            // Postpone the snapshot. Once an entry is evicted, a new member has to wait for a new
            // snapshot, so the log stays in memory while it is short.
            self.snapshots.evict_at_bytes = Some(catch_up_log_bytes(store_bytes));
            return;
        }
        // The same holds for the history of a small node. Its log stays in memory, because the WAL
        // shares the entries of a short log, so evicting them would free nothing.
        let view = self.raft.view();
        let covered = view.snapshot().map_or(0, |meta| meta.last.index.0);
        let has_few_entries =
            at_least.0.saturating_sub(covered) < view.config().limits.snapshot_entries;
        if has_few_entries && self.snapshots.log_bytes < self.snapshots.min_log_bytes {
            return;
        }
        // With staggering, members take turns, so that they do not all write a snapshot at once.
        if self.options.stagger_snapshots {
            let schedule = || SnapshotSchedule::new(self.raft.view(), at_least);
            self.snapshots.schedule.get_or_insert_with(schedule);
        } else {
            self.snapshots.wanted = true;
        }
    }

    /// While a snapshot is postponed, drops applied entries from the in-memory log. That bounds the
    /// log's memory in a large store, whose snapshots are rare.
    pub(super) fn evict_log(&mut self) {
        let snapshots = &mut self.snapshots;
        let is_due = !snapshots.in_progress
            && snapshots
                .evict_at_bytes
                .is_some_and(|at| snapshots.log_bytes >= at);
        // `evict_applied` does a bounded amount of work, and returns whether more can be evicted.
        // Eviction stays due until it is complete.
        if is_due && !self.raft.evict_applied() {
            snapshots.evict_at_bytes = Some(snapshots.log_bytes + EVICTION_INTERVAL_BYTES);
        }
    }

    /// Requests a snapshot if entries were applied since the last one, so that they can be
    /// discarded.
    pub(super) fn snapshot_if_it_frees_space(&mut self) {
        let snapshot_index = self.raft.view().snapshot().map(|meta| meta.last.index);
        self.snapshots.wanted |= snapshot_index.unwrap_or_default() < self.applied;
    }
}
