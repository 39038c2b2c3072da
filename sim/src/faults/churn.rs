//! Random admin requests: leadership transfers and membership changes (thesis 3.10, 4).
//!
//! Any node that considers itself leader, even a deposed one, may get a request at any time: right
//! after its election, or during a change or transfer. A core may reject a request, but must
//! resolve those it accepts. Requests use their own random stream, so they do not shift other
//! faults.

use super::State;
use crate::rng::{Purpose, Stream};
use crate::setup::{Churn, Setup};
use raftwerk_core::{Members, NodeId};

/// A request, and the node that gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AdminRequest {
    pub at: u64,
    pub what: AdminAction,
}

/// The kinds of admin request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum AdminAction {
    /// Transfer leadership, to this node or to one that the leader chooses.
    Transfer(Option<u64>),
    /// Make one node a voter or a learner, or remove it.
    One { node: u64, role: Part },
    /// Change to these members, given as bit sets.
    Many { voters: u16, learners: u16 },
    /// Replace a wiped member with the new node on its machine, which joins as a learner first.
    /// With an autopilot, the operator performs only that first step.
    Exchange { old: u64, new: u64, piloted: bool },
}

/// The target role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Part {
    Voter,
    Learner,
    Nothing,
}

/// The admin request schedule.
#[derive(Clone, Debug, Hash)]
pub(super) struct ChurnPlan {
    pub next: u64,
    stream: Stream,
}

impl ChurnPlan {
    pub fn new(setup: &Setup) -> ChurnPlan {
        let churn = &setup.faults.churn;
        let mut stream = Stream::new(setup.seed, Purpose::Churn, 0);
        let next = super::first(&mut stream, churn.is_on(), churn.pause_min, churn.pause_max);
        ChurnPlan { next, stream }
    }

    /// Draws the request that is due. `None` if no node considers itself leader.
    pub fn draw(&mut self, now: u64, churn: &Churn, state: State) -> Option<AdminRequest> {
        let draw = &mut self.stream;
        self.next = now + draw.within(churn.pause_min.max(1), churn.pause_max);
        let nodes = state.nodes;
        let class = draw.weighted(&[churn.transfer, churn.one, churn.many])?;
        let (place, node) = (draw.bits(), draw.within(1, nodes));
        let (part, voters, members) = (draw.below(4), draw.below(1 << nodes), draw.bits());
        let what = match class {
            0 => AdminAction::Transfer((part > 0).then_some(node)),
            1 => AdminAction::One {
                node,
                role: [Part::Voter, Part::Voter, Part::Learner, Part::Nothing][part as usize],
            },
            _ => AdminAction::Many {
                voters: (voters << 1) as u16,
                learners: (members as u16) & !((voters << 1) as u16) & (((1 << nodes) - 1) << 1),
            },
        };
        let at = state.who_leads(place)?;
        Some(AdminRequest { at, what })
    }
}

impl AdminAction {
    /// The requested members, given the leader's current ones; `None` for a transfer.
    pub fn members(self, now: &Members) -> Option<Members> {
        match self {
            AdminAction::Transfer(_) => None,
            AdminAction::Many { voters, learners } => Some(Members {
                learners: nodes(learners),
                ..Members::of_voters(nodes(voters))
            }),
            AdminAction::Exchange { old, new, piloted } => exchanged(now, old, new, piloted),
            AdminAction::One { node, role } => {
                let node = NodeId(node);
                let without = |list: &[NodeId]| without(list, node);
                let mut members = Members::of_voters(without(&now.voters));
                members.learners = without(&now.learners);
                match role {
                    Part::Voter => members.voters.push(node),
                    Part::Learner => members.learners.push(node),
                    Part::Nothing => {}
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

/// The next step of the replacement; `None` when nothing is left to do.
fn exchanged(now: &Members, old: u64, new: u64, piloted: bool) -> Option<Members> {
    let (old, new) = (NodeId(old), NodeId(new));
    let mut members = Members::of_voters(now.voters.iter().copied());
    members.learners.clone_from(&now.learners);
    if !now.contains(new) {
        members.learners.push(new);
    } else if !piloted {
        members.learners = without(&members.learners, new);
        members.voters = without(&members.voters, old);
        if !members.voters.contains(&new) {
            members.voters.push(new);
        }
    }
    if !piloted {
        members.learners = without(&members.learners, old);
        members.voters = without(&members.voters, old);
    }
    let same = |a: &[NodeId], b: &[NodeId]| a.len() == b.len() && a.iter().all(|n| b.contains(n));
    let done = same(&members.voters, &now.voters) && same(&members.learners, &now.learners);
    (!done && !members.voters.is_empty()).then_some(members)
}

fn nodes(bits: u16) -> Vec<NodeId> {
    let set = (1..16).filter(|node| bits & (1 << node) != 0);
    set.map(NodeId).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::NEVER;

    fn voters(ids: &[u64]) -> Members {
        Members::of_voters(ids.iter().copied().map(NodeId))
    }

    #[test]
    fn one_node_joins_leaves_or_changes_role() {
        let of = |role| AdminAction::One { node: 3, role };
        let with = Members {
            learners: vec![NodeId(3)],
            ..voters(&[1, 2])
        };
        for before in [voters(&[1, 2, 3]), voters(&[1, 2]), with.clone()] {
            let after = |role| of(role).members(&before).unwrap();
            assert_eq!(after(Part::Voter), voters(&[1, 2, 3]));
            assert_eq!(after(Part::Learner), with);
            assert_eq!(after(Part::Nothing), voters(&[1, 2]));
        }
        assert_eq!(AdminAction::Transfer(None).members(&with), None);
    }

    #[test]
    fn admin_requests_go_to_a_presumed_leader() {
        let mut setup = Setup::playground(5, 7);
        assert_eq!(ChurnPlan::new(&setup).next, NEVER);
        setup.faults.churn = Churn {
            pause_min: 10,
            pause_max: 20,
            transfer: 1,
            one: 1,
            many: 1,
        };
        let mut plan = ChurnPlan::new(&setup);
        let mut state = State {
            nodes: 5,
            leader: None,
            down: 0,
            stalled: 0,
            leads: 0,
        };
        let mut draw = |state| {
            let now = plan.next;
            let request = plan.draw(now, &setup.faults.churn, state);
            assert!((now + 10..=now + 20).contains(&plan.next));
            request
        };
        assert_eq!(draw(state), None);
        state.leads = 0b1_0100;
        let drawn: Vec<AdminRequest> = (0..200).filter_map(|_| draw(state)).collect();
        assert_eq!(drawn.len(), 200);
        for at in [2, 4] {
            assert!(drawn.iter().any(|request| request.at == at));
        }
        assert!(drawn.iter().all(|request| [2, 4].contains(&request.at)));
        let many = drawn.iter().filter_map(|request| match request.what {
            AdminAction::Many { voters, learners } => Some((voters, learners)),
            _ => None,
        });
        for (voters, learners) in many {
            assert_eq!(voters & learners, 0);
            assert_eq!((voters | learners) & !0b11_1110, 0);
        }
    }
}
