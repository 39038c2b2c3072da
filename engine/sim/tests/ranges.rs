//! Sharded clusters, in the situations in which other partitioned stores have had bugs.
//! Reads routed by a stale map are in `tests/lab/tests/ranges.rs`.

use raftwerk_core::{StableHasher, Time};
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Action, Counts, History, Run, Setup};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{LeaderReport, RangeChange, ReconfigureStep};
use std::hash::{Hash, Hasher};

use crate::sharded::{
    GROUP_OF_S, NO_ZONES, act, create_range, loaded_cluster, move_to_4, run_until, ticks,
    writes_per_million_ticks,
};

// The Raft group of the routing table (the map), and that of the first range.
const MAIN_GROUP: GroupId = GroupId(0);
const GROUP_OF_R: GroupId = GroupId(1);

/// Splits range "r" at its median key. The new range "s" becomes Raft group 2.
fn split() -> Event {
    Event::Change(RangeChange::Split {
        name: "r".into(),
        at: None,
        to: None,
        new: "s".into(),
    })
}

/// The nodes that hold replicas of the first range.
fn replica_nodes(cluster: &Cluster) -> Vec<NodeId> {
    cluster.map().ranges[0]
        .replicas
        .iter()
        .map(|replica| replica.node)
        .collect()
}

/// Node 4 is frozen, so the range's leader sends to a replica that node 4 has not created yet.
#[test]
fn messages_to_uncreated_replica_are_harmless() {
    let mut cluster = loaded_cluster();
    cluster.act_when_idle(vec![move_to_4(), Event::Freeze(NodeId(4))]);
    run_until(&mut cluster, |cluster| {
        cluster
            .group(GROUP_OF_R)
            .peer_messages()
            .iter()
            .any(|message| message.to == 4)
    });
    assert!(cluster.group(GROUP_OF_R).raft(4).is_none());
    cluster.finish().unwrap();
    assert_eq!(replica_nodes(&cluster), [NodeId(1), NodeId(2), NodeId(4)]);
}

/// A move to node 4 is cancelled while its new replica in Raft group 1 receives a snapshot. The
/// replica is destroyed without installing it.
#[test]
fn replica_is_destroyed_during_snapshot_transfer() {
    let mut cluster = loaded_cluster();
    cluster.act_when_idle(vec![move_to_4()]);
    run_until(&mut cluster, |cluster| {
        !cluster.group(GROUP_OF_R).chunks().is_empty()
    });
    ticks(&mut cluster, 3);
    // Freeze node 4 while chunks are in flight. The move to the unresponsive node is cancelled,
    // which retires its replica. The queued chunks arrive when node 4 resumes.
    run_until(&mut cluster, |cluster| {
        !cluster.group(GROUP_OF_R).chunks().is_empty()
    });
    act(&mut cluster, Event::Freeze(NodeId(4)));
    run_until(&mut cluster, |cluster| {
        cluster.map().ranges[0].has_retired(ReplicaId(4))
    });
    act(&mut cluster, Event::Start(NodeId(4)));
    run_until(&mut cluster, |cluster| {
        let store = cluster.group(GROUP_OF_R).store(4);
        assert!(
            store.is_none_or(|store| store.keys() == 0),
            "the snapshot must not be installed"
        );
        store.is_none()
    });
    cluster.finish().unwrap();
    assert!(cluster.group(GROUP_OF_R).raft(4).is_none());
    assert_eq!(replica_nodes(&cluster), [NodeId(1), NodeId(2), NodeId(3)]);
}

/// A node with a stale routing table sends a write to the wrong Raft group, which rejects it. The
/// retry reaches the new range "s", group 2.
#[test]
fn write_routed_by_stale_map_reaches_its_range() {
    let mut cluster = loaded_cluster();
    // Node 4 is cut off, so its map does not get the new range.
    cluster.act_when_idle(vec![
        Event::CutOff(vec![NodeId(4)]),
        create_range("s", "g".."m"),
    ]);
    run_until(&mut cluster, |cluster| cluster.map().ranges.len() == 2);
    let before = cluster.totals().misrouted;
    act(
        &mut cluster,
        Event::Write {
            node: NodeId(4),
            key: "hat".into(),
        },
    );
    cluster.finish().unwrap();
    assert_eq!(cluster.totals().misrouted, before + 1);
    let max_keys = 9;
    assert!(
        cluster
            .group(GROUP_OF_S)
            .keys(max_keys)
            .contains(&"hat".to_string())
    );
}

/// A node with a stale routing table sends a write to a replica that has been removed from its
/// range.
#[test]
fn write_routed_to_retired_leader_reaches_new_leader() {
    let nodes = 5;
    let ranges = 1;
    let mut cluster = Cluster::playground(nodes, ranges);
    let range = cluster.map().ranges[0].clone();
    let old_leader = cluster.view().report(GROUP_OF_R).unwrap().replica;
    let name = range.name.clone();
    let from = range.node_of(old_leader).unwrap();
    // Move the leader's replica to node 4 while its old node is cut off, so that the old node keeps
    // an outdated map.
    cluster.act_when_idle(vec![
        Event::CutOff(vec![from]),
        Event::Change(RangeChange::Move {
            name,
            from,
            to: NodeId(4),
        }),
        writes_per_million_ticks(0),
    ]);
    run_until(&mut cluster, |cluster| {
        cluster.map().ranges[0].has_retired(old_leader)
    });
    // The cut-off node still runs the removed replica, and its map still lists that replica.
    assert_eq!(
        cluster.view_of(from).map.ranges[0].replicas[0].id,
        old_leader
    );
    assert!(cluster.group(GROUP_OF_R).raft(old_leader.0).is_some());
    let key = "cat".to_string();
    act(&mut cluster, Event::Write { node: from, key });
    run_until(&mut cluster, |cluster| cluster.acked_write("cat").is_some());
    cluster.finish().unwrap();
}

/// Replica IDs are never reused, and the simulator supports 31 per range. A further move is
/// rejected.
#[test]
fn range_uses_up_to_31_replica_ids() {
    let mut setup = Setup::playground(4, 1);
    setup.has_more_ids = true;
    let mut cluster = Cluster::new(setup, NO_ZONES);
    cluster.act_when_idle(vec![
        create_range("r", "a".."g"),
        writes_per_million_ticks(200_000),
    ]);
    // Rotate the three replicas through four nodes: 1 to 4, 2 to 1, 3 to 2, 4 to 3, and so on. Each
    // of the 28 moves uses a new ID, from 4 to 31.
    for to in (0..28).map(|round| (round + 3) % 4 + 1) {
        let name = "r".into();
        let from = to % 4 + 1;
        cluster.act_when_idle(vec![Event::Change(RangeChange::Move {
            name,
            from: NodeId(from),
            to: NodeId(to),
        })]);
    }
    cluster.finish().unwrap();
    // The range now has the last three IDs, so another move must fail.
    assert_eq!(
        cluster.map().ranges[0].target_voters(),
        [ReplicaId(29), ReplicaId(30), ReplicaId(31)]
    );
    cluster.act_when_idle(vec![Event::Change(RangeChange::Move {
        name: "r".into(),
        from: NodeId(1),
        to: NodeId(4),
    })]);
    cluster.finish().unwrap();
    assert!(cluster.take_rejection().unwrap().contains("31 replica IDs"));
}

/// A key is written while a range that would cover it is being created. The new range would start
/// empty and hide the key, so its creation is rejected.
#[test]
fn new_range_does_not_hide_concurrent_write() {
    let mut cluster = loaded_cluster();
    let node = cluster.view().leader.unwrap();
    cluster.act_when_idle(vec![
        Event::Write {
            node,
            key: "hat".into(),
        },
        create_range("s", "g".."m"),
    ]);
    cluster.finish().unwrap();
    assert!(cluster.take_rejection().unwrap().contains("keys exist"));
    assert_eq!(cluster.map().ranges.len(), 1);
}

/// One node leaves and another joins while a replica is being moved.
#[test]
fn members_change_during_a_move() {
    for leaving_node in 1..=5 {
        let mut cluster = loaded_cluster();
        cluster.act_when_idle(vec![move_to_4(), writes_per_million_ticks(200_000)]);
        run_until(&mut cluster, |cluster| {
            !cluster.group(GROUP_OF_R).members().learners.is_empty()
        });
        act(&mut cluster, Event::Stop(NodeId(leaving_node)));
        act(&mut cluster, Event::Join);
        run_until(&mut cluster, |cluster| {
            // `moving` is 0 unless one of the range's replicas is being moved.
            let is_moving = cluster.map().ranges[0].moving > 0;
            cluster.totals().membership_changes > 0 && is_moving
        });
        // `finish` heals the cluster, waits until it is idle, and runs all checks.
        cluster.finish().unwrap();
        assert!(
            cluster
                .nodes()
                .map(|(id, _)| id)
                .eq((1..=6).map(NodeId).filter(|id| *id != NodeId(leaving_node)))
        );
    }
}

/// Two of the range's three nodes crash. Its replicas must stay where they are, and no node is
/// removed.
#[test]
fn range_without_quorum_is_not_moved() {
    let mut cluster = loaded_cluster();
    cluster.act_when_idle(vec![Event::Crash(NodeId(1)), Event::Crash(NodeId(2))]);
    ticks(&mut cluster, 400);
    assert_eq!(
        (replica_nodes(&cluster), cluster.nodes().count()),
        (vec![NodeId(1), NodeId(2), NodeId(3)], 5)
    );
    cluster.finish().unwrap();
}

/// `heal_majority` keeps as many nodes down as it can. It must leave two of a new range's three
/// replicas running, even though that Raft group has not started yet.
#[test]
fn majority_healing_keeps_quorum_of_unstarted_range() {
    let mut cluster = Cluster::new(Setup::playground(7, 1), NO_ZONES);
    cluster.act_when_idle(vec![create_range("r", "a".."g")]);
    run_until(&mut cluster, |cluster| !cluster.map().ranges.is_empty());
    let replica_nodes = replica_nodes(&cluster);
    for node in &replica_nodes {
        act(&mut cluster, Event::Crash(*node));
    }
    // The group itself knows no membership yet, so it would accept any loss.
    assert!(cluster.group(GROUP_OF_R).has_quorum_without(&[1, 2, 3]));
    let down = cluster.heal_majority();
    assert_eq!(
        replica_nodes
            .iter()
            .filter(|node| down.contains(node))
            .count(),
        1
    );
    run_until(&mut cluster, |cluster| {
        cluster.group(GROUP_OF_R).committed() > 0
    });
}

/// Replica placement transfers leadership to a range's preferred replica, and tries again if the
/// first transfer fails.
#[test]
fn failed_transfer_is_retried_after_target_responds() {
    let cluster = loaded_cluster();
    // Replay the range's Raft group on its own. Replica 1 leads, and replica 2 is made the
    // preferred leader. Start a transfer to replica 2, and drop its TimeoutNow.
    let mut world = History::of_run(&cluster.run_of(GROUP_OF_R)).world().clone();
    let mut view = cluster.view().clone();
    view.map.ranges[0].preferred = ReplicaId(2);
    world
        .main_mut()
        .act(&Action::Transfer {
            node: 1,
            to: Some(2),
        })
        .unwrap();
    let request = world
        .main()
        .peer_messages()
        .into_iter()
        .find(|message| message.kind == "TimeoutNow");
    world
        .main_mut()
        .act(&Action::Drop(request.unwrap().id))
        .unwrap();
    // What the replica placement logic would tell replica 1 to do next, given a report of its
    // current state. This is `None` while the failed transfer is still running.
    let next_step = |world: &raftwerk_sim::World| {
        let raft = world
            .main()
            .raft(1)
            .filter(|raft| raft.view().transfer().is_none())?;
        // The version of the routing table that the leader reports to know.
        let generation = 1;
        view.next_step(&LeaderReport::of(
            GROUP_OF_R,
            generation,
            raft,
            world.main().store(1)?,
        )?)
    };
    // Placement must ask for the transfer again, and the second attempt must succeed.
    assert!((0..1_000).any(
        |_| world.step() && next_step(&world) == Some(ReconfigureStep::Transfer(ReplicaId(2)))
    ));
    world
        .main_mut()
        .act(&Action::Transfer {
            node: 1,
            to: Some(2),
        })
        .unwrap();
    assert!((0..100).any(|_| world.step() && world.main().newest_leader() == Some(2)));
}

#[test]
fn split_survives_power_cut_at_any_time() {
    let mut start = loaded_cluster();
    start.act_when_idle(vec![split(), writes_per_million_ticks(500_000)]);
    run_until(&mut start, |cluster| cluster.map().migration.is_some());
    // Every three ticks of the migration, cut the power in a copy of the cluster.
    while start.map().migration.is_some() {
        let mut cluster = start.clone();
        (1..=5).for_each(|node| act(&mut cluster, Event::Crash(NodeId(node))));
        cluster.finish().unwrap();
        // The new range must have received a key from the upper half.
        let max_keys = 99;
        assert!(
            cluster
                .group(GROUP_OF_S)
                .keys(max_keys)
                .contains(&"a7".to_string())
        );
        ticks(&mut start, 3);
    }
}

/// After a split, a move, a join and a crash, each Raft group's recorded actions reproduce its
/// state without the other groups.
#[test]
fn each_group_replays_as_its_own_run() {
    let mut cluster = loaded_cluster();
    cluster.act_when_idle(vec![
        split(),
        move_to_4(),
        Event::Join,
        Event::Crash(NodeId(1)),
    ]);
    cluster.finish().unwrap();
    for group in [MAIN_GROUP, GROUP_OF_R, GROUP_OF_S] {
        assert_replays(&cluster.run_of(group), &cluster, group);
    }
}

/// The web UI puts a run into its URL if the encoded run has at most 60,000 characters. The run of
/// the group that stores the routing table (the map) must stay well below that, even after 25
/// changes.
#[test]
fn main_run_fits_in_link_after_many_map_changes() {
    let nodes = 3;
    let ranges = 4;
    let mut cluster = Cluster::playground(nodes, ranges);
    cluster.act_when_idle(vec![writes_per_million_ticks(0), Event::Join, Event::Join]);
    cluster.act_when_idle(vec![Event::Change(RangeChange::Drain { node: NodeId(1) })]);
    cluster.act_when_idle(vec![Event::Crash(NodeId(2))]);
    cluster.finish().unwrap();

    let run = cluster.run_of(MAIN_GROUP);
    // The routing table's generation counts its changes.
    let maps = cluster.map().generation;
    let token = run.to_token();
    assert!(
        maps >= 25 && token.len() < 30_000,
        "{maps} maps, {} characters",
        token.len()
    );
    let read = Run::from_token(&token).unwrap();
    assert_eq!(History::of_run(&read).hash(), History::of_run(&run).hash());
    assert_replays(&read, &cluster, MAIN_GROUP);
}

/// Asserts that replaying `run` alone reproduces the state of Raft group `group` in `cluster`.
///
/// `GroupView::hash` differs between the two, because it covers absolute times, and sequence numbers
/// that the groups of a cluster share. So this compares the parts of the state one by one.
#[track_caller]
fn assert_replays(run: &Run, cluster: &Cluster, group: GroupId) {
    let history = History::of_run(run);
    let original = cluster.group(group);
    // The replay starts at time 0, but the original group started `run.until` before now. Each
    // world is paired with its start time, so that the times in both can be compared.
    let worlds = [
        (history.world().main(), 0),
        (original, cluster.now() - run.until),
    ];
    for id in 1..=original.setup().nodes {
        let [replayed, expected] = worlds.map(|(world, start)| {
            let core = world.raft(id).map(|raft| {
                let timer = Some(raft.deadline()).filter(|at| *at != Time::NEVER);
                (raft.digest(), timer.map(|at| at.0 - start))
            });
            (
                core,
                world.node_status(id),
                hash(world.store(id)),
                world.synced(ReplicaId(id)),
                world.unsynced(ReplicaId(id)).count(),
            )
        });
        assert_eq!(replayed, expected, "group {group}, replica {id}");
    }
    let [replayed, expected] = worlds.map(|(world, start)| {
        let messages = world.messages().map(|(.., message)| hash(message));
        let operations =
            (1..=world.setup().clients).filter_map(move |id| world.last_operation(id).cloned());
        let operations = operations.map(|op| (op.started - start, op.ended - start, op.outcome));
        // Compare all counters except the number of events.
        let counts = Counts {
            events: 0,
            ..world.counts()
        };
        (
            Vec::from_iter(messages),
            Vec::from_iter(operations),
            counts,
            world.members(),
        )
    });
    assert_eq!(replayed, expected, "group {group}");
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = StableHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Stalled disks or cut links that leave no quorum stop all three Raft groups from committing.
#[test]
fn machine_faults_affect_all_its_groups() {
    let stalls = [1, 2].map(Action::StallDisk).to_vec();
    let cuts = [(1, 2), (2, 3), (3, 1)]
        .map(|(from, to)| Action::Cut { from, to })
        .to_vec();
    for faults in [stalls, cuts] {
        let nodes = 3;
        let ranges = 2;
        let mut cluster = Cluster::playground(nodes, ranges);
        for fault in faults {
            act(&mut cluster, Event::Machine(fault));
        }
        ticks(&mut cluster, 10);
        let committed =
            |cluster: &Cluster| [0, 1, 2].map(|group| cluster.group(GroupId(group)).committed());
        let before = committed(&cluster);
        ticks(&mut cluster, 200);
        assert_eq!(committed(&cluster), before);
        cluster.finish().unwrap();
    }
}
