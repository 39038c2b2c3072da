//! Adaptive timeouts: silence that is no failure must not depose a leader, and a failure still must.

use super::availability::{self, act, assert_leader_stays, await_leader, put_as};
use super::availability::{run_for, run_until};
use raftwerk_core::NodeId;
use raftwerk_sim::{Action, Purpose, Setup, Stream, World};

/// The events in the fault phase of [`false_hints`].
const FAULT_EVENTS: u64 = 20_000;

/// Turns on adaptive timeouts.
pub(super) fn enabled(setup: Setup) -> Setup {
    Setup {
        adaptive_timeouts: true,
        ..setup
    }
}

/// A fault-free cluster with occasional client requests.
pub(super) fn setup(seed: u64) -> Setup {
    enabled(availability::setup(seed))
}

/// Three voters and a learner, with enough clients to keep slow disks busy.
pub(super) fn with_learner(seed: u64) -> Setup {
    let mut setup = setup(seed);
    setup.nodes = 4;
    setup.learners = 1;
    setup.clients = 8;
    setup.workload.read_leader = 0;
    setup
}

/// Three idle nodes whose messages all take equally long.
pub(super) fn equidistant(seed: u64) -> Setup {
    let mut setup = enabled(availability::idle(seed));
    setup.nodes = 3;
    setup.network.delay_max = setup.network.delay_min;
    setup
}

/// Runs the setup's random faults, while nodes get transmission hints regardless of what is in
/// transit. A leader that is cut off then stays in office, but must serve no stale read.
pub(super) fn false_hints(world: &mut World) {
    let nodes = world.main().setup().nodes;
    let heartbeat = world.main().setup().timing.heartbeat.0;
    let mut rng = Stream::new(world.main().setup().seed, Purpose::Profile, 8);
    while world.main().events() < FAULT_EVENTS && world.main().violation().is_none() {
        let leader = world.main().newest_leader().filter(|_| rng.below(2) == 0);
        let node = leader.unwrap_or(rng.within(1, nodes));
        for _ in 0..rng.within(1, 30) {
            for peer in (1..=nodes).filter(|peer| *peer != node) {
                world.main_mut().hint_transmitting(node, peer);
            }
            wait(world, heartbeat);
        }
    }
}

/// All disks become equally slow, which must not depose the leader. Then only the leader's disk
/// hangs, and it must hand over after one election timeout.
pub(super) fn slow_then_hung_disk(world: &mut World) {
    let Some((leader, _, mut rng)) = await_leader(world) else {
        return;
    };
    let setup = world.main().setup().clone();
    let latency = rng.within(2, 10) * setup.timing.election_min.0;
    set_all_disks(world, latency * 3 / 4, latency);
    for _ in 0..3 {
        assert_leader_stays(world, leader, "all disks became slow");
    }

    set_all_disks(world, setup.disk.sync_min, setup.disk.sync_max);
    // Let the slow fsyncs end, and then hang the disk with a write.
    run_for(world, 2 * latency);
    run_until(world, setup.client_timeouts.operation, |world| {
        world.main().is_idle(1)
    });
    if world.main().violation().is_some() {
        return;
    }
    act(world, Action::StallDisk(leader));
    put_as(world, 1, leader, "hung");
    // The request, the handover and the election take a few round trips.
    let round_trip = 2 * (setup.network.delay_max + setup.disk.sync_max);
    let bound = setup.timing.election_max.0 + 5 * round_trip;
    run_for(world, bound);
    if world.main().newest_leader() == Some(leader) {
        world.main_mut().report_unavailable(format!(
            "S{leader} has no successor {bound} us after its disk hung"
        ));
    }
}

fn set_all_disks(world: &mut World, min: u64, max: u64) {
    for node in 1..=world.main().setup().nodes {
        world.main_mut().set_sync_latency(node, min, max);
    }
}

/// A large message delays all others from the leader for several election timeouts, while both ends
/// get hints. The leader must not change. If the hints end and the delay does not, it must.
pub(super) fn long_transmission(world: &mut World) {
    let Some((leader, _, mut rng)) = await_leader(world) else {
        return;
    };
    let timing = world.main().setup().timing;
    let followers = Vec::from_iter((1..=world.main().setup().nodes).filter(|id| *id != leader));
    let from = leader;
    for &to in &followers {
        act(world, Action::Clog { from, to });
    }
    for _ in 0..rng.within(20, 60) {
        for &follower in &followers {
            world.main_mut().hint_transmitting(follower, leader);
            world.main_mut().hint_transmitting(leader, follower);
        }
        wait(world, timing.heartbeat.0);
    }
    if world.main().leaders().ne([NodeId(leader)]) {
        let detail = format!("S{leader} was deposed while its message was in transit");
        return world.main_mut().report_unavailable(detail);
    }

    let bound = 20 * timing.election_max.0;
    run_for(world, bound);
    if world.main().newest_leader() == Some(leader) {
        world.main_mut().report_unavailable(format!(
            "S{leader} has no successor {bound} us after the last hint"
        ));
    }
}

/// All nodes pause for several election timeouts, and the leader resumes last or first. It must not
/// change.
pub(super) fn pause_all(world: &mut World) {
    let Some((leader, _, mut rng)) = await_leader(world) else {
        return;
    };
    let timing = world.main().setup().timing;
    let elections = world.main().counts().elections;
    let mut nodes = Vec::from_iter(1..=world.main().setup().nodes);
    for is_leader_last in [true, false] {
        for &node in &nodes {
            act(world, Action::Freeze(node));
        }
        wait(world, rng.within(2, 10) * timing.election_max.0);
        nodes.sort_by_key(|node| (*node == leader) == is_leader_last);
        for &node in &nodes {
            act(world, Action::Thaw(node));
            wait(world, timing.heartbeat.0 / nodes.len() as u64);
        }
        run_for(world, 4 * timing.election_max.0);
    }
    if world.main().counts().elections != elections {
        let detail = format!("S{leader} was deposed by a pause of all nodes");
        world.main_mut().report_unavailable(detail);
    }
}

/// Like `run_for`, but the clock also advances through a final period without events.
fn wait(world: &mut World, micros: u64) {
    world.run_to(world.now() + micros);
}

/// Under steady writes, every catch-up round takes longer than an election timeout. A learner whose
/// disk is no slower than the voters' must be promoted.
pub(super) fn slow_promotion(world: &mut World) {
    let Some((leader, _, mut rng)) = await_leader(world) else {
        return;
    };
    let setup = world.main().setup().clone();
    let latency = rng.within(2, 4) * setup.timing.election_min.0;
    set_all_disks(world, latency, latency);
    run_for(world, 3 * latency);
    let promotion = Action::Reconfigure {
        node: leader,
        voters: (1..=setup.nodes).collect(),
        learners: Vec::new(),
    };
    act(world, promotion);
    let is_promoted = |world: &World| world.main().members().is_voter(NodeId(setup.nodes));
    // Each round may wait for two fsyncs, and so may the commit of the new membership.
    let bound = 2 * (setup.limits.catch_up_rounds + 1) * latency;
    run_until(world, bound, is_promoted);
    if !is_promoted(world) {
        world.main_mut().report_unavailable(format!(
            "the learner is not promoted within {bound} us, although all fsyncs take {latency} us"
        ));
    }
}

/// The leader crashes, and both followers time out at the same moment, twice. The first tie splits
/// the vote, but the second must not.
pub(super) fn tied_pre_votes(world: &mut World) {
    let Some((leader, node, _)) = await_leader(world) else {
        return;
    };
    let setup = world.main().setup().clone();
    put_as(world, 1, leader, "x");
    run_for(world, 1_000_000);
    // Keep the followers apart until both have forgotten the leader.
    act(world, Action::Crash(leader));
    act(world, Action::Isolate(node));
    run_for(world, 2 * setup.timing.election_max.0);
    act(world, Action::Heal);
    let round_trip = 2 * (setup.network.delay_max + setup.disk.sync_max);
    for _ in 0..2 {
        for follower in (1..=setup.nodes).filter(|id| *id != leader) {
            act(world, Action::TimeOut(follower));
        }
        run_for(world, 3 * round_trip);
        if world.main().leaders().next().is_some() {
            return;
        }
    }
    let detail = "two tied pre-votes in a row split the vote".to_string();
    world.main_mut().report_unavailable(detail);
}
