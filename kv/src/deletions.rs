//! A bounded summary of the deletions that compaction has removed from the history.
//!
//! A put leaves its revision in the key, but a deletion leaves no trace. With this summary, a store can
//! prove that an interval has not changed since a compacted revision ([`crate::Watch::resume`]).
//!
//! Guarantees: the summary never misses a deletion. When it is full, it merges the intervals that share the
//! longest prefixes, so it may also report deletions of neighboring keys.

use crate::codec::{DecodeError, Reader, Sink};
use crate::range::Keys;
use crate::store::{Past, Store};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

// These limits determine the replicated state, so changing one needs a new request format.
const MAX_INTERVALS: usize = 4_096;
/// A longer key stands for all keys that share this many bytes with it.
const MAX_BOUND_BYTES: usize = 128;
/// An entry that discards more deletions counts as deleting every key, which bounds its work.
const MAX_RECORDED_AT_ONCE: usize = 131_072;

/// Maps the start of each interval to a revision at or above its last compacted deletion. The first interval
/// starts at the empty key, and each ends where the next starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Deletions(Arc<BTreeMap<Arc<[u8]>, u64>>);

impl Deletions {
    /// Any key may have been deleted up to this revision.
    fn unknown_until(revision: u64) -> Deletions {
        Deletions(Arc::new(BTreeMap::from([(Arc::default(), revision)])))
    }

    /// None of these keys was deleted between the returned revision and the compaction revision.
    pub fn latest(&self, keys: &Keys) -> u64 {
        let inside = self.starts_inside(keys).map(|(_, revision)| *revision);
        inside.fold(self.at(keys.first()), u64::max)
    }

    fn at(&self, key: &[u8]) -> u64 {
        let mut before = self.0.range::<[u8], _>((Unbounded, Included(key)));
        *before
            .next_back()
            .expect("the empty key starts an interval")
            .1
    }

    fn starts_inside(&self, keys: &Keys) -> impl Iterator<Item = (&Arc<[u8]>, &u64)> {
        let after = self
            .0
            .range::<[u8], _>((Excluded(&keys.first()[..]), Unbounded));
        after.take_while(|(start, _)| keys.contains(start))
    }

    /// Records a deletion. Revisions must not decrease.
    pub fn record(&mut self, keys: &Keys, revision: u64) {
        let first = &keys.first()[..keys.first().len().min(MAX_BOUND_BYTES)];
        let end = rounded_end(keys);
        let rest = end.as_ref().map(|end| (Arc::clone(end), self.at(end)));
        let intervals = Arc::make_mut(&mut self.0);
        while let Some((start, _)) = intervals
            .range::<[u8], _>((Excluded(first), Unbounded))
            .next()
            && end.as_ref().is_none_or(|end| start < end)
        {
            let start = Arc::clone(start);
            intervals.remove(&start);
        }
        intervals.extend(rest);
        intervals.insert(first.into(), revision);
        if intervals.len() > MAX_INTERVALS {
            self.coarsen();
        }
    }

    /// Removes half of the boundaries: those whose neighbors share the longest prefixes.
    fn coarsen(&mut self) {
        let all = Vec::from_iter(self.0.iter());
        let mut inner = Vec::from_iter(1..all.len() - 1);
        inner.sort_by_cached_key(|at| {
            let pairs = all[at - 1].0.iter().zip(all[at + 1].0.iter());
            pairs.take_while(|(below, above)| below == above).count()
        });
        inner.truncate(MAX_INTERVALS / 2);
        inner.extend([0, all.len() - 1, all.len()]);
        inner.sort_unstable();
        let merged = inner.windows(2).map(|kept| {
            let revisions = all[kept[0]..kept[1]].iter().map(|(_, revision)| **revision);
            (Arc::clone(all[kept[0]].0), revisions.fold(0, u64::max))
        });
        self.0 = Arc::new(merged.collect());
    }

    pub fn write(&self, out: &mut impl Sink) {
        out.number(self.0.len() as u64);
        for (start, revision) in self.0.iter() {
            out.string(start);
            out.number(*revision);
        }
    }

    pub fn read(from: &mut Reader) -> Result<Deletions, DecodeError> {
        let invalid = DecodeError::Inconsistent("summary of deletions");
        let (count, mut intervals) = (from.number()?, BTreeMap::<Arc<[u8]>, u64>::new());
        if !(1..=MAX_INTERVALS as u64).contains(&count) {
            return Err(invalid);
        }
        for _ in 0..count {
            let start: Arc<[u8]> = from.string()?.into();
            let last = intervals.keys().next_back();
            if start.len() > MAX_BOUND_BYTES || !last.map_or(start.is_empty(), |last| *last < start)
            {
                return Err(invalid);
            }
            intervals.insert(start, from.number()?);
        }
        Ok(Deletions(Arc::new(intervals)))
    }
}

/// The exclusive end of an interval, rounded up to [`MAX_BOUND_BYTES`]. `None` is unbounded.
fn rounded_end(keys: &Keys) -> Option<Arc<[u8]>> {
    match keys {
        Keys::From(_) => None,
        Keys::One(key) if key.len() < MAX_BOUND_BYTES => Some([&key[..], &[0]].concat().into()),
        Keys::Between(_, end) if end.len() <= MAX_BOUND_BYTES => Some(end[..].into()),
        Keys::One(end) | Keys::Between(_, end) => {
            rounded_end(&Keys::prefix(&end[..MAX_BOUND_BYTES]))
        }
    }
}

impl Store {
    /// Updates the summary before the history is discarded up to a revision. Stores below request format 7
    /// have none, because their snapshots cannot hold it.
    pub(crate) fn summarize_deletions(&mut self, until: u64) {
        let (Past::Versions(versions), Some(imports), Some(_)) =
            (&self.past, &mut self.imports, &self.lease_log)
        else {
            return;
        };
        let compacted = versions.compacted();
        let summary = imports
            .deletions
            .get_or_insert_with(|| Deletions::unknown_until(compacted));
        let discarded = versions
            .after(compacted)
            .take_while(|it| it.number <= until);
        let mut deleted = discarded.flat_map(|revision| {
            let deleted = revision
                .changes
                .iter()
                .filter(|change| change.difference < 0);
            deleted.map(|change| (Keys::One(change.key.clone()), revision.number))
        });
        for (key, revision) in deleted.by_ref().take(MAX_RECORDED_AT_ONCE) {
            summary.record(&key, revision);
        }
        if deleted.next().is_some() {
            *summary = Deletions::unknown_until(until);
        }
    }
}
