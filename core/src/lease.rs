//! Leader leases, and the promises of voters that they rest on (thesis 6.4.1).
//!
//! A voter that hears its leader, or grants a vote, promises not to vote for any other node for
//! `election_min` by its own clock. So once a majority has echoed a contact round that was sent at
//! `s`, the leader knows that no other node can lead until `s + election_min / drift − safety` by
//! *its* clock. Until then it serves reads without asking. The lease counts from the time of
//! sending, never of receipt (trap L6).
//!
//! The promise survives a change of leader, a newer term, and a crash, because a node that starts
//! grants no vote for as long (L8). Only an election that the leader asked for is exempt. So the
//! leader gives up its lease before it sends `TimeoutNow`, and takes none in that term until the
//! message can no longer have an effect (L7).
//!
//! **Leases must be on at every node of the cluster, or at none.** Every clock must stay within
//! `Timing::drift_ppm`, include the time that a machine sleeps, and never be set (L10).

use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::{Kind, Silence, VoteRefusal};
use crate::types::{Index, NodeId, Round};
use crate::{config::Timing, quorum};
use std::collections::{BTreeMap, VecDeque};

/// A voter's promise to grant no vote for a while.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct QuietPeriod {
    pub until: Time,
    pub why: Silence,
}

/// What a leader's lease rests on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Lease {
    /// When rounds began, oldest first. A round that began shortly after another is left out, and
    /// counts as that one.
    rounds: VecDeque<(Round, Time)>,
    /// For each peer the highest round that it echoed, and when that round began. A round that is
    /// not in `rounds` counts from the one before it.
    contact: BTreeMap<NodeId, (Round, Time)>,
    /// Nodes that this leader asked to campaign in this term, and where its log ended then.
    pub campaign_requests: Vec<(NodeId, Index)>,
}

impl Lease {
    /// The lease of a new leader. A granted vote is the same promise as an echo.
    pub fn new(now: Time, asked_at: Time, votes: &[NodeId]) -> Lease {
        let promise = |voter: &NodeId| (*voter, (Round(0), asked_at));
        Lease {
            rounds: VecDeque::from([(Round(1), now)]),
            contact: votes.iter().map(promise).collect(),
            campaign_requests: Vec::new(),
        }
    }

    /// Notes that a round begins now.
    pub fn begin(&mut self, round: Round, now: Time, timing: &Timing) {
        let apart = Span(timing.heartbeat.0 / 8);
        if self.rounds.back().is_some_and(|last| last.1 + apart > now) {
            return;
        }
        self.rounds.push_back((round, now));
        // Rounds that are older than a lease can last are useless.
        while self
            .rounds
            .get(1)
            .is_some_and(|next| next.1 + timing.election_max < now)
        {
            self.rounds.pop_front();
        }
    }

    /// When a round began, or the recorded one before it; `None` if that is too long ago.
    pub fn round_start(&self, round: Round) -> Option<Time> {
        began(&self.rounds, round)
    }

    /// From when each peer's promise counts.
    pub fn contacts(&self) -> Vec<(NodeId, u64)> {
        let contact = self.contact.iter();
        contact.map(|(node, known)| (*node, known.1.0)).collect()
    }

    /// The starts of the rounds from which a lease may still count, oldest first.
    pub fn round_starts(&self) -> impl Iterator<Item = Time> {
        self.rounds.iter().map(|begun| begun.1)
    }

    /// Notes an echo. The promise counts from the start of the round.
    pub fn note_echo(&mut self, from: NodeId, round: Round) {
        let known = self.contact.entry(from).or_default();
        if round <= known.0 {
            return;
        }
        let began = began(&self.rounds, round).unwrap_or(Time(0));
        *known = (round, known.1.max(began));
    }
}

fn began(rounds: &VecDeque<(Round, Time)>, round: Round) -> Option<Time> {
    let begun = rounds.iter().rev().find(|begun| begun.0 <= round);
    begun.map(|begun| begun.1)
}

impl Timing {
    /// How long a lease lasts from the sending of its round, by the leader's clock. Both clocks may
    /// drift: by a fraction `d` each way, and `(1 - d) / (1 + d)` is at least `1 - 2d`.
    #[must_use]
    pub fn lease(&self) -> Span {
        let drift = self.election_min.0.saturating_mul(self.drift_ppm);
        let drift = drift.saturating_mul(2).div_ceil(1_000_000);
        let lost = drift.saturating_add(self.lease_safety.0);
        Span(self.election_min.0.saturating_sub(lost))
    }
}

impl Raft {
    // ------------------------------------------------------------- the leader

    /// Until when no other node can lead, if this node leads and may rely on that.
    pub(crate) fn lease_end(&self) -> Option<Time> {
        let State::Leader(leading) = &self.state else {
            return None;
        };
        let membership = self
            .membership()
            .filter(|_| self.config.switches.lease_reads)?;
        let handing_over = leading.transfer.is_some_and(|transfer| transfer.sent);
        if handing_over || self.transfer_target_may_win() {
            return None;
        }
        let (own, now) = (self.id(), self.now);
        let contact = |node: NodeId| match leading.lease.contact.get(&node) {
            _ if node == own => now.0,
            Some(contact) => contact.1.0,
            None => 0,
        };
        let start = Time(quorum::agreed(&membership.members, contact));
        let span = self.config.timing.lease();
        (start > Time(0)).then_some(start + span)
    }

    /// Whether a node that was asked to campaign in this term, the target `T`, may still win
    /// because of that. The request takes effect only while the log of `T` ends where this leader's
    /// log ended when it was sent, at `L`. Either of two things makes it harmless for good:
    ///
    /// - The log of `T` continues beyond `L` on its disk. `T` obeys the request only while it
    ///   follows this leader, so its log never ends at `L` again. (A newer lane is not enough: `T`
    ///   would forget it in a crash.)
    /// - An entry beyond `L` is committed. Then `T` may campaign but cannot win, even if it was
    ///   removed or never comes back. Its log ends at `L`, which includes the newest membership
    ///   there, `C`, so it needs a majority of `C`. The first entry beyond `L` to be committed was
    ///   committed by a majority of `C` or of the next membership, since no further change begins
    ///   before that one is committed. Two such majorities share a voter `V`, which has an entry of
    ///   this term beyond `L` on its disk. `V` did not vote for `T` before it took that entry, or
    ///   it would have left this term and refused it. `V` does not vote for `T` afterwards: its log
    ///   is longer (paper 5.4.1), and nothing cuts it before another node leads a newer term. So
    ///   `T` is never the first to lead a newer term. Nor is any other node while the promises of
    ///   the voters last, from which only `T` is exempt.
    pub(crate) fn transfer_target_may_win(&self) -> bool {
        let State::Leader(leading) = &self.state else {
            return false;
        };
        let may = |request: &(NodeId, Index)| {
            let peer = leading.peers.get(&request.0);
            self.commit <= request.1 && peer.is_none_or(|peer| peer.counted() <= request.1)
        };
        // While the request of a running transfer is out, `lease_end` checks that.
        let out = leading.transfer.is_some_and(|transfer| transfer.sent);
        !out && leading.lease.campaign_requests.iter().any(may)
    }

    /// Gives up the lease before the target of a transfer can be asked to campaign (trap L7).
    pub(crate) fn surrender_lease(&mut self, to: NodeId, last: Index) {
        let lease = self.lease_end().filter(|end| *end > self.now);
        if let State::Leader(leading) = &mut self.state {
            leading
                .lease
                .campaign_requests
                .retain(|request| request.0 != to);
            leading.lease.campaign_requests.push((to, last));
        }
        if let Some(until) = lease {
            self.trace(|_| Kind::LeaseSurrendered { to, until });
        }
    }

    /// Notes that a peer echoed a round of this term.
    pub(crate) fn extend_lease(&mut self, from: NodeId, round: Round) {
        if !self.config.switches.lease_reads {
            return;
        }
        let now = self.now;
        let had = self.lease_end().is_some_and(|end| end > now);
        if let State::Leader(leading) = &mut self.state {
            leading.lease.note_echo(from, round);
        }
        if let Some(until) = self.lease_end().filter(|end| *end > now && !had) {
            self.trace(|_| Kind::LeaseTaken { until });
        }
    }

    /// Traces the lease, if the last request to campaign has just become harmless.
    pub(crate) fn trace_lease_regained(&mut self) {
        if let Some(until) = self.lease_end().filter(|end| *end > self.now) {
            self.trace(|_| Kind::LeaseTaken { until });
        }
    }

    // -------------------------------------------------------------- the voter

    /// This node grants no vote for the next `election_min`.
    pub(crate) fn keep_quiet(&mut self, why: Silence) {
        if !self.config.switches.lease_reads {
            return;
        }
        let until = self.now + self.config.timing.election_min;
        if until > self.quiet.until {
            self.quiet = QuietPeriod { until, why };
        }
    }

    /// Why this node grants no vote now, whoever asks.
    pub(crate) fn silence(&self) -> Option<VoteRefusal> {
        let QuietPeriod { until, why } = self.quiet;
        let left = until.since(self.now);
        (left > Span(0)).then_some(VoteRefusal::Silent { why, left })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::types::ClusterId;

    #[test]
    fn l6_a_lease_is_shorter_than_the_silence_by_drift_and_safety() {
        let mut timing = Config::server(NodeId(1), ClusterId(1), 1).timing;
        assert_eq!(timing.lease(), Span(500_000 - 1_000 - 10_000));
        timing.drift_ppm = 100_000;
        timing.lease_safety = Span(0);
        // Ten percent: 500 ms of a fast voter are 454 ms, 409 ms of a slow leader.
        assert_eq!(timing.lease(), Span(400_000));
        timing.drift_ppm = 600_000;
        assert_eq!(timing.lease(), Span(0));
    }

    #[test]
    fn l6_rounds_count_from_the_time_they_began_and_are_bounded() {
        let timing = Config::demo(NodeId(1), ClusterId(1), 1).timing;
        let mut lease = Lease::new(Time(1_000_000), Time(990_000), &[NodeId(2)]);
        assert_eq!(lease.contact[&NodeId(2)], (Round(0), Time(990_000)));
        lease.note_echo(NodeId(2), Round(1));
        assert_eq!(lease.contact[&NodeId(2)].1, Time(1_000_000));
        // Too close to the one before: it counts as that one.
        lease.begin(Round(2), Time(1_000_001), &timing);
        lease.note_echo(NodeId(2), Round(2));
        assert_eq!(lease.contact[&NodeId(2)], (Round(2), Time(1_000_000)));
        for round in 3..1_000 {
            lease.begin(Round(round), Time(1_000_000 + round * 1_000), &timing);
        }
        let kept = lease.rounds.len();
        assert!((40..=50).contains(&kept), "those of one timeout: {kept}");
        lease.note_echo(NodeId(3), Round(999));
        let began = lease.contact[&NodeId(3)].1;
        assert!(
            began > Time(1_980_000) && began <= Time(1_999_000),
            "{began:?}"
        );
        lease.note_echo(NodeId(3), Round(4));
        assert_eq!(
            lease.contact[&NodeId(3)].1,
            began,
            "late echoes take nothing back"
        );
    }

    #[test]
    fn rounds_are_kept_an_eighth_of_a_heartbeat_apart_and_for_one_timeout() {
        let timing = Config::demo(NodeId(1), ClusterId(1), 1).timing;
        let second = Time(timing.heartbeat.0 / 8);
        for (late, first) in [(0, Some(Time(0))), (1, None)] {
            let mut lease = Lease::new(Time(0), Time(0), &[]);
            lease.begin(Round(2), second, &timing);
            lease.begin(Round(3), second + timing.election_max + Span(late), &timing);
            assert_eq!(lease.round_start(Round(2)), Some(second));
            assert_eq!(lease.round_start(Round(1)), first);
        }
    }
}
