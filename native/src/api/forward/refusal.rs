//! The words for each refusal of the core.

use crate::problem::ApiError;
use axum::http::StatusCode;
use raftwerk_core::{BadMembers, Refusal};

/// The API error for a refusal of the core.
pub fn error(why: Refusal) -> ApiError {
    match why {
        Refusal::NotLeader { .. } => ApiError::no_leader(),
        Refusal::Overloaded => ApiError::later(
            "overloaded",
            "this node has too many requests waiting. Nothing was done; try again shortly",
        ),
        Refusal::TooLarge => {
            let why = "the command is too large. Nothing was done";
            ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", why)
        }
        Refusal::Transferring => {
            let why = "leadership is being transferred. Nothing was done; try again shortly";
            ApiError::later("transferring", why)
        }
        Refusal::LeaderLost => {
            let why = "the leader changed during the request. Nothing was changed; try again";
            ApiError::later("leader_lost", why)
        }
        Refusal::TimedOut => {
            let why = "no majority of the voters answered in time. Nothing was changed; try again";
            ApiError::later("no_majority", why)
        }
        Refusal::Fenced => {
            let why = "this node has stopped because of an error. Nothing was done; ask another \
                       node";
            ApiError::later("fenced", why)
        }
        Refusal::ChangePending => {
            let why = "another membership change is in progress. Nothing was changed; try again \
                       later";
            ApiError::new(StatusCode::CONFLICT, "change_pending", why)
        }
        Refusal::NotVoter => {
            let why = "that node is not a voter, so it cannot lead. The leader has not changed";
            ApiError::bad("not_voter", why)
        }
        Refusal::NoTarget => {
            let why = "the leader has not heard from another voter lately, so none can take over. \
                       The leader has not changed; try again shortly";
            ApiError::later("no_target", why)
        }
        Refusal::Suspect => {
            let why = "the log of that node is damaged, so it cannot lead until it has recovered. \
                       The leader has not changed";
            ApiError::later("suspect", why)
        }
        Refusal::NotReady => {
            let why = "the leader was elected only just now, and cannot change the members yet. \
                       Nothing was changed; try again shortly";
            ApiError::later("not_ready", why)
        }
        Refusal::BadMembers(why) => ApiError::bad(
            "bad_members",
            match why {
                BadMembers::NoVoters => "there would be no voter left. Nothing was changed",
                BadMembers::TwoRoles(_) => {
                    "a node cannot be both a voter and a learner. Nothing was changed"
                }
                BadMembers::Joint => {
                    "only the leader itself can make a joint membership. Nothing was changed"
                }
            },
        ),
        Refusal::Disabled => ApiError::bad(
            "not_possible",
            "lease reads are disabled. Start every node with --lease-reads, or use another mode, \
             such as read=quorum",
        ),
        Refusal::UnknownMember => ApiError::bad(
            "not_possible",
            "the node named, or this node itself, is not a member of the cluster. Nothing was \
             changed",
        ),
    }
}
