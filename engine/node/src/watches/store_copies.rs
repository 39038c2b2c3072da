//! Clones of the store from just before recent compactions.
//!
//! A client may write and immediately compact at that revision. etcd has queued the events for its
//! watchers by then. Our watches have no queue, so they read those events from a clone. The same
//! applies when the leader compacts a revision that alone exceeds the memory limit. Clones share
//! their contents, so together they hold at most the oldest one plus later writes.

use raftwerk_kv::{Command, IMPORT_VERSION, MigrationStep, Request, Store, Watch};
use std::collections::VecDeque;
use std::sync::Arc;

/// Each compaction adds one copy, so a watch that does not read survives this many compactions.
pub(super) const MAX_COPIES: usize = 64;

/// The age of a copy is the total size of the entries that were applied after it was taken. A copy
/// is dropped when its age exceeds this limit plus the size of the history that its compaction
/// removed. A watch that reads as fast as clients write can thus finish a revision of any size.
/// A node with little free memory uses a lower limit.
pub(super) const MAX_COPY_AGE_BYTES: u64 = 32 << 20;

/// Larger entries cannot be compactions, so most writes are not decoded twice.
const MAX_COMPACTION_BYTES: usize = 64;

/// The same bound for migration steps that compact. Few other entries use their format.
const MAX_MIGRATION_STEP_BYTES: usize = 8 << 10;

/// The overhead of an entry, for the tree nodes that it copies.
const ENTRY_OVERHEAD_BYTES: u64 = 1 << 10;

/// The copies, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct StoreCopies {
    copies: VecDeque<StoreCopy>,
    /// The total size of all entries so far. It measures the age of a copy.
    total_entry_bytes: u64,
    last_counted_index: u64,
    /// The age limit that the node's free memory allows, if it is known.
    pub memory_limit: Option<u64>,
}

#[derive(Clone, Debug)]
struct StoreCopy {
    store: Arc<Store>,
    /// The value of `StoreCopies::total_entry_bytes` when this copy was taken.
    entry_bytes_when_taken: u64,
    /// The bytes of history that the compaction has removed, once it is applied.
    compacted_bytes: Option<u64>,
    /// The highest watch ID when this copy was taken. Later watches were opened after the
    /// compaction, and must not see what it removed.
    last_watch_id: u64,
}

impl StoreCopies {
    /// Keeps a clone of the store if this entry is going to compact it.
    pub fn keep_if_compacting(&mut self, store: &Store, entry: &[u8], last_watch_id: u64) {
        if compacts(store, entry) {
            self.copies.push_back(StoreCopy {
                store: Arc::new(store.clone()),
                entry_bytes_when_taken: self.total_entry_bytes,
                compacted_bytes: None,
                last_watch_id,
            });
        }
    }

    /// Adds an entry to the running total of applied bytes, by which the age of a copy is measured.
    pub fn count_entry(&mut self, index: u64, entry: &[u8]) {
        self.total_entry_bytes += ENTRY_OVERHEAD_BYTES + entry.len() as u64;
        self.last_counted_index = index;
    }

    /// Call after applying an entry. If it was a compaction, records how much it removed.
    pub fn applied(&mut self, store: &Store) {
        if let Some(copy) = self
            .copies
            .back_mut()
            .filter(|copy| copy.compacted_bytes.is_none())
        {
            let before = copy.store.history_bytes();
            copy.compacted_bytes = Some(before.saturating_sub(store.history_bytes()));
        }
    }

    /// Removes and returns the copies that are too old or no longer needed. `all_idle` means that
    /// every watch has caught up.
    pub fn expire(&mut self, store: &Store, all_idle: bool) -> Vec<Arc<Store>> {
        let max_age = self
            .memory_limit
            .unwrap_or(u64::MAX)
            .min(MAX_COPY_AGE_BYTES);
        // If the store is not at the last counted entry, it was installed from a snapshot. It then
        // shares no memory with the copies, so keeping them would be too expensive.
        let expires_all = all_idle || store.applied() != self.last_counted_index;
        // A copy's age is the size of the entries applied since it was taken. It is kept longer if
        // its compaction removed much history, because a watch needs longer to read that.
        let is_old = |copy: &&StoreCopy| {
            expires_all
                || self.total_entry_bytes - copy.entry_bytes_when_taken
                    > max_age + copy.compacted_bytes.unwrap_or(0)
        };
        let excess = self.copies.len().saturating_sub(MAX_COPIES);
        let count = self.copies.iter().take_while(is_old).count().max(excess);
        self.copies.drain(..count).map(|copy| copy.store).collect()
    }

    /// The compacted history that only the copies keep in memory.
    pub fn bytes(&self) -> u64 {
        self.copies
            .iter()
            .filter_map(|copy| copy.compacted_bytes)
            .sum()
    }

    /// The oldest copy from which watch `id` can still read its next revision. Only copies that are
    /// older than `published`, the store that readers currently see, are considered.
    pub fn find(&self, id: u64, watch: &Watch, published: &Store) -> Option<&Arc<Store>> {
        // A watch that was opened after a compaction must not see what that compaction removed.
        let allowed = self.copies.iter().filter(|copy| id <= copy.last_watch_id);
        allowed
            .map(|copy| &copy.store)
            .take_while(|store| store.applied() < published.applied())
            .find(|store| watch.progress() < store.revision() && watch.check(store).is_ok())
    }
}

/// Whether applying `entry` may discard history, as a compaction and two steps of a key migration
/// do. Long entries are ruled out without decoding them.
fn compacts(store: &Store, entry: &[u8]) -> bool {
    let max_len = match Request::version_of(entry) {
        // Migration steps exist only from this request format on.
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
