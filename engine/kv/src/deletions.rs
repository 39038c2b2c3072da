//! A bounded summary of the deletions that compaction has removed from the history.
//!
//! A put leaves its revision in the key, but a deletion leaves no trace. With this summary, a store can
//! prove that an interval has not changed since a compacted revision ([`crate::Watch::resume`]).
//!
//! Guarantees: the summary never misses a deletion. When it is full, it merges the intervals that share the
//! longest prefixes, so it may also report deletions of neighboring keys.

use crate::codec::{DecodeError, Reader, Sink};
use crate::payload::Payload;
use crate::range::Keys;
use crate::store::{HistoryState, Store};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

// These limits determine the replicated state, so changing one needs a new request format.
/// An interval counts toward [`MAX_BYTES`] with the length of its start key, but with at least
/// this.
const MIN_INTERVAL_BYTES: usize = 128;
/// The size limit of the summary. Beyond it, neighboring intervals are merged.
const MAX_BYTES: usize = 4_096 * MIN_INTERVAL_BYTES;
/// One compaction records at most this many deletions individually. It records the rest as a single
/// interval, which bounds the time that it takes.
const MAX_RECORDED_AT_ONCE: usize = 131_072;

/// This bit of an encoded revision holds [`Deletion::is_exact`].
const IS_EXACT: u64 = 1 << 63;

/// A summary of the deletions that compaction has removed from the history. It divides all keys
/// into intervals, and holds the last deletion in each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Deletions {
    /// The intervals by start key. The first starts at the empty key, and each ends where the next
    /// starts.
    intervals: Arc<BTreeMap<Arc<[u8]>, Deletion>>,
    bytes: usize,
}

/// The last compacted deletion in an interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deletion {
    pub revision: u64,
    /// If true, the interval is a single key that was deleted at `revision`. Otherwise `revision`
    /// is an upper bound for deletions in the interval.
    pub is_exact: bool,
}

impl Deletion {
    /// Any key of the interval may have been deleted, but not after `revision`.
    pub fn at_most(revision: u64) -> Deletion {
        let is_exact = false;
        Deletion { revision, is_exact }
    }
}

impl Deletions {
    fn new(intervals: BTreeMap<Arc<[u8]>, Deletion>) -> Deletions {
        Deletions {
            bytes: intervals.keys().map(|start| interval_cost(start)).sum(),
            intervals: Arc::new(intervals),
        }
    }

    /// The intervals that overlap these keys.
    pub fn overlapping(&self, keys: &Keys) -> impl Iterator<Item = (&Arc<[u8]>, &Deletion)> {
        let after = (Excluded(&keys.first()[..]), Unbounded);
        let after = self.intervals.range::<[u8], _>(after);
        std::iter::once(self.interval_containing(keys.first()))
            .chain(after.take_while(|(start, _)| keys.contains(start)))
    }

    /// The start key and the last deletion of the interval that contains `key`.
    fn interval_containing(&self, key: &[u8]) -> (&Arc<[u8]>, &Deletion) {
        let mut before = self.intervals.range::<[u8], _>((Unbounded, Included(key)));
        before
            .next_back()
            .expect("the empty key starts an interval")
    }

    /// Records `deletion` as the last deletion of `keys`, which become one interval of the summary.
    /// Revisions must not decrease from call to call.
    ///
    /// An interval is stored under its start key (a boundary), and ends at the next boundary.
    pub fn record(&mut self, keys: &Keys, deletion: Deletion) {
        let first = &keys.first()[..];
        let end: Option<Arc<[u8]>> = match keys {
            Keys::One(key) => Some(successor(key).into()),
            Keys::Between(_, end) => Some(end[..].into()),
            Keys::From(_) => None,
        };
        // The new interval may end inside an old one. For example, recording `c..e` cuts `a..z`
        // into `a..c`, `c..e` and `e..z`. The last part keeps the old deletion, and needs a
        // boundary at `e`.
        let following = end.map(|end| {
            let (_, previous_deletion) = self.interval_containing(&end);
            (Arc::clone(&end), *previous_deletion)
        });
        let intervals = Arc::make_mut(&mut self.intervals);
        // Remove the boundaries inside the new interval, which supersedes their deletions.
        while let Some((start, _)) = intervals
            .range::<[u8], _>((Excluded(first), Unbounded))
            .next()
            && keys.contains(start)
        {
            let start = Arc::clone(start);
            intervals.remove(&start);
            self.bytes -= interval_cost(&start);
        }
        for (start, deletion) in following.into_iter().chain([(first.into(), deletion)]) {
            let bytes = interval_cost(&start);
            if intervals.insert(start, deletion).is_none() {
                self.bytes += bytes;
            }
        }
        if self.bytes > MAX_BYTES {
            self.coarsen();
        }
    }

    /// Shrinks the summary to half of its size limit by dropping boundaries (start keys), which
    /// merges the intervals on both sides. It prefers to merge similar keys, such as `jobs/1` and
    /// `jobs/2`, so that a watch of `config/` is not affected by their deletions.
    fn coarsen(&mut self) {
        let (starts, deletions): (Vec<&Arc<[u8]>>, Vec<&Deletion>) = self.intervals.iter().unzip();
        // The indexes of the boundaries to keep. Boundary 0 is the empty key, which always stays.
        let mut kept = Vec::from_iter(1..starts.len());
        // Sort by a score, where the lowest is most worth keeping. A boundary scores low if it is
        // short, and if its two neighbors share only a short prefix, as unrelated keys do.
        kept.sort_by_cached_key(|index| {
            let next_start = starts.get(index + 1).map_or(&[][..], |start| &start[..]);
            let byte_pairs = starts[index - 1].iter().zip(next_start);
            let shared_prefix_len = byte_pairs
                .take_while(|(below, above)| below == above)
                .count();
            shared_prefix_len + interval_cost(starts[*index])
        });
        // Keep as many as fit in half of the size limit.
        let mut kept_bytes = 0;
        kept.retain(|index| {
            kept_bytes += interval_cost(starts[*index]);
            kept_bytes <= MAX_BYTES / 2
        });
        // Add the first boundary, and an index that stands for the end of the last interval.
        kept.extend([0, starts.len()]);
        kept.sort_unstable();
        // The old intervals between two kept boundaries are merged. A merged interval no longer
        // tells which key was deleted when, so it gets the latest of their revisions as an upper
        // bound.
        let merged = kept.array_windows().map(|&[first, end]| {
            let deletion = match &deletions[first..end] {
                [only] => **only,
                several => {
                    let revisions = several.iter().map(|deletion| deletion.revision);
                    Deletion::at_most(revisions.fold(0, u64::max))
                }
            };
            (Arc::clone(starts[first]), deletion)
        });
        *self = Deletions::new(merged.collect());
    }

    pub fn write(&self, out: &mut impl Sink) {
        out.number(self.intervals.len() as u64);
        for (start, deletion) in self.intervals.iter() {
            out.string(start);
            out.number(deletion.revision | if deletion.is_exact { IS_EXACT } else { 0 });
        }
    }

    pub fn read(from: &mut Reader) -> Result<Deletions, DecodeError> {
        let invalid = DecodeError::Inconsistent("summary of deletions");
        let mut intervals = BTreeMap::<Arc<[u8]>, Deletion>::new();
        for _ in 0..from.number()? {
            let start: Arc<[u8]> = from.string()?.into();
            let last = intervals.keys().next_back();
            // The first interval must start at the empty key, and the others must ascend.
            let is_in_order = last.map_or(start.is_empty(), |last| *last < start);
            if !is_in_order {
                return Err(invalid);
            }
            let number = from.number()?;
            let revision = number & !IS_EXACT;
            let is_exact = number & IS_EXACT != 0;
            intervals.insert(start, Deletion { revision, is_exact });
        }
        let summary = Deletions::new(intervals);
        if summary.intervals.is_empty() || summary.bytes > MAX_BYTES {
            return Err(invalid);
        }
        Ok(summary)
    }
}

/// The bytes that an interval with this start key counts toward [`MAX_BYTES`].
fn interval_cost(start: &[u8]) -> usize {
    start.len().max(MIN_INTERVAL_BYTES)
}

/// The smallest key above `key`.
fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Store {
    /// Adds the deletions up to revision `until` to the summary, before a compaction discards them.
    /// The summary lets a watch prove that none of its keys was deleted in the compacted revisions.
    pub(crate) fn summarize_deletions(&mut self, until: u64) {
        // The summary came with request format 7, and older snapshots cannot hold it. `lease_log`
        // came with the same format, so its presence tells whether this store keeps a summary.
        let (HistoryState::Mvcc(versions), Some(imports), Some(_)) =
            (&self.history, &mut self.imports, &self.lease_log)
        else {
            return;
        };
        // The revisions to add are those after `summarized_until`, up to `until`. An existing
        // summary already covers everything up to the last compaction.
        let mut summarized_until = versions.oldest_revision();
        // `until` may be below the last compaction, if the caller is about to reject an outdated
        // compaction. A summary that is created now must still include the last compaction's
        // revision.
        let until = until.max(summarized_until);
        let summary = imports.deletions.get_or_insert_with(|| {
            // There is no summary yet. If the last compaction was at revision N, the history still
            // has the changes of N, but any key may have been deleted up to N - 1.
            summarized_until = summarized_until.saturating_sub(1);
            // An interval from the empty key on covers all keys.
            let empty_key = Arc::default();
            let unknown = Deletion::at_most(summarized_until);
            Deletions::new(BTreeMap::from([(empty_key, unknown)]))
        });
        let discarded = versions
            .after(summarized_until)
            .take_while(|revision| revision.number <= until);
        let mut deleted = discarded.flat_map(|revision| {
            let deleted = revision.changes.iter().filter(|change| change.is_delete());
            deleted.map(|change| (&change.key, revision.number))
        });
        for (key, revision) in deleted.by_ref().take(MAX_RECORDED_AT_ONCE) {
            let is_exact = true;
            summary.record(&Keys::One(key.clone()), Deletion { revision, is_exact });
        }
        // Recording each key of a mass deletion would take too long. Record the remaining keys as
        // one interval from the lowest to the highest, with the revision of the last deletion.
        let rest = deleted.map(|(key, revision)| (key, key, revision));
        let rest = rest.reduce(|(min_key, max_key, _), (key, _, revision)| {
            (min_key.min(key), max_key.max(key), revision)
        });
        if let Some((min_key, max_key, revision)) = rest {
            let keys = Keys::Between(min_key.clone(), Payload::from(successor(max_key)));
            summary.record(&keys, Deletion::at_most(revision));
        }
    }
}
