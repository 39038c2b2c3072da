//! Log corruption (pitfalls D3, E16, L13; FAST 2018).
//!
//! S1 leads term 1 and has committed an entry with S2. S3 does not have it. If S2 loses the entry, only S1
//! knows of it, so S2 and S3 must not act as a quorum without S1.

use super::empty_appends;
use crate::explore::scope::{Order, Scope};
use crate::explore::start::{ALL, PreludeStep};
use crate::explore::world::Budgets;
use raftwerk_core::ReadPath;

const WITHOUT_S3: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::Between(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::Between(ALL),
    PreludeStep::Propose(1),
    PreludeStep::Between(&[1, 2]),
    PreludeStep::Lose,
];

pub(super) fn scopes() -> Vec<Scope> {
    let rot = Scope {
        terms: 3,
        start: WITHOUT_S3,
        symmetric: false,
        budgets: Budgets {
            timeouts: 2,
            corruptions: 1,
            ..Budgets::default()
        },
        lost: empty_appends,
        ..Scope::new("rot", "log corruption, then an election")
    };
    vec![
        rot.clone(),
        Scope {
            name: "rot-regained",
            about: "log corruption, repair by the leader, then an election",
            terms: 2,
            order: Order::Fifo,
            budgets: Budgets {
                timeouts: 1,
                heartbeats: 2,
                proposals: 1,
                delays: 1,
                ..rot.budgets
            },
            lost: |_| false,
            ..rot.clone()
        },
        Scope {
            name: "rot-read",
            about: "log corruption, then a read from a majority",
            terms: 1,
            paths: &[ReadPath::Quorum],
            budgets: Budgets {
                timeouts: 0,
                heartbeats: 1,
                reads: 1,
                ..rot.budgets
            },
            lost: |_| false,
            ..rot.clone()
        },
        Scope {
            name: "rot-far",
            about: "two corrupt logs, slow disks, a new leader, no messages left out",
            terms: 2,
            slow_disk: true,
            order: Order::Fifo,
            budgets: Budgets {
                timeouts: 1,
                heartbeats: 1,
                corruptions: 2,
                delays: 1,
                ..rot.budgets
            },
            lost: |_| false,
            ..rot
        },
    ]
}
