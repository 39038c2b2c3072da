//! Evicts applied entries from memory before a snapshot covers them.
//!
//! A large state machine takes snapshots rarely, so its log is long. Only a restart needs all of that
//! log, and it reads it from disk. Eviction therefore trims the log in memory now, and on disk after
//! the next snapshot. As in etcd, a peer that needs an evicted entry gets a new snapshot instead.

use crate::raft::Raft;
use crate::snapshot::{TRIM_BYTES, TRIM_ENTRIES};
use crate::state::State;

impl Raft {
    /// Frees the memory of the oldest applied entries, which stay on disk. Each call does a bounded
    /// amount of work, and returns whether more can be evicted. No drain is needed.
    ///
    /// It keeps the newest `snapshot_entries` or `snapshot_bytes`, and a leader also keeps all entries
    /// that a peer has not acknowledged.
    ///
    /// A host that calls this must take a snapshot when [`View::needs_snapshot`](crate::View::needs_snapshot)
    /// is true. It must not call this between [`Raft::snapshot_meta`] and [`Raft::snapshotted`].
    pub fn evict_applied(&mut self) -> bool {
        let limits = self.config.limits;
        // Keep the newest applied entries: as many as are applied between two snapshots, or as many
        // as a compaction retains for lagging peers, whichever is more.
        let entries = limits.snapshot_entries.max(limits.retained_entries);
        let before_kept_tail =
            self.log
                .index_before_suffix(self.last_applied, entries, limits.snapshot_bytes);
        // Only durable entries are evicted, and on a leader only those that every peer has.
        let mut end = before_kept_tail.min(self.durability.index);
        if let State::Leader(leading) = &self.state {
            end = leading
                .peers
                .iter()
                .fold(end, |end, (_, peer)| end.min(peer.match_index));
        }
        if end <= self.log.base().index {
            return false;
        }
        // Evict one bounded batch per call, and return whether more remains.
        let to = self.log.prefix_end_within(end, TRIM_ENTRIES, TRIM_BYTES);
        self.log.trim(to);
        self.snapshots.evicted.push_back(to);
        to < end
    }

    /// Schedules the oldest batch of evicted entries for deletion from disk, if a snapshot now
    /// covers it. Returns whether it did.
    pub(crate) fn trim_evicted(&mut self) -> bool {
        let covered = self.snapshots.last().index;
        let Some(to) = self.snapshots.evicted.pop_front_if(|to| *to <= covered) else {
            return false;
        };
        self.leave_steady_state();
        self.durability.trim(to);
        true
    }
}
