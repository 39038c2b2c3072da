//! Taking snapshots of this node's state machine, and trimming the log (paper 7, thesis 5.1).
//!
//! The core handles the metadata, the host the bytes. Guarantees: only entries that are applied and
//! in a durable snapshot are dropped from the disk, and the id and the membership where the log
//! starts stay known (traps S5, S6).

use crate::config::Limits;
use crate::io::Output;
use crate::raft::Raft;
use crate::state::State;
use crate::time::Time;
use crate::trace::{Cause, Kind, Pace, SnapshotUseless};
use crate::types::{Index, Lane, LogId, NodeId, SnapshotMeta};
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

/// The most entries that are trimmed at once. Freeing millions of them, and their files, would hold
/// up the host for longer than an election timeout.
pub(crate) const TRIM_ENTRIES: u64 = 32_768;

/// And the most bytes of entries, unless the first one is larger.
pub(crate) const TRIM_BYTES: u64 = 16 << 20;

/// What a node knows about snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Snapshots {
    /// The newest one in force here. The log starts at its end, or earlier if a tail was kept.
    pub latest: Option<SnapshotMeta>,
    /// Bytes of the entries applied after its end.
    pub bytes: u64,
    /// The host is asked for a snapshot when it has applied this position, or when `bytes` reaches
    /// this.
    due: (Index, u64),
    /// A trim that takes several steps: where it ends, and for which peer it ends early.
    trimming: Option<(Index, Option<NodeId>)>,
    /// The last index of each eviction whose entries are still on disk, oldest first.
    pub evicted: VecDeque<Index>,
    /// A peer lacks evicted entries that `latest` does not cover.
    pub is_needed: bool,
    /// A received snapshot, on disk beside the log, that is neither installed nor discarded yet.
    pub staged: Option<StagedSnapshot>,
    /// Received snapshots that are not needed, reported at the next drain.
    pub discarded: Vec<SnapshotMeta>,
}

/// Trims and evictions count only while they are under way, so that saved runs keep their hashes.
impl Hash for Snapshots {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Snapshots {
            latest,
            bytes,
            due,
            trimming,
            evicted,
            is_needed,
            staged,
            discarded,
        } = self;
        (latest, bytes, due, staged, discarded).hash(state);
        if let Some(trimming) = trimming {
            trimming.hash(state);
        }
        if !evicted.is_empty() {
            (evicted, is_needed).hash(state);
        }
    }
}

/// A snapshot that was received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct StagedSnapshot {
    /// Session of the leader that sent it.
    pub lane: Lane,
    /// What it covers.
    pub meta: SnapshotMeta,
}

impl Snapshots {
    /// What the disk held at start.
    pub fn new(latest: Option<SnapshotMeta>, limits: &Limits) -> Snapshots {
        let mut snapshots = Snapshots {
            latest,
            ..Snapshots::default()
        };
        snapshots.put_off(snapshots.last().index, limits);
        snapshots
    }

    /// Another snapshot is in force, and nothing was applied after its end yet.
    pub fn replace(&mut self, meta: SnapshotMeta, limits: &Limits) {
        (self.bytes, self.is_needed) = (0, false);
        self.put_off(meta.last.index, limits);
        self.latest = Some(meta);
    }

    /// The next snapshot is due when the log has grown beyond this position by one of the limits.
    fn put_off(&mut self, from: Index, limits: &Limits) {
        self.due = (
            Index(from.0.saturating_add(limits.snapshot_entries)),
            self.bytes.saturating_add(limits.snapshot_bytes),
        );
    }

    /// Last entry inside the newest one, or the origin.
    pub fn last(&self) -> LogId {
        self.latest.as_ref().map_or(LogId::ORIGIN, |meta| meta.last)
    }
}

impl Raft {
    /// The metadata of a snapshot of the state machine after it has applied everything up to `at`.
    /// The host fills in length and hash. Call this when the snapshot is taken, not when it is on
    /// disk: by then the log may start later. `None` if `at` was not reported as applied, or is not
    /// in the log any more.
    #[must_use]
    pub fn snapshot_meta(&self, at: Index) -> Option<SnapshotMeta> {
        if at == Index(0) || at > self.applied {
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

    /// A snapshot of this node's state machine is on disk, so the log may be trimmed. `meta` comes
    /// from [`Raft::snapshot_meta`].
    pub fn snapshotted(&mut self, now: Time, meta: SnapshotMeta) {
        let last = meta.last;
        self.enter(now, Cause::Snapshot(last));
        if self.fenced.is_some() {
            return;
        }
        assert!(
            last.index <= self.applied,
            "a snapshot holds only what was applied"
        );
        if last.index <= self.snapshots.last().index {
            let newest = self.snapshots.last();
            let why = SnapshotUseless::Older { newest };
            return self.trace(|_| Kind::SnapshotIgnored { last, why });
        }
        assert_eq!(
            self.log.id_at(last.index),
            Some(last),
            "a snapshot ends at an entry of the log"
        );
        assert_eq!(
            self.log.membership_at(last.index),
            Some(&meta.membership),
            "a snapshot knows the members at its end (trap S6)"
        );
        let bytes = meta.bytes;
        self.snapshots.replace(meta, &self.config.limits);
        self.snapshots.bytes = self.log.size(last.index.next(), self.applied);
        self.trace(|_| Kind::SnapshotTaken { last, bytes });
        self.renew_offers();
        self.trim_log();
    }

    /// Changes [`Limits::snapshot_bytes`], for a host whose free memory varies. A lower limit also
    /// shortens the tail that was kept from before the last snapshot. This is an input: drain afterward.
    ///
    /// # Panics
    /// If `bytes` is zero.
    pub fn set_snapshot_bytes(&mut self, now: Time, bytes: u64) {
        assert!(bytes > 0, "snapshot_bytes must be above zero");
        let last = self.snapshots.last();
        self.enter(now, Cause::Snapshot(last));
        let old = std::mem::replace(&mut self.config.limits.snapshot_bytes, bytes);
        let counted_from = self.snapshots.due.1.saturating_sub(old);
        self.snapshots.due.1 = counted_from.saturating_add(bytes);
        // A received snapshot may not be installed yet.
        let has_tail = (self.log.first()..=self.applied).contains(&last.index);
        if bytes < old && has_tail && self.fenced.is_none() {
            self.trim_log();
        }
    }

    /// Counts the bytes that the state machine has applied up to `index`.
    pub(crate) fn count_applied(&mut self, index: Index) {
        let from = self.applied.max(self.snapshots.last().index).next();
        self.snapshots.bytes += self.log.size(from, index);
    }

    /// Whether the log above the last snapshot has passed a limit. If the host was asked for a
    /// snapshot since, only what was added after that counts.
    pub(crate) fn snapshot_due(&self) -> bool {
        let Snapshots { bytes, due, .. } = self.snapshots;
        let due = self.applied >= due.0 || bytes >= due.1;
        due && self.config.switches.snapshots && self.fenced.is_none()
    }

    fn ask_for_snapshot(&mut self) {
        if !self.snapshot_due() {
            return;
        }
        let (at_least, bytes) = (self.applied, self.snapshots.bytes);
        let entries = at_least.0 - self.snapshots.last().index.0;
        self.snapshots.put_off(at_least, &self.config.limits);
        self.trace(|_| Kind::SnapshotDue {
            at_least,
            entries,
            bytes,
        });
        self.outputs.push(|| Output::TakeSnapshot { at_least });
    }

    /// Asks the host to take a snapshot or to delete one, if necessary.
    pub(crate) fn drain_snapshot_notices(&mut self) {
        self.ask_for_snapshot();
        if self.snapshots.discarded.is_empty() {
            return;
        }
        for meta in self.snapshots.discarded.drain(..) {
            let meta = meta.into();
            self.outputs.push(|| Output::Discard { meta });
        }
    }

    /// Drops the entries that the newest snapshot covers, except for a tail: with it, peers that
    /// are slightly behind need no snapshot.
    fn trim_log(&mut self) {
        let (limits, end) = (self.config.limits, self.snapshots.last().index);
        let tail = self
            .log
            .tail(end, limits.retained_entries, limits.snapshot_bytes);
        self.snapshots.trimming = Some(self.kept_for_peers(tail));
        self.trim_step();
    }

    /// Trims the next part, if a trim is under way. The disk sets the pace: each of its reports is
    /// followed by one step.
    pub(crate) fn trim_step(&mut self) {
        if self.trim_evicted() {
            return;
        }
        let base = self.log.base().index;
        let trimming = self.snapshots.trimming.take();
        let Some((end, kept_for)) = trimming.filter(|(end, _)| *end > base) else {
            return;
        };
        self.unsettle();
        let to = self.log.head(end, TRIM_ENTRIES, TRIM_BYTES);
        self.snapshots.trimming = trimming.filter(|_| to < end);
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

    /// Probes peers that were to be sent trimmed entries, to find out whether they need them. A
    /// peer that lacks the entry before the log will refuse.
    fn probe_where_trimmed(&mut self) {
        let first = self.log.first();
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let behind = leading.peers.iter_mut();
        let behind = behind.filter(|(_, peer)| peer.pace != Pace::Snapshot && peer.next < first);
        let mut probed = Vec::new();
        for (id, peer) in behind {
            peer.start_probing(first, first);
            probed.push(*id);
        }
        for peer in probed {
            let (pace, next) = (Pace::Probe, first);
            self.trace(|_| Kind::ChangedPace { peer, pace, next });
        }
    }
}
