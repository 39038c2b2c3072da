//! Watches: the changes of some keys, revision by revision. The rules are those of etcd v3.
//!
//! A [`Watch`] is a cursor into the store's history. It has no queue, so a slow
//! reader costs no memory, and it continues on any replica and after any snapshot. Watches are not
//! part of the replicated state. [`Watchers`] finds the ones that have something new to read.
//!
//! Guarantees: a watch returns every change of its keys once, in the order in which they were made.
//! If the next one may have been compacted, it fails with [`Compacted`].

mod intervals;
mod resume;
mod scan;
mod watchers;

pub use watchers::Watchers;

use crate::command::Payload;
use crate::history::{Change, Compacted};
use crate::range::Keys;
use crate::result::KeyValue;
use crate::store::{HistoryState, Store};
use scan::Paused;
use std::task::Poll;

/// The fixed overhead of an event, in bytes.
pub const EVENT_BYTES: usize = 64;

/// A watch may start at a future revision. But if it starts this far ahead of a store that was
/// restored from a backup, its revision must come from the lost cluster.
const MAX_REVISIONS_AHEAD: u64 = 1_000_000_000;

/// A change filter and a read cursor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watch {
    /// The keys.
    pub keys: Keys,
    /// Whether puts are returned.
    pub puts: bool,
    /// Whether deletes are returned.
    pub deletes: bool,
    /// Whether events have the version that they replaced.
    pub previous: bool,
    /// Everything up to this revision was read.
    after: u64,
    /// If the last update ended in the middle of a revision: the index and key of that revision's
    /// first unread change.
    first_unread: Option<(usize, Payload)>,
    /// If the watch starts at a compacted revision, [`Watch::resume`] rebuilds that revision's
    /// changes from the keys. They are delivered before anything else, from the end of this list.
    rebuilt: Vec<Change>,
    /// The changes of other keys that were scanned since the last event or search.
    unrelated: usize,
    paused: Option<Box<Paused>>,
}

/// A change of a watched key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The change.
    pub change: Change,
    /// The previous version, if it was requested, exists and is not compacted.
    pub previous: Option<KeyValue>,
}

/// The events of one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    /// The revision.
    pub revision: u64,
    /// At least one event.
    pub events: Vec<Event>,
    /// The revision is too large for one update, and the next update continues it.
    pub fragment: bool,
}

impl Watch {
    /// All changes of these keys after a revision, which may lie in the future.
    pub fn new(keys: Keys, after: u64) -> Watch {
        Watch {
            keys,
            puts: true,
            deletes: true,
            previous: false,
            after,
            first_unread: None,
            rebuilt: Vec::new(),
            unrelated: 0,
            paused: None,
        }
    }

    /// The revision up to which everything was read, so a new watch that starts after it misses
    /// nothing. After [`Watch::resume`], that is true only once the events that it rebuilt are
    /// read.
    pub fn progress(&self) -> u64 {
        self.after
    }

    /// Skips the changes up to `revision`. A watch never moves back.
    pub fn skip_to(&mut self, revision: u64) {
        if revision > self.after {
            self.after = revision;
            self.first_unread = None;
            self.paused = None;
        }
    }

    /// Checks that the store still has all unread changes.
    ///
    /// # Errors
    ///
    /// Some unread changes are compacted. Also fails if the store was restored from a backup and
    /// the watch is very far ahead of it. Such a watch stems from the lost cluster, and would
    /// silently skip every change.
    pub fn check(&self, store: &Store) -> Result<(), Compacted> {
        if store.has_imported() && self.after.saturating_sub(store.revision()) > MAX_REVISIONS_AHEAD
        {
            let revision = store.compacted_revision();
            return Err(Compacted { revision });
        }
        let revision = store.compacted_revision_of(&self.keys);
        if store.progress_after_migration(&self.keys, self.after) < revision {
            return Err(Compacted { revision });
        }
        Ok(())
    }

    /// Reads the next revision that has events, or returns `None` when caught up. A revision is
    /// split into fragments once an update reaches `max_bytes`. An update has at least one event.
    ///
    /// # Errors
    ///
    /// The next revision is compacted.
    pub fn read(&mut self, store: &Store, max_bytes: usize) -> Result<Option<Update>, Compacted> {
        loop {
            if let Poll::Ready(update) = self.read_within(store, max_bytes, usize::MAX)? {
                return Ok(update);
            }
        }
    }

    /// Like [`Watch::read`], but pauses after visiting about `steps` changes or keys. The next call
    /// continues there, and may pass a newer version of the store.
    ///
    /// # Errors
    ///
    /// The next revision is compacted.
    pub fn read_within(
        &mut self,
        store: &Store,
        max_bytes: usize,
        steps: usize,
    ) -> Result<Poll<Option<Update>>, Compacted> {
        // If the watch has resumed from a compacted revision, that revision's events come first.
        if let Some(update) = self.read_rebuilt(max_bytes) {
            return Ok(Poll::Ready(Some(update)));
        }
        // A migration of other keys may have skipped revisions. They have no events for this watch.
        self.skip_to(store.progress_after_migration(&self.keys, self.after));
        let compacted = store.compacted_revision_of(&self.keys);
        if self.after < compacted {
            return Err(Compacted {
                revision: compacted,
            });
        }
        let history = match &store.history {
            HistoryState::Mvcc(versions) => return Ok(self.scan(store, versions, max_bytes, steps)),
            HistoryState::Recent(history) => history,
        };
        // Without MVCC, the history is short, and each revision is one change.
        let changes = history.after(self.after)?;
        let event = changes
            .filter(|change| self.keys.contains(change.key()))
            .find_map(|change| self.event(None, change.clone()));
        let update = event.map(|event| Update {
            revision: event.change.revision(),
            events: vec![event],
            fragment: false,
        });
        self.skip_to(
            update
                .as_ref()
                .map_or(store.revision(), |update| update.revision),
        );
        Ok(Poll::Ready(update))
    }

    /// After an update that ended in the middle of a revision (a fragment): an upper bound on the
    /// remaining events of that revision.
    pub fn rest_of_revision(&self, store: &Store) -> usize {
        // A resumed watch holds the events of its first revision itself.
        if !self.rebuilt.is_empty() {
            return self.rebuilt.len();
        }
        let HistoryState::Mvcc(versions) = &store.history else {
            return 0;
        };
        let revision = versions.changes_of(self.after + 1);
        revision.map_or(0, |revision| {
            revision.changes.len() - self.first_unread_position(store)
        })
    }

    /// The index of the first unread change in the next revision. It is 0 unless the last update
    /// was a fragment of that revision.
    fn first_unread_position(&self, store: &Store) -> usize {
        let (Some((position, key)), HistoryState::Mvcc(versions)) =
            (&self.first_unread, &store.history)
        else {
            return 0;
        };
        let revision = versions.changes_of(self.after + 1);
        let changes = revision.map_or(&[][..], |revision| &revision.changes);
        if changes
            .get(*position)
            .is_some_and(|change| change.key == *key)
        {
            return *position;
        }
        // The index is out of date, because a migration has since removed the changes of other keys
        // from this revision. Search for the unread key instead. If that key has migrated too, the
        // watch is cancelled, so the index does not matter.
        let moved_to = changes.iter().position(|change| change.key == *key);
        moved_to.unwrap_or(0)
    }
}

impl Event {
    /// The size of the keys and values, plus [`EVENT_BYTES`].
    pub fn bytes(&self) -> usize {
        let bytes = |item: &KeyValue| item.key.len() + item.value.len();
        let changed = match &self.change {
            Change::Put(item) => bytes(item),
            Change::Deleted { key, .. } => key.len(),
        };
        EVENT_BYTES + changed + self.previous.as_ref().map_or(0, bytes)
    }
}
