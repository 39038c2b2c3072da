//! Cases that random runs reach too rarely: a log that only a removed node holds (pitfall M5), an isolated
//! leader that receives requests (C5), a snapshot that arrives after the next one was taken (S10), an entry
//! lost in a crash when nothing new is written (R11), and a disk that loses synced writes (R5).
//!
//! A leadership transfer (E13) is common, but in a random run it looks like any other election.

use super::availability::{act, idle, play, put, put_by, started, until};
use raftwerk_core::Limits;
use raftwerk_sim::{Action, Setup, World};

/// Four nodes, so that the removed one and two others are a majority.
pub(super) fn four(seed: u64) -> Setup {
    Setup {
        nodes: 4,
        clients: 1,
        ..idle(seed)
    }
}

/// The entry that removes a node reaches only that node, and the leader stops: the others must
/// still elect a leader (thesis 4.2.2, figure 4.6).
pub(super) fn last_copy(world: &mut World) {
    let Some((leader, node, _)) = started(world) else {
        return;
    };
    put(world, leader, "x");
    play(world, 1_000_000);
    let last = |world: &World| world.raft(node).map(|raft| raft.view().last());
    let before = last(world);
    act(world, Action::Partition(vec![vec![leader, node]]));
    let voters = (1..=4).filter(|one| *one != node).collect();
    let learners = Vec::new();
    let change = Action::Reconfigure {
        node: leader,
        voters,
        learners,
    };
    act(world, change);
    until(world, 200_000, |world| last(world) > before);
    act(world, Action::Crash(leader));
    act(world, Action::Heal);
    let long = 20 * world.setup().timing.election_max.0;
    play(world, long);
    if world.leaders().next().is_none() {
        let detail = format!("S{leader} is down, and only S{node} has the last entry, which");
        world.report_unavailable(format!(
            "{detail} removes it: no node leads after {long} us"
        ));
    }
}

/// Enough clients to exceed the limit on uncommitted bytes.
pub(super) fn many_clients(seed: u64) -> Setup {
    let idle = idle(seed);
    Setup {
        clients: 8,
        limits: Limits {
            uncommitted_bytes: 4 << 10,
            command_bytes: 2 << 10,
            ..idle.limits
        },
        ..idle
    }
}

/// A leader is cut off, and all clients write through it.
pub(super) fn isolated_leader(world: &mut World) {
    let Some((leader, ..)) = started(world) else {
        return;
    };
    // The first write of each client opens its session.
    for client in 1..=8 {
        put_by(world, client, leader, "x");
    }
    play(world, 2_000_000);
    act(world, Action::Isolate(leader));
    for client in 1..=8 {
        put_by(world, client, leader, &"x".repeat(1_000));
    }
    let timing = world.setup().timing;
    play(world, 4 * timing.election_max.0);
}

/// A follower has received an entry, and its leader knows it. The follower loses the entry in a
/// crash before it is on disk, and nothing new is written. It must get the entry again.
pub(super) fn lost_entries(world: &mut World) {
    let Some((leader, node, _)) = started(world) else {
        return;
    };
    put(world, leader, "x");
    play(world, 1_000_000);
    act(world, Action::StallDisk(node));
    put(world, leader, "late");
    let timing = world.setup().timing;
    play(world, 4 * timing.heartbeat.0);
    act(world, Action::Crash(node));
    act(world, Action::ResumeDisk(node));
    act(world, Action::Restart(node));
    play(world, 10 * timing.election_max.0);
    let committed = world.committed();
    if !world.applied_everywhere(committed) {
        let detail = format!("S{node} lost an entry in a crash, which S{leader} knows it received");
        world.report_unavailable(format!("{detail}; it has not applied {committed}"));
    }
}

/// Three nodes, so that one follower and the leader are a majority.
pub(super) fn three(seed: u64) -> Setup {
    Setup {
        nodes: 3,
        clients: 1,
        ..idle(seed)
    }
}

/// A follower acknowledges an entry, and its disk loses it in a crash although it had reported it
/// as synced. The leader's own disk is slow, so nothing is committed yet. By the time it is, the
/// leader has heard that the follower lacks the entry, and must not count it.
pub(super) fn lying_disk(world: &mut World) {
    let Some((leader, node, _)) = started(world) else {
        return;
    };
    put(world, leader, "x");
    play(world, 1_000_000);
    let committed = world.committed();
    let third = 6 - leader - node;
    act(world, Action::Isolate(third));
    act(world, Action::StallDisk(leader));
    world.let_disk_lie(node, 1);
    put(world, leader, "late");
    let timing = world.setup().timing;
    play(world, timing.heartbeat.0);
    act(world, Action::Crash(node));
    act(world, Action::Restart(node));
    play(world, 2 * timing.heartbeat.0);
    act(world, Action::ResumeDisk(leader));
    play(world, timing.heartbeat.0);
    act(world, Action::Reconnect(third));
    play(world, 10 * timing.heartbeat.0);
    if world.committed() == committed {
        let detail =
            format!("S{node} lost its entry and S{third} is back, but nothing is committed");
        world.report_unavailable(detail);
    }
}

/// Leadership is transferred: the named node must lead long before an election timeout passes.
pub(super) fn transferred(world: &mut World) {
    let Some((leader, node, _)) = started(world) else {
        return;
    };
    put(world, leader, "x");
    play(world, 1_000_000);
    let to = Some(node);
    act(world, Action::Transfer { node: leader, to });
    let soon = world.setup().timing.election_min.0 / 2;
    let leads = |world: &World| world.newest_leader() == Some(node);
    until(world, soon, leads);
    if !leads(world) {
        let detail = format!("S{leader} transfers leadership to S{node}, which does not lead");
        world.report_unavailable(format!("{detail} after {soon} us"));
    }
}

/// Snapshots are taken often, the log before them is dropped at once, and lost chunks are resent
/// late.
pub(super) fn frequent_snapshots(seed: u64) -> Setup {
    let mut setup = idle(seed);
    (setup.nodes, setup.clients) = (3, 1);
    (setup.limits.snapshot_entries, setup.limits.retained_entries) = (10, 0);
    setup.snapshots.resend = 60_000_000;
    setup
}

/// At a lagging node, each snapshot arrives when the leader has already taken the next one.
/// The first to arrive must suffice, or none ever would.
pub(super) fn outdated_snapshots(world: &mut World) {
    let Some((leader, node, _)) = started(world) else {
        return;
    };
    act(world, Action::Isolate(node));
    write_until_snapshot(world, leader);
    act(world, Action::Reconnect(node));
    for _ in 0..4 {
        until(world, 2_000_000, |world| !world.chunks().is_empty());
        let held = world.chunks();
        if held.is_empty() {
            break;
        }
        for message in &held {
            act(world, Action::Hold(*message));
        }
        write_until_snapshot(world, leader);
        for message in held {
            act(world, Action::Deliver(message));
        }
        // Time to install and acknowledge the snapshot.
        play(world, 200_000);
    }
    play(world, 1_000_000);
    let installs = world.counts().installs;
    if installs > 1 || !world.applied_everywhere(world.committed()) {
        let detail = format!("S{node} has loaded {installs} snapshots, one after the other");
        world.report_unavailable(format!(
            "{detail}: the log after each was gone when it came"
        ));
    }
}

/// Writes until the leader has taken another snapshot and dropped the log before it.
fn write_until_snapshot(world: &mut World, leader: u64) {
    let taken = |world: &World| {
        let snapshot = world.raft(leader)?.view().snapshot()?;
        Some(snapshot.last)
    };
    let before = taken(world);
    for _ in 0..30 {
        put(world, leader, "x");
        until(world, 500_000, |world| world.is_idle(1));
        if taken(world) > before {
            return;
        }
    }
    until(world, 500_000, |world| taken(world) > before);
}
