//! Merges the health problems of all nodes into one list for the cluster.

use super::NodeStats;
use raftwerk_wire::client::health::Severity::{Critical, Degraded, Warning};
use raftwerk_wire::client::health::{Cause, HealthProblem, PEER_UNREACHABLE, failing_writes};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::metrics::ClusterMetrics;
use std::collections::BTreeSet;

/// A disk with fewer free bytes is nearly full.
const LOW_DISK_BYTES: u64 = 256 << 20;

/// Sets the problems of the nodes and their links, and the fault tolerance. `known_leader` is the
/// leader according to this node, and is used only if no node claims leadership.
pub fn assess_nodes(
    metrics: &mut ClusterMetrics,
    all_stats: &[NodeStats],
    voters: &[u64],
    known_leader: Option<u64>,
) {
    // An unresponsive node has an empty entry, without a version.
    let (responding, unresponsive): (Vec<&NodeStats>, Vec<&NodeStats>) = all_stats
        .iter()
        .partition(|stats| !stats.node.version.is_empty());
    let broken = broken_links(&responding);
    let leadership_claims = responding
        .iter()
        .filter_map(|stats| Some((stats.leader_term?, stats.node.id)));
    // If several nodes claim to lead, believe the one with the highest term.
    let leader = leadership_claims
        .max()
        .map(|(_, node)| node)
        .or(known_leader);
    let responds = |node: &u64| responding.iter().any(|stats| stats.node.id == *node);
    // The number of further voter failures that the cluster survives, or `None` without a quorum.
    metrics.spare_voters = leader.and_then(|leader| {
        let follows = |stats: &&NodeStats| {
            stats.leader == Some(leader) && !stats.unreachable.contains(&leader)
        };
        let is_connected = |node: &&u64| {
            if responds(&leader) {
                return responds(node) && !broken.contains(&link(leader, **node));
            }
            // The leader has sent no statistics, but may only be busy. Count each node that still
            // follows it, and count the leader itself if it has any such follower.
            let mut followers = responding.iter().copied().filter(follows);
            followers.any(|stats| [leader, stats.node.id].contains(*node))
        };
        let connected = voters.iter().filter(is_connected).count();
        let majority = voters.len() as u64 / 2 + 1;
        (connected as u64).checked_sub(majority)
    });

    let problems = &mut metrics.problems;
    if metrics.spare_voters.is_none() {
        let message = "No leader is connected to a majority of the voters, so writes fail";
        let remedy = "Check that the nodes are running and connected. If this node is the one that \
                      is cut off, open another node's console.";
        problems.push(Critical.problem("no_leader", message, remedy));
    }
    for stats in unresponsive {
        let remedy = "Restart or replace it.";
        let node = NodeId(stats.node.id);
        let problem = Cause::NoResponse { node }.problem(Degraded, "node_unreachable", remedy);
        problems.push(problem.on(node));
    }
    if !broken.is_empty() {
        let pairs = Vec::from_iter(broken.iter().map(|(a, b)| format!("S{a}\u{2013}S{b}")));
        let message = format!("These links are down: {}", pairs.join(", "));
        let remedy = "Check the network between these nodes.";
        problems.push(Degraded.problem(PEER_UNREACHABLE, &message, remedy));
    }
    // Add the problems that the nodes report themselves. Skip their reports of broken links and of
    // a missing leader, because the cluster-wide checks above cover both.
    let reported = responding
        .iter()
        .flat_map(|stats| stats.node.problems.clone());
    problems.extend(
        reported.filter(|problem| ![PEER_UNREACHABLE, "no_leader"].contains(&&*problem.kind)),
    );
    problems.extend(responding.iter().flat_map(|stats| disk_warnings(stats)));
    failing_writes::add_causes(problems);
    // Report each alarm once, for the whole cluster, because the node that raised it may be gone.
    for alarm in &metrics.alarms {
        let problem = match alarm.as_str() {
            "NOSPACE" => nospace_alarm(problems),
            _ => HealthProblem::corrupt_alarm(None),
        };
        problems.retain(|other| other.kind != problem.kind);
        problems.push(problem);
    }
}

/// The alarm is the headline, so it names the groups that have reached the quota.
fn nospace_alarm(problems: &[HealthProblem]) -> HealthProblem {
    let full = problems.iter().filter(|it| it.kind == "quota_exceeded");
    let names = BTreeSet::from_iter(full.filter_map(|it| it.range.as_deref()));
    let mut alarm = HealthProblem::nospace_alarm(None);
    if let Some(first) = names.first() {
        alarm.message += &match names.len() - 1 {
            0 => format!(": {first} has reached its quota"),
            more => format!(": {first} and {more} more have reached their quota"),
        };
    }
    alarm
}

/// Adds a problem for each range (shard) that has a `problem_summary`, and sorts all problems.
pub fn assess_ranges(metrics: &mut ClusterMetrics) {
    let problems = &mut metrics.problems;
    // Drop what the nodes have reported about unavailable ranges. The loop below adds one problem
    // for each such range instead.
    problems.retain(|problem| !["range_no_leader", "range_unavailable"].contains(&&*problem.kind));
    // High load is not a health problem, so only the Ranges tab reports it.
    let ranges = metrics.ranges.iter();
    for range in ranges.filter(|range| !range.problem_summary.is_empty() && !range.hot) {
        let problem = if range.stopped {
            Critical.problem("range_unavailable", &range.problem_summary, &range.remedy)
        } else {
            Degraded.problem("range_near_limit", &range.problem_summary, &range.remedy)
        };
        problems.push(problem.in_range(&range.name));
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
        let others = responding.iter().map(|stats| stats.node.id);
        let unreachable = others.filter(|to| from.unreachable.contains(to));
        broken.extend(unreachable.map(|to| link(from.node.id, to)));
    }
    broken
}

/// Warns of a disk that is nearly full, before the node reports it as full.
fn disk_warnings(stats: &NodeStats) -> Vec<HealthProblem> {
    let node = &stats.node;
    let reports = |kind: &str| node.problems.iter().any(|problem| problem.kind == kind);
    let mut warnings = Vec::new();
    // Zero means that the free space is unknown.
    if (1..LOW_DISK_BYTES).contains(&node.disk_free) && !reports("disk_full") {
        let message = format!("its disk has only {} MiB free", node.disk_free >> 20);
        warnings.push(
            Warning
                .problem("disk_nearly_full", &message, "Free disk space.")
                .on(NodeId(node.id)),
        );
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Assessment {
        /// How many more voters may fail, or `None` without a quorum.
        spare_voters: Option<u64>,
        problem_kinds: Vec<String>,
    }

    /// Five voters, led by node 1. A `dead` node sends no statistics. An `isolated` node does, but
    /// no other node can reach it.
    fn assess(dead: &[u64], isolated: &[u64]) -> Assessment {
        let voters = [1, 2, 3, 4, 5];
        let all_stats = voters.map(|id| {
            let mut stats = NodeStats::default();
            stats.node.id = id;
            if !dead.contains(&id) {
                // Only a node that has responded has a version.
                stats.node.version = "1".to_string();
                stats.leader_term = (id == 1).then_some(7);
                stats.unreachable = [dead, isolated].concat();
                stats.unreachable.retain(|other| *other != id);
            }
            stats
        });
        let mut metrics = ClusterMetrics::default();
        assess_nodes(
            &mut metrics,
            &all_stats,
            &voters,
            /* known_leader */ Some(1),
        );
        assess_ranges(&mut metrics);
        let kinds = metrics.problems.into_iter().map(|problem| problem.kind);
        Assessment {
            spare_voters: metrics.spare_voters,
            problem_kinds: kinds.collect(),
        }
    }

    #[test]
    fn only_voters_that_reach_the_leader_count() {
        let healthy = assess(/* dead */ &[], /* isolated */ &[]);
        assert_eq!(healthy.spare_voters, Some(2));
        assert!(healthy.problem_kinds.is_empty());
        let bare_majority = assess(/* dead */ &[5], /* isolated */ &[4]);
        assert_eq!(bare_majority.spare_voters, Some(0));
        let minority = assess(/* dead */ &[3, 5], /* isolated */ &[4]);
        let dead_leader = assess(/* dead */ &[1], /* isolated */ &[]);
        for unavailable in [minority, dead_leader] {
            assert_eq!(unavailable.spare_voters, None);
            assert_eq!(unavailable.problem_kinds[0], "no_leader");
        }
    }

    #[test]
    fn a_slow_leader_is_not_critical_while_a_majority_follows_it() {
        // Node 1 leads five voters, but sends no statistics, so its entry has no version. With two
        // followers it has a bare majority (0 spare voters), and with one it has no quorum.
        for (followers, expected) in [(2, Some(0)), (1, None)] {
            let voters = [1, 2, 3, 4, 5];
            let all_stats = voters.map(|id| {
                let mut stats = NodeStats::default();
                stats.node.id = id;
                if id != 1 {
                    stats.node.version = "1".to_string();
                    stats.leader = (id <= 1 + followers).then_some(1);
                }
                stats
            });
            let mut metrics = ClusterMetrics::default();
            assess_nodes(
                &mut metrics,
                &all_stats,
                &voters,
                /* known_leader */ Some(1),
            );
            assert_eq!(metrics.spare_voters, expected);
        }
    }

    #[test]
    fn alarm_names_the_full_range() {
        let full = Critical.problem("quota_exceeded", "", "").in_range("users");
        let message = nospace_alarm(&[full.clone(), full]).message;
        assert!(
            message.ends_with(": users has reached its quota"),
            "{message}"
        );
    }

    #[test]
    fn low_disk_is_a_warning() {
        let kinds = |disk_free: u64| {
            let mut stats = NodeStats::default();
            stats.node.disk_free = disk_free;
            let warnings = disk_warnings(&stats).into_iter();
            Vec::from_iter(warnings.map(|problem| problem.kind))
        };
        assert_eq!(kinds(LOW_DISK_BYTES / 2), ["disk_nearly_full"]);
        assert!(kinds(2 * LOW_DISK_BYTES).is_empty());
        let unknown_free_space = 0;
        assert!(kinds(unknown_free_space).is_empty());
    }

    #[test]
    fn the_links_of_a_dead_node_are_not_reported() {
        let assessment = assess(/* dead */ &[5], /* isolated */ &[]);
        assert_eq!(assessment.problem_kinds, ["node_unreachable"]);
    }
}
