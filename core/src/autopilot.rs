//! Automatic membership changes that maintain a target number of voters (thesis 4.4).
//!
//! [`Autopilot`] is a pure state machine. Once per heartbeat, the leader passes it an
//! [`Observation`], and it returns at most one [`Decision`]. Enable it with
//! [`Config::autopilot`](crate::Config::autopilot).
//!
//! A learner is *steady* after keeping up for [`Policy::stable_after`], and a voter is *dead* after
//! being silent for [`Policy::dead_after`]. The first rule that applies is used:
//!
//! | Rule    | Condition                                    | Action                             |
//! |---------|----------------------------------------------|------------------------------------|
//! | shrink  | Too many voters                              | Demote one, preferably a dead one  |
//! | replace | A voter is dead and a learner is steady      | Swap them                          |
//! | promote | Too few voters, and a learner is steady      | Promote it                         |
//! | forget  | A learner is silent for `forget_after`       | Remove it                          |
//!
//! It decides only while no other change is in progress, and at least [`Policy::pause`] after the
//! last one. The live voters must be a majority before and after. A decision never reduces fault
//! tolerance, except down to that of the target size. If the leader itself was paused for longer
//! than [`Policy::contact`], all health timers restart.

mod decision;
mod policy;

pub use decision::{Decision, Reason};
pub use policy::Policy;

use crate::membership::Members;
use crate::time::{Span, Time};
use crate::types::{Index, NodeId};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// What a leader knows about its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation<'a> {
    /// The leader.
    pub leader: NodeId,
    /// The members in effect.
    pub members: &'a Members,
    /// A change may begin: the members are committed and not joint, no other change or leadership
    /// transfer is running, and the leader has committed an entry of its own.
    pub free: bool,
    /// The leader's commit index.
    pub commit: Index,
    /// Every other member, in order of ID.
    pub peers: Vec<PeerObservation>,
}

/// What a leader knows about one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerObservation {
    /// The member.
    pub node: NodeId,
    /// The member's `matchIndex`.
    pub matched: Index,
    /// When the member last replied in this term.
    pub heard: Option<Time>,
    /// The member's log is corrupt. It is live, but does not vote until the log is restored.
    pub suspect: bool,
}

/// Since when a member has been steady or silent. A live member that lags is neither.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Health {
    /// Since when it has been live and kept up.
    pub steady: Option<Time>,
    /// Since when it has been silent.
    pub silent: Option<Time>,
}

/// The safety conditions. Tests disable them one at a time, to show that each is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Guard {
    /// No decision is made while another membership change is running.
    NoOtherChange,
    /// No decision is made within [`Policy::pause`] of a change.
    Pause,
    /// The live voters are a majority before and after the change, and the change does not reduce
    /// how many more of them can fail (see `is_safe`).
    FaultTolerance,
    /// A learner is promoted only after it has been live and caught up for
    /// [`Policy::stable_after`].
    Steady,
    /// A voter counts as dead only after it has not replied for [`Policy::dead_after`].
    Dead,
    /// Health timers restart after a gap between observations.
    Continuity,
}

/// Tracks the members' health and decides on changes. See the [module documentation](self).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Autopilot {
    policy: Policy,
    last_observed: Option<Time>,
    /// The members at the last observation.
    members: Members,
    /// No decision is made before this.
    paused_until: Time,
    health: BTreeMap<NodeId, Health>,
    last_decision: Option<(Time, Decision)>,
    /// The safety condition that a test has disabled.
    #[cfg(test)]
    disabled_guard: Option<Guard>,
}

impl Autopilot {
    /// An autopilot that has observed nothing yet.
    #[must_use]
    pub fn new(policy: Policy) -> Autopilot {
        Autopilot {
            policy,
            last_observed: None,
            members: Members::default(),
            paused_until: Time(0),
            health: BTreeMap::new(),
            last_decision: None,
            #[cfg(test)]
            disabled_guard: None,
        }
    }

    /// Its policy.
    #[must_use]
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Its last decision, and when it was made.
    #[must_use]
    pub fn last(&self) -> Option<&(Time, Decision)> {
        self.last_decision.as_ref()
    }

    /// The health of every other member.
    pub fn health(&self) -> impl Iterator<Item = (NodeId, Health)> {
        self.health.iter().map(|(node, health)| (*node, *health))
    }

    /// Records an observation, and returns the change to make now, if any.
    pub fn look(&mut self, now: Time, observation: &Observation<'_>) -> Option<Decision> {
        self.update_health(now, observation);

        // Decide nothing while another membership change or a leadership transfer is running (not
        // `free`), or soon after a change. `is_enabled` is always true, except in tests that
        // disable a safety condition.
        if (!observation.free && self.is_enabled(Guard::NoOtherChange))
            || (now < self.paused_until && self.is_enabled(Guard::Pause))
        {
            return None;
        }
        // The first rule that yields a safe decision wins.
        let rules = [
            Self::shrink,
            Self::replace,
            Self::promote,
            Self::remove_dead_learner,
        ];
        let mut decisions = rules.iter().filter_map(|rule| rule(self, now, observation));
        let decision =
            decisions.find(|decision| self.is_safe(observation, &decision.target, now))?;
        drop(decisions);
        self.paused_until = now + self.policy.pause;
        if let Reason::Promote { learner, .. } | Reason::Replace { spare: learner, .. } =
            decision.reason
        {
            // If the promotion fails, the learner must become steady again before the next attempt.
            self.health.insert(learner, Health::default());
        }
        self.last_decision = Some((now, decision.clone()));
        Some(decision)
    }

    /// Updates the health of every member.
    fn update_health(&mut self, now: Time, observation: &Observation<'_>) {
        let policy = self.policy;
        // After a gap between observations, the leader cannot know how the members behaved.
        let has_gap = self
            .last_observed
            .is_none_or(|last_observed| now.since(last_observed) > policy.contact);
        if has_gap && self.is_enabled(Guard::Continuity) {
            self.health.clear();
        }
        // Pause after the election, and after any change of members, whoever made it.
        if self.last_observed.is_none() || self.members != *observation.members {
            self.paused_until = now + policy.pause;
            self.members = observation.members.clone();
        }
        self.last_observed = Some(now);
        let before = std::mem::take(&mut self.health);
        for peer in &observation.peers {
            let previous = before.get(&peer.node).copied().unwrap_or_default();
            let is_live = peer.is_live(now, &policy);
            let keeps_up = peer.matched.0.saturating_add(policy.slack) >= observation.commit.0;
            // A member is steady while it is live, caught up and not corrupt. `steady` and `silent`
            // hold the time of the first observation at which the condition held, and are cleared
            // when it ends.
            let health = Health {
                steady: (is_live && keeps_up && !peer.suspect)
                    .then(|| previous.steady.unwrap_or(now)),
                silent: (!is_live).then(|| previous.silent.unwrap_or(now)),
            };
            self.health.insert(peer.node, health);
        }
    }

    /// For how long a learner has been live and caught up (steady), if that is long enough for a
    /// promotion. Only tests disable the guard.
    fn steady_for(&self, now: Time, node: NodeId) -> Option<Span> {
        let span = now.since(self.health.get(&node)?.steady?);
        let enough = span >= self.policy.stable_after || !self.is_enabled(Guard::Steady);
        enough.then_some(span)
    }

    /// For how long a member has been silent, if that is at least `limit`.
    fn silent_for(&self, now: Time, node: NodeId, limit: Span) -> Option<Span> {
        let span = now.since(self.health.get(&node)?.silent?);
        (span >= limit || !self.is_enabled(Guard::Dead)).then_some(span)
    }

    /// The voter that has been dead for longest, and for how long. The lowest ID breaks a tie.
    fn longest_dead_voter(&self, now: Time, members: &Members) -> Option<(NodeId, Span)> {
        let limit = self.policy.dead_after;
        let voters = members.voters.iter();
        let dead = voters.filter_map(|node| Some((*node, self.silent_for(now, *node, limit)?)));
        dead.max_by_key(|(node, span)| (span.0, Reverse(*node)))
    }

    /// The learner that has been live and caught up (steady) for longest, and for how long.
    fn steadiest_learner(&self, now: Time, members: &Members) -> Option<(NodeId, Span)> {
        let learners = members.learners.iter();
        let steady = learners.filter_map(|node| Some((*node, self.steady_for(now, *node)?)));
        steady.max_by_key(|(node, span)| (span.0, Reverse(*node)))
    }

    /// With too many voters, demotes a dead voter, or else the least healthy one.
    fn shrink(&self, now: Time, observation: &Observation<'_>) -> Option<Decision> {
        let members = observation.members;
        let wanted = self.policy.target;
        let voters = members.voters.len() as u64;
        if voters <= wanted {
            return None;
        }
        let dead = self.longest_dead_voter(now, members);
        let voter = match dead {
            Some((node, _)) => node,
            // Prefer a voter that cannot vote, and then the one with the lowest `matchIndex`.
            None => {
                let peers = observation.peers.iter();
                let peers = peers.filter(|peer| members.is_voter(peer.node));
                let key = |peer: &&PeerObservation| {
                    let can_vote = peer.can_vote(now, &self.policy);
                    (can_vote, peer.matched, Reverse(peer.node))
                };
                peers.min_by_key(key)?.node
            }
        };
        Some(Decision {
            target: demoted(members, voter),
            reason: Reason::Shrink {
                voter,
                dead: dead.map(|(_, silent)| silent),
                voters,
                wanted,
            },
        })
    }

    /// Swaps a dead voter for a steady learner.
    fn replace(&self, now: Time, observation: &Observation<'_>) -> Option<Decision> {
        let (dead, silent) = self.longest_dead_voter(now, observation.members)?;
        let (spare, steady) = self.steadiest_learner(now, observation.members)?;
        let target = promoted(&demoted(observation.members, dead), spare);
        let reason = Reason::Replace {
            dead,
            silent,
            spare,
            steady,
        };
        Some(Decision { target, reason })
    }

    /// With too few voters, promotes a steady learner.
    fn promote(&self, now: Time, observation: &Observation<'_>) -> Option<Decision> {
        let voters = observation.members.voters.len() as u64;
        let wanted = self.policy.target;
        if voters >= wanted {
            return None;
        }
        let (learner, steady) = self.steadiest_learner(now, observation.members)?;
        let target = promoted(observation.members, learner);
        let reason = Reason::Promote {
            learner,
            steady,
            voters,
            wanted,
        };
        Some(Decision { target, reason })
    }

    /// Removes a learner that has not replied for `forget_after`.
    fn remove_dead_learner(&self, now: Time, observation: &Observation<'_>) -> Option<Decision> {
        let limit = self.policy.forget_after;
        let learners = observation.members.learners.iter();
        let dead = learners.filter_map(|node| Some((*node, self.silent_for(now, *node, limit)?)));
        let (learner, silent) = dead.max_by_key(|(node, span)| (span.0, Reverse(*node)))?;
        let mut target = observation.members.clone();
        target.learners.retain(|node| *node != learner);
        let reason = Reason::Forget { learner, silent };
        Some(Decision { target, reason })
    }

    /// Whether it is safe to change the members to `target`. The live voters must be a majority
    /// before and after the change. Afterward, as many more voters must be able to fail as before,
    /// or as a cluster of the target size tolerates, whichever is fewer. For example, five live
    /// voters may shrink to four if the target is three.
    fn is_safe(&self, observation: &Observation<'_>, target: &Members, now: Time) -> bool {
        let is_live = |node: &NodeId| {
            let seen = observation.peers.iter().find(|peer| peer.node == *node);
            *node == observation.leader || seen.is_some_and(|peer| peer.can_vote(now, &self.policy))
        };
        // How many more live voters can fail before the quorum is lost, or `None` if it already is.
        let fault_tolerance = |voters: &[NodeId]| {
            let live = voters.iter().filter(|node| is_live(node)).count();
            live.checked_sub(voters.len() / 2 + 1)
        };
        let before = fault_tolerance(&observation.members.voters);
        let after = fault_tolerance(&target.voters);
        let safe = match (before, after) {
            (Some(before), Some(after)) => after >= before.min(self.policy.tolerated()),
            _ => false,
        };
        safe || !self.is_enabled(Guard::FaultTolerance)
    }

    /// Whether a safety condition is checked. Only tests can disable one.
    #[cfg(not(test))]
    #[allow(clippy::unused_self)]
    fn is_enabled(&self, _: Guard) -> bool {
        true
    }

    #[cfg(test)]
    fn is_enabled(&self, guard: Guard) -> bool {
        self.disabled_guard != Some(guard)
    }
}

impl PeerObservation {
    fn is_live(&self, now: Time, policy: &Policy) -> bool {
        self.heard
            .is_some_and(|heard| now.since(heard) <= policy.contact)
    }

    /// Whether the peer is live and able to vote.
    fn can_vote(&self, now: Time, policy: &Policy) -> bool {
        self.is_live(now, policy) && !self.suspect
    }
}

/// The members with `voter` demoted to a learner, so that it can be promoted again later.
fn demoted(members: &Members, voter: NodeId) -> Members {
    let mut members = members.clone();
    members.voters.retain(|node| *node != voter);
    members.learners.push(voter);
    members.learners.sort_unstable();
    members
}

fn promoted(members: &Members, learner: NodeId) -> Members {
    let mut members = members.clone();
    members.learners.retain(|node| *node != learner);
    members.voters.push(learner);
    members.voters.sort_unstable();
    members
}

#[cfg(test)]
mod tests;
