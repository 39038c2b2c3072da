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
    /// a backup or a new cluster. Keys that an unfinished migration has set aside (staged) return
    /// to the store if `owns` accepts the first of them.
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

    /// Like [`Recover`](super::MigrationStep::Recover), but bypasses the log, for a store that seeds a new cluster.
    /// If the store missed a migration, its stale copy of those keys is dropped.
    pub fn recover_migrations(&mut self, id: u64, moved_away: Vec<Keys>) {
        if id > 0 {
            self.discard(&moved_away);
            let state = &mut self.imports.get_or_insert_default().migrations;
            state.id = id;
            state.moved_away = moved_away;
        }
    }

    /// Applies a [`Seal`](super::MigrationStep::Seal) that this copy of the source has missed,
    /// bypassing the log: sets aside (stages) the keys in `parts` and their leases for migration
    /// `id`.
    pub fn seal_late(&mut self, id: u64, parts: Vec<Keys>, is_merge: bool, anchor: &Payload) {
        // Keys leave without events, so skip just past the current revision to end all watches.
        self.skip_to(0);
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
        // Keys leave without events, so skip just past the current revision to end all watches.
        self.skip_to(0);
        // Staging takes the keys out of the store, and dropping the result deletes them.
        self.stage(parts);
    }

    /// Adds keys and leases from another store, bypassing the log. This is for a store that seeds a
    /// new cluster. The keys must not exist yet, their leases must exist or be in `leases`, and the
    /// store's revision must already be above theirs.
    pub fn adopt(&mut self, leases: Vec<Lease>, items: Vec<KeyValue>) {
        let mut staged = Staged::new();
        leases
            .into_iter()
            .for_each(|lease| self.leases.insert(lease));
        for item in items {
            staged.insert(Record::from_item(&item, 0));
        }
        self.unstage(&staged);
    }
}
