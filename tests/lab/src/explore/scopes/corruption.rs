//! Log corruption (protocol-aware recovery, FAST 2018).
//!
//! S1 leads term 1 and has committed an entry with S2. S3 does not have it. If S2 loses the entry, only S1
//! knows of it, so S2 and S3 must not act as a quorum without S1.

use super::empty_appends;
use crate::explore::prelude::{ALL, PreludeStep};
use crate::explore::scope::{Order, Scope};
use crate::explore::world::Budgets;
use raftwerk_core::ReadPath;

/// S1 leads term 1, and has committed an entry that S3 lacks.
const COMMITTED_WITHOUT_S3: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Propose(1),
    PreludeStep::DeliverAmong(&[1, 2]),
    PreludeStep::DropAll,
];

pub(super) fn scopes() -> Vec<Scope> {
    // The command line knows these scopes by their older names, in which "rot" means corruption.
    let base = Scope {
        max_term: 3,
        prelude: COMMITTED_WITHOUT_S3,
        symmetric: false,
        budgets: Budgets {
            election_timeouts: 2,
            corruptions: 1,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new("rot", "log corruption, then an election")
    };
    vec![
        base.clone(),
        Scope {
            name: "rot-regained",
            about: "log corruption, repair by the leader, then an election",
            max_term: 2,
            order: Order::Fifo,
            budgets: Budgets {
                election_timeouts: 1,
                heartbeats: 2,
                proposals: 1,
                delays: 1,
                ..base.budgets
            },
            drop_if: |_| false,
            ..base.clone()
        },
        Scope {
            name: "rot-read",
            about: "log corruption, then a read from a majority",
            max_term: 1,
            read_paths: &[ReadPath::Quorum],
            budgets: Budgets {
                election_timeouts: 0,
                heartbeats: 1,
                reads: 1,
                ..base.budgets
            },
            drop_if: |_| false,
            ..base.clone()
        },
        Scope {
            name: "rot-far",
            about: "two corrupt logs, slow disks, a new leader, no messages left out",
            max_term: 2,
            slow_disk: true,
            order: Order::Fifo,
            budgets: Budgets {
                election_timeouts: 1,
                heartbeats: 1,
                corruptions: 2,
                delays: 1,
                ..base.budgets
            },
            drop_if: |_| false,
            ..base
        },
    ]
}
