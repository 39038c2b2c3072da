//! Lease reads (thesis 6.4.1). Under any clock drift within the bound, at most one node at a time
//! may serve them.
//!
//! An election timeout is five clock steps, during which two clocks may drift apart by two steps. So a lease
//! is valid for less than three steps.
//!
//! Pre-vote and leader stickiness are on by default but add messages, so the two largest scopes
//! disable them. Each has a smaller variant that keeps them.

use super::appends;
use crate::explore::prelude::{ALL, PreludeStep};
use crate::explore::scope::{Clocks, Order, Scope, Validation};
use crate::explore::world::Budgets;
use raftwerk_core::{Config, ReadPath, Span};

/// Clocks for which the 150 ms election timeout is five steps. A clock may be at most one step ahead
/// of the slowest. So S1 can go from one step behind S2 to one step ahead, a drift of two steps.
const CLOCKS: Clocks = Clocks {
    step: Span::millis(30),
    max_skew: 1,
    max_steps: 11,
};

/// All nodes wait out their startup quiet period, in which they do not vote. Then S1 is elected.
const LEADER_WITH_LEASE: &[PreludeStep] = &[
    PreludeStep::AdvanceClocks(5),
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
];

/// Coarser clocks: an election timeout is three steps.
const LONG_STEPS: Clocks = Clocks {
    step: Span::millis(50),
    max_skew: 1,
    max_steps: 7,
};

/// Like `LEADER_WITH_LEASE`, for `LONG_STEPS`.
const LEADER_WITH_LEASE_LONG_STEPS: &[PreludeStep] = &[
    PreludeStep::AdvanceClocks(3),
    PreludeStep::Timeout(1),
    PreludeStep::DeliverAmong(ALL),
    PreludeStep::Heartbeat(1),
    PreludeStep::DeliverAmong(ALL),
];

/// The configuration for `CLOCKS`. Two clocks can drift apart by two steps in five, which is 20% each.
/// A lease lasts for the election timeout, less twice that drift and a safety margin:
/// 150 - 60 - 5 = 85 ms, just under three steps.
fn leases(config: &mut Config) {
    config.switches.lease_reads = true;
    config.timing.election_min = Span::millis(150);
    config.timing.election_max = Span::millis(300);
    config.timing.drift_ppm = 200_000;
    config.timing.lease_safety = Span::millis(5);
}

/// The configuration for `LONG_STEPS`, in which two clocks can drift apart by two 50 ms steps in three.
/// Drift and safety margin together must therefore shorten a lease to less than one step. With a drift
/// bound of 32% for each clock, a lease lasts for 150 - 2 * 48 - 5 = 49 ms.
fn long_steps(config: &mut Config) {
    leases(config);
    config.timing.drift_ppm = 320_000;
}

/// Enables pre-vote and leader stickiness, as the server does.
fn server_defaults(config: &mut Config) {
    config.switches.pre_vote = true;
    config.switches.stickiness = true;
}

fn leases_with_server_defaults(config: &mut Config) {
    leases(config);
    server_defaults(config);
}

pub(super) fn scopes() -> Vec<Scope> {
    vec![
        lease(),
        lease_late(),
        lease_shipped(),
        lease_late_shipped(),
        lease_transfer(),
        lease_restart(),
        lease_votes(),
        lease_pre_vote(),
        lease_shipped().adaptive("lease-adaptive", "as lease-shipped, with adaptive timeouts"),
    ]
}

/// A lease expires before another node can be elected, under any allowed drift. Validating every
/// path is too slow for routine runs, so each step is validated once.
fn lease() -> Scope {
    Scope {
        validation: Validation::Steps,
        budgets: Budgets {
            election_timeouts: 1,
            heartbeats: 1,
            reads: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..drifting_clocks(
            "lease",
            "a lease, two steps of drift, a heartbeat, an election and a read",
        )
    }
}

/// A lease starts when the heartbeat is sent, not when a response arrives. Validated like `lease`.
fn lease_late() -> Scope {
    Scope {
        validation: Validation::Steps,
        budgets: Budgets {
            election_timeouts: 1,
            heartbeats: 2,
            delays: 2,
            ..Budgets::default()
        },
        ..drifting_long_steps(
            "lease-late",
            "a lease with longer clock steps and delayed heartbeat responses",
        )
    }
}

/// A smaller `lease` with the settings that the server ships with: pre-vote and leader stickiness.
fn lease_shipped() -> Scope {
    Scope {
        budgets: Budgets {
            election_timeouts: 1,
            heartbeats: 1,
            reads: 1,
            delays: 1,
            ..Budgets::default()
        },
        configure: leases_with_server_defaults,
        ..drifting_clocks(
            "lease-shipped",
            "as lease, with pre-vote and leader stickiness",
        )
    }
}

/// A smaller `lease_late` with the settings that the server ships with: pre-vote and leader stickiness.
fn lease_late_shipped() -> Scope {
    Scope {
        budgets: Budgets {
            election_timeouts: 1,
            heartbeats: 2,
            delays: 1,
            ..Budgets::default()
        },
        configure: |config| {
            long_steps(config);
            server_defaults(config);
        },
        ..drifting_long_steps(
            "lease-late-shipped",
            "as lease-late, with pre-vote and leader stickiness",
        )
    }
}

/// A leader that transfers leadership must give up its lease before it sends TimeoutNow.
fn lease_transfer() -> Scope {
    Scope {
        budgets: Budgets {
            heartbeats: 1,
            transfers: 1,
            transfer_timeouts: 1,
            reads: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..frozen_clocks(
            "lease-transfer",
            "a leader with a lease transfers leadership",
        )
    }
}

/// A restarted node must not vote for an election timeout (its quiet period), because a leader's
/// lease may rely on a promise that the node made before it crashed.
fn lease_restart() -> Scope {
    Scope {
        budgets: Budgets {
            election_timeouts: 1,
            heartbeats: 1,
            reboots: 2,
            reads: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..frozen_clocks("lease-restart", "voters restart during their quiet period")
    }
}

/// S1 has won, and no other node knows it.
const ELECTED_UNANNOUNCED: &[PreludeStep] = &[
    PreludeStep::AdvanceClocks(5),
    PreludeStep::Timeout(1),
    PreludeStep::DeliverVotesAmong(ALL),
    PreludeStep::DropAll,
];

/// Granting a vote starts a quiet period (no support for other candidates), just as a message from
/// the leader does.
fn lease_votes() -> Scope {
    Scope {
        prelude: ELECTED_UNANNOUNCED,
        budgets: Budgets {
            election_timeouts: 1,
            heartbeats: 1,
            delays: 2,
            ..Budgets::default()
        },
        ..frozen_clocks(
            "lease-votes",
            "a leader that no node has heard yet has a lease from its votes",
        )
    }
}

/// A node that grants a vote must abandon its own campaign, even in the pre-vote phase.
fn lease_pre_vote() -> Scope {
    Scope {
        prelude: &[PreludeStep::AdvanceClocks(5)],
        order: Order::Any,
        drop_if: appends,
        budgets: Budgets {
            election_timeouts: 3,
            ..Budgets::default()
        },
        ..frozen_clocks(
            "lease-pre-vote",
            "three campaigns with pre-vote; leases from votes, appends lost",
        )
    }
}

/// Two terms and lease reads. Clocks advance in steps, and two clocks may drift apart by two steps
/// during an election timeout of five.
fn drifting_clocks(name: &'static str, about: &'static str) -> Scope {
    Scope {
        max_term: 2,
        prelude: LEADER_WITH_LEASE,
        order: Order::Fifo,
        read_paths: &[ReadPath::Lease],
        clocks: Some(CLOCKS),
        configure: leases,
        ..Scope::new(name, about)
    }
}

/// Like `drifting_clocks`, but the election timeout is only three steps, so the drift is greater.
fn drifting_long_steps(name: &'static str, about: &'static str) -> Scope {
    Scope {
        prelude: LEADER_WITH_LEASE_LONG_STEPS,
        clocks: Some(LONG_STEPS),
        configure: long_steps,
        ..drifting_clocks(name, about)
    }
}

/// Nodes with the server's default settings, whose clocks stop after five steps. That is one election
/// timeout, which a starting node must wait out before it may vote.
fn frozen_clocks(name: &'static str, about: &'static str) -> Scope {
    Scope {
        clocks: Some(Clocks {
            max_steps: 5,
            ..CLOCKS
        }),
        configure: leases_with_server_defaults,
        ..drifting_clocks(name, about)
    }
}
