//! Stores log entries in *runs*: shared slices, one per batch.
//!
//! A run is one received AppendEntries, or the proposals of one drain. The log, the write and the
//! outgoing messages all share it, so entries are not copied. Run boundaries do not affect equality
//! or hashing.

use crate::types::{Entries, Entry, Index};
use std::hash::{Hash, Hasher};
use std::slice;

/// Contiguous entries.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs {
    /// Oldest first; each follows the one before.
    sealed: Vec<Run>,
    /// Newer entries that were pushed individually, and are not shared yet.
    open: Vec<Entry>,
}

/// A non-empty shared slice of entries.
#[derive(Clone, Debug)]
struct Run {
    /// The first and last index, cached so that a search does not touch the entries.
    first: Index,
    last: Index,
    /// The sum of `Entry::size`.
    bytes: u64,
    entries: Entries,
}

impl Run {
    /// `None` without entries.
    #[inline(always)]
    fn new(entries: Entries) -> Option<Run> {
        let first = entries.first()?.id.index;
        let last = entries.last()?.id.index;
        let bytes = entries.iter().map(Entry::size).sum();
        Some(Run {
            first,
            last,
            bytes,
            entries,
        })
    }
}

/// A double-ended iterator over a range of entries.
#[derive(Clone, Debug, Default)]
pub(super) struct Range<'a> {
    /// The remaining entries of the first run.
    first: slice::Iter<'a, Entry>,
    /// Whole runs.
    between: slice::Iter<'a, Run>,
    /// The remaining entries of the last run.
    last: slice::Iter<'a, Entry>,
}

impl<'a> Iterator for Range<'a> {
    type Item = &'a Entry;

    #[inline]
    fn next(&mut self) -> Option<&'a Entry> {
        loop {
            if let Some(entry) = self.first.next() {
                return Some(entry);
            }
            match self.between.next() {
                Some(run) => self.first = run.entries.iter(),
                None => return self.last.next(),
            }
        }
    }
}

impl DoubleEndedIterator for Range<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.last.next_back() {
                return Some(entry);
            }
            match self.between.next_back() {
                Some(run) => self.last = run.entries.iter(),
                None => return self.first.next_back(),
            }
        }
    }
}

/// The subslice of `entries` with indexes in `from..=to`.
fn slice_between(entries: &[Entry], from: Index, to: Index) -> &[Entry] {
    let Some(first) = entries.first() else {
        return &[];
    };
    let offset = |index: u64| {
        index
            .saturating_sub(first.id.index.0)
            .min(entries.len() as u64)
    };
    let start = offset(from.0);
    let end = offset(to.0.saturating_add(1));
    &entries[start as usize..end.max(start) as usize]
}

impl Runs {
    /// How many runs (shared slices of entries) end before `index`. This is also the position of
    /// the run that contains `index`, if any does.
    #[cold]
    fn runs_before(&self, index: Index) -> usize {
        // The index is usually in one of the newest runs, so try those before a binary search.
        const RECENT_RUNS: usize = 4;
        let runs = self.sealed.len();
        for at in (runs.saturating_sub(RECENT_RUNS)..runs).rev() {
            let run = &self.sealed[at];
            if run.first <= index {
                return if run.last < index { at + 1 } else { at };
            }
        }
        self.sealed.partition_point(|run| run.last < index)
    }

    /// The run that holds exactly these entries, if there is one.
    #[inline]
    fn run_with_bounds(&self, from: Index, to: Index) -> Option<&Run> {
        // Usually it is the newest.
        let is_match = |run: &&Run| run.first == from && run.last == to;
        let newest = self.sealed.last().filter(is_match);
        newest.or_else(|| self.sealed.get(self.runs_before(from)).filter(is_match))
    }

    /// The entry at an index.
    pub fn get(&self, index: Index) -> Option<&Entry> {
        let entries = match self.sealed.get(self.runs_before(index)) {
            Some(run) => &run.entries[..],
            // The newest entries are not part of a run yet.
            None => &self.open[..],
        };
        slice_between(entries, index, index).first()
    }

    /// The stored entries with indexes in `from..=to`.
    #[inline]
    pub fn range(&self, from: Index, to: Index) -> Range<'_> {
        if let Some(run) = self.run_with_bounds(from, to) {
            return Range {
                first: run.entries.iter(),
                ..Range::default()
            };
        }
        self.range_across(from, to)
    }

    /// A range that is not exactly one run.
    #[cold]
    fn range_across(&self, from: Index, to: Index) -> Range<'_> {
        let start = self.runs_before(from);
        // A range of one entry needs no second search.
        let end = if to == from {
            start
        } else {
            self.runs_before(to)
        };
        // A position after the last sealed run stands for `open`, the entries not yet in a run.
        let slice_of_run = |at: usize| match self.sealed.get(at) {
            Some(run) => slice_between(&run.entries, from, to),
            None => slice_between(&self.open, from, to),
        };
        // The range consists of a part of run `start`, the whole runs in between, and a part of run
        // `end`. If both ends are in the same run, only the first part has entries.
        let last = if start < end { slice_of_run(end) } else { &[] };
        Range {
            first: slice_of_run(start).iter(),
            between: self.sealed[(start + 1).min(end)..end].iter(),
            last: last.iter(),
        }
    }

    /// The entries `from..=to` as a shared slice. They are copied unless they are exactly one run.
    #[inline(always)]
    pub fn share(&mut self, from: Index, to: Index) -> Entries {
        self.seal();
        match self.run_with_bounds(from, to) {
            Some(run) => run.entries.clone(),
            None => self.range(from, to).cloned().collect(),
        }
    }

    /// The entries from `from` on that fit in `limit` bytes, as one run, and their size; at least
    /// one entry if there is any.
    pub fn batch(&mut self, from: Index, limit: u64) -> (Entries, u64) {
        self.seal();
        // Fast path: the batch is exactly the newest run.
        match self.sealed.last() {
            Some(run) if run.first == from && run.bytes <= limit => {
                return (run.entries.clone(), run.bytes);
            }
            _ => {}
        }
        let mut to = from.prev();
        let mut bytes = 0;
        for entry in self.range(from, Index::LAST) {
            if bytes > 0 && bytes + entry.size() > limit {
                break;
            }
            bytes += entry.size();
            to = entry.id.index;
        }
        (self.share(from, to), bytes)
    }

    /// Size of the entries `from..=to`.
    #[inline]
    pub fn size(&self, from: Index, to: Index) -> u64 {
        match self.run_with_bounds(from, to) {
            Some(run) => run.bytes,
            None => self.range(from, to).map(Entry::size).sum(),
        }
    }

    /// Moves the individually pushed entries (`open`) into a new run, an immutable slice that can
    /// be shared without copying.
    pub fn seal(&mut self) {
        if !self.open.is_empty() {
            self.seal_open();
        }
    }

    #[inline(never)]
    fn seal_open(&mut self) {
        let entries = match self.open.len() {
            // A single command, which needs no loop.
            1 => self.open.pop().map(|only| Entries::from([only])),
            _ => Some(self.open.drain(..).collect()),
        };
        self.add(entries.and_then(Run::new));
    }

    /// Appends a run. `Run::new` returns `None` for an empty slice, which is not stored.
    #[inline]
    fn add(&mut self, run: Option<Run>) {
        if let Some(run) = run {
            self.sealed.push(run);
        }
    }

    /// Adds an entry at the end.
    pub fn push(&mut self, entry: Entry) {
        self.open.push(entry);
    }

    /// Adds a run at the end.
    pub fn append(&mut self, entries: Entries) {
        self.seal();
        self.add(Run::new(entries));
    }

    /// Removes an index and all after it.
    pub fn cut(&mut self, at: Index) {
        self.seal();
        let run_index = self.runs_before(at);
        // The run that contains `at` is replaced by a copy of its entries before `at`.
        let kept = self.sealed.get(run_index);
        let kept = kept.map(|run| slice_between(&run.entries, Index(0), at.prev()).into());
        self.sealed.truncate(run_index);
        self.add(kept.and_then(Run::new));
    }

    /// Removes everything up to an index.
    pub fn trim(&mut self, to: Index) {
        self.seal();
        let run_index = self.runs_before(to.next());
        self.sealed.drain(..run_index);
        // If `to` is inside the first remaining run, replace that run by a copy of its later
        // entries.
        let kept = self.sealed.first();
        let kept = kept.map(|run| slice_between(&run.entries, to.next(), Index::LAST).into());
        if let (Some(run), Some(kept)) = (self.sealed.first_mut(), kept.and_then(Run::new))
            && run.first < kept.first
        {
            *run = kept;
        }
    }

    fn all(&self) -> impl Iterator<Item = &Entry> {
        let sealed = self.sealed.iter().flat_map(|run| run.entries.iter());
        sealed.chain(&self.open)
    }
}

impl PartialEq for Runs {
    fn eq(&self, other: &Runs) -> bool {
        self.all().eq(other.all())
    }
}

impl Eq for Runs {}

impl Hash for Runs {
    fn hash<H: Hasher>(&self, to: &mut H) {
        to.write_usize(self.all().count());
        self.all().for_each(|entry| entry.hash(to));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{EntryBody, LogId};
    use proptest::prelude::*;

    fn noop(index: u64) -> Entry {
        Entry {
            id: LogId::new(1, index),
            body: EntryBody::Noop,
        }
    }

    fn hash(runs: &Runs) -> u64 {
        let mut hasher = crate::StableHasher::new();
        runs.hash(&mut hasher);
        hasher.finish()
    }

    /// A run is a shared slice of entries. Requesting exactly one run returns the same allocation,
    /// and any other range is copied.
    #[test]
    fn whole_runs_are_shared_and_partial_runs_copied() {
        let mut runs = Runs::default();
        let first: Entries = (1..=3).map(noop).collect();
        runs.append(first.clone());
        (4..=5).for_each(|index| runs.push(noop(index)));
        assert!(Entries::ptr_eq(&first, &runs.share(Index(1), Index(3))));
        let second = runs.share(Index(4), Index(5));
        assert!(Entries::ptr_eq(&second, &runs.share(Index(4), Index(5))));
        let both = runs.share(Index(2), Index(4));
        assert_eq!(both[..], [noop(2), noop(3), noop(4)]);
        let original = runs.clone();
        runs.cut(Index(5));
        assert_eq!(runs.share(Index(4), Index(5))[..], [noop(4)]);
        assert!(runs != original && hash(&runs) != hash(&original));
    }

    // The operations of `behaves_like_a_vector`.
    const PUSH: u8 = 0;
    const APPEND: u8 = 1;
    const TRUNCATE: u8 = 2;
    const COMPACT: u8 = 3;
    const SHARE: u8 = 4;

    proptest! {
        /// Compares `Runs` with a plain vector under random steps. Each step is an operation and a
        /// number of entries.
        #[test]
        fn behaves_like_a_vector(steps in proptest::collection::vec((0..5u8, 1..6u64), 0..40)) {
            let mut runs = Runs::default();
            let mut model = Vec::new();
            // The last compacted index. `model[0]` is the entry after it.
            let mut base = 0;
            for (step, count) in steps {
                let last = base + model.len() as u64;
                let length = model.len() as u64;
                match step {
                    PUSH => {
                        runs.push(noop(last + 1));
                        model.push(noop(last + 1));
                    }
                    APPEND => {
                        let run: Entries = (last + 1..=last + count).map(noop).collect();
                        runs.append(run.clone());
                        model.extend_from_slice(&run);
                    }
                    TRUNCATE if length > 0 => {
                        let at = last - (count - 1).min(length - 1);
                        runs.cut(Index(at));
                        model.truncate((at - base - 1) as usize);
                    }
                    COMPACT if length > 0 => {
                        let to = base + count.min(length);
                        runs.trim(Index(to));
                        model.drain(..(to - base) as usize);
                        base = to;
                    }
                    SHARE if length > 0 => {
                        let from = base + count.min(length);
                        let shared = runs.share(Index(from), Index(last));
                        prop_assert_eq!(&shared[..], &model[(from - base - 1) as usize..]);
                    }
                    _ => {}
                }
                prop_assert!(runs.all().eq(&model));
                // Run boundaries must affect neither equality nor the hash.
                let unsealed = Runs { sealed: Vec::new(), open: model.clone() };
                prop_assert_eq!(hash(&runs), hash(&unsealed));
                prop_assert_eq!(&runs, &unsealed);
                // `model` is a plain vector of the entries after index `base`. Check every index,
                // and also one beyond each end.
                for index in base..=base + model.len() as u64 + 1 {
                    let expected = index.checked_sub(base + 1).and_then(|at| model.get(at as usize));
                    prop_assert_eq!(runs.get(Index(index)), expected);

                    // The entries up to `index`, read forward.
                    let from = Index(base + 1);
                    let to = Index(index);
                    let count = (index - base).min(model.len() as u64) as usize;
                    prop_assert!(runs.range(from, to).eq(&model[..count]));

                    // The entries from `index` on, read backward.
                    let tail = runs.range(to, Index(u64::MAX)).rev();
                    let skipped = index.saturating_sub(base + 1).min(model.len() as u64) as usize;
                    prop_assert!(tail.eq(model[skipped..].iter().rev()));
                }
            }
        }
    }
}
