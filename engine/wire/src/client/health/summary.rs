//! Merges equal warnings, so that a person reads one sentence instead of one per node or link.

use super::{HealthProblem, Severity};
use crate::ids::NodeId;
use std::collections::BTreeSet;

/// One line of `raftwerk status` or of the console.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary<'a> {
    /// The first of the merged problems. The others have its severity, kind and remedy.
    pub problem: &'a HealthProblem,
    /// What is wrong, and with which nodes.
    pub message: String,
}

/// Summarizes `problems` in their order. `name_nodes` names nodes, as in "nodes 1 and 2".
#[must_use]
pub fn summarize<'a>(
    problems: &'a [HealthProblem],
    name_nodes: &dyn Fn(&[NodeId]) -> String,
) -> Vec<Summary<'a>> {
    let mut groups: Vec<Vec<&HealthProblem>> = Vec::new();
    for problem in problems {
        match groups
            .iter_mut()
            .find(|group| belong_together(group[0], problem))
        {
            Some(group) => group.push(problem),
            None => groups.push(vec![problem]),
        }
    }
    groups
        .iter()
        .map(|group| merge(group, name_nodes))
        .collect()
}

/// Measurements rarely agree, so warnings that have one are compared by kind.
fn belong_together(a: &HealthProblem, b: &HealthProblem) -> bool {
    let is_node_warning =
        |problem: &HealthProblem| problem.severity == Severity::Warning && problem.node.is_some();
    is_node_warning(a)
        && is_node_warning(b)
        && (&a.kind, &a.remedy) == (&b.kind, &b.remedy)
        && (a.message == b.message || a.latency_ms.is_some() && b.latency_ms.is_some())
}

fn merge<'a>(group: &[&'a HealthProblem], name_nodes: &dyn Fn(&[NodeId]) -> String) -> Summary<'a> {
    let problem = group[0];
    let cause = problem.cause.as_ref();
    let message = cause.and_then(|cause| cause.describe(&|node| name_nodes(&[node])));
    Summary {
        problem,
        message: message.unwrap_or_else(|| describe_nodes(group, name_nodes)),
    }
}

/// Names the nodes that have these equal problems, and then what is wrong with them.
fn describe_nodes(group: &[&HealthProblem], name_nodes: &dyn Fn(&[NodeId]) -> String) -> String {
    let HealthProblem {
        kind,
        message,
        peer,
        ..
    } = group[0];
    let ends = group.iter().flat_map(|other| [other.node, other.peer]);
    let mut nodes = Vec::from_iter(BTreeSet::from_iter(ends.flatten()));
    // The leader reports failing writes, but need not be their cause.
    if nodes.is_empty() || kind == super::WRITES_FAILING {
        return message.clone();
    }
    let subject = name_nodes(&nodes);
    let latencies = group.iter().filter_map(|other| other.latency_ms);
    let latency = latencies.clone().min().zip(latencies.max());
    match latency.map(|(min, max)| describe_latency(min, max)) {
        Some(latency) if peer.is_some() => {
            let is_in_every_link = |node: &NodeId| {
                let mut links = group.iter();
                links.all(|link| [link.node, link.peer].contains(&Some(*node)))
            };
            match nodes.iter().position(is_in_every_link) {
                Some(index) => {
                    let hub = name_nodes(&[nodes.remove(index)]);
                    format!(
                        "{hub}: its round trips to {} take {latency}",
                        name_nodes(&nodes)
                    )
                }
                None => format!("{subject}: the slow round trips between them take {latency}"),
            }
        }
        _ if nodes.len() == 1 => format!("{subject}: {message}"),
        Some(latency) if kind == super::FSYNC_SLOW => format!("{subject}: fsyncs take {latency}"),
        _ => format!("Each of {subject}: {message}"),
    }
}

/// "about 2 s", or "300 ms to 1.2 s".
#[must_use]
pub fn describe_latency(min_ms: u64, max_ms: u64) -> String {
    let text = |millis: u64| match (millis / 1_000, millis % 1_000 / 100) {
        (0, _) => format!("{millis} ms"),
        (seconds, 0) => format!("{seconds} s"),
        (seconds, tenths) => format!("{seconds}.{tenths} s"),
    };
    if min_ms == max_ms {
        format!("about {}", text(min_ms))
    } else {
        format!("{} to {}", text(min_ms), text(max_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(problems: &[HealthProblem]) -> Vec<String> {
        let list = |nodes: &[NodeId]| format!("{nodes:?}");
        let summaries = summarize(problems, &list).into_iter();
        summaries.map(|line| line.message).collect()
    }

    fn slow(kind: &str, node: u64, peer: Option<u64>, millis: u64) -> HealthProblem {
        HealthProblem {
            peer: peer.map(NodeId),
            latency_ms: Some(millis),
            ..Severity::Warning.problem(kind, "", "").on(NodeId(node))
        }
    }

    #[test]
    fn slow_disks_become_one_sentence() {
        let disks = |millis: [u64; 2]| {
            let disk = |(node, millis)| slow(super::super::FSYNC_SLOW, node, None, millis);
            lines(&Vec::from_iter((1..).zip(millis).map(disk)))
        };
        assert_eq!(disks([2_000, 2_000]), ["[1, 2]: fsyncs take about 2 s"]);
        assert_eq!(disks([1_200, 300]), ["[1, 2]: fsyncs take 300 ms to 1.2 s"]);
    }

    #[test]
    fn slow_links_name_the_node_that_they_share() {
        let links = |pairs: &[(u64, u64)]| {
            let link = |&(from, to): &(u64, u64)| slow("link_slow", from, Some(to), 400);
            lines(&Vec::from_iter(pairs.iter().map(link)))
        };
        assert_eq!(
            links(&[(1, 3), (2, 3), (3, 1), (3, 2)]),
            ["[3]: its round trips to [1, 2] take about 400 ms"]
        );
        assert_eq!(
            links(&[(1, 2), (1, 3), (2, 3)]),
            ["[1, 2, 3]: the slow round trips between them take about 400 ms"]
        );
    }

    #[test]
    fn only_equal_warnings_are_merged() {
        let problem =
            |severity: Severity, message, node| severity.problem("k", message, "").on(NodeId(node));
        let problems = [
            problem(Severity::Degraded, "it fails", 1),
            problem(Severity::Degraded, "it fails", 2),
            problem(Severity::Warning, "it waits", 1),
            problem(Severity::Warning, "it sleeps", 2),
            problem(Severity::Warning, "it waits", 3),
        ];
        assert_eq!(
            lines(&problems),
            [
                "[1]: it fails",
                "[2]: it fails",
                "Each of [1, 3]: it waits",
                "[2]: it sleeps"
            ]
        );
    }

    /// A problem may have no cause, and a later release may send an unknown one.
    #[test]
    fn message_of_another_release_is_shown_unchanged() {
        for cause in ["", r#","cause":{"type":"later","nodes":[3]}"#] {
            let message = "Writes fail: node 3 acknowledges no entries";
            let json = format!(
                r#"{{"severity":"critical","kind":"writes_failing","node":1,"message":"{message}","remedy":""{cause}}}"#
            );
            let stalled = Severity::Degraded.problem("disk_stalled", "it hangs", "");
            let mut problems = [serde_json::from_str(&json).unwrap(), stalled.on(NodeId(3))];
            super::super::failing_writes::add_causes(&mut problems);
            assert_eq!(lines(&problems), [message, "[3]: it hangs"]);
        }
    }
}
