//! Random host settings: crash behavior, disk stalls, apply latency and snapshots.

use super::rate;
use crate::base::rng::Stream;
use crate::base::setup::{HostModel, MILLION, Setup, SnapshotModel};

/// Draws the crash behavior, and enables disk stalls in half of all runs.
pub(super) fn disks(rng: &mut Stream, reordering_rng: &mut Stream, setup: &mut Setup) {
    setup.disk.keep_per_million = rate(rng, 2, MILLION);
    setup.disk.tear_per_million = rate(rng, 2, MILLION);
    setup.disk.reorder_per_million = rate(reordering_rng, 2, MILLION);
    let faults = &mut setup.faults;
    let has_stalls = rng.below(2) == 0;
    let pause_min = rng.between(300_000, 3_000_000);
    let pause_max = pause_min + rng.between(100_000, 8_000_000);
    if has_stalls {
        faults.stall_pause_min = pause_min;
        faults.stall_pause_max = pause_max;
    }
    // Up to twenty election timeouts.
    faults.stall_min = rng.between(100_000, 1_500_000);
    faults.stall_max = faults.stall_min + rng.between(100_000, 5_000_000);
}

/// Apply settings, as (maximum batch latency, batch size, limit of unapplied entries). Half apply
/// instantly. The slowest exceeds an election timeout, so that reads and responses queue up. Slow
/// settings use larger batches, or a restarted node would never catch up.
const APPLY_SETTINGS: [(u64, u64, u64); 8] = [
    (0, 1_024, 16_384),
    (0, 1_024, 16_384),
    (0, 3, 16_384),
    (0, 1_024, 1),
    (1_000, 1, 1),
    (4_000, 8, 16),
    (60_000, 256, 512),
    (400_000, 1_024, 16_384),
];

/// Draws the apply latency and how often hosts are busy.
pub(super) fn state_machines(rng: &mut Stream, setup: &mut Setup) {
    let (apply_max, apply_entries, max_unapplied_entries) = APPLY_SETTINGS[rng.below(8) as usize];
    setup.limits.unapplied_entries = max_unapplied_entries;
    let apply_min = rng.within(0, apply_max / 4);
    let is_ever_busy = rng.below(2) == 0;
    let busy_per_million = rng.between(1, 400_000) as u32;
    setup.host = HostModel {
        apply_min,
        apply_max,
        apply_entries,
        busy_per_million: if is_ever_busy { busy_per_million } else { 0 },
        busy_max: [500, 5_000, 20_000, 200_000][rng.below(4) as usize],
    };
}

/// Two thirds of all runs take snapshots. Half of those runs take them so often that entries are
/// compacted almost at once.
pub(super) fn snapshots(rng: &mut Stream, setup: &mut Setup) {
    setup.switches.snapshots = rng.below(3) > 0;
    let is_frequent = rng.below(2) == 0;
    let limits = &mut setup.limits;
    // `snapshot_entries` is the number of applied entries between two snapshots.
    limits.snapshot_entries = if is_frequent {
        rng.between(2, 20)
    } else {
        rng.between(20, 200)
    };
    limits.retained_entries = rng.between(0, limits.snapshot_entries);
    limits.snapshot_bytes = [200, 4 << 10, 64 << 10][rng.below(3) as usize];
    let take_min = rng.between(100, 20_000);
    setup.snapshots = SnapshotModel {
        take_min,
        take_max: take_min + rng.between(1_000, 400_000),
        chunk_bytes: [512, 2 << 10, 16 << 10][rng.below(3) as usize],
        resend: rng.between(20_000, 200_000),
        tries: rng.between(2, 20) as u32,
    };
}
