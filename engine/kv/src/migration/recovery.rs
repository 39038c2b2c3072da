//! Changes that bypass the log. They prepare a copy of a store that becomes a backup or seeds a new
//! cluster.

use super::ActiveMigration;
use crate::command::Payload;
use crate::import::Staged;
use crate::leases::Lease;
use crate::range::Keys;
use crate::record::{Record, UNKNOWN_POSITION};
use crate::result::KeyValue;
use crate::store::Store;

impl ActiveMigration {
    /// A key by which to look up the group that owns the staged data: the first staged key. If a
    /// target has received only leases, this is the start of the first migrating interval instead.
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
        if let Some(active) = std::mem::take(&mut imports.migrations).active
            && active.first_key().is_some_and(|key| owns(key))
        {
            self.skip_to(active.staged.max_revision + 1);
            self.unstage(&active.staged);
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
            state.latest_id = id;
            state.moved_away = moved_away;
        }
    }

    /// Catches up on the first step ([`Seal`](super::MigrationStep::Seal)) of migration `id`,
    /// bypassing the log. This is for a copy of the source store from before that step. The keys in
    /// `intervals` and their leases are set aside (staged).
    ///
    /// `anchor` is a key that stays in the source. The copied leases keep it as the source's
    /// address.
    pub fn seal_late(&mut self, id: u64, intervals: Vec<Keys>, is_merge: bool, anchor: &Payload) {
        self.cancel_all_watches();
        let mut staged = self.stage(&intervals);
        self.stage_leases(&mut staged, &intervals, is_merge, anchor);
        let active = ActiveMigration {
            is_target: false,
            staged,
            intervals,
        };
        let state = &mut self.imports.get_or_insert_default().migrations;
        state.latest_id = id;
        state.active = Some(active);
    }

    /// Deletes the keys in these intervals, bypassing the log.
    pub fn discard(&mut self, intervals: &[Keys]) {
        self.cancel_all_watches();
        // Staging takes the keys out of the store, and dropping the result deletes them.
        self.stage(intervals);
    }

    /// Adds keys and leases from another store, bypassing the log. This is for a store that seeds a
    /// new cluster. Each key must be new here, and older than the store's revision. Its lease must
    /// exist or be in `leases`.
    pub fn adopt(&mut self, leases: Vec<Lease>, items: Vec<KeyValue>) {
        for lease in leases {
            self.leases.insert(lease);
        }
        // Collect the keys as a migration would, so that `unstage` can insert them and attach them
        // to their leases.
        let mut staged = Staged::new();
        for item in items {
            staged.insert(Record::from_item(&item, UNKNOWN_POSITION));
        }
        self.unstage(&staged);
    }

    /// Cancels all watches, which is needed before keys leave the store without delete events. This
    /// skips just past the current revision, and discards the history.
    fn cancel_all_watches(&mut self) {
        self.skip_to(self.revision);
    }
}
