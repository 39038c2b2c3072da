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

/// The migrated intervals, which are tracked from request format 8 on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Migrated {
    /// Before this revision, any key may have been restored or migrated.
    pub since: u64,
    /// The later migrations, oldest first, each with the revision to which it skipped.
    intervals: Arc<Vec<(u64, Keys)>>,
}

impl Migrated {
    pub fn new(since: u64) -> Migrated {
        Migrated {
            since,
            intervals: Arc::default(),
        }
    }

    /// The revision of the last migration of any key; 0 if there was none.
    pub fn newest(&self) -> u64 {
        self.intervals.last().map_or(0, |(revision, _)| *revision)
    }

    /// The last migration after a revision whose interval matches. Returns `after` if there is none.
    fn last(&self, after: u64, matches: impl Fn(&Keys) -> bool) -> u64 {
        let intervals = self.intervals.iter().rev();
        intervals
            .take_while(|(revision, _)| *revision > after)
            .find(|(_, keys)| matches(keys))
            .map_or(after, |(revision, _)| *revision)
    }

    pub fn write(&self, out: &mut impl Sink) {
        out.number(self.since);
        out.number(self.intervals.len() as u64);
        for (revision, keys) in self.intervals.iter() {
            out.number(*revision);
            write_keys(out, keys);
        }
    }

    pub fn read(from: &mut Reader) -> Result<Migrated, DecodeError> {
        let since = from.number()?;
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
        Ok(Migrated { since, intervals })
    }
}

impl Store {
    /// The later of `revision` and the last migration of any of these keys.
    pub(crate) fn last_migration_of(&self, keys: &Keys, revision: u64) -> u64 {
        self.migrated.as_ref().map_or(revision, |migrated| {
            migrated.last(revision, |moved| moved.overlap(keys).is_some())
        })
    }

    /// Like [`Store::last_migration_of`], for one key.
    pub(crate) fn last_migration_of_key(&self, key: &[u8], revision: u64) -> u64 {
        self.migrated.as_ref().map_or(revision, |migrated| {
            migrated.last(revision, |moved| moved.contains(key))
        })
    }

    /// The revision before which the history of any key may belong to another store.
    pub(crate) fn history_origin(&self) -> u64 {
        let migrated = self.migrated.as_ref();
        migrated.map_or(self.origin(), |migrated| migrated.since)
    }

    /// Like [`Store::skip_to`], but discards only the history of these intervals.
    pub(crate) fn skip_migrated(&mut self, parts: &[Keys], revision: u64) {
        self.advance_origin(revision);
        let (HistoryState::Mvcc(versions), Some(migrated)) =
            (&mut self.history, &mut self.migrated)
        else {
            unreachable!("a store of request format 8 keeps versions");
        };
        versions.remove_keys(|key| parts.iter().any(|part| part.contains(key)));
        versions.positions_after = self.revision;
        let intervals = Arc::make_mut(&mut migrated.intervals);
        for part in parts {
            // Drop earlier intervals that `part` covers completely.
            intervals.retain(|(_, earlier)| !earlier.without(part).is_empty());
            intervals.push((self.revision, part.clone()));
        }
        let excess = intervals.len().saturating_sub(MAX_MIGRATED_INTERVALS);
        for (revision, keys) in Vec::from_iter(intervals.drain(..excess)) {
            self.forget_migration(revision, &keys);
        }
    }

    /// Compacts all keys up to the revision of an old migration, so that its interval need not be
    /// remembered.
    fn forget_migration(&mut self, revision: u64, keys: &Keys) {
        // An error means that it is compacted already.
        let _ = self.compact(revision);
        // Record the interval as deleted, so that no watch of those keys resumes across the
        // migration.
        let deletion = Deletion::at_most(self.oldest_revision());
        if let Some(summary) = self
            .imports
            .as_mut()
            .and_then(|imports| imports.deletions.as_mut())
        {
            summary.record(keys, deletion);
        }
        if let Some(migrated) = &mut self.migrated {
            migrated.since = migrated.since.max(revision);
        }
    }
}
