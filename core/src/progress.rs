//! One peer as its leader sees it: pace, next and match, window, contact (paper 5.3, 10.2).
//!
//! Guarantees: `matched` only grows inside a lane, and `next` stays above it (trap R3). The window
//! is bounded in messages and bytes, and its byte count is exact (trap R11).

use crate::message::AgeToken;
use crate::time::Time;
use crate::trace::Pace;
use crate::types::{Index, Lane, Round, SnapshotMeta};
use std::collections::VecDeque;

/// An append with entries that is on the way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct InFlight {
    /// Last position in it.
    pub last: Index,
    /// Its bytes.
    pub bytes: u64,
    /// The round it carried. If the peer echoes a later round without these entries, they are lost.
    pub round: Round,
    /// When it left.
    pub sent: Time,
}

/// What a leader knows about one peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Progress {
    /// Session; replies of another one are stale (trap R4).
    pub lane: Lane,
    /// How to send.
    pub pace: Pace,
    /// Next position to send.
    pub next: Index,
    /// Up to here the peer's disk has our log. Counts for commitment.
    pub matched: Index,
    /// Round of the reply that acknowledged it first.
    pub matched_in: Round,
    /// It refused, in a later round, what it had acknowledged (trap R5).
    pub broke_promise: bool,
    /// The most it acknowledged in earlier sessions of this term, and may have lost since (trap
    /// D3). What was committed with its help stays committed, because it grants no vote until it
    /// has it again.
    pub promised: Index,
    /// It reports a damaged log that is not restored yet.
    pub suspect: bool,
    /// Appends on the way, oldest first.
    pub in_flight: VecDeque<InFlight>,
    /// Sum of their bytes.
    pub in_flight_bytes: u64,
    /// In `Probe`: a probe is on the way and not answered (trap R10).
    pub probe_in_flight: bool,
    /// Highest round the peer echoed.
    pub echoed: Round,
    /// The last number on its replies, from which it learns the age of its state (see `staleness`).
    pub age_token: AgeToken,
    /// When that number first arrived.
    pub age_token_at: Time,
    /// The proof of leadership last sent to it, and the number that was named with it.
    pub sent_proof: (Time, AgeToken),
    /// Highest round sent to it.
    pub sent_round: Round,
    /// Highest commit index sent to it.
    pub sent_commit: Index,
    /// Highest round of an offer of a snapshot. Offers carry no commit index.
    pub offer_round: Round,
    /// How much of the log it has in memory, by its own reports, and the round of the report that
    /// last changed this.
    pub reported: (Round, Index),
    /// Last reply in this lane.
    pub heard: Option<Time>,
    /// In `Snapshot`: what is being sent.
    pub snapshot: Option<OutgoingSnapshot>,
    /// The log is kept from here on, so that it still continues the snapshot when that arrives
    /// (trap S10).
    pub keep: Option<Index>,
}

/// A snapshot on its way to a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct OutgoingSnapshot {
    /// The snapshot.
    pub meta: SnapshotMeta,
    /// The host has been asked to send it.
    pub requested: bool,
    /// When the host reported that the peer's host has all of it.
    pub delivered: Option<Time>,
}

impl Progress {
    /// A peer about which nothing is known: probing starts after our last entry.
    pub fn new(lane: Lane, next: Index) -> Progress {
        Progress {
            lane,
            pace: Pace::Probe,
            next,
            matched: Index(0),
            matched_in: Round(0),
            broke_promise: false,
            promised: Index(0),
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
            reported: (Round(0), Index(0)),
            heard: None,
            snapshot: None,
            keep: None,
        }
    }

    /// Whether it must not be relied on: its log is damaged, or it has lost entries that it
    /// acknowledged.
    pub fn is_suspect(&self) -> bool {
        self.suspect || self.broke_promise
    }

    /// How much of the log counts as being on its disk. Nothing once it is known to have lost
    /// entries, since any of them may be gone.
    pub fn counted(&self) -> Index {
        if self.broke_promise {
            Index(0)
        } else {
            self.matched
        }
    }

    /// Whether another append with entries may leave now.
    pub fn may_send(&self, messages: usize, bytes: u64) -> bool {
        match self.pace {
            Pace::Probe => !self.probe_in_flight,
            Pace::Replicate => self.in_flight.len() < messages && self.in_flight_bytes < bytes,
            Pace::Snapshot => false,
        }
    }

    /// Notes that an append with entries left.
    #[inline]
    pub fn note_sent(&mut self, last: Index, bytes: u64, round: Round, now: Time) {
        assert!(last >= self.next, "an append with entries moves next");
        match self.pace {
            Pace::Probe => self.probe_in_flight = true,
            Pace::Replicate => {
                self.in_flight.push_back(InFlight {
                    last,
                    bytes,
                    round,
                    sent: now,
                });
                self.in_flight_bytes += bytes;
                self.next = last.next();
            }
            Pace::Snapshot => unreachable!("no appends while a snapshot is sent"),
        }
    }

    /// The peer has everything up to `received` in memory, so those appends leave the window.
    pub fn free(&mut self, received: Index) {
        while self
            .in_flight
            .front()
            .is_some_and(|flight| flight.last <= received)
        {
            let flight = self.in_flight.pop_front().expect("just looked at");
            self.in_flight_bytes -= flight.bytes;
        }
    }

    /// Whether an append that was sent before `then`, and before round `echoed` began, has not
    /// arrived although the echo has. It is lost, or so late that sending it again costs little.
    pub fn lost_before(&self, echoed: Round, then: Time) -> bool {
        self.in_flight
            .front()
            .is_some_and(|flight| flight.round < echoed && flight.sent < then)
    }

    /// Notes how much of the log the peer reports to have in memory. Returns true if that is less
    /// than in an earlier round: it has lost entries in a crash, and must get them again although
    /// nothing is on the way.
    pub fn note_received(&mut self, round: Round, received: Index) -> bool {
        let (then, most) = self.reported;
        let less = received < most && round > then;
        if less || received > most {
            self.reported = (round, received);
        }
        less
    }

    /// Goes back to one append at a time, from `next` on, but not from before `first`, the first
    /// position still in our log. A peer that lacks the entry before that will refuse.
    pub fn start_probing(&mut self, next: Index, first: Index) {
        self.pace = Pace::Probe;
        self.clear_window();
        self.next = next.max(self.matched.next()).max(first);
    }

    /// The peer lacks entries that are no longer in our log: this snapshot holds them.
    pub fn send_snapshot(&mut self, meta: SnapshotMeta) {
        self.pace = Pace::Snapshot;
        self.clear_window();
        self.next = meta.last.index.max(self.matched).next();
        self.keep = Some(meta.last.index);
        self.snapshot = Some(OutgoingSnapshot {
            meta,
            requested: false,
            delivered: None,
        });
    }

    /// The snapshot did not arrive. Probing starts again, but only after the next reply.
    pub fn give_up_snapshot(&mut self, first: Index) {
        self.start_probing(first, first);
        self.probe_in_flight = true;
        self.keep = None;
    }

    fn clear_window(&mut self) {
        self.snapshot = None;
        self.probe_in_flight = false;
        self.in_flight.clear();
        self.in_flight_bytes = 0;
    }

    /// The logs agree up to `received`: sends a window of appends from there.
    pub fn replicate(&mut self, received: Index) {
        self.pace = Pace::Replicate;
        self.snapshot = None;
        self.probe_in_flight = false;
        self.next = received.next().max(self.matched.next());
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

    /// R11: the window is full when its limit is reached.
    #[test]
    fn r11_a_full_window_lets_nothing_pass() {
        let mut peer = peer();
        peer.note_sent(Index(1), 10, Round(5), Time(100));
        assert!(peer.may_send(2, 11));
        assert!(!peer.may_send(2, 10) && !peer.may_send(1, 11));
    }

    /// R11: only an echo that overtook an append, and enough time, prove that it is lost.
    #[test]
    fn r11_an_append_is_lost_when_a_later_round_and_time_have_passed() {
        let mut peer = peer();
        peer.note_sent(Index(1), 10, Round(5), Time(100));
        assert!(peer.lost_before(Round(6), Time(101)));
        assert!(!peer.lost_before(Round(5), Time(101)));
        assert!(!peer.lost_before(Round(6), Time(100)));
    }

    /// R11: replies of one round may overtake each other.
    #[test]
    fn r11_less_than_in_an_earlier_round_was_lost() {
        let mut peer = peer();
        assert!(!peer.note_received(Round(3), Index(9)));
        assert!(!peer.note_received(Round(3), Index(5)));
        assert!(!peer.note_received(Round(6), Index(9)), "the same again");
        assert!(peer.note_received(Round(5), Index(5)));
        assert!(!peer.note_received(Round(7), Index(5)), "that is known");
    }
}
