//! Reads: at the leader and through followers (thesis 6.4), and from a majority without the leader
//! (HotCloud 2017).

use super::{PROMOTE_EITHER_LEARNER, PROMOTE_S5, PROMOTE_S6};
use crate::explore::prelude::{ALL, LEADER_ELECTED, PreludeStep};
use crate::explore::scope::{Order, Scope};
use crate::explore::world::Budgets;
use raftwerk_core::ReadPath;

pub(super) fn scopes() -> Vec<Scope> {
    vec![
        read_index(),
        two_reads(),
        read_index_far(),
        quorum_read(),
        two_quorum_reads(),
        quorum_read_change(),
    ]
}

/// A deposed leader must not confirm a read.
fn read_index() -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            election_timeouts: 1,
            reads: 1,
            ..Budgets::default()
        },
        ..Scope::new("read-index", "a read anywhere while leadership changes")
    }
}

/// The response to an earlier read must not satisfy a later read.
fn two_reads() -> Scope {
    Scope {
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            reads: 2,
            proposals: 1,
            ..Budgets::default()
        },
        ..Scope::new("two-reads", "two reads and a write under one leader")
    }
}

/// ReadIndex without dropping any kind of message. To keep the search small, delivery is ordered.
fn read_index_far() -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 1,
            reads: 2,
            proposals: 1,
            reboots: 1,
            delays: 1,
            ..Budgets::default()
        },
        ..Scope::new(
            "read-index-far",
            "two reads, a write, a crash and a new leader, no messages left out",
        )
    }
}

/// A quorum read bypasses the leader. It asks a majority for their last log indexes, and uses the
/// highest as its read index. That index must cover everything that any leader has committed.
fn quorum_read() -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        read_paths: &[ReadPath::Quorum],
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 1,
            reads: 1,
            proposals: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..Scope::new(
            "quorum-read",
            "a read from a majority anywhere, a write, and a new leader",
        )
    }
}

/// Responses to an earlier quorum read round must not count toward a later one.
fn two_quorum_reads() -> Scope {
    Scope {
        prelude: LEADER_ELECTED,
        read_paths: &[ReadPath::Quorum],
        order: Order::Fifo,
        budgets: Budgets {
            reads: 2,
            proposals: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..Scope::new(
            "two-quorum-reads",
            "two reads from a majority, one after the other, and a write between them",
        )
    }
}

/// Shows why a quorum read must not use an uncommitted membership. S1 to S4 start as voters, and S5
/// and S6 as learners.
///
/// 1. S1 leads term 1 and promotes S5, but only S1 and S5 get that entry.
/// 2. S3 wins term 2, promotes S6 instead, and commits a write on S3, S4 and S6.
/// 3. All messages are lost, except those on their way to S1 and S3.
///
/// S1, S2 and S5 are a majority of S1's uncommitted membership, and none of them has the write. So a
/// read that asked only these three would be stale.
const COMPETING_PROMOTIONS: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::ChangeMembers {
        leader: 1,
        target_index: PROMOTE_S5,
    },
    PreludeStep::DeliverAmong(&[1, 5]),
    PreludeStep::DropAll,
    PreludeStep::Timeout(3),
    PreludeStep::DeliverVotesAmong(&[2, 3, 4]),
    PreludeStep::DeliverAmong(&[2, 3, 4]),
    PreludeStep::ChangeMembers {
        leader: 3,
        target_index: PROMOTE_S6,
    },
    PreludeStep::DeliverAmong(&[3, 4, 6]),
    PreludeStep::Propose(3),
    PreludeStep::DeliverAmong(&[3, 4, 6]),
    PreludeStep::DropTo(&[2, 4, 5, 6]),
];

/// A quorum read must not use the newest membership in a log until that membership is committed.
fn quorum_read_change() -> Scope {
    Scope {
        nodes: 6,
        voters: 4,
        learners: 2,
        target_memberships: PROMOTE_EITHER_LEARNER,
        max_term: 2,
        prelude: COMPETING_PROMOTIONS,
        read_paths: &[ReadPath::Quorum],
        order: Order::Fifo,
        budgets: Budgets {
            reads: 1,
            delays: 3,
            ..Budgets::default()
        },
        ..Scope::new(
            "quorum-read-change",
            "a read from a majority while two leaders promote different learners",
        )
    }
}
