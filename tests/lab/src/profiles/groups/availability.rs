//! Availability under a single fault (thesis 4.2.3, 6.2, 9.6).
//!
//! The cluster is otherwise fault-free, so every wait has a known bound, and exceeding it is a bug.

use raftwerk_core::NodeId;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Action, NetworkModel, Op, Purpose, Setup, Stream, Workload, World};

/// The time to elect a leader and become idle, in election timeouts.
const SETTLE_TIMEOUTS: u64 = 20;

/// A fault-free cluster of 3, 5 or 7 nodes, with occasional client requests.
pub(super) fn setup(seed: u64) -> Setup {
    let mut rng = Stream::new(seed, Purpose::Profile, 2);
    let nodes = [3, 5, 7][rng.below(3) as usize];
    let base = Setup::playground(nodes, seed);
    let delay_min = rng.between(500, 5_000);
    Setup {
        network: NetworkModel {
            delay_min,
            delay_max: delay_min + rng.between(500, 5_000),
            ..base.network
        },
        workload: Workload {
            pause_min: 50_000,
            pause_max: 400_000,
            keys: 2,
            // These are relative weights, so writes and reads are equally frequent.
            put: 1,
            read_leader: 1,
            ..Workload::default()
        },
        ..base
    }
}

/// Like [`setup`], but no client writes, so all logs are equal.
pub(super) fn idle(seed: u64) -> Setup {
    Setup {
        workload: Workload::default(),
        ..setup(seed)
    }
}

/// A follower is isolated for several election timeouts, and reconnects. The leader must not change
/// (thesis 9.6).
pub(super) fn follower_rejoins(world: &mut World) {
    let Some((leader, node, mut rng)) = await_leader(world) else {
        return;
    };
    act(world, Action::Isolate(node));
    run_for(world, rng.between(500_000, 3_000_000));
    act(world, Action::Reconnect(node));
    assert_leader_stays(world, leader, &format!("S{node} came back"));
}

/// One follower stops receiving the leader's messages. The leader must not change (thesis 4.2.3).
pub(super) fn one_way_partition(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    let from = leader;
    let to = node;
    act(world, Action::Cut { from, to });
    assert_leader_stays(
        world,
        leader,
        &format!("S{node} stopped receiving its messages"),
    );
}

/// The leader is partitioned with a minority. It must soon step down (thesis 6.2), and the majority
/// must elect a new leader.
pub(super) fn minority_leader(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    let nodes = world.main().setup().nodes;
    let mut minority = vec![leader];
    if nodes > 3 {
        minority.push(node);
    }
    act(world, Action::Partition(vec![minority.clone()]));
    // Responses that were in flight still count, and the last one may answer a heartbeat.
    let timing = world.main().setup().timing;
    let network = world.main().setup().network;
    let bound = timing.election_max.0 + timing.heartbeat.0 + 2 * network.delay_max;
    run_for(world, bound);
    if matches!(world.main().node_status(leader), Some((Role::Leader, ..))) {
        let detail =
            format!("S{leader} leads {minority:?} of {nodes} nodes for more than {bound} us");
        return world.main_mut().report_unavailable(detail);
    }
    run_for(world, settle_time(world));
    if !world
        .main()
        .leaders()
        .any(|NodeId(node)| !minority.contains(&node))
    {
        world.main_mut().report_unavailable(format!(
            "no node leads except {minority:?}, of {nodes} nodes"
        ));
    }
}

/// Waits for a stable leader. Returns it, a random follower and a random stream, or reports a
/// violation.
pub(super) fn await_leader(world: &mut World) -> Option<(u64, u64, Stream)> {
    run_for(world, settle_time(world));
    // The number only keeps this random stream apart from those of the other profiles.
    let mut rng = Stream::new(world.main().setup().seed, Purpose::Profile, 3);
    let nodes = world.main().setup().nodes;
    let leaders: Vec<u64> = world.main().leaders().map(|node| node.0).collect();
    if let [leader] = leaders[..] {
        // Step 1 to `nodes - 1` places past the leader, wrapping around, to pick any other node.
        let node = (leader + rng.within(1, nodes - 1) - 1) % nodes + 1;
        return Some((leader, node, rng));
    }
    let settle_time = settle_time(world);
    world
        .main_mut()
        .report_unavailable(format!("{leaders:?} lead after {settle_time} us"));
    None
}

fn settle_time(world: &World) -> u64 {
    SETTLE_TIMEOUTS * world.main().setup().timing.election_max.0
}

/// Runs for three seconds, and reports a violation if an election succeeds. `cause` describes the
/// preceding fault.
pub(super) fn assert_leader_stays(world: &mut World, leader: u64, cause: &str) {
    let elections = world.main().counts().elections;
    run_for(world, 3_000_000);
    if world.main().counts().elections != elections {
        let next = world.main().newest_leader().unwrap_or_default();
        let detail = format!("S{leader} was healthy; {cause}, and S{next} was elected");
        world.main_mut().report_unavailable(detail);
    }
}

/// Sends a write from client 1 to a node.
pub(super) fn put(world: &mut World, node: u64, value: &str) {
    put_as(world, 1, node, value);
}

/// Like [`put`], for a given client.
pub(super) fn put_as(world: &mut World, client: u64, node: u64, value: &str) {
    let op = Op::Put {
        key: "x".into(),
        value: value.into(),
    };
    act(world, Action::Request { client, node, op });
}

pub(super) fn act(world: &mut World, action: Action) {
    world
        .main_mut()
        .act(&action)
        .expect("the action is always possible");
}

/// Runs for `micros` microseconds, or until a check fails.
pub(super) fn run_for(world: &mut World, micros: u64) {
    run_until(world, micros, |_| false);
}

/// Runs until `condition` holds, a check fails, or `micros` microseconds have passed.
pub(super) fn run_until(world: &mut World, micros: u64, condition: impl Fn(&World) -> bool) {
    let end = world.now() + micros;
    let has_next_event = |world: &World| world.next_time().is_some_and(|next| next <= end);
    while world.main().violation().is_none() && !condition(world) && has_next_event(world) {
        world.step();
    }
}
