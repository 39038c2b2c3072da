//! The events that a watch must return, according to the reference store.
//!
//! An update must equal the model's next events that match the client's request. That one
//! comparison covers etcd's guarantees: events are ordered, unique, gapless, atomic per revision,
//! resumable and filtered, and carry the right previous version and create revision. A progress
//! notification advances the client, so no earlier event may be missing or arrive later. Only the
//! compaction revision is taken from the node's own store.

use crate::runner::CheckError;
use raftwerk_kv::{Change, Event, Payload, Store, Update, Watch};
use raftwerk_sim::{GroupView, ModelChange};

/// Every change of the run, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    events: Vec<Event>,
    /// The keys that migrations have added or removed, with their revisions.
    migrated: Vec<(u64, Payload)>,
}

impl Model {
    /// Appends the group's new changes.
    pub fn follow(&mut self, group: GroupView) {
        while let Some(next) = group.model_change(self.events.len() + self.migrated.len()) {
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
    /// The request with which the client would reconnect. Its `progress()` is the last revision
    /// that the client has received completely.
    pub request: Watch,
    /// A large revision arrives in several fragments. This counts the events that the client has
    /// received of the revision after `request.progress()`.
    received: usize,
}

impl Position {
    pub fn new(request: Watch) -> Position {
        Position {
            request,
            received: 0,
        }
    }

    /// The events up to revision `until` that the client has not received yet.
    fn missing<'a>(&'a self, model: &'a Model, until: u64) -> impl Iterator<Item = &'a Event> {
        let request = &self.request;
        let events = &model.events;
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

    /// Checks that the watch does not advance to revision `until` past a migration of one of its
    /// keys.
    ///
    /// A key that migrates to or from another Raft group produces no event, so the node must cancel
    /// the watch instead. A migration at the watch's very first revision is allowed, because a
    /// client restarts its canceled watch there.
    fn check_no_migration(&self, model: &Model, until: u64) -> Result<(), CheckError> {
        let first = self.request.progress() + 1;
        let mut passed = model
            .migrated
            .iter()
            .filter(|(migrated_at, _)| first < *migrated_at && *migrated_at <= until);
        match passed.find(|(_, key)| self.request.keys.contains(key)) {
            Some((migrated_at, _)) => {
                Err(format!("misses the migration at revision {migrated_at}").into())
            }
            None => Ok(()),
        }
    }

    /// Checks an update against the model, and advances past it.
    pub fn update(
        &mut self,
        model: &Model,
        update: &Update,
        store: &Store,
    ) -> Result<(), CheckError> {
        let revision = update.revision;
        let events = &update.events;
        self.check_no_migration(model, revision)?;
        let mut expected: Vec<Event> = self.missing(model, revision).cloned().collect();
        // An event includes the key's previous value only if the watch asked for that, and the
        // store still has the revision before the event.
        if !self.request.previous || revision <= store.oldest_revision() {
            expected.iter_mut().for_each(|event| event.previous = None);
        }
        // The update must be a prefix of the revision's missing events, and be marked as a fragment
        // exactly if more of them follow.
        let is_expected = events.first().map(|first| first.change.revision()) == Some(revision)
            && expected.starts_with(events)
            && update.fragment == (events.len() < expected.len());
        if !is_expected {
            return Err(format!("returns {update:?}, not {expected:?}").into());
        }
        self.received += events.len();
        if !update.fragment {
            self.received = 0;
            self.request.skip_to(revision);
        }
        Ok(())
    }

    /// Checks that no event up to `revision` is missing, and advances to it.
    pub fn progress(&mut self, model: &Model, revision: u64) -> Result<(), CheckError> {
        self.check_no_migration(model, revision)?;
        if let Some(event) = self.missing(model, revision).next() {
            return Err(format!("reaches revision {revision} without {event:?}").into());
        }
        self.request.skip_to(revision);
        Ok(())
    }

    /// Checks the revision that a watch reports once it has read everything in `store`.
    pub fn caught_up(
        &mut self,
        model: &Model,
        revision: u64,
        store: &Store,
    ) -> Result<(), CheckError> {
        let expected = store.revision().max(self.request.progress());
        if revision != expected {
            return Err(format!("stops at revision {revision}, not {expected}").into());
        }
        self.progress(model, revision)
    }

    /// Checks a watch that was canceled because the store is compacted up to `revision`. The client
    /// must still need that revision, and the store must really have compacted the watched keys up
    /// to it.
    pub fn compacted(&self, revision: u64, store: &Store) -> Result<(), CheckError> {
        if revision <= self.request.progress()
            || revision != store.compacted_revision_of(&self.request.keys)
        {
            return Err(format!("wrongly ends as compacted up to {revision}").into());
        }
        Ok(())
    }
}
