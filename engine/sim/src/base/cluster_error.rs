//! The ways in which a sharded cluster fails its checks.

use crate::base::action::ActionError;
use raftwerk_wire::ids::GroupId;
use std::fmt;

/// Why a [`Cluster`](crate::ranges::Cluster) did not pass a check or reach a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterError {
    /// An invariant does not hold across groups.
    Violation(String),
    /// An invariant does not hold, and this group's replicas show why.
    InGroup(GroupId, String),
    /// The cluster made no progress. Holds the unmet condition.
    Stalled(String),
    /// Placement is blocked because a range has used all replica IDs that the simulator allows.
    OutOfReplicaIds,
    /// The cluster rejected an action that the check needs.
    Action(ActionError),
}

impl From<ActionError> for ClusterError {
    fn from(err: ActionError) -> Self {
        Self::Action(err)
    }
}

impl fmt::Display for ClusterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Violation(detail) | Self::InGroup(_, detail) | Self::Stalled(detail) => {
                f.write_str(detail)
            }
            Self::OutOfReplicaIds => f.write_str("a range has used all its ids"),
            Self::Action(err) => err.fmt(f),
        }
    }
}

impl std::error::Error for ClusterError {}

/// Lets `?` turn the error into the message that a UI or report shows.
impl From<ClusterError> for String {
    fn from(err: ClusterError) -> String {
        err.to_string()
    }
}
