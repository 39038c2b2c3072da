//! Late or malformed messages: a response from an earlier session (pitfall R4), the TimeoutNow of an
//! abandoned transfer (E13), an AppendEntries with a gap (R7), and a term that no node can have
//! reached (E18).
//!
//! Each profile has one such message in a fault-free world, so whatever follows is due to one missing
//! rule.

use super::availability::{act, idle, play, put, started, stays, until};
use raftwerk_core::trace::Role;
use raftwerk_core::{AppendResult, Body, Entry, Message, NodeId, Term};
use raftwerk_sim::{Action, Setup, World};

/// A fault-free world with a client that writes nothing by itself.
pub(super) fn setup(seed: u64) -> Setup {
    Setup {
        clients: 1,
        ..idle(seed)
    }
}

/// A follower's log is corrupted while its response is on its way. The leader learns of the corruption and
/// begins a new session with the follower; then the response arrives. A leader that believes it
/// transfers leadership to a node that cannot lead, and accepts no commands meanwhile.
pub(super) fn response(world: &mut World) {
    let Some((leader, node)) = begun(world) else {
        return;
    };
    let before = world.committed();
    put(world, leader, "late");
    let is_response = |message: &Message| match &message.body {
        Body::AppendReply { result, .. } => {
            matches!(result, AppendResult::Accepted { durable, .. } if durable.0 > before)
        }
        _ => false,
    };
    hold(
        world,
        Link {
            from: node,
            to: leader,
        },
        is_response,
    );
    until(world, 500_000, |world| world.committed() > before);
    hold(
        world,
        Link {
            from: node,
            to: leader,
        },
        is_response,
    );
    act(world, Action::Rot { node, before: 0 });
    act(world, Action::Crash(node));
    act(world, Action::Restart(node));
    // The follower does not get back what it lost.
    act(world, Action::StallDisk(node));
    until(world, 1_000_000, |world| {
        knows_of_corruption(world, leader, node)
    });
    release(
        world,
        Link {
            from: node,
            to: leader,
        },
    );
    play(world, 0);
    // After the late response, nothing corrects the leader.
    act(
        world,
        Action::Cut {
            from: node,
            to: leader,
        },
    );
    let (timing, network) = (world.setup().timing, world.setup().network);
    let committed = world.committed();
    let to = Some(node);
    let taken = world.act(&Action::Transfer { node: leader, to });
    play(world, 2 * network.delay_max);
    put(world, leader, "later");
    let timeout = timing.transfer_limit.0 / 2;
    until(world, timeout, |world| world.committed() > committed);
    if world.committed() == committed {
        let detail =
            format!("S{leader} transfers leadership to S{node}, whose log is corrupted: {taken:?}");
        world.report_unavailable(format!("{detail}; it takes no write for {timeout} us"));
    }
}

/// A leader asks a node to campaign, but the message is delayed. The transfer times out and the
/// leader continues; then the message arrives: the leader must stay.
pub(super) fn timeout_now(world: &mut World) {
    let Some((leader, node)) = begun(world) else {
        return;
    };
    let to = Some(node);
    act(world, Action::Transfer { node: leader, to });
    let is_timeout_now = |message: &Message| matches!(message.body, Body::TimeoutNow { .. });
    hold(
        world,
        Link {
            from: leader,
            to: node,
        },
        is_timeout_now,
    );
    let timing = world.setup().timing;
    play(world, timing.transfer_limit.0 + 4 * timing.heartbeat.0);
    release(
        world,
        Link {
            from: leader,
            to: node,
        },
    );
    stays(
        world,
        leader,
        &format!("its TimeoutNow to S{node} came late"),
    );
}

/// An AppendEntries has a gap: the follower must reject it, and then get the correct entries.
pub(super) fn log_gap(world: &mut World) {
    let Some((leader, node)) = begun(world) else {
        return;
    };
    put(world, leader, "x");
    let has_entries = |message: &Message| matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty());
    let link = Link {
        from: leader,
        to: node,
    };
    until(world, 500_000, |world| {
        !between(world, link, has_entries).is_empty()
    });
    garble(world, link, |message| {
        let Body::Append { entries, .. } = &mut message.body else {
            return;
        };
        let moved = |entry: &Entry| {
            let mut entry = entry.clone();
            entry.id.index = entry.id.index.next();
            entry
        };
        *entries = entries.iter().map(moved).collect::<Vec<_>>().into();
    });
    let long = 10 * world.setup().timing.election_max.0;
    play(world, long);
    let committed = world.committed();
    if !world.applied_everywhere(committed) {
        let detail = format!("S{node} got an append with a hole, and has not applied {committed}");
        world.report_unavailable(detail);
    }
}

/// A response carries an impossibly high term. The leader must not change.
pub(super) fn term(world: &mut World) {
    let Some((leader, node)) = begun(world) else {
        return;
    };
    let link = Link {
        from: node,
        to: leader,
    };
    until(world, 500_000, |world| {
        !between(world, link, |_| true).is_empty()
    });
    garble(world, link, |message| message.term = Term(u64::MAX / 2));
    stays(
        world,
        leader,
        &format!("a response from S{node} names a term that cannot be"),
    );
}

/// Completes one write, and returns the leader and a follower.
fn begun(world: &mut World) -> Option<(u64, u64)> {
    let (leader, node, _) = started(world)?;
    put(world, leader, "early");
    play(world, 1_000_000);
    Some((leader, node))
}

fn knows_of_corruption(world: &World, leader: u64, node: u64) -> bool {
    world.raft(leader).is_some_and(|raft| {
        let peers = raft.view().peers();
        let known = |peer: &raftwerk_core::Peer| peer.id == NodeId(node) && peer.suspect;
        raft.view().role() == Role::Leader && peers.iter().any(known)
    })
}

/// One direction between two nodes.
#[derive(Clone, Copy)]
struct Link {
    from: u64,
    to: u64,
}

/// Messages on a link that are in flight and not held.
fn between(world: &World, link: Link, wanted: impl Fn(&Message) -> bool) -> Vec<u64> {
    let fits = |held: bool, message: &Message| of_link(message, link) && !held && wanted(message);
    let found = world
        .messages()
        .filter(|(_, held, message)| fits(*held, message));
    found.map(|(id, ..)| id).collect()
}

fn of_link(message: &Message, link: Link) -> bool {
    (message.from, message.to) == (NodeId(link.from), NodeId(link.to))
}

/// Waits for matching messages, and holds them.
fn hold(world: &mut World, link: Link, wanted: impl Fn(&Message) -> bool) {
    until(world, 500_000, |world| {
        !between(world, link, &wanted).is_empty()
    });
    for message in between(world, link, &wanted) {
        act(world, Action::Hold(message));
    }
}

/// Lets the messages held on a link arrive at once.
fn release(world: &mut World, link: Link) {
    let held = world
        .messages()
        .filter(|(_, held, message)| *held && of_link(message, link));
    let held: Vec<u64> = held.map(|(id, ..)| id).collect();
    for message in held {
        act(world, Action::Deliver(message));
    }
}

/// Changes the messages on a link.
fn garble(world: &mut World, link: Link, change: impl Fn(&mut Message)) {
    world.forge(|message| {
        if of_link(message, link) {
            change(message);
        }
    });
}
