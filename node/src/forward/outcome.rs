//! What the end of an attempt proves.

use super::Leadership;
use crate::{ReadRefusal, WriteOutcome};
use raftwerk_core::Refusal;
use raftwerk_wire::problem::ErrorKind;

/// How an attempt ended without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing was done: the replica does not lead, and has this belief.
    NotLeader(Leadership),
    /// Nothing was done, and the next leader may do it: the core refused the request or gave it up
    /// for good, or not a byte of it was sent.
    NotExecuted,
    /// Nothing was done, and the same node may do it soon.
    Unready,
    /// Another attempt would end in the same way.
    Refused,
    /// It may have been executed.
    Unknown,
}

impl Outcome {
    /// Of a request that only the leader serves.
    #[must_use]
    pub fn of_refusal(why: Refusal) -> Outcome {
        match why {
            Refusal::NotLeader { hint, term } => Outcome::NotLeader(Leadership {
                term: term.0,
                leader: hint.map(|node| node.0),
            }),
            Refusal::LeaderLost | Refusal::Transferring => Outcome::NotExecuted,
            _ => Outcome::Refused,
        }
    }

    /// Of a write; `None`: it has an answer.
    #[must_use]
    pub fn of_write(outcome: &WriteOutcome) -> Option<Outcome> {
        Some(match outcome {
            WriteOutcome::Applied(_) => return None,
            WriteOutcome::Refused(why) => Outcome::of_refusal(*why),
            WriteOutcome::Damaged | WriteOutcome::NoSpace | WriteOutcome::OldMap => {
                Outcome::Refused
            }
            WriteOutcome::TooOld(_) => Outcome::Unready,
            WriteOutcome::Lost => Outcome::NotExecuted,
            WriteOutcome::Unknown => Outcome::Unknown,
        })
    }

    /// Of a read, which only the leader serves or any replica.
    #[must_use]
    pub fn of_read(why: ReadRefusal, needs_leader: bool) -> Outcome {
        match why {
            ReadRefusal::Refused(Refusal::TimedOut) if !needs_leader => Outcome::NotExecuted,
            ReadRefusal::Refused(why) => Outcome::of_refusal(why),
            ReadRefusal::Starting => Outcome::Unready,
        }
    }

    /// Of an error that another node has reported.
    #[must_use]
    pub fn of_reported(kind: ErrorKind) -> Outcome {
        match kind {
            ErrorKind::NotLeader => Outcome::NotLeader(Leadership::default()),
            // A bug would only show again.
            ErrorKind::Internal => Outcome::Refused,
            _ if kind.is_for_next_leader() => Outcome::NotExecuted,
            _ if kind.may_have_executed() => Outcome::Unknown,
            _ if kind.is_transient() => Outcome::Unready,
            _ => Outcome::Refused,
        }
    }
}
