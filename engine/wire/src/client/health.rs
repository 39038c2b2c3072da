//! The health model: one list of problems for `raftwerk status`, the console, the log and metrics.

mod cause;
pub mod failing_writes;
pub mod summary;

pub use cause::Cause;

use super::{MemberStatus, Status};
use crate::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The kind of problem that a node reports for a broken connection to another member.
pub const PEER_UNREACHABLE: &str = "peer_unreachable";
/// The kind for a connected member whose flags or log conflict with this node's.
pub const PEER_CONFLICT: &str = "peer_conflict";
/// The kind for an fsync that is overdue or has failed.
pub const DISK_STALLED: &str = "disk_stalled";
/// The kind for a disk that is slow, but still works.
pub const FSYNC_SLOW: &str = "fsync_slow";
/// The kind for a link that is slow, but still works.
pub const LINK_SLOW: &str = "link_slow";
/// The kind that a leader reports while it cannot commit.
pub const WRITES_FAILING: &str = "writes_failing";

/// The impact of a problem. `critical`: client requests fail. `degraded`: fault tolerance is reduced.
/// `warning`: action is needed soon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Client requests fail.
    Critical,
    /// Fault tolerance is reduced.
    Degraded,
    /// Does not fail `raftwerk status --check`.
    Warning,
}

/// A condition that needs an operator's attention.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HealthProblem {
    /// Impact on the cluster.
    pub severity: Severity,
    /// Stable identifier, such as `alarm_nospace` or `backup_failing`.
    pub kind: String,
    /// The affected node. Absent for a cluster-wide problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub node: Option<NodeId>,
    /// What is wrong.
    pub message: String,
    /// What to do. Empty if the message already says so.
    pub remedy: String,
    /// For `link_slow`, the node at the other end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub peer: Option<NodeId>,
    /// For `fsync_slow` and `link_slow`, the rounded measurement in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<u64>,
    /// For `quota_exceeded` and the console's problems of one range, that range or `main`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<String>,
    /// The facts behind `message`, from which `raftwerk status` and the console word their own.
    /// They may change in any release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    pub cause: Option<Cause>,
}

/// An active alarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ActiveAlarm {
    /// The node that raised it.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub node: NodeId,
    /// `NOSPACE` or `CORRUPT`.
    pub alarm: String,
}

/// Response to `GET` and `DELETE /v1/alarms`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AlarmList {
    /// The alarms that were active when the request arrived.
    pub alarms: Vec<ActiveAlarm>,
}

/// Response to `POST /v1/compact`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Compaction {
    /// The history of `main`, or of the selected range, before this revision has been discarded.
    pub compacted: u64,
    /// The same revision for each range, if none was selected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<super::RangeRevision>,
}

impl Severity {
    /// A cluster-wide problem with this severity.
    #[must_use]
    pub fn problem(self, kind: &str, message: &str, remedy: &str) -> HealthProblem {
        HealthProblem {
            severity: self,
            kind: kind.to_string(),
            node: None,
            message: message.to_string(),
            remedy: remedy.to_string(),
            peer: None,
            latency_ms: None,
            range: None,
            cause: None,
        }
    }
}

fn raised_by(node: Option<NodeId>) -> String {
    node.map_or(String::new(), |node| format!(" for node {node}"))
}

impl HealthProblem {
    /// The problems of a node whose event loop does not respond: that fact, and all `earlier`
    /// problems, because the node cannot report whether they are resolved.
    #[must_use]
    pub fn while_unresponsive(node: NodeId, earlier: &[HealthProblem]) -> Vec<HealthProblem> {
        let message = "its event loop does not respond";
        let stalled =
            Severity::Critical.problem("unresponsive", message, "Check its disk and CPU load.");
        let mut problems = [earlier, &[stalled.on(node)]].concat();
        problems.dedup();
        problems
    }

    /// The NOSPACE alarm, with the node that raised it if that is known.
    #[must_use]
    pub fn nospace_alarm(node: Option<NodeId>) -> HealthProblem {
        Severity::Critical.problem(
            "alarm_nospace",
            &format!("The NOSPACE alarm is active{}, so new data is rejected", raised_by(node)),
            "Find the largest folders with `raftwerk top`. Delete keys, run `raftwerk compact` (with --range for a range), then `raftwerk alarm disarm`.",
        )
    }

    /// The CORRUPT alarm, with the node that raised it if that is known.
    #[must_use]
    pub fn corrupt_alarm(node: Option<NodeId>) -> HealthProblem {
        Severity::Critical.problem(
            "alarm_corrupt",
            &format!(
                "The CORRUPT alarm is active{}, so writes are rejected",
                raised_by(node)
            ),
            "Replace any node with corrupt data, then run `raftwerk alarm disarm CORRUPT`.",
        )
    }

    /// A restore of `main` or a range that has begun but not finished.
    #[must_use]
    pub fn unfinished_restore(group: &str) -> HealthProblem {
        Severity::Critical.problem(
            "restore_unfinished",
            &format!("an unfinished restore blocks writes to {group}"),
            "If it was interrupted, run it again or run `raftwerk restore --abort`. To resume a \
             `range recover`, pass its saved file with --from.",
        )
    }

    /// Whether it comes from [`Status::peer_problem`], so that its cause may lie with another node.
    #[must_use]
    pub fn concerns_peer(&self) -> bool {
        [PEER_UNREACHABLE, PEER_CONFLICT].contains(&self.kind.as_str())
    }

    /// Attributes the problem to `main` or one range.
    #[must_use]
    pub fn in_range(mut self, name: &str) -> HealthProblem {
        self.range = Some(name.to_string());
        self
    }

    /// Attributes the problem to one node.
    #[must_use]
    pub fn on(mut self, node: NodeId) -> HealthProblem {
        self.node = Some(node);
        self
    }
}

impl fmt::Display for HealthProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.remedy.as_str() {
            "" => f.write_str(&self.message),
            remedy => write!(f, "{}. {remedy}", self.message),
        }
    }
}

impl Status {
    /// All of the node's problems, most severe first. Some are derived from status fields, such as
    /// `disk_full`.
    #[must_use]
    pub fn all_problems(&self) -> Vec<HealthProblem> {
        let local = self
            .node_problems()
            .into_iter()
            .map(|problem| problem.on(self.node));
        let mut problems = Vec::from_iter(local.chain(self.cluster_problems()));
        // If the node has sent a problem of the same kind, prefer it to the derived one.
        problems.retain(|derived| self.problems.iter().all(|sent| sent.kind != derived.kind));
        problems.extend_from_slice(&self.problems);
        problems.sort();
        problems
    }

    /// This node's problem with another member, if any. A broken link between two followers counts
    /// too, because any two voters may have to form the next quorum, and any two members may share
    /// a range.
    #[must_use]
    pub fn peer_problem(&self, member: &MemberStatus) -> Option<HealthProblem> {
        let is_participating = self.exclusion.is_none() && !self.removed;
        let id = member.id;
        let error = member.last_error.as_ref().filter(|_| is_participating)?;
        let problem = if member.connected {
            let message = format!("it has a conflict with node {id}: {error}");
            Severity::Degraded.problem(PEER_CONFLICT, &message, "Check the logs of both nodes.")
        } else {
            let message = format!("it cannot reach node {id}: {error}");
            let remedy = "Check that node, and the network between the two.";
            Severity::Degraded.problem(PEER_UNREACHABLE, &message, remedy)
        };
        Some(problem.on(self.node))
    }

    /// Derives this node's problems from its status fields.
    fn node_problems(&self) -> Vec<HealthProblem> {
        use Severity::{Critical, Degraded, Warning};
        let mut problems = Vec::new();
        if let Some(reason) = &self.exclusion {
            problems.push(Degraded.problem("not_participating", reason, ""));
        } else if self.removed {
            problems.push(Degraded.problem("not_participating", "it was removed", "Stop it."));
        }
        if self.disk_full {
            let severity = if self.leader == Some(self.node) {
                Critical
            } else {
                Degraded
            };
            let message = "its disk is full, so it rejects writes as leader";
            problems.push(severity.problem("disk_full", message, "Free disk space."));
        }
        if self.memory_full {
            let message = "its memory is full, so the cluster rejects new data";
            let remedy = "Delete keys and run `raftwerk compact`, or add memory.";
            problems.push(Critical.problem("memory_full", message, remedy));
        }
        if self.disk_gone {
            let message = "its data directory was deleted or renamed";
            let remedy = "Put it back before the node stops, or replace the node.";
            problems.push(Degraded.problem("data_directory_missing", message, remedy));
        }
        if let Some(lost) = &self.suspect {
            let remedy = "Check its disk. It recovers the entries from the leader.";
            problems.push(Degraded.problem("log_damaged", &format!("suspect: {lost}"), remedy));
        }
        problems.extend(
            self.members
                .iter()
                .filter_map(|member| self.peer_problem(member)),
        );
        problems.extend(
            self.expiring
                .iter()
                .map(|reason| Warning.problem("certificate_expiring", reason, "")),
        );
        problems
    }

    fn cluster_problems(&self) -> Vec<HealthProblem> {
        use Severity::Critical;
        let mut problems = Vec::new();
        if self.leader.is_none() {
            let remedy = "Check that a majority of the voters is running and connected.";
            problems.push(Critical.problem("no_leader", "The cluster has no leader", remedy));
        }
        if !self.leaderless_ranges.is_empty() {
            let message = format!(
                "These ranges have no leader: {}",
                self.leaderless_ranges.join(", ")
            );
            problems.push(Critical.problem(
                "range_no_leader",
                &message,
                "See `raftwerk range list`.",
            ));
        }
        for advice in &self.range_advice {
            problems.push(Critical.problem("range_unavailable", &format!("The {advice}."), ""));
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unresponsive_node_keeps_earlier_problems() {
        let earlier = [HealthProblem::nospace_alarm(Some(NodeId(2)))];
        let problems = HealthProblem::while_unresponsive(NodeId(1), &earlier);
        assert_eq!(problems[..1], earlier);
        assert_eq!(
            (&*problems[1].kind, problems[1].severity),
            ("unresponsive", Severity::Critical)
        );
        assert_eq!(
            HealthProblem::while_unresponsive(NodeId(1), &problems),
            problems
        );
    }
}
