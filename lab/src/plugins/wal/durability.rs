//! Checks that a restart finds every synced write, and beyond that only writes that were pending.

use raftwerk_core::{Condition, Durable, Entry, Index, Write};
use raftwerk_sim::World;

/// The disk of one group at the moment of a crash.
#[derive(Debug)]
pub struct Expected {
    synced: Durable,
    unsynced: Vec<Write>,
}

impl Expected {
    pub fn of(world: &World, node: u64) -> Expected {
        Expected {
            synced: world.synced(node),
            unsynced: world.unsynced(node).cloned().collect(),
        }
    }

    /// Checks the state that was loaded from the files.
    pub fn check(&self, found: &Durable) -> Result<(), String> {
        let Expected { synced, unsynced } = self;
        let mut later = unsynced.iter().filter_map(|write| write.hard_state);
        let (is, was) = (found.hard_state, synced.hard_state);
        if is != was && !later.any(|later| later == is) {
            return Err(format!("with {is:?}, but had synced {was:?}"));
        }
        if let Condition::Suspect(suspicion) = found.condition {
            return Err(format!(
                "with {suspicion:?}, although nothing was corrupted"
            ));
        }
        let (is, was) = (covered(found), covered(synced));
        if is < was {
            return Err(format!(
                "with a snapshot up to {is}, but had one up to {was}"
            ));
        }
        let may_be_gone = self.first_removed(found).unwrap_or(Index(u64::MAX));
        let needed = |entry: &&Entry| is < entry.id.index && entry.id.index < may_be_gone;
        let mut kept = synced.entries.iter().filter(needed);
        if let Some(lost) = kept.find(|entry| !has(&found.entries, entry)) {
            return Err(format!("without the synced entry {}", lost.id));
        }
        let is_known = |entry: &Entry| {
            let mut appended = unsynced.iter().flat_map(|write| write.append.iter());
            has(&synced.entries, entry) || appended.any(|one| one == entry)
        };
        let mut entries = found.entries.iter();
        match entries.find(|entry| entry.id.index > is && !is_known(entry)) {
            Some(entry) => Err(format!(
                "with the entry {}, which it did not have",
                entry.id
            )),
            None => Ok(()),
        }
    }

    /// The first entry that an unsynced write may have removed. An install counts only if its
    /// snapshot is there (pitfall S3).
    fn first_removed(&self, found: &Durable) -> Option<Index> {
        let removed = self.unsynced.iter().flat_map(|write| {
            let last = write.install.as_ref().map(|meta| meta.last.index);
            let installed = last.filter(|last| *last <= covered(found));
            installed.into_iter().chain(write.cut_from)
        });
        removed.min()
    }
}

/// The last entry inside the snapshot.
fn covered(durable: &Durable) -> Index {
    let snapshot = durable.snapshot.as_ref();
    snapshot.map_or(Index(0), |meta| meta.last.index)
}

fn has(log: &[Entry], entry: &Entry) -> bool {
    let place = log.binary_search_by_key(&entry.id.index, |one| one.id.index);
    place.is_ok_and(|place| log[place] == *entry)
}
