//! What a migration means for requests and watches: staged keys and keys that moved away are rejected.

use super::MigrationState;
use crate::command::{Command, keys_of};
use crate::range::Keys;
use crate::result::StoreError;
use crate::store::Store;

impl Store {
    /// Checks that the store serves these keys. Writes are checked when applied, but readers must
    /// call this.
    ///
    /// # Errors
    ///
    /// [`StoreError::Sealed`] or [`StoreError::Moved`].
    pub fn check_keys(&self, keys: &Keys) -> Result<(), StoreError> {
        let Some(state) = self.migrations() else {
            return Ok(());
        };
        match &state.active {
            Some(active) if overlaps(&active.intervals, keys) => Err(StoreError::Sealed),
            _ if overlaps(&state.moved_away, keys) => Err(StoreError::Moved),
            _ => Ok(()),
        }
    }

    /// Checks that the store can tell whether a lease exists. Readers must call this.
    ///
    /// # Errors
    ///
    /// [`StoreError::Sealed`] if an unfinished migration is bringing the lease to this store. The
    /// lease will exist here only if that migration completes.
    pub fn check_lease(&self, id: i64) -> Result<(), StoreError> {
        match self
            .staged_by_migration()
            .and_then(|staged| staged.leases.get(id))
        {
            Some(_) if self.leases.get(id).is_none() => Err(StoreError::Sealed),
            _ => Ok(()),
        }
    }

    /// Rejects a command that touches keys or leases that are migrating (sealed) or have migrated
    /// away (moved).
    pub(crate) fn check_command(&self, command: &Command) -> Result<(), StoreError> {
        // `RevokeLeases` ends a lease in this store only. If a migration has copied the lease since
        // the command was proposed, the copy in the other store would survive. Reject the command,
        // so that its sender retries with `SharedLeases`, which ends all copies. Stores without a
        // lease log predate that command, and execute the revocation.
        let is_shared = |id: &i64| {
            let is_arriving = self.check_lease(*id).is_err();
            self.shared_lease(*id).is_some() || is_arriving
        };
        if let Command::RevokeLeases { leases } = command
            && self.lease_log.is_some()
            && leases.iter().any(is_shared)
        {
            return Err(StoreError::Sealed);
        }
        match self.migrations() {
            // All keys are leaving this store, because it is being merged into another one. A lease
            // granted now would be lost.
            Some(MigrationState {
                active: Some(active),
                ..
            }) if matches!(command, Command::GrantLease { .. })
                && !active.is_target
                && active.intervals == [Keys::all()] =>
            {
                Err(StoreError::Sealed)
            }
            Some(state) if state.active.is_some() || !state.moved_away.is_empty() => {
                keys_of(command)
                    .iter()
                    .try_for_each(|keys| self.check_keys(keys))
            }
            _ => Ok(()),
        }
    }

    /// A watch of `keys` has read up to revision `after`. Returns the revision after which it
    /// continues. If the last migration made the store skip from revision 5 to 7, a watch that has
    /// read up to 5 continues after 7, unless some of its keys migrated.
    pub(crate) fn progress_after_migration(&self, keys: &Keys, after: u64) -> u64 {
        match self.migrations().map(|state| &state.skip) {
            Some(skip) if after >= skip.from && !overlaps(&skip.intervals, keys) => {
                after.max(skip.to)
            }
            _ => after,
        }
    }
}

fn overlaps(intervals: &[Keys], keys: &Keys) -> bool {
    intervals
        .iter()
        .any(|interval| interval.overlap(keys).is_some())
}
