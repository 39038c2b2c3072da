//! Selects the snapshot from which a node starts.
//!
//! That is the newest readable snapshot that leaves no gap before the log. Corrupt snapshots are
//! skipped and reported. An intact snapshot from a newer version or another cluster prevents
//! startup, and nothing is changed. A staged snapshot is used only if the WAL records its
//! installation, and is deleted otherwise.

use super::directory::{SnapshotDir, SnapshotError, active_name, staged_name};
use crate::wal::{Files, State};
use raftwerk_core::{LogId, SnapshotMeta};
use raftwerk_kv::Store;
use std::fmt;
use std::io;

/// The result of searching for a snapshot.
#[derive(Debug)]
pub enum Lookup {
    /// There is none, and none is needed: the log contains everything.
    NotNeeded,
    /// The snapshot to start from.
    Snapshot(Box<SnapshotMeta>, Box<Store>),
    /// The log was compacted, and no readable snapshot reaches its start.
    Lost,
    /// The newest snapshot is from another cluster or a newer version. Holds the error message.
    Incompatible(String),
}

/// A corrupt snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorruptSnapshot {
    /// The file name.
    pub name: String,
    /// What is wrong with it.
    pub reason: String,
}

impl fmt::Display for CorruptSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the snapshot {} cannot be used: {}",
            self.name, self.reason
        )
    }
}

/// Finds the snapshot to start from, and lists corrupt ones without moving them. Obsolete files are
/// deleted only after every examined snapshot is known to belong to this node.
pub fn find<F: Files>(
    dir: &SnapshotDir<F>,
    log: &State,
) -> io::Result<(Lookup, Vec<CorruptSnapshot>)> {
    // A crash can occur after the WAL records an installation, but before the file is renamed.
    let pending_install = match log.installed {
        Some(last) if dir.has(&staged_name(last))? => Some(last),
        _ => None,
    };
    let mut found = None;
    let mut corrupt = Vec::new();
    for last in candidates(dir, pending_install)? {
        // This snapshot ends before the log starts, which leaves a gap. So do all older snapshots.
        if last.index < log.base {
            break;
        }
        // A corrupt snapshot is reported under its active name, because a staged one is renamed
        // below.
        let name = active_name(last);
        let file_name = if pending_install == Some(last) {
            staged_name(last)
        } else {
            name.clone()
        };
        match load(dir, &file_name, last)? {
            Ok((meta, store)) => {
                found = Some((meta, store));
                break;
            }
            Err(SnapshotError::Corrupt(reason)) => corrupt.push(CorruptSnapshot { name, reason }),
            Err(SnapshotError::Foreign(reason)) => {
                let reason = format!(
                    "the snapshot {file_name} does not belong to this node: {reason}. The node refuses to \
                     start. Its snapshots and its log were not changed"
                );
                return Ok((Lookup::Incompatible(reason), Vec::new()));
            }
            Err(SnapshotError::Newer(newer)) => {
                return Ok((Lookup::Incompatible(newer.to_string()), Vec::new()));
            }
        }
    }
    // If every snapshot ends before the log starts, the preloaded store is still in memory.
    drop(dir.take_preloaded());
    if let Some(last) = pending_install {
        dir.install(last)?;
    }
    dir.remove_unfinished()?;
    let found = match found {
        Some((meta, store)) => {
            dir.remove_older(meta.last)?;
            Lookup::Snapshot(Box::new(meta), Box::new(store))
        }
        // The log was never compacted.
        None if log.base.0 == 0 => Lookup::NotNeeded,
        None => Lookup::Lost,
    };
    Ok((found, corrupt))
}

/// The active snapshots and the installed but still staged one, newest first.
fn candidates<F: Files>(
    dir: &SnapshotDir<F>,
    pending_install: Option<LogId>,
) -> io::Result<Vec<LogId>> {
    let mut all = dir.active()?;
    all.extend(pending_install);
    all.sort_by_key(|last| std::cmp::Reverse((last.index, last.term)));
    all.dedup();
    Ok(all)
}

/// Loads a snapshot and checks that it ends with the entry `last`. The outer error is an I/O
/// failure.
pub fn load<F: Files>(
    dir: &SnapshotDir<F>,
    name: &str,
    last: LogId,
) -> io::Result<Result<(SnapshotMeta, Store), SnapshotError>> {
    Ok(dir.load(name, &Store::new())?.and_then(|(meta, store)| {
        if meta.last != last {
            let reason = "its last entry does not match its file name".to_string();
            return Err(SnapshotError::Corrupt(reason));
        }
        Ok((meta, store))
    }))
}
