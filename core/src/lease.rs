//! Leader leases (thesis 6.4.1).
//!
//! A voter that hears from its leader, or grants a vote, promises not to vote for another node for
//! `election_min` by its own clock. Once a quorum has echoed a heartbeat round sent at `s`, no
//! other node can lead until `s + election_min - drift - safety` by the leader's clock. Until then,
//! the leader serves reads locally. The lease counts from the send time, never from the reply.
//!
//! The promise survives leader changes, term changes and crashes, because a restarted node also
//! waits `election_min` before voting. Only a leadership transfer is exempt. The leader therefore
//! gives up its lease before it sends TimeoutNow, and takes no new one while that message can still
//! have an effect.
//!
//! **Leases must be enabled on all nodes or on none.** Every clock must stay within
//! `Timing::drift_ppm`, keep running during suspend, and never jump.

use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::{Kind, Silence, VoteRefusal};
use crate::types::{Index, NodeId, Round};
use crate::{config::Timing, quorum};
use std::collections::{BTreeMap, VecDeque};

/// A voter's promise to grant no vote for a while.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct NoVotePromise {
    pub until: Time,
    /// The event that caused the promise.
    pub why: Silence,
}

/// What a leader knows about a peer's promise not to vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct PeerPromise {
    /// The highest heartbeat round that the peer has answered, or 0 if it has only voted.
    round: Round,
    /// The promise lasts at least `election_min` from this time.
    since: Time,
}

/// The data from which a leader computes its lease: when each heartbeat round started, and which
/// round each peer has answered (echoed).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Lease {
    /// The start time of each round, oldest first. To bound memory, a round that closely follows
    /// another is omitted and uses the earlier time.
    rounds: VecDeque<(Round, Time)>,
    /// Each peer's latest promise not to vote.
    promises: BTreeMap<NodeId, PeerPromise>,
    /// The targets of TimeoutNow in this term, each with the leader's last index at the time.
    pub campaign_requests: Vec<(NodeId, Index)>,
}

impl Lease {
    /// The lease of a new leader. Granting a vote includes the same promise not to vote as
    /// answering a heartbeat, so each voter's promise counts from `asked_at`, when the votes were
    /// requested.
    pub fn new(now: Time, asked_at: Time, votes: &[NodeId]) -> Lease {
        let promise = PeerPromise {
            round: Round(0),
            since: asked_at,
        };
        Lease {
            rounds: VecDeque::from([(Round(1), now)]),
            promises: votes.iter().map(|voter| (*voter, promise)).collect(),
            campaign_requests: Vec::new(),
        }
    }

    /// Records the start of a heartbeat round.
    pub fn begin(&mut self, round: Round, now: Time, timing: &Timing) {
        // Reads can start rounds at a high rate. To bound memory, a round that closely follows the
        // last recorded one shares its start time, which can only shorten the lease.
        let min_interval = Span(timing.heartbeat.0 / 8);
        if self
            .rounds
            .back()
            .is_some_and(|(_, start)| *start + min_interval > now)
        {
            return;
        }
        self.rounds.push_back((round, now));
        // Forget rounds that are too old to support a lease. The oldest start time also stands for
        // the unrecorded rounds after it, so it is dropped only once the next one is too old.
        while self
            .rounds
            .get(1)
            .is_some_and(|(_, start)| *start + timing.election_max < now)
        {
            self.rounds.pop_front();
        }
    }

    /// When `round` began. A round that was not recorded counts as starting with the recorded round
    /// before it. Returns `None` if the round is so old that it has been forgotten.
    pub fn round_start(&self, round: Round) -> Option<Time> {
        start_of(&self.rounds, round)
    }

    /// When each peer's promise not to vote began, in microseconds.
    pub fn contacts(&self) -> Vec<(NodeId, u64)> {
        let promises = self.promises.iter();
        promises
            .map(|(node, promise)| (*node, promise.since.0))
            .collect()
    }

    /// The starts of the rounds from which a lease may still count, oldest first.
    pub fn round_starts(&self) -> impl Iterator<Item = Time> {
        self.rounds.iter().map(|(_, start)| *start)
    }

    /// Records that a peer has answered (echoed) a heartbeat round. Its promise not to vote counts
    /// from the start of that round.
    pub fn note_echo(&mut self, from: NodeId, round: Round) {
        let promise = self.promises.entry(from).or_default();
        if round <= promise.round {
            return;
        }
        promise.round = round;
        // A round that is so old that its start has been forgotten does not extend the promise.
        if let Some(start) = start_of(&self.rounds, round) {
            promise.since = promise.since.max(start);
        }
    }
}

/// The start time of `round`, or of the latest recorded round before it.
fn start_of(rounds: &VecDeque<(Round, Time)>, round: Round) -> Option<Time> {
    let recorded = rounds.iter().rev().find(|(number, _)| *number <= round);
    recorded.map(|(_, start)| *start)
}

impl Timing {
    /// The lease duration, counted on the leader's clock from the start of a heartbeat round.
    ///
    /// Both clocks may drift by a fraction `d`, so it shrinks `election_min` by the factor `1 -
    /// 2d`, a lower bound of `(1 - d) / (1 + d)`. It then subtracts `lease_safety`.
    #[must_use]
    pub fn lease(&self) -> Span {
        let drift = self.election_min.0.saturating_mul(self.drift_ppm);
        let drift = drift.saturating_mul(2).div_ceil(1_000_000);
        let lost = drift.saturating_add(self.lease_safety.0);
        Span(self.election_min.0.saturating_sub(lost))
    }
}

impl Raft {
    /// When the lease expires, or `None` if this node may not use one.
    pub(crate) fn lease_end(&self) -> Option<Time> {
        let State::Leader(leading) = &self.state else {
            return None;
        };
        let membership = self
            .membership()
            .filter(|_| self.config.switches.lease_reads)?;

        // After TimeoutNow, the transfer target can be elected at any moment.
        let handing_over = leading
            .transfer
            .is_some_and(|transfer| transfer.sent_timeout_now);
        if handing_over || self.transfer_target_may_win() {
            return None;
        }
        let own_id = self.id();
        let now = self.now;
        // The lease starts at the latest time at which a quorum had promised not to vote. A peer
        // that has made no promise counts as time 0, which gives no lease.
        let contact = |node: NodeId| match leading.lease.promises.get(&node) {
            _ if node == own_id => now.0,
            Some(promise) => promise.since.0,
            None => 0,
        };
        let start = Time(quorum::agreed(&membership.members, contact));
        let span = self.config.timing.lease();
        (start > Time(0)).then_some(start + span)
    }

    /// Whether the target of an aborted leadership transfer could still receive the TimeoutNow that
    /// was sent to it, and win an election. Voters ignore their promise not to vote in such an
    /// election, so the leader must not use its lease meanwhile.
    ///
    /// Let `T` be the target, and `L` the leader's last index when it sent TimeoutNow. `T` obeys
    /// the request only while its log ends at `L`. The request becomes harmless in either of two
    /// cases:
    ///
    /// - `T` has a durable entry beyond `L`. `T` obeys only the leader that it follows, and while
    ///   it follows this leader, its log never ends at `L` again. `T` also ignores the request once
    ///   it has seen a newer replication session, but a crash makes `T` forget that session, so the
    ///   lease cannot rely on it.
    /// - An entry beyond `L` is committed. Call the first such entry `E`. `T` may then campaign,
    ///   but cannot win, even if it was removed. `T` needs a majority of the membership at `L`, and
    ///   `E` is on a majority of that membership or the next one, so the two share a voter. If that
    ///   voter had voted for `T` first, it would have left this term and rejected `E`. Once it has
    ///   `E`, it rejects `T`, whose log is shorter (paper 5.4.1). So `T` is not the first to lead a
    ///   newer term, and the voters' promises exclude all other nodes.
    pub(crate) fn transfer_target_may_win(&self) -> bool {
        let State::Leader(leading) = &self.state else {
            return false;
        };
        let can_win = |(target, last): &(NodeId, Index)| {
            let peer = leading.peers.get(target);
            self.commit_index <= *last
                && peer.is_none_or(|peer| peer.counted_match_index() <= *last)
        };
        // `lease_end` handles a transfer that is still in progress.
        let is_in_progress = leading
            .transfer
            .is_some_and(|transfer| transfer.sent_timeout_now);
        !is_in_progress && leading.lease.campaign_requests.iter().any(can_win)
    }

    /// Gives up the lease before the target of a transfer can be asked to campaign.
    pub(crate) fn surrender_lease(&mut self, to: NodeId, last: Index) {
        let lease = self.lease_end().filter(|end| *end > self.now);
        if let State::Leader(leading) = &mut self.state {
            leading
                .lease
                .campaign_requests
                .retain(|(target, _)| *target != to);
            leading.lease.campaign_requests.push((to, last));
        }
        if let Some(until) = lease {
            self.trace(|_| Kind::LeaseSurrendered { to, until });
        }
    }

    /// Extends the lease after a peer has echoed a round of this term.
    pub(crate) fn extend_lease(&mut self, from: NodeId, round: Round) {
        if !self.config.switches.lease_reads {
            return;
        }
        let now = self.now;
        let had_lease = self.lease_end().is_some_and(|end| end > now);
        if let State::Leader(leading) = &mut self.state {
            leading.lease.note_echo(from, round);
        }
        if let Some(until) = self.lease_end().filter(|end| *end > now && !had_lease) {
            self.trace(|_| Kind::LeaseTaken { until });
        }
    }

    /// Traces that the lease is usable again, now that the target of an aborted leadership transfer
    /// can no longer win an election.
    pub(crate) fn trace_lease_regained(&mut self) {
        if let Some(until) = self.lease_end().filter(|end| *end > self.now) {
            self.trace(|_| Kind::LeaseTaken { until });
        }
    }

    /// Promises not to vote for the next `election_min`.
    pub(crate) fn promise_not_to_vote(&mut self, reason: Silence) {
        if !self.config.switches.lease_reads {
            return;
        }
        let until = self.now + self.config.timing.election_min;
        if until > self.no_vote_period.until {
            self.no_vote_period = NoVotePromise { until, why: reason };
        }
    }

    /// The reason to reject all vote requests, while a promise not to vote is active.
    pub(crate) fn active_promise_refusal(&self) -> Option<VoteRefusal> {
        let NoVotePromise { until, why: reason } = self.no_vote_period;
        let left = until.since(self.now);
        (left > Span(0)).then_some(VoteRefusal::Silent { why: reason, left })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::types::ClusterId;

    /// A lease is `election_min` less twice the maximum drift and the safety margin (pitfall L6).
    /// Times are in microseconds.
    #[test]
    fn l6_lease_subtracts_drift_and_margin() {
        let mut timing = Config::server(NodeId(1), ClusterId(1), 1).timing;
        // By default, `election_min` is 500 ms, the drift 0.1% and the margin 10 ms.
        assert_eq!(timing.lease(), Span(500_000 - 1_000 - 10_000));
        timing.drift_ppm = 100_000;
        timing.lease_safety = Span(0);
        // With 10% drift, 500 ms on a fast voter are 454 ms of real time, and 409 ms on a slow
        // leader. The formula rounds that down to 400 ms.
        assert_eq!(timing.lease(), Span(400_000));
        timing.drift_ppm = 600_000;
        assert_eq!(timing.lease(), Span(0));
    }

    /// A peer's promise not to vote counts from the start of the heartbeat round that it answered
    /// (pitfall L6).
    #[test]
    fn l6_echoes_count_from_the_round_start() {
        let timing = Config::demo(NodeId(1), ClusterId(1), 1).timing;
        let votes_requested_at = Time(990_000);
        let elected_at = Time(1_000_000);
        let mut lease = Lease::new(elected_at, votes_requested_at, &[NodeId(2)]);
        // S2 has only voted so far.
        assert_eq!(lease.promises[&NodeId(2)].round, Round(0));
        assert_eq!(lease.promises[&NodeId(2)].since, votes_requested_at);
        // Round 1 starts at the election.
        lease.note_echo(NodeId(2), Round(1));
        assert_eq!(lease.promises[&NodeId(2)].since, elected_at);
        // A round this close to the previous one uses the previous start time.
        lease.begin(Round(2), elected_at + Span(1), &timing);
        lease.note_echo(NodeId(2), Round(2));
        assert_eq!(lease.promises[&NodeId(2)].round, Round(2));
        assert_eq!(lease.promises[&NodeId(2)].since, elected_at);
        // Start one round per millisecond. A start time is recorded only an eighth of the 50 ms
        // heartbeat after the previous one, which here means every 7 ms. It is kept for the maximum
        // election timeout of 300 ms, so about 300 / 7 = 43 start times remain.
        for round in 3..1_000 {
            lease.begin(Round(round), elected_at + Span::millis(round), &timing);
        }
        let kept = lease.rounds.len();
        assert!(
            (40..=50).contains(&kept),
            "only the rounds of one election timeout are kept, found {kept}"
        );
        // Round 999 counts from the last recorded start, which is a few milliseconds earlier.
        lease.note_echo(NodeId(3), Round(999));
        let began = lease.promises[&NodeId(3)].since;
        assert!(
            began > elected_at + Span::millis(980) && began <= elected_at + Span::millis(999),
            "{began:?}"
        );
        lease.note_echo(NodeId(3), Round(4));
        assert_eq!(
            lease.promises[&NodeId(3)].since,
            began,
            "a late echo does not shorten the lease"
        );
    }

    /// A round's start time is forgotten once the next round is more than an election timeout old.
    #[test]
    fn round_start_times_are_coalesced_and_expire() {
        let timing = Config::demo(NodeId(1), ClusterId(1), 1).timing;
        // Round 1 starts at time 0. Round 2 starts an eighth of a heartbeat later, just late enough
        // to get its own start time. Round 3 starts one election timeout after round 2, or a
        // microsecond later, and only the later start makes the lease forget round 1.
        let round_2_start = Time(timing.heartbeat.0 / 8);
        for (micros_late, round_1_start) in [(0, Some(Time(0))), (1, None)] {
            let mut lease = Lease::new(Time(0), Time(0), &[]);
            lease.begin(Round(2), round_2_start, &timing);
            lease.begin(
                Round(3),
                round_2_start + timing.election_max + Span(micros_late),
                &timing,
            );
            assert_eq!(lease.round_start(Round(2)), Some(round_2_start));
            assert_eq!(lease.round_start(Round(1)), round_1_start);
        }
    }
}
