//! Random cluster configurations, and the fixed opening steps that precede the random actions.

use super::OpeningStep;
use crate::plugins::{CLIENTS, faults::DRIFT_PPM};
use crate::runner::{Source, Streams};
use raftwerk_kv::Capacities;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Setup, World};
use raftwerk_wire::ranges::RangeChange;

/// The keys that clients use during migrations. Watched intervals start and end among `k1` to `k3`.
#[rustfmt::skip]
static KEYS: [&str; 21] = [
    "/skydns/0", "i0", "i1", "i2", "j0", "j1", "j2", "k0", "k1", "k2", "k3", "k4",
    "l0", "l1", "l2", "m0", "m1", "m2", "n0", "n1", "n2",
];

/// Creates a range, adds a node and starts to move a replica, so that the first faults hit a move.
/// `Event::add` takes a range's name and bounds. `Event::Load` sets the chance per million that a
/// background write starts in a tick. Each step returns `None` until the cluster is ready for it.
pub const FIRST_MOVE: &[OpeningStep] = &[
    |cluster| {
        cluster
            .is_idle()
            .then(|| vec![Event::add("z", "z", ""), Event::Load(500_000)])
    },
    |cluster| cluster.map().ranges.first().map(|_| vec![Event::Join]),
    // Drain a node to make a replica move. An explicit move would pin the range to its nodes, which
    // disables the final check that replicas are balanced.
    |cluster| {
        let node = cluster.map().ranges.first()?.replicas[0].node;
        let has_joined = cluster.view().nodes.len() == cluster.nodes().count();
        has_joined.then(|| vec![Event::Change(RangeChange::Drain { node })])
    },
    |cluster| {
        let node = cluster.map().ranges.first()?.replicas[0].node;
        // Once a replica has moved, let the range's first node accept replicas again.
        (cluster.totals().moves > 0).then(|| vec![Event::Change(RangeChange::Undrain { node })])
    },
];

/// Writes some keys and creates a range over them, so that the first faults hit a migration.
pub const FIRST_MIGRATION: &[OpeningStep] = &[
    |_| Some(vec![Event::Load(600_000)]),
    |cluster| (cluster.totals().written > 8).then(|| vec![Event::add("p", "j", "n")]),
];

/// Creates a busy range and an idle one, whose entries and vote must outlive their WAL segments.
pub const IDLE_RANGE: &[OpeningStep] = &[
    |_| Some(vec![Event::add("z", "z", ""), Event::Load(1_000_000)]),
    |cluster| cluster.is_idle().then(|| vec![Event::add("p", "j", "n")]),
];

/// Leaves most of the log to the workloads.
pub const LIGHT_LOAD: &[OpeningStep] = &[|_| Some(vec![Event::Load(200_000)])];

/// The `server_percent` with which every seed uses the server's replica options.
const ALWAYS_AS_SERVER: u64 = 100;

/// Cluster sizes to draw from. Most are large enough that `main` keeps its quorum when a range
/// loses its own.
const RECOVERABLE_SIZES: &[u64] = &[1, 2, 3, 3, 4, 4, 5, 5, 5, 5, 5, 6, 6, 6, 7, 7];

/// One to six nodes, which use the server's replica options in 15% of the seeds.
pub fn ranges(seed: u64) -> Setup {
    let server_percent = 15;
    random(seed, &[1, 2, 3, 3, 4, 4, 5, 6], server_percent)
}

pub fn migrations(seed: u64) -> Setup {
    let server_percent = 50;
    with_migrations(random(seed, RECOVERABLE_SIZES, server_percent))
}

pub fn mixed(seed: u64) -> Setup {
    with_migrations(random(seed, RECOVERABLE_SIZES, ALWAYS_AS_SERVER))
}

/// Takes the network, disks, hosts and limits from the `classic` profile, which varies them more widely.
pub fn service(seed: u64) -> Setup {
    let classic = Setup::random(seed);
    let mut setup = Setup::playground(classic.nodes.min(5), seed);
    setup.clients = CLIENTS;
    setup.as_server = true;
    setup.network = classic.network;
    setup.disk = classic.disk;
    setup.limits = classic.limits;
    setup.snapshots = classic.snapshots;
    setup.timing.drift_ppm = DRIFT_PPM.into();
    setup.switches.lease_reads = classic.switches.lease_reads;
    // A cluster of four nodes has to change its membership to three voters. Without CheckQuorum, a
    // deposed leader keeps accepting requests, which can block that change. So four nodes always
    // get CheckQuorum.
    setup.switches.check_quorum = classic.switches.check_quorum || setup.nodes == 4;
    // Stray messages from other clusters and busy hosts continue after the fault phase. Disable the
    // former and limit the latter, so that a leader can become stable.
    setup.network.foreign_per_million = 0;
    setup.host = classic.host;
    setup.host.busy_max = classic.host.busy_max.min(5_000);
    setup.zones = Some(0);
    with_migrations(with_small_tables(with_server_timeouts(setup)))
}

pub fn permissions(seed: u64) -> Setup {
    with_migrations(random(seed, &[3, 3, 4, 5], ALWAYS_AS_SERVER))
}

pub fn real_log(seed: u64) -> Setup {
    with_migrations(random(seed, &[3, 3, 4], ALWAYS_AS_SERVER))
}

/// The smallest world, because a site runs its own nodes.
pub fn joining(seed: u64) -> Setup {
    Setup {
        capacities: Capacities::default(),
        ..random(seed, &[1], ALWAYS_AS_SERVER)
    }
}

/// A cluster of one of these sizes. In `server_percent` of the seeds, replicas use the server's options,
/// which leases, locks and watches need.
pub fn random(seed: u64, sizes: &[u64], server_percent: u64) -> Setup {
    let mut rng = Streams::new(seed).claim(Source::Setup);
    // The number of availability zones. Half of the seeds have none.
    let zones = [0, 0, 2, 3][rng.below(4) as usize];
    let mut setup = Setup::playground(sizes[rng.below(sizes.len() as u64) as usize], seed);
    setup.clients = CLIENTS;
    setup.as_server = rng.below(100) < server_percent;
    setup.timing.drift_ppm = DRIFT_PPM.into();
    setup.switches.lease_reads = rng.below(2) == 0;
    // Each fault is disabled in half of the seeds, and otherwise has a random rate below `max`.
    let mut rate = |max| (rng.below(2) * rng.below(max)) as u32;
    setup.network.loss_per_million = rate(100_000);
    setup.network.duplicate_per_million = rate(50_000);
    setup.network.reorder_per_million = rate(20_000);
    setup.network.reorder_extra = 500_000;
    setup.network.delay_min = 1_000;
    setup.disk.keep_per_million = rate(1_000_000);
    setup.disk.tear_per_million = rate(1_000_000);
    setup.disk.sync_max = rng.within(2_000, 20_000);
    // A slow state machine leaves its node with a stale range map.
    setup.host.apply_max = rng.below(2) * 80_000;
    setup.limits.snapshot_entries = rng.within(5, 60);
    setup.limits.retained_entries = rng.below(5);
    setup.snapshots.chunk_bytes = 128 << rng.below(5);
    setup.zones = Some(zones);
    with_small_tables(with_server_timeouts(setup))
}

/// In one seed of eight, the stores' tables are so small that they overflow, as in an old cluster.
fn with_small_tables(mut setup: Setup) -> Setup {
    let mut rng = Streams::new(setup.seed).claim(Source::Capacities);
    if rng.below(8) == 0 {
        setup.capacities = Capacities {
            sessions: rng.within(2, 4) as usize,
            lease_records: rng.within(2, 6) as usize,
            migrated_intervals: rng.within(1, 2) as usize,
        };
    }
    setup
}

/// Turns on adaptive timeouts.
fn with_server_timeouts(setup: Setup) -> Setup {
    Setup {
        adaptive_timeouts: true,
        ..setup
    }
}

/// Enables key migrations, as in the server. A new range then takes over existing keys, and its
/// replicas pause while their node has not confirmed that its range map is current.
fn with_migrations(setup: Setup) -> Setup {
    Setup {
        has_migrations: true,
        ..setup
    }
}

/// Starts the nodes of a new world.
pub fn start(mut world: World) -> Cluster {
    world.run_processes();
    let keys: &[&str] = if world.main().setup().has_migrations {
        &KEYS
    } else {
        &[]
    };
    Cluster::of(world).with_keys(keys)
}
