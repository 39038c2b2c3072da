//! Local snapshots and log compaction (paper 7, thesis 5.1).
//!
//! An entry is deleted from disk only after a durable snapshot covers it. The ID and membership at
//! the start of the log are always retained.

use crate::config::Limits;
use crate::io::Output;
use crate::raft::Raft;
use crate::state::State;
use crate::time::Time;
use crate::trace::{Cause, Kind, Pace, SnapshotUseless};
use crate::types::{Index, Lane, LogId, NodeId, SnapshotMeta};
use std::collections::VecDeque;

/// The most entries that are trimmed at once. Freeing millions of them, and their files, would hold
/// up the host for longer than an election timeout.
pub(crate) const TRIM_ENTRIES: u64 = 32_768;

/// The most bytes that are trimmed at once, unless a single entry is larger.
pub(crate) const TRIM_BYTES: u64 = 16 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Snapshots {
    /// The latest snapshot. The log starts at its end, or earlier if entries were retained.
    pub latest: Option<SnapshotMeta>,
    /// The size of the entries applied since that snapshot.
    pub applied_bytes: u64,
    /// When the next snapshot is due.
    due: SnapshotThreshold,
    /// The compaction in progress, which is spread over several writes.
    compaction: Option<CompactionLimit>,
    /// `Raft::evict_applied` drops batches of applied entries from memory, but leaves them on disk.
    /// This holds the last index of each batch that is still on disk, oldest first.
    pub evicted: VecDeque<Index>,
    /// A peer needs entries that are neither in memory nor covered by `latest`, so the host must
    /// take a new snapshot.
    pub peer_needs_newer: bool,
    /// A received snapshot, stored apart from the log, that is neither installed nor discarded yet.
    pub staged: Option<StagedSnapshot>,
    /// Received snapshots that are not needed, reported at the next drain.
    pub discarded: Vec<SnapshotMeta>,
}

/// How far a compaction goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CompactionLimit {
    /// The last index to delete.
    pub end: Index,
    /// The lagging peer, if any, for which the entries after `end` are kept.
    pub kept_for: Option<NodeId>,
}

/// The next snapshot is due once either value is reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct SnapshotThreshold {
    /// A value of `lastApplied`.
    index: Index,
    /// A value of `Snapshots::applied_bytes`.
    bytes: u64,
}

/// A snapshot received from a leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct StagedSnapshot {
    /// Session of the leader that sent it.
    pub lane: Lane,
    pub meta: SnapshotMeta,
}

impl Snapshots {
    pub fn new(latest: Option<SnapshotMeta>, limits: &Limits) -> Snapshots {
        let mut snapshots = Snapshots {
            latest,
            ..Snapshots::default()
        };
        snapshots.schedule_next(snapshots.last().index, limits);
        snapshots
    }

    /// Makes `meta` the latest snapshot, and restarts the count toward the next one.
    pub fn replace(&mut self, meta: SnapshotMeta, limits: &Limits) {
        self.applied_bytes = 0;
        self.peer_needs_newer = false;
        self.schedule_next(meta.last.index, limits);
        self.latest = Some(meta);
    }

    /// Schedules the next snapshot for when the log has grown past `from` by either limit.
    fn schedule_next(&mut self, from: Index, limits: &Limits) {
        self.due = SnapshotThreshold {
            index: Index(from.0.saturating_add(limits.snapshot_entries)),
            bytes: self.applied_bytes.saturating_add(limits.snapshot_bytes),
        };
    }

    /// The last entry in the latest snapshot, or `LogId::ORIGIN`.
    pub fn last(&self) -> LogId {
        self.latest.as_ref().map_or(LogId::ORIGIN, |meta| meta.last)
    }
}

impl Raft {
    /// Returns the metadata for a snapshot of the state machine at index `at`. The host fills in
    /// `bytes` and `hash`. Call it when you capture the state, because the log may be compacted
    /// later.
    ///
    /// Returns `None` if `at` has not been reported as applied, or is no longer in the log. In that
    /// case, skip this snapshot.
    #[must_use]
    pub fn snapshot_meta(&self, at: Index) -> Option<SnapshotMeta> {
        if at == Index(0) || at > self.last_applied {
            return None;
        }
        let membership = self.log.membership_at(at)?;
        Some(SnapshotMeta {
            last: self.log.id_at(at)?,
            membership: membership.clone(),
            bytes: 0,
            hash: 0,
        })
    }

    /// Reports that a local snapshot is durable, which lets the core compact the log.
    ///
    /// # Panics
    /// If `meta` did not come from [`Raft::snapshot_meta`].
    pub fn snapshotted(&mut self, now: Time, meta: SnapshotMeta) {
        let last = meta.last;
        self.begin_input(now, Cause::Snapshot(last));
        if self.fenced.is_some() {
            return;
        }
        assert!(
            last.index <= self.last_applied,
            "a snapshot holds only what was applied"
        );

        // A snapshot that was written in the background may have been overtaken by a newer one.
        if last.index <= self.snapshots.last().index {
            let newest = self.snapshots.last();
            let reason = SnapshotUseless::Older { newest };
            return self.trace(|_| Kind::SnapshotIgnored { last, why: reason });
        }
        assert_eq!(
            self.log.id_at(last.index),
            Some(last),
            "a snapshot ends at an entry of the log"
        );
        assert_eq!(
            self.log.membership_at(last.index),
            Some(&meta.membership),
            "a snapshot knows the members at its end"
        );
        let bytes = meta.bytes;
        self.snapshots.replace(meta, &self.config.limits);

        // Entries that were applied while the snapshot was being written count toward the next one.
        self.snapshots.applied_bytes = self.log.size(last.index.next(), self.last_applied);
        self.trace(|_| Kind::SnapshotTaken { last, bytes });
        self.update_unstarted_snapshot_transfers();
        self.trim_log();
    }

    /// Changes [`Limits::snapshot_bytes`], for a host whose free memory varies. A lower limit also
    /// drops entries that were retained behind the last snapshot. That can produce a `Write`, so
    /// call [`poll`](Raft::poll) afterward.
    ///
    /// # Panics
    /// If `bytes` is zero.
    pub fn set_snapshot_bytes(&mut self, now: Time, bytes: u64) {
        assert!(bytes > 0, "snapshot_bytes must be above zero");
        let last = self.snapshots.last();
        self.begin_input(now, Cause::Snapshot(last));
        let old_limit = std::mem::replace(&mut self.config.limits.snapshot_bytes, bytes);

        // The next snapshot is due at a byte count that includes the old limit, so replace that
        // part by the new limit.
        let threshold = &mut self.snapshots.due.bytes;
        *threshold = threshold.saturating_sub(old_limit).saturating_add(bytes);

        // Some entries that the snapshot covers are retained for lagging peers, and a lower limit
        // allows fewer of them. None are retained if the log starts right after the snapshot, or if
        // the snapshot came from the leader and has not been applied yet.
        let retains_entries_behind_snapshot =
            (self.log.first()..=self.last_applied).contains(&last.index);
        if bytes < old_limit && retains_entries_behind_snapshot && self.fenced.is_none() {
            self.trim_log();
        }
    }

    /// Counts the bytes that the state machine has applied up to `index`.
    pub(crate) fn count_applied_bytes(&mut self, index: Index) {
        let from = self.last_applied.max(self.snapshots.last().index).next();
        self.snapshots.applied_bytes += self.log.size(from, index);
    }

    /// Whether the log has grown past a limit since the last snapshot, or the last request for one.
    pub(crate) fn snapshot_due(&self) -> bool {
        let due = self.snapshots.due;
        let is_due = self.last_applied >= due.index || self.snapshots.applied_bytes >= due.bytes;
        is_due && self.config.switches.snapshots && self.fenced.is_none()
    }

    fn request_snapshot_if_due(&mut self) {
        if !self.snapshot_due() {
            return;
        }
        let at_least = self.last_applied;
        let bytes = self.snapshots.applied_bytes;
        let entries = at_least.0 - self.snapshots.last().index.0;
        self.snapshots.schedule_next(at_least, &self.config.limits);
        self.trace(|_| Kind::SnapshotDue {
            at_least,
            entries,
            bytes,
        });
        self.outputs.push(|| Output::TakeSnapshot { at_least });
    }

    /// Asks the host to take a snapshot or to delete one, if necessary.
    pub(crate) fn drain_snapshot_notices(&mut self) {
        self.request_snapshot_if_due();
        if self.snapshots.discarded.is_empty() {
            return;
        }
        for meta in self.snapshots.discarded.drain(..) {
            let meta = meta.into();
            self.outputs.push(|| Output::Discard { meta });
        }
    }

    /// Compacts the log up to the latest snapshot, but retains a tail for slightly lagging peers.
    fn trim_log(&mut self) {
        let limits = self.config.limits;
        let end = self.snapshots.last().index;
        let before_tail =
            self.log
                .index_before_suffix(end, limits.retained_entries, limits.snapshot_bytes);
        self.snapshots.compaction = Some(self.compaction_limit_for_peers(before_tail));
        self.continue_compaction();
    }

    /// Compacts the next bounded part of the log. It runs once per completed write, so compaction
    /// never outruns the disk.
    pub(crate) fn continue_compaction(&mut self) {
        // Entries that have already been dropped from memory are deleted from disk first.
        if self.trim_evicted() {
            return;
        }
        let base = self.log.base().index;
        let compaction = self.snapshots.compaction.take();
        let Some(CompactionLimit { end, kept_for }) = compaction.filter(|limit| limit.end > base)
        else {
            return;
        };
        self.leave_steady_state();
        let to = self.log.prefix_end_within(end, TRIM_ENTRIES, TRIM_BYTES);
        // If this step does not reach `end`, the next completed write continues the compaction.
        self.snapshots.compaction = compaction.filter(|_| to < end);
        let removed = self.log.trim(to);
        self.durability.trim(to);
        let base = self.log.base();
        self.trace(|_| Kind::Trimmed {
            base,
            removed,
            kept_for,
        });
        self.probe_where_trimmed();
    }

    /// Probes the peers whose `nextIndex` was compacted. Those that reject the probe need a
    /// snapshot.
    fn probe_where_trimmed(&mut self) {
        let first = self.log.first();
        let State::Leader(leading) = &mut self.state else {
            return;
        };

        // `pace` is the peer's replication mode. A peer in snapshot mode needs no entries yet.
        let behind = leading.peers.iter_mut();
        let behind =
            behind.filter(|(_, peer)| peer.pace != Pace::Snapshot && peer.next_index < first);
        let mut probed = Vec::new();
        for (id, peer) in behind {
            peer.start_probing(first, first);
            probed.push(*id);
        }
        for peer in probed {
            let pace = Pace::Probe;
            let next = first;
            self.trace(|_| Kind::ChangedPace { peer, pace, next });
        }
    }
}
