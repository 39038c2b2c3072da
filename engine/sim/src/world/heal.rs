//! Ends a single group's faults and checks its liveness (pitfall X4).
//!
//! Every node must catch up without new writes, and removed nodes must learn of their removal
//! (`removed`). Then a new write must be applied everywhere, every node must serve every key, and
//! all nodes restart at once (`final_checks`). Each step may take [`HEALING_TIME`], plus the time
//! to send the slowest node its missing entries one by one. Adaptive timeouts add the longest
//! election timeout. No accepted request may stay pending.
//!
//! A copy of the world must also make progress with only a majority healed (`majority`).

mod autopilot;
mod final_checks;
mod majority;
mod removed;

use crate::base::action::{Action, Op};
use crate::world::World;
use crate::world::checks::longest_timeout;
use crate::world::node::ApplyLimiter;
use raftwerk_core::NodeId;

/// The timeout of each step, in simulated microseconds.
pub const HEALING_TIME: u64 = 15_000_000;
/// The maximum number of events in each step.
pub const HEALING_EVENTS: u64 = 200_000;

/// Ends every fault and runs the liveness checks. If the membership has changed, all nodes first
/// become voters again or, with an autopilot, as many as its target.
pub fn heal(world: &mut World) {
    // If the cluster recovers with all nodes, go back to the state before healing, and check that
    // it also recovers if only a bare majority of the nodes runs.
    let before_healing = world.clone();
    heal_all(world);
    if world.main().violation().is_none()
        && let Some(detail) = majority::failure(before_healing)
    {
        world.main_mut().report_stuck(detail);
    }
}

/// Ends every fault, and then runs the liveness checks in order until one fails.
fn heal_all(world: &mut World) {
    if !autopilot::replaces_failed_voter(world) {
        return;
    }
    let _ = world.main_mut().act(&Action::StopFaults);
    let is_healthy =
        becomes_idle(world) && removed::learn_of_removal(world) && restore_voters(world);
    // With `paper_log`, clients have no sessions and do not retry a write at another node, so the
    // test write is tried at each node in turn. Otherwise it is enough to start at node 1.
    let contact_nodes = if world.main().setup().paper_log {
        world.main().present().collect()
    } else {
        vec![1]
    };
    // Each step reports its own violation, so the result only serves to stop at the first failure.
    let _ = is_healthy
        && accepts_write(world, &contact_nodes)
        && becomes_idle(world)
        && final_checks::every_node_serves(world)
        && becomes_idle(world)
        && final_checks::survives_restart(world)
        && final_checks::corrupt_logs_are_repaired(world);
}

/// Waits until no request is pending and every member has applied all committed entries. Joint
/// consensus must have ended (pitfall M9), and the leader must be a voter (pitfall M6).
fn becomes_idle(world: &mut World) -> bool {
    let is_idle = |world: &mut World| {
        if !world.main().has_no_pending_requests()
            || !world.main().applied_everywhere(world.main().committed())
        {
            return false;
        }
        let members = world.main().members();
        !members.is_joint()
            && world
                .main()
                .leaders()
                .all(|leader| members.is_voter(leader))
    };
    if run_until(world, is_idle) {
        return true;
    }
    // The wait has failed. Only the first violation is kept, so try the most specific one first.
    if world.main().applied_everywhere(world.main().committed()) {
        world.main_mut().report_open_requests();
    }
    let committed = world.main().committed();
    let members = world.main().members();
    let leaders: Vec<NodeId> = world.main().leaders().collect();
    let message = match leaders.iter().find(|leader| !members.is_voter(**leader)) {
        _ if members.is_joint() => format!("the joint membership {members:?} was not left"),
        Some(leader) => format!("no voter took over from {leader}"),
        None => format!("index {committed} was not applied on every node"),
    };
    report_timeout(world, &message);
    false
}

/// Restores the voters: all nodes or, with automatic membership management, its target number.
fn restore_voters(world: &mut World) -> bool {
    if world.main().setup().autopilot.is_some() {
        return autopilot::reaches_target(world) && becomes_idle(world);
    }
    all_are_voters(world) || readmit(world)
}

fn all_are_voters(world: &World) -> bool {
    let members = world.main().members();
    if members.is_empty() {
        // Nothing is committed, so the members are the initial ones, unless a disk was wiped since.
        let initial = world.main().setup().initial_members();
        return world
            .main()
            .present()
            .all(|node| initial.contains(NodeId(node)));
    }
    let all = world
        .main()
        .present()
        .all(|node| members.is_voter(NodeId(node)));
    all && members.voters.len() == world.main().present().count()
}

/// Makes every node a voter again, and waits until the group is idle.
fn readmit(world: &mut World) -> bool {
    let nodes: Vec<u64> = world.main().present().collect();
    let mut retry_at = world.now();
    let done = run_until(world, |world| {
        // Request the change at most once per heartbeat interval.
        let leader = world.main().leaders().next();
        // The leader rejects the request during another change, or before its first commit. It is
        // then sent again.
        if let Some(NodeId(node)) = leader
            && world.now() >= retry_at
            && !all_are_voters(world)
        {
            retry_at = world.now() + world.main().setup().timing.heartbeat.0;
            let voters = nodes.clone();
            let learners = Vec::new();
            let change = Action::Reconfigure {
                node,
                voters,
                learners,
            };
            let _ = world.main_mut().act(&change);
        }
        all_are_voters(world)
    });
    if !done {
        report_timeout(world, "not all nodes became voters again");
    }
    done && becomes_idle(world)
}

/// Retries a new write until it is acknowledged. Each retry starts at the next of `nodes`.
fn accepts_write(world: &mut World, nodes: &[u64]) -> bool {
    let mut nodes = nodes.iter().copied().cycle();
    // The number of responses when the write was sent. A higher count means that it succeeded.
    let mut responses_at_request: Option<u64> = None;
    let is_acknowledged = run_until(world, |world| {
        let client = 1;
        if !world.main().is_idle(client) {
            return false;
        }
        let responses = world.main().counts().answered;
        if responses_at_request.is_some_and(|before| responses > before) {
            return true;
        }
        let key = "alive".to_string();
        let value = "yes".to_string();
        let op = Op::Put { key, value };
        let node = nodes.next().expect("`nodes` is not empty");
        if world
            .main_mut()
            .act(&Action::Request { client, node, op })
            .is_ok()
        {
            responses_at_request = Some(responses);
        }
        false
    });
    if !is_acknowledged {
        report_timeout(world, "no new write got a response");
    }
    is_acknowledged
}

/// Runs until a condition holds. Returns false after a timeout or a violation.
fn run_until(world: &mut World, mut holds: impl FnMut(&mut World) -> bool) -> bool {
    let deadline = world.now() + step_timeout(world);
    let max_events = world.main().events() + HEALING_EVENTS;
    loop {
        if world.main().violation().is_some() {
            return false;
        }
        if holds(world) {
            return true;
        }
        let is_timed_out = world.now() > deadline || world.main().events() > max_events;
        if is_timed_out || !world.step() {
            return false;
        }
    }
}

/// The timeout of one liveness check, in microseconds. It is longer if a node has yet to catch up:
/// each entry that the slowest node has not applied adds a round trip and an fsync.
fn step_timeout(world: &World) -> u64 {
    let setup = world.main().setup();
    let mut time_per_entry = 2 * setup.network.delay_max + setup.disk.sync_max;
    // If this run limits the work per apply batch, each entry may need a batch of its own.
    if setup.as_server && ApplyLimiter::of(setup).is_some() {
        time_per_entry += setup.host.apply_max;
    }
    // The faults may have left every election timer at the end of its back-off.
    let back_off = if setup.adaptive_timeouts {
        longest_timeout(&setup.timing).0
    } else {
        0
    };
    HEALING_TIME + back_off + world.main().max_apply_lag() * time_per_entry
}

fn report_timeout(world: &mut World, problem: &str) {
    let seconds = HEALING_TIME / 1_000_000;
    let events = HEALING_EVENTS;
    world.main_mut().report_stuck(format!(
        "{problem} within {seconds} s (plus the time to catch up) and {events} events of healing"
    ));
}
