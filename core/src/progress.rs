//! A leader's replication state for one peer: `nextIndex`, `matchIndex` and flow control (Figure 2;
//! paper 5.3; thesis 10.2).
//!
//! Within a session, `matchIndex` never decreases and `nextIndex` stays above it. The window of
//! requests in flight is limited in both messages and bytes.

use crate::message::AgeToken;
use crate::time::Time;
use crate::trace::Pace;
use crate::types::{Index, Lane, Round, SnapshotMeta};
use std::collections::VecDeque;

/// An unacknowledged AppendEntries that carries entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct InFlight {
    /// The index of its last entry.
    pub last: Index,
    pub bytes: u64,
    /// The round it carried. If the peer echoes a later round without these entries, they are lost.
    pub round: Round,
    pub sent_at: Time,
}

/// What a leader knows about one peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Progress {
    /// The replication session. Replies from other sessions are stale.
    pub lane: Lane,
    /// Whether the leader is probing, pipelining or sending a snapshot.
    pub pace: Pace,
    /// `nextIndex`: the next entry to send.
    pub next_index: Index,
    /// `matchIndex`: the highest entry known to be durable on the peer.
    pub match_index: Index,
    /// The round of the reply that last advanced `matchIndex`.
    pub matched_in: Round,
    /// The peer has rejected an entry that it had acknowledged, so it has lost data.
    pub lost_acked_entries: bool,
    /// The highest `matchIndex` before the peer reported a corrupt log. Entries that were committed
    /// with the peer's acknowledgement stay safe, because the peer does not vote until it has
    /// recovered them.
    pub match_before_corruption: Index,
    /// The peer reports a corrupt log that is not restored yet.
    pub suspect: bool,
    /// Unacknowledged requests, oldest first.
    pub in_flight: VecDeque<InFlight>,
    /// Sum of their bytes.
    pub in_flight_bytes: u64,
    /// While probing, only one request is in flight at a time.
    pub probe_in_flight: bool,
    /// The highest heartbeat round that the peer has answered.
    pub echoed: Round,
    /// A number from the peer's latest reply, which the leader sends back. The peer uses it to
    /// bound the age of its stale reads (see `staleness`).
    pub age_token: AgeToken,
    /// When that token first arrived.
    pub age_token_at: Time,
    /// The last proof of leadership sent to the peer, so that it is not repeated: when a majority
    /// had confirmed the leader, and the `age_token` at the time.
    pub sent_proof: (Time, AgeToken),
    /// Highest round sent to the peer.
    pub sent_round: Round,
    /// Highest commit index sent to the peer.
    pub sent_commit: Index,
    /// The last heartbeat round in which the peer got a `SnapshotOffer`, which carries no commit
    /// index.
    pub offer_round: Round,
    /// The heartbeat round in which `received_index` last changed.
    pub received_in: Round,
    /// The last index that the peer has reported to have in memory.
    pub received_index: Index,
    /// When the peer last replied in this session.
    pub last_reply_at: Option<Time>,
    /// The snapshot being sent, while `pace` is `Snapshot`.
    pub snapshot: Option<OutgoingSnapshot>,
    /// Compaction stops at this index, so that the peer can continue from the log after its
    /// snapshot.
    pub retain_after: Option<Index>,
}

/// A snapshot in flight to a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct OutgoingSnapshot {
    pub meta: SnapshotMeta,
    /// The host has been asked to send it.
    pub stream_requested: bool,
    /// When the host reported the transfer as delivered.
    pub delivered_at: Option<Time>,
}

impl Progress {
    /// Figure 2, State: `nextIndex` starts at the leader's last log index + 1, and `matchIndex` at
    /// 0.
    pub fn new(lane: Lane, next: Index) -> Progress {
        Progress {
            lane,
            pace: Pace::Probe,
            next_index: next,
            match_index: Index(0),
            matched_in: Round(0),
            lost_acked_entries: false,
            match_before_corruption: Index(0),
            suspect: false,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            probe_in_flight: false,
            echoed: Round(0),
            age_token: AgeToken::default(),
            age_token_at: Time(0),
            sent_proof: (Time(0), AgeToken::default()),
            sent_round: Round(0),
            sent_commit: Index(0),
            offer_round: Round(0),
            received_in: Round(0),
            received_index: Index(0),
            last_reply_at: None,
            snapshot: None,
            retain_after: None,
        }
    }

    /// Whether the peer must not be relied on: its log is corrupt, or it has lost entries that it
    /// acknowledged.
    pub fn is_suspect(&self) -> bool {
        self.suspect || self.lost_acked_entries
    }

    /// The `matchIndex` that counts toward commits. It is 0 for a peer that has lost acknowledged
    /// entries.
    pub fn counted_match_index(&self) -> Index {
        if self.lost_acked_entries {
            Index(0)
        } else {
            self.match_index
        }
    }

    /// Whether the window has capacity for another request with entries.
    pub fn may_send(&self, max_messages: usize, max_bytes: u64) -> bool {
        match self.pace {
            Pace::Probe => !self.probe_in_flight,
            Pace::Replicate => {
                self.in_flight.len() < max_messages && self.in_flight_bytes < max_bytes
            }
            Pace::Snapshot => false,
        }
    }

    /// Records a sent request. While pipelining, `nextIndex` advances optimistically.
    #[inline]
    pub fn note_sent(&mut self, last: Index, bytes: u64, round: Round, now: Time) {
        assert!(
            last >= self.next_index,
            "a request with entries must reach nextIndex"
        );
        match self.pace {
            Pace::Probe => self.probe_in_flight = true,
            Pace::Replicate => {
                self.in_flight.push_back(InFlight {
                    last,
                    bytes,
                    round,
                    sent_at: now,
                });
                self.in_flight_bytes += bytes;
                self.next_index = last.next();
            }
            Pace::Snapshot => unreachable!("no appends while a snapshot is sent"),
        }
    }

    /// The peer has everything up to `received` in memory, so those appends leave the window.
    pub fn release_received(&mut self, received: Index) {
        while self
            .in_flight
            .front()
            .is_some_and(|flight| flight.last <= received)
        {
            let flight = self.in_flight.pop_front().expect("checked above");
            self.in_flight_bytes -= flight.bytes;
        }
    }

    /// Whether the oldest request in flight is presumably lost: it was sent before `cutoff`, and
    /// the peer has since echoed a later round.
    pub fn is_oldest_request_lost(&self, echoed: Round, cutoff: Time) -> bool {
        self.in_flight
            .front()
            .is_some_and(|flight| flight.round < echoed && flight.sent_at < cutoff)
    }

    /// Records the last index that the peer has in memory. Returns true if it is lower than in an
    /// earlier round, which means that a crash lost unsynced entries and they must be resent.
    pub fn note_received(&mut self, round: Round, received: Index) -> bool {
        let regressed = received < self.received_index && round > self.received_in;
        if regressed || received > self.received_index {
            self.received_in = round;
            self.received_index = received;
        }
        regressed
    }

    /// Switches to one request at a time, starting at `next`, but not before `first`, the start of
    /// the leader's log.
    pub fn start_probing(&mut self, next: Index, first: Index) {
        self.pace = Pace::Probe;
        self.clear_window();
        self.next_index = next.max(self.match_index.next()).max(first);
    }

    /// Switches to sending a snapshot, because the peer needs compacted entries.
    pub fn send_snapshot(&mut self, meta: SnapshotMeta) {
        self.pace = Pace::Snapshot;
        self.clear_window();
        self.next_index = meta.last.index.max(self.match_index).next();
        self.retain_after = Some(meta.last.index);
        self.snapshot = Some(OutgoingSnapshot {
            meta,
            stream_requested: false,
            delivered_at: None,
        });
    }

    /// Returns to probing at `first`, the start of the leader's log, after a snapshot could not be
    /// delivered. The peer may be down, so setting `probe_in_flight` holds back the next probe
    /// until the peer replies to a heartbeat.
    pub fn give_up_snapshot(&mut self, first: Index) {
        self.start_probing(first, first);
        self.probe_in_flight = true;
        self.retain_after = None;
    }

    fn clear_window(&mut self) {
        self.snapshot = None;
        self.probe_in_flight = false;
        self.in_flight.clear();
        self.in_flight_bytes = 0;
    }

    /// Switches to pipelining, now that the logs match up to `received`.
    pub fn replicate(&mut self, received: Index) {
        self.pace = Pace::Replicate;
        self.snapshot = None;
        self.probe_in_flight = false;
        self.next_index = received.next().max(self.match_index.next());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer() -> Progress {
        let mut peer = Progress::new(Lane::default(), Index(1));
        peer.pace = Pace::Replicate;
        peer
    }

    /// Either limit of the flow control window stops further requests (pitfall R11). `may_send`
    /// takes the message and byte limits.
    #[test]
    fn r11_full_window_blocks_sends() {
        let mut peer = peer();
        let sent_messages = 1;
        let sent_bytes = 10;
        peer.note_sent(Index(1), sent_bytes, Round(5), Time(100));
        assert!(peer.may_send(sent_messages + 1, sent_bytes + 1));
        assert!(!peer.may_send(sent_messages + 1, sent_bytes));
        assert!(!peer.may_send(sent_messages, sent_bytes + 1));
    }

    /// A request counts as lost only after both a reply to a later heartbeat round and a timeout
    /// (pitfall R11).
    #[test]
    fn r11_loss_needs_a_later_round_and_a_timeout() {
        let mut peer = peer();
        let bytes = 10;
        let sent_round = Round(5);
        let sent_at = Time(100);
        peer.note_sent(Index(1), bytes, sent_round, sent_at);

        // A request has timed out if it was sent before the cutoff.
        let later_round = Round(6);
        let later_cutoff = Time(101);
        assert!(peer.is_oldest_request_lost(later_round, later_cutoff));
        assert!(!peer.is_oldest_request_lost(sent_round, later_cutoff));
        assert!(!peer.is_oldest_request_lost(later_round, sent_at));
    }

    /// A lower index means lost entries only in a later heartbeat round, because replies within a
    /// round can be reordered (pitfall R11).
    #[test]
    fn r11_lower_index_in_a_later_round_is_a_regression() {
        let mut peer = peer();
        // `note_received` returns true if the peer has lost entries.
        assert!(!peer.note_received(Round(3), Index(9)));
        assert!(!peer.note_received(Round(3), Index(5)));
        assert!(
            !peer.note_received(Round(6), Index(9)),
            "an unchanged index is not a regression"
        );
        // Index 9 was first reported in round 3, so round 5 is later.
        assert!(peer.note_received(Round(5), Index(5)));
        assert!(
            !peer.note_received(Round(7), Index(5)),
            "a regression is reported only once"
        );
    }
}
