//! The problem of a leader that cannot commit, and its causes.

use super::{Cause, DISK_STALLED, HealthProblem, Severity, WRITES_FAILING};
use crate::ids::NodeId;
use serde::{Deserialize, Serialize};

/// Further groups are only counted.
const MAX_NAMED_GROUPS: usize = 3;

/// Why a voter does not store its leader's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    /// The leader has no connection to it.
    Unreachable,
    /// An fsync is overdue or has failed.
    DiskStalled,
    /// Its disk has no space.
    DiskFull,
    /// It is connected. Only its own report can show more.
    #[serde(other)]
    Unacknowledged,
}

impl Obstacle {
    fn clause(self, node: &str) -> String {
        match self {
            Obstacle::Unreachable => format!("{node} is unreachable"),
            Obstacle::Unacknowledged => format!("{node} acknowledges no entries"),
            Obstacle::DiskStalled => format!("{node}'s disk has stalled"),
            Obstacle::DiskFull => format!("{node}'s disk is full"),
        }
    }
}

/// The problem of a node that leads `groups`, and commits nothing in them. `groups` is empty if
/// the cluster has no ranges.
#[must_use]
pub fn problem(groups: &[String], obstacles: &[(NodeId, Obstacle)]) -> HealthProblem {
    let cause = Cause::FailingWrites {
        groups: groups.to_vec(),
        obstacles: obstacles.to_vec(),
    };
    let remedy = "Check the voters' disks and connections. Writes resume once a majority can \
                  store them.";
    cause.problem(Severity::Critical, WRITES_FAILING, remedy)
}

/// What such a problem means for clients, such as "writes to users fail".
#[must_use]
pub fn effect(problem: &HealthProblem) -> String {
    match &problem.cause {
        Some(Cause::FailingWrites { groups, .. }) => format!("writes{} fail", scope(groups)),
        _ => "some writes fail".to_string(),
    }
}

/// The voters that such a problem names as unreachable.
#[must_use]
pub fn unreachable_voters(problem: &HealthProblem) -> Vec<NodeId> {
    let Some(Cause::FailingWrites { obstacles, .. }) = &problem.cause else {
        return Vec::new();
    };
    let unreachable = obstacles
        .iter()
        .filter(|(_, obstacle)| *obstacle == Obstacle::Unreachable);
    unreachable.map(|(node, _)| *node).collect()
}

fn scope(groups: &[String]) -> String {
    match groups.split_at(groups.len().min(MAX_NAMED_GROUPS)) {
        ([], _) => String::new(),
        (named, []) => format!(" to {}", named.join(", ")),
        (named, rest) => format!(" to {} and {} more", named.join(", "), rest.len()),
    }
}

pub(super) fn describe(
    groups: &[String],
    obstacles: &[(NodeId, Obstacle)],
    name: &dyn Fn(NodeId) -> String,
) -> String {
    let clauses = obstacles
        .iter()
        .map(|(node, obstacle)| obstacle.clause(&name(*node)));
    let reason = match &Vec::from_iter(clauses)[..] {
        [] => "the leader commits nothing".to_string(),
        [only] => only.clone(),
        [first @ .., last] => format!("{}, and {last}", first.join(", ")),
    };
    format!("Writes{} fail: {reason}", scope(groups))
}

/// Completes the leaders' reports in `problems` with what their followers report of themselves.
pub fn add_causes(problems: &mut [HealthProblem]) {
    let reported = Vec::from_iter(problems.iter().filter_map(|problem| {
        let obstacle = match problem.kind.as_str() {
            DISK_STALLED => Obstacle::DiskStalled,
            "disk_full" => Obstacle::DiskFull,
            _ => return None,
        };
        Some((problem.node?, obstacle))
    }));
    for problem in problems {
        let Some(Cause::FailingWrites { obstacles, .. }) = &mut problem.cause else {
            continue;
        };
        for (node, obstacle) in obstacles {
            let own_report = reported.iter().find(|(reporter, _)| reporter == node);
            if let (Obstacle::Unacknowledged, Some((_, reason))) = (*obstacle, own_report) {
                *obstacle = *reason;
            }
        }
        problem.message = problem.cause.iter().filter_map(Cause::message).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_report_explains_only_its_own_silence() {
        let causes = [
            (NodeId(2), Obstacle::Unreachable),
            (NodeId(3), Obstacle::Unacknowledged),
            (NodeId(13), Obstacle::Unacknowledged),
        ];
        let stalled = Severity::Degraded.problem(DISK_STALLED, "", "");
        let mut problems = [problem(&[], &causes), stalled.on(NodeId(3))];
        add_causes(&mut problems);
        assert_eq!(
            problems[0].message,
            "Writes fail: node 2 is unreachable, node 3's disk has stalled, and node 13 \
             acknowledges no entries"
        );
    }

    #[test]
    fn many_ranges_are_counted() {
        let groups = ["a", "b", "c", "d", "e"].map(str::to_string);
        assert_eq!(
            problem(&groups, &[]).message,
            "Writes to a, b, c and 2 more fail: the leader commits nothing"
        );
    }
}
