//! Watches: the changes of some keys, revision by revision. The rules are those of etcd v3.
//!
//! A [`Watch`] is a position in the past that the store keeps anyway. It has no queue, so a slow
//! reader costs no memory, and it continues on any replica and after any snapshot. Watches are not
//! part of the replicated state. [`Watchers`] finds the ones that have something new to read.
//!
//! Guarantees: a watch returns every change of its keys once, in the order in which they were made.
//! If the next one may have been compacted, it fails with [`Compacted`].

mod intervals;
mod resume;
mod watchers;

pub use watchers::Watchers;

use crate::answer::KeyValue;
use crate::command::Payload;
use crate::history::{Change, Compacted};
use crate::range::Keys;
use crate::record::Record;
use crate::store::{Past, Store};

/// What an event counts beside its keys and values, in bytes.
pub const EVENT_BYTES: usize = 64;

/// A watch that starts this far above a restored store has its revision from the lost cluster.
const MAX_LEAD: u64 = 1_000_000_000;

/// Which changes a reader wants, and how far it has read.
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
    /// After a fragment: the place and the key of the first unread change of the next revision.
    unread: Option<(usize, Payload)>,
    /// The unread changes that [`Watch::resume`] has rebuilt, last first. They precede `after`.
    rebuilt: Vec<Change>,
}

/// A change of a watched key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The change.
    pub change: Change,
    /// The key before it, if that was requested, existed and is not compacted.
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
            unread: None,
            rebuilt: Vec::new(),
        }
    }

    /// The revision up to which everything was read. A new watch after it misses nothing.
    /// After [`Watch::resume`], this holds once the rebuilt events are read.
    pub fn progress(&self) -> u64 {
        self.after
    }

    /// Leaves out the changes up to this revision. A watch never moves back.
    pub fn skip_to(&mut self, revision: u64) {
        if revision > self.after {
            (self.after, self.unread) = (revision, None);
        }
    }

    /// Checks that a store still knows all changes that it has yet to read.
    ///
    /// # Errors
    /// Some are compacted. Or the store was restored far below the watch, which would silently skip them all.
    pub fn check(&self, store: &Store) -> Result<(), Compacted> {
        if store.has_imported() && self.after.saturating_sub(store.revision()) > MAX_LEAD {
            let revision = store.compacted_revision();
            return Err(Compacted { revision });
        }
        match store.compacted_revision_of(&self.keys) {
            revision if store.past_skip(&self.keys, self.after) < revision => {
                Err(Compacted { revision })
            }
            _ => Ok(()),
        }
    }

    /// Reads the next revision that has events; `None`: the store has no more. An update ends with
    /// the event with which it reaches `bytes`.
    ///
    /// # Errors
    /// The next revision is compacted.
    pub fn read(&mut self, store: &Store, bytes: usize) -> Result<Option<Update>, Compacted> {
        if let Some(update) = self.read_rebuilt(bytes) {
            return Ok(Some(update));
        }
        self.skip_to(store.past_skip(&self.keys, self.after));
        let revision = store.compacted_revision_of(&self.keys);
        if self.after < revision {
            return Err(Compacted { revision });
        }
        let mut events = Vec::new();
        let (mut current, mut size) = (0, 0);
        for (revision, place, key) in store.changed_keys(self.after, self.offset(store))? {
            if revision > current && !events.is_empty() {
                break;
            }
            let Some(event) = self.event(store, key, revision, place) else {
                continue;
            };
            if size >= bytes && !events.is_empty() {
                (self.after, self.unread) = (revision - 1, Some((place, key.detached())));
                return Ok(Some(Update {
                    revision,
                    events,
                    fragment: true,
                }));
            }
            current = revision;
            size += event.bytes();
            events.push(event);
        }
        if events.is_empty() {
            self.skip_to(store.revision());
            return Ok(None);
        }
        self.skip_to(current);
        Ok(Some(Update {
            revision: current,
            events,
            fragment: false,
        }))
    }

    /// After a fragment: the most events that the rest of its revision has.
    pub fn rest_of_revision(&self, store: &Store) -> usize {
        if !self.rebuilt.is_empty() {
            return self.rebuilt.len();
        }
        let Past::Versions(versions) = &store.past else {
            return 0;
        };
        let revision = versions.changes_of(self.after + 1);
        revision.map_or(0, |revision| revision.changes.len() - self.offset(store))
    }

    /// How many changes of the next revision were read. A migration may have removed some of them since.
    fn offset(&self, store: &Store) -> usize {
        let (Some((place, key)), Past::Versions(versions)) = (&self.unread, &store.past) else {
            return 0;
        };
        let revision = versions.changes_of(self.after + 1);
        let changes = revision.map_or(&[][..], |revision| &revision.changes);
        if changes.get(*place).is_some_and(|change| change.key == *key) {
            return *place;
        }
        let moved_to = changes.iter().position(|change| change.key == *key);
        moved_to.unwrap_or(0)
    }

    /// The event for the change of a key, if this watch wants it.
    fn event(&self, store: &Store, key: &Payload, revision: u64, place: usize) -> Option<Event> {
        if !self.keys.contains(key) {
            return None;
        }
        let change = match &store.past {
            Past::Changes(history) => history.after(revision - 1).ok()?.next()?.clone(),
            Past::Versions(versions) => {
                versions.changes_of(revision)?.changes[place].to_change(revision)
            }
        };
        let wanted = match change {
            Change::Put(_) => self.puts,
            Change::Deleted { .. } => self.deletes,
        };
        let previous = match &store.past {
            Past::Versions(versions) if self.previous => versions
                .walk(key, revision, revision - 1)
                .map(Record::into_item),
            _ => None,
        };
        wanted.then_some(Event { change, previous })
    }
}

impl Event {
    /// The length of its keys and values, and a little for its numbers.
    pub fn bytes(&self) -> usize {
        let bytes = |item: &KeyValue| item.key.len() + item.value.len();
        let changed = match &self.change {
            Change::Put(item) => bytes(item),
            Change::Deleted { key, .. } => key.len(),
        };
        EVENT_BYTES + changed + self.previous.as_ref().map_or(0, bytes)
    }
}

/// Changes, oldest first: the revision, the place in it, and the key.
type ChangedKeys<'a> = Box<dyn Iterator<Item = (u64, usize, &'a Payload)> + 'a>;

impl Store {
    /// The changes after a revision, without the first `offset` of the next one, and without those that
    /// a migration has removed.
    fn changed_keys(&self, after: u64, mut offset: usize) -> Result<ChangedKeys<'_>, Compacted> {
        let revision = self.compacted_revision();
        if after < revision {
            return Err(Compacted { revision });
        }
        Ok(match &self.past {
            // Here each revision is one change, so there is no offset.
            Past::Changes(history) => {
                let changes = history.after(after)?;
                Box::new(changes.map(|change| (change.revision(), 0, change.key())))
            }
            Past::Versions(versions) => Box::new(versions.after(after).flat_map(move |revision| {
                let changes = revision.changes.iter().enumerate();
                let unread = changes.skip(std::mem::take(&mut offset));
                unread.map(|(place, change)| (revision.number, place, &change.key))
            })),
        })
    }
}
