//! Locks a data directory, and reads and writes the small files that [`crate::identity`] lists.

use crate::evidence;
use crate::identity::{
    Addresses, DATA_LOSS_FILE, DirLock, Identity, check_layout, is_rebuilt, private, read_json,
    write_json,
};
use raftwerk_core::Membership;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::newer::NewerVersionError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::OpenOptions;
use std::io;
use std::path::{Path, PathBuf};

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

/// A locked data directory. The lock is released when this is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    /// A warning about the directory's permissions, for the caller to log.
    pub permission_warning: Option<String>,
    lock: DirLock,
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

/// What the user can do about a corrupt file.
#[must_use]
pub fn advice(dir: &Path, name: &str) -> String {
    if is_rebuilt(name) {
        "Move this file aside; the node will rebuild it".to_string()
    } else {
        evidence::advice(dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::FORMAT;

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
