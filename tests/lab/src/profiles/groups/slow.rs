//! Progress while disks and links stay slow (paper 5.6).
//!
//! Each disk and link gets its own delay. If a majority all reach each other both ways, a retried
//! write must commit within [`PROGRESS_MULTIPLE`] times the sum of their slowest delay and an
//! election timeout, whatever happens to the other nodes.

use super::availability::{act, put_as, run_for, run_until};
use raftwerk_sim::{Action, Purpose, Setup, Stream, World};
use raftwerk_wire::view::LinkQuality;

/// The bound on a write. It covers the failed terms of a back-off, each of which costs several
/// fsyncs in a row, and then a few split votes at the longest timeout.
const PROGRESS_MULTIPLE: u64 = 40;
/// The slowest fsync, in minimum election timeouts.
const MAX_SYNC_TIMEOUTS: u64 = 10;
const CLIENTS: u64 = 2;

/// A cluster of 3, 5 or 7 nodes whose clients never give up. Every third seed has lease reads.
pub(super) fn setup(seed: u64) -> Setup {
    let mut rng = Stream::new(seed, Purpose::Profile, 6);
    let mut setup = Setup::playground([3, 3, 3, 5, 5, 7][rng.below(6) as usize], seed);
    setup.adaptive_timeouts = true;
    setup.switches.lease_reads = rng.below(3) == 0;
    setup.clients = CLIENTS;
    setup.initial_sessions = true;
    setup.client_timeouts.attempt = setup.timing.election_max.0;
    setup.client_timeouts.operation = 3_600_000_000;
    setup
}

/// Slows down a new or a running cluster, and then makes a minority fail. Writes must commit in
/// both phases.
pub(super) fn progress(world: &mut World) {
    let setup = world.main().setup().clone();
    let mut rng = Stream::new(setup.seed, Purpose::Profile, 7);
    if rng.below(2) == 0 {
        run_for(world, 1_000_000);
    }
    let delays = slow_down(world, &mut rng);
    let mut majority = Vec::from_iter(1..=setup.nodes);
    require_writes(world, &mut rng, delays.slowest(&majority));

    for _ in 0..setup.nodes / 2 {
        // Prefer the leader, whose failure needs an election.
        let leader = world.main().newest_leader().filter(|_| rng.below(3) > 0);
        let position = majority.iter().position(|node| Some(*node) == leader);
        let any = rng.below(majority.len() as u64) as usize;
        fail(world, &mut rng, majority.remove(position.unwrap_or(any)));
    }
    // The second writes find the cluster after it has noticed the failures.
    for _ in 0..2 {
        require_writes(world, &mut rng, delays.slowest(&majority));
    }
}

/// The longest delay between each pair of nodes, in microseconds: a round trip or, for a node and
/// itself, an fsync.
struct Delays(Vec<(u64, u64, u64)>);

impl Delays {
    fn slowest(&self, nodes: &[u64]) -> u64 {
        let among = |(a, b, _): &&(u64, u64, u64)| nodes.contains(a) && nodes.contains(b);
        let delays = self.0.iter().filter(among).map(|(.., delay)| *delay);
        delays.max().expect("every node has a disk")
    }
}

/// Draws each disk's latency, and each link's round trip below the minimum election timeout.
fn slow_down(world: &mut World, rng: &mut Stream) -> Delays {
    let nodes = world.main().setup().nodes;
    let election_min = world.main().setup().timing.election_min.0;
    // The worst disk and link differ between seeds, so that some have only slow disks or links.
    let sync_limit = rng.within(1, MAX_SYNC_TIMEOUTS) * election_min;
    let one_way_limit = [2_000, election_min / 2 - 1][rng.below(2) as usize];
    let mut delays = Vec::new();
    for node in 1..=nodes {
        let (min, max) = delay_range(rng, sync_limit);
        world.main_mut().set_sync_latency(node, min, max);
        delays.push((node, node, max));
        for peer in 1..node {
            let (delay_min, delay_max) = delay_range(rng, one_way_limit);
            let quality = Some(LinkQuality {
                delay_min,
                delay_max,
                loss_per_million: 0,
                duplicate_per_million: 0,
            });
            let ends = Some((node, peer));
            act(world, Action::Link { ends, quality });
            delays.push((node, peer, 2 * delay_max));
        }
    }
    Delays(delays)
}

/// A minimum and a maximum delay. The maximum is 1 ms, `limit`, or anything between them.
fn delay_range(rng: &mut Stream, limit: u64) -> (u64, u64) {
    let max = [1_000, limit, rng.within(1_000, limit)][rng.below(3) as usize];
    (rng.within(max / 2, max), max)
}

/// Crashes, pauses or isolates a node, cuts some directions of its links, or leaves it alone.
fn fail(world: &mut World, rng: &mut Stream, node: u64) {
    match rng.below(5) {
        0 => act(world, Action::Crash(node)),
        1 => act(world, Action::Freeze(node)),
        2 => act(world, Action::Isolate(node)),
        3 => {
            for peer in (1..=world.main().setup().nodes).filter(|peer| *peer != node) {
                for (from, to) in [(node, peer), (peer, node)] {
                    if rng.below(3) == 0 && world.main().reaches(from, to) {
                        act(world, Action::Cut { from, to });
                    }
                }
            }
        }
        _ => {}
    }
}

/// Starts overlapping writes at random nodes, and requires each to succeed within the bound.
fn require_writes(world: &mut World, rng: &mut Stream, slowest_delay: u64) {
    if world.main().violation().is_some() {
        return;
    }
    let election_max = world.main().setup().timing.election_max.0;
    let bound = PROGRESS_MULTIPLE * (slowest_delay + election_max);
    let deadline = world.now() + bound;
    let expected = world.main().counts().answered + CLIENTS;
    for client in 1..=CLIENTS {
        let node = rng.within(1, world.main().setup().nodes);
        put_as(world, client, node, &world.now().to_string());
        run_for(world, rng.below(slowest_delay));
    }
    let is_done = |world: &World| world.main().counts().answered == expected;
    run_until(world, deadline - world.now(), is_done);
    if !is_done(world) {
        world.main_mut().report_unavailable(format!(
            "a write takes over {bound} us, although a majority has delays of at most {slowest_delay} us"
        ));
    }
}
