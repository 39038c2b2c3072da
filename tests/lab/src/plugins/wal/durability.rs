//! Checks that a restart finds every synced write, and beyond that only writes that were pending.

use crate::runner::CheckError;
use raftwerk_core::{Condition, Durable, Entry, Index, Write};
use raftwerk_sim::GroupView;
use raftwerk_wire::ids::ReplicaId;

/// One group's synced state and pending writes at the time of a crash.
#[derive(Debug)]
pub struct Expected {
    synced: Durable,
    unsynced: Vec<Write>,
}

impl Expected {
    pub fn of(group: GroupView, node: ReplicaId) -> Expected {
        Expected {
            synced: group.synced(node),
            unsynced: group.unsynced(node).cloned().collect(),
        }
    }

    /// Checks the state that was loaded from the files: the hard state, the snapshot, that no
    /// synced entry is lost, and that no unknown entry appears. An error message continues the
    /// phrase "node N starts".
    pub fn check(&self, found: &Durable) -> Result<(), CheckError> {
        let Expected { synced, unsynced } = self;
        let mut pending_states = unsynced.iter().filter_map(|write| write.hard_state);
        let actual = found.hard_state;
        let synced_state = synced.hard_state;
        if actual != synced_state && !pending_states.any(|pending| pending == actual) {
            return Err(format!("with {actual:?}, but had synced {synced_state:?}").into());
        }
        if let Condition::Suspect(suspicion) = found.condition {
            return Err(format!("with {suspicion:?}, although nothing was corrupted").into());
        }
        let snapshot_index = snapshot_index_of(found);
        let synced_index = snapshot_index_of(synced);
        if snapshot_index < synced_index {
            return Err(format!(
                "with a snapshot up to {snapshot_index}, but had one up to {synced_index}"
            )
            .into());
        }
        // Every synced entry must be there, unless the snapshot covers it or a pending write may
        // have truncated it.
        let first_removed = self.first_removed(found).unwrap_or(Index(u64::MAX));
        let needed =
            |entry: &&Entry| snapshot_index < entry.id.index && entry.id.index < first_removed;
        let mut kept = synced.entries.iter().filter(needed);
        if let Some(lost) = kept.find(|entry| !contains(&found.entries, entry)) {
            return Err(format!("without the synced entry {}", lost.id).into());
        }
        // Every entry that is there must have been synced or pending.
        let is_known = |entry: &Entry| {
            let mut appended = unsynced.iter().flat_map(|write| write.append.iter());
            contains(&synced.entries, entry) || appended.any(|other| other == entry)
        };
        let mut entries = found.entries.iter();
        match entries.find(|entry| entry.id.index > snapshot_index && !is_known(entry)) {
            Some(entry) => {
                Err(format!("with the entry {}, which it did not have", entry.id).into())
            }
            None => Ok(()),
        }
    }

    /// The first log index that an unsynced write may have removed, by truncating the log or by
    /// installing a snapshot. An installation counts only if the restart has found that snapshot,
    /// because the log must not be dropped before the snapshot is on disk.
    fn first_removed(&self, found: &Durable) -> Option<Index> {
        let removed = self.unsynced.iter().flat_map(|write| {
            let last = write.install.as_ref().map(|meta| meta.last.index);
            let installed = last.filter(|last| *last <= snapshot_index_of(found));
            installed.into_iter().chain(write.cut_from)
        });
        removed.min()
    }
}

/// The last index that the snapshot covers.
fn snapshot_index_of(durable: &Durable) -> Index {
    let snapshot = durable.snapshot.as_ref();
    snapshot.map_or(Index(0), |meta| meta.last.index)
}

fn contains(log: &[Entry], entry: &Entry) -> bool {
    let position = log.binary_search_by_key(&entry.id.index, |other| other.id.index);
    position.is_ok_and(|position| log[position] == *entry)
}
