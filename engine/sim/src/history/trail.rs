//! State hashes of a random run, for checking that a seed behaves the same on every platform.

use crate::base::setup::Setup;
use crate::world::World;
use raftwerk_core::StableHasher;
use std::hash::Hasher;

/// The state hash after each event of a random run.
#[must_use]
pub fn state_hashes(seed: u64, events: u64) -> Vec<u64> {
    let mut hashes = Vec::with_capacity(usize::try_from(events).unwrap_or_default());
    for_each_hash(seed, events, |hash| hashes.push(hash));
    hashes
}

/// A single digest of [`state_hashes`].
#[must_use]
pub fn state_hashes_digest(seed: u64, events: u64) -> u64 {
    let mut hasher = StableHasher::new();
    for_each_hash(seed, events, |hash| hasher.write_u64(hash));
    hasher.finish()
}

fn for_each_hash(seed: u64, events: u64, mut visit: impl FnMut(u64)) {
    let mut world = World::new(&Setup::random(seed));
    while world.main().events() < events && world.step() {
        visit(world.main().hash());
    }
}
