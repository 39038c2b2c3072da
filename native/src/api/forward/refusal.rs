//! The words for each refusal of the core.

use crate::problem::Trouble;
use axum::http::StatusCode;
use raftwerk_core::{BadMembers, Refusal};

/// The API error for a refusal of the core.
pub fn trouble(why: Refusal) -> Trouble {
    match why {
        Refusal::NotLeader { .. } => Trouble::no_leader(),
        Refusal::Overloaded => Trouble::later(
            "overloaded",
            "this node has too many requests waiting. Nothing was done; try again shortly",
        ),
        Refusal::TooLarge => {
            let why = "the command is too large. Nothing was done";
            Trouble::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", why)
        }
        Refusal::Transferring => {
            let why = "leadership is being transferred. Nothing was done; try again shortly";
            Trouble::later("transferring", why)
        }
        Refusal::LeaderLost => {
            let why = "the leader changed during the request. Nothing was changed; try again";
            Trouble::later("leader_lost", why)
        }
        Refusal::TimedOut => {
            let why = "no majority of the voters answered in time. Nothing was changed; try again";
            Trouble::later("no_majority", why)
        }
        Refusal::Fenced => {
            let why = "this node has stopped because of an error. Nothing was done; ask another \
                       node";
            Trouble::later("fenced", why)
        }
        Refusal::ChangePending => {
            let why = "another membership change is in progress. Nothing was changed; try again \
                       later";
            Trouble::new(StatusCode::CONFLICT, "change_pending", why)
        }
        Refusal::NotVoter => {
            let why = "that node is not a voter, so it cannot lead. The leader has not changed";
            Trouble::bad("not_voter", why)
        }
        Refusal::NoTarget => {
            let why = "the leader has not heard from another voter lately, so none can take over. \
                       The leader has not changed; try again shortly";
            Trouble::later("no_target", why)
        }
        Refusal::Suspect => {
            let why = "the log of that node is damaged, so it cannot lead until it has recovered. \
                       The leader has not changed";
            Trouble::later("suspect", why)
        }
        Refusal::NotReady => {
            let why = "the leader was elected only just now, and cannot change the members yet. \
                       Nothing was changed; try again shortly";
            Trouble::later("not_ready", why)
        }
        Refusal::BadMembers(why) => Trouble::bad(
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
        Refusal::Disabled => Trouble::bad(
            "not_possible",
            "lease reads are disabled. Start every node with --lease-reads, or use another mode, \
             such as read=quorum",
        ),
        Refusal::UnknownMember => Trouble::bad(
            "not_possible",
            "the node named, or this node itself, is not a member of the cluster. Nothing was \
             changed",
        ),
    }
}
