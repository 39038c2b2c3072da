//! Indexes idle watches by key, to find those that a change wakes.
//!
//! A change costs one tree search plus a step per woken watch. A woken (*due*) watch costs nothing
//! more until its reader catches up. An idle watch advances implicitly with the store, so
//! compaction never cancels a watch on keys that do not change.

use std::collections::{BTreeMap, BTreeSet};

use super::Watch;
use super::intervals::Intervals;
use crate::command::Payload;
use crate::range::Keys;
use crate::store::Store;

/// The beginning or the end of an interval.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Bound {
    Key(Payload),
    AboveAll,
}

/// The state of a waiting watch.
#[derive(Clone, Debug)]
enum State {
    /// None of its keys has changed. Holds the start of its interval, to find it in
    /// `Watchers::idle`.
    Idle(Bound),
    /// The watch is due: it may have events after this revision, so its reader must be woken.
    DueAfter(u64),
}

/// The waiting watches of one replica, under IDs that the host chooses.
#[derive(Clone, Debug, Default)]
pub struct Watchers {
    /// The latest observed revision.
    revision: u64,
    states: BTreeMap<u64, State>,
    /// The key intervals of the idle watches.
    idle: Intervals<Bound>,
    idle_len: usize,
    /// The due watches that the host has not taken yet.
    due: BTreeSet<u64>,
}

impl Watchers {
    /// Registers a watch as idle until one of its keys changes. It then becomes due, which means
    /// that it should read. A watch that has not read up to the store's revision is due at once.
    ///
    /// Call [`Watchers::resume`] before the watch reads again, and when it is closed.
    pub fn wait(&mut self, id: u64, watch: &Watch) {
        assert!(!self.states.contains_key(&id), "a watch waits only once");
        if watch.progress() < self.revision {
            return self.make_due(id, watch.progress());
        }
        let (first, end) = match &watch.keys {
            // Appending a zero byte gives the smallest key after `key`.
            Keys::One(key) => (key, Bound::Key([key, &[0][..]].concat().into())),
            Keys::Between(first, end) => (first, Bound::Key(end.clone())),
            Keys::From(first) => (first, Bound::AboveAll),
        };
        let first = Bound::Key(first.clone());
        self.idle.insert(id, first.clone()..end);
        self.idle_len += 1;
        self.states.insert(id, State::Idle(first));
    }

    /// Unregisters a watch, and advances it past the revisions that changed only other keys.
    pub fn resume(&mut self, id: u64, watch: &mut Watch) {
        match self.states.remove(&id) {
            None => {}
            Some(State::Idle(first)) => {
                self.idle.remove(id, &first);
                self.idle_len -= 1;
                watch.skip_to(self.revision);
            }
            Some(State::DueAfter(revision)) => {
                self.due.remove(&id);
                watch.skip_to(revision);
            }
        }
    }

    /// Wakes the watches whose keys have changed. Call it after a snapshot and after every entry,
    /// because the next entry may compact these changes.
    pub fn observe(&mut self, store: &Store) {
        let before = std::mem::replace(&mut self.revision, store.revision());
        if self.idle_len == 0 || before == self.revision {
            return;
        }
        let has_migrated = store.has_migrated_after(&Keys::all(), before);
        let already_read = 0;
        let changes = store.changed_keys(before, already_read).ok();
        let Some(changes) = changes.filter(|_| !has_migrated) else {
            // The new changes are already compacted, or a migration moved keys without events, so
            // any key may have changed. Wake every watch, and let each one check its own keys when
            // it reads.
            self.idle = Intervals::default();
            self.idle_len = 0;
            for (id, state) in &mut self.states {
                if matches!(state, State::Idle(_)) {
                    *state = State::DueAfter(before);
                    self.due.insert(*id);
                }
            }
            return;
        };
        for (revision, _, key) in changes {
            for id in self.idle.take_containing(&Bound::Key(key.clone())) {
                self.idle_len -= 1;
                // The watch can skip everything before this change.
                self.make_due(id, revision - 1);
            }
        }
    }

    /// The watches that have become due since the last call. The host wakes their readers.
    pub fn take_due(&mut self) -> BTreeSet<u64> {
        std::mem::take(&mut self.due)
    }

    /// The number of watches whose keys have not changed. A compaction cannot cancel them.
    pub fn idle_count(&self) -> usize {
        self.idle_len
    }

    fn make_due(&mut self, id: u64, after: u64) {
        self.states.insert(id, State::DueAfter(after));
        self.due.insert(id);
    }
}
