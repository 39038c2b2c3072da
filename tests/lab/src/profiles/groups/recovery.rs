//! Recovery after an outage in which disks hang, links break and nodes are away.
//!
//! A node with a hung disk grants pre-votes but never votes, so the others back off. Once a healthy
//! majority returns, it must still commit within [`RECOVERY_TIMEOUTS`] maximum election timeouts.
//! Two things may add to that:
//!
//! - A leader with a hung disk keeps its role for up to [`HUNG_LEADER_TIMEOUTS`].
//! - While the vote is [split](is_vote_split), the majority may wait for a backed-off timer.

use super::availability::{act, put_as};
use raftwerk_core::View;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Action, Purpose, Setup, Stream, World};
use std::collections::BTreeSet;

/// Four until a candidate repeats its request, and then an election with one ordinary split vote.
const RECOVERY_TIMEOUTS: u64 = 7;
const HUNG_LEADER_TIMEOUTS: u64 = 9;
/// The total time that split votes may take: two terms at the end of the back-off.
const SPLIT_VOTE_TIMEOUTS: u64 = 2 * 32;
/// The first client writes during the outage. The others write to one new leader each.
const CLIENTS: u64 = 8;

/// Like the `slow` profile's setup, with more clients.
pub(super) fn setup(seed: u64) -> Setup {
    Setup {
        clients: CLIENTS,
        ..super::slow::setup(seed)
    }
}

/// The nodes that have failed.
#[derive(Default)]
struct Outage {
    hung: BTreeSet<u64>,
    crashed: BTreeSet<u64>,
    frozen: BTreeSet<u64>,
}

impl Outage {
    fn is_running(&self, node: u64) -> bool {
        !self.crashed.contains(&node) && !self.frozen.contains(&node)
    }

    /// Hangs a node's disk, stops the node, or breaks some of its links.
    fn fail(&mut self, world: &mut World, rng: &mut Stream, node: u64) {
        match rng.below(8) {
            0..4 if self.hung.insert(node) => act(world, Action::StallDisk(node)),
            4 if self.is_running(node) => {
                self.crashed.insert(node);
                act(world, Action::Crash(node));
            }
            5 if self.is_running(node) => {
                self.frozen.insert(node);
                act(world, Action::Freeze(node));
            }
            6 => act(world, Action::Isolate(node)),
            _ => {
                let nodes = world.main().setup().nodes;
                let peer = (node + rng.below(nodes - 1)) % nodes + 1;
                let directions = [(node, peer), (peer, node)];
                for &(from, to) in &directions[..rng.within(1, 2) as usize] {
                    act(world, Action::Cut { from, to });
                }
            }
        }
    }

    /// Makes a node run on a working disk. Half of the hung disks recover without a restart.
    fn repair(&mut self, world: &mut World, rng: &mut Stream, node: u64) {
        if self.frozen.remove(&node) {
            act(world, Action::Thaw(node));
        }
        if self.hung.remove(&node) {
            act(world, Action::ResumeDisk(node));
            if rng.below(2) == 0 && self.crashed.insert(node) {
                act(world, Action::Crash(node));
            }
        }
        if self.crashed.remove(&node) {
            act(world, Action::Restart(node));
        }
    }
}

/// Injects faults in a random order, waits, and then repairs a random majority.
pub(super) fn majority_returns(world: &mut World) {
    let setup = world.main().setup().clone();
    let timeout = setup.timing.election_max.0;
    let mut rng = Stream::new(setup.seed, Purpose::Profile, 9);
    let mut outage = Outage::default();
    world.run_to(world.now() + 4 * timeout);
    for _ in 0..rng.within(2, setup.nodes + 1) {
        let leader = world.main().newest_leader().filter(|_| rng.below(3) == 0);
        let node = leader.unwrap_or(rng.within(1, setup.nodes));
        if world.main().violation().is_some() {
            return;
        }
        outage.fail(world, &mut rng, node);
        // A node that is away misses this write, and so cannot win when it returns.
        if let Some(leader) = world.main().newest_leader()
            && world.main().is_idle(1)
        {
            put_as(world, 1, leader, &world.now().to_string());
        }
        let longest_wait = [1, 4, 60][rng.below(3) as usize] * timeout;
        world.run_to(world.now() + rng.below(longest_wait));
    }
    world.run_to(world.now() + rng.below(60 * timeout));
    if world.main().violation().is_some() {
        return;
    }

    let mut majority = Vec::from_iter(1..=setup.nodes);
    for _ in 0..setup.nodes / 2 {
        majority.remove(rng.below(majority.len() as u64) as usize);
    }
    for &node in &majority {
        outage.repair(world, &mut rng, node);
    }
    // All healthy nodes are connected. Otherwise a healthy leader could keep its role, without
    // commits, through followers whose disks hang.
    let is_healthy = |node: &u64| outage.is_running(*node) && !outage.hung.contains(node);
    let healthy = Vec::from_iter((1..=setup.nodes).filter(is_healthy));
    for &from in &healthy {
        for &to in healthy.iter().filter(|to| **to != from) {
            act(world, Action::Restore { from, to });
        }
    }
    require_commit(world, &outage, &healthy);
}

/// Writes to each new leader, and requires a response within the bound.
fn require_commit(world: &mut World, outage: &Outage, healthy: &[u64]) {
    let timing = world.main().setup().timing;
    let timeout = timing.election_max.0;
    let answered = world.main().counts().answered;
    let mut clients = 2..=CLIENTS;
    let mut asked_leader = None;
    let mut bound = RECOVERY_TIMEOUTS * timeout;
    let mut waited = 0;
    let mut split_for = 0;
    while world.main().counts().answered == answered && world.main().violation().is_none() {
        let leaders = Vec::from_iter(world.main().leaders().map(|leader| leader.0));
        let running = leaders
            .into_iter()
            .filter(|leader| outage.is_running(*leader));
        let leader = running.max_by_key(|leader| view(world, *leader).term());
        if let Some(leader) = leader
            && asked_leader.replace(leader) != Some(leader)
            && let Some(client) = clients.next()
        {
            put_as(world, client, leader, "after");
            if outage.hung.contains(&leader) {
                bound = (RECOVERY_TIMEOUTS + HUNG_LEADER_TIMEOUTS) * timeout;
            }
        }
        if is_vote_split(world, healthy) {
            split_for += timing.heartbeat.0;
        } else {
            waited += timing.heartbeat.0;
        }
        if waited > bound || split_for > SPLIT_VOTE_TIMEOUTS * timeout {
            return world.main_mut().report_unavailable(format!(
                "{healthy:?} have returned, but commit nothing within {waited} us, and {split_for} us of split votes"
            ));
        }
        world.run_to(world.now() + timing.heartbeat.0);
    }
}

fn view(world: &World, node: u64) -> View<'_> {
    world.main().raft(node).expect("the node runs").view()
}

/// Whether some of the nodes have backed off, and none of them can win their newest term. Its votes
/// have then gone to several candidates, to one that has failed, or to one whose log is behind.
fn is_vote_split(world: &World, healthy: &[u64]) -> bool {
    let setup = world.main().setup();
    let views = Vec::from_iter(healthy.iter().map(|node| view(world, *node)));
    let term = views.iter().map(|view| view.term()).max();
    let can_win = |candidate: &View| {
        let may_grant = |voter: &&View| {
            let is_taken = voter.vote().is_some_and(|vote| vote != candidate.id());
            voter.last() <= candidate.last() && !(Some(voter.term()) == term && is_taken)
        };
        let votes = views.iter().filter(may_grant).count() as u64;
        match candidate.role() {
            _ if Some(candidate.term()) != term => false,
            Role::Leader => true,
            Role::Candidate => votes > setup.nodes / 2,
            Role::Follower | Role::PreCandidate => false,
        }
    };
    let mut timers = views.iter().filter_map(|view| view.election());
    let has_backed_off = timers.any(|timer| timer.due.since(timer.set) > setup.timing.election_max);
    has_backed_off && !views.iter().any(can_win)
}
