//! Leadership transfer (thesis 3.10).

use super::empty_appends;
use crate::explore::prelude::LEADER_ELECTED;
use crate::explore::scope::{Order, Scope};
use crate::explore::world::Budgets;

pub(super) fn scopes() -> Vec<Scope> {
    let one_transfer = Scope {
        max_term: 3,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            transfers: 1,
            transfer_timeouts: 1,
            proposals: 1,
            ..Budgets::default()
        },
        ..Scope::new("transfer", "a transfer that may time out, one write")
    };
    let two_terms = Scope {
        max_term: 2,
        ..one_transfer.clone()
    };
    vec![
        two_terms.clone(),
        Scope {
            name: "transfer-against",
            about: "a transfer races with an election, heartbeats lost",
            budgets: Budgets {
                election_timeouts: 1,
                proposals: 0,
                ..one_transfer.budgets
            },
            drop_if: empty_appends,
            ..one_transfer.clone()
        },
        Scope {
            name: "transfer-far",
            about: "two transfers, an election and a write, no messages left out",
            order: Order::Fifo,
            budgets: Budgets {
                transfers: 2,
                election_timeouts: 1,
                delays: 1,
                ..one_transfer.budgets
            },
            ..one_transfer
        },
        two_terms.adaptive("transfer-adaptive", "as transfer, with adaptive timeouts"),
    ]
}
