//! The data directory: its lock, the identity of the node that owns it, and what the node remembers
//! of its cluster.
//!
//! Guarantees: only one process uses a directory (trap D10); only the node and cluster that made a
//! directory use it; peers notice when a node that they have met comes back with a wiped directory
//! (trap D9).
//!
//! | file             | holds                                                       |
//! |------------------|-------------------------------------------------------------|
//! | `lock`           | nothing; locked while a process uses the directory          |
//! | `identity.json`  | format, cluster, node, disk, first members                  |
//! | `peers.json`     | the disk on which each peer was first met                   |
//! | `addresses.json` | the address of each peer                                    |
//! | `levels.json`    | the last known feature level of each peer                   |
//! | `removed.json`   | whether this node knows that it was removed                 |
//! | `forgot.json`    | nodes that say that this one lost its data (see `raftwerk_node::admission`) |
//! | `used.json`      | ids that nodes ever had, so that no new node gets them      |
//! | `members.json`   | the newest committed members, for when log and snapshot are damaged |
//! | `joining.json`   | how a node without `--id` got its id (see `node::join`)     |
//! | `applied`        | the newest entry that each group has applied (see `applied`) |
//! | `log/`           | the log of all groups (see `wal`)                           |
//! | `snapshots/`     | the snapshots of `main` (see `snapshots`)                   |
//! | `ranges/`        | a folder with the snapshots of each range                   |
//!
//! The server keeps the small files up to date while the node runs. `location` says where a new one may be.

pub mod applied;
pub mod location;
pub mod private;
mod small_file;

pub use small_file::{MAX_FILE_BYTES, read_small, replace};

use crate::wal::MAIN;
use raftwerk_core::{ClusterId, Membership};
use raftwerk_wire::newer::{LEVEL, Newer};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

/// Layout version of a new directory, and the lowest of any whose log has format 3. The first release
/// opens only layout 1, and would call such a log foreign or damaged; later ones see that it is newer.
///
/// Once the log contains entries that the first release does not understand, the layout gets the
/// number of that feature level (`native/peers`), so that no older version opens the directory. The
/// format of the log must not raise it that far, or the node would refuse its older peers.
pub const FORMAT: u32 = 2;

/// The newest layout that this version can read.
pub const NEWEST: u32 = LEVEL as u32;

/// The folder with the snapshots of ranges.
pub const RANGES: &str = "ranges";

/// Nodes that say that this one lost its data.
pub const FORGOT: &str = "forgot.json";

/// How a node without `--id` got its id.
pub const JOINING_FILE: &str = "joining.json";

/// Why a data directory cannot be used.
#[derive(Debug)]
pub enum DataError {
    /// It cannot be read or written, or belongs to another node; with advice.
    Unusable(String),
    /// A newer version wrote it.
    Newer(Newer),
}

impl std::fmt::Display for DataError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            DataError::Unusable(why) => f.write_str(why),
            DataError::Newer(newer) => newer.fmt(f),
        }
    }
}

impl std::error::Error for DataError {}

/// Content of `identity.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Version of the layout.
    pub format: u32,
    /// Cluster id in hexadecimal.
    pub cluster: String,
    /// The node.
    pub node: u64,
    /// A random id, drawn when the directory was made, in hexadecimal.
    pub disk: String,
    /// Ids of the first members of the cluster.
    pub founders: Vec<u64>,
}

/// The addresses of peers, by id.
pub type Addresses = BTreeMap<u64, String>;

/// The last known feature level of peers, by id.
pub type Levels = BTreeMap<u64, u8>;

impl Identity {
    /// The cluster id as a number; `None` if it is damaged.
    #[must_use]
    pub fn cluster_id(&self) -> Option<ClusterId> {
        let id = u128::from_str_radix(&self.cluster, 16);
        id.ok().map(ClusterId)
    }

    /// The disk id as a number.
    #[must_use]
    pub fn disk_id(&self) -> u64 {
        u64::from_str_radix(&self.disk, 16).unwrap_or(0)
    }
}

/// A locked data directory. The lock is released when this is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    /// What the user should know about its access mode.
    pub note: Option<String>,
    lock: File,
}

impl DataDir {
    /// Makes the directory if it is missing, and locks it.
    ///
    /// # Errors
    /// It cannot be used, or another process is using it.
    pub fn lock(path: &Path) -> Result<DataDir, DataError> {
        let failed = |what: &str, error: io::Error| {
            DataError::Unusable(format!("{what} {}: {error}", path.display()))
        };
        let note = private::directory(path)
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
                note,
                lock,
            }),
            Err(std::fs::TryLockError::WouldBlock) => Err(DataError::Unusable(format!(
                "another process is using {}. Stop it first, or choose another directory",
                path.display()
            ))),
            Err(std::fs::TryLockError::Error(error)) => Err(failed("cannot lock", error)),
        }
    }

    /// Releases the lock although the directory is still referenced. Nothing may be written to it
    /// any more.
    pub fn unlock(&self) {
        // If this fails, the lock ends with the process.
        let _ = self.lock.unlock();
    }

    /// The directory itself.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The folder of the log.
    #[must_use]
    pub fn log_path(&self) -> PathBuf {
        self.path.join("log")
    }

    /// Reads the identity; `None` if the directory is new.
    pub fn identity(&self) -> Result<Option<Identity>, DataError> {
        check_layout(&self.path).map_err(DataError::Newer)?;
        self.read("identity.json")
    }

    /// Compares the identity on disk with the one that the node was started with.
    ///
    /// # Errors
    /// What differs, and what to do.
    pub fn check(&self, found: &Identity, given: &Identity) -> Result<(), DataError> {
        let place = self.path.display();
        let differs = |what: &str, found: &str, flag: &str, given: &str| {
            Err(DataError::Unusable(format!(
                "{place} belongs to {what} {found}, but this node was started with {flag} {given}. \
                 Correct the flag, or choose another directory with --data"
            )))
        };
        if found.cluster != given.cluster {
            return differs("cluster", &found.cluster, "--cluster", &given.cluster);
        }
        if found.node != given.node {
            let (found, given) = (found.node.to_string(), given.node.to_string());
            return differs("node", &found, "--id", &given);
        }
        if found.founders != given.founders {
            return Err(DataError::Unusable(format!(
                "{place} was created with the initial members {:?}, but --initial-cluster lists \
                 {:?}. The initial members cannot be changed: correct the flag, or choose another \
                 directory with --data",
                found.founders, given.founders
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

    /// Whether this node had learned before its last end that it was removed from the cluster.
    ///
    /// # Errors
    /// The file exists but cannot be read or parsed.
    pub fn removed(&self) -> Result<bool, DataError> {
        Ok(self.read("removed.json")?.unwrap_or_default())
    }

    /// Nodes that said, before the last end of this one, that it lost its data.
    ///
    /// # Errors
    /// The file exists but cannot be read or parsed.
    pub fn forgot(&self) -> Result<Vec<u64>, DataError> {
        Ok(self.read(FORGOT)?.unwrap_or_default())
    }

    /// Writes that list.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_forgot(&self, by: &[u64]) -> Result<(), DataError> {
        self.write(FORGOT, &by)
    }

    /// The newest committed members on record; `None` if there are none or they cannot be read.
    /// They are a hint that is needed only when the log is damaged.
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

    /// Raises the layout to this version; returns whether it was lower.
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
        replace(&self.path, "identity.json", &raised)?;
        *identity = raised;
        Ok(true)
    }

    /// Reads a small file; `None` if it does not exist.
    pub fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, DataError> {
        let path = self.path.join(name);
        let bad = |why| {
            DataError::Unusable(format!(
                "{} cannot be used: {why}. {}",
                path.display(),
                advice(name)
            ))
        };
        read_small(&path).map_err(bad)
    }

    /// Replaces a small file, atomically and durably.
    pub fn write<T: Serialize>(&self, name: &str, value: &T) -> Result<(), DataError> {
        replace(&self.path, name, value).map_err(|error| {
            DataError::Unusable(format!(
                "cannot write {name} in {}: {error}",
                self.path.display()
            ))
        })
    }
}

/// The folder with the snapshots of a group, in the data directory.
#[must_use]
pub fn snapshots_folder(group: u32) -> String {
    match group {
        MAIN => "snapshots".to_string(),
        _ => format!("{RANGES}/snapshots-{group}"),
    }
}

/// The cluster id in the messages and snapshots of a group. So those of another group are refused like
/// those of another cluster.
#[must_use]
pub fn cluster_of(cluster: ClusterId, group: u32) -> ClusterId {
    ClusterId(cluster.0 ^ u128::from(group))
}

/// What the user can do about a damaged file.
fn advice(name: &str) -> &'static str {
    match name {
        "addresses.json" | "levels.json" | "members.json" | "peers.json" | "used.json" => {
            "Delete it; the node will rebuild it"
        }
        _ => {
            "Remove this node from the cluster, and start a new one with an ID that was never used"
        }
    }
}

/// Checks that this version can read the layout of a directory, whatever else `identity.json` says.
pub fn check_layout(path: &Path) -> Result<(), Newer> {
    #[derive(Deserialize)]
    struct Layout {
        format: u32,
    }
    match read_small::<Layout>(&path.join("identity.json")) {
        Ok(Some(found)) if found.format > NEWEST => {
            let what = format!("the data directory {}", path.display());
            Err(Newer::new(what, format!("layout {}", found.format)))
        }
        // Other errors are reported when the whole file is read.
        _ => Ok(()),
    }
}

/// A new random id. It is never 0, which stands for "unknown", and exact as a number in JSON.
///
/// # Errors
/// The operating system provides no random numbers.
pub fn new_id() -> Result<u64, String> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes)
        .map_err(|error| format!("cannot get random numbers from the operating system: {error}"))?;
    Ok((u64::from_le_bytes(bytes) >> 11) | 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity() -> Identity {
        let (cluster, disk) = ("ab".to_string(), format!("{:016x}", 77));
        Identity {
            format: FORMAT,
            cluster,
            node: 2,
            disk,
            founders: vec![1, 2, 3],
        }
    }

    #[test]
    fn the_layout_of_the_first_release_is_raised_and_none_is_lowered() {
        let place = tempfile::tempdir().expect("a folder");
        let dir = DataDir::lock(place.path()).expect("free");
        for (before, after) in [(1, 2), (5, 5)] {
            let mut found = identity();
            found.format = before;
            dir.write_identity(&found).expect("writable");
            let raised = dir.raise_layout(&mut found, FORMAT).expect("writable");
            assert_eq!((raised, found.format), (before < after, after));
            assert_eq!(dir.identity().expect("readable"), Some(found));
        }
    }

    #[test]
    fn a_directory_belongs_to_one_node_and_one_process() {
        let path = std::env::temp_dir().join(format!("raftwerk-identity-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        let dir = DataDir::lock(&path).expect("free");
        assert!(DataDir::lock(&path).is_err_and(|e| e.to_string().contains("another process")));
        assert!(dir.identity().expect("readable").is_none());
        dir.write_identity(&identity()).expect("writable");
        let found = dir.identity().expect("readable").expect("there");
        assert_eq!((&found, found.disk_id()), (&identity(), 77));
        assert!(dir.check(&found, &identity()).is_ok());
        let wrong = |given: Identity| dir.check(&found, &given).expect_err("differs").to_string();
        assert!(
            wrong(Identity {
                node: 3,
                ..identity()
            })
            .contains("node 2")
        );
        assert!(
            wrong(Identity {
                cluster: "cd".into(),
                ..identity()
            })
            .contains("cluster ab")
        );
        assert!(
            wrong(Identity {
                founders: vec![2],
                ..identity()
            })
            .contains("initial members")
        );
        drop(dir);
        std::fs::write(path.join("identity.json"), "{").expect("writable");
        let dir = DataDir::lock(&path).expect("free again");
        assert!(
            dir.identity()
                .is_err_and(|e| e.to_string().contains("identity.json"))
        );
        std::fs::remove_dir_all(&path).expect("clean up");
    }
}
