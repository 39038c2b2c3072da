//! The storm reaches what it is for, and notices what is wrong.

use super::*;

#[test]
fn files_go_through_failures_torn_writes_trimming_and_full_disks() {
    let mut totals = [0; 10];
    for seed in 0..12 {
        let mut world = World::new(&setup(seed));
        let counts = play_counted(&mut world, 12_000);
        assert_eq!(world.violation(), None, "seed {seed}");
        let counts = [
            counts.starts,
            counts.failed_starts,
            counts.failures,
            counts.torn_tails,
            counts.shared_batches,
            counts.trimmed_starts,
            counts.installs,
            counts.low,
            counts.recalls,
            counts.destroyed,
        ];
        (0..counts.len()).for_each(|at| totals[at] += counts[at]);
    }
    assert!(totals.iter().all(|total| *total >= 3), "{totals:?}");
}

#[test]
fn a_seed_replays() {
    let [first, second] = [(); 2].map(|()| {
        let mut world = World::new(&setup(1));
        play(&mut world, 6_000);
        (world.events(), world.hash())
    });
    assert_eq!(first, second);
}
