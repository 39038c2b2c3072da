//! Fast failover with simulated networks and disks.

use raftwerk_core::{Span, Term};
use raftwerk_sim::{Action, Setup, World};

fn run_millis(world: &mut World, millis: u64) {
    let until = world.now() + millis * 1_000;
    while world.next_time().is_some_and(|next| next <= until) && world.step() {}
    assert_eq!(world.main().violation(), None);
}

/// Three or five nodes with the server's timeouts in one data center.
fn server_setup(seed: u64) -> Setup {
    let mut setup = Setup::playground(3 + seed % 2 * 2, seed);
    setup.timing.election_min = Span::millis(500);
    setup.timing.election_max = Span::millis(1_000);
    setup.network.delay_min = 100;
    setup.network.delay_max = 2_000;
    setup
}

/// A running cluster of [`server_setup`], and its leader.
fn cluster(seed: u64, lease_reads: bool) -> (World, u64) {
    let mut setup = server_setup(seed);
    setup.switches.lease_reads = lease_reads;
    start(&setup)
}

fn start(setup: &Setup) -> (World, u64) {
    let mut world = World::new(setup);
    run_millis(&mut world, 4_000);
    let leader = world.main().newest_leader().expect("a leader was elected");
    (world, leader)
}

fn term(world: &World, node: u64) -> Term {
    world
        .main()
        .raft(node)
        .expect("the node is running")
        .view()
        .term()
}

/// The followers learn that the leader's process has stopped, so they need not wait for an election
/// timeout. With lease reads they must wait for its lease to expire.
#[test]
fn failover_takes_under_100_ms_without_leases() {
    for (seed, lease_reads) in (0..40).flat_map(|seed| [(seed, false), (seed, true)]) {
        let (mut world, leader) = cluster(seed, lease_reads);
        let crashed = world.now();
        let committed = world.main().committed();
        world.main_mut().act(&Action::Crash(leader)).unwrap();
        run_millis(&mut world, 10);
        (1..=world.main().setup().nodes)
            .for_each(|node| world.main_mut().hint_stopped(node, leader));
        // Run until the new leader commits its first entry.
        while world.main().committed() == committed
            && world.now() < crashed + 5_000_000
            && world.step()
        {}
        let millis = (world.now() - crashed) / 1_000;
        // A lease lasts a little less than the minimum election timeout of 500 ms.
        let expected = if lease_reads { 450..5_000 } else { 0..100 };
        assert!(expected.contains(&millis), "seed {seed}: {millis} ms");
        assert_eq!(world.main().violation(), None);
    }
}

#[test]
fn one_broken_link_does_not_depose_the_leader() {
    for seed in 0..20 {
        let lease_reads = false;
        let (mut world, leader) = cluster(seed, lease_reads);
        let follower = leader % 3 + 1;
        let before = term(&world, leader);
        // Cut one direction, then both, while the follower keeps suspecting its leader.
        for (from, to) in [(follower, leader), (leader, follower)] {
            world.main_mut().act(&Action::Cut { from, to }).unwrap();
            for _ in 0..30 {
                world.main_mut().hint_stopped(follower, leader);
                run_millis(&mut world, 70);
            }
        }
        assert_eq!(world.main().newest_leader(), Some(leader), "seed {seed}");
        assert_eq!(term(&world, follower), before, "seed {seed}");
    }
}

/// Injects a fault into 200 clusters, with fixed and with adaptive timeouts, and times the first
/// commit after it. The median and the 95th percentile may differ by at most 5%.
fn assert_adaptive_timeouts_are_as_quick(fault: fn(&mut World, u64)) {
    let [fixed, adaptive] = [false, true].map(|adaptive_timeouts| {
        let mut millis = Vec::from_iter((0..200).map(|seed| {
            let mut setup = server_setup(seed);
            setup.adaptive_timeouts = adaptive_timeouts;
            // Split votes, which start the back-off, are more frequent between data centers.
            if seed % 4 >= 2 {
                setup.network.delay_max = 30_000;
            }
            let (mut world, leader) = start(&setup);
            fault(&mut world, leader);
            let since = world.now();
            let committed = world.main().committed();
            while world.main().committed() == committed {
                assert!(world.step() && world.now() < since + 60_000_000);
            }
            assert_eq!(world.main().violation(), None, "seed {seed}");
            (world.now() - since) / 1_000
        }));
        millis.sort_unstable();
        [50, 95].map(|percentile| millis[millis.len() * percentile / 100])
    });
    println!("median and 95th percentile in ms: fixed {fixed:?}, adaptive {adaptive:?}");
    for (fixed, adaptive) in fixed.into_iter().zip(adaptive) {
        assert!(adaptive * 100 <= fixed * 105, "{adaptive} > {fixed} ms");
    }
}

#[test]
fn adaptive_timeouts_replace_a_silent_leader_as_quickly() {
    assert_adaptive_timeouts_are_as_quick(|world, leader| {
        world.main_mut().act(&Action::Crash(leader)).unwrap();
    });
}

#[test]
fn adaptive_timeouts_replace_a_stopped_leader_as_quickly() {
    assert_adaptive_timeouts_are_as_quick(|world, leader| {
        world.main_mut().act(&Action::Crash(leader)).unwrap();
        (1..=world.main().setup().nodes)
            .for_each(|node| world.main_mut().hint_stopped(node, leader));
    });
}

#[test]
fn adaptive_timeouts_elect_as_quickly_when_a_majority_returns() {
    assert_adaptive_timeouts_are_as_quick(|world, _| {
        let alone = (1..=world.main().setup().nodes).map(|node| vec![node]);
        let partition = Action::Partition(alone.collect());
        world.main_mut().act(&partition).unwrap();
        run_millis(world, 20_000);
        world.main_mut().act(&Action::Heal).unwrap();
    });
}
