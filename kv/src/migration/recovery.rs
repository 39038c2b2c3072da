//! Changes that bypass the log. They prepare a copy of a store that becomes a backup or seeds a new
//! cluster.

use super::ActiveMigration;
use crate::command::Payload;
use crate::import::Staged;
use crate::leases::Lease;
use crate::range::Keys;
use crate::record::Record;
use crate::result::KeyValue;
use crate::store::Store;

impl ActiveMigration {
    /// A key that identifies the owner of the staged data. A target may have staged only leases.
    fn first_key(&self) -> Option<&Payload> {
        match self.staged.keys.first() {
            Some(item) => Some(item.key()),
            None if self.is_target && self.staged.leases.rows() > 0 => {
                self.intervals.first().map(Keys::first)
            }
            None => None,
        }
    }
}

impl Store {
    /// Clears the migration state, bypassing the log. This is for a copy of the store that becomes
    /// a backup or a new cluster.
    ///
    /// An unfinished migration has set some keys aside (staged them). They all belong to the same
    /// group, so `owns` is called with just one of them. If it returns true, the store serves the
    /// staged keys and leases. Otherwise they are discarded.
    pub fn clear_migrations(&mut self, owns: impl FnOnce(&[u8]) -> bool) {
        let Some(imports) = &mut self.imports else {
            return;
        };
        if let Some(open) = std::mem::take(&mut imports.migrations).open
            && open.first_key().is_some_and(|key| owns(key))
        {
            self.skip_to(open.staged.max_revision + 1);
            self.unstage(&open.staged);
        }
    }

    /// Records that all migrations up to `id` are finished, and that the keys in `moved_away` now
    /// belong to other stores. This store may have missed one of those migrations, so any such keys
    /// that it still has are deleted. Bypasses the log, for a store that seeds a new cluster.
    pub fn recover_migrations(&mut self, id: u64, moved_away: Vec<Keys>) {
        // ID 0 means that the cluster has never migrated any keys.
        if id > 0 {
            self.discard(&moved_away);
            let state = &mut self.imports.get_or_insert_default().migrations;
            state.id = id;
            state.moved_away = moved_away;
        }
    }

    /// Starts migration `id` in a copy of its source that has missed the first step
    /// ([`Seal`](super::MigrationStep::Seal)), bypassing the log. Sets aside the keys in `parts`
    /// and their leases. `anchor` is a key that the source serves, which the copied leases store as
    /// its address.
    pub fn seal_late(&mut self, id: u64, parts: Vec<Keys>, is_merge: bool, anchor: &Payload) {
        self.cancel_all_watches();
        let mut staged = self.stage(&parts);
        self.stage_leases(&mut staged, &parts, is_merge, anchor);
        let open = ActiveMigration {
            is_target: false,
            staged,
            intervals: parts,
        };
        let state = &mut self.imports.get_or_insert_default().migrations;
        state.id = id;
        state.open = Some(open);
    }

    /// Deletes the keys in these intervals, bypassing the log.
    pub fn discard(&mut self, parts: &[Keys]) {
        self.cancel_all_watches();
        // Staging takes the keys out of the store, and dropping the result deletes them.
        self.stage(parts);
    }

    /// Adds keys and leases from another store, bypassing the log. This is for a store that seeds a
    /// new cluster. The keys must not exist yet, their leases must exist or be in `leases`, and the
    /// store's revision must already be above theirs.
    pub fn adopt(&mut self, leases: Vec<Lease>, items: Vec<KeyValue>) {
        // Collect the keys as a migration would, so that `unstage` can insert them and attach them
        // to their leases.
        let mut staged = Staged::new();
        leases
            .into_iter()
            .for_each(|lease| self.leases.insert(lease));
        for item in items {
            staged.insert(Record::from_item(&item, 0));
        }
        self.unstage(&staged);
    }

    /// Cancels all watches, which is needed before keys leave the store without delete events. This
    /// skips just past the current revision, and discards the history.
    fn cancel_all_watches(&mut self) {
        self.skip_to(self.revision);
    }
}
