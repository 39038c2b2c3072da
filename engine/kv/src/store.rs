//! The store: applies log entries and serves reads.
//!
//! Revisions follow etcd v3. An empty store is at revision 1. An entry that changes any number of
//! keys advances the revision by one, and any other entry leaves it alone. A key's version restarts
//! at 1 after a delete.
//!
//! The same entries always produce the same store, and every entry produces a result.

mod compaction;
mod read;
mod read_size;
mod records;
mod sizes;
mod transaction;
mod work;

pub use compaction::{COMPACTION_STEP, history_allowance};
pub use read::Page;
pub use sizes::{Branches, Folder, SizeChanges};
pub use work::DecodedEntry;

use std::hash::{Hash, Hasher};

use crate::codec::Sink;
use crate::command::{Command, Detail, Expect, Payload, Request};
use crate::digest::Digest;
use crate::entry::{
    IMPORT_VERSION, KeyFormat, LEASE_LOG_VERSION, MIGRATED_VERSION, SETTINGS_VERSION,
    TRANSACTION_VERSION, write_result,
};
use crate::history::{Change, History};
use crate::import::Imports;
use crate::lease_log::LeaseLog;
use crate::leases::{Lease, Leases, NO_LEASE};
use crate::limits::{Capacities, MAX_SESSION_CACHE_BYTES};
use crate::migrated::Migrated;
use crate::record::{Header, Record};
use crate::result::{CommandResult, StoreError};
use crate::session::{SessionInfo, Sessions};
use crate::table::Table;
use crate::versions::{KeyChange, Versions};

/// The replicated state. Clones share their contents, so they are cheap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Store {
    /// The index of the last applied entry.
    pub(crate) applied: u64,
    /// The highest timestamp among the applied entries.
    pub(crate) time: u64,
    pub(crate) revision: u64,
    /// A running hash of all applied entries and their results.
    pub(crate) digest: u64,
    pub(crate) keys: Table<Record>,
    /// The length of the keys and values in `keys`.
    pub(crate) bytes: u64,
    pub(crate) sessions: Sessions,
    pub(crate) leases: Leases,
    pub(crate) history: HistoryState,
    /// Not part of a snapshot.
    pub(crate) capacities: Capacities,
    // Each of the remaining features came with a version of the log entry encoding (a request
    // format). The first entry in that format enables the feature, on all replicas alike.
    /// The revision and the bytes of the host's settings. `None` until the first request of format
    /// 5.
    pub(crate) settings: Option<(u64, Payload)>,
    /// The state of imports and key migrations. `None` until the first request of format 6.
    pub(crate) imports: Option<Imports>,
    /// The renewals and ends of leases that several stores share. `None` until the first request of
    /// format 7.
    pub(crate) lease_log: Option<LeaseLog>,
    /// The key intervals that have migrated in or out. `None` until the first request of format 8.
    pub(crate) migrated: Option<Migrated>,
}

/// The history that the store keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HistoryState {
    /// Only recent changes. The store keeps this form until the first request of format 4, because
    /// older members cannot load a snapshot with any other.
    Recent(History),
    /// Every version since the compaction revision.
    Mvcc(Versions),
}

/// The keys that an entry changes, all at one revision.
pub(crate) struct RevisionChanges {
    revision: u64,
    changes: Vec<KeyChange>,
}

impl Default for Store {
    fn default() -> Self {
        Self::new()
    }
}

impl Hash for Store {
    /// Hashes only the summary: the running digest covers everything that led to this state.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        for number in [self.applied, self.time, self.revision, self.digest] {
            hasher.write_u64(number);
        }
    }
}

impl Store {
    /// The state before the first entry.
    pub fn new() -> Self {
        Self {
            applied: 0,
            time: 0,
            revision: 1,
            digest: 0,
            keys: Table::new(),
            bytes: 0,
            sessions: Sessions::new(),
            leases: Leases::new(),
            history: HistoryState::Recent(History::new(0)),
            capacities: Capacities::default(),
            settings: None,
            imports: None,
            lease_log: None,
            migrated: None,
        }
    }

    /// Shrinks the tables, for simulations. Capacities determine the effect of entries, so set the
    /// same ones on every replica, in a new store and after each snapshot is decoded.
    #[must_use]
    pub fn with_capacities(self, capacities: Capacities) -> Store {
        Store { capacities, ..self }
    }

    /// The sizes at which the tables evict.
    pub fn capacities(&self) -> Capacities {
        self.capacities
    }

    /// Applies the committed entry at `index`. `timestamp` is the leader's time in the entry; the store
    /// never reads a clock.
    ///
    /// # Panics
    ///
    /// If `index` does not increase. Gaps are allowed, because not every log entry is for the
    /// store.
    pub fn apply(&mut self, index: u64, timestamp: u64, entry: &[u8]) -> CommandResult {
        self.apply_decoded(index, timestamp, DecodedEntry::new(entry))
    }

    /// Like [`Store::apply`], for an entry that is already decoded.
    pub fn apply_decoded(
        &mut self,
        index: u64,
        timestamp: u64,
        decoded: DecodedEntry,
    ) -> CommandResult {
        let DecodedEntry { entry, request } = decoded;
        assert!(
            index > self.applied,
            "entry {index} cannot follow entry {}",
            self.applied
        );
        self.applied = index;
        self.time = self.time.max(timestamp);
        let outcome = match request {
            Ok((request, detail)) => {
                // The first entry of each request format enables that format's features on every
                // replica.
                if Request::version_of(entry) >= TRANSACTION_VERSION {
                    self.enable_mvcc();
                }
                if Request::version_of(entry) >= SETTINGS_VERSION {
                    self.settings.get_or_insert_default();
                }
                if Request::version_of(entry) >= IMPORT_VERSION {
                    self.imports.get_or_insert_default();
                }
                if Request::version_of(entry) >= LEASE_LOG_VERSION {
                    self.lease_log.get_or_insert_default();
                }
                if Request::version_of(entry) >= MIGRATED_VERSION && self.migrated.is_none() {
                    self.migrated = Some(Migrated::new(self.origin()));
                }
                self.execute_once(index, request, detail)
            }
            Err(_) => CommandResult::Malformed,
        };
        // Chain the entry and its result into the running digest, which reveals divergence.
        let mut digest = Digest::new(self.digest);
        digest.number(index);
        digest.number(timestamp);
        digest.number(entry.len() as u64);
        digest.raw(entry);
        // Without MVCC, hash the result as older builds do, so that their digests match.
        let key_format = match self.history {
            HistoryState::Recent(_) => KeyFormat::WithoutLeases,
            HistoryState::Mvcc(_) => KeyFormat::Digest,
        };
        write_result(&mut digest, &outcome, key_format);
        self.digest = digest.finish();
        outcome
    }

    /// The current revision. It starts at 1, and advances with each entry that changes keys. A
    /// restore or migration skips ahead.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The index of the last entry applied; 0 before the first.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// The cluster time: the highest timestamp applied, or 0.
    pub fn time(&self) -> u64 {
        self.time
    }

    /// A running digest of the index, timestamp, bytes and result of every applied entry. It starts
    /// at 0 and survives snapshots.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// The open sessions, in ascending order of their IDs.
    pub fn sessions(&self) -> impl Iterator<Item = SessionInfo> {
        self.sessions.iter().map(|session| session.info)
    }

    /// An open session.
    pub fn session(&self, id: u64) -> Option<SessionInfo> {
        self.sessions.get(id).map(|session| session.info)
    }

    /// The leases, in ascending order of their IDs.
    pub fn leases(&self) -> impl Iterator<Item = Lease> {
        self.leases.iter()
    }

    /// The number of leases plus their keys, all of which [`Store::leases`] visits.
    pub fn lease_rows(&self) -> usize {
        self.leases.rows()
    }

    /// Like [`Store::leases`], but only those with an ID above `id`.
    pub fn leases_after(&self, id: Option<i64>) -> impl Iterator<Item = Lease> {
        self.leases.after(id)
    }

    /// A lease, if it exists.
    pub fn lease(&self, id: i64) -> Option<Lease> {
        self.leases.get(id)
    }

    /// The keys that are removed when this lease ends, in ascending order.
    pub fn keys_of_lease(&self, id: i64) -> impl Iterator<Item = &Payload> {
        self.leases.keys(id)
    }

    /// The lowest key at or above `from` that is attached to a lease.
    pub fn key_of_lease(&self, id: i64, from: &[u8]) -> Option<&Payload> {
        self.leases.key_from(id, from)
    }

    /// The host's opaque settings, with a revision that counts their changes. `None` until the
    /// first request of format 5, after which they start empty at revision 0.
    pub fn settings(&self) -> Option<&(u64, Payload)> {
        self.settings.as_ref()
    }

    /// How many keys exist.
    pub fn keys(&self) -> usize {
        self.keys.len()
    }

    /// Whether past revisions can be read: from the first request of format 4 on.
    pub fn keeps_versions(&self) -> bool {
        matches!(self.history, HistoryState::Mvcc(_))
    }

    /// The request format that a node must know to load a snapshot of this store; 0: any.
    pub fn request_version(&self) -> u8 {
        match self.history {
            _ if self.migrated.is_some() => MIGRATED_VERSION,
            _ if self.lease_log.is_some() => LEASE_LOG_VERSION,
            _ if self.imports.is_some() => IMPORT_VERSION,
            _ if self.settings.is_some() => SETTINGS_VERSION,
            HistoryState::Mvcc(_) => TRANSACTION_VERSION,
            HistoryState::Recent(_) => 0,
        }
    }

    /// Enables MVCC history, starting at the current revision. Older versions cannot be included,
    /// because a replica that loaded a snapshot does not have them.
    fn enable_mvcc(&mut self) {
        if let HistoryState::Recent(history) = &self.history {
            // The MVCC history starts as if compacted at the current revision. A new store
            // (revision 1) has lost no versions, so it counts as never compacted (0).
            let compacted = if self.revision == 1 { 0 } else { self.revision };
            // A compaction keeps the change of its own revision.
            let last_changed_key = history.last().map(|change| change.key().clone());
            let changes = self.rebuild_current_changes(last_changed_key.into_iter().collect());
            self.history = HistoryState::Mvcc(Versions::new(compacted, changes));
        }
    }

    /// Executes a request unless its session has already done so.
    fn execute_once(&mut self, index: u64, request: Request, detail: Detail) -> CommandResult {
        // This check precedes the session, so that the rejection is not cached, and a retry can
        // succeed after the import.
        if self.is_importing() && conflicts_with_import(&request.command) {
            return CommandResult::Rejected(StoreError::Importing);
        }
        if let Some(cached) = request
            .session
            .and_then(|tag| self.sessions.lookup(index, tag))
        {
            return cached;
        }
        // This check rejects keys that are migrating or have migrated away. It follows the session,
        // so that a retry gets its cached result if the first attempt ran before the migration.
        let outcome = match self.check_command(&request.command) {
            Ok(()) => self.execute(index, request.command).with_detail(detail),
            // The keys have moved, so the client repeats the write in their new store. Cache the
            // rejection, or a delayed duplicate would execute here if the keys migrate back.
            Err(StoreError::Moved) => CommandResult::Rejected(StoreError::Moved),
            // The migration may still be aborted, so a retry may succeed. Do not cache this.
            Err(err) => return CommandResult::Rejected(err),
        };
        let Some(tag) = request.session else {
            return outcome;
        };
        self.sessions.cache_result(tag, &outcome);
        // Entries from older builds have `Detail::Unbounded`. Those builds never evict a cached
        // result, and every replica must treat such an entry the same way.
        if detail != Detail::Unbounded {
            self.sessions.evict_values(MAX_SESSION_CACHE_BYTES);
        }
        outcome
    }

    /// Executes a command. All of its changes share one new revision.
    fn execute(&mut self, index: u64, command: Command) -> CommandResult {
        let mut batch = RevisionChanges::after(self.revision);
        let outcome = match command {
            Command::Put { key, value } => {
                let previous = self
                    .put(&mut batch, &key, &value, NO_LEASE)
                    .map(Record::into_item);
                CommandResult::Put {
                    revision: self.revision,
                    previous,
                }
            }
            Command::Delete { key } => {
                let previous = self.delete(&mut batch, &key).map(Record::into_item);
                CommandResult::Deleted {
                    revision: self.revision,
                    previous,
                }
            }
            Command::CompareAndSet { key, expect, value } => {
                let succeeded = is_as_expected(self.keys.get(&key), &expect);
                match value {
                    Some(value) if succeeded => {
                        drop(self.put(&mut batch, &key, &value, NO_LEASE));
                    }
                    None if succeeded => drop(self.delete(&mut batch, &key)),
                    _ => {}
                }
                let current = self.get(&key);
                CommandResult::Compared {
                    succeeded,
                    revision: self.revision,
                    current,
                }
            }
            Command::OpenSession => {
                let id = self.next_session_id(index);
                self.sessions.open(index, id, self.capacities.sessions)
            }
            Command::CloseSession { session } => self.sessions.close(session),
            Command::Transaction(transaction) => {
                let outcome = self.transact(&mut batch, transaction);
                outcome.unwrap_or_else(CommandResult::Rejected)
            }
            Command::Compact { revision } => {
                let result = self.compact(revision).map(|()| CommandResult::Compacted {
                    revision: self.revision,
                });
                result.unwrap_or_else(CommandResult::Rejected)
            }
            Command::GrantLease { lease, seconds } => {
                let granted = self.grant(index, lease, seconds);
                granted.unwrap_or_else(CommandResult::Rejected)
            }
            Command::RevokeLeases { leases } => self.revoke(&mut batch, &leases),
            Command::SharedLeases { step, leases } => {
                self.update_shared_leases(&mut batch, step, leases)
            }
            Command::SetSettings { expect, value } => {
                let succeeded = matches!(self.settings, Some((revision, _)) if revision == expect);
                if succeeded {
                    self.settings = Some((expect.saturating_add(1), value));
                }
                CommandResult::Compared {
                    succeeded,
                    revision: self.revision,
                    current: None,
                }
            }
            Command::Import { id, step } => self
                .import(id, step)
                .unwrap_or_else(CommandResult::Rejected),
            Command::Migration { id, step } => self
                .migrate(id, step)
                .unwrap_or_else(CommandResult::Rejected),
        };
        self.finish_batch(batch);
        // Each version of a key has a position: the index of its put among the changes of its
        // revision. Older snapshot versions lose the positions from compacted revisions. Forget
        // those positions here too, or a replica that loaded a snapshot would differ from this one.
        if !self.snapshots_hold_positions()
            && let HistoryState::Mvcc(versions) = &mut self.history
        {
            versions.positions_after = versions.oldest_revision();
        }
        outcome
    }

    /// Sets a key; returns its previous state.
    pub(crate) fn put(
        &mut self,
        batch: &mut RevisionChanges,
        key: &[u8],
        value: &[u8],
        lease: i64,
    ) -> Option<Record> {
        self.revision = batch.revision;
        let previous = self.keys.insert_with(key, |present| {
            let old = present.map(Record::header);
            let header = Header {
                mod_revision: batch.revision,
                create_revision: old.map_or(batch.revision, |old| old.create_revision),
                version: old.map_or(1, |old| old.version + 1),
                lease,
                position: batch.changes.len() as u64,
            };
            let record = Record::new(header, key, value);
            self.bytes += record.bytes();
            self.leases
                .reattach(record.key(), old.map_or(NO_LEASE, |old| old.lease), lease);
            batch.changes.push(KeyChange::put(&record));
            record
        });
        let is_deleted = false;
        self.retire_version(previous.as_ref(), is_deleted);
        previous
    }

    /// Removes a key; returns its previous state.
    pub(crate) fn delete(&mut self, batch: &mut RevisionChanges, key: &Payload) -> Option<Record> {
        let removed = self.keys.remove(key)?;
        self.record_deletion(batch, &removed);
        Some(removed)
    }

    /// Updates the revision, leases and history for a key that was removed from `keys`.
    fn record_deletion(&mut self, batch: &mut RevisionChanges, removed: &Record) {
        self.revision = batch.revision;
        batch.changes.push(KeyChange::delete(removed.key()));
        self.leases
            .reattach(removed.key(), removed.header().lease, NO_LEASE);
        let is_deleted = true;
        self.retire_version(Some(removed), is_deleted);
    }

    /// Moves an overwritten or deleted version to the history.
    fn retire_version(&mut self, old: Option<&Record>, is_deleted: bool) {
        self.bytes -= old.map_or(0, Record::bytes);
        if let (HistoryState::Mvcc(versions), Some(old)) = (&mut self.history, old) {
            versions.keep_replaced(old, self.revision, is_deleted);
        }
    }

    /// Appends an entry's changes to the history.
    pub(crate) fn finish_batch(&mut self, batch: RevisionChanges) {
        let RevisionChanges { revision, changes } = batch;
        if changes.is_empty() {
            return;
        }
        let compacts_itself = self.compacts_itself();
        match &mut self.history {
            HistoryState::Mvcc(versions) => {
                versions.push(revision, changes);
                if compacts_itself {
                    versions.compact_to_fixed_limits(revision);
                }
            }
            HistoryState::Recent(history) => {
                for KeyChange { key, .. } in changes {
                    history.push(match self.keys.get(&key) {
                        Some(item) => Change::Put(item.item()),
                        None => Change::Deleted { key, revision },
                    });
                }
            }
        }
    }

    /// Reconstructs the current revision's changes from the keys that it changed.
    pub(crate) fn rebuild_current_changes(&self, keys: Vec<Payload>) -> Vec<KeyChange> {
        let change = |key: Payload| match self.keys.get(&key) {
            Some(record) => KeyChange::put(record),
            None => KeyChange::delete(&key),
        };
        keys.into_iter().map(change).collect()
    }

    /// Grants a lease in the entry at `index`. An `id` of 0 asks the store to choose one.
    fn grant(&mut self, index: u64, id: i64, seconds: u64) -> Result<CommandResult, StoreError> {
        // An ID is also taken if an unfinished migration is bringing a lease with that ID here.
        let is_arriving = |id| {
            self.staged_by_migration()
                .is_some_and(|staged| staged.leases.get(id).is_some())
        };
        let exists = |id| self.leases.get(id).is_some() || is_arriving(id);
        let mut lease = id;
        if id == 0 {
            // The ID is based on the log index, which is unique only within this log. After a
            // restore, clients may still renew leases of the lost log. Avoid their IDs by adding
            // the revision to which the restore skipped.
            let restore_offset = self.origin();
            // A migration brings leases from another store's log. Avoid their IDs by putting the
            // migration's ID in the upper 32 bits.
            let migration_offset = self
                .migrations()
                .map_or(0, |state| state.last_received_id << 32);
            let first_candidate = index
                .saturating_add(restore_offset)
                .saturating_add(migration_offset);
            lease = i64::try_from(first_candidate).unwrap_or(i64::MAX);
            // A client may have chosen any ID for its own lease, so search for a free one. After
            // the highest ID, wrap around to 1.
            while exists(lease) {
                lease = lease.checked_add(1).unwrap_or(1);
            }
        }
        if exists(lease) {
            return Err(StoreError::LeaseExists);
        }
        self.leases.insert(Lease::new(lease, seconds));
        Ok(CommandResult::LeaseGranted {
            lease,
            revision: self.revision,
        })
    }

    /// Removes leases and deletes their keys. Unknown IDs are ignored.
    pub(crate) fn revoke(&mut self, batch: &mut RevisionChanges, leases: &[i64]) -> CommandResult {
        let mut count = 0;
        for lease in leases {
            count += u64::from(self.leases.remove(*lease));
            let keys: Vec<Payload> = self.leases.keys(*lease).cloned().collect();
            for key in keys {
                self.delete(batch, &key);
            }
        }
        CommandResult::LeasesRevoked {
            count,
            revision: self.revision,
        }
    }
}

impl RevisionChanges {
    /// An empty batch for the revision after `revision`.
    pub fn after(revision: u64) -> RevisionChanges {
        RevisionChanges {
            revision: revision + 1,
            changes: Vec::new(),
        }
    }
}

/// Whether a command may create a key or lease, which finishing the import would destroy.
fn conflicts_with_import(command: &Command) -> bool {
    matches!(
        command,
        Command::Put { .. }
            | Command::CompareAndSet { .. }
            | Command::Transaction(_)
            | Command::GrantLease { .. }
    )
}

fn is_as_expected(found: Option<&Record>, expect: &Expect) -> bool {
    match expect {
        Expect::Absent => found.is_none(),
        Expect::Value(value) => found.is_some_and(|item| item.value() == &value[..]),
        // No key has mod revision 0, so 0 stands for "does not exist".
        Expect::Revision(revision) => found.map_or(0, Record::mod_revision) == *revision,
    }
}
