//! The leader's side of InstallSnapshot (paper 7, thesis 5.1).
//!
//! Only a rejected probe triggers a snapshot, so an unreachable peer is never sent one. The
//! transfer ends when any reply matches the log, and a failure returns to probing. Meanwhile the
//! leader retains the entries after the snapshot, or the peer would need another one.

use crate::io::{Output, Streamed};
use crate::progress::OutgoingSnapshot;
use crate::raft::Raft;
use crate::snapshot::CompactionLimit;
use crate::state::State;
use crate::time::Time;
use crate::trace::{Cause, Kind, Pace, SendEnd};
use crate::types::{Index, Lane, NodeId, Round};

/// Above this size, sending another snapshot takes so long that more of the log is kept instead.
const LARGE_SNAPSHOT: u64 = 16 << 20;

/// The limit on those retained entries, because the log is in memory.
const MAX_KEPT_BYTES: u64 = 1 << 30;

impl Raft {
    /// Starts sending the latest snapshot to a peer that needs compacted entries.
    pub(crate) fn send_snapshot(&mut self, to: NodeId) {
        let first = self.log.first();
        if self.snapshots.last().index < first.prev() {
            // The host has dropped applied entries from memory (`evict_applied`), so the log starts
            // later than the snapshot ends. The peer could not continue from this snapshot. Request
            // a newer one, and keep probing until it exists.
            self.snapshots.peer_needs_newer = true;
            return self.peer(to).give_up_snapshot(first);
        }
        let meta = self.snapshots.latest.clone();
        let meta = meta.expect("what is gone from the log is in a snapshot");
        let last = meta.last;
        self.peer(to).send_snapshot(meta);
        self.trace_replication_mode(to);
        self.trace(|_| Kind::SnapshotSent {
            peer: to,
            last,
            first,
        });
    }

    /// Traces the peer's new replication mode.
    fn trace_replication_mode(&mut self, node: NodeId) {
        let peer = self.peer(node);
        let pace = peer.pace;
        let next = peer.next_index;
        self.trace(|_| Kind::ChangedPace {
            peer: node,
            pace,
            next,
        });
    }

    /// Switches transfers that have not started yet to the latest snapshot, because the host may
    /// delete the older one.
    pub(crate) fn update_unstarted_snapshot_transfers(&mut self) {
        let State::Leader(leading) = &self.state else {
            return;
        };
        let is_unstarted = |snapshot: &OutgoingSnapshot| !snapshot.stream_requested;
        let peers = leading.peers.iter();
        let unstarted = peers.filter(|(_, peer)| peer.snapshot.as_ref().is_some_and(is_unstarted));
        let unstarted: Vec<NodeId> = unstarted.map(|(id, _)| *id).collect();
        for peer in unstarted {
            self.send_snapshot(peer);
        }
    }

    /// Asks the host to send the data of each snapshot that has just been announced to a peer.
    pub(crate) fn request_snapshot_transfers(&mut self) {
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        for (to, peer) in leading.peers.iter_mut() {
            let lane = peer.lane;
            let Some(snapshot) = peer
                .snapshot
                .as_mut()
                .filter(|snapshot| !snapshot.stream_requested)
            else {
                continue;
            };
            snapshot.stream_requested = true;
            let to = *to;
            let meta = snapshot.meta.clone().into();
            self.outputs.push(|| Output::Stream { to, meta, lane });
        }
    }

    /// Reports the end of a snapshot transfer. Call it once for each `Stream` output, with that
    /// output's `to` and `lane`.
    pub fn streamed(&mut self, now: Time, to: NodeId, lane: Lane, outcome: Streamed) {
        self.begin_input(now, Cause::Link(to));
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let peer = leading.peers.get_mut(&to).filter(|peer| peer.lane == lane);
        let snapshot = peer.and_then(|peer| peer.snapshot.as_mut());
        match (snapshot, outcome) {
            // The peer no longer needs it, or this is another session.
            (None, _) => {}
            (Some(snapshot), Streamed::Delivered) => snapshot.delivered_at = Some(now),
            (Some(_), Streamed::Failed) => self.give_up_snapshot(to, SendEnd::Failed),
        }
    }

    /// Ends a snapshot transfer that did not succeed, and returns the peer to probing.
    fn give_up_snapshot(&mut self, to: NodeId, reason: SendEnd) {
        let first = self.log.first();
        let peer = self.peer(to);
        let snapshot = peer.snapshot.as_ref();
        let last = snapshot
            .expect("the caller checked that a snapshot is being sent")
            .meta
            .last;
        peer.give_up_snapshot(first);
        self.trace(|_| Kind::SnapshotUnsent {
            peer: to,
            last,
            why: reason,
        });
        self.trace_replication_mode(to);
    }

    /// Abandons delivered snapshots that the peer has not confirmed within an election timeout.
    /// Such a peer has lost the snapshot in a crash, or needs a newer one.
    pub(crate) fn abandon_unconfirmed_snapshots(&mut self) {
        let now = self.now;
        let limit = self.config.timing.election_max;
        let State::Leader(leading) = &self.state else {
            return;
        };
        let unanswered = leading.peers.iter().filter(|(_, peer)| {
            let delivered = peer
                .snapshot
                .as_ref()
                .and_then(|snapshot| snapshot.delivered_at);
            delivered.is_some_and(|then| now.since(then) >= limit)
        });
        let unanswered: Vec<NodeId> = unanswered.map(|(id, _)| *id).collect();
        for to in unanswered {
            self.give_up_snapshot(to, SendEnd::Unanswered);
        }
    }

    /// Handles the reply to a snapshot announcement like a successful AppendEntries result. `lane`
    /// is the replication session.
    pub(crate) fn on_snapshot_reply(
        &mut self,
        from: NodeId,
        lane: Lane,
        round: Round,
        matched: Index,
    ) {
        if !self.note_reply(from, lane, round) {
            return;
        }
        let durable = matched;
        let received = matched;
        self.on_accepted(from, round, durable, received);
        self.confirm_reads();
    }

    /// Returns the index up to which the log may be compacted, at most `to`, and the peer that
    /// limits it.
    ///
    /// A live peer that is catching up from a snapshot needs the entries after that snapshot.
    /// Without them, the peer would need another snapshot, and might never catch up.
    pub(crate) fn compaction_limit_for_peers(&mut self, to: Index) -> CompactionLimit {
        let now = self.now;
        let timeout = self.config.timing.election_max;
        let snapshot_size = self.snapshots.latest.as_ref().map_or(0, |meta| meta.bytes);
        // Normally up to `Limits::snapshot_bytes` of entries are retained for the peer. If the
        // snapshot is large, retaining up to its size is still cheaper than sending another.
        let large_snapshot_allowance = if snapshot_size > LARGE_SNAPSHOT {
            snapshot_size.min(MAX_KEPT_BYTES)
        } else {
            0
        };
        let normal_allowance = self.config.limits.snapshot_bytes;
        let max_retained_bytes = normal_allowance.max(large_snapshot_allowance);
        let log = &self.log;
        let mut limit = CompactionLimit {
            end: to,
            kept_for: None,
        };
        let State::Leader(leading) = &mut self.state else {
            return limit;
        };
        // Lower the limit to the lowest index after which a peer still needs entries.
        for (id, peer) in leading.peers.iter_mut() {
            let Some(needed_after) = peer
                .retain_after
                .map(|snapshot_end| snapshot_end.max(peer.match_index))
            else {
                continue;
            };
            let alive = peer
                .last_reply_at
                .is_some_and(|heard| now.since(heard) < timeout);
            let is_compacted = needed_after < log.base().index;
            if !alive
                || is_compacted
                || needed_after >= to
                || log.size(needed_after.next(), to) > max_retained_bytes
            {
                // This peer does not limit the compaction: it is down, or its entries are already
                // gone, or they all come after `to`, or they are too large to keep. Stop retaining
                // entries for it, unless its snapshot is still being sent.
                if peer.pace != Pace::Snapshot {
                    peer.retain_after = None;
                }
                continue;
            }
            if needed_after < limit.end {
                limit.end = needed_after;
                limit.kept_for = Some(*id);
            }
        }
        limit
    }
}
