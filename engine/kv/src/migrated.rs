//! The intervals that key migrations have moved into or out of a store.
//!
//! Keys leave and enter a store without events, so their history ends there. Each migration therefore acts
//! like a compaction of its intervals alone. Here `m..t` is sealed at revision 5, and the store skips to 7:
//!
//! ```text
//! revision     2    3    4    5    6    7    8
//! key a       put       put                 put     readable from revision 1
//! key m1           ---       ---        |           readable from revision 7; its changes are removed
//! ```
//!
//! A read or watch fails as compacted only if it overlaps such an interval and starts before the migration.
//! An interval is remembered beyond the next compaction, so that [`crate::Watch::resume`] cannot pass it.

use crate::codec::{DecodeError, Reader, Sink};
use crate::deletions::Deletion;
use crate::entry::{read_keys, write_keys};
use crate::limits::MAX_MIGRATED_INTERVALS;
use crate::range::Keys;
use crate::store::{HistoryState, Store};
use std::sync::Arc;

/// The key intervals that migrations have moved into or out of this store. A migration makes the
/// store skip to a later revision, and discards the earlier history of the moved keys only. Stores
/// track these intervals from request format 8 on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Migrated {
    /// The revision of the last restore or migration that `intervals` does not list, or 0. It may
    /// have affected any key.
    pub last_untracked_skip: u64,
    /// The intervals that migrated after that revision, oldest first, each with the revision to
    /// which the store skipped.
    intervals: Arc<Vec<(u64, Keys)>>,
}

impl Migrated {
    pub fn new(last_untracked_skip: u64) -> Migrated {
        Migrated {
            last_untracked_skip,
            intervals: Arc::default(),
        }
    }

    /// The revision of the last migration of any key; 0 if there was none.
    pub fn newest(&self) -> u64 {
        self.intervals.last().map_or(0, |(revision, _)| *revision)
    }

    /// The revision of the last migration whose interval `matches`, but at least `floor`.
    fn last_matching(&self, floor: u64, matches: impl Fn(&Keys) -> bool) -> u64 {
        let intervals = self.intervals.iter().rev();
        intervals
            .take_while(|(revision, _)| *revision > floor)
            .find(|(_, keys)| matches(keys))
            .map_or(floor, |(revision, _)| *revision)
    }

    pub fn write(&self, out: &mut impl Sink) {
        out.number(self.last_untracked_skip);
        out.number(self.intervals.len() as u64);
        for (revision, keys) in self.intervals.iter() {
            out.number(*revision);
            write_keys(out, keys);
        }
    }

    pub fn read(from: &mut Reader) -> Result<Migrated, DecodeError> {
        let last_untracked_skip = from.number()?;
        let mut intervals = Vec::new();
        for _ in 0..from.number()? {
            intervals.push((from.number()?, read_keys(from)?));
        }
        if intervals.len() > MAX_MIGRATED_INTERVALS
            || !intervals.is_sorted_by_key(|(revision, _)| *revision)
        {
            return Err(DecodeError::Inconsistent("migrated intervals"));
        }
        let intervals = Arc::new(intervals);
        Ok(Migrated {
            last_untracked_skip,
            intervals,
        })
    }
}

impl Store {
    /// Whether a migration discards the history of only the keys that it moves. That is so from the
    /// first request of format 8 on.
    pub(crate) fn tracks_migrated_intervals(&self) -> bool {
        self.migrated.is_some()
    }

    /// The revision at which any of these keys last migrated into or out of this store, but at
    /// least `floor`. The history of migrated keys starts at that revision.
    pub(crate) fn last_migration_of(&self, keys: &Keys, floor: u64) -> u64 {
        self.migrated.as_ref().map_or(floor, |migrated| {
            migrated.last_matching(floor, |moved| moved.overlap(keys).is_some())
        })
    }

    /// Like [`Store::last_migration_of`], for one key.
    pub(crate) fn last_migration_of_key(&self, key: &[u8], floor: u64) -> u64 {
        self.migrated.as_ref().map_or(floor, |migrated| {
            migrated.last_matching(floor, |moved| moved.contains(key))
        })
    }

    /// Whether any of these keys migrated into or out of this store after `revision`.
    pub(crate) fn has_migrated_after(&self, keys: &Keys, revision: u64) -> bool {
        self.last_migration_of(keys, revision) > revision
    }

    /// Like [`Store::has_migrated_after`], for one key.
    pub(crate) fn has_key_migrated_after(&self, key: &[u8], revision: u64) -> bool {
        self.last_migration_of_key(key, revision) > revision
    }

    /// The last revision at which any key may have been replaced without an event, or 0. That
    /// happens in a restore, and in a migration whose intervals the store has not recorded.
    pub fn last_untracked_skip(&self) -> u64 {
        let migrated = self.migrated.as_ref();
        migrated.map_or(self.origin(), |migrated| migrated.last_untracked_skip)
    }

    /// Skips to at least `revision` because the keys in `moved` have migrated, and discards their
    /// history. Unlike with [`Store::skip_to`], all other keys keep their history.
    pub(crate) fn skip_and_discard_history_of(&mut self, moved: &[Keys], revision: u64) {
        self.skip_revisions(revision);
        let (HistoryState::Mvcc(versions), Some(migrated)) =
            (&mut self.history, &mut self.migrated)
        else {
            unreachable!("a store of request format 8 keeps versions");
        };
        versions.remove_keys(|key| moved.iter().any(|keys| keys.contains(key)));
        // Each version stores its position, the index of its put within its revision. The removal
        // has made those indexes wrong, and a replica that loads a snapshot would compute others.
        // All replicas therefore forget the positions up to this revision.
        versions.positions_after = self.revision;
        let intervals = Arc::make_mut(&mut migrated.intervals);
        for keys in moved {
            // Forget the earlier intervals that `keys` covers completely.
            intervals.retain(|(_, earlier)| !earlier.without(keys).is_empty());
            intervals.push((self.revision, keys.clone()));
        }
        // If there are too many intervals now, forget the oldest ones.
        let excess = intervals
            .len()
            .saturating_sub(self.capacities.migrated_intervals);
        for (revision, keys) in Vec::from_iter(intervals.drain(..excess)) {
            self.compact_past_migration(revision, &keys);
        }
    }

    /// Makes it safe to forget that `keys` migrated at `revision`, by compacting the history of all
    /// keys up to that revision.
    fn compact_past_migration(&mut self, revision: u64, keys: &Keys) {
        // This fails only if the store is already compacted that far.
        let _ = self.compact(revision);
        // A watch may resume from a compacted revision if the summary of deletions shows none for
        // its keys. Record the migrated keys as deleted, so that their watches cannot resume.
        let deletion = Deletion::at_most(self.oldest_revision());
        if let Some(summary) = self
            .imports
            .as_mut()
            .and_then(|imports| imports.deletions.as_mut())
        {
            summary.record(keys, deletion);
        }
        // The store no longer lists this migration's interval, so it must assume from now on that
        // any key may have been replaced at that revision.
        if let Some(migrated) = &mut self.migrated {
            migrated.last_untracked_skip = migrated.last_untracked_skip.max(revision);
        }
    }
}
