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
        match &state.open {
            Some(open) if overlaps(&open.intervals, keys) => Err(StoreError::Sealed),
            _ if overlaps(&state.moved_away, keys) => Err(StoreError::Moved),
            _ => Ok(()),
        }
    }

    /// Checks that the store can tell whether a lease exists. Readers must call this.
    ///
    /// # Errors
    ///
    /// [`StoreError::Sealed`] if the lease is only staged, so the migration may still add it.
    pub fn check_lease(&self, id: i64) -> Result<(), StoreError> {
        match self.migrating().and_then(|staged| staged.leases.get(id)) {
            Some(_) if self.leases.get(id).is_none() => Err(StoreError::Sealed),
            _ => Ok(()),
        }
    }

    /// Rejects a command that touches sealed or moved data.
    pub(crate) fn check_command(&self, command: &Command) -> Result<(), StoreError> {
        // The sender of a plain revocation believed that the lease exists only in this store, but a
        // migration has copied it to another store since. The sender must retry through the lease
        // log, or the other copy would survive.
        let is_shared =
            |id: &i64| self.shared_lease(*id).is_some() || self.check_lease(*id).is_err();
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
                open: Some(open), ..
            }) if matches!(command, Command::GrantLease { .. })
                && !open.is_target
                && open.intervals == [Keys::all()] =>
            {
                Err(StoreError::Sealed)
            }
            Some(state) if state.open.is_some() || !state.moved_away.is_empty() => keys_of(command)
                .iter()
                .try_for_each(|keys| self.check_keys(keys)),
            _ => Ok(()),
        }
    }

    /// The position of a watch that has read up to `after`, advanced over revisions that a
    /// migration of other keys skipped.
    pub(crate) fn position_after_skip(&self, keys: &Keys, after: u64) -> u64 {
        match self.migrations().map(|state| &state.skip) {
            Some(skip) if after >= skip.from && !overlaps(&skip.parts, keys) => after.max(skip.to),
            _ => after,
        }
    }
}

fn overlaps(parts: &[Keys], keys: &Keys) -> bool {
    parts.iter().any(|part| part.overlap(keys).is_some())
}
