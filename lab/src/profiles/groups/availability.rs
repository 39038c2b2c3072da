//! Availability under a single fault (thesis 4.2.3, 6.2, 9.6).
//!
//! The cluster is otherwise fault-free, so every wait has a known bound, and exceeding it is a bug.

use raftwerk_core::NodeId;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Action, NetworkModel, Op, Purpose, Setup, Stream, Workload, World};

/// The time to elect a leader and become idle, in election timeouts.
const STARTED: u64 = 20;

/// A fault-free world of 3, 5 or 7 nodes; clients write now and then.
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

/// A follower is isolated for several election timeouts, and reconnects. The leader must not change (9.6).
pub(super) fn follower_rejoins(world: &mut World) {
    let Some((leader, node, mut rng)) = started(world) else {
        return;
    };
    act(world, Action::Isolate(node));
    play(world, rng.between(500_000, 3_000_000));
    act(world, Action::Reconnect(node));
    stays(world, leader, &format!("S{node} came back"));
}

/// One follower stops receiving the leader's messages. The leader must not change (4.2.3).
pub(super) fn one_way_partition(world: &mut World) {
    let Some((leader, node, _)) = started(world) else {
        return;
    };
    let (from, to) = (leader, node);
    act(world, Action::Cut { from, to });
    stays(
        world,
        leader,
        &format!("S{node} stopped receiving its messages"),
    );
}

/// The leader is cut off with less than half of the nodes: it must soon step down (6.2), and the
/// others must elect another.
pub(super) fn minority_leader(world: &mut World) {
    let Some((leader, node, _)) = started(world) else {
        return;
    };
    let nodes = world.setup().nodes;
    let mut minority = vec![leader];
    minority.extend((nodes > 3).then_some(node));
    act(world, Action::Partition(vec![minority.clone()]));
    // Responses that were in flight still count, and the last one may answer a heartbeat.
    let (timing, network) = (world.setup().timing, world.setup().network);
    let bound = timing.election_max.0 + timing.heartbeat.0 + 2 * network.delay_max;
    play(world, bound);
    if matches!(world.node_status(leader), Some((Role::Leader, ..))) {
        let late =
            format!("S{leader} leads {minority:?} of {nodes} nodes for more than {bound} us");
        return world.report_unavailable(late);
    }
    play(world, long(world));
    if !world
        .leaders()
        .any(|NodeId(node)| !minority.contains(&node))
    {
        world.report_unavailable(format!(
            "no node leads except {minority:?}, of {nodes} nodes"
        ));
    }
}

/// Waits until the world has a leader; returns it, another node, and a random stream.
pub(super) fn started(world: &mut World) -> Option<(u64, u64, Stream)> {
    play(world, long(world));
    let mut rng = Stream::new(world.setup().seed, Purpose::Profile, 3);
    let nodes = world.setup().nodes;
    let leaders: Vec<u64> = world.leaders().map(|node| node.0).collect();
    if let [leader] = leaders[..] {
        let node = (leader + rng.within(1, nodes - 1) - 1) % nodes + 1;
        return Some((leader, node, rng));
    }
    let long = long(world);
    world.report_unavailable(format!("{leaders:?} lead after {long} us"));
    None
}

fn long(world: &World) -> u64 {
    STARTED * world.setup().timing.election_max.0
}

/// Runs for a while; no other node may be elected.
pub(super) fn stays(world: &mut World, leader: u64, since: &str) {
    let elections = world.counts().elections;
    play(world, 3_000_000);
    if world.counts().elections != elections {
        let next = world.newest_leader().unwrap_or_default();
        let detail = format!("S{leader} was healthy; {since}, and S{next} was elected");
        world.report_unavailable(detail);
    }
}

/// A client writes through a node.
pub(super) fn put(world: &mut World, node: u64, value: &str) {
    put_by(world, 1, node, value);
}

/// Like [`put`], for a given client.
pub(super) fn put_by(world: &mut World, client: u64, node: u64, value: &str) {
    let op = Op::Put {
        key: "x".into(),
        value: value.into(),
    };
    act(world, Action::Ask { client, node, op });
}

pub(super) fn act(world: &mut World, what: Action) {
    world.act(&what).expect("possible at any time");
}

/// Runs for this long, or until a check fails.
pub(super) fn play(world: &mut World, micros: u64) {
    until(world, micros, |_| false);
}

/// Runs until a condition holds, a check fails, or the time is over.
pub(super) fn until(world: &mut World, micros: u64, holds: impl Fn(&World) -> bool) {
    let end = world.now() + micros;
    let due = |world: &World| world.next_time().is_some_and(|next| next <= end);
    while world.violation().is_none() && !holds(world) && due(world) {
        world.step();
    }
}
