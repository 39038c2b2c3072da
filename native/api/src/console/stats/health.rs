//! Merges the health problems of all nodes into one list for the cluster.

use super::NodeStats;
use raftwerk_wire::client::health::Severity::{Critical, Degraded};
use raftwerk_wire::client::health::{HealthProblem, PEER_UNREACHABLE};
use raftwerk_wire::metrics::ClusterMetrics;
use std::collections::BTreeSet;

/// Sets the problems of the nodes and their links, and the fault tolerance. `known_leader` is the leader
/// according to this node, which only counts if no part claims leadership.
pub fn assess_nodes(
    figures: &mut ClusterMetrics,
    parts: &[NodeStats],
    voters: &[u64],
    known_leader: Option<u64>,
) {
    let (responding, silent): (Vec<&NodeStats>, Vec<&NodeStats>) =
        parts.iter().partition(|part| !part.node.version.is_empty());
    let broken = broken_links(&responding);
    let claims = responding
        .iter()
        .filter_map(|part| Some((part.leader_term?, part.node.id)));
    let leader = claims.max().map(|(_, node)| node).or(known_leader);
    let responds = |node: &u64| responding.iter().any(|part| part.node.id == *node);
    figures.spare_voters = leader.and_then(|leader| {
        let follows =
            |part: &&NodeStats| part.leader == Some(leader) && !part.unreachable.contains(&leader);
        let is_connected = |node: &&u64| {
            if responds(&leader) {
                return responds(node) && !broken.contains(&link(leader, **node));
            }
            // A busy leader can miss the deadline for its report. Its followers show whether it still leads.
            let mut followers = responding.iter().copied().filter(follows);
            followers.any(|part| [leader, part.node.id].contains(*node))
        };
        let connected = voters.iter().filter(is_connected).count();
        (connected as u64).checked_sub(voters.len() as u64 / 2 + 1)
    });

    let problems = &mut figures.problems;
    if figures.spare_voters.is_none() {
        let message = "No leader is connected to a majority of the voters, so writes fail";
        let remedy = "Check that the nodes are running and connected. If this node is the one that \
                      is cut off, open another node's console.";
        problems.push(Critical.problem("no_leader", message, remedy));
    }
    for part in silent {
        let remedy = "Restart or replace it.";
        let problem = Degraded.problem("node_unreachable", "it does not respond", remedy);
        problems.push(problem.on(part.node.id));
    }
    if !broken.is_empty() {
        let pairs = Vec::from_iter(broken.iter().map(|(a, b)| format!("S{a}\u{2013}S{b}")));
        let message = format!("These links are down: {}", pairs.join(", "));
        let remedy = "Check the network between these nodes.";
        problems.push(Degraded.problem(PEER_UNREACHABLE, &message, remedy));
    }
    // Each node sees only its own links and its own leader, so the problems above replace those.
    let reported = responding.iter().flat_map(|part| reported_problems(part));
    problems.extend(
        reported.filter(|problem| ![PEER_UNREACHABLE, "no_leader"].contains(&&*problem.kind)),
    );
    // The node that raised an alarm may be gone.
    for alarm in &figures.alarms {
        let problem = match alarm.as_str() {
            "NOSPACE" => HealthProblem::nospace_alarm(None),
            _ => HealthProblem::corrupt_alarm(None),
        };
        problems.retain(|other| other.kind != problem.kind);
        problems.push(problem);
    }
}

/// Adds the advice for each range, and sorts the problems.
pub fn assess_ranges(figures: &mut ClusterMetrics) {
    let problems = &mut figures.problems;
    // The advice covers these, one range at a time.
    problems.retain(|problem| !["range_no_leader", "range_unavailable"].contains(&&*problem.kind));
    // High load is not a health problem, so only the Ranges tab reports it.
    let ranges = figures.ranges.iter();
    for range in ranges.filter(|range| !range.trouble.is_empty() && !range.hot) {
        problems.push(if range.stopped {
            Critical.problem("range_unavailable", &range.trouble, &range.remedy)
        } else {
            Degraded.problem("range_near_limit", &range.trouble, &range.remedy)
        });
    }
    problems.sort();
    problems.dedup();
}

fn link(a: u64, b: u64) -> (u64, u64) {
    (a.min(b), a.max(b))
}

/// The links between responding nodes that are down in either direction.
fn broken_links(responding: &[&NodeStats]) -> BTreeSet<(u64, u64)> {
    let mut broken = BTreeSet::new();
    for from in responding {
        let others = responding.iter().map(|part| part.node.id);
        let unreachable = others.filter(|to| from.unreachable.contains(to));
        broken.extend(unreachable.map(|to| link(from.node.id, to)));
    }
    broken
}

fn reported_problems(part: &NodeStats) -> Vec<HealthProblem> {
    let node = &part.node;
    if node.problems.is_empty() && !node.trouble.is_empty() {
        // Older releases report one problem, without a severity.
        return vec![Degraded.problem("node_trouble", &node.trouble, &node.remedy)];
    }
    node.problems.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Five voters, led by node 1. Each node in `isolated` has lost all its links.
    fn assess(dead: &[u64], isolated: &[u64]) -> (Option<u64>, Vec<String>) {
        let voters = [1, 2, 3, 4, 5];
        let parts = voters.map(|id| {
            let mut part = NodeStats::default();
            part.node.id = id;
            if !dead.contains(&id) {
                part.node.version = "1".to_string();
                part.leader_term = (id == 1).then_some(7);
                part.unreachable = [dead, isolated].concat();
                part.unreachable.retain(|other| *other != id);
            }
            part
        });
        let mut figures = ClusterMetrics::default();
        assess_nodes(&mut figures, &parts, &voters, Some(1));
        assess_ranges(&mut figures);
        let kinds = figures.problems.into_iter().map(|problem| problem.kind);
        (figures.spare_voters, kinds.collect())
    }

    #[test]
    fn only_voters_that_reach_the_leader_count() {
        assert_eq!(assess(&[], &[]), (Some(2), Vec::new()));
        assert_eq!(assess(&[5], &[4]).0, Some(0));
        for (dead, isolated) in [(&[3, 5][..], &[4][..]), (&[1], &[])] {
            let (spare, kinds) = assess(dead, isolated);
            assert_eq!((spare, kinds[0].as_str()), (None, "no_leader"));
        }
    }

    #[test]
    fn a_slow_leader_is_not_critical_while_a_majority_follows_it() {
        for (followers, expected) in [(2, Some(0)), (1, None)] {
            let voters = [1, 2, 3, 4, 5];
            let parts = voters.map(|id| {
                let mut part = NodeStats::default();
                part.node.id = id;
                if id != 1 {
                    part.node.version = "1".to_string();
                    part.leader = (id <= 1 + followers).then_some(1);
                }
                part
            });
            let mut figures = ClusterMetrics::default();
            assess_nodes(&mut figures, &parts, &voters, Some(1));
            assert_eq!(figures.spare_voters, expected);
        }
    }

    #[test]
    fn the_links_of_a_dead_node_are_not_reported() {
        assert_eq!(assess(&[5], &[]).1, ["node_unreachable"]);
    }
}
