//! Disks that acknowledge fsyncs early lose acknowledged writes, and the checks report it. Correct
//! disks lose nothing in the same run.

use raftwerk_sim::{Action, Op, Setup, World};

/// A write is acknowledged, then all nodes lose power at once and restart. Each disk loses its last
/// `volatile_syncs` fsyncs.
fn power_cut(nodes: u64, volatile_syncs: u32) -> World {
    let mut setup = Setup::playground(nodes, 11);
    setup.disk.volatile_syncs = volatile_syncs;
    let mut world = World::new(&setup);
    run_micros(&mut world, 2_000_000);
    let node = world
        .main()
        .newest_leader()
        .expect("an election has been won");
    let op = Op::Put {
        key: "x".into(),
        value: "1".into(),
    };
    let request = Action::Request {
        client: 1,
        node,
        op,
    };
    world.main_mut().act(&request).expect("the client is idle");
    while !world.main().is_idle(1) && world.step() {}
    let done = world.main().view(0).clients[0].done.clone();
    let outcome = done.last().and_then(|done| done.outcome.clone());
    assert_eq!(outcome.as_deref(), Some("ok"), "the write is acknowledged");
    assert_eq!(world.main().violation(), None, "so far nothing is wrong");
    for node in 1..=nodes {
        world
            .main_mut()
            .act(&Action::Crash(node))
            .expect("the node is running");
    }
    for node in 1..=nodes {
        world
            .main_mut()
            .act(&Action::Restart(node))
            .expect("the node has crashed");
    }
    run_micros(&mut world, 3_000_000);
    world
}

fn run_micros(world: &mut World, micros: u64) {
    let until = world.now() + micros;
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
    }
}

/// Whether any node has the key in its store.
fn survives(world: &World) -> bool {
    let view = world.main().view(world.now());
    let stores = view.nodes.iter().filter_map(|card| card.view.as_ref());
    stores.map(|view| view.store.keys).any(|keys| keys > 0)
}

#[test]
fn correct_disks_survive_power_cut() {
    for nodes in [1, 3, 5] {
        let volatile_syncs = 0;
        let world = power_cut(nodes, volatile_syncs);
        assert!(survives(&world), "{nodes} nodes");
        assert_eq!(world.main().violation(), None, "{nodes} nodes");
    }
}

/// These disks report a sync while the data is still in a volatile cache. A power cut loses their
/// last `volatile_syncs` syncs.
#[test]
fn volatile_cache_loses_acknowledged_write() {
    for nodes in [1, 3, 5] {
        let volatile_syncs = 2;
        let world = power_cut(nodes, volatile_syncs);
        assert!(!survives(&world), "{nodes} nodes");
        let violation = world.main().violation().expect("a committed entry is gone");
        assert_eq!(violation.check, "Leader completeness", "{nodes} nodes");
    }
}

#[test]
fn deep_volatile_cache_is_detected() {
    // The hard state is lost too, so a different check may fail first.
    let nodes = 5;
    let volatile_syncs = 64;
    let world = power_cut(nodes, volatile_syncs);
    assert!(!survives(&world));
    assert!(world.main().violation().is_some());
}

#[test]
fn volatile_cache_is_deterministic() {
    let nodes = 3;
    let hash_with_volatile_syncs = |count| power_cut(nodes, count).main().hash();
    assert_eq!(hash_with_volatile_syncs(2), hash_with_volatile_syncs(2));
    assert_ne!(hash_with_volatile_syncs(2), hash_with_volatile_syncs(0));
}
