//! Changing settings during a run: link quality, timeouts and new nodes.

use super::{act, node, run};
use raftwerk_core::NodeId;
use raftwerk_sim::{Action, History, Recording, Setup, World};
use raftwerk_wire::view::{LinkQuality, NodeCondition, Timeouts};

/// A cluster with a leader. Also returns the IDs of the leader and a follower.
fn settled(nodes: u64) -> (World, u64, u64) {
    let mut world = World::traced(&Setup::playground(nodes, 7));
    run(&mut world, 2_000_000);
    let leader = world.newest_leader().expect("two seconds are enough");
    (world, leader, leader % nodes + 1)
}

fn delay(min: u64, max: u64) -> LinkQuality {
    LinkQuality {
        delay_min: min,
        delay_max: max,
        ..LinkQuality::default()
    }
}

fn link(ends: Option<(u64, u64)>, quality: Option<LinkQuality>) -> Action {
    Action::Link { ends, quality }
}

fn timeouts(election_min: u64, election_max: u64, heartbeat: u64) -> Action {
    Action::Timeouts(Some(Timeouts {
        election_min,
        election_max,
        heartbeat,
    }))
}

/// The delays of messages sent between two nodes from now on.
fn travels(world: &mut World, one: u64, other: u64) -> Vec<u64> {
    let since = world.now();
    let mut found = Vec::new();
    for _ in 0..2_000 {
        world.step();
        let flights = world.view(0).flights.into_iter();
        let between = flights.filter(|flight| {
            flight.sent > since && [(one, other), (other, one)].contains(&(flight.from, flight.to))
        });
        found.extend(between.filter_map(|flight| Some(flight.due? - flight.sent)));
    }
    found
}

#[test]
fn a_link_is_slow_until_it_is_like_the_others_again() {
    let (mut world, leader, other) = settled(3);
    let third = 6 - leader - other;
    act(
        &mut world,
        link(Some((other, leader)), Some(delay(40_000, 45_000))),
    );
    assert_eq!(
        world.settings().link(leader, other).to_string(),
        "40\u{2013}45 ms"
    );
    let slow = travels(&mut world, leader, other);
    assert!(!slow.is_empty() && slow.iter().all(|time| (40_000..=45_000).contains(time)));
    let usual = travels(&mut world, leader, third);
    assert!(!usual.is_empty() && usual.iter().all(|time| (10_000..=20_000).contains(time)));
    act(&mut world, link(None, Some(delay(1_000, 1_000))));
    assert!(travels(&mut world, leader, other)[0] >= 40_000);
    assert_eq!(travels(&mut world, leader, third)[0], 1_000);
    act(&mut world, link(None, None));
    assert!(!world.settings().links_changed);
    assert!((10_000..=20_000).contains(&travels(&mut world, leader, other)[0]));
}

#[test]
fn a_link_can_lose_everything_and_nonsense_is_rejected() {
    let (mut world, leader, _) = settled(3);
    let deaf = LinkQuality {
        loss_per_million: 1_000_000,
        ..delay(10_000, 20_000)
    };
    for (what, why) in [
        (link(Some((1, 1)), Some(deaf)), "no link to itself"),
        (link(Some((1, 9)), Some(deaf)), "There is no S9"),
        (link(None, Some(delay(2, 1))), "shortest time is not above"),
        (link(None, Some(delay(1, 70_000_000))), "one minute at most"),
    ] {
        let message = world.act(&what).unwrap_err().to_string();
        assert!(message.contains(why), "{message}");
    }
    act(&mut world, link(None, Some(deaf)));
    run(&mut world, 2_000_000);
    assert_ne!(
        world.leaders().next(),
        Some(NodeId(leader)),
        "it steps down"
    );
    act(&mut world, Action::StopFaults);
    run(&mut world, 2_000_000);
    assert!(world.leaders().next().is_some());
}

/// Paper 5.6: the broadcast time must be much shorter than the election timeout.
#[test]
fn timeouts_too_short_for_the_delay_elect_nobody() {
    let (mut world, ..) = settled(5);
    act(&mut world, link(None, Some(delay(100_000, 120_000))));
    act(&mut world, timeouts(75_000, 150_000, 25_000));
    let before = world.counts().elections;
    run(&mut world, 10_000_000);
    assert_eq!(world.counts().elections, before);
    assert!(world.settings().timeouts_changed);
    act(&mut world, timeouts(500_000, 1_000_000, 100_000));
    run(&mut world, 5_000_000);
    assert!(world.counts().elections > before);
    act(&mut world, Action::Timeouts(None));
    assert!(!world.settings().timeouts_changed);
}

#[test]
fn impossible_timeouts_are_rejected_with_what_to_do() {
    let (mut world, ..) = settled(3);
    let hash = world.hash();
    for (what, why) in [
        (timeouts(90_000, 300_000, 50_000), "must be at least 100 ms"),
        (timeouts(300_000, 300_000, 50_000), "Raise the longest."),
        (timeouts(300_000, 400_000, 0), "above zero"),
        (timeouts(1, 90_000_000, 1), "up to one minute"),
        (timeouts(150_000, 300_000, 50_000), "already"),
        (Action::Timeouts(None), "already"),
    ] {
        let message = world.act(&what).unwrap_err().to_string();
        assert!(message.contains(why), "{message}");
    }
    assert_eq!(world.hash(), hash, "what is refused leaves no trace");
}

#[test]
fn a_new_node_learns_votes_and_replaces_another() {
    let (mut world, leader, other) = settled(3);
    let message = world.act(&Action::Join(6)).unwrap_err().to_string();
    assert!(message.contains("The next new node is S4"), "{message}");
    act(&mut world, Action::Join(4));
    run(&mut world, 500_000);
    assert_eq!(node(&world, 4).log.last, 0, "nobody knows of it");
    let change = |voters: Vec<u64>, learners: Vec<u64>| Action::Reconfigure {
        node: leader,
        voters,
        learners,
    };
    act(&mut world, change(vec![1, 2, 3], vec![4]));
    run(&mut world, 500_000);
    assert_eq!(node(&world, 4).learners, [4]);
    assert_eq!(node(&world, 4).log.last, node(&world, leader).log.last);
    // Replacing a voter requires joint consensus.
    let voters: Vec<u64> = (1..=4).filter(|id| *id != other).collect();
    act(&mut world, change(voters.clone(), vec![]));
    let mut seen = Vec::new();
    while node(&world, leader).voters != voters || node(&world, leader).confirmed.is_some() {
        assert!(world.step());
        let view = node(&world, leader);
        let joint = !view.outgoing.is_empty();
        seen.extend(view.confirmed.map(|confirmed| (joint, confirmed)));
    }
    for joint in [true, false] {
        assert!(seen.contains(&(joint, vec![leader])), "{joint}: {seen:?}");
    }
    run(&mut world, 500_000);
    assert_eq!(node(&world, 4).voters, voters);
    assert_eq!(node(&world, leader).confirmed, None);
    for next in 5..=9 {
        act(&mut world, Action::Join(next));
    }
    let message = world.act(&Action::Join(10)).unwrap_err().to_string();
    assert!(message.contains("no more are possible"), "{message}");
    run(&mut world, 500_000);
}

/// A new node does not bridge a partition.
#[test]
fn a_new_node_stands_beside_the_leader() {
    let (mut world, leader, other) = settled(5);
    act(&mut world, Action::Partition(vec![vec![leader, other]]));
    act(&mut world, Action::Join(6));
    let groups = world.view(0).groups;
    assert_eq!(groups.len(), 2);
    let with = |id| groups.iter().find(|group| group.nodes.contains(&id));
    assert_eq!(with(6), with(leader));
}

/// Settings survive seeking, branching and a round trip through a run link.
#[test]
fn settings_are_a_part_of_the_run() {
    let mut history = History::new(Setup::playground(3, 7));
    history.run_until(900_000, 10_000);
    let early = history.position();
    let leader = history.world().newest_leader().expect("there is one");
    let actions = [
        link(Some((1, 2)), Some(delay(30_000, 60_000))),
        Action::Join(4),
        Action::Reconfigure {
            node: leader,
            voters: vec![1, 2, 3, 4],
            learners: vec![],
        },
        timeouts(200_000, 400_000, 40_000),
    ];
    for what in actions {
        let at = history.now();
        history.act(what, at).unwrap();
        history.run_until(at + 400_000, 10_000);
    }
    let (end, hash) = (history.position(), history.hash());
    assert_eq!(history.timeline().lanes.len(), 4);
    history.seek(early);
    assert_eq!(history.view(0).nodes.len(), 3);
    history.act(Action::Crash(1), 0).unwrap();
    assert_eq!(history.timeline().lanes.len(), 3, "S4 never came here");
    history.switch(0);
    history.seek(end);
    assert_eq!(history.hash(), hash);
    let recording = history.recording();
    let opened = Recording::from_token(&recording.to_token()).unwrap();
    let other = History::of(&opened);
    assert_eq!((other.hash(), other.position()), (hash, end));
    let nodes = other.view(0).nodes;
    assert!(nodes.iter().all(|card| card.condition == NodeCondition::Up));
    assert_eq!(nodes.len(), 4);
}
