//! What goes wrong within one Raft group, each with its cause: requests that wait or fail, lost
//! state, and elections without a winner. All IDs are node IDs.

use crate::base::text::t;
use crate::model::narration::{failed_election_text, failure_text, obstacle_text};
use raftwerk_sim::{FailedElection, LossCause, Obstacle};
use raftwerk_wire::view::OperationView;

#[derive(Clone)]
pub enum Surprise {
    Waits(OperationView, Cause),
    /// The operation has the node that the client tries next.
    Retried(OperationView, Cause),
    GivenUp(OperationView, Cause),
    /// The write with this label, whose client has given up, is committed.
    CommittedLate(String),
    /// A change to the ranges needs this group, which has no majority.
    ChangeWaits,
    Deleted {
        node: u64,
        label: String,
        cause: LossCause,
    },
    Forgot {
        node: u64,
        term: u64,
        vote: Option<u64>,
    },
    NoWinner(u64, FailedElection),
    /// A leader has not heard from a majority.
    Resigned(u64),
}

/// Why a request is not served.
#[derive(Clone, Copy, PartialEq)]
pub enum Cause {
    At(u64, Obstacle),
    /// The node's replica has moved away, or has not started yet.
    NoReplica(u64),
    NoMajority,
    /// The key belongs to another group.
    Moved,
}

impl Cause {
    fn text(self, group: &str, operation: &OperationView) -> String {
        match self {
            Cause::At(_, Obstacle::KeyMoving) => t!("ranges.cause-sealed", group),
            Cause::At(node, obstacle) => failure_text((node, obstacle), operation.mode.is_some()),
            Cause::NoReplica(node) => t!("ranges.cause-no-replica", node, group),
            Cause::NoMajority if operation.mode.is_some() => t!("ranges.cause-unconfirmed", group),
            Cause::NoMajority => t!("ranges.cause-no-majority", group),
            Cause::Moved => t!("ranges.cause-moved", group),
        }
    }
}

/// "x=1", or "the read of x".
pub fn request_name(operation: &OperationView) -> String {
    match operation.mode {
        Some(_) => t!("ranges.read-of", key = operation.label),
        None => operation.label.clone(),
    }
}

fn is_unknown(operation: &OperationView) -> bool {
    operation.outcome.as_deref() == Some("unknown") && operation.mode.is_none()
}

impl Surprise {
    pub fn text(&self, group: &str) -> String {
        match self {
            Surprise::Waits(op, cause)
            | Surprise::Retried(op, cause)
            | Surprise::GivenUp(op, cause) => {
                let request = request_name(op);
                let cause = match (self, *cause) {
                    (Surprise::Waits(..), Cause::At(node, obstacle)) => {
                        obstacle_text(node, obstacle, op.mode.is_some())
                    }
                    _ => cause.text(group, op),
                };
                match self {
                    Surprise::Waits(..) => t!("ranges.waits", request, group, cause),
                    Surprise::Retried(..) => t!("ranges.retries", request, node = op.node, cause),
                    _ if is_unknown(op) => t!("ranges.unacknowledged", request, cause),
                    _ => t!("ranges.gives-up", request, cause),
                }
            }
            Surprise::CommittedLate(label) => t!("ranges.committed-late", group, label),
            Surprise::ChangeWaits => t!("ranges.change-waits", group),
            Surprise::Deleted { node, label, cause } => match cause {
                LossCause::Conflict | LossCause::Snapshot => {
                    t!("ranges.overwritten", node, label, group)
                }
                LossCause::Unsynced | LossCause::Disk => {
                    t!("ranges.lost-entry", node, label, group)
                }
            },
            Surprise::Forgot { node, term, vote } if *vote == Some(*node) => {
                t!("ranges.lost-own-vote", node, term, group)
            }
            Surprise::Forgot {
                node,
                term,
                vote: Some(vote),
            } => t!("ranges.lost-vote", node, vote, term, group),
            Surprise::Forgot {
                node,
                term,
                vote: None,
            } => t!("ranges.lost-term", node, term, group),
            Surprise::NoWinner(node, election) => t!(
                "ranges.no-winner",
                group,
                details = failed_election_text(*node, election)
            ),
            Surprise::Resigned(node) => t!("ranges.resigns", node, group),
        }
    }

    /// The answer to "Why?", and the rule of Figure 2 behind it.
    pub fn explanation(&self) -> (&'static str, Option<&'static str>) {
        match self {
            Surprise::GivenUp(op, _) if is_unknown(op) => (t!("ranges.why-unknown"), None),
            Surprise::Waits(op, cause)
            | Surprise::Retried(op, cause)
            | Surprise::GivenUp(op, cause) => match cause {
                Cause::Moved | Cause::At(_, Obstacle::KeyMoving) => {
                    (t!("ranges.why-migration"), None)
                }
                Cause::NoMajority | Cause::At(_, Obstacle::NoMajority { .. }) => match op.mode {
                    Some(_) => (t!("ranges.why-read"), None),
                    None => (t!("ranges.why-majority"), Some("Leaders 4")),
                },
                _ => (t!("ranges.why-retry"), None),
            },
            Surprise::CommittedLate(_) => (t!("ranges.why-unknown"), Some("Leaders 4")),
            Surprise::ChangeWaits => (t!("ranges.why-map"), None),
            Surprise::Deleted {
                cause: LossCause::Conflict | LossCause::Snapshot,
                ..
            } => (t!("ranges.why-overwritten"), Some("AppendEntries 3")),
            Surprise::Deleted { .. } | Surprise::Forgot { .. } => {
                (t!("ranges.why-unsynced"), Some("Persistent state"))
            }
            Surprise::NoWinner(..) => (t!("ranges.why-election"), Some("Candidates 4")),
            Surprise::Resigned(_) => (t!("ranges.why-resign"), None),
        }
    }
}

#[cfg(test)]
mod tests;
