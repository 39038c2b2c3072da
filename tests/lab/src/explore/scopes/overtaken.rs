//! Entries that are truncated and replaced in memory while their writes are still pending. The
//! completion of such a write must not make the replacement count as durable.

use super::empty_appends;
use crate::explore::prelude::LEADER_ELECTED;
use crate::explore::scope::{Order, Scope};
use crate::explore::world::Budgets;

pub(super) fn scopes() -> Vec<Scope> {
    let two_terms = Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        slow_disk: true,
        budgets: Budgets {
            election_timeouts: 1,
            proposals: 1,
            ..Budgets::default()
        },
        ..Scope::new(
            "overtaken",
            "two terms, entries truncated while their writes are pending",
        )
    };
    vec![
        Scope {
            drop_if: empty_appends,
            ..two_terms.clone()
        },
        Scope {
            name: "overtaken-far",
            about: "three terms, entries truncated twice, no messages left out",
            max_term: 3,
            order: Order::Fifo,
            budgets: Budgets {
                election_timeouts: 2,
                proposals: 2,
                delays: 1,
                ..two_terms.budgets
            },
            ..two_terms
        },
    ]
}
