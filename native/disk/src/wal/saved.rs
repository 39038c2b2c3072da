//! Reads discarded entries back from the `damaged-N-SEGMENT` copies, for `raftwerk recover`.
//!
//! A member that starts without its snapshot discards its log, and relies on the other voters. If
//! they all did that, only these copies have the entries that follow the snapshot.

use super::inspect::{Ending, LogContent, ReadFile, ReadOnly, inspect_log};
use super::{Files, State, segment_number};
use raftwerk_core::LogId;
use raftwerk_wire::entries;
use raftwerk_wire::ids::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Gives each suspect group in `log` the newest saved entries that continue its snapshot. Copies
/// that cannot be read are skipped, and the group then stays suspect.
pub(crate) fn restore(dir: &ReadOnly, log: &mut LogContent, snapshot: impl Fn(GroupId) -> LogId) {
    if log.groups.values().all(|state| state.suspicion.is_none()) {
        return;
    }
    let names = dir.names().unwrap_or_default();
    let copies = BTreeSet::from_iter(names.iter().filter_map(|name| parse(name)));
    let owner_of = |log: &LogContent| log.owner.map(|owner| (owner.cluster, owner.node));
    for newest in BTreeSet::from_iter(copies.iter().map(|(number, _)| *number)) {
        // An unchanged segment is not saved again, so use its latest copy up to this number.
        let mut files = SavedSegments {
            dir: dir.clone(),
            copies: BTreeMap::new(),
        };
        for (number, segment) in copies.iter().filter(|(number, _)| *number <= newest) {
            files.copies.insert(segment.clone(), *number);
        }
        while !files.copies.is_empty() {
            if let Ok(saved) = inspect_log(&files)
                && owner_of(&saved) == owner_of(log)
            {
                for (group, state) in saved.groups {
                    if let Some(live) = log.groups.get_mut(&group) {
                        adopt_if_newer(live, state, snapshot(group));
                    }
                }
                if !matches!(saved.end, Ending::Corruption { .. }) {
                    break;
                }
            }
            // The oldest segment may be left from an unrelated repair.
            files.copies.pop_first();
        }
    }
}

/// Splits the name of a copy into its number and the segment's name.
fn parse(name: &str) -> Option<(u32, String)> {
    let (number, segment) = name.strip_prefix("damaged-")?.split_once('-')?;
    segment_number(segment)?;
    Some((number.parse().ok()?, segment.to_string()))
}

fn adopt_if_newer(live: &mut State, saved: State, snapshot: LogId) {
    let Some(lost) = live.suspicion else {
        return;
    };
    let rank = |state: &State| {
        let last = state.entries.last().map_or(snapshot, |entry| entry.id);
        (last.term, last.index).max((snapshot.term, snapshot.index))
    };
    let continues_snapshot =
        saved.base == snapshot.index || saved.entries.iter().any(|entry| entry.id == snapshot);
    if saved.replica != live.replica
        || !continues_snapshot
        || rank(&saved) < rank(live)
        || entries::first_corrupt(&saved.entries).is_some()
    {
        return;
    }
    if saved.suspicion.is_none() && lost.to == Some(saved.last_index()) {
        live.suspicion = None;
    }
    live.base = saved.base;
    live.entries = saved.entries;
}

/// Presents copies under the names of their segments.
#[derive(Clone)]
struct SavedSegments {
    dir: ReadOnly,
    /// The number of each segment's copy.
    copies: BTreeMap<String, u32>,
}

impl Files for SavedSegments {
    type File = ReadFile;

    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.copies.keys().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<ReadFile> {
        let number = self.copies.get(name).ok_or(io::ErrorKind::NotFound)?;
        self.dir.open(&format!("damaged-{number}-{name}"))
    }

    fn create(&self, name: &str) -> io::Result<ReadFile> {
        self.dir.create(name)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.dir.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.dir.rename(from, to)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.dir.sync_dir()
    }

    fn free_space(&self) -> Option<u64> {
        None
    }
}
