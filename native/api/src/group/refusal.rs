//! The words for each refusal of the core.

use raftwerk_core::{BadMembers, Refusal};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;

/// The API error for a refusal of the core.
pub fn error(why: Refusal) -> ApiError {
    match why {
        Refusal::NotLeader { .. } => ApiError::no_leader(),
        Refusal::Overloaded => ApiError::new(
            ErrorKind::Overloaded,
            "this node's request queue is full. Nothing was done; try again shortly",
        ),
        Refusal::TooLarge => {
            let why = "the command is too large. Nothing was done";
            ApiError::new(ErrorKind::TooLarge, why)
        }
        Refusal::Transferring => {
            let why = "leadership is being transferred. Nothing was done; try again shortly";
            ApiError::new(ErrorKind::Transferring, why)
        }
        Refusal::LeaderLost => {
            let why = "the leader changed during the request. Nothing was changed; try again";
            ApiError::new(ErrorKind::LeaderLost, why)
        }
        Refusal::TimedOut => {
            let why = "timed out waiting for a quorum. Nothing was changed; try again";
            ApiError::new(ErrorKind::NoMajority, why)
        }
        Refusal::Fenced => {
            let why = "this node has stopped because of an error. Nothing was done; try another \
                       node";
            ApiError::new(ErrorKind::Fenced, why)
        }
        Refusal::ChangePending => {
            let why = "another membership change is in progress. Nothing was changed; try again \
                       later";
            ApiError::new(ErrorKind::ChangePending, why)
        }
        Refusal::NotVoter => {
            let why = "that node is not a voter, so it cannot lead. The leader has not changed";
            ApiError::new(ErrorKind::NotVoter, why)
        }
        Refusal::NoTarget => {
            let why = "no other voter has responded recently. The leader has not changed; try \
                       again shortly";
            ApiError::new(ErrorKind::NoTarget, why)
        }
        Refusal::Suspect => {
            let why = "the target's log is damaged, so it cannot lead until it has recovered. The \
                       leader has not changed";
            ApiError::new(ErrorKind::Suspect, why)
        }
        Refusal::NotReady => {
            let why = "the leader was just elected and cannot change the membership yet. Nothing \
                       was changed; try again shortly";
            ApiError::new(ErrorKind::NotReady, why)
        }
        Refusal::BadMembers(why) => ApiError::new(
            ErrorKind::BadMembers,
            match why {
                BadMembers::NoVoters => "there would be no voter left. Nothing was changed",
                BadMembers::TwoRoles(_) => {
                    "a node cannot be both a voter and a learner. Nothing was changed"
                }
                BadMembers::Joint => {
                    "only the leader can enter joint consensus. Nothing was changed"
                }
            },
        ),
        Refusal::Disabled => ApiError::new(
            ErrorKind::Inapplicable,
            "lease reads are disabled. Start every node with --lease-reads, or use another mode, \
             such as read=quorum",
        ),
        Refusal::UnknownMember => ApiError::new(
            ErrorKind::Inapplicable,
            "the specified node is not a member of the cluster. Nothing was changed",
        ),
    }
}
