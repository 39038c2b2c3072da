//! Turns a replica's state into the store and header of a backup. The server and the simulator share it.

use super::{BackupHeader, CopyProgress};
use raftwerk_kv::Store;
use raftwerk_node::unapplied::Unapplied;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::RangeMap;

/// An unapplied log entry cannot be decoded.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ApplyLogError(String);

/// A copy of a replica's store, and the log entries that it has not applied.
pub struct BackupSource {
    /// The store.
    pub store: Store,
    /// Empty after a linearizable read.
    pub unapplied: Unapplied,
    kind: Kind,
}

/// What a replica is saved as.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// An ordinary backup.
    Ordinary,
    /// The source of a key migration, after it has sealed the migrating keys (made them read-only).
    SealedSource,
    /// The source of a key migration, before it has sealed those keys.
    UnsealedSource,
}

impl BackupSource {
    /// A replica that is saved with the keys that its group owns.
    #[must_use]
    pub fn new(store: Store, unapplied: Unapplied) -> BackupSource {
        BackupSource {
            store,
            unapplied,
            kind: Kind::Ordinary,
        }
    }

    /// Also saves the keys that the migration with this ID is moving out of the group.
    pub fn include_migration(&mut self, id: u64) {
        // A migration starts by freezing (sealing) its keys. The store can export a chunk of them
        // only after it has applied that step. A step that is only in the log does not count,
        // because it may never have been committed.
        let max_bytes = 0;
        let chunk = self
            .store
            .migration_chunk(id, Default::default(), max_bytes);
        self.kind = match chunk {
            Some(_) => Kind::SealedSource,
            None => Kind::UnsealedSource,
        };
    }

    /// Applies the remaining log entries to the store.
    ///
    /// # Errors
    /// An entry cannot be read.
    pub fn apply_log(&mut self, is_main: bool) -> Result<(), ApplyLogError> {
        match self.kind {
            // The store is saved for its migrating keys, and has their final values. Later entries
            // could only remove those keys, so skip them.
            Kind::SealedSource => Ok(()),
            Kind::Ordinary | Kind::UnsealedSource => self
                .unapplied
                .apply(&mut self.store, is_main)
                .map_err(|err| ApplyLogError(err.to_string())),
        }
    }

    /// Returns the store to save, and `header` with the fields that a recovery needs.
    #[must_use]
    pub fn finish(
        mut self,
        map: &RangeMap,
        group: GroupId,
        header: BackupHeader,
    ) -> (BackupHeader, Store) {
        // Find the bounds within which the saved store is complete. A recovery looks elsewhere for
        // the keys outside them.
        let complete_bounds = match (self.kind, map.group(group)) {
            // The migration's source has frozen the migrating keys, so it has their final values.
            (Kind::SealedSource, _) => {
                let migration = map.migration.as_ref();
                migration.map(|migration| (migration.from.clone(), migration.to.clone()))
            }
            // The source has not frozen those keys yet, so it may have missed writes to them.
            (Kind::UnsealedSource, _) => None,
            (Kind::Ordinary, Some(range)) => {
                map.complete_bounds(range, self.store.last_finished_migration_id())
            }
            // The group is `main`, which has no bounds.
            (Kind::Ordinary, None) => None,
        };
        let copy_progress = map
            .incoming_migration(group)
            .filter(|migration| migration.id > self.store.last_finished_migration_id())
            // A switch that `raftwerk recover` has inferred has neither a revision nor a key count.
            .filter(|migration| migration.revision > 0)
            .map(|migration| CopyProgress::of(&self.store, migration));
        // If the store is in the middle of a migration, the migrating keys are normally saved only
        // if the map assigns them to this group. A migration's source is saved in order to supply
        // those keys, so it always keeps them.
        let is_migration_source = self.kind != Kind::Ordinary;
        let owns = |key: &[u8]| is_migration_source || map.group_of(key) == group;
        keep_owned_keys(&mut self.store, owns, min_revision(map, group));
        let last = self.unapplied.last();
        let has_ranges = map.groups().next().is_some();
        let header = BackupHeader {
            complete_intervals: has_ranges.then(|| Vec::from_iter(complete_bounds)),
            copy_progress,
            omitted_entries: self.unapplied.count(),
            last_term: last.map(|last| last.term.0),
            last_index: last.map(|last| last.index.0),
            ..header
        };
        (header, self.store)
    }
}

/// Ends any unfinished migration in a store that is about to be saved, and keeps the migrating keys
/// only if the group `owns` them. Also raises the revision to at least `least_revision`.
pub fn keep_owned_keys(store: &mut Store, owns: impl FnOnce(&[u8]) -> bool, least_revision: u64) {
    store.clear_migrations(owns);
    if store.revision() < least_revision {
        store.skip_to(least_revision);
    }
}

/// The lowest revision at which a group may be saved. Clients have seen the keys that are migrating
/// into it at the source group's revisions, which may be far higher than its own.
#[must_use]
pub fn min_revision(map: &RangeMap, group: GroupId) -> u64 {
    map.incoming_migration(group)
        .map_or(0, |migration| migration.revision)
}

impl BackupHeader {
    /// For the backup of a migration's source: whether it had frozen (sealed) the migrating keys,
    /// and so has their final values. Only then does [`BackupSource::finish`] list them as
    /// complete.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.complete_intervals
            .as_ref()
            .is_some_and(|bounds| !bounds.is_empty())
    }
}
