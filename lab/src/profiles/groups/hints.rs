//! Failover hints in an otherwise fault-free cluster of three nodes.

use super::availability::{act, play, put, started, stays};
use super::late;
use raftwerk_core::Span;
use raftwerk_sim::{Action, Setup, World};

/// The server's timeouts in one data center. Every fourth seed has lease reads, which disable hints.
pub(super) fn setup(seed: u64) -> Setup {
    let mut setup = late::setup(seed);
    setup.nodes = 3;
    setup.timing.election_min = Span::millis(500);
    setup.timing.election_max = Span::millis(1_000);
    (setup.network.delay_min, setup.network.delay_max) = (100, 2_000);
    setup.switches.lease_reads = seed % 4 == 3;
    setup
}

pub(super) fn false_then_true(world: &mut World) {
    let Some((leader, node, _)) = started(world) else {
        return;
    };
    let other = 6 - leader - node;
    put(world, leader, "x");
    play(world, 1_000_000);

    // The restart follows a heartbeat, so that the next one is as far away as possible.
    act(world, Action::Heartbeat(leader));
    play(world, 5_000);
    act(world, Action::Crash(other));
    act(world, Action::Restart(other));
    world.hint_stopped(node, leader);
    stays(
        world,
        leader,
        &format!("S{other} restarted as S{node} got a false hint"),
    );

    act(world, Action::Isolate(node));
    world.hint_stopped(node, leader);
    play(world, 200_000);
    act(world, Action::Heal);
    stays(
        world,
        leader,
        &format!("S{node} got a false hint while it was isolated"),
    );

    act(world, Action::Isolate(node));
    act(world, Action::Isolate(leader));
    for follower in [node, other] {
        world.hint_stopped(follower, leader);
    }
    play(world, 100_000);
    let elections = world.counts().elections;
    for (from, to) in [(node, other), (other, node)] {
        act(world, Action::Restore { from, to });
        world.hint_reconnected(from, to);
    }
    play(world, 100_000);
    act(world, Action::Heal);
    if world.counts().elections != elections {
        return world.report_unavailable(format!("S{leader} was replaced after a network outage"));
    }
    stays(world, leader, "the network failed briefly");

    act(world, Action::Crash(leader));
    play(world, 5_000);
    for follower in [node, other] {
        world.hint_stopped(follower, leader);
    }
    play(world, 100_000);
    if world.leaders().next().is_none() && !world.setup().switches.lease_reads {
        world.report_unavailable(format!(
            "no node leads 100 ms after S{leader} was reported as stopped"
        ));
    }
}
