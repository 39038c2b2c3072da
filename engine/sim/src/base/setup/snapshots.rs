//! How hosts take and send snapshots (paper 7).

use serde::{Deserialize, Serialize};

/// How hosts take and send snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotModel {
    /// Shortest time to write a local snapshot to disk, microseconds.
    pub take_min: u64,
    /// Longest time to write a local snapshot to disk, microseconds.
    pub take_max: u64,
    /// The chunk size in bytes.
    pub chunk_bytes: u64,
    /// The timeout for resending an unacknowledged chunk, microseconds.
    pub resend: u64,
    /// The number of consecutive resends after which the sender gives up.
    pub tries: u32,
}

impl Default for SnapshotModel {
    fn default() -> SnapshotModel {
        SnapshotModel {
            take_min: 5_000,
            take_max: 20_000,
            chunk_bytes: 4 << 10,
            resend: 100_000,
            tries: 10,
        }
    }
}
