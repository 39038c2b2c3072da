//! One more group in the log of a node, whose replica is made and destroyed again and again. It never runs.
//!
//! A destroyed replica must stay so after any crash, and must not keep old files.

use super::GROUPS;
use raftwerk_core::Entry;
use raftwerk_disk::limits::SPARE_SEGMENTS;
use raftwerk_disk::wal::faulty::MemFiles;
use raftwerk_disk::wal::{Files, Sizes, Wal, WalError, segment_number};
use raftwerk_sim::{Purpose, Stream};
use raftwerk_wire::record::Replica;

const GROUP: u32 = GROUPS as u32;
/// A replica is destroyed after one of so many batches, and the next one is made after one of so many.
const LIFE: u64 = 8;
const ABSENCE: u64 = 128;
/// A log that is too large must lose its oldest file within so many batches. Each can copy one group.
const PATIENCE: u64 = 4 * GROUPS as u64;

/// See the module.
pub(super) struct Retired {
    /// The entries with which each replica begins.
    entries: Vec<Entry>,
    /// The replica that is on disk, and the one that was written last.
    synced: Option<Replica>,
    written: Option<Replica>,
    /// The oldest file of a log that is too large, and for how many batches it has been that.
    stuck: (Option<u64>, u64),
    draw: Stream,
}

impl Retired {
    pub fn new(seed: u64, node: u64, entries: Vec<Entry>) -> Retired {
        Retired {
            entries,
            synced: None,
            written: None,
            stuck: (None, 0),
            draw: Stream::new(seed ^ (node << 32), Purpose::Course, 62),
        }
    }

    /// Now and then, makes or destroys the replica. Returns whether it has destroyed one.
    pub fn step(&mut self, wal: &mut Wal<MemFiles>) -> Result<bool, WalError> {
        let (id, destroyed, rarity) = match self.synced {
            None => (1, false, 1),
            Some(Replica {
                id,
                destroyed: true,
            }) => (id + 1, false, ABSENCE),
            Some(Replica { id, .. }) => (id, true, LIFE),
        };
        if self.draw.below(rarity) > 0 {
            return Ok(false);
        }
        let replica = Replica { id, destroyed };
        self.written = Some(replica);
        wal.set_replica(GROUP, replica, self.entries_of(replica).to_vec())?;
        self.synced = self.written;
        Ok(destroyed)
    }

    fn entries_of(&self, replica: Replica) -> &[Entry] {
        if replica.destroyed {
            &[]
        } else {
            &self.entries
        }
    }

    /// Says what is wrong with the log that a start has opened.
    pub fn check_start(&mut self, wal: &Wal<MemFiles>) -> Result<(), String> {
        let state = wal
            .groups()
            .find(|(group, _)| *group == GROUP)
            .map(|(_, state)| state);
        let found = state.map(|state| state.replica);
        if found != self.synced && found != self.written {
            return Err(format!("with {found:?}, but had synced {:?}", self.synced));
        }
        if let Some(state) = state.filter(|it| it.entries != self.entries_of(it.replica)) {
            return Err(format!("with wrong entries in {state:?}"));
        }
        (self.synced, self.written, self.stuck) = (found, found, (None, 0));
        Ok(())
    }

    /// Says what is wrong with the files after a batch of entries. One of them is the `reserve`.
    pub fn check_files(
        &mut self,
        wal: &Wal<MemFiles>,
        files: &MemFiles,
        sizes: Sizes,
        reserve: u64,
    ) -> Result<(), String> {
        let entries = wal.groups().flat_map(|(_, state)| &state.entries);
        let (needed, used) = (entries.map(Entry::size).sum::<u64>(), files.used());
        // The log allows itself half of this. The rest is for the zeros at the ends of its files.
        let most = 2 * (2 * needed + SPARE_SEGMENTS * sizes.segment) + reserve;
        // A copy waits for space.
        if used <= most || files.room().is_some() {
            self.stuck = (None, 0);
            return Ok(());
        }
        let names = files.names().unwrap_or_default();
        let oldest = names.iter().filter_map(|name| segment_number(name)).min();
        let batches = if oldest == self.stuck.0 {
            self.stuck.1 + 1
        } else {
            0
        };
        self.stuck = (oldest, batches);
        if batches > PATIENCE {
            return Err(format!(
                "keeps {used} bytes for entries of {needed}, with {:?}",
                self.synced
            ));
        }
        Ok(())
    }
}
