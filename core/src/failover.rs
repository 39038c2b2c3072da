//! Fast failover: followers start pre-votes early when the host reports that the leader has stopped.
//!
//! The report is only a hint. Three rules keep a false hint from deposing a live leader:
//!
//! 1. The follower first probes the leader with a ReadIndex request. A live leader responds with a round
//!    of heartbeats, which cancels the hint and reaches nodes that have just restarted.
//! 2. It then starts an ordinary pre-vote (thesis 9.6), which nodes that still follow the leader reject
//!    (thesis 4.2.3).
//! 3. When a connection to a voter is restored, the leader may be reconnecting too. That cancels the hint,
//!    and further hints are ignored until the follower hears from a leader again. A first hint that arrives
//!    just after the reconnect is delayed until the leader has had time to reconnect.
//!
//! A leader is therefore replaced early only if the probe gets no timely response, and a quorum has a hint
//! or no contact with it. The election timer keeps running. Early pre-votes end when that timer fires or
//! is reset, or the term changes.
//!
//! All followers get the hint at about the same time, which invites split votes. They therefore start
//! in the order of their IDs, and a node that grants a pre-vote to a preferred candidate backs off.

use crate::message::Body;
use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::Cause;
use crate::types::{LogId, NodeId};

/// Consecutive voters start this fraction of a heartbeat interval apart.
const SLOTS_PER_HEARTBEAT: u64 = 5;

/// No early pre-vote starts for this many heartbeat intervals after a reconnect: two for the leader
/// to reconnect, and one for its heartbeat.
const RECONNECT_HEARTBEATS: u64 = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Failover {
    /// Set while the leader of the current term is reported as stopped.
    next: Option<EarlyPreVote>,
    /// No early pre-vote starts before this time, after a reconnect.
    not_before: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct EarlyPreVote {
    /// The leader that was reported as stopped.
    stopped: NodeId,
    due: Time,
}

impl Failover {
    pub fn due(self) -> Time {
        self.next.map_or(Time::NEVER, |next| next.due)
    }

    pub fn cancel(&mut self) {
        self.next = None;
    }
}

impl Raft {
    /// A hint that a peer's process has stopped, for example because all connections to and from it
    /// closed and a reconnect was refused. If that peer is the leader, this node starts a pre-vote
    /// without waiting for the election timeout.
    ///
    /// False and repeated hints are safe, and the leader's next message cancels the hint. So does
    /// [`link`](Self::link) when it reports a restored connection to a voter. Further hints are then
    /// ignored until this node hears from a leader, so it falls back on its election timeout. No early
    /// pre-vote starts within three heartbeat intervals of such a reconnect. A hint is ignored unless
    /// `pre_vote` and `stickiness` are on and `lease_reads` is off.
    pub fn peer_stopped(&mut self, now: Time, peer: NodeId) {
        self.begin_input(now, Cause::Link(peer));
        let switches = self.config.switches;
        let is_enabled = switches.pre_vote && switches.stickiness && !switches.lease_reads;
        if is_enabled && self.state == State::Follower && self.leader == Some(peer) {
            self.forget_leader();
            self.probe_leader(peer);
            self.schedule_pre_vote(peer, Span(0));
        }
    }

    /// Sends a ReadIndex request, to which a live leader responds with a heartbeat round.
    fn probe_leader(&mut self, leader: NodeId) {
        // Use up a request number. If a later read shared this number, the response to the probe
        // could give that read an outdated read index.
        let request = self.reads.last_request_id.wrapping_add(1);
        self.reads.last_request_id = request;
        self.send(leader, Body::ReadIndex { request });
    }

    /// Cancels the early pre-vote when the connection to a voter is restored. The leader may be
    /// reconnecting too, so no new early pre-vote starts until it has had time to do so.
    pub(crate) fn on_reconnect(&mut self, peer: NodeId) {
        if self
            .membership()
            .is_some_and(|membership| membership.members.is_voter(peer))
        {
            let heartbeat = self.config.timing.heartbeat;
            let delay = Span(heartbeat.0.saturating_mul(RECONNECT_HEARTBEATS));
            self.failover.cancel();
            self.failover.not_before = self.now + delay;
        }
    }

    /// Starts the pre-vote that `peer_stopped` scheduled, and schedules its retry.
    pub(crate) fn early_pre_vote_if_due(&mut self) {
        let Some(next) = self.failover.next.take_if(|next| self.now >= next.due) else {
            return;
        };
        // A learner may campaign in one special case, but only after a full election timeout.
        if self.may_campaign() && !self.learner_must_campaign {
            self.cause = Cause::Link(next.stopped);
            // A voter rejects this pre-vote if it has not yet noticed that the leader has stopped,
            // so schedule a retry.
            self.schedule_pre_vote(next.stopped, self.config.timing.heartbeat);
            self.start_pre_vote();
        }
    }

    /// Postpones this node's early pre-vote, if one is scheduled, after it has granted a pre-vote
    /// to `candidate`, whose log ends at `last`.
    ///
    /// If both nodes are running a pre-vote, only one should continue, or the votes may split. The
    /// pre-vote was granted, so the candidate's log is at least as new as this node's. This node
    /// gives up if the candidate's log is newer, and otherwise if the candidate has the lower ID.
    pub(crate) fn delay_early_pre_vote_for(&mut self, candidate: NodeId, last: LogId) {
        let Some(next) = self.failover.next else {
            return;
        };
        self.schedule_pre_vote(next.stopped, self.config.timing.heartbeat);
        if last > self.log.last() || candidate < self.id() {
            self.abandon_pre_vote(candidate);
        }
    }

    /// Schedules an early pre-vote after `delay`. Voters are staggered by ID to avoid split votes.
    fn schedule_pre_vote(&mut self, stopped: NodeId, delay: Span) {
        let voters = self.other_voters().into_iter();
        let earlier_voters = voters.filter(|voter| *voter != stopped && *voter < self.id());
        let slot = self.config.timing.heartbeat.0 / SLOTS_PER_HEARTBEAT;
        let start = (self.now + delay).max(self.failover.not_before);
        let due = start + Span(slot * (earlier_voters.count() as u64 + 1));
        self.failover.next = Some(EarlyPreVote { stopped, due });
    }
}
