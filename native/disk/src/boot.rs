//! Loads a group's initial state from its log and snapshots.
//!
//! The Raft core receives a snapshot and a log with no gap between them, or an exact report of the
//! lost entries. If data is lost and no other node could restore it, loading fails before anything
//! is changed on disk.

mod others;

pub use others::OtherNodes;

use crate::snapshots::boot::{self, CorruptSnapshot, Lookup};
use crate::snapshots::directory::SnapshotDir;
use crate::wal::{Files, Repair, State, WalError};
use raftwerk_core::{Condition, Durable, Index, LogId};
use raftwerk_kv::Store;
use raftwerk_wire::entries;

/// The explanation for refusing to start when lost data exists on no other node.
pub const NO_OTHER_VOTER: &str = "The node refuses to start: there is no other voter to recover \
                                  the data from";

/// A group's state at startup.
pub struct LoadedGroup {
    /// The persistent state for the Raft core.
    pub durable: Durable,
    /// The state machine from the snapshot.
    pub store: Store,
    /// Whether this node is the only voter, so that no other node could restore lost data.
    pub is_sole_voter: bool,
    /// A message for each corruption that was found and repaired.
    pub repairs: Vec<String>,
}

/// Why a group cannot start.
#[derive(Debug, thiserror::Error)]
pub enum BootError {
    /// A snapshot file cannot be read or renamed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The log cannot be repaired.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// A snapshot belongs to another cluster or a newer version.
    #[error("{0}")]
    IncompatibleSnapshot(String),
    /// No readable snapshot reaches the start of the log, and there is no other voter.
    #[error(
    "{}. {NO_OTHER_VOTER}. Nothing was changed on disk",
    describe_lost_snapshots(.0)
)]
    SnapshotLost(Vec<CorruptSnapshot>),
    /// A command in the log is corrupt, and there is no other voter.
    #[error(
        "entry {0} failed its checksum: it was damaged in this host's memory or on the way to \
     the disk. {NO_OTHER_VOTER}. The log was not changed. Run a memory test"
    )]
    CorruptEntry(LogId),
}

/// Loads the newest snapshot that connects to the log, and repairs the log if necessary. `repair`
/// must forward its argument to [`crate::wal::Wal::repair`].
pub fn load<F: Files>(
    mut log: State,
    snapshot_dir: &SnapshotDir<F>,
    others: &OtherNodes,
    mut repair: impl FnMut(Repair) -> Result<State, WalError>,
) -> Result<LoadedGroup, BootError> {
    // Verify the entries first, because another thread may still be loading the snapshot.
    let has_corrupt_entry = entries::first_corrupt(&log.entries).is_some();
    let (found, corrupt) = boot::find(snapshot_dir, &log)?;
    let (snapshot, store) = match found {
        Lookup::NotNeeded => (None, Store::new()),
        Lookup::Snapshot(meta, store) => {
            if log.last_index() < meta.last.index {
                // The log ends before the snapshot does, so start an empty log after the snapshot.
                log = repair(Repair::Restart(meta.last))?;
            }
            (Some(*meta), *store)
        }
        Lookup::Incompatible(reason) => return Err(BootError::IncompatibleSnapshot(reason)),
        // The log is useless without its snapshot. It may be discarded only if another voter can
        // restore all entries, from index 0 on.
        Lookup::Lost if others.cannot_restore(&log.entries, Index(0), None) => {
            return Err(BootError::SnapshotLost(corrupt));
        }
        Lookup::Lost => {
            log = repair(Repair::DiscardAll)?;
            (None, Store::new())
        }
    };
    let mut repairs_made = Vec::new();
    for file in corrupt {
        snapshot_dir.quarantine(&file.name)?;
        repairs_made.push(format!("{file}; it is kept as damaged-{}", file.name));
    }

    // A command may have been corrupted in memory before it was written. That is harmless if the
    // snapshot covers it. Otherwise the log is treated as lost from that entry on.
    let covered = snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
    let is_needed = |id: &LogId| id.index > covered;
    if has_corrupt_entry
        && let Some(id) =
            entries::first_corrupt(log.entries.iter().filter(|entry| is_needed(&entry.id)))
    {
        if others.cannot_restore(&log.entries, id.index, snapshot.as_ref()) {
            return Err(BootError::CorruptEntry(id));
        }
        log = repair(Repair::DiscardFrom(id.index))?;
        repairs_made.push(truncation_message(id));
    }
    // Drop a corrupt entry that the snapshot covers, so that it is never sent to a follower.
    let covered_count = log.entries.partition_point(|entry| !is_needed(&entry.id));
    if has_corrupt_entry && entries::first_corrupt(&log.entries[..covered_count]).is_some() {
        log.compact_to(covered);
    }
    Ok(LoadedGroup {
        is_sole_voter: others.is_sole_voter(&log.entries, snapshot.as_ref()),
        durable: Durable {
            hard_state: log.hard_state,
            snapshot,
            entries: log.entries,
            condition: log.suspicion.map_or(Condition::Clean, Condition::Suspect),
        },
        store,
        repairs: repairs_made,
    })
}

fn describe_lost_snapshots(corrupt: &[CorruptSnapshot]) -> String {
    if corrupt.is_empty() {
        return "the snapshot before the log is missing".to_string();
    }
    let reasons: Vec<String> = corrupt.iter().map(CorruptSnapshot::to_string).collect();
    reasons.join("; ")
}

/// The message for a corrupt entry at which the log was truncated.
fn truncation_message(entry: LogId) -> String {
    format!(
        "entry {entry} failed its checksum: it was corrupted in this host's memory before it \
         reached the disk. The log was truncated at that entry and will be recovered from other \
         nodes. A copy is saved as damaged-1-entry-{} (or with a higher number). Run a memory \
         test",
        entry.index
    )
}
