//! The events that a watch must return, according to the reference store.
//!
//! An update must equal the next events of the model that the client asked for. That one comparison
//! covers etcd's guarantees: ordered, unique, no gap, whole revisions, resumable, the right previous
//! version and create revision, filters respected. A progress notification advances the client, so no
//! event may be missing before it or arrive after it. Only how far a node has compacted is taken
//! from its store.

use raftwerk_kv::{Change, Event, Payload, Store, Update, Watch};
use raftwerk_sim::{ModelChange, World};

/// Every change of the run, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    events: Vec<Event>,
    /// The keys that migrations have added or removed, with their revisions.
    migrated: Vec<(u64, Payload)>,
}

impl Model {
    /// Adds the new changes.
    pub fn follow(&mut self, world: &World) {
        while let Some(next) = world.model_change(self.events.len() + self.migrated.len()) {
            self.add(next);
        }
    }

    fn add(&mut self, next: ModelChange) {
        let revision = next.revision;
        if let Some(item) = next.after.or(next.before).filter(|_| next.is_migrated) {
            self.migrated.push((revision, item.key.clone()));
            return;
        }
        let change = match next.after {
            Some(item) => Change::Put(item.clone()),
            None => Change::Deleted {
                key: next.before.expect("a deleted key existed").key.clone(),
                revision,
            },
        };
        let previous = next.before.cloned();
        self.events.push(Event { change, previous });
    }
}

/// A client's position in the event stream.
#[derive(Clone, Debug)]
pub(super) struct Position {
    /// The request that would resume the watch. This watch never reads.
    pub request: Watch,
    /// The events of the next revision that came in fragments.
    received: usize,
}

impl Position {
    pub fn new(request: Watch) -> Position {
        Position {
            request,
            received: 0,
        }
    }

    /// The events up to a revision that the client still has to get.
    fn missing<'a>(&'a self, model: &'a Model, until: u64) -> impl Iterator<Item = &'a Event> {
        let (request, events) = (&self.request, &model.events);
        let first = events.partition_point(|event| event.change.revision() <= request.progress());
        events[first..]
            .iter()
            .take_while(move |event| event.change.revision() <= until)
            .filter(|event| match &event.change {
                Change::Put(item) => request.puts && request.keys.contains(&item.key),
                Change::Deleted { key, .. } => request.deletes && request.keys.contains(key),
            })
            .skip(self.received)
    }

    /// No event shows that a key has migrated, so its watches must not get past that revision. One
    /// may begin with it, as with the revision of any compaction.
    fn may_reach(&self, model: &Model, until: u64) -> Result<(), String> {
        let first = self.request.progress() + 1;
        let mut passed = model
            .migrated
            .iter()
            .filter(|(at, _)| first < *at && *at <= until);
        match passed.find(|(_, key)| self.request.keys.contains(key)) {
            Some((at, _)) => Err(format!("misses the migration at revision {at}")),
            None => Ok(()),
        }
    }

    /// The client gets events.
    pub fn update(&mut self, model: &Model, update: &Update, store: &Store) -> Result<(), String> {
        let (revision, events) = (update.revision, &update.events);
        self.may_reach(model, revision)?;
        let mut expected: Vec<Event> = self.missing(model, revision).cloned().collect();
        if !self.request.previous || revision <= store.oldest_revision() {
            expected.iter_mut().for_each(|event| event.previous = None);
        }
        let is_expected = events.first().map(|first| first.change.revision()) == Some(revision)
            && expected.starts_with(events)
            && update.fragment == (events.len() < expected.len());
        if !is_expected {
            return Err(format!("returns {update:?}, not {expected:?}"));
        }
        self.received += events.len();
        if !update.fragment {
            self.received = 0;
            self.request.skip_to(revision);
        }
        Ok(())
    }

    /// The node has nothing more for the client up to a revision.
    pub fn progress(&mut self, model: &Model, revision: u64) -> Result<(), String> {
        self.may_reach(model, revision)?;
        if let Some(event) = self.missing(model, revision).next() {
            return Err(format!("reaches revision {revision} without {event:?}"));
        }
        self.request.skip_to(revision);
        Ok(())
    }

    /// The watch has read everything in this store, and reports this revision.
    pub fn caught_up(&mut self, model: &Model, revision: u64, store: &Store) -> Result<(), String> {
        let expected = store.revision().max(self.request.progress());
        if revision != expected {
            return Err(format!("stops at revision {revision}, not {expected}"));
        }
        self.progress(model, revision)
    }

    /// The watch ends because the changes up to a revision are gone.
    pub fn compacted(&self, revision: u64, store: &Store) -> Result<(), String> {
        if revision <= self.request.progress()
            || revision != store.compacted_revision_of(&self.request.keys)
        {
            return Err(format!("wrongly ends as compacted up to {revision}"));
        }
        Ok(())
    }
}
