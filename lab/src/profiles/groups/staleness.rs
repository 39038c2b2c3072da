//! A stale read at a leader that one half of a joint membership no longer follows (pitfalls L14, M4).
//!
//! That half still uses the old membership and has elected another leader, which commits. If the
//! new half alone could confirm a leader, the old leader would report stale state as fresh.

use super::availability::{act, idle, play, put, started, until};
use raftwerk_core::{Span, Timing};
use raftwerk_sim::{Action, Op, Setup, World};
use raftwerk_wire::client::ReadMode;

/// Three voters and two learners. A leader that hears no majority keeps leading for a long time.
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

/// The leader and the learners are cut off together, and the leader is asked to replace the other
/// voters by the learners. The other voters elect another leader, and a client writes. Then a
/// client asks the first leader how old its state is.
pub(super) fn joint_consensus(world: &mut World) {
    let Some((leader, ..)) = started(world) else {
        return;
    };
    put(world, leader, "x");
    play(world, 1_000_000);
    let voters = vec![leader, 4, 5];
    act(world, Action::Partition(vec![voters.clone()]));
    let learners = Vec::new();
    let change = Action::Reconfigure {
        node: leader,
        voters,
        learners,
    };
    act(world, change);
    let (timing, network) = (world.setup().timing, world.setup().network);
    play(world, timing.election_min.0 + 2 * network.delay_max);
    let next = if leader == 1 { 2 } else { 1 };
    let leads = |world: &World| world.newest_leader() == Some(next);
    if !leads(world) {
        act(world, Action::TimeOut(next));
    }
    until(world, timing.election_min.0, leads);
    put(world, next, "new");
    until(world, timing.election_min.0, |world| world.is_idle(1));
    play(world, 3 * timing.heartbeat.0);
    let (client, node) = (2, leader);
    let op = Op::Get {
        key: "x".into(),
        mode: ReadMode::Stale,
    };
    act(world, Action::Ask { client, node, op });
    play(world, 1_000_000);
}
