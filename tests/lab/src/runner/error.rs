//! The error that ends a run.

use raftwerk_sim::ActionError;
use raftwerk_sim::ranges::ClusterError;
use raftwerk_sim::scenario::ScenarioError;
use raftwerk_wire::ids::GroupId;

/// A failed check, an impossible action or a panic. Its message describes what was observed.
///
/// The shrinker tells failures apart by the words before the message's first colon, so put details
/// such as keys and states after it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CheckError {
    message: String,
    pub(super) group: Option<GroupId>,
}

impl CheckError {
    /// A failure that a recording of this group explains.
    pub(crate) fn in_group(group: GroupId, message: String) -> CheckError {
        let group = Some(group);
        CheckError { message, group }
    }
}

impl From<String> for CheckError {
    fn from(message: String) -> CheckError {
        CheckError {
            message,
            group: None,
        }
    }
}

impl From<&str> for CheckError {
    fn from(message: &str) -> CheckError {
        message.to_string().into()
    }
}

impl From<ActionError> for CheckError {
    fn from(err: ActionError) -> CheckError {
        err.to_string().into()
    }
}

impl From<ClusterError> for CheckError {
    fn from(err: ClusterError) -> CheckError {
        match err {
            ClusterError::InGroup(group, message) => CheckError::in_group(group, message),
            err => err.to_string().into(),
        }
    }
}

impl From<ScenarioError> for CheckError {
    fn from(err: ScenarioError) -> CheckError {
        err.to_string().into()
    }
}
