//! The storm reaches what it is for, and notices what is wrong.

use super::*;

/// `RAFTWERK_SEEDS=3000` plays more seeds.
fn seeds() -> u64 {
    std::env::var("RAFTWERK_SEEDS").map_or(100, |seeds| seeds.parse().unwrap())
}

#[test]
fn a_bare_majority_commits() {
    let isolated =
        |seed| play_with_majority(seed).unwrap_or_else(|why| panic!("seed {seed}: {why:?}"));
    let tested = (0..seeds()).filter(|seed| isolated(*seed) > 0).count();
    assert!(
        2 * tested as u64 > seeds(),
        "only {tested} seeds isolated a node"
    );
}

#[test]
fn nodes_found_join_leave_and_lose_disks() {
    let mut totals = [0; 6];
    for seed in 0..seeds() {
        let counts = play(seed).unwrap_or_else(|why| panic!("seed {seed}: {why:?}"));
        let counts = [
            counts.crashes_at_records,
            counts.reserved_ids,
            counts.removals,
            counts.used_ids_refused,
            counts.shut_out,
            counts.too_old,
        ];
        (0..counts.len()).for_each(|at| totals[at] += counts[at]);
    }
    assert!(totals.iter().all(|total| *total >= 20), "{totals:?}");
}

/// In this seed a node restarts while the entry that adds it is not committed, and that entry is lost.
#[test]
fn a_learner_whose_addition_was_lost_asks_again() {
    assert_eq!(play(332).err(), None);
}

/// In this seed an older node is connected before the log gets newer entries, and is added later.
#[test]
fn an_open_connection_carries_no_entry_that_is_too_new() {
    assert_eq!(play(44).err(), None);
}

#[test]
fn a_seed_replays() {
    assert_eq!(play(1), play(1));
}
