//! Clones of the store from just before recent compactions.
//!
//! A client may write and immediately compact at that revision. etcd has queued the events for its
//! watchers by then. Our watches have no queue, so they read those events from a clone. The same
//! applies when the leader compacts a revision that alone exceeds the memory limit. Clones share
//! their contents, so together they hold at most the oldest one plus later writes.

use raftwerk_kv::{Command, IMPORT_VERSION, MigrationStep, Request, Store, Watch};
use std::collections::VecDeque;
use std::sync::Arc;

/// An open watch survives this many compactions.
pub(super) const WATCH_COMPACTIONS: usize = 64;

/// A clone is kept until this many entry bytes, plus the size of the compacted history, have been
/// applied. A reader as fast as the writers can therefore finish a revision of any size.
pub(super) const WATCH_GRACE_BYTES: u64 = 32 << 20;

/// Larger entries cannot be compactions, so most writes are not decoded twice.
const MAX_COMPACTION_BYTES: usize = 64;

/// The same bound for migration steps that compact. Few other entries use their format.
const MAX_MIGRATION_STEP_BYTES: usize = 8 << 10;

/// The overhead of an entry, for the tree nodes that it copies.
const ENTRY_BYTES: u64 = 1 << 10;

/// The copies, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct StoreCopies {
    copies: VecDeque<StoreCopy>,
    /// The total size of all entries so far. It measures the age of a copy.
    written: u64,
    /// The index of the last entry that was counted.
    applied: u64,
}

#[derive(Clone, Debug)]
struct StoreCopy {
    store: Arc<Store>,
    /// The value of `StoreCopies::written` when this copy was taken.
    written: u64,
    /// The bytes of history that the compaction has removed, once it is applied.
    removed: Option<u64>,
    /// The highest watch ID when this copy was taken. Later watches were opened after the
    /// compaction, and must not see what it removed.
    last_watch: u64,
}

impl StoreCopies {
    /// Keeps the store if this entry is going to compact it.
    pub fn keep_if_compacting(&mut self, store: &Store, entry: &[u8], last_watch: u64) {
        if compacts(store, entry) {
            self.copies.push_back(StoreCopy {
                store: Arc::new(store.clone()),
                written: self.written,
                removed: None,
                last_watch,
            });
        }
    }

    /// Counts an entry toward the age of the copies.
    pub fn count_entry(&mut self, index: u64, entry: &[u8]) {
        self.written += ENTRY_BYTES + entry.len() as u64;
        self.applied = index;
    }

    /// Call after applying an entry. If it was a compaction, records how much it removed.
    pub fn applied(&mut self, store: &Store) {
        if let Some(copy) = self.copies.back_mut().filter(|copy| copy.removed.is_none()) {
            let before = copy.store.history_bytes();
            copy.removed = Some(before.saturating_sub(store.history_bytes()));
        }
    }

    /// Removes and returns the copies that are too old or no longer needed. `all_idle` means that
    /// every watch has caught up.
    pub fn expire(&mut self, store: &Store, all_idle: bool) -> Vec<Arc<Store>> {
        // If the store is not at the last counted entry, it was installed from a snapshot. It then
        // shares no memory with the copies, so keeping them would be too expensive.
        let all = all_idle || store.applied() != self.applied;
        let is_old = |copy: &&StoreCopy| {
            all || self.written - copy.written > WATCH_GRACE_BYTES + copy.removed.unwrap_or(0)
        };
        let excess = self.copies.len().saturating_sub(WATCH_COMPACTIONS);
        let count = self.copies.iter().take_while(is_old).count().max(excess);
        self.copies.drain(..count).map(|copy| copy.store).collect()
    }

    /// The clone that has a watch's next revision. Never one that is newer than `published`.
    pub fn find(&self, id: u64, watch: &Watch, published: &Store) -> Option<&Arc<Store>> {
        let allowed = self.copies.iter().filter(|copy| id <= copy.last_watch);
        allowed
            .map(|copy| &copy.store)
            .take_while(|store| store.applied() < published.applied())
            .find(|store| watch.progress() < store.revision() && watch.check(store).is_ok())
    }
}

/// Whether applying `entry` may discard history. Long entries are ruled out without decoding them.
fn compacts(store: &Store, entry: &[u8]) -> bool {
    let max_len = match Request::version_of(entry) {
        IMPORT_VERSION.. => MAX_MIGRATION_STEP_BYTES,
        _ => MAX_COMPACTION_BYTES,
    };
    entry.len() <= max_len
        && Request::decode(entry).is_ok_and(|request| match request.command {
            Command::Compact { revision } => {
                (store.compacted_revision() + 1..=store.revision()).contains(&revision)
            }
            Command::Migration { step, .. } => {
                matches!(
                    step,
                    MigrationStep::Seal { .. } | MigrationStep::Activate { .. }
                )
            }
            _ => false,
        })
}
