//! Random runs, for both test targets.

use raftwerk_sim::{Setup, World, heal};

/// Runs a random world for this many events with faults, then heals it.
pub fn random_run(seed: u64, steps: u64) -> World {
    let mut world = World::new(&Setup::random(seed));
    while world.main().events() < steps && world.main().violation().is_none() && world.step() {}
    if world.main().violation().is_none() {
        heal(&mut world);
    }
    world.main_mut().check_everything();
    assert_eq!(
        world.main().violation(),
        None,
        "cargo xtask sim --profile classic --seed {seed} --steps {steps}"
    );
    world
}
