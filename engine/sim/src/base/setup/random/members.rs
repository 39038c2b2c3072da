//! Random membership settings: admin requests, the autopilot, a permanent node failure, and spares
//! for wiped nodes. Write errors and stray messages share the admin requests' stream.

use crate::base::rng::Stream;
use crate::base::setup::{Churn, Setup};
use raftwerk_core::Span;
use raftwerk_core::autopilot::Policy;

/// Enables admin requests, write errors and stray messages, each in a third of all runs.
pub(super) fn requests(rng: &mut Stream, setup: &mut Setup) {
    let churn = churn(rng);
    if rng.below(3) == 0 {
        setup.faults.churn = churn;
    }
    let fail_pause_min = rng.between(300_000, 3_000_000);
    let foreign_rate = rng.below(20_000);
    if rng.below(3) == 0 {
        setup.faults.fail_pause_min = fail_pause_min;
        setup.faults.fail_pause_max = 3 * fail_pause_min;
    }
    if rng.below(3) == 0 {
        setup.network.foreign_per_million = foreign_rate as u32;
    }
}

/// Draws the schedule of leadership transfers and membership changes. With short pauses, a request
/// arrives while the previous one is still running; with long pauses, each runs alone.
fn churn(rng: &mut Stream) -> Churn {
    let pause_min = rng.between(10_000, 400_000);
    // A weight is from 1 to 9, multiplied by 0 or 1. Zero disables that kind of request.
    let mut weight = || rng.between(1, 10) as u32 * rng.below(2) as u32;
    let transfer = weight();
    let change_one = weight();
    Churn {
        pause_min,
        pause_max: pause_min + rng.between(20_000, 2_000_000),
        transfer,
        change_one,
        change_many: rng.between(1, 10) as u32,
    }
}

/// A third of the runs with five or more nodes use an autopilot, with the surplus nodes as
/// learners. In half of those runs, one node fails permanently.
pub(super) fn autopilot(rng: &mut Stream, setup: &mut Setup) {
    let nodes = setup.nodes;
    let is_enabled = rng.below(3) == 0 && nodes >= 5;
    let policy = policy(rng, nodes);
    if is_enabled {
        setup.autopilot = Some(policy);
        setup.learners = nodes - policy.target;
    }
    let failed_node = rng.between(1, nodes);
    let failed_at = rng.between(100_000, 4_000_000);
    if is_enabled && rng.below(2) == 0 {
        setup.faults.permanent_failure = failed_node;
        setup.faults.permanent_failure_at = failed_at;
    }
}

/// Draws an autopilot policy. All times are in microseconds.
fn policy(rng: &mut Stream, nodes: u64) -> Policy {
    // The number of voters that the autopilot maintains: either three, or all nodes but two (and at
    // least three).
    let target = [3, nodes - 2][rng.below(2) as usize].max(3);
    // The time for which a node may be silent and still count as healthy.
    let max_silence = rng.between(300_000, 600_000);
    let dead_after = max_silence + rng.between(300_000, 2_000_000);
    Policy {
        target,
        contact: Span(max_silence),
        // The number of entries that a healthy node may lag behind.
        slack: rng.between(5, 100),
        // A learner that has been healthy for this long may be promoted.
        stable_after: Span(max_silence + rng.between(0, 1_500_000)),
        dead_after: Span(dead_after),
        // A learner that has been silent for this long is removed.
        forget_after: Span(dead_after + rng.between(1_000_000, 20_000_000)),
        // The autopilot waits this long after a membership change or an election.
        pause: Span(rng.between(50_000, 800_000)),
    }
}

/// A node that loses its disk, or its term and vote, must return under an unused (*spare*) node ID.
/// Reserves one such ID for each of those two faults that is enabled.
pub(super) fn spares(setup: &mut Setup) {
    let wiped = setup.faults.wiped > 0;
    let corrupts_votes = setup.faults.corruption.vote > 0;
    setup.spares = u64::from(wiped) + u64::from(corrupts_votes);
    setup.nodes += setup.spares;
}
