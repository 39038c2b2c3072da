//! Membership changes (paper 6; thesis 4).

use super::{PROMOTE_EITHER_LEARNER, PROMOTE_S5, empty_appends};
use crate::explore::prelude::{ALL, LEADER_ELECTED, PreludeStep};
use crate::explore::scope::{Order, Scope, Target};
use crate::explore::world::Budgets;
use raftwerk_core::ReadPath;

pub(super) fn scopes() -> Vec<Scope> {
    vec![
        single_server_change(),
        bug_of_2015(),
        lost_promotion(),
        leader_removed(),
        joint_change(),
        joint_read(),
        joint_quorum_read(),
    ]
}

/// For two voters and two learners: promote either learner.
const PROMOTE_THIRD_VOTER: &[Target] = &[
    Target {
        voters: &[1, 2, 3],
        learners: &[4],
    },
    Target {
        voters: &[1, 2, 4],
        learners: &[3],
    },
];

/// Consecutive leaders change the membership, starting from an even number of voters.
fn single_server_change() -> Scope {
    Scope {
        nodes: 4,
        voters: 2,
        learners: 2,
        target_memberships: PROMOTE_THIRD_VOTER,
        max_term: 3,
        prelude: LEADER_ELECTED,
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 2,
            membership_changes: 2,
            delays: 2,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new(
            "single-server-change",
            "two voters; each leader promotes a different learner",
        )
    }
}

/// Only S1 and S5 have the entry that promotes S5. S2 leads term 2, and S6 follows it.
const UNCOMMITTED_CHANGE: &[PreludeStep] = &[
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
    PreludeStep::Timeout(2),
    PreludeStep::DeliverVotesAmong(&[1, 2, 3, 4]),
    PreludeStep::DeliverAmong(&[2, 3, 6]),
    PreludeStep::DropAll,
];

/// The single-server change bug found in 2015: a leader may change the membership only after
/// committing an entry of its own term.
fn bug_of_2015() -> Scope {
    Scope {
        nodes: 6,
        voters: 4,
        learners: 2,
        target_memberships: PROMOTE_EITHER_LEARNER,
        max_term: 3,
        prelude: UNCOMMITTED_CHANGE,
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 1,
            membership_changes: 1,
            delays: 2,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new(
            "schedule-of-2015",
            "four voters; a change from term 1 is uncommitted when another node leads term 2",
        )
    }
}

/// The `target_index` for a scope that lists only one membership in its `target_memberships`.
const ONLY_TARGET: u8 = 0;

/// S1 to S3 start as voters, and S4 as a learner.
///
/// 1. S1 leads term 1 and appends S4's promotion, which reaches no other node.
/// 2. S3 wins term 2, and replicates its first entry only to S4.
/// 3. S1 campaigns and, by its own log, counts S4 as a voter. S4 rejects S1, because S4's log is newer.
const BLOCKING_LEARNER: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::ChangeMembers {
        leader: 1,
        target_index: ONLY_TARGET,
    },
    PreludeStep::DropAll,
    PreludeStep::Timeout(3),
    PreludeStep::DeliverVotesAmong(&[1, 2, 3]),
    PreludeStep::DeliverAmong(&[3, 4]),
    PreludeStep::DropAll,
    PreludeStep::Timeout(1),
    PreludeStep::DeliverVotesAmong(&[1, 4]),
];

/// A learner that has rejected a candidate in this way may campaign itself, because it may be the only
/// node whose log can win. That must be safe while the other nodes campaign or lead too.
fn lost_promotion() -> Scope {
    Scope {
        nodes: 4,
        voters: 3,
        learners: 1,
        target_memberships: &[Target {
            voters: &[1, 2, 3, 4],
            learners: &[],
        }],
        max_term: 5,
        prelude: BLOCKING_LEARNER,
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 2,
            proposals: 1,
            delays: 2,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new(
            "lost-promotion",
            "three voters; a learner whose promotion was lost blocks an election and campaigns",
        )
    }
}

/// A removed leader leads until its removal is committed, and does not count itself.
fn leader_removed() -> Scope {
    Scope {
        target_memberships: &[Target {
            voters: &[2, 3],
            learners: &[],
        }],
        max_term: 3,
        prelude: LEADER_ELECTED,
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 1,
            membership_changes: 1,
            proposals: 1,
            delays: 2,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new(
            "leader-removed",
            "three voters, the leader is removed, one election",
        )
    }
}

/// Two of three voters are replaced at once.
const REPLACE_TWO_VOTERS: &[Target] = &[Target {
    voters: &[1, 4, 5],
    learners: &[],
}];

/// Elections and commits need a majority of both voter sets (paper 6).
fn joint_change() -> Scope {
    Scope {
        budgets: Budgets {
            election_timeouts: 2,
            membership_changes: 1,
            delays: 2,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..replace_two_voters(
            "joint-change",
            "three voters, two of them replaced at once, two elections",
        )
    }
}

/// Only S1, S4 and S5 have the joint membership entry. S2 and S3 still use the old membership, under
/// which S2 has won term 2 with S3's vote.
const PARTLY_JOINT: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::ChangeMembers {
        leader: 1,
        target_index: ONLY_TARGET,
    },
    PreludeStep::DeliverAmong(&[1, 4, 5]),
    PreludeStep::DropAll,
    PreludeStep::Timeout(2),
    PreludeStep::DeliverAmong(&[2, 3]),
    PreludeStep::DropAll,
];

/// A read also needs a majority of both voter sets.
fn joint_read() -> Scope {
    Scope {
        prelude: PARTLY_JOINT,
        budgets: Budgets {
            reads: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..replace_two_voters(
            "joint-read",
            "a read while only the incoming voters have the joint entry, and the rest have another leader",
        )
    }
}

/// S1 has completed a joint change with S4 and S5, and committed a write with them. S2 and S3, the outgoing
/// voters, have the joint entry and nothing after it.
const OUTGOING_VOTERS_LAG: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::ChangeMembers {
        leader: 1,
        target_index: ONLY_TARGET,
    },
    PreludeStep::DeliverAmong(&[1, 2, 3]),
    PreludeStep::DeliverAmong(&[1, 4, 5]),
    PreludeStep::Propose(1),
    PreludeStep::DeliverAmong(&[1, 4, 5]),
    PreludeStep::DropTo(&[2, 3]),
];

/// Under joint consensus, a quorum read needs a majority of both voter sets.
fn joint_quorum_read() -> Scope {
    Scope {
        prelude: OUTGOING_VOTERS_LAG,
        read_paths: &[ReadPath::Quorum],
        budgets: Budgets {
            heartbeats: 1,
            reads: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..replace_two_voters(
            "joint-marks",
            "a quorum read while the outgoing voters do not know that joint consensus has ended",
        )
    }
}

/// Three voters and two learners; the learners replace two voters.
fn replace_two_voters(name: &'static str, about: &'static str) -> Scope {
    Scope {
        nodes: 5,
        learners: 2,
        target_memberships: REPLACE_TWO_VOTERS,
        max_term: 3,
        prelude: LEADER_ELECTED,
        order: Order::Fifo,
        ..Scope::new(name, about)
    }
}
