//! Tests that simulate many seeds, which are too slow for plain `cargo test`.
//! Run them with `cargo test -p raftwerk-sim --test sweeps`.

#[path = "sweeps/history.rs"]
mod history;
mod hostile;
mod random;
#[path = "sweeps/ranges.rs"]
mod ranges;
mod sharded;
mod user_steps;

use raftwerk_core::rng::Rng;
use raftwerk_sim::{FaultCounts, Setup, World, heal};
use random::random_run;

/// Every kind of fault takes effect in some random run. One that never does would prove nothing.
#[test]
fn x6_random_runs_inject_every_fault_class() {
    let mut all = FaultCounts::default();
    for seed in 0..400 {
        all.add(&random_run(seed, 6_000).main().injected());
    }
    for (class, count) in all.by_class() {
        assert!(count > 0, "{class} was never injected");
    }
}

/// Nodes are told at random that their leader's process has stopped, which is often false.
#[test]
fn false_hints_during_random_faults_violate_no_invariant() {
    for seed in 0..100 {
        let mut world = World::new(&Setup::random(seed));
        let mut rng = Rng::new(seed);
        while world.main().events() < 5_000 && world.main().violation().is_none() && world.step() {
            // After about one event in 50, give the hint to about three quarters of the nodes.
            if let Some(leader) = world
                .main()
                .newest_leader()
                .filter(|_| rng.between(0, 50) == 0)
            {
                let nodes = (1..=world.main().setup().nodes).filter(|_| rng.between(0, 4) > 0);
                nodes.for_each(|node| world.main_mut().hint_stopped(node, leader));
            }
        }
        if world.main().violation().is_none() {
            heal(&mut world);
        }
        world.main_mut().check_everything();
        assert_eq!(world.main().violation(), None, "seed {seed}");
    }
}
