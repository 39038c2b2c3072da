//! Problems whose sentence depends on its reader, or on what other nodes report.
//!
//! No code searches or edits a message. A problem without a known cause is shown as its node has
//! worded it.

use super::failing_writes::{self, Obstacle};
use super::{HealthProblem, Severity};
use crate::ids::NodeId;
use serde::{Deserialize, Serialize};

/// The facts of a problem.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Cause {
    /// A leader commits nothing.
    FailingWrites {
        /// The groups in which that happens. Empty if the cluster has no ranges.
        groups: Vec<String>,
        /// The voters that do not store its entries.
        obstacles: Vec<(NodeId, Obstacle)>,
    },
    /// A leader has a follower that lacks committed entries.
    LaggingFollower {
        /// The follower.
        node: NodeId,
        /// It is behind by more than this.
        seconds: u64,
        /// The groups in which it is behind.
        groups: Vec<String>,
    },
    /// A member has sent no statistics.
    NoResponse {
        /// That member.
        node: NodeId,
    },
    /// A cause from a newer release.
    #[serde(other)]
    Unknown,
}

impl Cause {
    /// A problem with this cause.
    #[must_use]
    pub fn problem(self, severity: Severity, kind: &str, remedy: &str) -> HealthProblem {
        let message = self.message().unwrap_or_default();
        HealthProblem {
            cause: Some(self),
            ..severity.problem(kind, &message, remedy)
        }
    }

    /// The `message` of its problem.
    pub(super) fn message(&self) -> Option<String> {
        self.describe(&|node| format!("node {node}"))
    }

    /// A sentence that names its nodes with `name`, or `None` if the cause is unknown.
    pub(super) fn describe(&self, name: &dyn Fn(NodeId) -> String) -> Option<String> {
        Some(match self {
            Cause::FailingWrites { groups, obstacles } => {
                failing_writes::describe(groups, obstacles, name)
            }
            Cause::LaggingFollower {
                node,
                seconds,
                groups,
            } => {
                let groups = groups.join(", ");
                format!(
                    "{} is over {seconds} seconds behind in {groups}",
                    name(*node)
                )
            }
            Cause::NoResponse { node } => format!("{} does not respond", name(*node)),
            Cause::Unknown => return None,
        })
    }
}
