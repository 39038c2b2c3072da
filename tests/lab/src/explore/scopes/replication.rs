//! Replication (paper 5.3 and 5.4.2; thesis 3.5 and 3.6).

use super::empty_appends;
use crate::explore::prelude::{ALL, LEADER_ELECTED, PreludeStep};
use crate::explore::scope::{Order, Scope};
use crate::explore::world::Budgets;

pub(super) fn scopes() -> Vec<Scope> {
    vec![
        replication(),
        duplicates(),
        link_reports(),
        heartbeats(),
        three_leaders(),
        rejections(),
        old_terms(),
        replication_far(),
    ]
}

/// Two leaders and two client entries: logs diverge and are reconciled.
fn replication() -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            election_timeouts: 1,
            proposals: 2,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new("replication", "two terms, four entries, heartbeats lost")
    }
}

/// A duplicated append or response counts once.
fn duplicates() -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            election_timeouts: 1,
            proposals: 1,
            duplicates: 1,
            ..Budgets::default()
        },
        ..Scope::new(
            "duplicates",
            // The entries are the proposal, and the no-op of each term's leader.
            "two terms, three entries, one message arrives twice",
        )
    }
}

/// Messages on a broken connection are considered lost, but may still arrive.
fn link_reports() -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            election_timeouts: 1,
            proposals: 1,
            link_reports: 1,
            ..Budgets::default()
        },
        ..Scope::new(
            "links",
            "two terms, three entries, the host reports one broken or restored connection",
        )
    }
}

/// A heartbeat carries a commit index, but must not commit entries whose append it has overtaken.
fn heartbeats() -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 1,
            proposals: 1,
            heartbeats: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..Scope::new(
            "heartbeats",
            "two terms, three entries, heartbeats that overtake them",
        )
    }
}

/// A third leader reconciles the logs left by two earlier leaders.
fn three_leaders() -> Scope {
    Scope {
        max_term: 3,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            election_timeouts: 2,
            proposals: 1,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new(
            "three-leaders",
            // The entries are the proposal, and the no-op of each term's leader.
            "three terms, four entries, heartbeats lost",
        )
    }
}

/// In a pipeline, every append after a lost one is rejected. The leader must react to only one
/// rejection.
fn rejections() -> Scope {
    Scope {
        nodes: 2,
        voters: 2,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            proposals: 4,
            ..Budgets::default()
        },
        configure: |config| config.limits.window_messages = 4,
        drop_if: empty_appends,
        ..Scope::new(
            "refusals",
            "two nodes, four proposals in a pipeline: appends after a lost one are rejected",
        )
    }
}

/// S1 has led term 1 and S2 term 2, each with an entry that no other node has.
const UNREPLICATED_ENTRIES: &[PreludeStep] = &[
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Propose(1),
    PreludeStep::DropAll,
    PreludeStep::Timeout(2),
    PreludeStep::DeliverVotesAmong(ALL),
    PreludeStep::DropAll,
];

/// Figure 8 of the paper: an entry from an older term is not committed by counting replicas (paper 5.4.2).
/// Each append carries one entry; otherwise it would always include the leader's own entry.
fn old_terms() -> Scope {
    Scope {
        max_term: 4,
        prelude: UNREPLICATED_ENTRIES,
        budgets: Budgets {
            election_timeouts: 2,
            ..Budgets::default()
        },
        configure: |config| config.limits.append_bytes = 1,
        drop_if: empty_appends,
        ..Scope::new(
            "old-terms",
            "leaders of terms 1 and 2 each have an unreplicated entry; two more terms (figure 8)",
        )
    }
}

/// Replication without dropping any kind of message. To keep the search small, delivery is ordered.
fn replication_far() -> Scope {
    Scope {
        max_term: 3,
        prelude: LEADER_ELECTED,
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 2,
            proposals: 2,
            delays: 2,
            ..Budgets::default()
        },
        ..Scope::new(
            "replication-far",
            // The entries are the proposals, and the no-op of each term's leader.
            "three terms, five entries, no messages left out",
        )
    }
}
