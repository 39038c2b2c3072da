//! A replica's open watches: which ones a change wakes, and which store each one reads.
//!
//! The driver reports each entry, and publishes a cheap clone of the store once per loop iteration.
//! Each reader has its own cursor (a [`Watch`]) and reads the latest clone at its own pace, on any
//! thread. There is no queue, so the replica never waits for a client. Watches see only applied
//! entries, on leaders and followers alike.
//!
//! A compaction does not cancel a reader that is only slightly behind: see `store_copies`.

mod store_copies;

use raftwerk_kv::{Compacted, Keys, Store, Watch, Watchers};
use std::collections::BTreeMap;
use std::sync::Arc;
use store_copies::StoreCopies;

/// One change can wake any number of watches, so they are woken over several loop iterations.
pub(crate) const MAX_WOKEN_AT_ONCE: usize = 2_048;

/// All watches of a replica. `R` is whatever the driver needs to wake a reader.
#[derive(Clone, Debug)]
pub struct OpenWatches<R> {
    /// Empty while all watches are idle, because a live clone forces writes to copy tree nodes.
    store: Arc<Store>,
    /// Clones from before recent compactions, for watches that have not read those revisions yet.
    uncompacted: StoreCopies,
    /// The watches that have read everything (the idle ones), until a change wakes them.
    waiting: Watchers,
    /// The reader and the watched keys of each open watch, by watch ID.
    readers: BTreeMap<u64, (R, Keys)>,
    last_id: u64,
}

/// The result of [`OpenWatches::publish`]. Dropping it frees old copies of the store, which may
/// take long.
#[derive(Debug)]
pub struct Published<R> {
    /// The readers that have something new to read.
    pub wake: Vec<R>,
    _replaced: Option<Arc<Store>>,
    /// Copies from before a compaction that no reader needs any more.
    pub expired: Vec<Arc<Store>>,
}

impl<R> Default for OpenWatches<R> {
    fn default() -> OpenWatches<R> {
        OpenWatches {
            store: Arc::default(),
            uncompacted: StoreCopies::default(),
            waiting: Watchers::default(),
            readers: BTreeMap::new(),
            last_id: 0,
        }
    }
}

impl<R: Clone> OpenWatches<R> {
    /// The watched keys, oldest watch first.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Keys> {
        self.readers.values().map(|(_, keys)| keys)
    }

    /// Opens a watch, and returns its ID. Publish the store before the watch is read.
    ///
    /// # Errors
    /// Its start is compacted.
    pub fn open(&mut self, watch: &Watch, store: &Store, reader: R) -> Result<u64, Compacted> {
        watch.check(store)?;
        self.last_id += 1;
        self.readers
            .insert(self.last_id, (reader, watch.keys.clone()));
        Ok(self.last_id)
    }

    /// Ends a watch.
    pub fn close(&mut self, id: u64, watch: &mut Watch) {
        // `resume` unregisters the watch if it is waiting for a change.
        self.waiting.resume(id, watch);
        self.readers.remove(&id);
    }

    /// Call before applying an entry. If the entry is a compaction and some watch is still reading,
    /// this keeps a clone of the store, from which that watch can read the compacted revisions.
    pub fn before_apply(&mut self, store: &Store, index: u64, entry: &[u8]) {
        let has_active_watch = self.readers.len() > self.waiting.idle_count();
        if has_active_watch {
            self.uncompacted
                .keep_if_compacting(store, entry, self.last_id);
        }
        self.uncompacted.count_entry(index, entry);
    }

    /// Limits the memory that watches keep after a compaction, not counting the first compaction
    /// that they have missed. It takes effect in [`OpenWatches::publish`].
    pub(crate) fn limit_retained(&mut self, bytes: u64) {
        self.uncompacted.memory_limit = Some(bytes);
    }

    /// The compacted history that stays in memory for watches that are behind.
    #[must_use]
    pub fn retained_bytes(&self) -> u64 {
        self.uncompacted.bytes()
    }

    /// Call after applying an entry.
    pub fn after_apply(&mut self, store: &Store) {
        self.uncompacted.applied(store);
        self.waiting.observe(store);
    }

    /// Gives the watches' readers a clone of `store` to read from, and returns the readers to wake.
    pub fn publish(&mut self, store: &Store) -> Published<R> {
        self.waiting.observe(store);
        let due_ids = self.waiting.take_due(MAX_WOKEN_AT_ONCE);
        let due_readers = due_ids.iter().filter_map(|id| self.readers.get(id));
        Published {
            wake: due_readers.map(|(reader, _)| reader.clone()).collect(),
            ..self.publish_without_waking(store)
        }
    }

    /// Only gives the readers a clone of `store`, which a new watch needs before its first read.
    pub fn publish_without_waking(&mut self, store: &Store) -> Published<R> {
        let all_idle = self.readers.len() == self.waiting.idle_count();
        // If all watches are idle, nobody needs the published clone, so an empty store replaces it.
        // Otherwise it is replaced if it is stale. `None` keeps it.
        let replacement = if all_idle {
            let holds_clone = self.store.applied() > 0;
            holds_clone.then(Store::new)
        } else {
            let is_stale = self.store.applied() != store.applied();
            is_stale.then(|| store.clone())
        };
        Published {
            wake: Vec::new(),
            _replaced: replacement.map(|new| std::mem::replace(&mut self.store, Arc::new(new))),
            expired: self.uncompacted.expire(store, all_idle),
        }
    }

    /// Whether more readers are to be woken. The driver must then publish again without waiting.
    #[must_use]
    pub fn has_readers_to_wake(&self) -> bool {
        self.waiting.has_due()
    }

    /// The revision up to which a watch has no unread events. Unlike a read, this costs an idle
    /// watch nothing.
    #[must_use]
    pub fn progress(&self, id: u64, watch: &Watch) -> u64 {
        watch.progress().max(self.waiting.progress(id).unwrap_or(0))
    }

    /// The store in which a watch finds its next events, with [`Watch::read`]. This is the
    /// published store, or a clone from before a compaction if the watch has not read up to that
    /// point yet.
    pub fn source(&mut self, id: u64, watch: &mut Watch) -> Arc<Store> {
        self.waiting.resume(id, watch);
        let older = self.uncompacted.find(id, watch, &self.store);
        Arc::clone(older.unwrap_or(&self.store))
    }

    /// Call when a watch has found nothing in its source. Returns true if it has caught up and will
    /// be woken, or false if it must read a newer source now.
    pub fn wait(&mut self, id: u64, watch: &Watch) -> bool {
        let caught_up = watch.progress() >= self.store.revision();
        if caught_up {
            self.waiting.wait(id, watch);
        }
        caught_up
    }
}

#[cfg(test)]
mod tests;
