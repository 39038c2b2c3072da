//! Changing settings during a run: link quality, timeouts and new nodes.

use super::{ANY_PLAYHEAD, act, node, run_micros};
use raftwerk_core::NodeId;
use raftwerk_sim::{Action, History, Recording, Setup, World};
use raftwerk_wire::view::{LinkQuality, NodeCondition, Timeouts};

/// A cluster with a leader. Also returns the IDs of the leader and a follower.
fn stable_cluster(nodes: u64) -> (World, u64, u64) {
    let mut world = World::traced(&Setup::playground(nodes, 7));
    run_micros(&mut world, 2_000_000);
    let leader = world
        .main()
        .newest_leader()
        .expect("a leader is elected within 2 s");
    (world, leader, leader % nodes + 1)
}

fn delay_micros(min: u64, max: u64) -> LinkQuality {
    LinkQuality {
        delay_min: min,
        delay_max: max,
        ..LinkQuality::default()
    }
}

fn set_link(a: u64, b: u64, quality: LinkQuality) -> Action {
    Action::Link {
        ends: Some((a, b)),
        quality: Some(quality),
    }
}

fn set_all_links(quality: LinkQuality) -> Action {
    Action::Link {
        ends: None,
        quality: Some(quality),
    }
}

fn reset_all_links() -> Action {
    Action::Link {
        ends: None,
        quality: None,
    }
}

/// The shortest and the longest election timeout.
struct ElectionMicros(u64, u64);

struct HeartbeatMicros(u64);

fn timeouts(election: ElectionMicros, heartbeat: HeartbeatMicros) -> Action {
    let ElectionMicros(election_min, election_max) = election;
    let HeartbeatMicros(heartbeat) = heartbeat;
    Action::Timeouts(Some(Timeouts {
        election_min,
        election_max,
        heartbeat,
    }))
}

/// The delays of messages sent between two nodes from now on.
fn message_delays(world: &mut World, a: u64, b: u64) -> Vec<u64> {
    let since = world.now();
    let mut found = Vec::new();
    for _ in 0..2_000 {
        world.step();
        let flights = world.main().view(ANY_PLAYHEAD).flights.into_iter();
        let between = flights.filter(|flight| {
            flight.sent > since && [(a, b), (b, a)].contains(&(flight.from, flight.to))
        });
        found.extend(between.filter_map(|flight| Some(flight.due? - flight.sent)));
    }
    found
}

/// A delay set for one link takes precedence over the delay for all links, until both are reset.
/// Times are in microseconds.
#[test]
fn link_override_applies_until_reset() {
    let (mut world, leader, follower) = stable_cluster(3);
    let third = (1..=3).find(|id| ![leader, follower].contains(id)).unwrap();
    act(
        &mut world,
        set_link(follower, leader, delay_micros(40_000, 45_000)),
    );
    assert_eq!(
        world.main().settings().link(leader, follower).to_string(),
        "40\u{2013}45 ms"
    );
    let slow = message_delays(&mut world, leader, follower);
    assert!(!slow.is_empty() && slow.iter().all(|time| (40_000..=45_000).contains(time)));
    let normal = message_delays(&mut world, leader, third);
    assert!(!normal.is_empty() && normal.iter().all(|time| (10_000..=20_000).contains(time)));
    act(&mut world, set_all_links(delay_micros(1_000, 1_000)));
    assert!(message_delays(&mut world, leader, follower)[0] >= 40_000);
    assert_eq!(message_delays(&mut world, leader, third)[0], 1_000);
    act(&mut world, reset_all_links());
    assert!(!world.main().settings().links_changed);
    assert!((10_000..=20_000).contains(&message_delays(&mut world, leader, follower)[0]));
}

#[test]
fn link_quality_is_validated_and_applied() {
    let (mut world, leader, _) = stable_cluster(3);
    let lossy = LinkQuality {
        loss_per_million: 1_000_000,
        ..delay_micros(10_000, 20_000)
    };
    for (action, expected) in [
        (set_link(1, 1, lossy), "no link to itself"),
        (set_link(1, 9, lossy), "There is no S9"),
        (
            set_all_links(delay_micros(2, 1)),
            "shortest time is not above",
        ),
        (
            set_all_links(delay_micros(1, 70_000_000)),
            "one minute at most",
        ),
    ] {
        let message = world.main_mut().act(&action).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
    act(&mut world, set_all_links(lossy));
    run_micros(&mut world, 2_000_000);
    assert_ne!(
        world.main().leaders().next(),
        Some(NodeId(leader)),
        "the leader steps down"
    );
    act(&mut world, Action::StopFaults);
    run_micros(&mut world, 2_000_000);
    assert!(world.main().leaders().next().is_some());
}

/// Paper 5.6: the broadcast time must be much shorter than the election timeout.
#[test]
fn timeouts_below_network_delay_prevent_elections() {
    let (mut world, ..) = stable_cluster(5);
    act(&mut world, set_all_links(delay_micros(100_000, 120_000)));
    act(
        &mut world,
        timeouts(ElectionMicros(75_000, 150_000), HeartbeatMicros(25_000)),
    );
    let before = world.main().counts().elections;
    run_micros(&mut world, 10_000_000);
    assert_eq!(world.main().counts().elections, before);
    assert!(world.main().settings().timeouts_changed);
    act(
        &mut world,
        timeouts(ElectionMicros(500_000, 1_000_000), HeartbeatMicros(100_000)),
    );
    run_micros(&mut world, 5_000_000);
    assert!(world.main().counts().elections > before);
    let restore_defaults = Action::Timeouts(None);
    act(&mut world, restore_defaults);
    assert!(!world.main().settings().timeouts_changed);
}

#[test]
fn invalid_timeouts_are_rejected_with_advice() {
    let (mut world, ..) = stable_cluster(3);
    let hash = world.main().hash();
    for (action, expected) in [
        (
            timeouts(ElectionMicros(90_000, 300_000), HeartbeatMicros(50_000)),
            "must be at least 100 ms",
        ),
        (
            timeouts(ElectionMicros(300_000, 300_000), HeartbeatMicros(50_000)),
            "Raise the longest.",
        ),
        (
            timeouts(ElectionMicros(300_000, 400_000), HeartbeatMicros(0)),
            "above zero",
        ),
        (
            timeouts(ElectionMicros(1, 90_000_000), HeartbeatMicros(1)),
            "up to one minute",
        ),
        // These two change nothing: the default values, and a reset to them.
        (
            timeouts(ElectionMicros(150_000, 300_000), HeartbeatMicros(50_000)),
            "already",
        ),
        (Action::Timeouts(None), "already"),
    ] {
        let message = world.main_mut().act(&action).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
    assert_eq!(
        world.main().hash(),
        hash,
        "a rejected action must change nothing"
    );
}

#[test]
fn new_node_joins_as_learner_and_replaces_voter() {
    let (mut world, leader, follower) = stable_cluster(3);
    let message = world
        .main_mut()
        .act(&Action::Join(6))
        .unwrap_err()
        .to_string();
    assert!(message.contains("The next new node is S4"), "{message}");
    act(&mut world, Action::Join(4));
    run_micros(&mut world, 500_000);
    assert_eq!(node(&world, 4).log.last, 0, "S4 is not a member yet");
    let change = |voters: Vec<u64>, learners: Vec<u64>| Action::Reconfigure {
        node: leader,
        voters,
        learners,
    };
    act(&mut world, change(vec![1, 2, 3], vec![4]));
    run_micros(&mut world, 500_000);
    assert_eq!(node(&world, 4).learners, [4]);
    assert_eq!(node(&world, 4).log.last, node(&world, leader).log.last);
    // Replacing a voter requires joint consensus.
    let voters: Vec<u64> = (1..=4).filter(|id| *id != follower).collect();
    act(&mut world, change(voters.clone(), vec![]));
    // While a membership is uncommitted, the leader's `confirmed` lists the nodes that have
    // persisted it. Record that list after each step, with whether the membership is joint.
    let mut seen = Vec::new();
    while node(&world, leader).voters != voters || node(&world, leader).confirmed.is_some() {
        assert!(world.step());
        let view = node(&world, leader);
        let joint = !view.outgoing.is_empty();
        seen.extend(view.confirmed.map(|confirmed| (joint, confirmed)));
    }
    // Both the joint and the final membership are first persisted by the leader alone.
    for joint in [true, false] {
        assert!(seen.contains(&(joint, vec![leader])), "{joint}: {seen:?}");
    }
    run_micros(&mut world, 500_000);
    assert_eq!(node(&world, 4).voters, voters);
    assert_eq!(node(&world, leader).confirmed, None);
    // A world has at most nine nodes.
    for next in 5..=9 {
        act(&mut world, Action::Join(next));
    }
    let message = world
        .main_mut()
        .act(&Action::Join(10))
        .unwrap_err()
        .to_string();
    assert!(message.contains("no more are possible"), "{message}");
    run_micros(&mut world, 500_000);
}

/// A new node does not bridge a partition.
#[test]
fn new_node_joins_leaders_side_of_partition() {
    let (mut world, leader, follower) = stable_cluster(5);
    act(&mut world, Action::Partition(vec![vec![leader, follower]]));
    act(&mut world, Action::Join(6));
    let groups = world.main().view(ANY_PLAYHEAD).groups;
    assert_eq!(groups.len(), 2);
    let group_of = |id| groups.iter().find(|group| group.nodes.contains(&id));
    assert_eq!(group_of(6), group_of(leader));
}

/// Settings survive seeking, branching and a round trip through a run link.
#[test]
fn settings_are_part_of_the_run() {
    let mut history = History::new(Setup::playground(3, 7));
    let max_events = 10_000;
    history.run_until(900_000, max_events);
    let early = history.position();
    let leader = history
        .world()
        .main()
        .newest_leader()
        .expect("a leader is elected");
    // Slow down a link, add S4 as a voter and change the timeouts, 400 ms apart.
    let actions = [
        set_link(1, 2, delay_micros(30_000, 60_000)),
        Action::Join(4),
        Action::Reconfigure {
            node: leader,
            voters: vec![1, 2, 3, 4],
            learners: vec![],
        },
        timeouts(ElectionMicros(200_000, 400_000), HeartbeatMicros(40_000)),
    ];
    for action in actions {
        let at = history.now();
        history.act(action, at).unwrap();
        history.run_until(at + 400_000, max_events);
    }
    let end = history.position();
    let hash = history.hash();
    // The timeline has one row (lane) for each node.
    assert_eq!(history.timeline().lanes.len(), 4);
    // Rewind to before those changes, and start another branch with a crash.
    history.seek(early);
    assert_eq!(history.view(ANY_PLAYHEAD).nodes.len(), 3);
    // An action whose time is in the past happens at once.
    let at_once = 0;
    history.act(Action::Crash(1), at_once).unwrap();
    assert_eq!(
        history.timeline().lanes.len(),
        3,
        "S4 does not join on this branch"
    );
    // The original branch, number 0, is unchanged.
    history.switch(0);
    history.seek(end);
    assert_eq!(history.hash(), hash);
    // The run also survives being encoded as a link.
    let recording = history.recording();
    let opened = Recording::from_token(&recording.to_token()).unwrap();
    let replayed = History::of(&opened);
    assert_eq!((replayed.hash(), replayed.position()), (hash, end));
    let nodes = replayed.view(ANY_PLAYHEAD).nodes;
    assert!(nodes.iter().all(|card| card.condition == NodeCondition::Up));
    assert_eq!(nodes.len(), 4);
}
