//! WAL operations that do not come from the Raft core: creating or destroying a replica, repairing
//! its log at startup, and clearing its suspect state.
//!
//! Each is a single record, so it is atomic across crashes.

use super::segment::{save_corrupt_copy, segment_number};
use super::{Files, LogFile, State, Wal, WalError, io_error, names, sync_dir};
use raftwerk_core::{Entry, HardState, Index, LogId, Suspicion};
use raftwerk_wire::entries;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::{Change, Record, Replica};

/// A change that makes a group's log consistent with its snapshots at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// The log ends before the snapshot with this last entry. Restart it after the snapshot.
    Restart(LogId),
    /// No readable snapshot reaches the start of the log. Discard all entries.
    DiscardAll,
    /// This entry was corrupted in memory before it was written. Discard it and all later entries.
    DiscardFrom(Index),
}

impl<F: Files> Wal<F> {
    /// Replaces this node's replica of a group with a new one, whose log starts with `append`.
    pub fn set_replica(
        &mut self,
        group: GroupId,
        replica: Replica,
        append: Vec<Entry>,
    ) -> Result<(), WalError> {
        // The current term must not be lower than the last entry's term.
        let term = append.last().map(|entry| entry.id.term);
        let term = term.filter(|term| term.0 > 0);
        let change = Change {
            hard_state: term.map(|term| HardState { term, vote: None }),
            append,
            ..Change::default()
        };
        self.write_replica(group, replica, None, change)
    }

    /// Records that a group has recovered all the entries that it lost to corruption.
    pub fn clear_suspicion(&mut self, group: GroupId) -> Result<(), WalError> {
        let replica = self.group(group).replica;
        self.write_replica(group, replica, None, Change::default())
    }

    /// Repairs a group's log and returns its new state. If that loses entries, their range is
    /// recorded in the group's `suspicion`, and the segments are first saved as `damaged-*` files.
    pub fn repair(&mut self, group: GroupId, repair: Repair) -> Result<State, WalError> {
        let state = self.group(group);
        let mut change = Change::default();
        let suspicion = match repair {
            Repair::Restart(last) => {
                // Continue with an empty log after the snapshot that ends with `last`.
                change.after = Some(last);
                state.suspicion
            }
            Repair::DiscardAll => {
                // Installing an empty snapshot at index 0 discards all entries.
                change.after = Some(LogId::ORIGIN);
                self.save_segments()?;
                Some(state.suspicion_of(Index(1), Some(state.last_index())))
            }
            Repair::DiscardFrom(from) => {
                change.cut_from = Some(from);
                let first_lost = state.entries.iter().filter(|entry| entry.id.index == from);
                if let Some((_, bytes)) = entries::first_corrupt_with_bytes(first_lost) {
                    save_corrupt_copy(&self.files, &format!("entry-{from}"), bytes)?;
                }
                // Later entries may have been acknowledged too, so save them for manual recovery.
                self.save_segments()?;
                Some(state.suspicion_of(from, Some(state.last_index())))
            }
        };
        self.write_replica(group, state.replica, suspicion, change)?;
        Ok(self.group(group).clone())
    }

    fn write_replica(
        &mut self,
        group: GroupId,
        replica: Replica,
        suspicion: Option<Suspicion>,
        change: Change,
    ) -> Result<(), WalError> {
        let has_records = true;
        self.write_batch(has_records, |encoder| {
            encoder.record(Record::Replica {
                group,
                replica,
                suspicion,
                change,
            });
        })
    }

    /// Saves a copy of every segment, which `raftwerk recover` can read.
    fn save_segments(&self) -> Result<(), WalError> {
        let names = names(&self.files)?;
        for name in names.iter().filter(|name| segment_number(name).is_some()) {
            let bytes = self.files.open(name).and_then(|mut file| file.read());
            let bytes = bytes.map_err(io_error(format!("keeping {name}")))?;
            save_corrupt_copy(&self.files, name, &bytes)?;
        }
        sync_dir(&self.files)
    }
}
