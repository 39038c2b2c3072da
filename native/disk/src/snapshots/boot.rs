//! Finds the snapshot from which a node starts (traps S3, S4).
//!
//! It is the newest one that can be read, provided that the log reaches back to its end. A damaged
//! snapshot is never used, and is set aside. One that is intact but comes from a newer version or
//! another cluster is not damaged: the node must not start then, and nothing is touched. A staged
//! snapshot counts only if the log says that it was installed; others are removed.

use super::folder::{Folder, Unusable, snap, staged};
use crate::wal::{Files, State};
use raftwerk_core::{LogId, SnapshotMeta};
use raftwerk_kv::Store;
use std::fmt;
use std::io;

/// The snapshot from which a node starts, beside its log.
#[derive(Debug)]
pub enum Lookup {
    /// There is none, and none is needed: the log contains everything.
    Nothing,
    /// This one.
    Snapshot(Box<SnapshotMeta>, Box<Store>),
    /// The log begins after a snapshot that cannot be read, and no other one reaches that far.
    Lost,
    /// The one that counts comes from another cluster or a newer version. Says why and what to do.
    Foreign(String),
}

/// A file that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damaged {
    /// Its name.
    pub name: String,
    /// What is wrong with it.
    pub why: String,
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the snapshot {} cannot be used: {}", self.name, self.why)
    }
}

/// Finds the snapshot, and lists damaged ones, which stay in their places. Nothing is changed
/// before it is certain that all snapshots that were examined belong to this node.
///
/// # Errors
/// The error of the operating system.
pub fn find<F: Files>(folder: &Folder<F>, log: &State) -> io::Result<(Lookup, Vec<Damaged>)> {
    let waiting = match log.installed {
        Some(last) if folder.has(&staged(last))? => Some(last),
        _ => None,
    };
    let (mut found, mut damaged) = (None, Vec::new());
    for last in candidates(folder, waiting)? {
        // The log does not reach back to this one, nor to any older one.
        if last.index < log.base {
            break;
        }
        let name = snap(last);
        let place = if waiting == Some(last) {
            staged(last)
        } else {
            name.clone()
        };
        match load(folder, &place, last)? {
            Ok((meta, store)) => {
                found = Some((meta, store));
                break;
            }
            Err(Unusable::Damaged(why)) => damaged.push(Damaged { name, why }),
            Err(Unusable::Foreign(why)) => {
                let why = format!(
                    "the snapshot {place} does not belong to this node: {why}. The node refuses to \
                     start. Its snapshots and its log were not changed"
                );
                return Ok((Lookup::Foreign(why), Vec::new()));
            }
            Err(Unusable::Newer(newer)) => {
                return Ok((Lookup::Foreign(newer.to_string()), Vec::new()));
            }
        }
    }
    if let Some(last) = waiting {
        folder.install(last)?;
    }
    folder.remove_unfinished()?;
    let found = match found {
        Some((meta, store)) => {
            folder.remove_older(meta.last)?;
            Lookup::Snapshot(Box::new(meta), Box::new(store))
        }
        None if log.base.0 == 0 => Lookup::Nothing,
        None => Lookup::Lost,
    };
    Ok((found, damaged))
}

/// The snapshots that may count, the newest first: those in force, and the staged one that the log
/// says is installed.
fn candidates<F: Files>(folder: &Folder<F>, waiting: Option<LogId>) -> io::Result<Vec<LogId>> {
    let mut all = folder.in_force()?;
    all.extend(waiting);
    all.sort_by_key(|last| std::cmp::Reverse((last.index, last.term)));
    all.dedup();
    Ok(all)
}

/// Reads a snapshot that should end with this entry, and its state.
///
/// # Errors
/// The error of the operating system.
pub fn load<F: Files>(
    folder: &Folder<F>,
    name: &str,
    last: LogId,
) -> io::Result<Result<(SnapshotMeta, Store), Unusable>> {
    Ok(folder.load(name, &Store::new())?.and_then(|(meta, store)| {
        if meta.last != last {
            let why = "its last entry does not match its file name".to_string();
            return Err(Unusable::Damaged(why));
        }
        Ok((meta, store))
    }))
}
