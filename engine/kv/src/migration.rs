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
//! This file has the steps and their state machine. `staging` moves the data, `chunks` reads it for
//! the target, `checks` rejects requests for it, and `recovery` makes changes outside the log.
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

mod checks;
mod chunks;
mod recovery;
mod staging;

pub use chunks::{ChunkCursor, MigrationChunk};

use crate::command::Payload;
use crate::import::Staged;
use crate::leases::Lease;
use crate::limits::MAX_FIRST_REVISION;
use crate::range::Keys;
use crate::result::{CommandResult, KeyValue, StoreError};
use crate::store::Store;

/// One entry of a migration.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum MigrationStep {
    /// On the source: move these keys to a staging area, from which they are copied to the target,
    /// and reject requests for them.
    Seal {
        /// Their intervals, in ascending order.
        parts: Vec<Keys>,
        /// The source is retired afterwards, as in a merge. It must have no other keys. It rejects
        /// requests for all keys, and stages all its leases.
        #[cfg_attr(feature = "serde", serde(rename = "whole"))]
        retires_source: bool,
        /// A key that the source serves. Leases that are copied to the target store this key as the
        /// address of the source's copy.
        #[cfg_attr(feature = "serde", serde(rename = "home"))]
        source_anchor: Payload,
    },
    /// On the target: reject requests for these intervals, which must be empty.
    Receive {
        /// Their intervals, in ascending order.
        parts: Vec<Keys>,
    },
    /// On the target: add a [`MigrationChunk`] to the staging area, which clients cannot see.
    Add {
        /// The chunk's leases. The step fails if the target has an unrelated lease with one of
        /// their IDs.
        leases: Vec<Lease>,
        /// Its keys.
        items: Vec<KeyValue>,
    },
    /// Start serving the staged keys and leases. The target does this to complete a migration, and
    /// the source to abort one.
    #[cfg_attr(feature = "serde", serde(rename = "Keep"))]
    Activate {
        /// The store's minimum revision afterwards.
        revision: u64,
    },
    /// Discard the staged keys and leases. The source does this to complete a migration, and the
    /// target to abort one.
    Drop {
        /// Whether to reject later requests for these keys with [`StoreError::Moved`], until
        /// another migration brings them back.
        fence: bool,
    },
    /// While a group that lost its data is restored from a backup: tell its new store which keys
    /// had migrated away. Migrations up to this step's ID then count as finished.
    Recover {
        /// The intervals that had migrated away.
        #[cfg_attr(feature = "serde", serde(rename = "gone"))]
        moved_away: Vec<Keys>,
    },
}

/// A store's migration state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MigrationState {
    /// The highest migration ID that this store has seen, or 0.
    pub latest_id: u64,
    /// The ID of the last completed migration into this store, or 0.
    pub last_received_id: u64,
    /// The migration in progress.
    pub active: Option<ActiveMigration>,
    /// The intervals that have migrated away.
    pub moved_away: Vec<Keys>,
    /// The revisions that the last migration skipped.
    pub skip: RevisionSkip,
}

/// A migration that has not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ActiveMigration {
    /// Whether this store receives the keys. Otherwise it is their source.
    pub is_target: bool,
    /// The keys for which this store rejects requests until the migration ends.
    pub intervals: Vec<Keys>,
    /// The migrating keys and leases, set aside where clients cannot see them.
    pub staged: Staged,
}

/// A migration makes the store skip from revision `from` to revision `to`. Below request format 8,
/// this discards the history of all keys, although only those in `intervals` moved. With this
/// record, a watch of other keys that had read up to `from` can continue at `to`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RevisionSkip {
    pub from: u64,
    pub to: u64,
    pub intervals: Vec<Keys>,
}

impl Store {
    /// The latest migration ID known to this store, or 0.
    pub fn last_migration_id(&self) -> u64 {
        self.migrations().map_or(0, |state| state.latest_id)
    }

    /// The highest ID up to which this store has finished its part of every migration. It is one
    /// below the latest ID while that migration is in progress.
    pub fn last_finished_migration_id(&self) -> u64 {
        self.last_migration_id() - u64::from(self.staged_by_migration().is_some())
    }

    /// Whether `id` is the last migration into this store.
    pub fn has_received(&self, id: u64) -> bool {
        self.migrations()
            .is_some_and(|state| state.last_received_id == id)
    }

    /// Like [`Store::key_of_lease`], for the keys that the migration in progress has set aside
    /// (staged).
    pub fn staged_key_of_lease(&self, id: i64, from: &[u8]) -> Option<&Payload> {
        self.staged_by_migration()?.leases.key_from(id, from)
    }

    /// The migration state, or `None` if this store has never seen a migration.
    pub(crate) fn migrations(&self) -> Option<&MigrationState> {
        let state = &self.imports.as_ref()?.migrations;
        (state.latest_id > 0).then_some(state)
    }

    /// The keys and leases that the migration in progress has set aside. Clients cannot see them.
    pub(crate) fn staged_by_migration(&self) -> Option<&Staged> {
        Some(&self.migrations()?.active.as_ref()?.staged)
    }

    pub(crate) fn migrate(
        &mut self,
        id: u64,
        step: MigrationStep,
    ) -> Result<CommandResult, StoreError> {
        // Take the state out, so that the step can borrow it and the store mutably at the same
        // time.
        let mut state = std::mem::take(&mut self.imports.get_or_insert_default().migrations);
        let outcome = self.take_step(&mut state, id, step);
        self.imports.get_or_insert_default().migrations = state;
        outcome
    }

    /// The migration state machine. The source begins with `Seal`, and the target with `Receive`
    /// and one `Add` per chunk. The store that keeps the keys ends with `Activate`, and the other
    /// one with `Drop`. Steps are idempotent, and a step of a finished migration has no effect.
    fn take_step(
        &mut self,
        state: &mut MigrationState,
        id: u64,
        step: MigrationStep,
    ) -> Result<CommandResult, StoreError> {
        let is_new = id > state.latest_id && state.active.is_none();
        // `Some` only if migration `id` is in progress in this store.
        let this_migration = state.active.as_mut().filter(|_| id == state.latest_id);
        match (step, this_migration) {
            (MigrationStep::Activate { revision }, Some(active)) => {
                // The staged keys keep their revisions, so the store must continue above them.
                let revision = revision.max(active.staged.max_revision + 1);
                self.skip_past_history(&mut state.skip, &active.intervals, revision);
                self.unstage(&active.staged);
                if active.is_target {
                    state.last_received_id = id;
                    // Keys that once migrated away have returned, so stop rejecting them.
                    for returned in &active.intervals {
                        let still_away = state
                            .moved_away
                            .iter()
                            .flat_map(|away| away.without(returned));
                        state.moved_away = still_away.collect();
                    }
                }
                state.active = None;
            }
            (MigrationStep::Drop { fence }, Some(active)) => {
                // With `fence`, the store keeps rejecting requests for the keys that have left it.
                if fence {
                    state.moved_away.append(&mut active.intervals);
                }
                state.active = None;
            }
            // The step that ends this migration arrived before the `Seal` or `Receive` that starts
            // it. Record the ID, so that the delayed first step is rejected.
            (MigrationStep::Activate { .. } | MigrationStep::Drop { .. }, None) if is_new => {
                state.latest_id = id
            }
            // A duplicate of the step that ended this migration.
            (MigrationStep::Activate { .. } | MigrationStep::Drop { .. }, None) => {}
            (
                MigrationStep::Seal {
                    parts,
                    retires_source: is_merge,
                    source_anchor,
                },
                None,
            ) if is_new => {
                let active = self.seal(parts, is_merge, &source_anchor)?;
                // The keys leave without delete events, so skip ahead to cancel their watches. Any
                // revision above the current one will do.
                let min_revision = 0;
                self.skip_past_history(&mut state.skip, &active.intervals, min_revision);
                state.latest_id = id;
                state.active = Some(active);
            }
            (MigrationStep::Receive { parts }, None) if is_new => {
                let has_keys_in_intervals = self.count_keys(&parts) > 0;
                self.check_start(has_keys_in_intervals)?;
                let active = ActiveMigration {
                    is_target: true,
                    intervals: parts,
                    staged: Staged::new(),
                };
                state.latest_id = id;
                state.active = Some(active);
            }
            // A duplicate of the step that started this migration.
            (MigrationStep::Seal { .. } | MigrationStep::Receive { .. }, Some(_)) => {}
            (MigrationStep::Recover { moved_away }, _) => {
                // A group that lost its data is being restored from a backup, and has to learn
                // again which keys had migrated away. Here `id` is that of the last earlier
                // migration, or 0 if there was none. The step takes effect only while a new store
                // is importing the backup, so a delayed duplicate does nothing.
                let is_new_store = self.revision == 1;
                let has_ever_migrated = id > 0;
                if self.is_importing() && is_new_store && has_ever_migrated {
                    // Keep a higher ID, because a later migration may have been aborted while this
                    // step was in flight.
                    state.latest_id = id.max(state.latest_id);
                    state.moved_away = moved_away;
                }
            }
            (MigrationStep::Add { leases, items }, Some(active)) if active.is_target => {
                // Each store assigns its own lease IDs, so the target may have an unrelated lease
                // with the same ID. Copies of one lease have the same mark, a number that is chosen
                // when the lease is first copied. A local lease with no mark or another mark is
                // unrelated.
                let conflicts = |lease: &Lease| {
                    let local = self.leases.get(lease.id);
                    local
                        .is_some_and(|local| local.mark().is_none() || local.mark() != lease.mark())
                };
                if leases.iter().any(conflicts) {
                    return Err(StoreError::LeaseExists);
                }
                active.staged.add(leases, items)?;
            }
            _ => return Err(StoreError::NoSuchMigration),
        }
        // While the migration is in progress, report how many keys are staged. Once it has ended,
        // report the store's revision, with the same result type as an import.
        let this_migration = state.active.as_ref().filter(|_| id == state.latest_id);
        Ok(match this_migration {
            Some(active) => CommandResult::Staged {
                keys: active.staged.keys.len() as u64,
            },
            None => CommandResult::Imported {
                revision: self.revision,
                replaced: false,
            },
        })
    }

    /// Checks that this store can begin its part of a migration. A target has conflicting keys if
    /// the intervals that it receives are not empty. The source of a merge has them if it holds
    /// keys outside the migrating intervals, which would be lost.
    fn check_start(&self, has_conflicting_keys: bool) -> Result<(), StoreError> {
        match self.revision {
            _ if self.is_importing() => Err(StoreError::Importing),
            _ if has_conflicting_keys => Err(StoreError::NotEmpty),
            // The revision is so high that the target would refuse to decode this store's keys.
            revision @ MAX_FIRST_REVISION.. => Err(StoreError::Future { revision }),
            _ => Ok(()),
        }
    }

    pub(crate) fn count_keys(&self, intervals: &[Keys]) -> usize {
        intervals.iter().map(|keys| self.items(keys).len()).sum()
    }

    /// Sets aside the keys in `intervals` and their leases, which are about to leave this store. In
    /// a merge, `intervals` must cover all its keys.
    fn seal(
        &mut self,
        intervals: Vec<Keys>,
        is_merge: bool,
        source_anchor: &Payload,
    ) -> Result<ActiveMigration, StoreError> {
        let merge_leaves_keys = is_merge && self.count_keys(&intervals) != self.keys.len();
        self.check_start(merge_leaves_keys)?;
        let mut staged = self.stage(&intervals);
        self.stage_leases(&mut staged, &intervals, is_merge, source_anchor);
        Ok(ActiveMigration {
            is_target: false,
            staged,
            // A merge retires this store, so it must reject requests for all keys from now on.
            intervals: if is_merge {
                vec![Keys::all()]
            } else {
                intervals
            },
        })
    }
}
