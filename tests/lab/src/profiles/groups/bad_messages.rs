//! Late or malformed messages: a response from an earlier replication session, the TimeoutNow of an
//! abandoned transfer, an AppendEntries with a gap, and an impossibly high term.
//!
//! Each scenario injects one such message into a fault-free cluster, so any failure points to one
//! missing rule.

use super::availability::{act, assert_leader_stays, await_leader, idle, put, run_for, run_until};
use raftwerk_core::trace::Role;
use raftwerk_core::{AppendResult, Body, Entry, Message, NodeId, Term};
use raftwerk_sim::{Action, Setup, World};

/// A fault-free cluster with one client and no background workload.
pub(super) fn setup(seed: u64) -> Setup {
    Setup {
        clients: 1,
        ..idle(seed)
    }
}

/// A follower's log is corrupted while its acknowledgment is in flight. The leader learns of the
/// corruption and starts a new replication session, and then the old acknowledgment arrives. A
/// leader that trusted it would transfer leadership to a node that cannot lead, and block writes
/// meanwhile.
pub(super) fn late_response(world: &mut World) {
    let Some((leader, node)) = await_first_write(world) else {
        return;
    };
    let committed_before = world.main().committed();
    put(world, leader, "late");
    let acknowledges_write = |message: &Message| match &message.body {
        Body::AppendReply { result, .. } => {
            matches!(result, AppendResult::Accepted { durable, .. } if durable.0 > committed_before)
        }
        _ => false,
    };
    // Hold back the follower's acknowledgments, while the other nodes commit the entry.
    let link = Link {
        from: node,
        to: leader,
    };
    hold_messages(world, link, acknowledges_write);
    run_until(world, 500_000, |world| {
        world.main().committed() > committed_before
    });
    // Also hold any acknowledgment that the follower has sent since.
    hold_messages(world, link, acknowledges_write);
    // Corrupt the follower's last record (0 before the end), which it detects when it restarts.
    act(world, Action::CorruptRecord { node, before: 0 });
    act(world, Action::Crash(node));
    act(world, Action::Restart(node));
    // Keep the follower from recovering the lost entry.
    act(world, Action::StallDisk(node));
    run_until(world, 1_000_000, |world| {
        knows_of_corruption(world, leader, node)
    });
    release(world, link);
    // Process the released messages, without letting time pass.
    run_for(world, 0);
    // Cut the link, so that no later response corrects the leader.
    act(
        world,
        Action::Cut {
            from: node,
            to: leader,
        },
    );
    let timing = world.main().setup().timing;
    let network = world.main().setup().network;
    let committed = world.main().committed();
    let to = Some(node);
    // A correct leader rejects the transfer to the corrupted follower, and keeps accepting writes.
    let transfer = world.main_mut().act(&Action::Transfer { node: leader, to });
    run_for(world, 2 * network.delay_max);
    put(world, leader, "later");
    let timeout = timing.transfer_limit.0 / 2;
    run_until(world, timeout, |world| world.main().committed() > committed);
    if world.main().committed() == committed {
        let detail = format!(
            "S{leader} transfers leadership to S{node}, whose log is corrupted: {transfer:?}"
        );
        world
            .main_mut()
            .report_unavailable(format!("{detail}; it takes no write for {timeout} us"));
    }
}

/// A TimeoutNow is delayed until the leadership transfer has timed out. When it arrives, the leader
/// must not change.
pub(super) fn timeout_now(world: &mut World) {
    let Some((leader, node)) = await_first_write(world) else {
        return;
    };
    let to = Some(node);
    act(world, Action::Transfer { node: leader, to });
    let is_timeout_now = |message: &Message| matches!(message.body, Body::TimeoutNow { .. });
    let link = Link {
        from: leader,
        to: node,
    };
    hold_messages(world, link, is_timeout_now);
    let timing = world.main().setup().timing;
    run_for(world, timing.transfer_limit.0 + 4 * timing.heartbeat.0);
    release(world, link);
    assert_leader_stays(
        world,
        leader,
        &format!("its TimeoutNow to S{node} came late"),
    );
}

/// An AppendEntries has a gap: the follower must reject it, and then get the correct entries.
pub(super) fn log_gap(world: &mut World) {
    let Some((leader, node)) = await_first_write(world) else {
        return;
    };
    put(world, leader, "x");
    let has_entries = |message: &Message| matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty());
    let link = Link {
        from: leader,
        to: node,
    };
    run_until(world, 500_000, |world| {
        !in_flight(world, link, has_entries).is_empty()
    });
    // Shift every entry up by one index, which leaves a gap after prevLogIndex.
    tamper(world, link, |message| {
        let Body::Append { entries, .. } = &mut message.body else {
            return;
        };
        let shifted = |entry: &Entry| {
            let mut entry = entry.clone();
            entry.id.index = entry.id.index.next();
            entry
        };
        *entries = entries.iter().map(shifted).collect::<Vec<_>>().into();
    });
    let timeout = 10 * world.main().setup().timing.election_max.0;
    run_for(world, timeout);
    let committed = world.main().committed();
    if !world.main().applied_everywhere(committed) {
        let detail = format!("S{node} got an append with a hole, and has not applied {committed}");
        world.main_mut().report_unavailable(detail);
    }
}

/// A response carries an impossibly high term. The leader must not change.
pub(super) fn absurd_term(world: &mut World) {
    let Some((leader, node)) = await_first_write(world) else {
        return;
    };
    let link = Link {
        from: node,
        to: leader,
    };
    run_until(world, 500_000, |world| {
        !in_flight(world, link, |_| true).is_empty()
    });
    tamper(world, link, |message| message.term = Term(u64::MAX / 2));
    assert_leader_stays(
        world,
        leader,
        &format!("a response from S{node} has an impossibly high term"),
    );
}

/// Completes one write, and returns the leader and a follower.
fn await_first_write(world: &mut World) -> Option<(u64, u64)> {
    let (leader, node, _) = await_leader(world)?;
    put(world, leader, "early");
    run_for(world, 1_000_000);
    Some((leader, node))
}

/// Whether the leader has learned that this follower's log is corrupt.
fn knows_of_corruption(world: &World, leader: u64, node: u64) -> bool {
    world.main().raft(leader).is_some_and(|raft| {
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

/// The IDs of the matching messages that are in flight on a link, and not held.
fn in_flight(world: &World, link: Link, filter: impl Fn(&Message) -> bool) -> Vec<u64> {
    let is_match =
        |held: bool, message: &Message| is_on_link(message, link) && !held && filter(message);
    let found = world
        .main()
        .messages()
        .filter(|(_, held, message)| is_match(*held, message));
    found.map(|(id, ..)| id).collect()
}

fn is_on_link(message: &Message, link: Link) -> bool {
    (message.from, message.to) == (NodeId(link.from), NodeId(link.to))
}

/// Waits for matching messages, and holds them in the network until [`release`].
fn hold_messages(world: &mut World, link: Link, filter: impl Fn(&Message) -> bool) {
    run_until(world, 500_000, |world| {
        !in_flight(world, link, &filter).is_empty()
    });
    for message in in_flight(world, link, &filter) {
        act(world, Action::Hold(message));
    }
}

/// Delivers the messages held on a link immediately.
fn release(world: &mut World, link: Link) {
    let held = world
        .main()
        .messages()
        .filter(|(_, held, message)| *held && is_on_link(message, link));
    let held: Vec<u64> = held.map(|(id, ..)| id).collect();
    for message in held {
        act(world, Action::Deliver(message));
    }
}

/// Modifies the messages in flight on a link.
fn tamper(world: &mut World, link: Link, change: impl Fn(&mut Message)) {
    world.forge(|message| {
        if is_on_link(message, link) {
            change(message);
        }
    });
}
