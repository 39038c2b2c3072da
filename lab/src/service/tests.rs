//! The storm reaches what it is for, and notices what is wrong.

use super::*;

#[test]
fn clients_go_through_expiry_locks_compaction_snapshots_and_bad_disks() {
    let mut totals = [0; 24];
    // Leaders compact only in one seed of five.
    for seed in (0..20).chain((22..60).step_by(5)) {
        let mut world = World::new(&setup(seed));
        let mut clients = Clients::new(&world);
        clients.play(&mut world, 8_000);
        assert_eq!(world.violation(), None, "seed {seed}");
        let (leases, watches) = (clients.leases.counts, clients.watchers.counts);
        let struck = |class| world.struck().each().find(|one| one.0 == class).unwrap().1;
        let forwards = clients.requests.counts;
        let counts = [
            forwards.forwarded,
            forwards.refused,
            forwards.unknown,
            forwards.stale_settings,
            clients.hints.true_hints,
            clients.hints.false_hints,
            leases.promises,
            leases.expired,
            leases.gone,
            clients.lockers.granted,
            clients.lockers.calls.cleanups[0],
            clients.lockers.calls.cleanups[1],
            watches.events,
            watches.fragments,
            watches.resumed,
            watches.compacted,
            watches.by_leaders,
            clients.users.counts.written,
            clients.users.counts.denied,
            clients.users.counts.watches_ended,
            world.counts().installs,
            struck("freeze"),
            struck("disk hangs"),
            struck("disk low on space"),
        ];
        (0..counts.len()).for_each(|at| totals[at] += counts[at]);
    }
    assert!(totals.iter().all(|total| *total >= 10), "{totals:?}");
}

/// Every batch of the store takes longer than clients wait at first.
#[test]
fn a_slow_store_grants_the_last_leases() {
    let mut setup = setup(12);
    (setup.host.apply_min, setup.host.apply_max) = (400_000, 400_000);
    setup.patience.attempt = 200_000;
    let mut world = World::new(&setup);
    play(&mut world, 4_000);
    assert_eq!(world.violation(), None);
}

#[test]
fn a_seed_replays() {
    let [first, second] = [(); 2].map(|()| {
        let mut world = World::new(&setup(1));
        play(&mut world, 4_000);
        (world.events(), world.hash())
    });
    assert_eq!(first, second);
}

#[test]
fn a_living_lease_that_is_said_to_be_gone_is_noticed() {
    let mut world = World::new(&setup(0));
    LeaseJudge::default().told_gone(&mut world, 1, 7);
    assert!(world.violation().unwrap().detail.contains("is gone"));
}
