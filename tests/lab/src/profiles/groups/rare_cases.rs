//! Scenarios that random runs reach too rarely: an entry that only a removed node holds, an
//! isolated leader that receives requests, a snapshot that is outdated on arrival, an entry lost in
//! a crash while the cluster is idle, and a disk that loses synced writes.
//!
//! A leadership transfer is common, but in a random run it looks like any other election.

use super::availability::{act, await_leader, idle, put, put_as, run_for, run_until};
use raftwerk_core::Limits;
use raftwerk_sim::{Action, Setup, World};

/// Four nodes, so that the removed one and two others are a majority.
pub(super) fn four_nodes(seed: u64) -> Setup {
    Setup {
        nodes: 4,
        clients: 1,
        ..idle(seed)
    }
}

/// The entry that removes a node reaches only that node, and the leader crashes. The others must
/// still elect a leader (thesis 4.2.2, Figure 4.6).
pub(super) fn last_copy(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    put(world, leader, "x");
    run_for(world, 1_000_000);
    let last = |world: &World| world.main().raft(node).map(|raft| raft.view().last());
    let before = last(world);
    act(world, Action::Partition(vec![vec![leader, node]]));
    let voters = (1..=4).filter(|id| *id != node).collect();
    let learners = Vec::new();
    let change = Action::Reconfigure {
        node: leader,
        voters,
        learners,
    };
    act(world, change);
    run_until(world, 200_000, |world| last(world) > before);
    act(world, Action::Crash(leader));
    act(world, Action::Heal);
    let timeout = 20 * world.main().setup().timing.election_max.0;
    run_for(world, timeout);
    if world.main().leaders().next().is_none() {
        let detail =
            format!("S{leader} is down, and only S{node} has the last entry, which removes it");
        world
            .main_mut()
            .report_unavailable(format!("{detail}: no node leads after {timeout} us"));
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

/// All clients write to an isolated leader, which must limit its uncommitted bytes.
pub(super) fn isolated_leader(world: &mut World) {
    let Some((leader, ..)) = await_leader(world) else {
        return;
    };
    // The first write of each client opens its session.
    for client in 1..=8 {
        put_as(world, client, leader, "x");
    }
    run_for(world, 2_000_000);
    act(world, Action::Isolate(leader));
    for client in 1..=8 {
        put_as(world, client, leader, &"x".repeat(1_000));
    }
    let timing = world.main().setup().timing;
    // The simulator's own checks fail if the leader's uncommitted entries exceed the limit.
    run_for(world, 4 * timing.election_max.0);
}

/// A follower receives an entry, and the leader knows that. The follower then crashes before its
/// fsync, and no new writes arrive. The leader must still resend the entry.
pub(super) fn lost_entries(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    put(world, leader, "x");
    run_for(world, 1_000_000);
    act(world, Action::StallDisk(node));
    put(world, leader, "late");
    let timing = world.main().setup().timing;
    run_for(world, 4 * timing.heartbeat.0);
    act(world, Action::Crash(node));
    act(world, Action::ResumeDisk(node));
    act(world, Action::Restart(node));
    run_for(world, 10 * timing.election_max.0);
    let committed = world.main().committed();
    if !world.main().applied_everywhere(committed) {
        let detail = format!("S{node} lost an entry in a crash, which S{leader} knows it received");
        world
            .main_mut()
            .report_unavailable(format!("{detail}; it has not applied {committed}"));
    }
}

/// Three nodes, so that one follower and the leader are a majority.
pub(super) fn three_nodes(seed: u64) -> Setup {
    Setup {
        nodes: 3,
        clients: 1,
        ..idle(seed)
    }
}

/// A follower acknowledges an entry, and loses it in a crash despite its fsync. The leader's own
/// disk is stalled, so nothing is committed yet. By the time that disk resumes, the leader has
/// learned that the follower lacks the entry, and must not count it toward the quorum.
pub(super) fn lying_disk(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    put(world, leader, "x");
    run_for(world, 1_000_000);
    let committed = world.main().committed();
    // The IDs 1, 2 and 3 add up to 6.
    let third = 6 - leader - node;
    act(world, Action::Isolate(third));
    act(world, Action::StallDisk(leader));
    // The follower's disk now acknowledges its latest fsync from a cache that a crash loses.
    world.main_mut().set_volatile_syncs(node, 1);
    put(world, leader, "late");
    let timing = world.main().setup().timing;
    run_for(world, timing.heartbeat.0);
    act(world, Action::Crash(node));
    act(world, Action::Restart(node));
    run_for(world, 2 * timing.heartbeat.0);
    act(world, Action::ResumeDisk(leader));
    run_for(world, timing.heartbeat.0);
    act(world, Action::Reconnect(third));
    run_for(world, 10 * timing.heartbeat.0);
    if world.main().committed() == committed {
        let detail =
            format!("S{node} lost its entry and S{third} is back, but nothing is committed");
        world.main_mut().report_unavailable(detail);
    }
}

/// After a leadership transfer, the target must become leader well within an election timeout.
pub(super) fn leadership_transfer(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    put(world, leader, "x");
    run_for(world, 1_000_000);
    let to = Some(node);
    act(world, Action::Transfer { node: leader, to });
    let timeout = world.main().setup().timing.election_min.0 / 2;
    let is_leader = |world: &World| world.main().newest_leader() == Some(node);
    run_until(world, timeout, is_leader);
    if !is_leader(world) {
        let detail = format!("S{leader} transfers leadership to S{node}, which does not lead");
        world
            .main_mut()
            .report_unavailable(format!("{detail} after {timeout} us"));
    }
}

/// Frequent snapshots, immediate log compaction, and a long delay before lost chunks are resent.
pub(super) fn frequent_snapshots(seed: u64) -> Setup {
    let mut setup = idle(seed);
    setup.nodes = 3;
    setup.clients = 1;
    setup.limits.snapshot_entries = 10;
    setup.limits.retained_entries = 0;
    setup.snapshots.resend = 60_000_000;
    setup
}

/// Each snapshot reaches a lagging node only after the leader has taken the next one. The first
/// must be enough to catch up, or the node never would.
pub(super) fn outdated_snapshots(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    act(world, Action::Isolate(node));
    write_until_snapshot(world, leader);
    act(world, Action::Reconnect(node));
    // Hold the chunks of each snapshot in the network until the leader has taken another snapshot,
    // and only then deliver them.
    for _ in 0..4 {
        run_until(world, 2_000_000, |world| !world.main().chunks().is_empty());
        let held = world.main().chunks();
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
        run_for(world, 200_000);
    }
    run_for(world, 1_000_000);
    let installs = world.main().counts().installs;
    if installs > 1 || !world.main().applied_everywhere(world.main().committed()) {
        let detail = format!("S{node} has loaded {installs} snapshots, one after the other");
        world.main_mut().report_unavailable(format!(
            "{detail}: the entries after each snapshot were compacted before it arrived"
        ));
    }
}

/// Writes until the leader has taken another snapshot and dropped the log before it.
fn write_until_snapshot(world: &mut World, leader: u64) {
    let last_snapshot = |world: &World| {
        let snapshot = world.main().raft(leader)?.view().snapshot()?;
        Some(snapshot.last)
    };
    let before = last_snapshot(world);
    for _ in 0..30 {
        put(world, leader, "x");
        // Wait until client 1, which sent the write, has its response.
        run_until(world, 500_000, |world| world.main().is_idle(1));
        if last_snapshot(world) > before {
            return;
        }
    }
    run_until(world, 500_000, |world| last_snapshot(world) > before);
}
