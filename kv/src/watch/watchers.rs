//! The watches that wait for a change, found by key.
//!
//! A change costs one search in a tree, and a step for each watch that it makes due. A watch that is
//! due costs nothing more until its reader has caught up. One that waits keeps up with the store
//! without being touched, so compaction does not overtake a watch of keys that never change.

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

#[derive(Clone, Debug)]
enum State {
    /// None of its keys has changed. Its interval begins here.
    Quiet(Bound),
    /// It may have something to read after this revision.
    DueAfter(u64),
}

/// The waiting watches of one replica, under ids that the host chooses.
#[derive(Clone, Debug, Default)]
pub struct Watchers {
    /// The newest revision that was noted.
    revision: u64,
    states: BTreeMap<u64, State>,
    quiet: Intervals<Bound>,
    quiet_count: usize,
    /// The due watches that the host has not taken yet.
    due: BTreeSet<u64>,
}

impl Watchers {
    /// Lets a watch wait until one of its keys changes. If it is behind, it is due at once. Call
    /// [`Watchers::resume`] before it reads again, and when it ends.
    pub fn wait(&mut self, id: u64, watch: &Watch) {
        assert!(!self.states.contains_key(&id), "a watch waits only once");
        if watch.progress() < self.revision {
            return self.make_due(id, watch.progress());
        }
        let (first, end) = match &watch.keys {
            Keys::One(key) => (key, Bound::Key([key, &[0][..]].concat().into())),
            Keys::Between(first, end) => (first, Bound::Key(end.clone())),
            Keys::From(first) => (first, Bound::AboveAll),
        };
        let first = Bound::Key(first.clone());
        self.quiet.insert(id, first.clone()..end);
        self.quiet_count += 1;
        self.states.insert(id, State::Quiet(first));
    }

    /// Ends the wait of a watch, if it waits, and moves it past the revisions of other keys.
    pub fn resume(&mut self, id: u64, watch: &mut Watch) {
        match self.states.remove(&id) {
            None => {}
            Some(State::Quiet(first)) => {
                self.quiet.remove(id, &first);
                self.quiet_count -= 1;
                watch.skip_to(self.revision);
            }
            Some(State::DueAfter(revision)) => {
                self.due.remove(&id);
                watch.skip_to(revision);
            }
        }
    }

    /// Notes what has changed in the store. Call it after a snapshot and after every entry, since
    /// the next entry may compact the changes of this one.
    pub fn note(&mut self, store: &Store) {
        let before = std::mem::replace(&mut self.revision, store.revision());
        if self.quiet_count == 0 || before == self.revision {
            return;
        }
        let has_migrated = store.last_migration_of(&Keys::all(), before) > before;
        let (Ok(changes), false) = (store.changed_keys(before, 0), has_migrated) else {
            // Any key may have changed. Each watch finds that out when it reads.
            (self.quiet, self.quiet_count) = (Intervals::default(), 0);
            for (id, state) in &mut self.states {
                if matches!(state, State::Quiet(_)) {
                    *state = State::DueAfter(before);
                    self.due.insert(*id);
                }
            }
            return;
        };
        for (revision, _, key) in changes {
            for id in self.quiet.take(&Bound::Key(key.clone())) {
                self.quiet_count -= 1;
                self.make_due(id, revision - 1);
            }
        }
    }

    /// The watches that have become due since the last call. The host wakes their readers.
    pub fn take_due(&mut self) -> BTreeSet<u64> {
        std::mem::take(&mut self.due)
    }

    /// How many watches wait and are not due. They need nothing from the store.
    pub fn quiet(&self) -> usize {
        self.quiet_count
    }

    fn make_due(&mut self, id: u64, after: u64) {
        self.states.insert(id, State::DueAfter(after));
        self.due.insert(id);
    }
}
