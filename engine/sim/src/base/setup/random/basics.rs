//! The first draws of every random setup: size, network, disks, clients, basic faults, limits and
//! optional rules.

use super::rate;
use crate::base::rng::Stream;
use crate::base::setup::{ClientTimeouts, DiskModel, FaultPlan, NetworkModel, Setup, Workload};
use raftwerk_core::{Limits, Switches};

/// Draws the basic settings. Changing the order changes every seed's run.
pub(super) fn settings(rng: &mut Stream, setup: &mut Setup) {
    setup.network = network(rng);
    setup.disk = disk(rng);
    setup.nodes = [3, 3, 5, 5, 7][rng.below(5) as usize];
    setup.clients = rng.between(2, 6);
    setup.client_timeouts = ClientTimeouts {
        attempt: rng.between(200_000, 600_000),
        operation: 2_500_000,
        backoff: rng.between(5_000, 40_000),
    };
    setup.faults = faults(rng, setup.nodes);
    setup.workload = workload(rng);
    limits(rng, &mut setup.limits);
    setup.switches = switches(rng);
}

/// Draws the weights of quorum and lease reads, and enables leases in half of all runs.
pub(super) fn reads(rng: &mut Stream, setup: &mut Setup) {
    // The first factor is 0 or 1, so half of all runs have no quorum reads.
    setup.workload.read_quorum = (rng.below(2) * rng.between(1, 6)) as u32;
    setup.workload.read_lease = rng.below(7) as u32;
    setup.switches.lease_reads = rng.below(2) == 0;
}

fn network(rng: &mut Stream) -> NetworkModel {
    let delay_min = rng.between(200, 4_000);
    // `rate(rng, 2, max)` is a rate per million up to `max` in half of all runs, and otherwise 0.
    NetworkModel {
        delay_min,
        delay_max: delay_min + rng.between(500, 12_000),
        loss_per_million: rate(rng, 2, 80_000),
        duplicate_per_million: rate(rng, 2, 60_000),
        reorder_per_million: rate(rng, 2, 50_000),
        reorder_extra: rng.between(20_000, 400_000),
        foreign_per_million: 0,
    }
}

fn disk(rng: &mut Stream) -> DiskModel {
    let sync_min = rng.between(100, 2_000);
    DiskModel {
        sync_min,
        sync_max: sync_min + rng.between(1_000, 15_000),
        keep_per_million: 0,
        tear_per_million: 0,
        reorder_per_million: 0,
        volatile_syncs: 0,
    }
}

fn faults(rng: &mut Stream, nodes: u64) -> FaultPlan {
    // Draws the weight of a fault class. The class is enabled in one of every `one_in` runs, and
    // has weight 0 in the others.
    let mut weight = |one_in: u64| {
        let weight = rng.between(1, 10) as u32;
        if rng.below(one_in) == 0 { weight } else { 0 }
    };
    let crash = weight(1);
    let freeze = weight(2);
    let cut_one_way = weight(2);
    let cut_both_ways = weight(2);
    let isolate = weight(2);
    let partition = weight(2);
    let time_out = weight(3);
    let pause_min = rng.between(20_000, 400_000);
    let duration_min = rng.between(20_000, 300_000);
    FaultPlan {
        pause_min,
        pause_max: pause_min + rng.between(50_000, 1_500_000),
        duration_min,
        duration_max: duration_min + rng.between(100_000, 1_500_000),
        max_down: rng.between(1, nodes + 1),
        target_leader_per_million: rng.between(0, 800_001) as u32,
        crash,
        freeze,
        cut_one_way,
        cut_both_ways,
        isolate,
        partition,
        time_out,
        ..FaultPlan::default()
    }
}

fn workload(rng: &mut Stream) -> Workload {
    let pause_min = rng.between(1_000, 30_000);
    Workload {
        pause_min,
        pause_max: pause_min + rng.between(5_000, 150_000),
        keys: rng.between(1, 9),
        put: rng.between(2, 10) as u32,
        delete: rng.between(0, 3) as u32,
        compare: rng.between(0, 5) as u32,
        transactions: false,
        read_leader: rng.between(0, 6) as u32,
        read_follower: rng.between(0, 6) as u32,
        read_stale: rng.between(0, 2) as u32,
        read_quorum: 0,
        read_lease: 0,
    }
}

/// Draws the core's replication limits. Small values are included because a short run would never
/// reach the default limits.
fn limits(rng: &mut Stream, limits: &mut Limits) {
    limits.append_bytes = [64, 200, 1_000, 16 << 10][rng.below(4) as usize];
    limits.window_messages = rng.between(1, 6) as usize;
    limits.window_bytes = [100, 1_000, 32 << 10][rng.below(3) as usize];
    limits.writes_in_flight = rng.between(1, 4) as usize;
    limits.open_reads = [2, 16, 1_024][rng.below(3) as usize];
}

/// Safety must not depend on the optional rules that only improve liveness.
fn switches(rng: &mut Stream) -> Switches {
    // Each rule is on in three of four runs.
    let mut draw_switch = || rng.below(4) > 0;
    let pre_vote = draw_switch();
    let check_quorum = draw_switch();
    let stickiness = draw_switch();
    Switches {
        pre_vote,
        check_quorum,
        stickiness,
        ..Switches::default()
    }
}
