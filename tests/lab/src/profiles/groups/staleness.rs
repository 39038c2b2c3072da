//! A stale read at a leader that only the incoming voters of a joint configuration still follow.
//!
//! The outgoing voters still use the old configuration, and have elected another leader that
//! commits. If the incoming voters alone could confirm a leader, the old leader would report stale
//! state as fresh.

use super::availability::{act, await_leader, idle, put, run_for, run_until};
use raftwerk_core::{Span, Timing};
use raftwerk_sim::{Action, Op, Setup, World};
use raftwerk_wire::client::ReadMode;

/// Three voters and two learners. A leader without a quorum takes a long time to step down.
pub(super) fn setup(seed: u64) -> Setup {
    let idle = idle(seed);
    let timing = idle.timing;
    Setup {
        nodes: 5,
        learners: 2,
        clients: 2,
        timing: Timing {
            election_max: Span(8 * timing.election_min.0),
            ..timing
        },
        ..idle
    }
}

/// Checks that a leader in joint consensus does not report its state as fresh while it reaches only
/// the new voters.
///
/// The leader is partitioned together with the two learners, and is asked to make them voters in
/// place of the other two. The old voters elect another leader, and commit a write. A client then
/// sends a stale read to the first leader. The response states how old its data may be, which the
/// simulator checks.
pub(super) fn joint_consensus(world: &mut World) {
    let Some((leader, ..)) = await_leader(world) else {
        return;
    };
    put(world, leader, "x");
    run_for(world, 1_000_000);
    // Nodes 4 and 5 are the learners.
    let voters = vec![leader, 4, 5];
    act(world, Action::Partition(vec![voters.clone()]));
    let learners = Vec::new();
    let change = Action::Reconfigure {
        node: leader,
        voters,
        learners,
    };
    act(world, change);
    let timing = world.main().setup().timing;
    let network = world.main().setup().network;
    run_for(world, timing.election_min.0 + 2 * network.delay_max);
    // Make one of the outgoing voters win the election on the other side of the partition.
    let next = if leader == 1 { 2 } else { 1 };
    let is_leader = |world: &World| world.main().newest_leader() == Some(next);
    if !is_leader(world) {
        act(world, Action::TimeOut(next));
    }
    run_until(world, timing.election_min.0, is_leader);
    put(world, next, "new");
    run_until(world, timing.election_min.0, |world| {
        world.main().is_idle(1)
    });
    run_for(world, 3 * timing.heartbeat.0);
    // Client 1 sent the write. Another client now reads at the first leader.
    let client = 2;
    let node = leader;
    let op = Op::Get {
        key: "x".into(),
        mode: ReadMode::Stale,
    };
    act(world, Action::Request { client, node, op });
    run_for(world, 1_000_000);
}
