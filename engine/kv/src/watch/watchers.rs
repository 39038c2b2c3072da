//! Indexes idle watches by key, to find those that a change wakes.
//!
//! The idle watches of one interval form a group. A change costs one tree search plus a step per
//! woken group, and the host takes the woken (*due*) watches at its own pace. A due watch costs
//! nothing more until its reader catches up. An idle watch advances implicitly with the store, so
//! compaction never cancels a watch on keys that do not change.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::Watch;
use super::intervals::Intervals;
use crate::command::Payload;
use crate::range::Keys;
use crate::store::{HistoryState, Store};

/// Beyond this many changes at once, waking all groups may be faster than a search per change.
const MAX_OBSERVED_CHANGES: usize = 16_384;

/// The beginning or the end of an interval.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Bound {
    Key(Payload),
    AboveAll,
}

/// The state of a waiting watch.
#[derive(Clone, Copy, Debug)]
enum State {
    /// It belongs to the group with this ID.
    InGroup(u64),
    /// The host has taken it as due. It may have events after this revision.
    DueAfter(u64),
}

/// The watches of one interval that none of its changes has woken yet.
#[derive(Clone, Debug)]
struct IdleGroup {
    interval: (Bound, Bound),
    watches: BTreeSet<u64>,
}

/// Watches that may have events after a revision, so their readers must be woken.
#[derive(Clone, Debug)]
struct DueGroup {
    after: u64,
    watches: BTreeSet<u64>,
}

/// The waiting watches of one replica, under IDs that the host chooses.
#[derive(Clone, Debug, Default)]
pub struct Watchers {
    /// The latest observed revision.
    revision: u64,
    states: BTreeMap<u64, State>,
    /// The groups by ID. None is empty.
    idle: BTreeMap<u64, IdleGroup>,
    due: BTreeMap<u64, DueGroup>,
    last_group: u64,
    /// The IDs of the idle groups, by interval and by the keys that they contain.
    by_interval: BTreeMap<(Bound, Bound), u64>,
    by_key: Intervals<Bound>,
    idle_len: usize,
}

impl Watchers {
    /// Registers a watch as idle until one of its keys changes. It then becomes due, which means
    /// that it should read. A watch that has not read up to the store's revision is due at once.
    ///
    /// Call [`Watchers::resume`] before the watch reads again, and when it is closed.
    pub fn wait(&mut self, id: u64, watch: &Watch) {
        assert!(!self.states.contains_key(&id), "a watch waits only once");
        self.last_group += 1;
        if watch.progress() < self.revision {
            let after = watch.progress();
            let watches = BTreeSet::from([id]);
            self.due
                .insert(self.last_group, DueGroup { after, watches });
            self.states.insert(id, State::InGroup(self.last_group));
            return;
        }
        let (first, end) = match &watch.keys {
            // Appending a zero byte gives the smallest key after `key`.
            Keys::One(key) => (key, Bound::Key([key, &[0][..]].concat().into())),
            Keys::Between(first, end) => (first, Bound::Key(end.clone())),
            Keys::From(first) => (first, Bound::AboveAll),
        };
        let interval = (Bound::Key(first.clone()), end);
        let known = self.by_interval.entry(interval.clone());
        let group_id = *known.or_insert(self.last_group);
        let group = self.idle.entry(group_id).or_insert_with(|| {
            let (first, end) = interval.clone();
            self.by_key.insert(group_id, first..end);
            let watches = BTreeSet::new();
            IdleGroup { interval, watches }
        });
        group.watches.insert(id);
        self.idle_len += 1;
        self.states.insert(id, State::InGroup(group_id));
    }

    /// The revision up to which a waiting watch has no unread events.
    pub fn progress(&self, id: u64) -> Option<u64> {
        Some(match self.states.get(&id)? {
            State::InGroup(group) => self.due.get(group).map_or(self.revision, |due| due.after),
            State::DueAfter(revision) => *revision,
        })
    }

    /// Unregisters a watch, and advances it past the revisions that changed only other keys.
    pub fn resume(&mut self, id: u64, watch: &mut Watch) {
        let Some(progress) = self.progress(id) else {
            return;
        };
        watch.skip_to(progress);
        let Some(State::InGroup(group_id)) = self.states.remove(&id) else {
            return;
        };
        if let Entry::Occupied(mut group) = self.idle.entry(group_id) {
            group.get_mut().watches.remove(&id);
            self.idle_len -= 1;
            if group.get().watches.is_empty() {
                let interval = group.remove().interval;
                self.by_key.remove(group_id, &interval.0);
                self.by_interval.remove(&interval);
            }
        } else if let Entry::Occupied(mut group) = self.due.entry(group_id) {
            group.get_mut().watches.remove(&id);
            if group.get().watches.is_empty() {
                group.remove();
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
        if before < store.compacted_revision() || store.has_migrated_after(&Keys::all(), before) {
            // The new changes are already compacted, or a migration moved keys without events, so
            // any key may have changed. Wake every watch, and let each one check its own keys when
            // it reads.
            return self.wake_all(before);
        }
        match &store.history {
            HistoryState::Recent(history) => {
                for change in history.after(before).into_iter().flatten() {
                    self.wake(change.key(), change.revision());
                }
            }
            HistoryState::Mvcc(versions) => {
                let mut changes = 0;
                for revision in versions.after(before) {
                    // A snapshot or a mass deletion can bring any number of changes. Readers can
                    // pause, so let them check their own keys.
                    changes += revision.changes.len();
                    if changes > MAX_OBSERVED_CHANGES.max(self.idle.len()) {
                        return self.wake_all(revision.number - 1);
                    }
                    for change in revision.changes.iter() {
                        self.wake(&change.key, revision.number);
                    }
                }
            }
        }
    }

    /// Takes up to `limit` of the watches that have become due. The host wakes their readers.
    pub fn take_due(&mut self, limit: usize) -> BTreeSet<u64> {
        let mut taken = BTreeSet::new();
        while taken.len() < limit
            && let Some(mut group) = self.due.first_entry()
        {
            let DueGroup { after, watches } = group.get_mut();
            let id = watches.pop_first().expect("no group is empty");
            self.states.insert(id, State::DueAfter(*after));
            taken.insert(id);
            if watches.is_empty() {
                group.remove();
            }
        }
        taken
    }

    /// Whether [`Watchers::take_due`] would return a watch.
    pub fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// The number of watches whose keys have not changed. A compaction cannot cancel them.
    pub fn idle_count(&self) -> usize {
        self.idle_len
    }

    /// Wakes the watches of a key that has changed at `revision`.
    fn wake(&mut self, key: &Payload, revision: u64) {
        for group_id in self.by_key.take_containing(&Bound::Key(key.clone())) {
            let group = self
                .idle
                .remove(&group_id)
                .expect("the tree has idle groups");
            let IdleGroup { interval, watches } = group;
            self.by_interval.remove(&interval);
            self.idle_len -= watches.len();
            // The watches can skip everything before this change.
            let after = revision - 1;
            self.due.insert(group_id, DueGroup { after, watches });
        }
    }

    fn wake_all(&mut self, after: u64) {
        self.by_key = Intervals::default();
        self.by_interval.clear();
        self.idle_len = 0;
        for (group_id, IdleGroup { watches, .. }) in std::mem::take(&mut self.idle) {
            self.due.insert(group_id, DueGroup { after, watches });
        }
    }
}
