//! Key migrations and imports, during which the reference store follows the real one.
//!
//! A single group cannot tell whether the right keys were moved in or out. This module only records
//! them, and a checker in `raftwerk-lab` compares the records of all groups.

use super::Oracle;
use crate::world::checks::Checks;
use raftwerk_kv::{
    Command, CommandResult, Keys, Operation, Payload, Store, StoreError, Transaction,
};

/// Whether a request was rejected because a key migration or an import has *sealed* its keys
/// against writes. Sessions do not cache such a response.
pub(crate) fn is_rejected_as_sealed(command: &Command, result: &CommandResult) -> bool {
    match result {
        CommandResult::Rejected(StoreError::Sealed) => true,
        CommandResult::Rejected(StoreError::Importing) => {
            !matches!(command, Command::Migration { .. })
        }
        _ => false,
    }
}

/// When a key migration is aborted because of a conflicting key, a node reads a key range to name
/// that key in its message. Returns whether this transaction is such a read. Simulated clients
/// never read key ranges, so every range read is one.
pub(super) fn is_conflict_search(transaction: &Transaction) -> bool {
    let first = transaction.success.first();
    transaction.is_read_only()
        && matches!(first, Some(Operation::Range(range)) if !matches!(range.keys, Keys::One(_)))
}

impl Checks {
    /// Records a node's store after one step of a key migration between Raft groups.
    pub fn on_migration(&mut self, store: &Store) {
        // Every node applies the step, but only the first one to do so is recorded.
        if store.applied() > self.oracle.last_migration_index {
            self.oracle.copy_changes_from(store);
        }
    }

    /// A key migration takes several steps, each of which is a log entry. Returns the log index of
    /// the newest migration's first step, or 0 if there has been no migration.
    pub fn migration_began(&self) -> u64 {
        self.oracle.migration_start_index
    }

    /// The copy of the real store that was saved after the last migration step at or before this
    /// log index.
    pub fn store_after_step(&self, index: u64) -> Option<&Store> {
        let stores = &self.oracle.stores_after_migration_steps;
        stores.iter().rfind(|store| store.applied() <= index)
    }
}

impl Oracle {
    /// Makes the reference store equal to the real store after a step of a key migration, whose
    /// effect the reference store cannot compute itself.
    fn copy_changes_from(&mut self, store: &Store) {
        self.last_migration_index = store.applied();
        self.revision = store.revision();
        if store.last_migration_id() > self.migration_id {
            self.migration_id = store.last_migration_id();
            self.migration_start_index = self.last_migration_index;
        }
        // Compare every key that either store knows, so that removed keys are found too.
        let mut keys: Vec<Payload> = self.newest_change_by_key.keys().cloned().collect();
        for item in store.range(b"", None, usize::MAX).items {
            keys.push(item.key);
        }
        for key in &keys {
            if store.get(key).as_ref() != self.current_item(key) {
                self.record_change(self.last_migration_index, key, store.get(key));
            }
        }
        self.leases = store.leases().map(|lease| lease.id).collect();
        self.oldest_revision = Some(store.oldest_revision());
        self.stores_after_migration_steps.push(store.clone());
    }
}
