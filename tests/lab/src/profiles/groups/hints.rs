//! Failover hints in an otherwise fault-free cluster of three nodes.

use super::availability::{act, assert_leader_stays, await_leader, put, run_for};
use super::bad_messages;
use raftwerk_core::Span;
use raftwerk_sim::{Action, Setup, World};

/// The server's timeouts in one data center. Every fourth seed has lease reads, which disable hints.
pub(super) fn setup(seed: u64) -> Setup {
    let mut setup = bad_messages::setup(seed);
    setup.nodes = 3;
    setup.timing.election_min = Span::millis(500);
    setup.timing.election_max = Span::millis(1_000);
    setup.network.delay_min = 100;
    setup.network.delay_max = 2_000;
    setup.switches.lease_reads = seed % 4 == 3;
    setup
}

/// A failover hint tells a follower that its leader has stopped, so that the follower need not wait
/// for its election timeout.
///
/// This sends false hints in three situations, none of which may depose the leader. Then it crashes
/// the leader, and requires true hints to replace it within 100 ms.
pub(super) fn false_then_true(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    // The IDs 1, 2 and 3 add up to 6.
    let other = 6 - leader - node;
    put(world, leader, "x");
    run_for(world, 1_000_000);

    // A false hint while the other follower restarts. The restart follows a heartbeat, so that the
    // next heartbeat is as far away as possible.
    act(world, Action::Heartbeat(leader));
    run_for(world, 5_000);
    act(world, Action::Crash(other));
    act(world, Action::Restart(other));
    world.main_mut().hint_stopped(node, leader);
    assert_leader_stays(
        world,
        leader,
        &format!("S{other} restarted as S{node} got a false hint"),
    );

    // A false hint at an isolated follower.
    act(world, Action::Isolate(node));
    world.main_mut().hint_stopped(node, leader);
    run_for(world, 200_000);
    act(world, Action::Heal);
    assert_leader_stays(
        world,
        leader,
        &format!("S{node} got a false hint while it was isolated"),
    );

    // False hints at both followers during a network outage, after which they reconnect to each
    // other first.
    act(world, Action::Isolate(node));
    act(world, Action::Isolate(leader));
    for follower in [node, other] {
        world.main_mut().hint_stopped(follower, leader);
    }
    run_for(world, 100_000);
    let elections = world.main().counts().elections;
    for (from, to) in [(node, other), (other, node)] {
        act(world, Action::Restore { from, to });
        world.main_mut().hint_reconnected(from, to);
    }
    run_for(world, 100_000);
    act(world, Action::Heal);
    if world.main().counts().elections != elections {
        return world
            .main_mut()
            .report_unavailable(format!("S{leader} was replaced after a network outage"));
    }
    assert_leader_stays(world, leader, "the network failed briefly");

    // True hints.
    act(world, Action::Crash(leader));
    run_for(world, 5_000);
    for follower in [node, other] {
        world.main_mut().hint_stopped(follower, leader);
    }
    run_for(world, 100_000);
    if world.main().leaders().next().is_none() && !world.main().setup().switches.lease_reads {
        world.main_mut().report_unavailable(format!(
            "no node leads 100 ms after S{leader} was reported as stopped"
        ));
    }
}
