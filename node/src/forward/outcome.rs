//! Classifies a failed attempt by whether it took effect and can be retried.

use super::Leadership;
use crate::{ReadError, WriteOutcome};
use raftwerk_core::Refusal;
use raftwerk_wire::problem::ErrorKind;

/// How an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// No effect: the replica is not the leader. Includes its leader hint.
    NotLeader(Leadership),
    /// No effect, and the next leader may succeed: the core rejected or dropped the request, or it
    /// was never sent.
    NotExecuted,
    /// No effect, and the same node may succeed soon.
    Unready,
    /// A retry would fail in the same way.
    Rejected,
    /// It may have been executed.
    Unknown,
}

impl Outcome {
    /// Classifies the core's rejection of a leader-only request.
    #[must_use]
    pub fn of_rejection(err: Refusal) -> Outcome {
        match err {
            Refusal::NotLeader { hint, term } => Outcome::NotLeader(Leadership {
                term: term.0,
                leader: hint.map(|node| node.0),
            }),
            Refusal::LeaderLost | Refusal::Transferring => Outcome::NotExecuted,
            _ => Outcome::Rejected,
        }
    }

    /// Classifies a write. Returns `None` if it was applied.
    #[must_use]
    pub fn of_write(outcome: &WriteOutcome) -> Option<Outcome> {
        Some(match outcome {
            WriteOutcome::Applied(_) => return None,
            WriteOutcome::Refused(err) => Outcome::of_rejection(*err),
            WriteOutcome::Damaged
            | WriteOutcome::NoSpace
            | WriteOutcome::OldMap
            | WriteOutcome::Unauthorized => Outcome::Rejected,
            WriteOutcome::TooOld(_) => Outcome::Unready,
            WriteOutcome::Lost => Outcome::NotExecuted,
            WriteOutcome::Unknown => Outcome::Unknown,
        })
    }

    /// Classifies a failed read.
    #[must_use]
    pub fn of_read(err: ReadError, needs_leader: bool) -> Outcome {
        match err {
            ReadError::Refused(Refusal::TimedOut) if !needs_leader => Outcome::NotExecuted,
            ReadError::Refused(err) => Outcome::of_rejection(err),
            ReadError::Starting => Outcome::Unready,
            ReadError::Unauthorized => Outcome::Rejected,
        }
    }

    /// Classifies a peer's error response.
    #[must_use]
    pub fn of_reported(kind: ErrorKind) -> Outcome {
        match kind {
            ErrorKind::NotLeader => Outcome::NotLeader(Leadership::default()),
            // Retrying would only hit the same bug.
            ErrorKind::Internal => Outcome::Rejected,
            _ if kind.is_for_next_leader() => Outcome::NotExecuted,
            _ if kind.may_have_executed() => Outcome::Unknown,
            _ if kind.is_transient() => Outcome::Unready,
            _ => Outcome::Rejected,
        }
    }
}
