//! Key migrations between two stores.

use crate::{Log, NO_LIMIT, bytes};
use raftwerk_kv::{
    ChunkCursor, Command, CommandResult, ImportStep, KeyValue, Keys, LEASE_LOG_VERSION, LeaseStep,
    MigrationStep, Operation, Put, Request, SharedLease, Store, StoreError, Transaction, Watch,
};
use std::assert_matches;

/// The source discards the migrated keys, and rejects later requests for them as moved.
const FINISH_ON_SOURCE: MigrationStep = MigrationStep::Drop { fence: true };
/// The source serves the keys again.
const ABORT_ON_SOURCE: MigrationStep = MigrationStep::Activate { revision: 0 };
/// The target discards the keys that it has received.
const ABORT_ON_TARGET: MigrationStep = MigrationStep::Drop { fence: false };

/// The interval that migrates: `m..t`.
fn m_to_t() -> Vec<Keys> {
    vec![Keys::Between(bytes("m"), bytes("t"))]
}

/// The source's first step: it stops serving `m..t`, and stages those keys for copying.
fn seal_m_to_t() -> MigrationStep {
    MigrationStep::Seal {
        parts: m_to_t(),
        retires_source: false,
        source_anchor: bytes("a"),
    }
}

/// The source's first step in a merge, where `m..t` must be all of its keys, and all leases move
/// too.
fn seal_for_merge() -> MigrationStep {
    MigrationStep::Seal {
        parts: m_to_t(),
        retires_source: true,
        source_anchor: bytes("m"),
    }
}

fn receive_m_to_t() -> MigrationStep {
    MigrationStep::Receive { parts: m_to_t() }
}

/// Keys `a` and `m1` under lease 7, and `m2`, `m3` and `z` without a lease. `m2` is written twice,
/// so that one migrating key has a version above 1.
fn populated_store() -> Log {
    let mut log = Log::default();
    log.grant(7);
    for key in ["a", "m1"] {
        let put = Put {
            lease: Some(7),
            ..Put::new(key, "leased")
        };
        log.submit(Command::Transaction(Transaction {
            success: vec![Operation::Put(put)],
            compares: Vec::new(),
            failure: Vec::new(),
        }));
    }
    for key in ["m2", "m2", "m3", "z"] {
        log.put(key, "plain");
    }
    log
}

impl Log {
    fn grant(&mut self, lease: i64) -> CommandResult {
        self.submit(Command::GrantLease { lease, seconds: 9 })
    }

    fn all_items(&self) -> Vec<KeyValue> {
        self.store.range(b"", None, NO_LIMIT).items
    }

    /// Applies a step of migration `id` twice to check that it is idempotent, and reloads the store
    /// from a snapshot each time. Returns the number of keys that the migration has set aside in
    /// this store, or 0 once it has ended.
    fn apply_step(&mut self, id: u64, step: &MigrationStep) -> Result<u64, StoreError> {
        let [result, repeated_result] = [(); 2].map(|()| {
            let step = step.clone();
            let result = self.submit(Command::Migration { id, step });
            assert_eq!(
                CommandResult::decode(&result.encode()).as_ref(),
                Ok(&result)
            );
            let loaded = Store::decode(&self.store.encode()).expect("its own snapshot");
            assert_eq!(loaded, self.store);
            self.store = loaded;
            result
        });
        assert_eq!(result, repeated_result);
        match result {
            CommandResult::Staged { keys } => Ok(keys),
            CommandResult::Imported { .. } => Ok(0),
            CommandResult::Rejected(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }
}

/// Starts migration `id` in both stores, and copies one key or lease at a time. Returns the
/// revision from which the target must continue once it serves the keys.
fn seal_and_copy(
    id: u64,
    from: &mut Log,
    to: &mut Log,
    seal: &MigrationStep,
) -> Result<u64, StoreError> {
    let received_keys = to.apply_step(id, &receive_m_to_t())?;
    let mut copied = ChunkCursor {
        keys: received_keys,
        lease: None,
    };
    from.apply_step(id, seal)?;
    let max_bytes = 1;
    loop {
        let chunk = from
            .store
            .migration_chunk(id, copied, max_bytes)
            .expect("they are sealed");
        let leases = chunk.leases;
        let items = chunk.items;
        assert!(leases.len() <= 1 && items.len() <= 1);
        if leases.is_empty() && items.is_empty() {
            // An empty chunk is the end. Repeating the first step reports how many keys arrived.
            assert_eq!(to.apply_step(id, &receive_m_to_t()), Ok(chunk.keys));
            return Ok(chunk.revision);
        }
        // Leases without keys follow after all keys, and have their own cursor.
        if items.is_empty() {
            copied.lease = Some(leases[0].id);
        }
        copied.keys = to.apply_step(id, &MigrationStep::Add { leases, items })?;
    }
}

/// Runs the complete migration `id` of `m..t` between two stores.
fn migrate(id: u64, from: &mut Log, to: &mut Log, seal: &MigrationStep) -> Result<u64, StoreError> {
    let revision = seal_and_copy(id, from, to, seal)?;
    to.apply_step(id, &MigrationStep::Activate { revision })?;
    from.apply_step(id, &FINISH_ON_SOURCE)
}

/// `m..t` migrates to a second store and is merged back. Lease 7 has a key on each side meanwhile.
#[test]
fn round_trip_preserves_revisions_and_leases() {
    let mut first = populated_store();
    let mut second = Log::default();
    let before = first.all_items();
    let revision = first.store.revision();
    migrate(1, &mut first, &mut second, &seal_m_to_t()).unwrap();
    // `m1`, `m2` and `m3` have moved, while `a` and `z` remain.
    assert_eq!(second.all_items(), before[1..4]);
    assert!(second.store.revision() > revision && first.store.keys() == 2);
    assert!(first.store.keys_of_lease(7).eq([&bytes("a")]));
    assert!(second.store.keys_of_lease(7).eq([&bytes("m1")]));
    assert_eq!(
        first.put("m2", "late"),
        CommandResult::Rejected(StoreError::Moved)
    );
    // A grant with ID 0 lets the store choose. To avoid the source's IDs, the target puts the
    // migration's ID into the upper 32 bits.
    let granted = second.grant(0);
    assert_matches!(granted, CommandResult::LeaseGranted { lease, .. } if lease > 1 << 32);

    migrate(2, &mut second, &mut first, &seal_for_merge()).unwrap();
    assert_eq!(first.all_items(), before);
    assert_matches!(first.put("m2", "back"), CommandResult::Put { .. });
    // Both `a` and the returned `m1` are attached to lease 7, so three of the five keys remain.
    first.submit(Command::RevokeLeases { leases: vec![7] });
    assert_eq!(first.store.keys(), 3);
}

/// While keys are being copied, both stores reject writes to them, a new lease with a migrating ID,
/// and a restore. An abort brings back the original state.
#[test]
fn abort_keeps_keys_and_rejects_late_steps() {
    let mut first = populated_store();
    let mut second = Log::default();
    let before = first.all_items();
    seal_and_copy(1, &mut first, &mut second, &seal_m_to_t()).unwrap();
    for log in [&mut first, &mut second] {
        assert_eq!(
            log.put("m2", ""),
            CommandResult::Rejected(StoreError::Sealed)
        );
        assert_eq!(
            log.grant(7),
            CommandResult::Rejected(StoreError::LeaseExists)
        );
        let id = 1;
        let step = ImportStep::Begin;
        let restore = log.submit(Command::Import { id, step });
        assert_eq!(restore, CommandResult::Rejected(StoreError::NotEmpty));
    }
    // A backup that is taken now clears the migration from its copy of the store. That puts the
    // staged keys back.
    let mut saved = first.store.clone();
    let owns_every_key = |_: &[u8]| true;
    saved.clear_migrations(owns_every_key);
    assert_eq!(saved.range(b"", None, NO_LIMIT).items, before);

    // Abort migration 1, and also migration 2, whose first step has not arrived yet. A late first
    // step of either must be rejected.
    for id in [1, 2] {
        first.apply_step(id, &ABORT_ON_SOURCE).unwrap();
        second.apply_step(id, &ABORT_ON_TARGET).unwrap();
        assert_eq!(
            first.apply_step(id, &seal_m_to_t()),
            Err(StoreError::NoSuchMigration)
        );
        assert_eq!(
            second.apply_step(id, &receive_m_to_t()),
            Err(StoreError::NoSuchMigration)
        );
    }
    assert_eq!((first.all_items(), second.store.bytes()), (before, 0));
    assert_matches!(first.put("m2", ""), CommandResult::Put { .. });
}

/// A merge must not leave keys behind, and a target must have neither keys in the interval nor an
/// unrelated lease with the same ID.
#[test]
fn key_loss_and_lease_collision_are_rejected() {
    assert_eq!(
        populated_store().apply_step(1, &seal_for_merge()),
        Err(StoreError::NotEmpty)
    );
    assert_eq!(
        populated_store().apply_step(1, &receive_m_to_t()),
        Err(StoreError::NotEmpty)
    );
    // The source's migrating key `m1` has a lease with the ID 7 too.
    let mut second = Log::default();
    second.grant(7);
    let result = seal_and_copy(1, &mut populated_store(), &mut second, &seal_m_to_t());
    assert_eq!(result, Err(StoreError::LeaseExists));
}

/// Lease 7 has a migrating key, so both stores get a copy, with one anchor key in each store by
/// which the copies find each other. Lease 8 has no keys and stays unshared.
#[test]
fn only_attached_leases_are_copied() {
    let mut first = populated_store();
    let mut second = Log::default();
    first.grant(8);
    migrate(1, &mut first, &mut second, &seal_m_to_t()).unwrap();
    let lease = first.store.lease(7).unwrap();
    assert_eq!(lease.anchors(), [bytes("a"), bytes("m")]);
    assert!(second.store.leases().eq([lease]));
    assert_eq!(first.store.lease(8).unwrap().copies, None);
}

/// The copies of a lease find each other through anchors: keys that serve as addresses, here `a`
/// and `m`. When `m..t` migrates on to a third store, the lease must follow its anchor `m`,
/// although none of the migrating keys is attached to it any more.
#[test]
fn a_lease_follows_its_anchor_when_its_keys_are_gone() {
    let mut first = populated_store();
    let mut second = Log::default();
    let mut third = Log::default();
    migrate(1, &mut first, &mut second, &seal_m_to_t()).unwrap();
    second.put("m1", "without a lease");
    migrate(2, &mut second, &mut third, &seal_m_to_t()).unwrap();
    assert_eq!(third.store.lease(7), first.store.lease(7));
}

/// A merge also moves the leases that have no keys. During the merge, the source grants no new
/// lease, and the target cannot yet say whether the moving leases exist.
#[test]
fn retiring_store_migrates_all_leases() {
    let mut first = Log::default();
    let mut second = Log::default();
    first.put("m1", "plain");
    for lease in [3, 4, 5] {
        first.grant(lease);
    }
    let revision = seal_and_copy(1, &mut first, &mut second, &seal_for_merge()).unwrap();
    assert_eq!(first.grant(6), CommandResult::Rejected(StoreError::Sealed));
    assert_eq!(first.store.check_lease(3), Ok(()));
    assert_eq!(second.store.check_lease(3), Err(StoreError::Sealed));
    second
        .apply_step(1, &MigrationStep::Activate { revision })
        .unwrap();
    assert!(second.store.leases().map(|lease| lease.id).eq([3, 4, 5]));
}

/// The migration of `m..t` has copied one lease and no keys when the cluster is lost. The recovery
/// assigns that interval to the target, which must then keep the lease.
#[test]
fn a_target_that_has_staged_only_leases_keeps_them_in_a_recovery() {
    let mut first = Log::default();
    let mut second = Log::default();
    first.grant(3);
    seal_and_copy(1, &mut first, &mut second, &seal_for_merge()).unwrap();
    let is_owned_by_target = |key: &[u8]| key == b"m";
    second.store.clear_migrations(is_owned_by_target);
    assert!(second.store.lease(3).is_some());
}

/// The first store revokes its copy of lease 7 and grants a new lease 7. The second store's copy of
/// the old lease must not be merged into it.
#[test]
fn reused_lease_id_is_not_a_copy() {
    let mut first = populated_store();
    let mut second = Log::default();
    migrate(1, &mut first, &mut second, &seal_m_to_t()).unwrap();
    first.submit(Command::RevokeLeases { leases: vec![7] });
    first.grant(7);
    let result = seal_and_copy(2, &mut second, &mut first, &seal_for_merge());
    assert_eq!(result, Err(StoreError::LeaseExists));
}

/// Each copy of a lease lists anchors: keys whose stores have the other copies. When a merge brings
/// two copies together, the result must have the anchors of both.
#[test]
fn merged_copies_keep_all_anchors() {
    let mut first = populated_store();
    let mut second = Log::default();
    migrate(1, &mut first, &mut second, &seal_m_to_t()).unwrap();
    // The first migration gave both copies the anchors `a` and `m`. A second one adds `z`, but only
    // to the first store's copy.
    let seal_prefix = MigrationStep::Seal {
        parts: vec![Keys::prefix(b"a")],
        retires_source: false,
        source_anchor: bytes("z"),
    };
    first.apply_step(2, &seal_prefix).unwrap();
    first.apply_step(2, &FINISH_ON_SOURCE).unwrap();
    migrate(3, &mut second, &mut first, &seal_for_merge()).unwrap();
    assert_eq!(
        first.store.lease(7).unwrap().anchors(),
        ["a", "m", "z"].map(bytes)
    );
}

/// A retry gets its cached result even while its key is migrating. A new write is rejected as
/// `Sealed` meanwhile. That rejection is not cached, so the same write succeeds after the migration
/// is aborted.
#[test]
fn session_caches_results_but_not_sealed_errors() {
    let mut log = populated_store();
    let session = log.open_session();
    let write = |sequence| Request::tagged(session, sequence, Command::put("m2", "once"));
    let result = log.submit(write(1));
    log.apply_step(1, &seal_m_to_t()).unwrap();
    assert_eq!(log.submit(write(1)), result);
    assert_eq!(
        log.submit(write(2)),
        CommandResult::Rejected(StoreError::Sealed)
    );
    log.apply_step(1, &ABORT_ON_SOURCE).unwrap();
    assert_matches!(log.submit(write(2)), CommandResult::Put { .. });
}

/// The client repeats a rejected write at the key's new store. A delayed duplicate must not execute
/// again once the key has migrated back.
#[test]
fn moved_write_stays_rejected_after_key_returns() {
    let mut first = populated_store();
    let mut second = Log::default();
    let session = first.open_session();
    let write = |sequence| Request::tagged(session, sequence, Command::put("m2", "once"));
    let moved = CommandResult::Rejected(StoreError::Moved);
    migrate(1, &mut first, &mut second, &seal_m_to_t()).unwrap();
    assert_eq!(first.submit(write(1)), moved);
    second.put("m2", "once");
    migrate(2, &mut second, &mut first, &seal_for_merge()).unwrap();
    let before = first.all_items();
    assert_eq!((first.submit(write(1)), first.all_items()), (moved, before));
    assert_matches!(first.submit(write(2)), CommandResult::Put { .. });
}

#[test]
fn only_watches_of_migrated_keys_end() {
    let mut first = populated_store();
    let mut second = Log::default();
    let revisions = [first.store.revision(), second.store.revision()];
    migrate(1, &mut first, &mut second, &seal_m_to_t()).unwrap();
    for (log, after) in [first, second].iter_mut().zip(revisions) {
        log.put("b", "next");
        let read =
            |prefix: &[u8]| Watch::new(Keys::prefix(prefix), after).read(&log.store, NO_LIMIT);
        assert!(read(b"m").is_err() && read(b"").is_err());
        assert_eq!(read(b"b").unwrap().unwrap().revision, log.store.revision());
    }
}

/// A group that lost its data is restored from a backup. `Recover` tells its new store that `m..t`
/// had migrated away, so the store must reject those keys, both in the backup and in later writes.
#[test]
fn restored_store_rejects_keys_that_had_moved() {
    let import = |log: &mut Log, step| log.submit(Command::Import { id: 1, step });
    // The import step for one key of `populated_store`.
    let add = |key: &[u8]| ImportStep::Add {
        leases: Vec::new(),
        items: populated_store().store.range(key, None, 1).items,
    };
    let mut log = Log::default();
    import(&mut log, ImportStep::Begin);
    // The lost store's last migration had ID 3.
    let moved_away = m_to_t();
    log.apply_step(3, &MigrationStep::Recover { moved_away })
        .unwrap();
    let moved = CommandResult::Rejected(StoreError::Moved);
    assert_eq!(import(&mut log, add(b"m2")), moved);
    import(&mut log, add(b"z"));
    let keys = 1;
    let revision = 99;
    import(&mut log, ImportStep::Finish { keys, revision });

    // Once the import has finished, `Recover` has no effect.
    let moved_away = Vec::new();
    log.apply_step(4, &MigrationStep::Recover { moved_away })
        .unwrap();
    assert_eq!((log.put("m2", ""), log.store.keys()), (moved, 1));
    // Migration 3, which the first `Recover` named, counts as finished, and cannot start again.
    assert_eq!(
        log.apply_step(3, &seal_m_to_t()),
        Err(StoreError::NoSuchMigration)
    );
    assert_eq!(log.store.last_finished_migration_id(), 3);
}

/// Migration 4 is aborted before the `Recover` step for migration 3 arrives. The store must still
/// reject the keys that had migrated away, and must keep the higher ID.
#[test]
fn restored_store_rejects_moved_keys_after_a_later_abort() {
    let mut log = Log::default();
    let step = ImportStep::Begin;
    log.submit(Command::Import { id: 1, step });
    log.apply_step(4, &ABORT_ON_TARGET).unwrap();
    let moved_away = m_to_t();
    log.apply_step(3, &MigrationStep::Recover { moved_away })
        .unwrap();
    assert_eq!(log.store.check_keys(&m_to_t()[0]), Err(StoreError::Moved));
    assert_eq!(log.store.last_finished_migration_id(), 4);
}

/// A migration copies lease 7 to another store. Before request format 7, `RevokeLeases` then ends
/// only the local copy. From format 7 on it is rejected, and only a `Release` deletes the copy.
#[test]
fn from_format_7_on_a_shared_lease_is_only_released_by_its_mark() {
    let revoke = Command::RevokeLeases { leases: vec![7] };
    // Unless it is upgraded, a migration step is encoded in format 6.
    let mut old = populated_store();
    old.apply_step(1, &seal_m_to_t()).unwrap();
    assert_matches!(
        old.submit(revoke.clone()),
        CommandResult::LeasesRevoked { count: 1, .. }
    );

    let mut log = populated_store();
    let entry = Request::from(Command::Migration {
        id: 1,
        step: seal_m_to_t(),
    })
    .encode();
    log.append(Request::upgrade_format(&entry, LEASE_LOG_VERSION).unwrap());
    assert_eq!(
        log.submit(revoke),
        CommandResult::Rejected(StoreError::Sealed)
    );
    let lease = log.store.shared_lease(7).unwrap();
    // A `Release` names the lease by its ID and its mark, the number that all its copies share.
    // With another mark it means an unrelated lease, so the attached key `a` remains.
    let other_mark = !lease.mark;
    for (mark, remains) in [(other_mark, true), (lease.mark, false)] {
        let step = LeaseStep::Release;
        let leases = vec![SharedLease { mark, ..lease }];
        log.submit(Command::SharedLeases { step, leases });
        assert_eq!(log.store.get(b"a").is_some(), remains);
    }
}

/// `Command::void` uses up a sequence number. A delayed write with the same number gets the cached
/// rejection, and changes nothing.
#[test]
fn a_voided_sequence_is_never_executed() {
    let mut log = populated_store();
    let session = log.open_session();
    for command in [Command::void(), Command::put("late", "")] {
        let result = log.submit(Request::tagged(session, 1, command));
        assert_eq!(result, CommandResult::Rejected(StoreError::NoSuchMigration));
    }
    assert_eq!(log.all_items(), populated_store().all_items());
}
