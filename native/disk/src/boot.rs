//! Decides what a group starts from, given its log and its snapshots. `main` and ranges start alike.
//!
//! Guarantees: the core gets a snapshot and a log that fit each other (trap S4), or an exact report
//! of what is lost (D3). If a snapshot is lost or a command is damaged, and no other node could restore
//! that, this fails before anything is changed on disk.

mod others;

pub use others::Others;

use crate::snapshots::boot::{self, Damaged, Lookup};
use crate::snapshots::folder::Folder;
use crate::wal::{Files, Repair, State, WalError};
use raftwerk_core::{Condition, Durable, Index, LogId};
use raftwerk_kv::Store;
use raftwerk_wire::entries;

/// A refusal to start: the data is lost, and no other node has it.
pub const NO_OTHER_VOTER: &str = "The node refuses to start: there is no other voter to recover \
                                  the data from";

/// What a group starts from.
pub struct Loaded {
    /// For the core.
    pub durable: Durable,
    /// The state inside its snapshot.
    pub store: Store,
    /// No other node votes, so none could restore what this one has lost.
    pub alone: bool,
    /// What was found damaged and repaired, one sentence each.
    pub notes: Vec<String>,
}

/// Loads the newest snapshot that the log reaches back to, and makes the log fit it. `repair` must
/// pass its argument to [`crate::wal::Wal::repair`].
///
/// # Errors
/// Why the group cannot start, and what to do.
pub fn load<F: Files>(
    mut log: State,
    folder: &Folder<F>,
    others: &Others,
    mut repair: impl FnMut(Repair) -> Result<State, WalError>,
) -> Result<Loaded, String> {
    let mut repair = |how| repair(how).map_err(|error| error.to_string());
    let text = |error: std::io::Error| error.to_string();
    let (found, damaged) = boot::find(folder, &log).map_err(text)?;
    let (snapshot, store) = match found {
        Lookup::Nothing => (None, Store::new()),
        Lookup::Snapshot(meta, store) => {
            if log.end() < meta.last.index {
                log = repair(Repair::Restart(meta.last))?;
            }
            (Some(*meta), *store)
        }
        Lookup::Foreign(why) => return Err(why),
        Lookup::Lost if others.cannot_restore(&log.entries, Index(0), None) => {
            return Err(lost_for_good(&damaged));
        }
        Lookup::Lost => {
            log = repair(Repair::LoseAll)?;
            (None, Store::new())
        }
    };
    let mut notes = Vec::new();
    for one in damaged {
        folder.set_aside(&one.name).map_err(text)?;
        notes.push(format!("{one}; it is kept as damaged-{}", one.name));
    }

    // A command that was damaged before it was written does not matter if the snapshot covers it.
    // From any other one on, the log counts as lost, as if it could not be read.
    let covered = snapshot.as_ref().map_or(Index(0), |meta| meta.last.index);
    let is_needed = |id: &LogId| id.index > covered;
    if let Some(id) = entries::damaged(log.entries.iter().filter(|entry| is_needed(&entry.id))) {
        if others.cannot_restore(&log.entries, id.index, snapshot.as_ref()) {
            return Err(damaged_for_good(id));
        }
        log = repair(Repair::LoseFrom(id.index))?;
        notes.push(cut_off(id));
    }
    let kept = log.entries.partition_point(|entry| !is_needed(&entry.id));
    if entries::damaged(&log.entries[..kept]).is_some() {
        log.forget_to(covered);
    }
    Ok(Loaded {
        alone: others.none_votes(&log.entries, snapshot.as_ref()),
        durable: Durable {
            hard_state: log.hard_state,
            snapshot,
            entries: log.entries,
            condition: log.suspicion.map_or(Condition::Clean, Condition::Suspect),
        },
        store,
        notes,
    })
}

/// The log begins after a snapshot that cannot be read, and no other node votes.
fn lost_for_good(damaged: &[Damaged]) -> String {
    let mut why: Vec<String> = damaged.iter().map(Damaged::to_string).collect();
    if why.is_empty() {
        why.push("the snapshot before the log is missing".to_string());
    }
    format!(
        "{}. {NO_OTHER_VOTER}. Nothing was changed on disk. Restore the data directory from an \
         intact copy",
        why.join("; ")
    )
}

/// A damaged entry was found, and cut off.
fn cut_off(entry: LogId) -> String {
    format!(
        "entry {entry} failed its checksum: it was damaged in this host's memory before it \
         reached the disk. The log was truncated at that entry and will be recovered from other \
         nodes. A copy is saved as damaged-1-entry-{} (or with a higher number). Run a memory \
         test",
        entry.index
    )
}

/// A command in the log is damaged, and no other node votes.
fn damaged_for_good(entry: LogId) -> String {
    format!(
        "entry {entry} failed its checksum: it was damaged in this host's memory or on the way to \
         the disk. {NO_OTHER_VOTER}. The log was not changed. Run a memory test, then restore \
         the data directory from an intact copy"
    )
}
