//! Hand-overs and imports of keys, in which the plain state machine follows the store.
//!
//! Whether the right keys have left or arrived cannot be judged within one group. So they are only noted
//! here, as changes of their own kind, and the laboratory compares those of all groups.

use super::Oracle;
use crate::checks::Checks;
use raftwerk_kv::{Answer, Command, Keys, Operation, Payload, Store, StoreError, Transaction};

/// Whether a request was refused because a hand-over has sealed its keys, or an import all. Its session
/// forgets such an answer.
pub(crate) fn is_rejected_as_sealed(command: &Command, answer: &Answer) -> bool {
    match answer {
        Answer::Refused(StoreError::Sealed) => true,
        Answer::Refused(StoreError::Importing) => !matches!(command, Command::HandOver { .. }),
        _ => false,
    }
}

/// Whether a node is looking for the key to name in an abort message. No client reads intervals.
pub(super) fn is_conflict_search(transaction: &Transaction) -> bool {
    let first = transaction.success.first();
    transaction.only_reads()
        && matches!(first, Some(Operation::Range(range)) if !matches!(range.keys, Keys::One(_)))
}

impl Checks {
    /// A node has taken a step of a hand-over, and has this store now.
    pub fn on_migration(&mut self, store: &Store) {
        if store.applied() > self.oracle.last_step {
            self.oracle.follow(store);
        }
    }

    /// The index of the first step of the newest hand-over; 0 if there was none.
    pub fn migration_began(&self) -> u64 {
        self.oracle.migration.1
    }

    /// The store after the last step of a hand-over up to an index.
    pub fn store_after_step(&self, index: u64) -> Option<&Store> {
        let stores = &self.oracle.after_steps;
        stores.iter().rfind(|store| store.applied() <= index)
    }
}

impl Oracle {
    fn follow(&mut self, store: &Store) {
        (self.last_step, self.revision) = (store.applied(), store.revision());
        if store.last_hand_over() > self.migration.0 {
            self.migration = (store.last_hand_over(), self.last_step);
        }
        let mut keys: Vec<Payload> = self.newest.keys().cloned().collect();
        for item in store.range(b"", None, usize::MAX).items {
            keys.push(item.key);
        }
        for key in &keys {
            if store.get(key).as_ref() != self.item(key) {
                self.record(self.last_step, key, store.get(key));
            }
        }
        self.leases = store.leases().map(|lease| lease.id).collect();
        self.compacted = Some(store.oldest_revision());
        self.after_steps.push(store.clone());
    }
}
