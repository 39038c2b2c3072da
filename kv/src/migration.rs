//! Key migration: moves keys between stores, with their revisions and copies of their leases.
//!
//! The stores belong to different Raft groups and never communicate. A coordinator in
//! `raftwerk-node` proposes each [`MigrationStep`], and records its decision in the range map. Both
//! stores hold the keys in a staging area and reject requests for them, until one activates its
//! copy and the other drops it.
//!
//! ```text
//!           source                 range map            target
//!                                                       Receive   rejects the keys
//! Seal      stages its keys,
//!           rejects them      ------- chunks -------->  Add ...   stages the copy
//!                             switch (commit point)
//!                                                       Activate  serves the keys
//! Drop      rejects them as moved
//!
//! An abort before the switch swaps the last two steps' stores: the source activates its keys, and
//! the target drops its copy.
//! ```
//!
//! # Example
//!
//! A source has the keys `a` and `m1`, both attached to lease 7, and `m..t` migrates. After `Seal`,
//! a put of `m1` fails with [`StoreError::Sealed`], while `a` stays writable. One chunk carries `m1`
//! and a copy of lease 7. After `Activate`, the target serves `m1` with its original revisions.
//! After a `Drop` with `fence` set, the source rejects `m1` with [`StoreError::Moved`]. Lease 7 is
//! now shared (see [`crate::LeaseLog`]).
//!
//! Keys leave and enter a store without events. The store therefore skips to a later revision,
//! before which those keys count as compacted, and their watches end. Other keys keep their history
//! (see `migrated`). Below request format 8 they lose it too, and only their open watches continue.
//!
//! # Invariants
//!
//! 1. A store never serves keys that are staged or have moved away.
//! 2. Keys keep their revisions, and the target continues above them.
//! 3. Steps are idempotent. IDs increase, so a delayed step of a finished migration has no effect.
//! 4. A session's write that was rejected as moved is not executed if its key migrates back.
//!
//! # Tests
//!
//! In `tests/store`: `round_trip_preserves_revisions_and_leases` (1, 2),
//! `abort_keeps_keys_and_rejects_late_steps` (1, 3),
//! `moved_write_stays_rejected_after_key_returns` (4) and `only_migrated_keys_lose_their_history`.

use crate::command::{Command, Payload, keys_of};
use crate::deletions::Deletion;
use crate::import::Staged;
use crate::leases::{Lease, Leases};
use crate::limits::MAX_FIRST_REVISION;
use crate::range::Keys;
use crate::record::Record;
use crate::result::{CommandResult, KeyValue, StoreError};
use crate::store::Store;

/// The metadata overhead of a key in a chunk.
const ITEM_BYTES: u64 = 48;

/// One entry of a migration.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum MigrationStep {
    /// On the source: stage these keys, and reject requests for them.
    Seal {
        /// Their intervals, in ascending order.
        parts: Vec<Keys>,
        /// The source is retired afterwards, as in a merge. It must have no other keys. It rejects
        /// requests for all keys, and stages all its leases.
        #[cfg_attr(feature = "serde", serde(rename = "whole"))]
        retires_source: bool,
        /// A key that the source keeps serving. Copies of its leases use it as the anchor to find
        /// the source.
        #[cfg_attr(feature = "serde", serde(rename = "home"))]
        source_anchor: Payload,
    },
    /// On the target: reject requests for these intervals, which must be empty.
    Receive {
        /// Their intervals, in ascending order.
        parts: Vec<Keys>,
    },
    /// As the target: stage a [`MigrationChunk`].
    Add {
        /// The chunk's leases. It is rejected if an unrelated local lease has one of their IDs.
        leases: Vec<Lease>,
        /// Its keys.
        items: Vec<KeyValue>,
    },
    /// Move the staged keys and leases into the store.
    #[cfg_attr(feature = "serde", serde(rename = "Keep"))]
    Activate {
        /// The store's minimum revision afterwards.
        revision: u64,
    },
    /// Discard what is staged.
    Drop {
        /// Keep rejecting the keys as moved, until another migration brings them back.
        fence: bool,
    },
    /// Restore the migration state of a lost group, while importing its keys. Migrations up to this
    /// ID count as finished.
    Recover {
        /// The intervals that had migrated away.
        #[cfg_attr(feature = "serde", serde(rename = "gone"))]
        moved_away: Vec<Keys>,
    },
}

/// A chunk of the source's sealed data. Keys come first, then leases without keys, then an empty
/// chunk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MigrationChunk {
    /// The leases, in ascending order.
    pub leases: Vec<Lease>,
    /// The keys, in ascending order.
    pub items: Vec<KeyValue>,
    /// How many keys are sealed in all.
    pub keys: u64,
    /// An upper bound of the revisions at which clients have seen these keys.
    pub revision: u64,
}

/// Where a [`MigrationChunk`] starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChunkCursor {
    /// The number of keys already copied.
    pub keys: u64,
    /// The last lease without keys that was copied.
    pub lease: Option<i64>,
}

/// A store's migration state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MigrationState {
    /// The latest migration ID, or 0.
    pub id: u64,
    /// The ID of the last migration into this store.
    pub received: u64,
    pub open: Option<ActiveMigration>,
    /// The intervals that have migrated away.
    pub moved_away: Vec<Keys>,
    pub skip: RevisionSkip,
}

/// A migration that has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ActiveMigration {
    pub is_target: bool,
    pub intervals: Vec<Keys>,
    pub staged: Staged,
}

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

/// The revisions skipped by the last migration below request format 8. Only the keys in `parts`
/// differ between `from` and `to`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RevisionSkip {
    pub from: u64,
    pub to: u64,
    pub parts: Vec<Keys>,
}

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

    /// The chunk of sealed data that starts at `from`: at least one item, and as many as fit in
    /// `bytes`. Returns `None` unless migration `id` is in progress on this replica.
    pub fn migration_chunk(
        &self,
        id: u64,
        from: ChunkCursor,
        bytes: u64,
    ) -> Option<MigrationChunk> {
        let state = self.migrations().filter(|state| state.id == id)?;
        let staged = &state.open.as_ref()?.staged;
        let mut chunk = MigrationChunk {
            keys: staged.keys.len() as u64,
            revision: self.revision,
            ..MigrationChunk::default()
        };
        let mut leases = Leases::new();
        let mut size = 0;
        let rest = from.keys.min(chunk.keys) as usize..staged.keys.len();
        for item in staged.keys.rows(rest) {
            let lease = staged.leases.get(item.header().lease);
            size += item.bytes() + ITEM_BYTES + lease.as_ref().map_or(0, Lease::bytes);
            if size > bytes && !chunk.items.is_empty() {
                break;
            }
            if let Some(lease) = lease {
                leases.insert(lease);
            }
            chunk.items.push(item.item());
        }
        // After the last key, send the leases that have no keys.
        if from.keys >= chunk.keys {
            let has_no_keys = |lease: &Lease| staged.leases.keys(lease.id).len() == 0;
            for lease in staged.leases.after(from.lease).filter(has_no_keys) {
                size += lease.bytes();
                if size > bytes && leases.rows() > 0 {
                    break;
                }
                leases.insert(lease);
            }
        }
        chunk.leases = leases.iter().collect();
        Some(chunk)
    }

    /// Clears the migration state of a copy that becomes a backup or a new cluster, bypassing the
    /// log. Staged keys are kept if the store's group `owns` them.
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

    /// Like [`MigrationStep::Recover`], but bypasses the log, for a store that seeds a new cluster.
    /// If the store missed a migration, its stale copy of those keys is dropped.
    pub fn recover_migrations(&mut self, id: u64, gone: Vec<Keys>) {
        if id > 0 {
            self.discard(&gone);
            let state = &mut self.imports.get_or_insert_default().migrations;
            state.id = id;
            state.moved_away = gone;
        }
    }

    /// Applies a missed [`MigrationStep::Seal`], bypassing the log.
    pub fn seal_late(&mut self, id: u64, parts: Vec<Keys>, is_merge: bool, anchor: &Payload) {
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

    /// Removes keys outside the log.
    pub fn discard(&mut self, parts: &[Keys]) {
        self.skip_to(0);
        self.stage(parts);
    }

    /// The latest migration ID known to this store, or 0.
    pub fn last_migration_id(&self) -> u64 {
        self.migrations().map_or(0, |state| state.id)
    }

    /// The ID up to which this store has finished its part of every migration.
    pub fn last_finished_migration_id(&self) -> u64 {
        self.last_migration_id() - u64::from(self.migrating().is_some())
    }

    /// Whether `id` is the last migration into this store.
    pub fn has_received(&self, id: u64) -> bool {
        self.migrations().is_some_and(|state| state.received == id)
    }

    /// Sets leases and adds keys outside the log, for a store that becomes a new cluster. The keys must be new,
    /// their leases must exist, and the store must have skipped past their revisions.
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

    /// Like [`Store::key_of_lease`], for staged keys.
    pub fn staged_key_of_lease(&self, id: i64, from: &[u8]) -> Option<&Payload> {
        self.migrating()?.leases.key_from(id, from)
    }

    pub(crate) fn migrations(&self) -> Option<&MigrationState> {
        let state = &self.imports.as_ref()?.migrations;
        (state.id > 0).then_some(state)
    }

    /// The data staged by the migration in progress.
    pub(crate) fn migrating(&self) -> Option<&Staged> {
        Some(&self.migrations()?.open.as_ref()?.staged)
    }

    /// Rejects a command that touches sealed or moved data.
    pub(crate) fn check_command(&self, command: &Command) -> Result<(), StoreError> {
        // A migration shared the lease after this revocation was decided. Its sender has to retry
        // through the lease log, or the other copy would survive.
        let is_shared =
            |id: &i64| self.shared_lease(*id).is_some() || self.check_lease(*id).is_err();
        if let Command::RevokeLeases { leases } = command
            && self.lease_log.is_some()
            && leases.iter().any(is_shared)
        {
            return Err(StoreError::Sealed);
        }
        match self.migrations() {
            // The source is being retired, so the new lease would be lost.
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

    pub(crate) fn migrate(
        &mut self,
        id: u64,
        step: MigrationStep,
    ) -> Result<CommandResult, StoreError> {
        let mut state = std::mem::take(&mut self.imports.get_or_insert_default().migrations);
        let outcome = self.take_step(&mut state, id, step);
        self.imports.get_or_insert_default().migrations = state;
        outcome
    }

    /// The migration state machine. Steps are idempotent, and a step of a finished migration has no
    /// effect.
    fn take_step(
        &mut self,
        state: &mut MigrationState,
        id: u64,
        step: MigrationStep,
    ) -> Result<CommandResult, StoreError> {
        let is_new = id > state.id && state.open.is_none();
        // The second element is `Some` only if migration `id` is in progress in this store.
        match (step, state.open.as_mut().filter(|_| id == state.id)) {
            (MigrationStep::Activate { revision }, Some(open)) => {
                let revision = revision.max(open.staged.max_revision + 1);
                self.skip_for(&mut state.skip, &open.intervals, revision);
                self.unstage(&open.staged);
                if open.is_target {
                    state.received = id;
                    // Keys that once migrated away have returned, so stop rejecting them.
                    for part in &open.intervals {
                        let gone = state.moved_away.iter().flat_map(|gone| gone.without(part));
                        state.moved_away = gone.collect();
                    }
                }
                state.open = None;
            }
            (MigrationStep::Drop { fence }, Some(open)) => {
                if fence {
                    state.moved_away.append(&mut open.intervals);
                }
                state.open = None;
            }
            // The final step overtook `Seal` or `Receive`. Recording the ID rejects that step when
            // it arrives.
            (MigrationStep::Activate { .. } | MigrationStep::Drop { .. }, None) if is_new => {
                state.id = id
            }
            (MigrationStep::Activate { .. } | MigrationStep::Drop { .. }, None) => {}
            (
                MigrationStep::Seal {
                    parts,
                    retires_source: is_merge,
                    source_anchor: anchor,
                },
                None,
            ) if is_new => {
                let open = self.seal(parts, is_merge, &anchor)?;
                self.skip_for(&mut state.skip, &open.intervals, 0);
                state.id = id;
                state.open = Some(open);
            }
            (MigrationStep::Receive { parts }, None) if is_new => {
                self.check_start(self.count_keys(&parts) == 0)?;
                let open = ActiveMigration {
                    is_target: true,
                    intervals: parts,
                    staged: Staged::new(),
                };
                state.id = id;
                state.open = Some(open);
            }
            (MigrationStep::Seal { .. } | MigrationStep::Receive { .. }, Some(_)) => {}
            (MigrationStep::Recover { moved_away: gone }, _) => {
                // A later migration may have started and been aborted while this step was in
                // flight.
                if self.is_importing() && self.revision == 1 && id > 0 {
                    state.id = id.max(state.id);
                    state.moved_away = gone;
                }
            }
            (MigrationStep::Add { leases, items }, Some(open)) if open.is_target => {
                // A local lease with the same ID must be a copy of the same lease: it has the same
                // mark.
                let conflicts = |lease: &Lease| {
                    let local = self.leases.get(lease.id);
                    local
                        .is_some_and(|local| local.mark().is_none() || local.mark() != lease.mark())
                };
                if leases.iter().any(conflicts) {
                    return Err(StoreError::LeaseExists);
                }
                open.staged.add(leases, items)?;
            }
            _ => return Err(StoreError::NoSuchMigration),
        }
        Ok(match state.open.as_ref().filter(|_| id == state.id) {
            Some(open) => CommandResult::Staged {
                keys: open.staged.keys.len() as u64,
            },
            None => CommandResult::Imported {
                revision: self.revision,
                replaced: false,
            },
        })
    }

    /// Checks that this store can begin its part of a migration.
    fn check_start(&self, has_no_other_keys: bool) -> Result<(), StoreError> {
        match self.revision {
            _ if self.is_importing() => Err(StoreError::Importing),
            _ if !has_no_other_keys => Err(StoreError::NotEmpty),
            // Staged keys must have revisions below this limit.
            revision @ MAX_FIRST_REVISION.. => Err(StoreError::Future { revision }),
            _ => Ok(()),
        }
    }

    pub(crate) fn count_keys(&self, parts: &[Keys]) -> usize {
        parts.iter().map(|part| self.items(part).len()).sum()
    }

    /// Stages the keys and leases that leave this store. A merge must leave no keys behind.
    fn seal(
        &mut self,
        parts: Vec<Keys>,
        is_merge: bool,
        anchor: &Payload,
    ) -> Result<ActiveMigration, StoreError> {
        self.check_start(!is_merge || self.count_keys(&parts) == self.keys.len())?;
        let mut staged = self.stage(&parts);
        self.stage_leases(&mut staged, &parts, is_merge, anchor);
        Ok(ActiveMigration {
            is_target: false,
            staged,
            intervals: if is_merge { vec![Keys::all()] } else { parts },
        })
    }

    /// Moves keys to the staging area. This produces no events, so the caller must skip a revision.
    fn stage(&mut self, parts: &[Keys]) -> Staged {
        let mut staged = Staged::new();
        for part in parts {
            let first = self.keys.rank(|key| part.begins_after(key));
            for _ in 0..self.items(part).len() {
                let item = self.keys.remove_at(first);
                self.bytes -= item.bytes();
                self.leases.reattach(item.key(), item.header().lease, 0);
                staged.insert(item);
            }
        }
        staged
    }

    /// Stages a copy of each lease that the target needs, and anchors both copies to each other.
    fn stage_leases(
        &mut self,
        staged: &mut Staged,
        parts: &[Keys],
        is_merge: bool,
        anchor: &Payload,
    ) {
        for mut lease in self.leases.clone().iter() {
            let is_anchored = lease.is_anchored_in(parts);
            if !is_merge && !is_anchored && staged.leases.keys(lease.id).len() == 0 {
                continue;
            }
            if let Some(part) = parts.first() {
                // The running digest is unique to this store and entry, so it can identify the
                // lease.
                lease.anchor(self.digest, anchor);
                if !is_anchored {
                    lease.anchor(self.digest, part.first());
                }
            }
            self.leases.insert(lease.clone());
            staged.leases.insert(lease);
        }
    }

    /// Moves staged keys and leases into the store.
    fn unstage(&mut self, staged: &Staged) {
        for mut lease in staged.leases.iter() {
            // Merge the anchors: each copy may know of copies that the other does not.
            if let Some(local) = self.leases.get(lease.id).and_then(|local| local.copies) {
                local
                    .anchors
                    .iter()
                    .for_each(|key| lease.anchor(local.mark, key));
            }
            self.leases.insert(lease);
        }
        for item in staged.keys.iter() {
            self.leases.reattach(item.key(), 0, item.header().lease);
            self.keys.insert(item.clone());
        }
        self.bytes += staged.bytes;
    }

    /// Skips to `revision` or later, which ends the history of the keys in `parts`.
    fn skip_for(&mut self, skip: &mut RevisionSkip, parts: &[Keys], revision: u64) {
        if self.migrated.is_some() {
            return self.skip_migrated(parts, revision);
        }
        let from = self.revision;
        self.summarize_deletions(from);
        let summary = self
            .imports
            .as_mut()
            .and_then(|imports| imports.deletions.take());
        self.skip_to(revision);
        // Watches of other keys can still resume.
        if let Some(mut summary) = summary {
            // The keys moved in the skipped revisions. Nothing changes at the new one.
            let moved = Deletion::at_most(self.revision - 1);
            parts.iter().for_each(|part| summary.record(part, moved));
            self.imports.get_or_insert_default().deletions = Some(summary);
        }
        *skip = RevisionSkip {
            from,
            to: self.revision,
            parts: parts.to_vec(),
        };
    }
}

fn overlaps(parts: &[Keys], keys: &Keys) -> bool {
    parts.iter().any(|part| part.overlap(keys).is_some())
}
