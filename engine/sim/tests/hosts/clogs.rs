//! A clogged link: it holds back all its messages for a while, loses nothing, and releases them at
//! once.

use super::{ANY_PLAYHEAD, CLIENT_1, act, node, run_micros};
use raftwerk_sim::{Action, Clogs, Op, Setup, World, heal};

/// How often the fault class with this report label has taken effect.
fn injected(world: &World, name: &str) -> u64 {
    let found = world
        .main()
        .injected()
        .by_class()
        .find(|(class, _)| *class == name);
    found.expect("the fault class exists").1
}

const HELD: &str = "message held back by a clogged link";

/// Three nodes with a leader. Also returns the IDs of the leader and a follower.
fn stable_cluster() -> (World, u64, u64) {
    let mut world = World::traced(&Setup::playground(3, 1));
    run_micros(&mut world, 3_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 3 s");
    (world, leader, leader % 3 + 1)
}

#[test]
fn clog_holds_messages_and_releases_them_together() {
    let (mut world, leader, follower) = stable_cluster();
    let from = leader;
    let to = follower;
    act(&mut world, Action::Clog { from, to });
    // Write three times while the leader cannot reach this follower.
    let before = node(&world, follower).log.last;
    for value in ["1", "2", "3"] {
        let key = "x".to_string();
        let value = value.to_string();
        let op = Op::Put { key, value };
        let client = 1;
        let node = leader;
        act(&mut world, Action::Request { client, node, op });
        run_micros(&mut world, 300_000);
    }
    assert_eq!(
        world.main().responder(CLIENT_1),
        Some(leader),
        "the other follower completes the quorum"
    );
    assert_eq!(
        node(&world, follower).log.last,
        before,
        "no entry passes the clog"
    );
    // The IDs of the messages that the clog holds back.
    let held = |world: &World| -> Vec<u64> {
        let flights = world.main().view(ANY_PLAYHEAD).flights;
        let held_flights = flights.iter().filter(|flight| flight.held);
        assert!(held_flights.clone().all(|flight| flight.due.is_none()));
        held_flights.map(|flight| flight.id).collect()
    };
    let clogs_in_view = |world: &World| -> Vec<(u64, u64, usize)> {
        let clogs = world.main().view(ANY_PLAYHEAD).clogs.into_iter();
        clogs.map(|clog| (clog.from, clog.to, clog.held)).collect()
    };
    let waiting = held(&world);
    assert!(waiting.len() >= 3, "{waiting:?}");
    assert_eq!(waiting.len() as u64, injected(&world, HELD), "none is lost");
    assert_eq!(clogs_in_view(&world), [(from, to, waiting.len())]);
    // A held message can be dropped, but not released while the link is clogged.
    act(&mut world, Action::Drop(waiting[1]));
    assert_eq!(clogs_in_view(&world), [(from, to, waiting.len() - 1)]);
    let waiting = held(&world);
    let message = world
        .main_mut()
        .act(&Action::Release(waiting[0]))
        .unwrap_err()
        .to_string();
    assert!(message.contains("is clogged"), "{message}");
    // Unclogging delivers all of them at the same instant.
    act(&mut world, Action::Unclog { from, to });
    assert_eq!(held(&world), Vec::<u64>::new());
    assert_eq!(clogs_in_view(&world), []);
    let now = world.now();
    let events = world.main().events();
    while world.next_time() == Some(now) {
        world.step();
    }
    let delivered = world.main().events() - events;
    assert!(
        delivered >= waiting.len() as u64,
        "{delivered} at the same time"
    );
    run_micros(&mut world, 1_000_000);
    assert!(node(&world, follower).log.last > before);
    assert_eq!(world.main().violation(), None);
}

/// While the leader's links are clogged, the followers elect another leader. They then receive the
/// old term's messages.
#[test]
fn delayed_messages_from_deposed_leader_are_ignored() {
    let (mut world, leader, _) = stable_cluster();
    let others: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
    for to in &others {
        let from = leader;
        let to = *to;
        act(&mut world, Action::Clog { from, to });
    }
    run_micros(&mut world, 5_000_000);
    let new_leader = world
        .main()
        .newest_leader()
        .expect("the followers elect a new leader");
    assert_ne!(new_leader, leader);
    assert!(injected(&world, HELD) > 5);
    let (_, term, _) = world
        .main()
        .node_status(new_leader)
        .expect("the node exists");
    act(&mut world, Action::Heal);
    run_micros(&mut world, 2_000_000);
    assert_eq!(world.main().newest_leader(), Some(new_leader));
    let (_, term_after_healing, _) = world
        .main()
        .node_status(new_leader)
        .expect("the node exists");
    assert_eq!(term_after_healing, term);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

#[test]
fn random_clogs_are_tolerated_and_healed() {
    for seed in 0..5 {
        let mut setup = Setup::playground(5, seed);
        setup.faults.clogs = Clogs {
            pause_min: 20_000,
            pause_max: 100_000,
            duration_min: 100_000,
            duration_max: 3_000_000,
        };
        setup.workload.pause_max = 50_000;
        setup.workload.keys = 3;
        setup.workload.put = 1;
        let mut world = World::traced(&setup);
        run_micros(&mut world, 20_000_000);
        assert!(injected(&world, "clogged link") > 100);
        assert!(injected(&world, HELD) > 100);
        heal(&mut world);
        assert_eq!(world.main().violation(), None);
        let held = world
            .main()
            .view(ANY_PLAYHEAD)
            .flights
            .iter()
            .any(|flight| flight.due.is_none());
        assert!(!held, "healing releases every message");
    }
}
