//! The two ways to fail a check: breaking a rule of Raft, and not following the protocol.

use crate::Rule;
use serde::Serialize;

/// Why a run failed.
#[derive(Clone, Debug)]
pub enum Failure {
    /// The program broke a rule.
    Rule(Violation),
    /// The program could not be checked.
    Program(ProgramError),
}

/// A broken rule.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The rule.
    pub rule: Rule,
    /// The expected and the actual behavior.
    pub detail: String,
    /// Whether something failed to happen in time, so that no single step is to blame.
    pub liveness: bool,
    /// The number of the step that is to blame, if it is not the last one.
    pub cause: Option<usize>,
    /// The URL query of a lesson that fits the evidence better than the rule's own.
    pub lesson: Option<&'static str>,
}

/// The likely cause of a violation, and the URL query of the lesson about it.
#[derive(Clone)]
pub struct Advice {
    pub text: String,
    pub lesson: &'static str,
}

/// A problem with the program that is unrelated to Raft.
#[derive(Clone, Debug)]
pub struct ProgramError {
    /// The category, for scripts.
    pub kind: ErrorKind,
    /// What happened and how to fix it.
    pub detail: String,
}

/// The categories of [`ProgramError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorKind {
    /// The command cannot be started.
    Start,
    /// A process exited or closed its output.
    Exit,
    /// A step did not end in time.
    Hang,
    /// The output stayed in the program's buffer.
    Unflushed,
    /// The output is invalid.
    Protocol,
    /// The output exceeds a limit.
    Flood,
    /// The user stopped the check.
    Interrupted,
}

impl ErrorKind {
    pub(crate) fn error(self, detail: impl Into<String>) -> ProgramError {
        ProgramError {
            kind: self,
            detail: detail.into(),
        }
    }
}

impl From<ProgramError> for Failure {
    fn from(error: ProgramError) -> Failure {
        Failure::Program(error)
    }
}

impl Failure {
    /// The broken rule, unless this is a program error.
    #[must_use]
    pub fn rule(&self) -> Option<Rule> {
        match self {
            Failure::Rule(violation) => Some(violation.rule),
            Failure::Program(_) => None,
        }
    }

    /// The category, if this is a program error.
    #[must_use]
    pub fn error_kind(&self) -> Option<ErrorKind> {
        match self {
            Failure::Rule(_) => None,
            Failure::Program(error) => Some(error.kind),
        }
    }

    /// What the program did. It may quote the program's output.
    #[must_use]
    pub fn detail(&self) -> &str {
        match self {
            Failure::Rule(violation) => &violation.detail,
            Failure::Program(error) => &error.detail,
        }
    }

    /// Adds a likely cause to a violation.
    pub(crate) fn with_advice(mut self, advice: Option<Advice>) -> Failure {
        if let (Failure::Rule(violation), Some(advice)) = (&mut self, advice) {
            violation.detail = format!("{}\n{}", violation.detail, advice.text);
            violation.lesson = Some(advice.lesson);
        }
        self
    }

    pub(crate) fn is_liveness(&self) -> bool {
        matches!(self, Failure::Rule(violation) if violation.liveness)
    }

    /// Whether a single step causes the failure, and replaying it is cheap.
    pub(crate) fn is_shrinkable(&self) -> bool {
        match self {
            Failure::Rule(violation) => !violation.liveness,
            Failure::Program(error) => error.kind == ErrorKind::Exit,
        }
    }

    /// Whether both break the same rule or are the same kind of program error.
    pub(crate) fn is_same_kind(&self, other: &Failure) -> bool {
        (self.rule(), self.error_kind()) == (other.rule(), other.error_kind())
    }
}
