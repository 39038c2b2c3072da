//! The files of a data directory: the owning node's identity, and small files with cluster metadata.
//!
//! Only one process can use a directory, and only as the node and cluster that created it. Each
//! directory has a random *disk ID*, by which peers notice when a known node returns with its data
//! wiped.
//!
//! | File             | Content                                                          |
//! |------------------|------------------------------------------------------------------|
//! | `lock`           | Empty; locked while a process uses the directory                 |
//! | `identity.json`  | Layout version, cluster, node, disk ID and initial members       |
//! | `peers.json`     | The disk ID that each peer presented first                       |
//! | `addresses.json` | Each peer's address                                              |
//! | `node-key.json`  | The secret with which nodes prove themselves without TLS         |
//! | `levels.json`    | Each peer's last known feature level                             |
//! | `removed.json`   | Whether this node knows that it was removed                      |
//! | `forgot.json`    | Peers that report that this node lost its data                   |
//! | `rivals.json`    | The cluster that has stopped this node, and those that never do  |
//! | `used.json`      | All node IDs ever used, so that none is reused                   |
//! | `members.json`   | The newest committed membership, in case log and snapshot are lost |
//! | `joining.json`   | How the node obtained its ID, and whether its peers need a proof |
//! | `port.json`      | The port of the last run, for the command that `recover` prints  |
//! | `.tls-flags.json` | Its TLS flags, if it had any                                    |
//! | `locations.json` | Where this directory, its peers and former members have run      |
//! | `applied`        | Each group's last applied entry (see `applied`)                  |
//! | `log/`           | The WAL of all groups (see `wal`)                                |
//! | `snapshots/`     | The snapshots of `main` (see `snapshots`)                        |
//! | `ranges/`        | One snapshot directory per range                                 |
//!
//! The server updates the small files while it runs. [`crate::data_dir`] locks the directory, and
//! reads and writes them.

pub mod applied;
pub mod private;
mod small_file;

pub use small_file::{MAX_FILE_BYTES, read_json, write_json};

use crate::wal::MAIN;
use raftwerk_core::ClusterId;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::newer::{LEVEL, NewerVersionError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

/// The layout version in `identity.json` of a new directory. A version refuses to open a directory
/// with a higher layout than it knows.
///
/// A WAL of format 3 needs at least layout 2. The first release cannot read that WAL, and would
/// otherwise report it as corrupt.
///
/// Once the log contains entries of a higher feature level, `native/peers` raises the layout to
/// that level.
pub const FORMAT: u32 = 2;

/// The newest layout that this version can read.
pub const NEWEST: u32 = LEVEL as u32;

/// The subdirectory for the snapshots of ranges.
pub const RANGES: &str = "ranges";

/// The file that lists the peers that report that this node lost its data.
pub const DATA_LOSS_FILE: &str = "forgot.json";

/// The file that records how a node without `--id` obtained its ID.
pub const JOINING_FILE: &str = "joining.json";

/// The file that records the port on which the node last listened.
pub const PORT_FILE: &str = "port.json";
/// The TLS flags of the last run, as words of a command line. It is hidden, so that it never makes
/// a directory look used.
pub const TLS_FLAGS_FILE: &str = ".tls-flags.json";

/// The file that tells a moved directory from a copy, and lists the addresses of former members.
pub const LOCATIONS_FILE: &str = "locations.json";

/// What the node has decided about other clusters.
pub const RIVALS_FILE: &str = "rivals.json";

/// The keys with which nodes prove themselves without TLS.
pub const NODE_KEY_FILE: &str = "node-key.json";

/// The operating system's random number generator failed.
#[derive(Debug, thiserror::Error)]
#[error("cannot get random numbers from the operating system: {0}")]
pub struct RandomError(getrandom::Error);

/// Content of `identity.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The directory's layout version.
    pub format: u32,
    /// Cluster ID in hexadecimal.
    pub cluster: String,
    /// The node ID.
    pub node: NodeId,
    /// A random ID that was generated with the directory, in hexadecimal.
    pub disk: String,
    /// The IDs of the cluster's initial members.
    #[serde(rename = "founders")]
    pub initial_members: Vec<NodeId>,
}

/// The addresses of peers, by ID.
pub type Addresses = BTreeMap<NodeId, String>;

/// The last known feature level of peers, by ID.
pub type Levels = BTreeMap<NodeId, u8>;

impl Identity {
    /// The cluster ID as a number; `None` if it is corrupt.
    #[must_use]
    pub fn cluster_id(&self) -> Option<ClusterId> {
        let id = u128::from_str_radix(&self.cluster, 16);
        id.ok().map(ClusterId)
    }

    /// The disk ID as a number, or 0 (unknown) if it is corrupt.
    #[must_use]
    pub fn disk_id(&self) -> u64 {
        u64::from_str_radix(&self.disk, 16).unwrap_or(0)
    }
}

/// A locked file, which is unlocked on drop. Closing it is not enough: a child that another thread is
/// starting shares the lock until it calls `exec`.
#[derive(Debug)]
pub struct DirLock(pub File);

impl Drop for DirLock {
    fn drop(&mut self) {
        // If this fails, the lock ends when the last copy of the file is closed.
        let _ = self.0.unlock();
    }
}

/// The path of a group's snapshot directory, relative to the data directory.
#[must_use]
pub fn snapshot_dir_name(group: GroupId) -> String {
    match group {
        MAIN => "snapshots".to_string(),
        _ => format!("{RANGES}/snapshots-{group}"),
    }
}

/// The cluster ID in a group's messages and snapshots. It differs per group, so that data from
/// another group is rejected like data from another cluster.
#[must_use]
pub fn group_cluster_id(cluster: ClusterId, group: GroupId) -> ClusterId {
    ClusterId(cluster.0 ^ u128::from(group.0))
}

/// Whether a node rebuilds this file if it is missing.
pub(crate) fn is_rebuilt(name: &str) -> bool {
    matches!(
        name,
        "addresses.json"
            | "levels.json"
            | LOCATIONS_FILE
            | "members.json"
            | "peers.json"
            | RIVALS_FILE
            | "used.json"
    )
}

/// Checks that this version supports the directory's layout, ignoring the rest of `identity.json`.
pub fn check_layout(path: &Path) -> Result<(), NewerVersionError> {
    #[derive(Deserialize)]
    struct Layout {
        format: u32,
    }
    match read_json::<Layout>(&path.join("identity.json")) {
        Ok(Some(found)) if found.format > NEWEST => {
            let what = format!("the data directory {}", path.display());
            Err(NewerVersionError::new(
                what,
                format!("layout {}", found.format),
            ))
        }
        // Other errors are reported when the whole file is read.
        _ => Ok(()),
    }
}

/// Generates a random ID. It is never 0, which means "unknown", and has 53 bits so that JSON
/// represents it exactly.
pub fn generate_id() -> Result<u64, RandomError> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(RandomError)?;
    Ok((u64::from_le_bytes(bytes) >> (64 - 53)) | 1)
}
