//! Durability of the state that outgoing messages depend on (thesis 3.8 and 10.2.1).
//!
//! Two writes may be pending; a crash keeps none, one or both of them.

use super::empty_appends;
use crate::explore::prelude::LEADER_ELECTED;
use crate::explore::scope::{Order, Scope};
use crate::explore::world::Budgets;

pub(super) fn scopes() -> Vec<Scope> {
    let one_crash = Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        slow_disk: true,
        budgets: Budgets {
            election_timeouts: 1,
            proposals: 1,
            reboots: 1,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new(
            "persistence",
            "two terms, three entries, slow disks, one crash",
        )
    };
    vec![
        one_crash.clone(),
        Scope {
            name: "two-writes",
            about: "one term, two proposals, slow disks, one crash, all messages",
            max_term: 1,
            budgets: Budgets {
                election_timeouts: 0,
                proposals: 2,
                ..one_crash.budgets
            },
            drop_if: |_| false,
            ..one_crash.clone()
        },
        Scope {
            name: "disk-failure",
            about: "one term, two proposals, slow disks, one fails permanently",
            max_term: 1,
            budgets: Budgets {
                election_timeouts: 0,
                proposals: 2,
                reboots: 0,
                disk_failures: 1,
                ..one_crash.budgets
            },
            ..one_crash.clone()
        },
        Scope {
            name: "persistence-far",
            about: "two terms, four entries, slow disks, one crash, no messages left out",
            order: Order::Fifo,
            budgets: Budgets {
                proposals: 2,
                delays: 1,
                ..one_crash.budgets
            },
            drop_if: |_| false,
            ..one_crash
        },
    ]
}
