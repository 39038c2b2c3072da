//! MVCC history: the changes and superseded versions since the compaction revision.
//!
//! Current versions live in `Store::keys`. This module adds four tables:
//!
//! ```text
//! table       sorted by             used for
//! revisions   revision              watches: what did each revision change?
//! replaced    (end revision, key)   historical reads: the superseded versions
//! bookmarks   (key, end revision)   a sparse index into `replaced`
//! deleted     key                   listing and counting the keys that no longer exist
//! ```
//!
//! `replaced` is sorted by the revision at which a version ended, so writes append and compaction
//! pops from the front. Sorting it by key would take a quarter of a server's CPU time. A historical
//! read instead walks back from a later version: a version's `mod_revision` is the end revision of
//! its predecessor. The walk starts at the key's next [`Bookmark`], or at its current version.
//!
//! # Example
//!
//! ```text
//! revision    2         3         4         5          6
//! command     put a=1   put b=1   put a=2   delete a   put b=2
//! a           [-- a=1 -----------)[- a=2 --)
//! b                     [-- b=1 ----------------------)[- b=2 (current)
//!
//! replaced    (4, a) -> a=1    (5, a) -> a=2    (6, b) -> b=1
//! bookmarks   (a, 5)
//! deleted     a -> 5
//! ```
//!
//! To read `a` at revision 3, start at the bookmark `(a, 5)`. That version was written at 4, which
//! is too new, so look up `(4, a)` and return `a=1`. `b` has no bookmark, so its walk starts at the
//! current version and finds `(6, b)`. Compacting at 4 drops `(4, a)` and revisions 2 and 3.
//!
//! # Invariants
//!
//! 1. The state at the compaction revision can be read, and that revision's changes can be watched.
//!    Keys that have migrated since are the exception (see `migrated`).
//! 2. Every delete has a bookmark, so a range read finds keys that no longer exist.
//! 3. Every [`BOOKMARK_INTERVAL`]th version has a bookmark, which bounds the length of a walk.
//! 4. A replica that loads a snapshot has the same history as one that replayed the log.
//!
//! # Tests
//!
//! In `tests/sweeps`: `reads_and_changes_match_model` (1, 2) and
//! `a_replica_from_an_mvcc_snapshot_is_identical` (4). In `tests/store`:
//! `every_revision_of_a_long_history_is_read_as_it_was` (reads across the bookmarks of 3).

mod deleted_keys;
mod search;

pub use deleted_keys::DeletedKeys;
pub(crate) use search::ChangeSearch;

use std::ops::Range;
use std::sync::Arc;

use crate::history::Change;
use crate::limits::{MAX_KEPT_BYTES, MAX_KEPT_CHANGES};
use crate::payload::Payload;
use crate::range::Keys;
use crate::record::{Record, UNKNOWN_POSITION};
use crate::table::{Row, Rows, Table};

/// Every 16th version of a key has a bookmark.
const BOOKMARK_INTERVAL: u64 = 16;

/// The approximate memory of a change, excluding the replaced key and value.
const CHANGE_BYTES: u64 = 200;

/// The changes of one revision, in execution order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Revision {
    pub number: u64,
    pub changes: Arc<[KeyChange]>,
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyChange {
    /// For a put, this points into the buffer of the new [`Record`], so the value can be reached
    /// from it.
    pub key: Payload,
    /// The change in the number of keys: 1 for a create, 0 for an update, -1 for a delete.
    pub key_count_delta: i8,
}

impl KeyChange {
    pub fn put(record: &Record) -> Self {
        Self {
            key: record.key().clone(),
            key_count_delta: i8::from(record.header().version == 1),
        }
    }

    pub fn delete(key: &Payload) -> Self {
        // The key shares its allocation with the deleted value. This change can outlive that value
        // in the history, so it gets a copy of the key.
        Self {
            key: key.detached(),
            key_count_delta: -1,
        }
    }

    pub fn is_delete(&self) -> bool {
        self.key_count_delta < 0
    }

    /// The version that a put wrote, or `None` for a delete.
    pub fn record(&self) -> Option<Record> {
        (!self.is_delete()).then(|| Record::from_key(self.key.clone()))
    }

    /// The public form, given the revision that made this change.
    pub fn to_change(&self, revision: u64) -> Change {
        match self.record() {
            Some(record) => Change::Put(record.into_item()),
            None => Change::Deleted {
                key: self.key.clone(),
                revision,
            },
        }
    }
}

impl Row for Revision {
    type Key = u64;
    fn key(&self) -> &u64 {
        &self.number
    }
}

/// A superseded version of a key.
#[derive(Clone, Debug, Eq)]
pub(crate) struct PastVersion {
    /// The revision that replaced or deleted this version, and its key. The key points into the
    /// buffer of the [`Record`], so the value can be reached from it.
    id: (u64, Payload),
    /// Whether `Versions::bookmarks` has an index entry for this version.
    has_bookmark: bool,
}

impl PartialEq for PastVersion {
    fn eq(&self, other: &Self) -> bool {
        let fields = |old: &Self| (old.end_revision(), old.has_bookmark, old.record());
        fields(self) == fields(other)
    }
}

impl Row for PastVersion {
    type Key = (u64, Payload);
    fn key(&self) -> &(u64, Payload) {
        &self.id
    }
}

impl PastVersion {
    /// The revision that replaced or removed this version.
    fn end_revision(&self) -> u64 {
        let (end_revision, _) = &self.id;
        *end_revision
    }

    pub fn record(&self) -> Record {
        let (_, key) = &self.id;
        Record::from_key(key.clone())
    }

    /// Like [`Record::bytes`], without touching the reference count.
    fn bytes(&self) -> u64 {
        let (_, key) = &self.id;
        // The buffer holds a header, the key and the value, in that order.
        let (buffer, key_range) = key.buffer_and_range();
        (buffer.len() - key_range.start) as u64
    }
}

/// An entry in the index of superseded versions: a key, and the revision at which one of its
/// versions ended. Only deleted versions and every 16th version are indexed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Bookmark((Payload, u64));

impl Row for Bookmark {
    type Key = (Payload, u64);
    fn key(&self) -> &(Payload, u64) {
        &self.0
    }
}

/// The MVCC history.
#[derive(Clone, Debug, Eq)]
pub(crate) struct Versions {
    /// The changes of each revision, for watches.
    revisions: Table<Revision>,
    /// The overwritten and deleted versions, for historical reads.
    replaced: Table<PastVersion>,
    /// A sparse index into `replaced`, sorted by key.
    bookmarks: Table<Bookmark>,
    /// The keys whose last change in `revisions` is a deletion.
    pub deleted: DeletedKeys,
    /// Only versions that were written after this revision have a known position (the index of the
    /// put within its revision). A restore or migration raises this revision. So does a compaction,
    /// as long as the store's snapshots cannot hold positions.
    pub positions_after: u64,
    /// The number of changes in `revisions`.
    changes: usize,
    /// The size of the keys and values in `replaced`.
    bytes: u64,
    /// The revision of the last compaction, or 0.
    compacted: u64,
}

/// Ignores `positions_after`. A snapshot stores the resulting position of each version instead, so
/// this field may differ between equal stores.
impl PartialEq for Versions {
    fn eq(&self, other: &Self) -> bool {
        let totals = |of: &Self| (of.changes, of.bytes, of.compacted);
        totals(self) == totals(other)
            && self.revisions == other.revisions
            && self.replaced == other.replaced
            && self.bookmarks == other.bookmarks
            && self.deleted == other.deleted
    }
}

impl Versions {
    /// A history that starts at revision `compacted`. `changes` are those of that revision itself.
    pub fn new(compacted: u64, changes: Vec<KeyChange>) -> Self {
        let mut versions = Self {
            revisions: Table::new(),
            replaced: Table::new(),
            bookmarks: Table::new(),
            deleted: DeletedKeys::new(),
            positions_after: compacted,
            changes: 0,
            bytes: 0,
            compacted,
        };
        if !changes.is_empty() {
            versions.push(compacted, changes);
        }
        versions
    }

    /// The oldest revision that can be read and watched, or 0 before the first compaction.
    pub fn oldest_revision(&self) -> u64 {
        self.compacted
    }

    /// The length of the keys and values of all versions that are not current.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// How many changes are kept.
    pub fn changes(&self) -> usize {
        self.changes
    }

    /// The approximate memory that compacting at the current revision would free.
    pub fn memory(&self) -> u64 {
        // A compaction keeps the changes of its own revision. Leave out those that the last
        // compaction has kept, so that the result is 0 right after compacting at the current
        // revision.
        let oldest = self.revisions.first();
        let retained = oldest.filter(|oldest| oldest.number == self.compacted);
        let changes = self.changes - retained.map_or(0, |oldest| oldest.changes.len());
        self.bytes + CHANGE_BYTES * changes as u64
    }

    /// The revision at which the next step of a large compaction should compact, after
    /// `revisions.start` and at most `revisions.end`. The step ends once it frees `bytes`, and
    /// covers at most `max_changes` unless its first revision alone has more.
    pub fn compaction_step(&self, revisions: Range<u64>, bytes: u64, max_changes: usize) -> u64 {
        let first = self
            .replaced
            .rank(|(end_revision, _)| *end_revision <= revisions.start);
        let mut replaced = self.replaced.rows(first..self.replaced.len()).peekable();
        let mut step_end = revisions.start;
        let mut changes = 0;
        let mut freed = 0;
        for next in self.after(revisions.start) {
            let exceeds_limit = changes > 0 && changes + next.changes.len() > max_changes;
            if next.number > revisions.end || freed >= bytes || exceeds_limit {
                break;
            }
            step_end = next.number;
            changes += next.changes.len();
            freed += CHANGE_BYTES * next.changes.len() as u64;
            while let Some(old) = replaced.next_if(|old| old.end_revision() == step_end) {
                freed += old.bytes();
            }
        }
        step_end
    }

    /// The index of a version's put among the changes of its revision, or 0 if that index is no
    /// longer known. Snapshots and etcd's `HashKV` checksum use this value.
    pub fn position(&self, record: &Record) -> u64 {
        let header = record.header();
        if header.mod_revision > self.positions_after {
            header.position
        } else {
            UNKNOWN_POSITION
        }
    }

    /// Keeps a version that was overwritten or deleted at `end_revision`.
    pub fn keep_replaced(&mut self, old: &Record, end_revision: u64, is_deleted: bool) {
        // A bookmark is an index entry by key. It lets a read find a key that no longer exists, and
        // shortens the search through a key with many versions.
        let has_bookmark = is_deleted || old.header().version.is_multiple_of(BOOKMARK_INTERVAL);
        if has_bookmark {
            self.bookmarks
                .insert(Bookmark((old.key().clone(), end_revision)));
        }
        let old = PastVersion {
            id: (end_revision, old.key().clone()),
            has_bookmark,
        };
        self.bytes += old.bytes();
        let duplicate = self.replaced.insert(old);
        assert!(duplicate.is_none(), "a version is replaced once");
    }

    /// Adds the newest revision with its changes.
    pub fn push(&mut self, number: u64, changes: Vec<KeyChange>) {
        for change in &changes {
            match change.key_count_delta {
                ..0 => self.deleted.on_deleted(&change.key, number),
                0 => {}
                1.. => self.deleted.on_created(&change.key),
            }
        }
        self.insert_revision(number, changes);
    }

    fn insert_revision(&mut self, number: u64, changes: Vec<KeyChange>) {
        self.changes += changes.len();
        let changes = changes.into();
        self.revisions.insert(Revision { number, changes });
    }

    /// Compacts one revision at a time until the history is within the fixed limits. The changes of
    /// the `newest` revision always stay.
    pub fn compact_to_fixed_limits(&mut self, newest: u64) {
        while (self.changes > MAX_KEPT_CHANGES || self.bytes > MAX_KEPT_BYTES)
            && self.compacted < newest
        {
            // A compaction keeps the changes of its own revision, so the oldest stored revision may
            // be the compacted one. Advance by at least one revision.
            let first = self.revisions.first().map_or(newest, |first| first.number);
            self.compact(first.max(self.compacted + 1));
        }
    }

    /// Discards everything not needed to read at `revision` or later, which must be above the last
    /// compaction.
    pub fn compact(&mut self, revision: u64) {
        self.compacted = revision;
        while self
            .replaced
            .first()
            .is_some_and(|old| old.end_revision() <= revision)
        {
            let old = self.replaced.remove_at(0);
            self.account_for_removal(old);
        }
        while self
            .revisions
            .first()
            .is_some_and(|oldest| oldest.number < revision)
        {
            let Revision { number, changes } = self.revisions.remove_at(0);
            self.changes -= changes.len();
            for change in changes.iter().filter(|change| change.is_delete()) {
                self.deleted.on_discarded(&change.key, number);
            }
        }
    }

    /// Removes all changes and past versions of the matching keys. A revision that is left without
    /// changes is removed too.
    pub fn remove_keys(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        for Revision { number, changes } in self.revisions.clone().iter() {
            if !changes.iter().any(|change| is_removed(&change.key)) {
                continue;
            }
            self.revisions.remove(number);
            self.changes -= changes.len();
            let mut kept = Vec::new();
            for change in changes.iter() {
                if !is_removed(&change.key) {
                    kept.push(change.clone());
                } else if change.is_delete() {
                    self.deleted.on_discarded(&change.key, *number);
                }
            }
            if !kept.is_empty() {
                self.insert_revision(*number, kept);
            }
        }
        for old in self.replaced.clone().iter() {
            let (_, key) = &old.id;
            if is_removed(key) {
                self.replaced.remove(&old.id);
                self.account_for_removal(old.clone());
            }
        }
    }

    /// Subtracts the size of a version that was taken out of `replaced`, and removes its index
    /// entry.
    fn account_for_removal(&mut self, old: PastVersion) {
        self.bytes -= old.bytes();
        if old.has_bookmark {
            let (end_revision, key) = old.id;
            self.bookmarks.remove(&(key, end_revision));
        }
    }

    /// The changes after a revision, oldest first.
    pub fn after(&self, revision: u64) -> Rows<'_, Revision> {
        let first = self.revisions.rank(|number| *number <= revision);
        self.revisions.rows(first..self.revisions.len())
    }

    /// The past versions that match, in key order. At most one version of a key may match.
    pub fn replaced_where(&self, matches: impl Fn(&Record) -> bool) -> Table<Record> {
        let mut found = Table::new();
        for old in self.replaced.iter().map(PastVersion::record) {
            if matches(&old) {
                found.insert(old);
            }
        }
        found
    }

    /// The changes of a revision.
    pub fn changes_of(&self, revision: u64) -> Option<&Revision> {
        self.revisions.get(&revision)
    }

    /// The version of a key at a revision. `current` is its current version, if any. The search
    /// walks back through the key's versions. It starts at the key's first index entry (bookmark)
    /// after `revision`, or at `current` if there is none.
    pub fn get(&self, key: &[u8], current: Option<&Record>, revision: u64) -> Option<Record> {
        match self.bookmark_after(key, revision) {
            Some((key, end_revision)) => self.walk_back(key, *end_revision, revision),
            None => self.get_unless_bookmarked(current?, revision),
        }
    }

    /// The version at `revision` of a key that exists now, or `None` if the key did not exist then.
    ///
    /// Also returns `None` if the key has a bookmark (an entry in the index of past versions) after
    /// `revision`. A range read gets those keys from [`Versions::bookmarked_at`], and must not get
    /// them twice.
    pub fn get_unless_bookmarked(&self, current: &Record, revision: u64) -> Option<Record> {
        if current.mod_revision() <= revision {
            return Some(current.clone());
        }
        if self.bookmark_after(current.key(), revision).is_some() {
            return None;
        }
        self.walk_back(current.key(), current.mod_revision(), revision)
    }

    /// The key's first bookmark after a revision: the key, and the revision at which the bookmarked
    /// version was overwritten or deleted.
    fn bookmark_after(&self, key: &[u8], revision: u64) -> Option<&(Payload, u64)> {
        let index = self
            .bookmarks
            .rank(|(other, end_revision)| (&other[..], *end_revision) <= (key, revision));
        let Bookmark(next) = self.bookmarks.at(index)?;
        let (next_key, _) = next;
        (**next_key == *key).then_some(next)
    }

    /// Finds a key's version at `revision`, by walking back from the version that was overwritten
    /// or deleted at `end_revision`. Returns `None` if the key was created after `revision`.
    pub fn walk_back(&self, key: &Payload, end_revision: u64, revision: u64) -> Option<Record> {
        let mut id = (end_revision, key.clone());
        loop {
            let old = self.replaced.get(&id)?.record();
            if old.mod_revision() <= revision {
                return Some(old);
            }
            // The previous version ended at the revision that wrote this one.
            id.0 = old.mod_revision();
        }
    }

    /// The indexes of an interval's bookmarks.
    pub fn bookmark_indexes(&self, keys: &Keys) -> Range<usize> {
        let begin = self.bookmarks.rank(|(key, _)| keys.begins_after(key));
        let end = self.bookmarks.rank(|(key, _)| !keys.ends_before(key));
        begin..end
    }

    /// The versions at `revision` of the keys that have a later bookmark, in key order.
    pub fn bookmarked_at<'a>(
        &'a self,
        keys: &Keys,
        revision: u64,
        descending: bool,
    ) -> impl Iterator<Item = Record> + use<'a> {
        let mut rows = self.bookmarks.rows(self.bookmark_indexes(keys));
        let is_later = move |Bookmark((_, end_revision)): &&Bookmark| *end_revision > revision;
        let later = std::iter::from_fn(move || match descending {
            true => rows.rfind(is_later),
            false => rows.find(is_later),
        });
        let mut later = later.map(|Bookmark(id)| id).peekable();
        // Of a key's bookmarks after `revision`, only the first leads back to that revision.
        let first_of_each_key = std::iter::from_fn(move || {
            let mut first = later.next()?;
            while let Some(other) = later.next_if(|(key, _)| *key == first.0) {
                if descending {
                    first = other;
                }
            }
            Some(first)
        });
        first_of_each_key.filter_map(move |(key, _)| {
            // The bookmark shares its buffer with its version, so most keys need no lookup.
            let record = Record::from_key(key.clone());
            let header = record.header();
            if header.mod_revision <= revision {
                Some(record)
            } else if header.create_revision > revision {
                None
            } else {
                self.walk_back(key, header.mod_revision, revision)
            }
        })
    }
}
