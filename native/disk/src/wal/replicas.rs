//! What happens to a group besides the writes of its core: a replica is made or destroyed, gives up
//! entries that a start cannot use, or is trusted again (traps S4, D3).
//!
//! Each of these is one record, so a crash leaves all of it or nothing.

use super::segment::{keep_copy, segment_number};
use super::{Files, LogFile, State, Wal, WalError, io_error, names, sync_dir};
use raftwerk_core::{Entry, HardState, Index, LogId, Suspicion};
use raftwerk_wire::entries;
use raftwerk_wire::record::{Change, Record, Replica};

/// How a start makes the log of a group fit its snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// The log ends before the snapshot with this last entry, and continues after that.
    Restart(LogId),
    /// No snapshot that can be read reaches to the beginning of the log, so all entries are lost.
    LoseAll,
    /// This entry was damaged before it was written. It is lost with everything after it.
    LoseFrom(Index),
}

impl<F: Files> Wal<F> {
    /// Replaces whatever a group has on this node by another replica, with these few first entries.
    ///
    /// # Errors
    /// See [`Wal::append`], here and in the functions below.
    pub fn set_replica(
        &mut self,
        group: u32,
        replica: Replica,
        append: Vec<Entry>,
    ) -> Result<(), WalError> {
        // A log must not be ahead of its term.
        let term = append.last().map(|entry| entry.id.term);
        let term = term.filter(|term| term.0 > 0);
        let change = Change {
            hard_state: term.map(|term| HardState { term, vote: None }),
            append,
            ..Change::default()
        };
        self.write_replica(group, replica, None, change)
    }

    /// Notes that a group has recovered everything that its log had lost.
    pub fn forget_suspicion(&mut self, group: u32) -> Result<(), WalError> {
        let replica = self.group(group).replica;
        self.write_replica(group, replica, None, Change::default())
    }

    /// Repairs the log of a group, and returns its new state. If entries are lost, the group is
    /// suspect, and copies of the files are kept under names that are not read again.
    pub fn repair(&mut self, group: u32, repair: Repair) -> Result<State, WalError> {
        let state = self.group(group);
        let mut change = Change::default();
        let suspicion = match repair {
            Repair::Restart(last) => {
                change.after = Some(last);
                state.suspicion
            }
            Repair::LoseAll => {
                change.after = Some(LogId::ORIGIN);
                self.keep_files()?;
                Some(state.suspicion_of(Index(1), Some(state.end())))
            }
            Repair::LoseFrom(from) => {
                change.cut_from = Some(from);
                let lost = state.entries.iter().filter(|entry| entry.id.index == from);
                if let Some((_, held)) = entries::damaged_bytes(lost) {
                    keep_copy(&self.files, &format!("entry-{from}"), held)?;
                }
                // Later entries may have been promised as well. Someone who restores them by hand
                // finds them there.
                self.keep_files()?;
                Some(state.suspicion_of(from, Some(state.end())))
            }
        };
        self.write_replica(group, state.replica, suspicion, change)?;
        Ok(self.group(group).clone())
    }

    fn write_replica(
        &mut self,
        group: u32,
        replica: Replica,
        suspicion: Option<Suspicion>,
        change: Change,
    ) -> Result<(), WalError> {
        self.batch(true, |encoder| {
            encoder.record(Record::Replica {
                group,
                replica,
                suspicion,
                change,
            });
        })
    }

    /// Copies all files of the log, for people who want to examine them.
    fn keep_files(&self) -> Result<(), WalError> {
        let names = names(&self.files)?;
        for name in names.iter().filter(|name| segment_number(name).is_some()) {
            let bytes = self.files.open(name).and_then(|mut file| file.read());
            let bytes = bytes.map_err(io_error(format!("keeping {name}")))?;
            keep_copy(&self.files, name, &bytes)?;
        }
        sync_dir(&self.files)
    }
}
