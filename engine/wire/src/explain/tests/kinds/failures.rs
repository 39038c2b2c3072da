//! Sample events for rejected requests, ignored messages and fatal errors.

use super::id;
use raftwerk_core::trace::{IgnoreReason, Kind};
use raftwerk_core::{BadMembers, Fence, NodeId, Refusal, Term, Ticket};

/// One event for each rejection, ignored message and fatal error.
pub fn failure_kinds() -> Vec<Kind> {
    let hint = Some(NodeId(2));
    let mut kinds = Vec::new();

    // The reasons for rejecting a request. A failed read carries them here, although some apply
    // only to other requests.
    for reason in [
        Refusal::NotLeader {
            hint,
            term: Term(3),
        },
        Refusal::NotLeader {
            hint: None,
            term: Term(3),
        },
        Refusal::Overloaded,
        Refusal::TooLarge,
        Refusal::Transferring,
        Refusal::ChangePending,
        Refusal::Fenced,
        Refusal::UnknownMember,
        Refusal::Disabled,
        Refusal::LeaderLost,
        Refusal::TimedOut,
        Refusal::NotVoter,
        Refusal::NoTarget,
        Refusal::NotReady,
        Refusal::BadMembers(BadMembers::NoVoters),
        Refusal::BadMembers(BadMembers::TwoRoles(NodeId(4))),
        Refusal::BadMembers(BadMembers::Joint),
    ] {
        kinds.push(Kind::ReadFailed {
            ticket: Ticket(1),
            why: reason,
        });
    }

    // The reasons for ignoring a message. A lane is a replication session.
    for reason in [
        IgnoreReason::StaleTerm {
            theirs: Term(2),
            mine: Term(3),
        },
        IgnoreReason::StaleLane,
        IgnoreReason::WrongAddress,
        IgnoreReason::NotMember,
        IgnoreReason::TermJump {
            theirs: Term(1 << 40),
        },
        IgnoreReason::TooLate,
        IgnoreReason::BrokenPromise,
        IgnoreReason::Malformed,
        IgnoreReason::LogDiffers {
            theirs: id(3, 9),
            mine: id(3, 8),
        },
        IgnoreReason::MayNotCampaign,
        IgnoreReason::NoMembership,
    ] {
        kinds.push(Kind::Ignored {
            from: NodeId(4),
            reason,
        });
    }

    // The reasons for which a node halts.
    for reason in [
        Fence::Storage,
        Fence::TwoLeaders,
        Fence::Overflow,
        Fence::CommittedCut,
        Fence::Forgot,
    ] {
        kinds.push(Kind::Fenced { why: reason });
    }
    kinds
}
