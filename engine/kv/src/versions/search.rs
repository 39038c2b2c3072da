//! Finds the next change of an interval through its keys' version chains, without visiting the
//! changes of other keys.
//!
//! Every change after revision `after` either wrote a version that is still current, or ended one.
//! The search therefore walks back from each current key and from each bookmark of the interval,
//! and keeps the lowest revision above `after`. It needs the versions that were replaced after
//! `after`, so that revision must not be below the compaction revision.
//!
//! A search can pause, and continue on a newer version of the store. It visits the bookmarks last,
//! so it also finds a key that is deleted in between.

use super::{Bookmark, Versions};
use crate::payload::Payload;
use crate::range::Keys;
use crate::record::Record;
use crate::store::Store;
use std::task::Poll;

/// A lookup in the table of replaced versions takes about as long as visiting this many rows.
const STEPS_PER_LOOKUP: usize = 16;

/// The state of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChangeSearch {
    after: u64,
    /// The lowest change found so far, or the first revision that the search does not cover.
    earliest: u64,
    next: NextRow,
}

/// The first row that the search has not visited.
#[derive(Clone, Debug, PartialEq, Eq)]
enum NextRow {
    Current(Payload),
    Bookmark(Payload, u64),
}

impl ChangeSearch {
    /// Starts a search among the revisions that `store` has after `after`.
    pub fn new(store: &Store, keys: &Keys, after: u64) -> ChangeSearch {
        ChangeSearch {
            after,
            earliest: store.revision() + 1,
            next: NextRow::Current(keys.first().clone()),
        }
    }

    /// Continues until `steps` are used up. The result is the last revision up to which none of
    /// `keys` has changed.
    pub fn run(
        &mut self,
        store: &Store,
        versions: &Versions,
        keys: &Keys,
        steps: &mut usize,
    ) -> Poll<u64> {
        if let NextRow::Current(next) = &self.next {
            let (Ok(first) | Err(first)) = store.keys.search(next);
            for record in store.keys.rows(first..store.row_indexes(keys).end) {
                if *steps == 0 {
                    self.next = NextRow::Current(record.key().detached());
                    return Poll::Pending;
                }
                *steps = steps.saturating_sub(self.visit(versions, record));
            }
            self.next = NextRow::Bookmark(keys.first().clone(), 0);
        }
        if let NextRow::Bookmark(next, next_end) = &self.next {
            let bookmarks = &versions.bookmarks;
            let first = bookmarks.rank(|(key, end)| (key, end) < (next, next_end));
            let mut last_visited = None;
            for Bookmark((key, end)) in bookmarks.rows(first..versions.bookmark_indexes(keys).end) {
                if *steps == 0 {
                    self.next = NextRow::Bookmark(key.detached(), *end);
                    return Poll::Pending;
                }
                *steps -= 1;
                // A key's later bookmarks lead only to later changes.
                if *end > self.after && last_visited.replace(key) != Some(key) {
                    self.earliest = self.earliest.min(*end);
                    let record = Record::from_key(key.clone());
                    *steps = steps.saturating_sub(self.visit(versions, &record));
                }
            }
        }
        Poll::Ready(self.earliest - 1)
    }

    /// Records the puts of a version and of its predecessors, back to the previous bookmark.
    /// Returns the steps that this has taken.
    fn visit(&mut self, versions: &Versions, record: &Record) -> usize {
        let mut steps = 1;
        let mut written = record.mod_revision();
        while written > self.after {
            self.earliest = self.earliest.min(written);
            let created = record.header().create_revision;
            if created > self.after {
                self.earliest = self.earliest.min(created);
                break;
            }
            steps += STEPS_PER_LOOKUP;
            match versions.replaced.get(&(written, record.key().clone())) {
                Some(older) if !older.has_bookmark => written = older.record().mod_revision(),
                _ => break,
            }
        }
        steps
    }
}
