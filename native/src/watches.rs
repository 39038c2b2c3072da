//! The open watches of a node, between the event loop and the tasks that serve clients. Nothing here
//! knows a protocol.
//!
//! The loop notes which watches each entry concerns. Once a turn it publishes a copy of the store,
//! which shares its contents, and wakes their readers. Each reader takes its events from the newest
//! copy, on its own thread and at its own pace. So there is no queue, and the loop never waits for
//! a client. Only applied entries are seen, on leaders and followers alike.
//!
//! A compaction does not overtake a reader that is only a little behind: see `uncompacted`.

mod uncompacted;

use crate::limits::WATCH_UPDATE_BYTES;
use raftwerk_kv::{Compacted, Keys, Store, Update, Watch, Watchers};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use uncompacted::StoreCopies;

/// All watches of a node.
#[derive(Clone, Debug)]
pub struct Watches {
    limit: usize,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug, Default)]
struct Shared {
    /// Empty while all watches are quiet: as long as a copy exists, writes have to copy tree nodes.
    store: Arc<Store>,
    uncompacted: StoreCopies,
    waiting: Watchers,
    readers: BTreeMap<u64, (Arc<Notify>, Keys)>,
    last_id: u64,
}

/// Why a watch was not opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchRefusal {
    /// Its start is compacted.
    Compacted(Compacted),
    /// The node already has this many, which is its limit.
    TooMany(usize),
}

/// The reader of one watch. Dropping it ends the watch.
#[derive(Debug)]
pub struct Watcher {
    id: u64,
    watch: Watch,
    wake: Arc<Notify>,
    all: Watches,
}

impl Watches {
    /// Room for this many watches.
    #[must_use]
    pub fn new(limit: usize) -> Watches {
        let shared = Arc::default();
        Watches { limit, shared }
    }

    /// How many are open.
    #[must_use]
    pub fn count(&self) -> usize {
        self.lock().readers.len()
    }

    /// What the oldest of them watch.
    #[must_use]
    pub fn keys(&self, most: usize) -> Vec<Keys> {
        let shared = self.lock();
        let readers = shared.readers.values().take(most);
        readers.map(|(_, keys)| keys.clone()).collect()
    }

    /// For the loop: opens a watch of its store.
    ///
    /// # Errors
    /// See [`WatchRefusal`].
    pub fn open(&self, watch: Watch, store: &Store) -> Result<Watcher, WatchRefusal> {
        let known = store.can_watch(watch.progress());
        known.map_err(WatchRefusal::Compacted)?;
        let mut shared = self.lock();
        if shared.readers.len() >= self.limit {
            return Err(WatchRefusal::TooMany(self.limit));
        }
        shared.last_id += 1;
        let (id, wake) = (shared.last_id, Arc::default());
        shared
            .readers
            .insert(id, (Arc::clone(&wake), watch.keys.clone()));
        drop(shared);
        self.publish(store);
        let all = self.clone();
        Ok(Watcher {
            id,
            watch,
            wake,
            all,
        })
    }

    /// For the loop: this entry is about to be applied.
    pub fn prepare(&self, store: &Store, index: u64, entry: &[u8]) {
        let shared = &mut *self.lock();
        if shared.readers.len() > shared.waiting.quiet() {
            shared.uncompacted.keep(store, entry, shared.last_id);
        }
        shared.uncompacted.count(index, entry);
    }

    /// For the loop: an entry was applied.
    pub fn note(&self, store: &Store) {
        self.lock().waiting.note(store);
    }

    /// For the loop: lets the readers see this store, and wakes those that it concerns.
    pub fn publish(&self, store: &Store) {
        let mut shared = self.lock();
        shared.waiting.note(store);
        let all_quiet = shared.readers.len() == shared.waiting.quiet();
        let _expired = shared.uncompacted.expire(store, all_quiet);
        let copy = if all_quiet {
            (shared.store.applied() > 0).then(Store::new)
        } else {
            (shared.store.applied() != store.applied()).then(|| store.clone())
        };
        let _old = copy.map(|copy| std::mem::replace(&mut shared.store, Arc::new(copy)));
        let due = shared.waiting.take_due();
        let due = due.iter().filter_map(|id| shared.readers.get(id));
        let due: Vec<Arc<Notify>> = due.map(|(wake, _)| Arc::clone(wake)).collect();
        // Each reader needs the lock first, and freeing the old copy may take long.
        drop(shared);
        due.iter().for_each(|reader| reader.notify_one());
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Watcher {
    /// The next update, without waiting; `None`: the watch has caught up with this node.
    ///
    /// # Errors
    /// The reader or this node was so far behind that the next revision is compacted.
    pub fn try_next(&mut self) -> Result<Option<Update>, Compacted> {
        let mut shared = self.all.lock();
        shared.waiting.resume(self.id, &mut self.watch);
        loop {
            let older = shared
                .uncompacted
                .find(self.id, self.watch.progress(), &shared.store);
            let store = Arc::clone(older.unwrap_or(&shared.store));
            drop(shared);
            if let Some(update) = self.watch.read(&store, WATCH_UPDATE_BYTES)? {
                return Ok(Some(update));
            }
            drop(store);
            shared = self.all.lock();
            // Otherwise there is a newer copy, and no turn may follow soon.
            if self.watch.progress() >= shared.store.revision() {
                shared.waiting.wait(self.id, &self.watch);
                return Ok(None);
            }
        }
    }

    /// Waits for the next update. Nothing is lost if the wait is cancelled.
    ///
    /// # Errors
    /// See [`Watcher::try_next`].
    pub async fn next(&mut self) -> Result<Update, Compacted> {
        loop {
            if let Some(update) = self.try_next()? {
                return Ok(update);
            }
            self.wake.notified().await;
        }
    }

    /// Returns when there may be a new update, or the watch has ended. For a task with many watches.
    pub fn woken(&self) -> impl Future<Output = ()> + use<> {
        Arc::clone(&self.wake).notified_owned()
    }

    /// The keys that it watches.
    #[must_use]
    pub fn keys(&self) -> &Keys {
        &self.watch.keys
    }

    /// The revision up to which all events were returned, as of the last read.
    #[must_use]
    pub fn progress(&self) -> u64 {
        self.watch.progress()
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        let mut shared = self.all.lock();
        shared.waiting.resume(self.id, &mut self.watch);
        shared.readers.remove(&self.id);
        self.wake.notify_one();
    }
}

#[cfg(test)]
mod tests;
