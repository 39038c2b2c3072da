//! The data directory of `raftwerk play`: `cluster.json`, a lock file and one directory per node.
//!
//! The cluster ID and node count never change once written, because the nodes' data depends on
//! them. The file is replaced atomically, and the lock keeps two supervisors from sharing a
//! directory.

use anyhow::{Result, anyhow, bail};
use raftwerk_disk::identity::{DirLock, private, write_json};
use raftwerk_disk::location::{self, Owner};
use serde::{Deserialize, Serialize};
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// The largest number of nodes.
pub const MAX_NODES: u64 = 9;
/// Number of nodes of a new cluster, unless a flag says otherwise.
pub const DEFAULT_NODES: u64 = 5;
/// Describes the cluster.
const FILE: &str = "cluster.json";
/// The format of `cluster.json` that this version writes and reads.
const FORMAT: u32 = 1;

/// Content of `cluster.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    format: u32,
    /// The random cluster ID, in hexadecimal.
    pub cluster: String,
    /// The number of nodes. Their IDs start at 1.
    pub nodes: u64,
    /// The last port of each node, in order of ids. Other ports are chosen if these are taken.
    pub ports: Vec<u16>,
}

impl Cluster {
    /// Parses `cluster.json`.
    ///
    /// # Errors
    /// The content is invalid. The message is worded to follow the file name.
    pub fn read(bytes: &[u8]) -> io::Result<Cluster> {
        let invalid = |message: String| io::Error::new(io::ErrorKind::InvalidData, message);
        let cluster: Cluster = serde_json::from_slice(bytes)
            .map_err(|err| invalid(format!("cannot be parsed: {err}")))?;
        if cluster.format != FORMAT {
            let format = cluster.format;
            return Err(invalid(format!(
                "has format {format}; this version reads format {FORMAT}"
            )));
        }
        let id = u128::from_str_radix(&cluster.cluster, 16);
        if id.is_err() || !(1..=MAX_NODES).contains(&cluster.nodes) {
            return Err(invalid("contains no valid cluster".to_string()));
        }
        Ok(cluster)
    }
}

/// The directory, locked for this process.
#[derive(Debug)]
pub struct PlayDir {
    path: PathBuf,
    // The OS releases the lock however this process exits.
    _lock: DirLock,
}

impl PlayDir {
    /// Makes the directory if needed, and locks it.
    pub fn open(path: &Path) -> Result<PlayDir> {
        let describe_error = |action: &str, err: io::Error| {
            anyhow!(
                "{action} {}: {err}. Choose another with --data",
                path.display()
            )
        };
        location::check(path, Owner::Play, &[])?;
        let created = private::ensure_private_dir(path);
        if let Some(note) =
            created.map_err(|err| describe_error("cannot create the directory", err))?
        {
            eprintln!("WARNING: {note}");
        }
        let path = path
            .canonicalize()
            .map_err(|err| describe_error("cannot find the directory", err))?;
        let lock = File::create(path.join("lock"))
            .map_err(|err| describe_error("cannot write to", err))?;
        match lock.try_lock() {
            Ok(()) => Ok(PlayDir {
                path,
                _lock: DirLock(lock),
            }),
            Err(TryLockError::WouldBlock) => Err(anyhow!(
                "another `raftwerk play` is using {}. Stop it, or choose another directory with \
                 --data",
                path.display()
            )),
            Err(TryLockError::Error(err)) => Err(describe_error("cannot lock", err)),
        }
    }

    /// The directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory of one node.
    #[must_use]
    pub fn node(&self, node: u64) -> PathBuf {
        self.path.join(format!("node-{node}"))
    }

    /// Loads the directory's cluster, or creates one with `nodes` nodes. Also returns whether it is
    /// new.
    ///
    /// # Errors
    /// `nodes` is out of range or differs from the stored count, or the file is invalid.
    pub fn cluster(&self, nodes: Option<u64>) -> Result<(Cluster, bool)> {
        if let Some(nodes) = nodes
            && !(1..=MAX_NODES).contains(&nodes)
        {
            bail!("--nodes {nodes}: choose 1 to {MAX_NODES}");
        }
        let Some(cluster) = self.read()? else {
            let nodes = nodes.unwrap_or(DEFAULT_NODES);
            let id = random_id().map_err(|err| anyhow!("cannot generate a cluster ID: {err}"))?;
            let cluster = Cluster {
                format: FORMAT,
                cluster: format!("{id:032x}"),
                nodes,
                ports: Vec::new(),
            };
            return Ok((cluster, true));
        };
        match nodes {
            Some(nodes) if nodes != cluster.nodes => Err(anyhow!(
                "{} contains a cluster of {} nodes, not {nodes}. Omit --nodes to resume it, or \
                 choose another directory with --data",
                self.path.display(),
                cluster.nodes
            )),
            _ => Ok((cluster, false)),
        }
    }

    fn read(&self) -> Result<Option<Cluster>> {
        let file = self.path.join(FILE);
        let describe_error = |message: String| {
            anyhow!(
                "{} {message}. Restore the right file, or choose another directory with --data",
                file.display()
            )
        };
        let bytes = match fs::read(&file) {
            Ok(bytes) => bytes,
            Err(err) if err.kind() == io::ErrorKind::NotFound => {
                // Without the file, a new cluster ID would be generated, which existing nodes would
                // reject. A node has a `log.txt` once it has been started.
                if self.node(1).join("log.txt").exists() {
                    let message = "is missing, but node data exists";
                    return Err(describe_error(message.to_string()));
                }
                return Ok(None);
            }
            Err(err) => return Err(describe_error(format!("cannot be read: {err}"))),
        };
        Cluster::read(&bytes)
            .map(Some)
            .map_err(|err| describe_error(err.to_string()))
    }

    /// Replaces `cluster.json` atomically and durably.
    pub fn write(&self, cluster: &Cluster) -> Result<()> {
        let written = write_json(&self.path, FILE, cluster);
        written.map_err(|err| anyhow!("cannot write {}: {err}", self.path.join(FILE).display()))
    }
}

fn random_id() -> Result<u128, getrandom::Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)?;
    Ok(u128::from_be_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_is_created_once_and_reloaded() {
        let temp_dir = tempfile::tempdir().unwrap();
        let dir = PlayDir::open(&temp_dir.path().join("a/b")).unwrap();
        let (mut first, new) = dir.cluster(Some(3)).unwrap();
        assert!(new);
        assert_eq!((first.nodes, first.cluster.len()), (3, 32));
        first.ports = vec![7901, 7902, 7903];
        dir.write(&first).unwrap();
        assert_eq!(dir.cluster(None).unwrap(), (first.clone(), false));
        assert_eq!(dir.cluster(Some(3)).unwrap(), (first, false));
        let error = dir.cluster(Some(5)).unwrap_err().to_string();
        assert!(error.contains("of 3 nodes, not 5"), "{error}");
        assert!(error.contains("--data"), "{error}");
    }

    #[test]
    fn invalid_node_counts_and_files_are_rejected() {
        let temp_dir = tempfile::tempdir().unwrap();
        let dir = PlayDir::open(temp_dir.path()).unwrap();
        assert_eq!(dir.cluster(None).unwrap().0.nodes, DEFAULT_NODES);
        assert!(dir.cluster(Some(0)).is_err());
        assert!(dir.cluster(Some(10)).is_err());
        for bad in [
            "",
            "{}",
            r#"{"format":2,"cluster":"1","nodes":3,"ports":[]}"#,
            r#"{"format":1,"cluster":"x","nodes":3,"ports":[]}"#,
            r#"{"format":1,"cluster":"1","nodes":99,"ports":[]}"#,
        ] {
            fs::write(temp_dir.path().join("cluster.json"), bad).unwrap();
            assert!(dir.cluster(None).is_err(), "{bad}");
        }
        fs::remove_file(temp_dir.path().join("cluster.json")).unwrap();
        fs::create_dir(dir.node(1)).unwrap();
        fs::write(dir.node(1).join("log.txt"), "").unwrap();
        assert!(
            dir.cluster(None)
                .unwrap_err()
                .to_string()
                .contains("missing")
        );
    }

    #[test]
    fn directory_is_locked_by_one_supervisor() {
        let temp_dir = tempfile::tempdir().unwrap();
        let first = PlayDir::open(temp_dir.path()).unwrap();
        let error = PlayDir::open(temp_dir.path()).unwrap_err().to_string();
        assert!(error.contains("another `raftwerk play`"), "{error}");
        // A child that is being started has such a copy until it calls `exec`.
        let _inherited = first._lock.0.try_clone().unwrap();
        drop(first);
        assert!(PlayDir::open(temp_dir.path()).is_ok());
    }
}
