//! Views of clients and their messages. The stage view must be a subset of the full view.

use raftwerk_sim::{Action, Op, Setup, World};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::{ClusterView, InFlightClientMessage};

fn stable_cluster(nodes: u64) -> (World, u64) {
    let mut world = World::new(&Setup::playground(nodes, 11));
    while world.now() < 2_000_000 && world.step() {}
    let leader = world
        .main()
        .newest_leader()
        .expect("an election has been won");
    (world, leader)
}

fn send_request(world: &mut World, node: u64, op: Op) {
    let action = Action::Request {
        client: 1,
        node,
        op,
    };
    world.main_mut().act(&action).expect("the client is idle");
}

fn put() -> Op {
    Op::Put {
        key: "x".into(),
        value: "1".into(),
    }
}

fn view(world: &World) -> ClusterView {
    world.main().view(world.now())
}

fn field<'a>(message: &'a InFlightClientMessage, name: &str) -> Option<&'a str> {
    let fields = &message.content.fields;
    let found = fields.iter().find(|(field, _)| field == name);
    found.map(|(_, value)| value.as_str())
}

/// Every message between client 1 and the nodes until the client is idle, in send order.
fn until_idle(world: &mut World) -> Vec<InFlightClientMessage> {
    let mut seen: Vec<InFlightClientMessage> = Vec::new();
    loop {
        for message in view(world).client_flights {
            if seen.iter().all(|known| known.id != message.id) {
                seen.push(message);
            }
        }
        if world.main().is_idle(1) || !world.step() {
            return seen;
        }
    }
}

/// A client's first write goes to a follower, which redirects it. The client then opens a session
/// at the leader and sends the write.
#[test]
fn requests_and_responses_are_visible_in_flight() {
    let (mut world, leader) = stable_cluster(5);
    let follower = leader % 5 + 1;
    send_request(&mut world, follower, put());
    let sent_at = world.now();
    let messages = until_idle(&mut world);
    let exchange: Vec<(&str, u64, Option<bool>)> = messages
        .iter()
        .map(|message| {
            (
                message.content.kind.as_str(),
                message.node,
                message.content.accepted,
            )
        })
        .collect();
    // Each message as (kind, node, whether a reply accepts the request). Requests have `None`.
    let expected = [
        ("OpenSession", follower, None),
        ("Answer", follower, Some(false)),
        ("OpenSession", leader, None),
        ("Answer", leader, Some(true)),
        ("Put", leader, None),
        ("Answer", leader, Some(true)),
    ];
    assert_eq!(exchange, expected);
    assert_eq!(messages[0].sent, sent_at);
    for (at, message) in messages.iter().enumerate() {
        assert_eq!(message.content.reply, at % 2 == 1);
        let due = message.due.expect("the simulator knows when it arrives");
        assert!((10_000..=20_000).contains(&(due - message.sent)), "{due}");
    }
    // Messages 1, 2 and 4 are sent as soon as the previous message arrives. The leader's replies, 3
    // and 5, wait for a commit.
    for (trigger, next) in [(0, 1), (1, 2), (3, 4)] {
        assert_eq!(messages[trigger].due, Some(messages[next].sent));
    }
    assert_eq!(field(&messages[4], "request"), Some("put x=1"));
    let hint = format!("S{leader}");
    assert_eq!(
        field(&messages[1], "leader hint"),
        Some(hint.as_str()),
        "{:?}",
        messages[1]
    );
    assert_eq!(
        field(&messages[5], "response"),
        Some("written as revision 2")
    );
}

#[test]
fn client_updates_leader_hint() {
    let (mut world, leader) = stable_cluster(3);
    let presumed_leader = |world: &World| view(world).clients[0].leader;
    assert_eq!(presumed_leader(&world), None);
    send_request(&mut world, leader % 3 + 1, put());
    until_idle(&mut world);
    assert_eq!(presumed_leader(&world), Some(leader));
    world
        .main_mut()
        .act(&Action::Crash(leader))
        .expect("the node is running");
    send_request(&mut world, leader, put());
    let due = world.now() + world.main().setup().client_timeouts.attempt;
    while world.next_time().is_some_and(|next| next < due) {
        world.step();
        assert_eq!(
            presumed_leader(&world),
            Some(leader),
            "the attempt has not timed out yet"
        );
    }
    until_idle(&mut world);
    let next = presumed_leader(&world).expect("the new leader answered");
    assert_ne!(next, leader);
    // Serving a read does not make a follower the presumed leader.
    let follower = (1..=3).find(|node| *node != leader && *node != next);
    let read = Op::Get {
        key: "x".into(),
        mode: ReadMode::Follower,
    };
    send_request(&mut world, follower.expect("three nodes"), read);
    until_idle(&mut world);
    assert_eq!(presumed_leader(&world), Some(next));
}

#[test]
fn client_messages_can_be_dropped_delivered_and_duplicated() {
    let (mut world, leader) = stable_cluster(3);
    send_request(&mut world, leader, put());
    let first = view(&world).client_flights[0].id;
    world
        .main_mut()
        .act(&Action::Drop(first))
        .expect("the message is in flight");
    assert!(view(&world).client_flights.is_empty());
    assert!(world.main_mut().act(&Action::Drop(first)).is_err());
    let flights = until_idle(&mut world);
    assert!(flights.iter().any(|message| message.content.kind == "Put"));

    send_request(&mut world, leader, put());
    let id = view(&world).client_flights[0].id;
    world
        .main_mut()
        .act(&Action::Duplicate(id))
        .expect("the message is in flight");
    assert_eq!(view(&world).client_flights.len(), 2);
    world
        .main_mut()
        .act(&Action::Deliver(id))
        .expect("the message is in flight");
    assert_eq!(world.next_time(), Some(world.now()));
    until_idle(&mut world);
    // The client has sent two writes, and the request for the second was duplicated. Both copies
    // carry the same sequence number, so only one is executed. The store starts at revision 1, and
    // each executed write adds 1.
    assert_eq!(
        view(&world).nodes[leader as usize - 1]
            .view
            .as_ref()
            .map(|node| node.store.revision),
        Some(3)
    );
    assert_eq!(world.main().violation(), None);
}

/// The cheap view that the animation draws in every frame (`stage`) equals the full view with its
/// details removed.
#[test]
fn stage_view_is_subset_of_full_view() {
    let mut setup = Setup::random(3);
    setup.clients = 3;
    let mut world = World::new(&setup);
    for step in 0..6_000 {
        world.step();
        if step % 40 != 0 {
            continue;
        }
        let full_view = view(&world);
        let stage_view = world.main().stage(world.now(), None);
        assert!(
            stage_view == reduce_to_stage(full_view),
            "event {}",
            world.main().events()
        );
    }
    while world.main().view(0).flights.is_empty() && world.step() {}
    let chosen = view(&world).flights[0].clone();
    let stage_view = world.main().stage(world.now(), Some(chosen.id));
    assert_eq!(
        stage_view.flights[0], chosen,
        "the selected message includes its fields"
    );
    assert!(!chosen.content.fields.is_empty());
}

/// Removes the fields that the stage view omits.
fn reduce_to_stage(mut view: ClusterView) -> ClusterView {
    view.checks.clear();
    for message in &mut view.flights {
        message.content.fields.clear();
        message.content.node_fields.clear();
    }
    for message in &mut view.client_flights {
        message.content.fields.clear();
        message.content.node_fields.clear();
    }
    for client in &mut view.clients {
        let earlier = client.done.len().saturating_sub(1);
        client.done.drain(..earlier);
    }
    for node in view
        .nodes
        .iter_mut()
        .filter_map(|node_card| node_card.view.as_mut())
    {
        node.log.entries.clear();
        node.log.first_shown = node.log.last + 1;
        node.peers.clear();
        node.held.clear();
        node.held_messages.clear();
        node.store = Default::default();
        node.switches.clear();
        node.change = None;
        node.transfer = None;
        node.autopilot = None;
    }
    view
}
