//! The reasons for which a history cannot be changed.

use super::{MAX_BRANCHES, MAX_POSITION};
use crate::base::action::ActionError;
use crate::base::text::t;
use crate::history::recording::{MAX_ANNOTATION_CHARS, MAX_ANNOTATIONS};
use std::fmt;

/// Why an action, branch or annotation cannot be added to a [`History`](super::History).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryError {
    /// The simulation rejected the action.
    Action(ActionError),
    /// The run has reached its event limit.
    RunFull,
    /// The branch limit has been reached, and no branch can be evicted.
    TooManyBranches,
    /// The annotation is longer than [`MAX_ANNOTATION_CHARS`].
    AnnotationTooLong,
    /// The run has reached its limit of annotations.
    TooManyAnnotations,
}

impl From<ActionError> for HistoryError {
    fn from(err: ActionError) -> Self {
        Self::Action(err)
    }
}

impl fmt::Display for HistoryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Action(err) => err.fmt(f),
            Self::RunFull => f.write_str(&t!("error.run_full", MAX_POSITION)),
            Self::TooManyBranches => f.write_str(&t!("error.too_many_branches", MAX_BRANCHES)),
            Self::AnnotationTooLong => {
                let limit = MAX_ANNOTATION_CHARS;
                write!(f, "A remark has at most {limit} characters.")
            }
            Self::TooManyAnnotations => {
                let limit = MAX_ANNOTATIONS;
                write!(f, "A run has at most {limit} remarks.")
            }
        }
    }
}

impl std::error::Error for HistoryError {}

/// Lets `?` turn the error into the message that a UI or report shows.
impl From<HistoryError> for String {
    fn from(err: HistoryError) -> String {
        err.to_string()
    }
}
