//! Elections (paper 5.2 and 5.4.1; thesis 9.6 and 4.2.3).

use super::{appends, empty_appends};
use crate::explore::host::HostFault;
use crate::explore::prelude::LEADER_ELECTED;
use crate::explore::scope::{Order, Scope, Validation};
use crate::explore::world::Budgets;
use raftwerk_core::Span;

pub(super) fn scopes() -> Vec<Scope> {
    vec![
        election(),
        votes(),
        votes_kept(),
        lost_disk(),
        five_votes(),
        pre_vote(),
        sticky(),
        failover_hints(),
        election_far(),
        pre_vote().adaptive("pre-vote-adaptive", "as pre-vote, with adaptive timeouts"),
        sticky().adaptive("sticky-adaptive", "as sticky, with adaptive timeouts"),
    ]
}

/// Elections with each leader's no-op entry, which exercises the log comparison. Validating every
/// path is too slow for routine runs, so each step is validated once.
fn election() -> Scope {
    Scope {
        validation: Validation::Steps,
        max_term: 3,
        budgets: Budgets {
            election_timeouts: 3,
            ..Budgets::default()
        },
        drop_if: empty_appends,
        ..Scope::new(
            "election",
            "three terms with their no-op entries, heartbeats lost",
        )
    }
}

/// A vote must be on disk before it is sent, and must survive a crash.
fn votes() -> Scope {
    Scope {
        max_term: 3,
        slow_disk: true,
        budgets: Budgets {
            election_timeouts: 3,
            reboots: 1,
            ..Budgets::default()
        },
        drop_if: appends,
        ..Scope::new(
            "votes",
            "votes of three terms, slow disks, one crash; appends lost",
        )
    }
}

/// A leader that steps down within its term must not vote again in it (thesis 6.2).
fn votes_kept() -> Scope {
    Scope {
        max_term: 2,
        budgets: Budgets {
            election_timeouts: 3,
            check_quorum_timeouts: 1,
            ..Budgets::default()
        },
        drop_if: appends,
        ..Scope::new(
            "votes-kept",
            "votes of two terms; a leader that hears no other node steps down; appends lost",
        )
    }
}

/// A node that lost its disk has forgotten its votes and acknowledgments, so it must abstain.
fn lost_disk() -> Scope {
    let scope = Scope {
        budgets: Budgets {
            election_timeouts: 2,
            reboots: 1,
            ..Budgets::default()
        },
        drop_if: appends,
        ..Scope::new(
            "lost-disk",
            "two candidates, and a voter whose disk is lost keeps its name; appends lost",
        )
    };
    scope.with_fault(HostFault::LosesDisk)
}

/// A vote that arrives twice counts once.
fn five_votes() -> Scope {
    Scope {
        nodes: 5,
        voters: 5,
        budgets: Budgets {
            election_timeouts: 2,
            duplicates: 1,
            ..Budgets::default()
        },
        drop_if: appends,
        ..Scope::new(
            "five-votes",
            "five voters, two candidates, one message arrives twice; appends lost",
        )
    }
}

/// Elections with pre-vote (thesis 9.6).
fn pre_vote() -> Scope {
    Scope {
        max_term: 3,
        budgets: Budgets {
            election_timeouts: 3,
            ..Budgets::default()
        },
        configure: |config| config.switches.pre_vote = true,
        drop_if: appends,
        ..Scope::new(
            "pre-vote",
            "pre-votes and votes of three terms; appends lost",
        )
    }
}

/// Leader stickiness (thesis 4.2.3).
fn sticky() -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            election_timeouts: 2,
            check_quorum_timeouts: 1,
            ..Budgets::default()
        },
        configure: |config| {
            config.switches.pre_vote = true;
            config.switches.stickiness = true;
        },
        ..Scope::new(
            "sticky",
            "voters keep a leader that they hear; one that hears no other node steps down",
        )
    }
}

/// A failover hint tells a follower that its leader has stopped, so that it starts a pre-vote before
/// its election timeout. That must be safe even if the hint is false.
fn failover_hints() -> Scope {
    Scope {
        max_term: 3,
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            failover_hints: 4,
            reboots: 1,
            ..Budgets::default()
        },
        configure: |config| {
            config.switches.pre_vote = true;
            config.switches.stickiness = true;
            // An early pre-vote advances the node's clock. The election timeout is made long, so that
            // it does not expire as a side effect.
            config.timing.election_min = Span::millis(10_000);
            config.timing.election_max = Span::millis(20_000);
        },
        drop_if: empty_appends,
        // Early pre-votes favor nodes with lower IDs, so the nodes are not interchangeable.
        symmetric: false,
        validation: Validation::Steps,
        ..Scope::new(
            "hints",
            "followers get failover hints and start early pre-votes, one crash; heartbeats lost",
        )
    }
}

/// Elections without dropping any kind of message. To keep the search small, delivery is ordered.
fn election_far() -> Scope {
    Scope {
        max_term: 3,
        order: Order::Fifo,
        budgets: Budgets {
            election_timeouts: 3,
            delays: 2,
            ..Budgets::default()
        },
        ..Scope::new("election-far", "three terms, no messages left out")
    }
}
