//! How long each node has been answering or silent, so that placement does not follow every blip.

use raftwerk_core::{Span, Time};
use serde::{Deserialize, Serialize};

/// Node liveness. A responsive node is `alive`, and becomes `steady` once it can be assigned replicas.
/// An unresponsive node is `silent`, and becomes `dead` once it is due for replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// Responsive for long enough to be assigned replicas.
    Steady,
    /// Responsive.
    Alive,
    /// Unresponsive.
    Silent,
    /// Unresponsive for long enough to be replaced.
    Dead,
}

impl Health {
    /// Whether it answers.
    #[must_use]
    pub fn is_alive(self) -> bool {
        self <= Health::Alive
    }
}

/// The health of one node over time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealthTracker {
    stable_after: Span,
    dead_after: Span,
    answers: Option<bool>,
    since: Time,
}

impl HealthTracker {
    /// Before the first look.
    #[must_use]
    pub fn new(stable_after: Span, dead_after: Span) -> HealthTracker {
        HealthTracker {
            stable_after,
            dead_after,
            answers: None,
            since: Time(0),
        }
    }

    /// Notes whether the node answers now.
    pub fn look(&mut self, now: Time, answers: bool) -> Health {
        if self.answers.replace(answers) != Some(answers) {
            self.since = now;
        }
        match now.since(self.since) {
            span if answers && span >= self.stable_after => Health::Steady,
            _ if answers => Health::Alive,
            span if span >= self.dead_after => Health::Dead,
            _ => Health::Silent,
        }
    }
}
