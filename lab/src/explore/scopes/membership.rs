//! Membership changes (paper 6; thesis 4; pitfalls M1 to M13).

use super::{A_FIFTH_VOTER, empty_appends};
use crate::explore::scope::{Order, Scope, Target};
use crate::explore::start::{ALL, LED, PreludeStep};
use crate::explore::world::Budgets;
use raftwerk_core::ReadPath;

pub(super) fn scopes() -> Vec<Scope> {
    vec![
        single_server_change(),
        schedule_of_2015(),
        lost_promotion(),
        leader_removed(),
        joint_change(),
        joint_read(),
        joint_marks(),
    ]
}

/// Two voters and two learners; one of the learners becomes a voter.
const A_THIRD_VOTER: &[Target] = &[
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
        targets: A_THIRD_VOTER,
        terms: 3,
        start: LED,
        order: Order::Fifo,
        budgets: Budgets {
            timeouts: 2,
            changes: 2,
            delays: 2,
            ..Budgets::default()
        },
        lost: empty_appends,
        ..Scope::new(
            "single-server-change",
            "two voters, each leader adds another third one",
        )
    }
}

/// Only S1 and S5 have the entry that promotes S5. S2 leads term 2, and S6 follows it.
const AN_OPEN_CHANGE: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::Between(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::Between(ALL),
    PreludeStep::Change(1, 0),
    PreludeStep::Between(&[1, 5]),
    PreludeStep::Lose,
    PreludeStep::Timeout(2),
    PreludeStep::VotesBetween(&[1, 2, 3, 4]),
    PreludeStep::Between(&[2, 3, 6]),
    PreludeStep::Lose,
];

/// The single-server change bug found in 2015: a leader may change the membership only after committing an
/// entry of its own term (pitfall M1).
fn schedule_of_2015() -> Scope {
    Scope {
        nodes: 6,
        voters: 4,
        learners: 2,
        targets: A_FIFTH_VOTER,
        terms: 3,
        start: AN_OPEN_CHANGE,
        order: Order::Fifo,
        budgets: Budgets {
            timeouts: 1,
            changes: 1,
            delays: 2,
            ..Budgets::default()
        },
        lost: empty_appends,
        ..Scope::new(
            "schedule-of-2015",
            "four voters; the change of a leader of term 1 is open when another leads term 2",
        )
    }
}

/// Only S1 has the entry that promotes S4. S3 leads term 2 and has replicated its first entry only to S4. S4
/// has just rejected S1 as a candidate.
const A_BLOCKING_LEARNER: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::Between(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::Between(ALL),
    PreludeStep::Change(1, 0),
    PreludeStep::Lose,
    PreludeStep::Timeout(3),
    PreludeStep::VotesBetween(&[1, 2, 3]),
    PreludeStep::Between(&[3, 4]),
    PreludeStep::Lose,
    PreludeStep::Timeout(1),
    PreludeStep::VotesBetween(&[1, 4]),
];

/// A learner competes with the voters of both memberships, and with the previous leader.
fn lost_promotion() -> Scope {
    Scope {
        nodes: 4,
        voters: 3,
        learners: 1,
        targets: &[Target {
            voters: &[1, 2, 3, 4],
            learners: &[],
        }],
        terms: 5,
        start: A_BLOCKING_LEARNER,
        order: Order::Fifo,
        budgets: Budgets {
            timeouts: 2,
            proposals: 1,
            delays: 2,
            ..Budgets::default()
        },
        lost: empty_appends,
        ..Scope::new(
            "lost-promotion",
            "three voters; a learner whose promotion was lost blocks an election and campaigns",
        )
    }
}

/// A removed leader leads until its removal is committed, and does not count itself.
fn leader_removed() -> Scope {
    Scope {
        targets: &[Target {
            voters: &[2, 3],
            learners: &[],
        }],
        terms: 3,
        start: LED,
        order: Order::Fifo,
        budgets: Budgets {
            timeouts: 1,
            changes: 1,
            proposals: 1,
            delays: 2,
            ..Budgets::default()
        },
        lost: empty_appends,
        ..Scope::new(
            "leader-removed",
            "three voters, the leader is removed, one election",
        )
    }
}

/// Two of three voters are replaced at once.
const TWO_OTHERS: &[Target] = &[Target {
    voters: &[1, 4, 5],
    learners: &[],
}];

/// Elections and commits need a majority of both voter sets (paper 6, pitfall M4).
fn joint_change() -> Scope {
    Scope {
        budgets: Budgets {
            timeouts: 2,
            changes: 1,
            delays: 2,
            ..Budgets::default()
        },
        lost: empty_appends,
        ..two_others(
            "joint-change",
            "three voters, two of them replaced at once, two elections",
        )
    }
}

/// S1, S4 and S5 have the joint membership. S2 leads term 2 with S3's vote, and neither of them has it.
const HALF_TOLD: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::Between(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::Between(ALL),
    PreludeStep::Change(1, 0),
    PreludeStep::Between(&[1, 4, 5]),
    PreludeStep::Lose,
    PreludeStep::Timeout(2),
    PreludeStep::Between(&[2, 3]),
    PreludeStep::Lose,
];

/// A read also needs a majority of both voter sets.
fn joint_read() -> Scope {
    Scope {
        start: HALF_TOLD,
        budgets: Budgets {
            reads: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..two_others(
            "joint-read",
            "half of a joint membership knows it, the rest has another leader; a read",
        )
    }
}

/// S1 has completed a joint change with S4 and S5, and committed a write with them. S2 and S3, the outgoing
/// voters, have the joint entry and nothing after it.
const LEFT_BEHIND: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::Between(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::Between(ALL),
    PreludeStep::Change(1, 0),
    PreludeStep::Between(&[1, 2, 3]),
    PreludeStep::Between(&[1, 4, 5]),
    PreludeStep::Propose(1),
    PreludeStep::Between(&[1, 4, 5]),
    PreludeStep::LoseTo(&[2, 3]),
];

/// Under joint consensus, a quorum read needs a majority of both voter sets (pitfall M4).
fn joint_marks() -> Scope {
    Scope {
        start: LEFT_BEHIND,
        paths: &[ReadPath::Quorum],
        budgets: Budgets {
            heartbeats: 1,
            reads: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..two_others(
            "joint-marks",
            "the old half knows the joint membership committed, and not that it was left",
        )
    }
}

/// Three voters and two learners; the learners replace two voters.
fn two_others(name: &'static str, about: &'static str) -> Scope {
    Scope {
        nodes: 5,
        learners: 2,
        targets: TWO_OTHERS,
        terms: 3,
        start: LED,
        order: Order::Fifo,
        ..Scope::new(name, about)
    }
}
