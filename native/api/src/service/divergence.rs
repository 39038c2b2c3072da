//! Turns the results of replica comparisons into health problems.

use crate::service::local_node::LocalNode;
use raftwerk_node::comparison::Divergence;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::health::Severity::{Critical, Degraded};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{MAIN, RangeMap};
use std::collections::BTreeMap;

/// A replica is reported after this many consecutive rounds without its digest.
const MAX_MISSES: u32 = 3;

/// For each group and node, the consecutive rounds in which a connected replica sent no digest.
#[derive(Default)]
pub struct Misses(BTreeMap<(GroupId, NodeId), u32>);

impl Misses {
    pub fn end_round(&mut self, missed: &[(GroupId, NodeId)]) {
        // A replica that has responded is not in `missed`, so its count is dropped.
        let count =
            |key: &(GroupId, NodeId)| (*key, self.0.get(key).map_or(1, |n| n.saturating_add(1)));
        self.0 = missed.iter().map(count).collect();
    }

    pub fn problems(&self, map: &RangeMap) -> Vec<HealthProblem> {
        let overdue = self.0.iter().filter(|(_, count)| **count >= MAX_MISSES);
        let problems = overdue.map(|(&(group, host), _)| {
            let message = format!(
                "it repeatedly got no digest from the replica of {} on node {host}, so wrong data \
                 there would go unnoticed",
                name_of(map, group)
            );
            let remedy = "Check that node's CPU load and replication lag.";
            Degraded.problem("replica_not_compared", &message, remedy)
        });
        problems.collect()
    }
}

fn name_of(map: &RangeMap, group: GroupId) -> &str {
    map.group(group).map_or(MAIN, |range| &range.name)
}

/// The node of a replica, unless the replica has left its range.
fn host_of(map: &RangeMap, group: GroupId, replica: ReplicaId) -> Option<NodeId> {
    match group {
        // In `main`, a replica's ID is its node ID.
        raftwerk_node::node::MAIN => Some(NodeId::of_main_replica(replica)),
        _ => map.group(group)?.node_of(replica),
    }
}

/// The known divergences, each attributed to the node that hosts the replica.
pub fn problems(node: &LocalNode) -> Vec<HealthProblem> {
    let all = node.settings().diverged.clone().into_iter();
    all.flat_map(|(group, divergence)| describe(node, group, &divergence))
        .collect()
}

/// A problem of this node, if one of its replicas is known to hold wrong data.
pub fn local_problem(node: &LocalNode) -> Option<HealthProblem> {
    let all = node.settings().diverged.clone().into_iter();
    let mut decided = all.flat_map(|(group, mut divergence)| {
        // Ignore the replicas that differ without a majority to compare with. They may be intact.
        divergence.undecided.clear();
        describe(node, group, &divergence)
    });
    decided.find(|problem| problem.node == Some(node.id))
}

/// Converts a divergence to health problems, omitting replicas removed since the comparison.
pub fn describe(node: &LocalNode, group: GroupId, divergence: &Divergence) -> Vec<HealthProblem> {
    let settings = node.settings();
    let name = name_of(&settings.ranges, group);
    let members = node.peers.roster.members().unwrap_or_default();
    let problem = |replica: &ReplicaId| {
        let host = host_of(&settings.ranges, group, *replica);
        let host = host.filter(|host| members.contains(host))?;
        let (finding, remedy) = if divergence.replicas.contains(replica) {
            (
                "the majority, so its data is wrong",
                "Stop the node, and replace it with a new ID and an empty data directory. Test its \
                 RAM, and keep the old directory for a bug report.",
            )
        } else {
            (
                "another replica, and no majority shows which one is right",
                "Start or upgrade any missing voters, so that the next comparison can decide. \
                 Otherwise, back up each replica and compare the data.",
            )
        };
        let message = format!("the replica of {name} on node {host} differs from {finding}");
        Some(
            Critical
                .problem(REPLICA_DIVERGED, &message, remedy)
                .on(host),
        )
    };
    let replicas = divergence.replicas.union(&divergence.undecided);
    replicas.filter_map(problem).collect()
}

pub const REPLICA_DIVERGED: &str = "replica_diverged";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_consecutive_misses_are_reported() {
        let mut misses = Misses::default();
        let missed_in_round = [true, true, false, true, true, true, false];
        let problems_after_round = missed_in_round.map(|is_missed| {
            let missed = Vec::from_iter(is_missed.then_some((GroupId(0), NodeId(2))));
            misses.end_round(&missed);
            misses.problems(&RangeMap::default()).len()
        });
        assert_eq!(problems_after_round, [0, 0, 0, 0, 0, 1, 0]);
    }
}
