//! What the end of an attempt proves.

use super::Leadership;
use crate::{ReadError, WriteOutcome};
use raftwerk_core::Refusal;
use raftwerk_wire::problem::ErrorKind;

/// How an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing was done: the replica does not lead, and has this belief.
    NotLeader(Leadership),
    /// Nothing was done, and the next leader may succeed: the core rejected or discarded the request,
    /// or it was never sent.
    NotExecuted,
    /// Nothing was done, and the same node may do it soon.
    Unready,
    /// Another attempt would end in the same way.
    Rejected,
    /// It may have been executed.
    Unknown,
}

impl Outcome {
    /// Of a request that only the leader serves.
    #[must_use]
    pub fn of_rejection(why: Refusal) -> Outcome {
        match why {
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
            WriteOutcome::Refused(why) => Outcome::of_rejection(*why),
            WriteOutcome::Damaged
            | WriteOutcome::NoSpace
            | WriteOutcome::OldMap
            | WriteOutcome::Unauthorized => Outcome::Rejected,
            WriteOutcome::TooOld(_) => Outcome::Unready,
            WriteOutcome::Lost => Outcome::NotExecuted,
            WriteOutcome::Unknown => Outcome::Unknown,
        })
    }

    /// Of a read, which only the leader serves or any replica.
    #[must_use]
    pub fn of_read(why: ReadError, needs_leader: bool) -> Outcome {
        match why {
            ReadError::Refused(Refusal::TimedOut) if !needs_leader => Outcome::NotExecuted,
            ReadError::Refused(why) => Outcome::of_rejection(why),
            ReadError::Starting => Outcome::Unready,
            ReadError::Unauthorized => Outcome::Rejected,
        }
    }

    /// Of an error that another node has reported.
    #[must_use]
    pub fn of_reported(kind: ErrorKind) -> Outcome {
        match kind {
            ErrorKind::NotLeader => Outcome::NotLeader(Leadership::default()),
            // A bug would only show again.
            ErrorKind::Internal => Outcome::Rejected,
            _ if kind.is_for_next_leader() => Outcome::NotExecuted,
            _ if kind.may_have_executed() => Outcome::Unknown,
            _ if kind.is_transient() => Outcome::Unready,
            _ => Outcome::Rejected,
        }
    }
}
