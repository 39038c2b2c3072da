//! Sample membership, leadership transfer and autopilot events.

use super::id;
use raftwerk_core::autopilot::{Decision, Reason};
use raftwerk_core::trace::{Kind, Step, TransferReason};
use raftwerk_core::{Abort, Index, Members, NodeId, Span, Ticket};

/// One event for each reason to start or abort a leadership transfer.
pub fn transfer_kinds() -> Vec<Kind> {
    let to = NodeId(5);
    let mut kinds = vec![Kind::SentTimeoutNow { to, last: id(4, 9) }];
    for reason in [
        TransferReason::Asked,
        TransferReason::DiskStalled,
        TransferReason::Removed,
    ] {
        kinds.push(Kind::TransferStarted {
            to,
            why: reason,
            matched: Index(7),
            last: Index(9),
        });
    }
    for reason in [Abort::TimeLimit, Abort::TargetGone, Abort::LeadershipLost] {
        kinds.push(Kind::TransferAborted { to, why: reason });
    }
    kinds
}

/// One event for each step and outcome of a membership change.
pub fn membership_kinds() -> Vec<Kind> {
    let peer = NodeId(4);
    let mut kinds = vec![
        Kind::LearnerCaughtUp {
            peer,
            round: 2,
            took: Span(40_000),
        },
        Kind::ChangeAborted {
            why: Abort::NotCaughtUp(peer),
        },
        Kind::ChangeAborted {
            why: Abort::CalledOff(peer),
        },
        Kind::MembershipCommitted { id: id(4, 9) },
        // A removed node requests a vote, so the leader replicates the removal to that node.
        Kind::MetOutsider { peer },
        // The leader stops doing so, whether or not the node has learned of its removal (`told`).
        Kind::Parted { peer, told: true },
        Kind::Parted { peer, told: false },
    ];
    kinds.extend(decisions());
    for (ticket, new_voters) in [(Some(Ticket(1)), vec![]), (None, vec![peer])] {
        kinds.push(Kind::ChangeStarted {
            ticket,
            target: Members::of_voters([NodeId(1), peer]),
            new_voters,
        });
    }
    for step in [Step::Learners, Step::Direct, Step::Joint, Step::Leave] {
        kinds.push(Kind::AppendedMembership { id: id(4, 9), step });
    }
    kinds
}

/// One event for each autopilot rule. `silent` is how long a node has been unreachable, and
/// `steady` is how long a learner has kept up with the leader.
fn decisions() -> Vec<Kind> {
    let learner = NodeId(4);
    let dead = NodeId(2);
    let span = Span(31_000_000);
    let voters = 4;
    let wanted = 3;
    let silent = span;
    let steady = span;
    let reasons = [
        Reason::Shrink {
            voter: dead,
            dead: Some(silent),
            voters,
            wanted,
        },
        Reason::Shrink {
            voter: dead,
            dead: None,
            voters,
            wanted,
        },
        Reason::Replace {
            dead,
            silent,
            spare: learner,
            steady,
        },
        Reason::Promote {
            learner,
            steady,
            voters,
            wanted,
        },
        Reason::Forget { learner, silent },
    ];
    let target = Members::of_voters([NodeId(1), learner]);
    let decision = |reason| Kind::Decided {
        decision: Decision {
            target: target.clone(),
            reason,
        },
    };
    reasons.map(decision).to_vec()
}
