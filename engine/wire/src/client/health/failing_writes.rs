//! The problem of a leader that cannot commit, and its causes.

use super::{DISK_STALLED, HealthProblem, Severity, WRITES_FAILING};
use crate::ids::NodeId;

/// Further groups are only counted.
const MAX_NAMED_GROUPS: usize = 3;

/// Why a voter does not store its leader's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The leader has no connection to it.
    Unreachable,
    /// It is connected. Only its own report can show more.
    Unacknowledged,
    /// An fsync is overdue or has failed.
    DiskStalled,
    /// Its disk has no space.
    DiskFull,
}

impl Obstacle {
    fn clause(self, node: NodeId) -> String {
        match self {
            Obstacle::Unreachable => format!("node {node} is unreachable"),
            Obstacle::Unacknowledged => format!("node {node} acknowledges no entries"),
            Obstacle::DiskStalled => format!("node {node}'s disk has stalled"),
            Obstacle::DiskFull => format!("node {node}'s disk is full"),
        }
    }
}

/// The problem of a node that leads `groups`, and commits nothing in them. `groups` is empty if
/// the cluster has no ranges.
#[must_use]
pub fn problem(groups: &[String], causes: &[(NodeId, Obstacle)]) -> HealthProblem {
    let writes = match groups.split_at(groups.len().min(MAX_NAMED_GROUPS)) {
        ([], _) => "Writes".to_string(),
        (named, []) => format!("Writes to {}", named.join(", ")),
        (named, rest) => format!("Writes to {} and {} more", named.join(", "), rest.len()),
    };
    let clauses = Vec::from_iter(causes.iter().map(|(node, cause)| cause.clause(*node)));
    let causes = match &clauses[..] {
        [] => "the leader commits nothing".to_string(),
        [only] => only.clone(),
        [first @ .., last] => format!("{}, and {last}", first.join(", ")),
    };
    let remedy = "Check the voters' disks and connections. Writes resume once a majority can \
                  store them.";
    Severity::Critical.problem(WRITES_FAILING, &format!("{writes} fail: {causes}"), remedy)
}

/// Completes the leaders' reports in `problems` with what their followers report of themselves.
pub fn add_causes(problems: &mut [HealthProblem]) {
    let causes = Vec::from_iter(problems.iter().filter_map(|problem| {
        let cause = match problem.kind.as_str() {
            DISK_STALLED => Obstacle::DiskStalled,
            "disk_full" => Obstacle::DiskFull,
            _ => return None,
        };
        Some((problem.node?, cause))
    }));
    for problem in problems.iter_mut() {
        for (node, cause) in causes.iter().filter(|_| problem.kind == WRITES_FAILING) {
            let unexplained = Obstacle::Unacknowledged.clause(*node);
            problem.message = problem.message.replace(&unexplained, &cause.clause(*node));
        }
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
