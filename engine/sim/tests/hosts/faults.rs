//! The effects of low disk space (pitfall D7), and of restart and leadership transfer bursts.

use super::{CLIENT_1, act, node, run_micros};
use raftwerk_sim::{Action, Bursts, Op, SPACE_RESERVE, Setup, World, heal};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::NodeCondition;

fn condition(world: &World, id: u64) -> NodeCondition {
    world.main().node_status(id).expect("the node exists").2
}

fn send_request(world: &mut World, node: u64, op: Op) {
    let client = 1;
    act(world, Action::Request { client, node, op });
}

fn put(value: &str) -> Op {
    let key = "x".to_string();
    let value = value.to_string();
    Op::Put { key, value }
}

fn stable_cluster() -> (World, u64) {
    let mut world = World::traced(&Setup::playground(3, 1));
    run_micros(&mut world, 3_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 3 s");
    send_request(&mut world, leader, put("1"));
    run_micros(&mut world, 1_000_000);
    (world, leader)
}

/// How often the fault class with this report label has taken effect.
fn injected(world: &World, name: &str) -> u64 {
    let found = world
        .main()
        .injected()
        .by_class()
        .find(|(class, _)| *class == name);
    found.expect("the fault class exists").1
}

/// A leader that has only its reserved disk space left rejects writes, but keeps leading and
/// serving reads.
#[test]
fn d7_leader_low_on_space_serves_only_reads() {
    let (mut world, leader) = stable_cluster();
    let left = SPACE_RESERVE - 1;
    act(&mut world, Action::FillDisk { node: leader, left });
    send_request(&mut world, leader, put("2"));
    run_micros(&mut world, 2_000_000);
    assert!(
        !world.main().is_idle(CLIENT_1),
        "the client keeps retrying the rejected write"
    );
    run_micros(&mut world, 5_000_000);
    assert!(world.main().last_had_no_response(CLIENT_1));
    let key = "x".to_string();
    let mode = ReadMode::Leader;
    send_request(&mut world, leader, Op::Get { key, mode });
    run_micros(&mut world, 1_000_000);
    assert_eq!(world.main().responder(CLIENT_1), Some(leader));
    assert_eq!(
        world.main().newest_leader(),
        Some(leader),
        "the leader keeps its leadership"
    );
    act(&mut world, Action::FreeDisk(leader));
    send_request(&mut world, leader, put("3"));
    run_micros(&mut world, 1_000_000);
    assert_eq!(world.main().responder(CLIENT_1), Some(leader));
}

/// A follower cannot reject entries, so it also writes into its reserved disk space. When that is
/// used up too, a write fails and the node halts (pitfall D2), until an operator frees space and
/// restarts it.
#[test]
fn d7_full_follower_stops_without_data_loss() {
    let (mut world, leader) = stable_cluster();
    let follower = leader % 3 + 1;
    let before = node(&world, follower).disk.durable;
    // Leave the follower 100 free bytes, too few for the three writes below.
    act(
        &mut world,
        Action::FillDisk {
            node: follower,
            left: 100,
        },
    );
    for value in ["2", "3", "4"] {
        send_request(&mut world, leader, put(value));
        run_micros(&mut world, 1_000_000);
        assert_eq!(
            world.main().responder(CLIENT_1),
            Some(leader),
            "two of three have space"
        );
    }
    assert_eq!(condition(&world, follower), NodeCondition::Crashed);
    assert_eq!(injected(&world, "write without space"), 1);
    act(&mut world, Action::Restart(follower));
    run_micros(&mut world, 1_000_000);
    assert_eq!(
        condition(&world, follower),
        NodeCondition::Crashed,
        "still no space"
    );
    assert!(node(&world, follower).disk.durable >= before);
    heal(&mut world);
    assert_eq!(world.main().violation(), None);
}

/// Compaction frees space: the space of dropped entries can be used again.
#[test]
fn d7_compaction_frees_space() {
    let mut setup = Setup::playground(3, 1);
    setup.limits.snapshot_entries = 4;
    setup.limits.retained_entries = 0;
    let mut world = World::traced(&setup);
    run_micros(&mut world, 3_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 3 s");
    let follower = leader % 3 + 1;
    // Leave the follower 1,000 free bytes, which suffice only if compaction frees space.
    act(
        &mut world,
        Action::FillDisk {
            node: follower,
            left: 1_000,
        },
    );
    for number in 0..40 {
        send_request(&mut world, leader, put(&number.to_string()));
        run_micros(&mut world, 500_000);
    }
    assert!(node(&world, leader).log.last > 40);
    assert_eq!(condition(&world, follower), NodeCondition::Up);
}

/// A burst is a quick series of restarts or of leadership transfers. Each case enables one kind by
/// its weight, and names the fault counter that must show it.
#[test]
fn restart_and_transfer_bursts_occur_and_are_tolerated() {
    for (restart_weight, transfer_weight, name) in [
        (1, 0, "restart in a storm of them"),
        (0, 1, "transfer in a storm of them"),
    ] {
        let mut setup = Setup::playground(3, 5);
        setup.disk.keep_per_million = 500_000;
        setup.faults.bursts = Bursts {
            pause_min: 100_000,
            pause_max: 500_000,
            gap_max: 20_000,
            max_faults: 40,
            restart: restart_weight,
            transfer: transfer_weight,
        };
        let mut world = World::traced(&setup);
        run_micros(&mut world, 20_000_000);
        assert!(injected(&world, name) > 100, "{name}");
        heal(&mut world);
        assert_eq!(world.main().violation(), None, "{name}");
    }
}
