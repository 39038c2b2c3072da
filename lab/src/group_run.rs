//! Runs a single group: a fault phase, healing, a liveness check of every node, and a restart of all nodes.
//!
//! The order of these steps is part of the playground's link format. `checkers` observe the run from outside.

mod checkers;

use crate::runner::Counters;
pub(crate) use checkers::Checkers;
pub use checkers::{CheckOptions, Checked};
use raftwerk_sim::{Counts, FaultCounts, Run, Setup, Violation, Watch, World, heal_watched};

/// The result of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// Totals of all phases.
    pub counts: Counts,
    /// Totals before healing.
    pub before_healing: Counts,
    /// Injected faults by class.
    pub struck: FaultCounts,
    /// Simulated time, microseconds.
    pub time: u64,
    /// State hash at the end.
    pub hash: u64,
    /// What the checkers covered.
    pub checked: Checked,
    /// Coverage counters. Only cluster profiles have any.
    pub counters: Counters,
    /// The violation, if there was one.
    pub violation: Option<Violation>,
}

/// Runs a setup for this many events, and then heals it.
#[must_use]
pub fn run_setup(setup: &Setup, steps: u64, checks: &CheckOptions) -> Report {
    let mut world = if checks.refine {
        World::traced(setup)
    } else {
        World::new(setup)
    };
    run_world(&mut world, steps, checks)
}

/// Like [`run_setup`], in a new world. Trace validation needs a traced world.
pub fn run_world(world: &mut World, steps: u64, checks: &CheckOptions) -> Report {
    let mut checkers = Checkers::new(world, checks);
    checkers.look(world);
    run_fault_phase(world, steps, &mut checkers);
    let before_healing = world.counts();
    heal_and_check(world, &mut checkers);
    report(world, before_healing, &checkers)
}

/// Replays a run in a new world with its setup, under the same checkers.
pub fn replay(world: &mut World, run: &Run, checks: &CheckOptions) -> Report {
    let mut checkers = Checkers::new(world, checks);
    checkers.look(world);
    let before_healing = run.replay(world, &mut checkers);
    report(world, before_healing, &checkers)
}

pub(crate) fn report(world: &mut World, before_healing: Counts, checkers: &Checkers) -> Report {
    let checked = checkers.verdict(world);
    Report {
        seed: world.setup().seed,
        counts: world.counts(),
        before_healing,
        struck: world.struck(),
        time: world.now(),
        hash: world.hash(),
        checked,
        counters: Counters::default(),
        violation: world.violation().cloned(),
    }
}

/// Runs this many events, or until a check fails.
pub(crate) fn run_fault_phase(world: &mut World, steps: u64, watch: &mut impl Watch) {
    while world.events() < steps && world.violation().is_none() && world.step() {
        watch.look(world);
    }
}

/// Heals the group and runs the final checks.
pub(crate) fn heal_and_check(world: &mut World, watch: &mut impl Watch) {
    if world.violation().is_none() {
        heal_watched(world, watch);
    }
    world.check_everything();
}
