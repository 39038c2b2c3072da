//! Shares the open watches of a group between the event loop and the tasks that serve clients.
//! This module is protocol-independent. The watch logic is in `raftwerk_node::watches`.
//!
//! The lock is never held while events are read or a store is freed.

use crate::limits::{WATCH_READ_STEPS, WATCH_UPDATE_BYTES};
use parking_lot::{Mutex, MutexGuard};
use raftwerk_kv::{Compacted, Keys, Store, Update, Watch};
use raftwerk_net::time_slice;
use raftwerk_node::watches::OpenWatches;
use std::sync::Arc;
use std::task::Poll;
use tokio::sync::Notify;

/// All watches of a group.
#[derive(Clone, Debug, Default)]
pub struct Watches(Arc<Mutex<OpenWatches<Arc<Notify>>>>);

/// The reader of one watch. Dropping it ends the watch.
#[derive(Debug)]
pub struct Watcher {
    id: u64,
    watch: Watch,
    wake: Arc<Notify>,
    registry: Watches,
}

impl Watches {
    /// The number of open watches.
    #[must_use]
    pub fn count(&self) -> usize {
        self.lock().keys().len()
    }

    /// Opens a watch on `store`. Called by the event loop.
    ///
    /// # Errors
    /// Its start is compacted.
    pub fn open(&self, watch: Watch, store: &Store) -> Result<Watcher, Compacted> {
        let wake = Arc::default();
        let id = self.lock().open(&watch, store, Arc::clone(&wake))?;
        // Old copies of the store are freed after the lock is released.
        let _published = self.lock().publish_without_waking(store);
        let registry = self.clone();
        Ok(Watcher {
            id,
            watch,
            wake,
            registry,
        })
    }

    /// Locks the registry, so that the event loop can lend it to the replica.
    pub fn lock(&self) -> MutexGuard<'_, OpenWatches<Arc<Notify>>> {
        self.0.lock()
    }
}

impl Watcher {
    /// Returns the next update, or `None` if the watch has caught up with this node. It waits only
    /// for time slices, and loses nothing if it is cancelled.
    ///
    /// # Errors
    /// The next revision is already compacted, because this watcher or this node fell too far
    /// behind.
    pub async fn try_next(&mut self) -> Result<Option<Update>, Compacted> {
        loop {
            time_slice::wait().await;
            // Get the version of the store that holds this watch's next events, and read it without
            // holding the registry's lock.
            let store = self.registry.lock().source(self.id, &mut self.watch);
            let read = self
                .watch
                .read_within(&store, WATCH_UPDATE_BYTES, WATCH_READ_STEPS)?;
            drop(store);
            // Without an update, `wait` registers this watch to be woken by the next change. It
            // returns false if a newer store has been published since the read, so read again.
            if let Poll::Ready(update) = read
                && (update.is_some() || self.registry.lock().wait(self.id, &self.watch))
            {
                return Ok(update);
            }
        }
    }

    /// After an update that held only part of a revision: an upper bound on the remaining events of
    /// that revision.
    pub fn rest_of_revision(&mut self) -> usize {
        let store = self.registry.lock().source(self.id, &mut self.watch);
        self.watch.rest_of_revision(&store)
    }

    /// Completes when there may be an update, or the watch has ended. Lets one task serve many
    /// watches.
    pub fn woken(&self) -> impl Future<Output = ()> + use<> {
        Arc::clone(&self.wake).notified_owned()
    }

    /// Notifying this completes [`Watcher::woken`].
    #[must_use]
    pub fn waker(&self) -> Arc<Notify> {
        Arc::clone(&self.wake)
    }

    /// The watched keys.
    #[must_use]
    pub fn keys(&self) -> &Keys {
        &self.watch.keys
    }

    /// The revision up to which all events were returned, as of the last read.
    #[must_use]
    pub fn progress(&self) -> u64 {
        self.watch.progress()
    }

    /// Whether all events up to `revision` were returned. An idle watch needs no read for this.
    #[must_use]
    pub fn has_reached(&self, revision: u64) -> bool {
        self.progress() >= revision
            || self.registry.lock().progress(self.id, &self.watch) >= revision
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.registry.lock().close(self.id, &mut self.watch);
        self.wake.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Request};
    use std::time::Duration;

    /// Applies a put and notifies the watches, as the event loop does.
    fn put(watches: &Watches, store: &mut Store, key: &str) {
        let index = store.applied() + 1;
        let entry = Request::from(Command::put(key, "")).encode();
        watches.lock().before_apply(store, index, &entry);
        let timestamp = 0;
        store.apply(index, timestamp, &entry);
        watches.lock().after_apply(store);
        let published = watches.lock().publish(store);
        published.wake.iter().for_each(|reader| reader.notify_one());
    }

    /// The filter excludes every change, so the watch must visit them all.
    #[tokio::test]
    async fn catching_up_lets_other_tasks_run() {
        let watches = Watches::default();
        let mut store = Store::new();
        let enable_mvcc = Request::from(Command::Compact { revision: 0 });
        store.apply(1, 0, &enable_mvcc.encode());
        (0..20_000).for_each(|_| put(&watches, &mut store, "a"));
        let mut watch = Watch::new(Keys::all(), 1);
        watch.puts = false;
        let mut watcher = watches.open(watch, &store).unwrap();
        let mut turns = 0;
        let mut read = std::pin::pin!(watcher.try_next());
        let update = loop {
            tokio::select! {
                biased;
                update = &mut read => break update,
                () = tokio::task::yield_now() => turns += 1,
            }
        };
        assert_eq!(update, Ok(None));
        assert!(turns > 1, "{turns}");
    }

    /// Another thread makes each write while the watcher is about to wait. The next write starts
    /// only after the watcher has seen this one, so a lost wakeup makes the test time out.
    #[tokio::test]
    async fn watcher_never_misses_a_wakeup() {
        let watches = Watches::default();
        let mut store = Store::new();
        // An empty store is at revision 1, so the first write creates revision 2.
        let after_revision = 1;
        let watch = Watch::new(Keys::all(), after_revision);
        let mut watcher = watches.open(watch, &store).unwrap();
        let (sender, keys) = std::sync::mpsc::sync_channel(1);
        std::thread::spawn(move || keys.iter().for_each(|key| put(&watches, &mut store, key)));
        for revision in 2..2_000 {
            sender.send("a").unwrap();
            let update = loop {
                if let Some(update) = watcher.try_next().await.unwrap() {
                    break update;
                }
                let woken = tokio::time::timeout(Duration::from_secs(60), watcher.woken());
                woken.await.expect("missed a wakeup");
            };
            assert_eq!(update.revision, revision);
        }
    }
}
