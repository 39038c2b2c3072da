//! The data directory: its lock, the owning node's identity, and small files with cluster metadata.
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
//! | `levels.json`    | Each peer's last known feature level                             |
//! | `removed.json`   | Whether this node knows that it was removed                      |
//! | `forgot.json`    | Peers that report that this node lost its data                   |
//! | `rivals.json`    | The cluster that has stopped this node, and those that never do  |
//! | `used.json`      | All node IDs ever used, so that none is reused                   |
//! | `members.json`   | The newest committed membership, in case log and snapshot are lost |
//! | `joining.json`   | How a node without `--id` obtained its ID                        |
//! | `port.json`      | The port of the last run, for the command that `recover` prints  |
//! | `.tls-flags.json` | Its TLS flags, if it had any                                    |
//! | `locations.json` | Where this directory, its peers and former members have run      |
//! | `applied`        | Each group's last applied entry (see `applied`)                  |
//! | `log/`           | The WAL of all groups (see `wal`)                                |
//! | `snapshots/`     | The snapshots of `main` (see `snapshots`)                        |
//! | `ranges/`        | One snapshot directory per range                                 |
//!
//! The server updates the small files while it runs. `location` validates the path of a new
//! directory.

pub mod applied;
pub mod location;
pub mod private;
mod small_file;

pub use small_file::{MAX_FILE_BYTES, read_json, write_json};

use crate::wal::MAIN;
use raftwerk_core::{ClusterId, Membership};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::newer::{LEVEL, NewerVersionError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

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

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataError {
    /// It cannot be read or written, or belongs to another node. The message includes advice.
    #[error("{0}")]
    Unusable(String),
    /// A newer version wrote it.
    #[error("{0}")]
    Newer(NewerVersionError),
}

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

/// A locked data directory. The lock is released when this is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    /// A warning about the directory's permissions, for the caller to log.
    pub permission_warning: Option<String>,
    lock: DirLock,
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

impl DataDir {
    /// Creates the directory if necessary, and locks it.
    ///
    /// # Errors
    /// It cannot be used, or another process is using it.
    pub fn lock(path: &Path) -> Result<DataDir, DataError> {
        let failed = |what: &str, error: io::Error| {
            DataError::Unusable(format!("{what} {}: {error}", path.display()))
        };
        let warning = private::ensure_private_dir(path)
            .map_err(|error| failed("cannot create the data directory", error))?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path.join("lock"));
        let lock = lock.map_err(|error| failed("cannot create a file in", error))?;
        match lock.try_lock() {
            Ok(()) => Ok(DataDir {
                path: path.to_path_buf(),
                permission_warning: warning,
                lock: DirLock(lock),
            }),
            Err(std::fs::TryLockError::WouldBlock) => Err(DataError::Unusable(format!(
                "another process is using {}. Stop it first, or choose another directory",
                path.display()
            ))),
            Err(std::fs::TryLockError::Error(error)) => Err(failed("cannot lock", error)),
        }
    }

    /// Releases the lock early. Nothing may be written to the directory afterwards.
    pub fn unlock(&self) {
        // If this fails, the lock ends with the process.
        let _ = self.lock.0.unlock();
    }

    /// The directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the WAL directory.
    #[must_use]
    pub fn log_path(&self) -> PathBuf {
        self.path.join("log")
    }

    /// Reads the identity; `None` if the directory is new.
    pub fn identity(&self) -> Result<Option<Identity>, DataError> {
        check_layout(&self.path).map_err(DataError::Newer)?;
        self.read("identity.json")
    }

    /// Checks that the stored identity matches the one from the command line.
    pub fn check(&self, found: &Identity, given: &Identity) -> Result<(), DataError> {
        let path = self.path.display();
        let differs = |what: &str, found: &str, flag: &str, given: &str| {
            Err(DataError::Unusable(format!(
                "{path} belongs to {what} {found}, but this node was started with {flag} {given}. \
                 Correct the flag, or choose another directory with --data"
            )))
        };
        if found.cluster != given.cluster {
            return differs("cluster", &found.cluster, "--cluster", &given.cluster);
        }
        if found.node != given.node {
            let found = found.node.to_string();
            let given = given.node.to_string();
            return differs("node", &found, "--id", &given);
        }
        if found.initial_members != given.initial_members {
            return Err(DataError::Unusable(format!(
                "{path} was created with the initial members {:?}, but --initial-cluster lists \
                 {:?}. The initial members cannot be changed: correct the flag, or choose another \
                 directory with --data",
                found.initial_members, given.initial_members
            )));
        }
        Ok(())
    }

    /// The addresses of peers that this node has learned.
    ///
    /// # Errors
    /// The file exists but cannot be read or parsed.
    pub fn addresses(&self) -> Result<Addresses, DataError> {
        Ok(self.read("addresses.json")?.unwrap_or_default())
    }

    /// Whether a previous run learned that this node was removed from the cluster.
    ///
    /// # Errors
    /// The file exists but cannot be read or parsed.
    pub fn removed(&self) -> Result<bool, DataError> {
        Ok(self.read("removed.json")?.unwrap_or_default())
    }

    /// The peers that reported in a previous run that this node lost its data.
    ///
    /// # Errors
    /// The file exists but cannot be read or parsed.
    pub fn data_loss_reports(&self) -> Result<Vec<NodeId>, DataError> {
        Ok(self.read(DATA_LOSS_FILE)?.unwrap_or_default())
    }

    /// Records the peers that report that this node lost its data.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_data_loss_reports(&self, peers: &[NodeId]) -> Result<(), DataError> {
        self.write(DATA_LOSS_FILE, &peers)
    }

    /// The newest recorded membership, or `None` if it is missing or unreadable. It is only a hint,
    /// for the case that the log is corrupt.
    #[must_use]
    pub fn members(&self) -> Option<Membership> {
        self.read("members.json").ok().flatten()
    }

    /// Writes the identity, atomically and durably.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_identity(&self, identity: &Identity) -> Result<(), DataError> {
        self.write("identity.json", identity)
    }

    /// Raises the layout version to at least `to`. Returns whether it changed.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn raise_layout(&self, identity: &mut Identity, to: u32) -> io::Result<bool> {
        if identity.format >= to {
            return Ok(false);
        }
        let raised = Identity {
            format: to,
            ..identity.clone()
        };
        write_json(&self.path, "identity.json", &raised)?;
        *identity = raised;
        Ok(true)
    }

    /// Reads a small file; `None` if it does not exist.
    pub fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, DataError> {
        let path = self.path.join(name);
        let unusable = |err| {
            DataError::Unusable(format!(
                "{} cannot be used: {err}. {}",
                path.display(),
                advice(&self.path, name)
            ))
        };
        read_json(&path).map_err(unusable)
    }

    /// Replaces a small file, atomically and durably.
    pub fn write<T: Serialize>(&self, name: &str, value: &T) -> Result<(), DataError> {
        write_json(&self.path, name, value).map_err(|error| {
            DataError::Unusable(format!(
                "cannot write {name} in {}: {error}",
                self.path.display()
            ))
        })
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

/// What the user can do about a corrupt file.
#[must_use]
pub fn advice(dir: &Path, name: &str) -> String {
    if is_rebuilt(name) {
        "Move this file aside; the node will rebuild it".to_string()
    } else {
        crate::evidence::advice(dir)
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn identity() -> Identity {
        let cluster = "ab".to_string();
        let disk = format!("{:016x}", 77);
        Identity {
            format: FORMAT,
            cluster,
            node: NodeId(2),
            disk,
            initial_members: vec![NodeId(1), NodeId(2), NodeId(3)],
        }
    }

    #[test]
    fn lock_is_released_although_a_child_has_inherited_it() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::lock(temp.path()).unwrap();
        let _inherited = dir.lock.0.try_clone().unwrap();
        assert!(DataDir::lock(temp.path()).is_err());
        drop(dir);
        assert!(DataDir::lock(temp.path()).is_ok());
    }

    #[test]
    fn layout_is_raised_but_never_lowered() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::lock(temp.path()).unwrap();
        for (before, after) in [(1, 2), (5, 5)] {
            let mut found = identity();
            found.format = before;
            dir.write_identity(&found).unwrap();
            let raised = dir.raise_layout(&mut found, FORMAT).unwrap();
            assert_eq!((raised, found.format), (before < after, after));
            assert_eq!(dir.identity().unwrap(), Some(found));
        }
    }

    #[test]
    fn directory_belongs_to_one_node_and_process() {
        let path = std::env::temp_dir().join(format!("raftwerk-identity-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        let dir = DataDir::lock(&path).unwrap();
        assert!(DataDir::lock(&path).is_err_and(|err| err.to_string().contains("another process")));
        assert!(dir.identity().unwrap().is_none());
        dir.write_identity(&identity()).unwrap();
        let found = dir.identity().unwrap().unwrap();
        assert_eq!((&found, found.disk_id()), (&identity(), 77));
        assert!(dir.check(&found, &identity()).is_ok());
        let mismatch_message =
            |given: Identity| dir.check(&found, &given).expect_err("differs").to_string();
        assert!(
            mismatch_message(Identity {
                node: NodeId(3),
                ..identity()
            })
            .contains("node 2")
        );
        assert!(
            mismatch_message(Identity {
                cluster: "cd".into(),
                ..identity()
            })
            .contains("cluster ab")
        );
        assert!(
            mismatch_message(Identity {
                initial_members: vec![NodeId(2)],
                ..identity()
            })
            .contains("initial members")
        );
        drop(dir);
        std::fs::write(path.join("identity.json"), "{").unwrap();
        let dir = DataDir::lock(&path).unwrap();
        assert!(
            dir.identity()
                .is_err_and(|err| err.to_string().contains("identity.json"))
        );
        std::fs::remove_dir_all(&path).unwrap();
    }
}
