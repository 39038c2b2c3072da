//! Imports keys and leases, with their revisions, into an empty store. This is how a backup is
//! restored.
//!
//! The data passes through the log in bounded chunks, which are staged. Meanwhile reads see an
//! empty store and writes are rejected. The last entry activates all staged data atomically.
//!
//! Every step is idempotent. A new import discards an unfinished one, whose remaining steps are
//! rejected.

use crate::codec::Sink;
use crate::deletions::Deletions;
use crate::digest::Digest;
use crate::lease_log::LeaseLog;
use crate::leases::{Lease, Leases, NO_LEASE};
use crate::limits::MAX_FIRST_REVISION;
use crate::migrated::Migrated;
use crate::migration::MigrationState;
use crate::range::Keys;
use crate::record::{Record, UNKNOWN_POSITION};
use crate::result::{CommandResult, KeyValue, StoreError};
use crate::store::{HistoryState, Store};
use crate::table::Table;
use crate::versions::Versions;

/// One entry of an import.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ImportStep {
    /// Start the import. The store must have no keys, and its leases are dropped.
    Begin,
    /// Stage leases and keys, each in ascending order. The lease of a key must be in the same chunk
    /// or in an earlier one.
    Add {
        /// The leases.
        leases: Vec<Lease>,
        /// The keys.
        items: Vec<KeyValue>,
    },
    /// Activate the staged data, and skip revisions as in [`Store::skip_to`].
    Finish {
        /// How many keys must be staged.
        keys: u64,
        /// The store's minimum revision afterwards.
        revision: u64,
    },
    /// Discard the staged data of any import, and accept writes again.
    Abort,
}

/// The state of imports (restores from a backup) and key migrations. It exists from request format
/// 6 on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Imports {
    /// The ID of the import in progress, or else of the last finished one, or 0.
    pub id: u64,
    /// The revision to which a restore, recovery or key migration last skipped; 0 if none has.
    pub origin: u64,
    /// The data that the import in progress has received so far.
    pub staged: Option<Staged>,
    pub migrations: MigrationState,
    /// A summary of the deletions in the compacted revisions. If `None`, any key may have been
    /// deleted in them.
    pub deletions: Option<Deletions>,
}

/// The keys and leases of an unfinished import or migration. They are kept apart from the store's
/// own, so clients cannot see them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Staged {
    pub keys: Table<Record>,
    pub leases: Leases,
    /// The length of the keys and values.
    pub bytes: u64,
    /// The highest revision among the keys.
    pub max_revision: u64,
}

impl Staged {
    pub fn new() -> Staged {
        Staged {
            keys: Table::new(),
            leases: Leases::new(),
            bytes: 0,
            max_revision: 0,
        }
    }

    pub fn items(&self) -> impl Iterator<Item = KeyValue> {
        self.keys.iter().map(Record::item)
    }

    /// Adds a chunk, whose `leases` are sorted by ID. Keys that are staged already stay as they
    /// are.
    pub fn add(&mut self, leases: Vec<Lease>, items: Vec<KeyValue>) -> Result<(), StoreError> {
        let exists = |id| {
            self.leases.get(id).is_some()
                || leases.binary_search_by_key(&id, |lease| lease.id).is_ok()
        };
        if items
            .iter()
            .any(|item| item.lease != NO_LEASE && !exists(item.lease))
        {
            return Err(StoreError::NoSuchLease);
        }
        for lease in leases {
            self.leases.insert(lease);
        }
        for item in items {
            if self.keys.get(&item.key).is_none() {
                self.insert(Record::from_item(&item, UNKNOWN_POSITION));
            }
        }
        Ok(())
    }

    /// Adds a new key, whose lease is staged.
    pub fn insert(&mut self, item: Record) {
        self.leases
            .reattach(item.key(), NO_LEASE, item.header().lease);
        self.bytes += item.bytes();
        self.max_revision = self.max_revision.max(item.mod_revision());
        self.keys.insert(item);
    }
}

impl Store {
    /// Whether an import has begun and is not finished.
    pub fn is_importing(&self) -> bool {
        self.staged_by_import().is_some()
    }

    /// The ID of the import in progress.
    pub fn unfinished_import(&self) -> Option<u64> {
        let imports = self.imports.as_ref()?;
        imports.staged.as_ref().map(|_| imports.id)
    }

    /// Skips ahead to `revision`, but at least past the current one. A restore needs this, because
    /// clients may have seen revisions that the backup lacks. No key changes, but all earlier
    /// revisions count as compacted, so every existing watch ends.
    ///
    /// Call this outside the log only for a store that becomes the first snapshot of a new cluster.
    pub fn skip_to(&mut self, revision: u64) {
        self.skip_revisions(revision);
        self.history = HistoryState::Mvcc(Versions::new(self.revision, Vec::new()));
        // Nothing is known any more about earlier deletions and migrations.
        self.imports.get_or_insert_default().deletions = None;
        if let Some(migrated) = &mut self.migrated {
            *migrated = Migrated::new(self.revision);
        }
    }

    /// Moves the store's revision forward to at least `revision`, without changing any key, and
    /// records the new revision as the [origin](Store::origin).
    pub(crate) fn skip_revisions(&mut self, revision: u64) {
        // A skip must cancel even a watch that has read everything. Suppose the store is at
        // revision 5, so the watch needs revision 6 next. Compaction keeps the changes of the
        // revision that it compacts at, so after a skip to 6 the watch would continue. Skip to at
        // least 7.
        self.revision = revision.min(MAX_FIRST_REVISION).max(self.revision + 2);
        // A snapshot that has an import section must also have a settings section.
        self.settings.get_or_insert_default();
        self.imports.get_or_insert_default().origin = self.revision;
    }

    /// The data that the import in progress has received so far.
    pub(crate) fn staged_by_import(&self) -> Option<&Staged> {
        self.imports.as_ref()?.staged.as_ref()
    }

    /// Whether this store was restored from a backup: its most recent import has finished.
    pub fn has_imported(&self) -> bool {
        self.imports.as_ref().is_some_and(|imports| imports.id != 0) && !self.is_importing()
    }

    /// The revision to which a restore, recovery or key migration last skipped; 0 if none has.
    pub fn origin(&self) -> u64 {
        self.imports.as_ref().map_or(0, |imports| imports.origin)
    }

    /// The ID for the session that the entry at `index` opens: normally that index.
    ///
    /// After a restore, clients may still hold session IDs from the lost log, whose indexes recur
    /// in the new log. If two clients had the same ID, one would get the other's cached result
    /// instead of having its write executed. A store that has ever skipped revisions therefore
    /// derives the ID from a hash.
    pub(crate) fn next_session_id(&self, index: u64) -> u64 {
        let has_skipped_revisions = self.origin() > 0;
        if !has_skipped_revisions {
            return index;
        }
        let mut digest = Digest::new(self.digest);
        digest.number(self.origin());
        // The ID lies between 2^51 and 2^52: above every log index, but still exact as a JavaScript
        // number.
        (1 << 51) + (digest.finish() >> 14)
    }

    /// The import state machine. A repeated step succeeds without effect.
    pub(crate) fn import(
        &mut self,
        id: u64,
        step: ImportStep,
    ) -> Result<CommandResult, StoreError> {
        // Reject a backup with keys that have since migrated away. Clients could not reach them in
        // this store.
        if let ImportStep::Add { items, .. } = &step {
            for item in items {
                self.check_keys(&Keys::One(item.key.clone()))?;
            }
        }
        let has_keys_or_is_migrating = self.keys.len() > 0 || self.staged_by_migration().is_some();
        let imports = self.imports.get_or_insert_default();
        // Whether this step replaces all keys and leases of the store.
        let mut replaced = false;
        match (step, &mut imports.staged) {
            (ImportStep::Abort, None) => {}
            (ImportStep::Abort, Some(_)) => {
                // Forget the ID, or the import would count as finished.
                imports.id = 0;
                imports.staged = None;
            }
            // A duplicate of the step that began this import.
            (ImportStep::Begin, _) if imports.id == id => {}
            (ImportStep::Begin, _) if has_keys_or_is_migrating => return Err(StoreError::NotEmpty),
            (ImportStep::Begin, _) => {
                imports.id = id;
                imports.staged = Some(Staged::new());
                // The store has no keys, but it may have leases. The backup's leases replace them.
                self.leases = Leases::new();
                replaced = true;
                // The lease log records which shared leases have ended, and refuses to renew those.
                // The backup may bring such a lease back to life, so clear the log.
                if let Some(log) = &mut self.lease_log {
                    *log = LeaseLog::starting_after(log.last_sequence());
                }
            }
            _ if imports.id != id => return Err(StoreError::NoSuchImport),
            // A duplicate step of a finished import.
            (_, None) => {}
            (ImportStep::Add { leases, items }, Some(staged)) => staged.add(leases, items)?,
            (ImportStep::Finish { keys, revision }, Some(staged)) => {
                if staged.keys.len() as u64 != keys {
                    return Err(StoreError::IncompleteImport);
                }
                let staged = std::mem::replace(staged, Staged::new());
                imports.staged = None;
                self.keys = staged.keys;
                self.leases = staged.leases;
                self.bytes = staged.bytes;
                self.skip_to(revision.max(staged.max_revision + 1));
                replaced = true;
            }
        }
        let revision = self.revision;
        Ok(CommandResult::Imported { revision, replaced })
    }
}
