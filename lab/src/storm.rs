//! One storm: a random phase with faults, then healing, a service check of every node, a restart of
//! all nodes, and the verdict of the judges.
//!
//! The random phase shows that nothing wrong happens; the rest shows that the cluster still works.
//! Meanwhile, judges watch from outside the world (`judges`).

mod judges;

use crate::runner::Counters;
pub(crate) use judges::Judges;
pub use judges::{Effort, Judgement};
use raftwerk_sim::{Counts, FaultCounts, Run, Setup, Violation, Watch, World, heal_watched};

/// The result of a storm.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// Totals of all phases.
    pub counts: Counts,
    /// Totals before healing.
    pub stormy: Counts,
    /// How often each class of faults struck.
    pub struck: FaultCounts,
    /// Simulated time, microseconds.
    pub time: u64,
    /// State hash at the end.
    pub hash: u64,
    /// What the judges covered.
    pub judged: Judgement,
    /// Coverage counters. Only cluster profiles have any.
    pub counters: Counters,
    /// The violation, if there was one.
    pub violation: Option<Violation>,
}

/// Runs one seed for this many events, then heals it.
#[must_use]
pub fn storm(seed: u64, steps: u64, effort: &Effort) -> Report {
    storm_of(&Setup::storm(seed), steps, effort)
}

/// The same for any setup.
#[must_use]
pub fn storm_of(setup: &Setup, steps: u64, effort: &Effort) -> Report {
    let mut world = if effort.refine {
        World::traced(setup)
    } else {
        World::new(setup)
    };
    storm_in(&mut world, steps, effort)
}

/// The same in a world that has just begun. It must be traced if the trace is to be judged.
pub fn storm_in(world: &mut World, steps: u64, effort: &Effort) -> Report {
    let mut judges = Judges::new(world, effort);
    judges.look(world);
    rage(world, steps, &mut judges);
    let stormy = world.counts();
    settle(world, &mut judges);
    report(world, stormy, &judges)
}

/// Replays a run in a new world with its setup, under the same judges.
pub fn replay(world: &mut World, run: &Run, effort: &Effort) -> Report {
    let mut judges = Judges::new(world, effort);
    judges.look(world);
    let stormy = run.replay(world, &mut judges);
    report(world, stormy, &judges)
}

pub(crate) fn report(world: &mut World, stormy: Counts, judges: &Judges) -> Report {
    let judged = judges.verdict(world);
    Report {
        seed: world.setup().seed,
        counts: world.counts(),
        stormy,
        struck: world.struck(),
        time: world.now(),
        hash: world.hash(),
        judged,
        counters: Counters::default(),
        violation: world.violation().cloned(),
    }
}

/// The random phase: this many events, or until a check fails.
pub(crate) fn rage(world: &mut World, steps: u64, watch: &mut impl Watch) {
    while world.events() < steps && world.violation().is_none() && world.step() {
        watch.look(world);
    }
}

/// The rest: healing, and a final check of everything.
pub(crate) fn settle(world: &mut World, watch: &mut impl Watch) {
    if world.violation().is_none() {
        heal_watched(world, watch);
    }
    world.check_everything();
}
