//! The parts of the reference store that the playground does not use: leases, compaction, and the
//! changes that watches must return.

use super::{NO_LEASE, Oracle};
use crate::world::checks::Checks;
use raftwerk_kv::{Command, CommandResult, KeyValue, Operation, StoreError};

/// A change of one key in the reference store.
#[derive(Clone, Copy, Debug)]
pub struct ModelChange<'a> {
    /// The index of the entry that made the change.
    pub index: u64,
    /// The revision of the store afterwards.
    pub revision: u64,
    /// Whether a key migration moved the key in or out. Watches do not report such changes.
    pub is_migrated: bool,
    /// The key's record before the change; `None` if it did not exist.
    pub before: Option<&'a KeyValue>,
    /// The key's record after the change; `None` if it was deleted.
    pub after: Option<&'a KeyValue>,
}

impl Checks {
    /// The reference store's change with this zero-based number, counting the changes of all keys
    /// in log order.
    pub fn model_change(&self, number: usize) -> Option<ModelChange<'_>> {
        let changes = &self.oracle.changes;
        let change = changes.get(number)?;
        Some(ModelChange {
            index: change.index,
            revision: change.revision,
            is_migrated: change.is_migrated,
            before: change
                .previous_change
                .and_then(|position| changes.get(position)?.item.as_ref()),
            after: change.item.as_ref(),
        })
    }
}

impl Oracle {
    /// The real store keeps no past versions of keys until it first sees one of these commands,
    /// even if it then rejects the command. The reference store must start at the same entry.
    pub(super) fn start_versions_if_needed(&mut self, command: &Command) {
        if let Command::Transaction(_)
        | Command::Compact { .. }
        | Command::GrantLease { .. }
        | Command::RevokeLeases { .. }
        | Command::SharedLeases { .. }
        | Command::SetSettings { .. }
        | Command::Migration { .. } = command
        {
            self.keep_versions();
        }
    }

    /// Starts the version history, unless it has started.
    pub fn keep_versions(&mut self) {
        // Earlier versions were not kept, so the oldest readable revision is the current one. A
        // store at revision 1 has never been written and lacks nothing, which 0 stands for.
        let oldest = if self.revision == 1 { 0 } else { self.revision };
        self.oldest_revision.get_or_insert(oldest);
    }

    pub(super) fn compact(&mut self, target: u64) -> CommandResult {
        let revision = self.revision;
        if target > revision {
            return CommandResult::Rejected(StoreError::Future { revision });
        }
        // Reject a target at or below the last compaction. An oldest revision of 0 means that
        // nothing has been compacted, so even a target of 0 passes.
        let is_already_compacted = |oldest: &u64| *oldest > 0 && target <= *oldest;
        if let Some(revision) = self.oldest_revision.filter(is_already_compacted) {
            return CommandResult::Rejected(StoreError::Compacted { revision });
        }
        self.oldest_revision = Some(target);
        CommandResult::Compacted { revision }
    }

    pub(super) fn grant_lease(&mut self, lease: i64) -> CommandResult {
        assert_ne!(lease, 0, "simulated clients choose their lease IDs");
        if self.leases.contains(&lease) {
            return CommandResult::Rejected(StoreError::LeaseExists);
        }
        self.leases.push(lease);
        let revision = self.revision;
        CommandResult::LeaseGranted { lease, revision }
    }

    pub(super) fn revoke_leases(&mut self, index: u64, leases: &[i64]) -> CommandResult {
        let next_revision = self.revision + 1;
        let old_lease_count = self.leases.len();
        self.leases.retain(|lease| !leases.contains(lease));
        for lease in leases {
            self.remove_matching(index, next_revision, |item| item.lease == *lease);
        }
        CommandResult::LeasesRevoked {
            count: (old_lease_count - self.leases.len()) as u64,
            revision: self.revision,
        }
    }

    /// Whether a put names a lease that does not exist.
    pub(super) fn lacks_lease(&self, operations: &[Operation]) -> bool {
        let is_missing = |lease| lease != NO_LEASE && !self.leases.contains(&lease);
        operations
            .iter()
            .any(|operation| matches!(operation, Operation::Put(put) if put.lease.is_some_and(is_missing)))
    }

    /// Deletes the selected keys in key order, and returns them.
    pub(super) fn remove_matching(
        &mut self,
        index: u64,
        revision: u64,
        is_selected: impl Fn(&KeyValue) -> bool,
    ) -> Vec<KeyValue> {
        let items = self
            .newest_change_by_key
            .keys()
            .filter_map(|key| self.current_item(key));
        let deleted: Vec<KeyValue> = items.filter(|item| is_selected(item)).cloned().collect();
        for item in &deleted {
            let no_value = None;
            self.set_or_remove(index, revision, &item.key, no_value, NO_LEASE);
        }
        deleted
    }
}
