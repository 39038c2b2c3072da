//! Classifies a failed attempt by whether it took effect and can be retried.

use super::Leadership;
use crate::request::{ReadError, WriteOutcome};
use raftwerk_core::Refusal;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;

/// How an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptOutcome {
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

impl AttemptOutcome {
    /// Classifies the core's rejection of a leader-only request.
    #[must_use]
    pub fn from_rejection(err: Refusal) -> AttemptOutcome {
        match err {
            Refusal::NotLeader { hint, term } => AttemptOutcome::NotLeader(Leadership {
                term: term.0,
                leader: hint.map(NodeId::of_main_replica),
            }),
            Refusal::LeaderLost | Refusal::Transferring => AttemptOutcome::NotExecuted,
            _ => AttemptOutcome::Rejected,
        }
    }

    /// Classifies a write. Returns `None` if it was applied.
    #[must_use]
    pub fn from_write(outcome: &WriteOutcome) -> Option<AttemptOutcome> {
        Some(match outcome {
            WriteOutcome::Applied(_) => return None,
            WriteOutcome::Rejected(err) => AttemptOutcome::from_rejection(*err),
            WriteOutcome::Corrupt
            | WriteOutcome::NoSpace
            | WriteOutcome::StaleMap
            | WriteOutcome::Unauthorized => AttemptOutcome::Rejected,
            WriteOutcome::Lost => AttemptOutcome::NotExecuted,
            WriteOutcome::Unknown => AttemptOutcome::Unknown,
        })
    }

    /// Classifies a failed read. `needs_leader` is false for a read that any replica can serve.
    #[must_use]
    pub fn from_read(err: ReadError, needs_leader: bool) -> AttemptOutcome {
        match err {
            // No quorum or leader responded to this replica in time. Another attempt may succeed.
            ReadError::Rejected(Refusal::TimedOut) if !needs_leader => AttemptOutcome::NotExecuted,
            ReadError::Rejected(err) => AttemptOutcome::from_rejection(err),
            ReadError::Starting => AttemptOutcome::Unready,
            ReadError::Unauthorized => AttemptOutcome::Rejected,
        }
    }

    /// Classifies a peer's error response.
    #[must_use]
    pub fn from_error_kind(kind: ErrorKind) -> AttemptOutcome {
        match kind {
            ErrorKind::NotLeader => AttemptOutcome::NotLeader(Leadership::default()),
            // Retrying would only hit the same bug.
            ErrorKind::Internal => AttemptOutcome::Rejected,
            _ if kind.is_retryable_at_next_leader() => AttemptOutcome::NotExecuted,
            _ if kind.may_have_executed() => AttemptOutcome::Unknown,
            _ if kind.is_transient() => AttemptOutcome::Unready,
            _ => AttemptOutcome::Rejected,
        }
    }
}
