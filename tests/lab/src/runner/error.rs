//! The error that ends a run.

use raftwerk_sim::ActionError;
use raftwerk_sim::ranges::ClusterError;
use raftwerk_sim::scenario::ScenarioError;

/// A failed check, an impossible action or a panic. Its message describes what was observed.
///
/// The shrinker tells failures apart by the words before the message's first colon, so put details
/// such as keys and states after it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CheckError(String);

impl From<String> for CheckError {
    fn from(message: String) -> CheckError {
        CheckError(message)
    }
}

impl From<&str> for CheckError {
    fn from(message: &str) -> CheckError {
        CheckError(message.to_string())
    }
}

impl From<ActionError> for CheckError {
    fn from(err: ActionError) -> CheckError {
        CheckError(err.to_string())
    }
}

impl From<ClusterError> for CheckError {
    fn from(err: ClusterError) -> CheckError {
        CheckError(err.to_string())
    }
}

impl From<ScenarioError> for CheckError {
    fn from(err: ScenarioError) -> CheckError {
        CheckError(err.to_string())
    }
}
