//! Fault classes with their own schedules. Each has its own random stream, so that adding a class
//! does not shift the others. The order of the draws defines what a seed means, so it is fixed.

use crate::base::rng::Stream;
use crate::base::setup::{Bursts, Clocks, Clogs, CorruptionPlan, FaultPlan, SPACE_RESERVE, Setup};

/// In a third of all runs, every clock has its own rate. Leases are configured for the maximum
/// drift; without leases, clocks may run at any rate and jump.
pub(super) fn clocks(rng: &mut Stream, setup: &mut Setup) {
    let leases = setup.switches.lease_reads;
    let is_enabled = rng.below(3) == 0;
    let pause_min = rng.between(50_000, 1_000_000);
    let pause_max = pause_min + rng.between(100_000, 5_000_000);
    let lease_drift = [1_000, 20_000, 100_000, 300_000][rng.below(4) as usize];
    let unbounded_drift = [10_000, 200_000, 500_000][rng.below(3) as usize];
    let jump_max = [0, 100_000, 3_000_000][rng.below(3) as usize];
    if !is_enabled {
        return;
    }
    // Leases are safe only if clocks never jump and stay within the drift that the core is
    // configured for. Without leases, safety must not depend on clocks at all.
    if leases {
        setup.timing.drift_ppm = lease_drift;
    }
    setup.faults.clocks = Clocks {
        pause_min,
        pause_max,
        drift_ppm: if leases {
            lease_drift as u32
        } else {
            unbounded_drift
        },
        jump_max: if leases { 0 } else { jump_max },
    };
}

/// In a third of all runs, links clog. A clog lasts from less than one election timeout to many.
pub(super) fn clogs(rng: &mut Stream) -> Clogs {
    let is_enabled = rng.below(3) == 0;
    let pause_min = rng.between(20_000, 1_000_000);
    let duration_min = rng.between(10_000, 200_000);
    let clogs = Clogs {
        pause_min,
        pause_max: 3 * pause_min,
        duration_min,
        duration_max: duration_min + [50_000, 600_000, 4_000_000][rng.below(3) as usize],
    };
    if is_enabled { clogs } else { Clogs::default() }
}

/// In a quarter of all runs, disks corrupt data, as long as the cluster keeps a quorum.
pub(super) fn corruption(
    rng: &mut Stream,
    vote_and_snapshot_rng: &mut Stream,
    faults: &mut FaultPlan,
) {
    let is_enabled = rng.below(4) == 0;
    let pause_min = rng.between(20_000, 1_000_000);
    // A weight is from 1 to 9, multiplied by 0 or 1. Zero disables that kind of corruption. Bit rot
    // gets one more, so that at least one kind is enabled.
    let mut weight = || rng.between(1, 10) as u32 * rng.below(2) as u32;
    let bit_rot = 1 + weight();
    let misdirected = weight();
    let lost = weight();
    // These two kinds have their own stream, so that they do not shift the draws of the others.
    let mut weight =
        || vote_and_snapshot_rng.between(1, 10) as u32 * vote_and_snapshot_rng.below(2) as u32;
    let vote = weight();
    let snapshot = weight();
    if is_enabled {
        faults.corruption = CorruptionPlan {
            pause_min,
            pause_max: 3 * pause_min,
            bit_rot,
            misdirected,
            lost,
            vote,
            snapshot,
        };
    }
}

/// In a quarter of all runs, one voter's disk is wiped. The wipe is postponed until the cluster can
/// keep a quorum without that node (see `faults::tolerance`).
pub(super) fn wipe(rng: &mut Stream, setup: &mut Setup) {
    if rng.below(4) == 0 {
        setup.faults.wiped = rng.within(1, setup.nodes - setup.learners);
        setup.faults.wiped_at = rng.between(100_000, 4_000_000);
    }
}

/// Enables fault bursts and low disk space, each in a quarter of all runs.
pub(super) fn bursts(rng: &mut Stream, faults: &mut FaultPlan) {
    let is_enabled = rng.below(4) == 0;
    let pause_min = rng.between(300_000, 3_000_000);
    // The weights of the two kinds of burst: restarts only, transfers only, or both.
    let (restart, transfer) = [(1, 0), (0, 1), (1, 1)][rng.below(3) as usize];
    let bursts = Bursts {
        pause_min,
        pause_max: pause_min + rng.between(100_000, 3_000_000),
        gap_max: [5_000, 30_000, 150_000][rng.below(3) as usize],
        max_faults: rng.between(5, 60),
        restart,
        transfer,
    };
    if is_enabled {
        faults.bursts = bursts;
    }
    // Low disk space. The free space ranges from none to well above `SPACE_RESERVE`, below which a
    // node rejects client writes. As above, the values are drawn even if they are not used, so that
    // a seed keeps its meaning.
    let fill_pause_min = rng.between(200_000, 2_000_000);
    let max_free_bytes = rng.between(0, 3 * SPACE_RESERVE);
    if rng.below(4) == 0 {
        faults.fill_pause_min = fill_pause_min;
        faults.fill_pause_max = 3 * fill_pause_min;
        faults.fill_left_max = max_free_bytes;
    }
}
