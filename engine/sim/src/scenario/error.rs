//! Errors in parsing and running a scenario. The messages are written for the scenario's author.

use crate::history::HistoryError;
use std::fmt;

/// Why a scenario, or one of its commands or expressions, cannot be parsed or run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScenarioError {
    /// A command, expression or caption is malformed. The message shows the expected syntax.
    Syntax(String),
    /// The file is not a valid scenario.
    InvalidFile(String),
    /// An expression has a type error, or refers to something that the world does not have.
    Evaluation(String),
    /// The run does not behave as the scenario says, such as when an expectation fails.
    Diverged(String),
    /// An error in the step with this one-based number.
    InStep(usize, Box<ScenarioError>),
    /// The lesson offers no fork with the requested name.
    NoSuchFork,
    /// The history cannot start the fork's branch.
    History(HistoryError),
}

pub(super) fn syntax_error(message: impl Into<String>) -> ScenarioError {
    ScenarioError::Syntax(message.into())
}

pub(super) fn evaluation_error(message: impl Into<String>) -> ScenarioError {
    ScenarioError::Evaluation(message.into())
}

impl ScenarioError {
    /// Prefixes a syntax error with the text that was being parsed.
    pub(super) fn while_parsing(self, text: &str) -> Self {
        syntax_error(format!("{text:?}: {self}"))
    }
}

impl From<HistoryError> for ScenarioError {
    fn from(err: HistoryError) -> Self {
        Self::History(err)
    }
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Syntax(message)
            | Self::InvalidFile(message)
            | Self::Evaluation(message)
            | Self::Diverged(message) => f.write_str(message),
            Self::InStep(step, err) => write!(f, "step {step}: {err}"),
            Self::NoSuchFork => f.write_str("the story has no branch of that name"),
            Self::History(err) => err.fmt(f),
        }
    }
}

impl std::error::Error for ScenarioError {}

/// Lets `?` turn the error into the message that a UI or report shows.
impl From<ScenarioError> for String {
    fn from(err: ScenarioError) -> String {
        err.to_string()
    }
}
