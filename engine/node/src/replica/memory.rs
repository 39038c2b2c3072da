//! Sizes a replica's history and in-memory log by the node's free memory, so that both shrink before
//! the node rejects data.

use super::Replica;
use raftwerk_core::Time;

/// The snapshot thresholds of all replicas add up to this fraction of the headroom. A log peaks at
/// about three times its threshold, including the retained tail and a staggered snapshot. Beside a
/// large history, it grows further: see [`LOG_PERCENT_OF_HISTORY`].
const HEADROOM_PER_LOG_BYTE: u64 = 8;

/// Bounds the write amplification from early snapshots.
const STORE_BYTES_PER_LOG_BYTE: u64 = 8;

/// A paused watch must lose its compacted events well before they fill the node.
const HEADROOM_PER_WATCH_BYTE: u64 = 4;

/// A snapshot that is early for lack of memory waits until the log has this percentage of the
/// history's size. It rewrites the whole history, which is far larger than the log's share.
const LOG_PERCENT_OF_HISTORY: u64 = 66;

const MIN_SNAPSHOT_BYTES: u64 = 64 << 10;

/// A measurement of the whole node.
#[derive(Clone, Copy, Debug)]
pub struct MemoryUsage {
    /// Bytes left until the node rejects data, or `u64::MAX` without a memory limit.
    pub headroom: u64,
    /// Number of replicas on the node, at least one.
    pub replicas: u64,
    /// Total size of their histories.
    pub history: u64,
    /// Total size of the compacted events that they keep for watches that are behind.
    pub watch_bytes: u64,
}

impl MemoryUsage {
    /// The limit for a history that currently has `current` bytes. All histories share half the headroom.
    #[must_use]
    pub fn history_limit(self, current: u64) -> u64 {
        self.share(self.headroom / 2, current)
    }

    /// Each history is entitled to an equal part of `total`, and can borrow what the others do not use.
    fn share(self, total: u64, current: u64) -> u64 {
        let others = self.history.saturating_sub(current);
        total.saturating_sub(others).max(total / self.replicas)
    }

    /// The limit for a replica's watches that are behind. Few replicas have any, so each may use the
    /// node's whole allowance until they exceed it together.
    fn watch_limit(self) -> u64 {
        let total = self.headroom / HEADROOM_PER_WATCH_BYTE;
        if self.watch_bytes <= total {
            total
        } else {
            total / self.replicas
        }
    }

    /// A replica's share of the headroom for its log.
    fn log_share(self) -> u64 {
        self.headroom / HEADROOM_PER_LOG_BYTE / self.replicas
    }

    /// The log size at which a replica should take a snapshot: its share of the headroom, but not
    /// so small that a large store is written too often.
    fn snapshot_bytes(self, store_bytes: u64) -> u64 {
        let min_bytes = MIN_SNAPSHOT_BYTES.max(store_bytes / STORE_BYTES_PER_LOG_BYTE);
        // Round down to a power of two, so that the result does not change with every measurement.
        1 << self.log_share().max(min_bytes).ilog2()
    }
}

impl<C> Replica<C> {
    /// Adjusts the limits of the history and the log, which never exceed the configured ones. Returns
    /// whether the replica needs to run.
    pub(crate) fn fit_memory(&mut self, now: Time, usage: MemoryUsage) -> bool {
        let history = self.store.history_bytes();
        let history_limit = usage.history_limit(history);
        self.retention = self.options.retention.map(|mut retention| {
            retention.bytes = retention.bytes.min(history_limit);
            retention.spare_within(usage.headroom);
            retention.spared_bytes = usage.share(retention.spared_bytes, history);
            retention
        });
        self.watch_bytes = usage.watch_limit();
        let threshold = usage.snapshot_bytes(self.store.live_bytes() + history);
        let threshold = threshold.min(self.configured_snapshot_bytes);
        self.snapshots.min_log_bytes = if threshold < self.configured_snapshot_bytes {
            let bytes = history.min(history_limit) / 100 * LOG_PERCENT_OF_HISTORY;
            bytes.min(self.configured_snapshot_bytes)
        } else {
            0
        };
        // A large store postpones its snapshots, but its whole log must fit in memory: a restart loads
        // it, and a leader keeps it for a lagging peer.
        let is_log_too_large = self.snapshots.log_bytes > usage.headroom.max(threshold);
        self.snapshots.wanted |= is_log_too_large && now >= self.snapshots.retry_at;
        // Keeping the log for a possible new member is not worth running short of memory.
        if let Some(evict_at) = &mut self.snapshots.evict_at_bytes {
            *evict_at = usage.log_share().min(*evict_at);
        }
        let is_changed = threshold != self.raft.view().config().limits.snapshot_bytes;
        if is_changed && self.halted.is_none() {
            self.raft.set_snapshot_bytes(now, threshold);
        }
        is_changed || self.snapshots.wanted || history > history_limit
    }
}
