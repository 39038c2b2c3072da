//! The end of the storm, in a healed world: the clients abandon new leases, and the leader changes
//! again and again. The leases must end all the same.
//!
//! In one seed of three, each node restarts just before it gets the lead, as in an upgrade. In
//! another, there is first no leader for longer than the leases last, which must not end them.

use super::Clients;
use super::owners::LONGEST_SECONDS;
use raftwerk_core::NodeId;
use raftwerk_sim::{HEALING_TIME, Intervention, Watch, World};

const LONGEST: u64 = LONGEST_SECONDS * 1_000_000;

/// A lease may begin again once. The rest is for elections and commits.
const BOUND: u64 = 2 * LONGEST + 1_000_000;

/// Half of the time from one hand-over to the next.
const PAUSE: u64 = 200_000;

pub(super) fn play(world: &mut World, clients: &mut Clients) {
    for (number, owner) in clients.owners.iter_mut().enumerate() {
        owner.last_lease(number == 0);
    }
    let are_done = |_: &World, clients: &Clients| clients.owners.iter().all(|one| one.is_done());
    if !play_until(world, clients, HEALING_TIME, are_done) {
        return world.report_stuck("a lease was not granted or renewed".to_string());
    }
    let kind = world.setup().seed % 3;
    if kind == 2 {
        outage(world, clients);
    }
    let end = world.now() + BOUND;
    while world.violation().is_none()
        && let Some(lease) = { clients.leases.living().next() }
    {
        if world.now() > end {
            let seconds = BOUND / 1_000_000;
            return world
                .report_lease(format!("lease {lease} lives {seconds} s without a renewal"));
        }
        hand_over(world, clients, kind == 1);
    }
}

/// The leader stops, and the others cannot reach each other for a while.
fn outage(world: &mut World, clients: &mut Clients) {
    // Followers have applied the grants by then, and are counting.
    wait(world, clients, PAUSE);
    let has_time = |lease: &i64| clients.leases.time_left(*lease) > LONGEST / 2;
    let leases: Vec<i64> = clients.leases.living().filter(has_time).collect();
    let leaders: Vec<NodeId> = world.leaders().collect();
    for leader in &leaders {
        act(world, clients, Intervention::Crash(leader.0));
    }
    for node in 1..=world.setup().nodes {
        act(world, clients, Intervention::Isolate(node));
    }
    wait(world, clients, LONGEST);
    act(world, clients, Intervention::Calm);
    let committed = world.committed();
    let works = |world: &World, _: &Clients| world.committed() > committed;
    play_until(world, clients, HEALING_TIME, works);
    wait(world, clients, PAUSE);
    let is_gone = |lease: &&i64| clients.leases.living().all(|living| living != **lease);
    if let Some(lease) = leases.iter().find(is_gone) {
        world.report_lease(format!(
            "lease {lease} has ended before it could be renewed"
        ));
    }
}

/// The next voter gets the lead.
fn hand_over(world: &mut World, clients: &mut Clients, restarts: bool) {
    let leader = world.leaders().next().unwrap_or(NodeId(0));
    let voters = world.members().voters;
    let later = voters.iter().filter(|voter| **voter > leader);
    let to = later.chain(&voters).next().map(|voter| voter.0);
    if let Some(to) = to.filter(|_| restarts) {
        act(world, clients, Intervention::Crash(to));
        act(world, clients, Intervention::Restart(to));
    }
    wait(world, clients, PAUSE);
    // As in an upgrade, the node catches up first. A slow store needs seconds for the whole log.
    let committed = world.committed();
    let is_ready = |world: &World, _: &Clients| world.applied_everywhere(committed);
    play_until(world, clients, HEALING_TIME, is_ready);
    let node = leader.0;
    act(world, clients, Intervention::Transfer { node, to });
    wait(world, clients, PAUSE);
}

/// Does something if it is possible now.
pub(super) fn act(world: &mut World, clients: &mut Clients, what: Intervention) {
    if world.act(&what).is_ok() {
        clients.look(world);
    }
}

fn wait(world: &mut World, clients: &mut Clients, time: u64) {
    play_until(world, clients, time, |_, _| false);
}

/// Plays until a condition holds; false if it does not hold in time.
pub(super) fn play_until(
    world: &mut World,
    clients: &mut Clients,
    time: u64,
    holds: impl Fn(&World, &Clients) -> bool,
) -> bool {
    let end = world.now() + time;
    while !holds(world, clients) {
        if world.now() > end || world.violation().is_some() || !world.step() {
            return false;
        }
        clients.look(world);
    }
    true
}
