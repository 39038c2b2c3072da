//! Sending a snapshot to a peer that lacks trimmed entries (paper 7, thesis 5.1).
//!
//! Only a refusal shows that a peer needs a snapshot, so only a peer that was just heard is sent
//! one. Any reply that fits the log ends it, and a failure leads back to probing (trap S8).
//! Meanwhile the log keeps the entries after the snapshot, or it would arrive too late (S10).

use crate::io::{Output, Streamed};
use crate::progress::OutgoingSnapshot;
use crate::raft::Raft;
use crate::state::State;
use crate::time::Time;
use crate::trace::{Cause, Kind, Pace, SendEnd};
use crate::types::{Index, Lane, NodeId, Round};

/// Above this size, sending another snapshot takes so long that more of the log is kept instead.
const LARGE_SNAPSHOT: u64 = 16 << 20;

/// The most that is kept for that reason, because the log is in memory.
const MAX_KEPT_BYTES: u64 = 1 << 30;

impl Raft {
    /// The logs meet at a position that ours no longer has, so the peer needs a snapshot.
    pub(crate) fn send_snapshot(&mut self, to: NodeId) {
        let first = self.log.first();
        if self.snapshots.last().index < first.prev() {
            // The entries in between were evicted. Keep probing until there is a newer snapshot.
            self.snapshots.is_needed = true;
            return self.peer(to).give_up_snapshot(first);
        }
        let meta = self.snapshots.latest.clone();
        let meta = meta.expect("what is gone from the log is in a snapshot");
        let last = meta.last;
        self.peer(to).send_snapshot(meta);
        self.trace_pace(to);
        self.trace(|_| Kind::SnapshotSent {
            peer: to,
            last,
            first,
        });
    }

    fn trace_pace(&mut self, node: NodeId) {
        let peer = self.peer(node);
        let (pace, next) = (peer.pace, peer.next);
        self.trace(|_| Kind::ChangedPace {
            peer: node,
            pace,
            next,
        });
    }

    /// A newer snapshot is in force. It replaces those that are to be sent in this drain, so the
    /// host need not keep older ones that it was not asked to send.
    pub(crate) fn renew_offers(&mut self) {
        let State::Leader(leading) = &self.state else {
            return;
        };
        let to_send = |snapshot: &OutgoingSnapshot| !snapshot.requested;
        let peers = leading.peers.iter();
        let renewed = peers.filter(|(_, peer)| peer.snapshot.as_ref().is_some_and(to_send));
        let renewed: Vec<NodeId> = renewed.map(|(id, _)| *id).collect();
        for peer in renewed {
            self.send_snapshot(peer);
        }
    }

    /// Asks the host to send the snapshots that are offered in this drain.
    pub(crate) fn request_streams(&mut self) {
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        for (to, peer) in leading.peers.iter_mut() {
            let lane = peer.lane;
            let Some(snapshot) = peer
                .snapshot
                .as_mut()
                .filter(|snapshot| !snapshot.requested)
            else {
                continue;
            };
            snapshot.requested = true;
            let (to, meta) = (*to, snapshot.meta.clone().into());
            self.outputs.push(|| Output::Stream { to, meta, lane });
        }
    }

    /// The host has finished a stream: the peer's host has all bytes, or will not get them. The
    /// peer itself reports when the snapshot is in force.
    pub fn streamed(&mut self, now: Time, to: NodeId, lane: Lane, outcome: Streamed) {
        self.enter(now, Cause::Link(to));
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let peer = leading.peers.get_mut(&to).filter(|peer| peer.lane == lane);
        let snapshot = peer.and_then(|peer| peer.snapshot.as_mut());
        match (snapshot, outcome) {
            // The peer no longer needs it, or this is another session.
            (None, _) => {}
            (Some(snapshot), Streamed::Delivered) => snapshot.delivered = Some(now),
            (Some(_), Streamed::Failed) => self.give_up_snapshot(to, SendEnd::Failed),
        }
    }

    fn give_up_snapshot(&mut self, to: NodeId, why: SendEnd) {
        let first = self.log.first();
        let peer = self.peer(to);
        let snapshot = peer.snapshot.as_ref();
        let last = snapshot.expect("the caller looked at it").meta.last;
        peer.give_up_snapshot(first);
        self.trace(|_| Kind::SnapshotUnsent {
            peer: to,
            last,
            why,
        });
        self.trace_pace(to);
    }

    /// Gives up snapshots that were delivered and not answered for an election timeout: the peer
    /// lost them in a crash, or needs another one. Called with each heartbeat.
    pub(crate) fn give_up_unanswered(&mut self) {
        let (now, limit) = (self.now, self.config.timing.election_max);
        let State::Leader(leading) = &self.state else {
            return;
        };
        let unanswered = leading.peers.iter().filter(|(_, peer)| {
            let delivered = peer
                .snapshot
                .as_ref()
                .and_then(|snapshot| snapshot.delivered);
            delivered.is_some_and(|then| now.since(then) >= limit)
        });
        let unanswered: Vec<NodeId> = unanswered.map(|(id, _)| *id).collect();
        for to in unanswered {
            self.give_up_snapshot(to, SendEnd::Unanswered);
        }
    }

    /// Handles a peer's reply to an offer: how far its log on disk agrees.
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
        self.on_accepted(from, round, matched, matched);
        self.confirm_reads();
    }

    /// How far the log may be trimmed, at most up to `to`, and for which peer more is kept. The
    /// entries after a snapshot that is on its way to a live peer, or has just arrived there, are
    /// kept if they fit in `Limits::snapshot_bytes`, or are no larger than another
    /// [`LARGE_SNAPSHOT`] would be.
    pub(crate) fn kept_for_peers(&mut self, to: Index) -> (Index, Option<NodeId>) {
        let (now, patience) = (self.now, self.config.timing.election_max);
        let another = self.snapshots.latest.as_ref().map_or(0, |meta| meta.bytes);
        let dear = if another > LARGE_SNAPSHOT {
            another.min(MAX_KEPT_BYTES)
        } else {
            0
        };
        let bound = self.config.limits.snapshot_bytes.max(dear);
        let log = &self.log;
        let State::Leader(leading) = &mut self.state else {
            return (to, None);
        };
        let mut kept = (to, None);
        for (id, peer) in leading.peers.iter_mut() {
            let Some(keep) = peer.keep.map(|keep| keep.max(peer.matched)) else {
                continue;
            };
            let alive = peer.heard.is_some_and(|heard| now.since(heard) < patience);
            let gone = keep < log.base().index;
            if !alive || gone || keep >= to || log.size(keep.next(), to) > bound {
                // A snapshot still on its way keeps its claim until it ends.
                if peer.pace != Pace::Snapshot {
                    peer.keep = None;
                }
                continue;
            }
            if keep < kept.0 {
                kept = (keep, Some(*id));
            }
        }
        kept
    }
}
