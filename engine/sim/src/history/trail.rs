//! State hashes of a random run, for checking that a seed behaves the same on every platform.

use crate::base::setup::Setup;
use crate::world::World;

/// The state hash after each event of a random run.
#[must_use]
pub fn state_hashes(seed: u64, events: u64) -> Vec<u64> {
    let mut hashes = Vec::with_capacity(usize::try_from(events).unwrap_or_default());
    let mut world = World::new(&Setup::random(seed));
    while world.main().events() < events && world.step() {
        hashes.push(world.main().hash());
    }
    hashes
}
