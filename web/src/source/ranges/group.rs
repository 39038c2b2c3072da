//! A Raft group's replicas, and whether it has a leader with a majority.

use super::Scene;
use raftwerk_core::trace::Role;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{KeyRange, MAIN, MAIN_GROUP, Replica};

#[derive(Clone, PartialEq)]
pub struct Group {
    pub id: GroupId,
    pub name: String,
    pub members: Vec<Member>,
    /// The nodes that vote. Joint consensus has two such sets, and needs a majority of each.
    voter_sets: Vec<Vec<NodeId>>,
}

/// A group's replica on one node.
#[derive(Clone, Copy, PartialEq)]
pub struct Member {
    pub node: NodeId,
    pub role: Role,
    /// 0 if it is unknown.
    pub term: u64,
    pub is_voter: bool,
    /// While a replica moves, the new one is arriving and the old one is leaving.
    pub is_arriving: bool,
    pub is_leaving: bool,
}

/// Whether a group can commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// A leader reaches a majority.
    Led,
    /// A majority is running and connected, but no leader is known to reach it.
    Leaderless,
    NoMajority,
}

impl Group {
    /// A range's group. `voter_sets` and `status` use replica IDs.
    pub(super) fn of_range(
        range: &KeyRange,
        mut voter_sets: Vec<Vec<u64>>,
        status: impl Fn(u64) -> (Role, u64),
    ) -> Group {
        // A group that has not reported its configuration has the one that the map gave it.
        if voter_sets.iter().all(Vec::is_empty) {
            let settled = range.replicas.iter().filter(|replica| !replica.arriving);
            voter_sets = vec![settled.map(|replica| replica.id.0).collect()];
        }
        Group::new(
            range.group,
            &range.name,
            &range.replicas,
            voter_sets,
            status,
        )
    }

    /// The main group, whose replica IDs are node IDs.
    pub(super) fn main(
        nodes: impl Iterator<Item = NodeId>,
        voter_sets: Vec<Vec<u64>>,
        status: impl Fn(u64) -> (Role, u64),
    ) -> Group {
        let replicas = Vec::from_iter(nodes.map(|node| Replica {
            id: node.main_replica(),
            node,
            arriving: false,
            leaving: false,
        }));
        Group::new(MAIN_GROUP, MAIN, &replicas, voter_sets, status)
    }

    fn new(
        id: GroupId,
        name: &str,
        replicas: &[Replica],
        voter_sets: Vec<Vec<u64>>,
        status: impl Fn(u64) -> (Role, u64),
    ) -> Group {
        let member = |replica: &Replica| {
            let (role, term) = status(replica.id.0);
            Member {
                node: replica.node,
                role,
                term,
                is_voter: voter_sets.iter().any(|set| set.contains(&replica.id.0)),
                is_arriving: replica.arriving,
                is_leaving: replica.leaving,
            }
        };
        // A voter that the map no longer lists still counts toward the size of a majority. No
        // running node has the ID 0.
        let node_of = |voter: &u64| {
            let replica = replicas.iter().find(|replica| replica.id.0 == *voter);
            replica.map_or(NodeId(0), |replica| replica.node)
        };
        let sets = voter_sets.iter().filter(|set| !set.is_empty());
        Group {
            id,
            name: name.to_string(),
            members: replicas.iter().map(member).collect(),
            voter_sets: sets.map(|set| set.iter().map(node_of).collect()).collect(),
        }
    }
}

impl Scene {
    /// The running leader with the highest term.
    pub fn leader<'a>(&self, group: &'a Group) -> Option<&'a Member> {
        let members = group.members.iter();
        let leaders =
            members.filter(|member| member.role == Role::Leader && self.is_up(member.node));
        leaders.max_by_key(|member| member.term)
    }

    /// The names of the groups that a node leads.
    pub fn led_by(&self, node: NodeId) -> Vec<String> {
        let leads = |group: &&Group| self.leader(group).is_some_and(|leader| leader.node == node);
        let groups = self.groups.iter().filter(leads);
        groups.map(|group| group.name.clone()).collect()
    }

    pub fn availability(&self, group: &Group) -> Availability {
        let has_majority = |member: &Member| self.reaches_majority(group, member.node);
        if self.leader(group).is_some_and(has_majority) {
            Availability::Led
        } else if group.members.iter().any(has_majority) {
            Availability::Leaderless
        } else {
            Availability::NoMajority
        }
    }

    fn reaches_majority(&self, group: &Group, from: NodeId) -> bool {
        let is_cut =
            |to: NodeId| self.cuts.contains(&(from.0, to.0)) || self.cuts.contains(&(to.0, from.0));
        let has_majority = |voters: &Vec<NodeId>| {
            let reached = voters.iter().filter(|to| self.is_up(**to) && !is_cut(**to));
            2 * reached.count() > voters.len()
        };
        self.is_up(from) && group.voter_sets.iter().all(has_majority)
    }
}
