//! The tests of the simulator's public interface, in one binary, so that they are compiled once and
//! run in parallel. `cargo test -p raftwerk-sim history::` runs one file's tests.

mod autopilot;
mod challenges;
mod failover;
mod history;
mod hostile;
mod hosts;
mod lessons;
mod lying_disks;
mod members;
mod ranges;
mod rules;
mod snapshots;
mod views;
mod world;

use raftwerk_sim::{Setup, World, heal};

/// Runs a random world for this many events with faults, then heals it.
fn random_run(seed: u64, steps: u64) -> World {
    let mut world = World::new(&Setup::random(seed));
    while world.events() < steps && world.violation().is_none() && world.step() {}
    if world.violation().is_none() {
        heal(&mut world);
    }
    world.check_everything();
    assert_eq!(
        world.violation(),
        None,
        "cargo xtask sim --profile classic --seed {seed} --steps {steps}"
    );
    world
}
