//! Random admin requests: leadership transfers and membership changes (thesis 3.10, 4).
//!
//! Any node that considers itself leader, even a deposed one, may get a request at any time: right
//! after its election, or during a change or transfer. A core may reject a request, but must
//! resolve those it accepts. Requests use their own random stream, so they do not shift other
//! faults.

use super::{ClusterState, Fault};
use crate::base::action::Action;
use crate::base::fault_counts::Class;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{Churn, Setup};
use raftwerk_core::{Members, NodeId};

/// A membership change, and the node that gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MembershipRequest {
    pub leader: u64,
    pub edit: MembershipEdit,
}

/// The kinds of membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MembershipEdit {
    /// Make one node a voter or a learner, or remove it.
    SetRole { node: u64, role: TargetRole },
    /// Change to these members, given as bit sets.
    SetMembers { voters: u16, learners: u16 },
    /// Replace member `old`, whose disk was wiped, with `new`, the ID under which its machine has
    /// returned. `new` is first added as a learner and then promoted. If the cluster has an
    /// autopilot, the autopilot does the promotion and removes `old`.
    Replace {
        old: u64,
        new: u64,
        has_autopilot: bool,
    },
}

/// The role that a membership change gives a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TargetRole {
    Voter,
    Learner,
    Removed,
}

/// The admin request schedule.
#[derive(Clone, Debug, Hash)]
pub(super) struct ChurnInjector {
    pub next_at: u64,
    stream: Stream,
}

impl ChurnInjector {
    pub fn new(setup: &Setup) -> ChurnInjector {
        let churn = &setup.faults.churn;
        let mut stream = Stream::new(setup.seed, Purpose::Churn, 0);
        let next_at =
            super::first_fault_time(&mut stream, churn.is_on(), churn.pause_min, churn.pause_max);
        ChurnInjector { next_at, stream }
    }

    /// Draws the request that is due. `None` if no node considers itself leader.
    pub fn draw(&mut self, now: u64, churn: &Churn, state: ClusterState) -> Option<Fault> {
        let rng = &mut self.stream;
        self.next_at = now + rng.within(churn.pause_min.max(1), churn.pause_max);
        let nodes = state.nodes;
        // Positions in the list of weights below. The third kind sets the whole membership.
        const TRANSFER: usize = 0;
        const CHANGE_ONE_NODE: usize = 1;
        let kind = rng.weighted(&[churn.transfer, churn.change_one, churn.change_many])?;
        // Draw the values for all kinds of request, so that later draws do not depend on the kind.
        // `one_of_four` selects a variant of the request.
        let leader_choice = rng.bits();
        let node = rng.within(1, nodes);
        let one_of_four = rng.below(4);
        // Random bit sets of nodes, for a change of the whole membership.
        let voters = rng.below(1 << nodes);
        let learner_bits = rng.bits();
        let leader = state.pick_leader(leader_choice)?;
        let edit = match kind {
            // Three of four transfers name their target. For the others, the leader chooses.
            TRANSFER => {
                let to = (one_of_four > 0).then_some(node);
                let transfer = Action::Transfer { node: leader, to };
                return Some(Fault::single(Class::Transfer, transfer));
            }
            // Half of the role changes make the node a voter.
            CHANGE_ONE_NODE => MembershipEdit::SetRole {
                node,
                role: [
                    TargetRole::Voter,
                    TargetRole::Voter,
                    TargetRole::Learner,
                    TargetRole::Removed,
                ][one_of_four as usize],
            },
            // Bit n stands for node n, so bit 0 is unused. A node cannot be both a voter and a
            // learner.
            _ => {
                let all_nodes: u16 = ((1 << nodes) - 1) << 1;
                let voters = (voters << 1) as u16;
                let learners = (learner_bits as u16) & !voters & all_nodes;
                MembershipEdit::SetMembers { voters, learners }
            }
        };
        let request = MembershipRequest { leader, edit };
        Some(Fault::Membership(Class::MembershipChange, request))
    }
}

impl MembershipEdit {
    /// The requested members, given the leader's current ones; `None` if nothing is left to do.
    pub fn members(self, current: &Members) -> Option<Members> {
        match self {
            MembershipEdit::SetMembers { voters, learners } => Some(Members {
                learners: nodes_in(learners),
                ..Members::of_voters(nodes_in(voters))
            }),
            MembershipEdit::Replace {
                old,
                new,
                has_autopilot,
            } => next_replacement_step(current, old, new, has_autopilot),
            MembershipEdit::SetRole { node, role } => {
                let node = NodeId(node);
                let without = |list: &[NodeId]| without(list, node);
                let mut members = Members::of_voters(without(&current.voters));
                members.learners = without(&current.learners);
                match role {
                    TargetRole::Voter => members.voters.push(node),
                    TargetRole::Learner => members.learners.push(node),
                    TargetRole::Removed => {}
                }
                Some(members)
            }
        }
    }
}

fn without(list: &[NodeId], node: NodeId) -> Vec<NodeId> {
    let others = list.iter().filter(|other| **other != node);
    others.copied().collect()
}

/// The next membership on the way to replacing the wiped node `old` with `new`; `None` when nothing
/// is left to do.
fn next_replacement_step(
    current: &Members,
    old: u64,
    new: u64,
    has_autopilot: bool,
) -> Option<Members> {
    let old = NodeId(old);
    let new = NodeId(new);
    let mut members = Members::of_voters(current.voters.iter().copied());
    members.learners.clone_from(&current.learners);
    // The first step adds the new node as a learner. The second promotes it, unless the autopilot
    // does that.
    if !current.contains(new) {
        members.learners.push(new);
    } else if !has_autopilot {
        members.learners = without(&members.learners, new);
        members.voters = without(&members.voters, old);
        if !members.voters.contains(&new) {
            members.voters.push(new);
        }
    }
    // Without an autopilot, the operator also removes the old node, already in the first step.
    if !has_autopilot {
        members.learners = without(&members.learners, old);
        members.voters = without(&members.voters, old);
    }
    let same_nodes =
        |a: &[NodeId], b: &[NodeId]| a.len() == b.len() && a.iter().all(|node| b.contains(node));
    let is_done = same_nodes(&members.voters, &current.voters)
        && same_nodes(&members.learners, &current.learners);
    (!is_done && !members.voters.is_empty()).then_some(members)
}

/// The nodes in a bit set, in which bit n stands for node n.
fn nodes_in(bits: u16) -> Vec<NodeId> {
    let nodes = (1..16).filter(|node| bits & (1 << node) != 0);
    nodes.map(NodeId).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::queue::NEVER;
    use std::collections::BTreeSet;

    fn voters(ids: &[u64]) -> Members {
        Members::of_voters(ids.iter().copied().map(NodeId))
    }

    #[test]
    fn one_node_joins_leaves_or_changes_role() {
        let change_role = |role| MembershipEdit::SetRole { node: 3, role };
        let with_learner = Members {
            learners: vec![NodeId(3)],
            ..voters(&[1, 2])
        };
        for before in [voters(&[1, 2, 3]), voters(&[1, 2]), with_learner.clone()] {
            let after = |role| change_role(role).members(&before).unwrap();
            assert_eq!(after(TargetRole::Voter), voters(&[1, 2, 3]));
            assert_eq!(after(TargetRole::Learner), with_learner);
            assert_eq!(after(TargetRole::Removed), voters(&[1, 2]));
        }
    }

    #[test]
    fn admin_requests_go_to_a_presumed_leader() {
        let mut setup = Setup::playground(5, 7);
        assert_eq!(ChurnInjector::new(&setup).next_at, NEVER);
        setup.faults.churn = Churn {
            pause_min: 10,
            pause_max: 20,
            transfer: 1,
            change_one: 1,
            change_many: 1,
        };
        let mut injector = ChurnInjector::new(&setup);
        let mut state = ClusterState {
            nodes: 5,
            leader: None,
            down: 0,
            stalled: 0,
            leader_set: 0,
        };
        let mut draw = |state| {
            let now = injector.next_at;
            let request = injector.draw(now, &setup.faults.churn, state);
            assert!((now + 10..=now + 20).contains(&injector.next_at));
            request
        };
        assert_eq!(draw(state), None);
        // Nodes 2 and 4 both consider themselves leader.
        state.leader_set = (1 << 2) | (1 << 4);
        let drawn: Vec<Fault> = (0..200).filter_map(|_| draw(state)).collect();
        assert_eq!(drawn.len(), 200);
        let recipients = drawn.iter().map(|fault| match fault {
            Fault::Membership(_, request) => request.leader,
            _ => match fault.action() {
                Action::Transfer { node, .. } => *node,
                other => panic!("{other:?}"),
            },
        });
        assert_eq!(BTreeSet::from_iter(recipients), [2, 4].into());
        let edits = drawn.iter().filter_map(|fault| match fault {
            Fault::Membership(_, request) => Some(request.edit),
            Fault::Actions(..) => None,
        });
        let memberships = edits.filter_map(|edit| match edit {
            MembershipEdit::SetMembers { voters, learners } => Some((voters, learners)),
            _ => None,
        });
        // In these bit sets, no node is both a voter and a learner, and only nodes 1 to 5 occur.
        for (voters, learners) in memberships {
            assert_eq!(voters & learners, 0);
            assert_eq!((voters | learners) & !0b11_1110, 0);
        }
    }
}
