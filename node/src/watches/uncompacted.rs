//! Copies of the store from just before the latest compactions.
//!
//! A client may write and at once compact at the newest revision. By then etcd has queued the events
//! for its watchers. Ours have no queue, so they read them from a copy. The same holds when
//! the leader compacts a revision that alone exceeds the bound of memory. The copies share their
//! contents: together they hold at most the oldest one and what was written since.

use raftwerk_kv::{Command, HandOverStep, IMPORT_VERSION, Request, Store, Watch};
use std::collections::VecDeque;
use std::sync::Arc;

/// An open watch can still read what this many compactions have removed.
pub(super) const WATCH_COMPACTIONS: usize = 64;

/// It can until this many bytes of entries have followed the compaction, and as many more as the
/// compaction has removed. So a reader that is as fast as the writers finishes a revision of any size.
pub(super) const WATCH_GRACE_BYTES: u64 = 32 << 20;

/// No compaction is longer, so most writes need not be decoded twice.
const COMPACTION_BYTES: usize = 64;

/// Nor is a step of a hand-over that compacts, and few other entries have its format.
const HAND_OVER_BYTES: usize = 8 << 10;

/// What an entry counts beside its length, for the tree nodes that it copies.
const ENTRY_BYTES: u64 = 1 << 10;

/// The copies, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct StoreCopies {
    copies: VecDeque<StoreCopy>,
    /// The bytes of all entries so far, and the index of the last.
    written: u64,
    applied: u64,
}

#[derive(Clone, Debug)]
struct StoreCopy {
    store: Arc<Store>,
    written: u64,
    /// The bytes of history that the compaction has removed, once it is applied.
    removed: Option<u64>,
    /// Later watches were opened after the compaction, and must not see what it removed.
    last_watch: u64,
}

impl StoreCopies {
    /// Keeps the store if this entry is going to compact it.
    pub fn keep(&mut self, store: &Store, entry: &[u8], last_watch: u64) {
        if compacts(store, entry) {
            self.copies.push_back(StoreCopy {
                store: Arc::new(store.clone()),
                written: self.written,
                removed: None,
                last_watch,
            });
        }
    }

    /// Every entry makes the copies older.
    pub fn count(&mut self, index: u64, entry: &[u8]) {
        self.written += ENTRY_BYTES + entry.len() as u64;
        self.applied = index;
    }

    /// An entry was applied. If a copy was kept for it, notes how much it has removed.
    pub fn applied(&mut self, store: &Store) {
        if let Some(copy) = self.copies.back_mut().filter(|copy| copy.removed.is_none()) {
            let before = copy.store.history_bytes();
            copy.removed = Some(before.saturating_sub(store.history_bytes()));
        }
    }

    /// Removes the copies that are beyond the limits or of no use. The caller frees them.
    pub fn expire(&mut self, store: &Store, all_quiet: bool) -> Vec<Arc<Store>> {
        // A store that came as a snapshot shares nothing with them.
        let all = all_quiet || store.applied() != self.applied;
        let is_old = |copy: &&StoreCopy| {
            all || self.written - copy.written > WATCH_GRACE_BYTES + copy.removed.unwrap_or(0)
        };
        let surplus = self.copies.len().saturating_sub(WATCH_COMPACTIONS);
        let count = self.copies.iter().take_while(is_old).count().max(surplus);
        self.copies.drain(..count).map(|copy| copy.store).collect()
    }

    /// The copy in which a watch finds its next revision; none that is newer than `published`.
    pub fn find(&self, id: u64, watch: &Watch, published: &Store) -> Option<&Arc<Store>> {
        let allowed = self.copies.iter().filter(|copy| id <= copy.last_watch);
        allowed
            .map(|copy| &copy.store)
            .take_while(|store| store.applied() < published.applied())
            .find(|store| watch.progress() < store.revision() && watch.check(store).is_ok())
    }
}

fn compacts(store: &Store, entry: &[u8]) -> bool {
    let longest = match Request::version_of(entry) {
        IMPORT_VERSION.. => HAND_OVER_BYTES,
        _ => COMPACTION_BYTES,
    };
    entry.len() <= longest
        && Request::decode(entry).is_ok_and(|request| match request.command {
            Command::Compact { revision } => {
                (store.compacted_revision() + 1..=store.revision()).contains(&revision)
            }
            Command::HandOver { step, .. } => {
                matches!(step, HandOverStep::Seal { .. } | HandOverStep::Keep { .. })
            }
            _ => false,
        })
}
