//! Fast failover: followers start pre-votes early when the host reports that the leader has stopped.
//!
//! The report is only a hint. It starts an ordinary pre-vote (thesis 9.6), which nodes that still
//! follow the leader reject (thesis 4.2.3), so a false hint at a minority raises no term. The election
//! timer keeps running. Early pre-votes end when that timer fires or is reset, or the term changes.
//!
//! All followers get the hint at about the same time, which invites split votes. They therefore start
//! in the order of their ids, and a node that grants a pre-vote to a preferred candidate backs off.

use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::Cause;
use crate::types::{LogId, NodeId};
use std::hash::{Hash, Hasher};

/// Consecutive voters start this fraction of a heartbeat interval apart.
const SLOTS_PER_HEARTBEAT: u64 = 5;

/// The next early pre-vote, if the leader of the current term was reported as stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Failover(Option<EarlyPreVote>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct EarlyPreVote {
    stopped: NodeId,
    due: Time,
}

impl Failover {
    pub fn due(self) -> Time {
        self.0.map_or(Time::NEVER, |next| next.due)
    }

    pub fn cancel(&mut self) {
        self.0 = None;
    }
}

impl Hash for Failover {
    /// Adds nothing while unset, because saved simulator runs contain hashes without this field.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if let Some(next) = self.0 {
            next.hash(hasher);
        }
    }
}

impl Raft {
    /// A hint that a peer's process has stopped, for example because its connection closed and a
    /// reconnect was refused. If that peer is the leader, this node starts a pre-vote without waiting
    /// for the election timeout.
    ///
    /// False and repeated hints are safe, and the leader's next message cancels the hint. It is ignored
    /// unless `pre_vote` and `stickiness` are on and `lease_reads` is off.
    pub fn peer_stopped(&mut self, now: Time, peer: NodeId) {
        self.enter(now, Cause::Link(peer));
        let switches = self.config.switches;
        let is_enabled = switches.pre_vote && switches.stickiness && !switches.lease_reads;
        if is_enabled && self.state == State::Follower && self.leader == Some(peer) {
            self.forget_leader();
            self.schedule_pre_vote(peer, Span(0));
        }
    }

    pub(crate) fn early_pre_vote_if_due(&mut self) {
        let Some(next) = self.failover.0.take_if(|next| self.now >= next.due) else {
            return;
        };
        if self.may_campaign() {
            self.cause = Cause::Link(next.stopped);
            // Voters reject this attempt if their own hint has not arrived yet.
            self.schedule_pre_vote(next.stopped, self.config.timing.heartbeat);
            self.start_pre_vote();
        }
    }

    /// Gives a candidate time to win after granting it a pre-vote. If two pre-votes cross, the newer
    /// log continues, or the lower id if the logs are equal.
    pub(crate) fn yield_to(&mut self, candidate: NodeId, last: LogId) {
        let Some(next) = self.failover.0 else {
            return;
        };
        self.schedule_pre_vote(next.stopped, self.config.timing.heartbeat);
        if last > self.log.last() || candidate < self.id() {
            self.abandon_pre_vote(candidate);
        }
    }

    fn schedule_pre_vote(&mut self, stopped: NodeId, delay: Span) {
        let voters = self.other_voters().into_iter();
        let ahead = voters.filter(|voter| *voter != stopped && *voter < self.id());
        let slot = self.config.timing.heartbeat.0 / SLOTS_PER_HEARTBEAT;
        let due = self.now + delay + Span(slot * (ahead.count() as u64 + 1));
        self.failover.0 = Some(EarlyPreVote { stopped, due });
    }
}
