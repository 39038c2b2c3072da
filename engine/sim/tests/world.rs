//! Basic simulator tests: the same seed gives the same run, faults have their described effects,
//! clients get responses, and a healed cluster works.

use crate::random_run;
use raftwerk_core::StableHasher;
use raftwerk_sim::{Action, Op, Setup, World, heal, state_hashes};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::{ClusterView, NodeCondition, OperationView};
use std::hash::Hasher;

fn stable_cluster(nodes: u64) -> (World, u64) {
    let mut world = World::new(&Setup::playground(nodes, 11));
    while world.now() < 2_000_000 && world.step() {}
    let leader = world
        .main()
        .newest_leader()
        .expect("two seconds are enough for an election");
    (world, leader)
}

fn run_micros(world: &mut World, micros: u64) {
    let until = world.now() + micros;
    while world.next_time().is_some_and(|next| next <= until) {
        world.step();
    }
    assert_eq!(world.main().violation(), None);
}

fn view(world: &World) -> ClusterView {
    world.main().view(world.now())
}

fn put(key: &str, value: &str) -> Op {
    Op::Put {
        key: key.into(),
        value: value.into(),
    }
}

fn get(key: &str, mode: ReadMode) -> Op {
    Op::Get {
        key: key.into(),
        mode,
    }
}

/// Runs an operation of client 1 to its end.
fn send_request(world: &mut World, node: u64, op: Op) -> OperationView {
    world
        .main_mut()
        .act(&Action::Request {
            client: 1,
            node,
            op,
        })
        .expect("the client is idle");
    while !world.main().is_idle(1) && world.step() {}
    view(world).clients[0]
        .done
        .last()
        .cloned()
        .expect("the operation has finished")
}

#[test]
fn same_seed_gives_same_run() {
    for seed in 0..10 {
        let hashes = state_hashes(seed, 2_000);
        assert_eq!(hashes, state_hashes(seed, 2_000));
        assert_ne!(hashes, state_hashes(seed + 1, 2_000));
        assert!(hashes.array_windows().all(|[one, next]| one != next));
    }
}

/// A link may store a fault plan, so these runs must stay as they are in every release.
#[test]
fn random_runs_keep_their_fingerprints() {
    let mut digest = StableHasher::new();
    for seed in 0..20 {
        let mut world = World::new(&Setup::random(seed));
        while world.main().events() < 5_000 && world.step() {
            digest.write_u32(world.main().fingerprint());
        }
    }
    assert_eq!(digest.finish(), 0xaf2c_1812_4042_acd3);
}

#[test]
fn tracing_does_not_change_a_run() {
    let setup = Setup::random(4);
    let mut untraced = World::new(&setup);
    let mut traced_world = World::traced(&setup);
    for _ in 0..5_000 {
        assert_eq!(untraced.step(), traced_world.step());
        assert_eq!(untraced.main().hash(), traced_world.main().hash());
    }
}

#[test]
fn short_random_runs_pass_and_make_progress() {
    let mut commits = 0;
    let mut elections = 0;
    for seed in 0..30 {
        let counts = random_run(seed, 4_000).main().counts();
        commits += counts.commits;
        elections += counts.elections;
    }
    assert!(
        commits > 1_000 && elections > 50,
        "{commits} commits, {elections} elections"
    );
}

#[test]
fn clients_write_and_read_through_any_node() {
    let (mut world, leader) = stable_cluster(5);
    let follower = leader % 5 + 1;
    let result = send_request(&mut world, follower, put("x", "1"));
    assert_eq!(result.outcome.as_deref(), Some("ok"));
    assert_eq!(result.node, leader, "it followed the hint");
    for mode in [ReadMode::Leader, ReadMode::Follower] {
        let result = send_request(&mut world, follower, get("x", mode));
        assert_eq!(result.answer.as_deref(), Some("x=1 at revision 2"));
    }
    let op = Op::CompareAndSet {
        key: "x".into(),
        expect: Some("7".into()),
        value: "8".into(),
    };
    let result = send_request(&mut world, leader, op);
    assert_eq!(result.outcome.as_deref(), Some("failed"));
    let result = send_request(&mut world, leader, Op::Delete { key: "x".into() });
    assert_eq!(result.answer.as_deref(), Some("deleted as revision 3"));
    let result = send_request(&mut world, leader, get("x", ReadMode::Stale));
    assert!(
        result
            .answer
            .is_some_and(|text| text.starts_with("x is not set (at most "))
    );
}

#[test]
fn invalid_actions_change_nothing() {
    let (mut world, leader) = stable_cluster(3);
    let action = Action::Request {
        client: 1,
        node: leader,
        op: put("x", "1"),
    };
    world.main_mut().act(&action).unwrap();
    let hash = world.main().hash();
    assert_eq!(
        world.main_mut().act(&action).unwrap_err().to_string(),
        "Client 1 is still waiting for the response to put x=1."
    );
    let message = world
        .main_mut()
        .act(&Action::Crash(4))
        .unwrap_err()
        .to_string();
    assert_eq!(message, "There is no S4; the nodes are S1 to S3.");
    let message = world
        .main_mut()
        .act(&Action::Restart(leader))
        .unwrap_err()
        .to_string();
    assert_eq!(message, format!("S{leader} has not crashed."));
    let action = Action::Request {
        client: 2,
        node: 1,
        op: put("", "1"),
    };
    assert!(
        world
            .main_mut()
            .act(&action)
            .unwrap_err()
            .to_string()
            .contains("key is empty")
    );
    let message = world
        .main_mut()
        .act(&Action::TimeOut(leader))
        .unwrap_err()
        .to_string();
    assert!(message.contains("is the leader"));
    assert_eq!(
        world.main().hash(),
        hash,
        "a rejected action must change nothing"
    );
}

#[test]
fn write_outcome_is_unknown_without_quorum() {
    let (mut world, leader) = stable_cluster(3);
    assert_eq!(
        send_request(&mut world, leader, put("x", "0"))
            .outcome
            .as_deref(),
        Some("ok")
    );
    let others: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
    for node in &others {
        world.main_mut().act(&Action::Crash(*node)).unwrap();
    }
    let result = send_request(&mut world, leader, put("x", "1"));
    assert_eq!(result.outcome.as_deref(), Some("unknown"), "{result:?}");
    for node in &others {
        world.main_mut().act(&Action::Restart(*node)).unwrap();
    }
    run_micros(&mut world, 3_000_000);
    assert_eq!(
        send_request(&mut world, 1, put("x", "2"))
            .outcome
            .as_deref(),
        Some("ok")
    );
}

#[test]
fn crash_loses_only_unsynced_writes() {
    let mut setup = Setup::playground(1, 1);
    setup.disk.sync_min = 50_000;
    setup.disk.sync_max = 50_000;
    let mut world = World::new(&setup);
    run_micros(&mut world, 2_000_000);
    let action = Action::Request {
        client: 1,
        node: 1,
        op: put("x", "1"),
    };
    world.main_mut().act(&action).unwrap();
    // Entry 4 is the write, after the membership, the no-op and the session.
    while view(&world).nodes[0].view.as_ref().unwrap().log.last < 4 {
        assert!(world.step());
    }
    let before = view(&world).nodes[0].view.clone().unwrap();
    assert_eq!((before.disk.durable, before.disk.writing), (3, 1));
    world.main_mut().act(&Action::Crash(1)).unwrap();
    let after = view(&world).nodes[0].clone();
    assert_eq!(after.condition, NodeCondition::Crashed);
    assert_eq!(
        after.view.unwrap().log.last,
        3,
        "the unsynced entry is lost"
    );
    world.main_mut().act(&Action::Restart(1)).unwrap();
    run_micros(&mut world, 10_000_000);
    let done = view(&world).clients[0].done.clone();
    assert_eq!(
        done.last().unwrap().outcome.as_deref(),
        Some("ok"),
        "the client tried again"
    );
}

#[test]
fn frozen_leader_is_replaced_then_follows() {
    let (mut world, leader) = stable_cluster(5);
    world.main_mut().act(&Action::Freeze(leader)).unwrap();
    run_micros(&mut world, 3_000_000);
    let next = world.main().newest_leader().unwrap();
    assert_ne!(next, leader);
    world.main_mut().act(&Action::Thaw(leader)).unwrap();
    run_micros(&mut world, 1_000_000);
    let thawed = view(&world).nodes[leader as usize - 1]
        .view
        .clone()
        .unwrap();
    assert_eq!(thawed.leader, Some(next));
}

#[test]
fn only_majority_side_of_partition_makes_progress() {
    let (mut world, leader) = stable_cluster(5);
    let other = leader % 5 + 1;
    world
        .main_mut()
        .act(&Action::Partition(vec![vec![leader, other]]))
        .unwrap();
    let groups = view(&world).groups;
    assert_eq!(groups.len(), 2);
    // The first group holds the three nodes that the action did not list.
    assert!(groups[0].quorum && !groups[1].quorum);
    run_micros(&mut world, 3_000_000);
    assert!(![leader, other].contains(&world.main().newest_leader().unwrap()));
    world.main_mut().act(&Action::Heal).unwrap();
    assert!(view(&world).groups.is_empty());
    run_micros(&mut world, 2_000_000);
    assert_eq!(
        send_request(&mut world, leader, put("x", "1"))
            .outcome
            .as_deref(),
        Some("ok")
    );
}

#[test]
fn one_way_cut_blocks_one_direction() {
    let (mut world, _) = stable_cluster(3);
    world
        .main_mut()
        .act(&Action::Cut { from: 1, to: 2 })
        .unwrap();
    assert_eq!(view(&world).cuts, vec![(1, 2)]);
    for _ in 0..200 {
        world.step();
        let shown = view(&world);
        let crosses_cut =
            |flight: &&raftwerk_wire::view::InFlightMessage| (flight.from, flight.to) == (1, 2);
        assert!(
            shown
                .flights
                .iter()
                .filter(crosses_cut)
                .all(|flight| flight.lost)
        );
        assert!(
            shown
                .flights
                .iter()
                .filter(|flight| !crosses_cut(flight))
                .all(|flight| !flight.lost)
        );
    }
}

#[test]
fn messages_can_be_dropped_delivered_and_duplicated() {
    let (mut world, _) = stable_cluster(3);
    while view(&world).flights.len() < 2 {
        world.step();
    }
    let flights = view(&world).flights;
    let first = flights[0].id;
    let second = flights[1].id;
    world.main_mut().act(&Action::Duplicate(first)).unwrap();
    assert_eq!(view(&world).flights.len(), flights.len() + 1);
    world.main_mut().act(&Action::Drop(first)).unwrap();
    assert!(view(&world).flights.iter().all(|flight| flight.id != first));
    assert!(world.main_mut().act(&Action::Drop(first)).is_err());
    world.main_mut().act(&Action::Deliver(second)).unwrap();
    let due = view(&world)
        .flights
        .iter()
        .find(|flight| flight.id == second)
        .unwrap()
        .due;
    assert_eq!(due, Some(world.now()));
}

#[test]
fn smallest_and_largest_clusters_work() {
    for nodes in [1, 2, 9] {
        let (mut world, _) = stable_cluster(nodes);
        assert_eq!(
            send_request(&mut world, 1, put("x", "1"))
                .outcome
                .as_deref(),
            Some("ok")
        );
    }
}

#[test]
fn healing_reports_lack_of_progress() {
    let mut setup = Setup::playground(3, 1);
    // Slower than any election timeout: no leader can ever be heard in time.
    setup.network.delay_min = 2_000_000;
    setup.network.delay_max = 2_000_000;
    setup.client_timeouts.operation = 3_000_000;
    let mut world = World::new(&setup);
    heal(&mut world);
    assert_eq!(
        world.main().violation().map(|violation| violation.check),
        Some("Progress after healing")
    );
}
