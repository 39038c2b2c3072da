//! Key migrations between two stores.

use crate::{Log, bytes};
use raftwerk_kv::{
    ChunkCursor, Command, CommandResult, ImportStep, KeyValue, Keys, LEASE_LOG_VERSION, LeaseStep,
    MigrationStep, Operation, Put, Request, SharedLease, Store, StoreError, Transaction, Watch,
};

/// The interval that migrates: `m..t`.
fn parts() -> Vec<Keys> {
    vec![Keys::Between(bytes("m"), bytes("t"))]
}

/// The source's first step: it stops serving `m..t`, and stages those keys for copying.
fn seal() -> MigrationStep {
    MigrationStep::Seal {
        parts: parts(),
        retires_source: false,
        source_anchor: bytes("a"),
    }
}

/// The seal step of a merge, which retires the source.
fn seal_whole_store() -> MigrationStep {
    MigrationStep::Seal {
        parts: parts(),
        retires_source: true,
        source_anchor: bytes("m"),
    }
}

fn receive() -> MigrationStep {
    MigrationStep::Receive { parts: parts() }
}

/// Keys `a` and `m1` under lease 7, and `m2`, `m3` and `z` without one.
fn source() -> Log {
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

    fn all(&self) -> Vec<KeyValue> {
        self.store.range(b"", None, 99).items
    }

    /// Applies a step twice to check idempotence, reloading from a snapshot each time. Returns the
    /// number of staged keys.
    fn step(&mut self, id: u64, step: &MigrationStep) -> Result<u64, StoreError> {
        let [first, second] = [(); 2].map(|()| {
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
        assert_eq!(first, second);
        match first {
            CommandResult::Staged { keys } => Ok(keys),
            CommandResult::Imported { .. } => Ok(0),
            CommandResult::Rejected(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }
}

/// Seals the keys, and copies one key or lease at a time. Returns the target's minimum revision.
fn seal_and_copy(
    id: u64,
    from: &mut Log,
    to: &mut Log,
    seal: &MigrationStep,
) -> Result<u64, StoreError> {
    let keys = to.step(id, &receive())?;
    let lease = None;
    let mut copied = ChunkCursor { keys, lease };
    from.step(id, seal)?;
    loop {
        let chunk = from
            .store
            .migration_chunk(id, copied, 1)
            .expect("they are sealed");
        let leases = chunk.leases;
        let items = chunk.items;
        assert!(leases.len() <= 1 && items.len() <= 1);
        if leases.is_empty() && items.is_empty() {
            assert_eq!(to.step(id, &receive()), Ok(chunk.keys));
            return Ok(chunk.revision);
        }
        if items.is_empty() {
            copied.lease = Some(leases[0].id);
        }
        copied.keys = to.step(id, &MigrationStep::Add { leases, items })?;
    }
}

/// Runs a complete migration of `m..t` between two stores.
fn migrate(id: u64, from: &mut Log, to: &mut Log, seal: &MigrationStep) -> Result<u64, StoreError> {
    let revision = seal_and_copy(id, from, to, seal)?;
    to.step(id, &MigrationStep::Activate { revision })?;
    from.step(id, &MigrationStep::Drop { fence: true })
}

/// `m..t` migrates to a second store and is merged back. Lease 7 has a key on each side meanwhile.
#[test]
fn round_trip_preserves_revisions_and_leases() {
    let mut first_store = source();
    let mut second_store = Log::default();
    let before = first_store.all();
    let revision = first_store.store.revision();
    migrate(1, &mut first_store, &mut second_store, &seal()).unwrap();
    assert_eq!(second_store.all(), before[1..4]);
    assert!(second_store.store.revision() > revision && first_store.store.keys() == 2);
    assert!(first_store.store.keys_of_lease(7).eq([&bytes("a")]));
    assert!(second_store.store.keys_of_lease(7).eq([&bytes("m1")]));
    assert_eq!(
        first_store.put("m2", "late"),
        CommandResult::Rejected(StoreError::Moved)
    );
    assert!(
        // The target's generated lease IDs must not collide with the source's.
        matches!(second_store.grant(0), CommandResult::LeaseGranted { lease, .. } if lease > 1 << 32)
    );

    migrate(2, &mut second_store, &mut first_store, &seal_whole_store()).unwrap();
    assert_eq!(first_store.all(), before);
    assert!(matches!(
        first_store.put("m2", "back"),
        CommandResult::Put { .. }
    ));
    first_store.submit(Command::RevokeLeases { leases: vec![7] });
    assert_eq!(first_store.store.keys(), 3);
}

/// While keys are staged, both stores reject writes to them. An abort, which activates the source's
/// copy and drops the target's, restores the original state.
#[test]
fn abort_keeps_keys_and_rejects_late_steps() {
    let mut first_store = source();
    let mut second_store = Log::default();
    let before = first_store.all();
    seal_and_copy(1, &mut first_store, &mut second_store, &seal()).unwrap();
    for log in [&mut first_store, &mut second_store] {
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
    let mut saved = first_store.store.clone();
    saved.clear_migrations(|_| true);
    assert_eq!(saved.range(b"", None, 99).items, before);

    // Migration 2 is aborted before its first step arrives.
    for id in [1, 2] {
        first_store
            .step(id, &MigrationStep::Activate { revision: 0 })
            .unwrap();
        second_store
            .step(id, &MigrationStep::Drop { fence: false })
            .unwrap();
        assert_eq!(
            first_store.step(id, &seal()),
            Err(StoreError::NoSuchMigration)
        );
        assert_eq!(
            second_store.step(id, &receive()),
            Err(StoreError::NoSuchMigration)
        );
    }
    assert_eq!((first_store.all(), second_store.store.bytes()), (before, 0));
    assert!(matches!(
        first_store.put("m2", ""),
        CommandResult::Put { .. }
    ));
}

/// A merge must not leave keys behind, and a target must have neither keys in the interval nor an
/// unrelated lease with the same ID.
#[test]
fn key_loss_and_lease_collision_are_rejected() {
    assert_eq!(
        source().step(1, &seal_whole_store()),
        Err(StoreError::NotEmpty)
    );
    assert_eq!(source().step(1, &receive()), Err(StoreError::NotEmpty));
    let mut second_store = Log::default();
    second_store.grant(7);
    let result = seal_and_copy(1, &mut source(), &mut second_store, &seal());
    assert_eq!(result, Err(StoreError::LeaseExists));
}

/// Lease 7 has a migrating key, so both stores get a copy, with one anchor key in each store by
/// which the copies find each other. Lease 8 has no keys and stays unshared.
#[test]
fn only_attached_leases_are_copied() {
    let mut first_store = source();
    let mut second_store = Log::default();
    first_store.grant(8);
    migrate(1, &mut first_store, &mut second_store, &seal()).unwrap();
    let lease = first_store.store.lease(7).unwrap();
    assert_eq!(lease.anchors(), [bytes("a"), bytes("m")]);
    assert!(second_store.store.leases().eq([lease]));
    assert_eq!(first_store.store.lease(8).unwrap().copies, None);
}

/// An anchor is a key through which the copies of a lease find each other. The store that serves an
/// anchor must have a copy, even if no key is attached there.
#[test]
fn a_lease_follows_its_anchor_when_its_keys_are_gone() {
    let mut first_store = source();
    let mut second_store = Log::default();
    let mut third_store = Log::default();
    migrate(1, &mut first_store, &mut second_store, &seal()).unwrap();
    second_store.put("m1", "without a lease");
    migrate(2, &mut second_store, &mut third_store, &seal()).unwrap();
    assert_eq!(third_store.store.lease(7), first_store.store.lease(7));
}

/// A merge also moves leases without keys. Meanwhile the source grants none, and the target cannot
/// tell yet whether they exist.
#[test]
fn retiring_store_migrates_all_leases() {
    let mut first_store = Log::default();
    let mut second_store = Log::default();
    first_store.put("m1", "plain");
    for lease in [3, 4, 5] {
        first_store.grant(lease);
    }
    let revision =
        seal_and_copy(1, &mut first_store, &mut second_store, &seal_whole_store()).unwrap();
    assert_eq!(
        first_store.grant(6),
        CommandResult::Rejected(StoreError::Sealed)
    );
    assert_eq!(first_store.store.check_lease(3), Ok(()));
    assert_eq!(second_store.store.check_lease(3), Err(StoreError::Sealed));
    second_store
        .step(1, &MigrationStep::Activate { revision })
        .unwrap();
    assert!(
        second_store
            .store
            .leases()
            .map(|lease| lease.id)
            .eq([3, 4, 5])
    );
}

/// The migration of `m..t` has copied one lease and no keys. A recovery that assigns that interval
/// to the target must keep the lease.
#[test]
fn a_target_that_has_staged_only_leases_keeps_them_in_a_recovery() {
    let mut first_store = Log::default();
    let mut second_store = Log::default();
    first_store.grant(3);
    seal_and_copy(1, &mut first_store, &mut second_store, &seal_whole_store()).unwrap();
    second_store.store.clear_migrations(|key| key == b"m");
    assert!(second_store.store.lease(3).is_some());
}

/// The first store revokes its copy of lease 7 and grants a new lease 7. The second store's copy of
/// the old lease must not be merged into it.
#[test]
fn reused_lease_id_is_not_a_copy() {
    let mut first_store = source();
    let mut second_store = Log::default();
    migrate(1, &mut first_store, &mut second_store, &seal()).unwrap();
    first_store.submit(Command::RevokeLeases { leases: vec![7] });
    first_store.grant(7);
    let result = seal_and_copy(2, &mut second_store, &mut first_store, &seal_whole_store());
    assert_eq!(result, Err(StoreError::LeaseExists));
}

/// An anchor is a key through which the copies of a lease find each other. When two copies are
/// merged, the result must have the anchors of both.
#[test]
fn merged_copies_keep_all_anchors() {
    let mut first_store = source();
    let mut second_store = Log::default();
    migrate(1, &mut first_store, &mut second_store, &seal()).unwrap();
    // A second migration adds the anchor `z`, which only the first store's copy knows.
    let seal_prefix = MigrationStep::Seal {
        parts: vec![Keys::prefix(b"a")],
        retires_source: false,
        source_anchor: bytes("z"),
    };
    first_store.step(2, &seal_prefix).unwrap();
    first_store
        .step(2, &MigrationStep::Drop { fence: true })
        .unwrap();
    migrate(3, &mut second_store, &mut first_store, &seal_whole_store()).unwrap();
    assert_eq!(
        first_store.store.lease(7).unwrap().anchors(),
        ["a", "m", "z"].map(bytes)
    );
}

/// A retry gets its cached result even while the key is sealed for a migration. A `Sealed`
/// rejection is not cached, so that write succeeds after the abort.
#[test]
fn session_caches_results_but_not_sealed_errors() {
    let mut log = source();
    let session = log.open();
    let write = |sequence| Request::tagged(session, sequence, Command::put("m2", "once"));
    let result = log.submit(write(1));
    log.step(1, &seal()).unwrap();
    assert_eq!(log.submit(write(1)), result);
    assert_eq!(
        log.submit(write(2)),
        CommandResult::Rejected(StoreError::Sealed)
    );
    log.step(1, &MigrationStep::Activate { revision: 0 })
        .unwrap();
    assert!(matches!(log.submit(write(2)), CommandResult::Put { .. }));
}

/// The client repeats a rejected write at the key's new store. A delayed duplicate must not execute
/// again once the key has migrated back.
#[test]
fn moved_write_stays_rejected_after_key_returns() {
    let mut first_store = source();
    let mut second_store = Log::default();
    let session = first_store.open();
    let write = |sequence| Request::tagged(session, sequence, Command::put("m2", "once"));
    let moved = CommandResult::Rejected(StoreError::Moved);
    migrate(1, &mut first_store, &mut second_store, &seal()).unwrap();
    assert_eq!(first_store.submit(write(1)), moved);
    second_store.put("m2", "once");
    migrate(2, &mut second_store, &mut first_store, &seal_whole_store()).unwrap();
    let before = first_store.all();
    assert_eq!(
        (first_store.submit(write(1)), first_store.all()),
        (moved, before)
    );
    assert!(matches!(
        first_store.submit(write(2)),
        CommandResult::Put { .. }
    ));
}

#[test]
fn only_watches_of_migrated_keys_end() {
    let mut first_store = source();
    let mut second_store = Log::default();
    let revisions = [first_store.store.revision(), second_store.store.revision()];
    migrate(1, &mut first_store, &mut second_store, &seal()).unwrap();
    for (log, after) in [first_store, second_store].iter_mut().zip(revisions) {
        log.put("b", "next");
        let read = |prefix: &[u8]| Watch::new(Keys::prefix(prefix), after).read(&log.store, 99);
        assert!(read(b"m").is_err() && read(b"").is_err());
        assert_eq!(read(b"b").unwrap().unwrap().revision, log.store.revision());
    }
}

/// A recovered range must still reject the keys that had migrated away from it (its fence).
#[test]
fn recovery_restores_the_fence() {
    let import = |log: &mut Log, step| log.submit(Command::Import { id: 1, step });
    let add = |key: &[u8]| ImportStep::Add {
        leases: Vec::new(),
        items: source().store.range(key, None, 1).items,
    };
    let mut log = Log::default();
    import(&mut log, ImportStep::Begin);
    log.step(
        3,
        &MigrationStep::Recover {
            moved_away: parts(),
        },
    )
    .unwrap();
    let moved = CommandResult::Rejected(StoreError::Moved);
    assert_eq!(import(&mut log, add(b"m2")), moved);
    import(&mut log, add(b"z"));
    let keys = 1;
    let revision = 99;
    import(&mut log, ImportStep::Finish { keys, revision });

    // Once the import has finished, `Recover` has no effect.
    let gone = Vec::new();
    log.step(4, &MigrationStep::Recover { moved_away: gone })
        .unwrap();
    assert_eq!((log.put("m2", ""), log.store.keys()), (moved, 1));
    assert_eq!(log.step(3, &seal()), Err(StoreError::NoSuchMigration));
    assert_eq!(log.store.last_finished_migration_id(), 3);
}

/// Migration 4 is aborted before the `Recover` step for migration 3 arrives. The store must still
/// reject the keys that had migrated away, and must keep the higher ID.
#[test]
fn recovery_restores_the_fence_after_a_later_abort() {
    let mut log = Log::default();
    let step = ImportStep::Begin;
    log.submit(Command::Import { id: 1, step });
    log.step(4, &MigrationStep::Drop { fence: false }).unwrap();
    log.step(
        3,
        &MigrationStep::Recover {
            moved_away: parts(),
        },
    )
    .unwrap();
    assert_eq!(log.store.check_keys(&parts()[0]), Err(StoreError::Moved));
    assert_eq!(log.store.last_finished_migration_id(), 4);
}

/// Before request format 7, a plain revocation ends one copy of a shared lease. From then on it is
/// rejected, and only a `Release` that names the exact lease deletes the copy.
#[test]
fn from_format_7_on_a_shared_lease_is_only_released_by_its_mark() {
    let revoke = Command::RevokeLeases { leases: vec![7] };
    let mut old = source();
    old.step(1, &seal()).unwrap();
    assert!(matches!(
        old.submit(revoke.clone()),
        CommandResult::LeasesRevoked { count: 1, .. }
    ));

    let mut log = source();
    let entry = Request::from(Command::Migration {
        id: 1,
        step: seal(),
    })
    .encode();
    log.append(Request::upgrade_format(&entry, LEASE_LOG_VERSION).unwrap());
    assert_eq!(
        log.submit(revoke),
        CommandResult::Rejected(StoreError::Sealed)
    );
    let lease = log.store.shared_lease(7).unwrap();
    // The mark tells a copy from an unrelated lease with the same ID.
    for (mark, remains) in [(!lease.mark, true), (lease.mark, false)] {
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
    let mut log = source();
    let session = log.open();
    for command in [Command::void(), Command::put("late", "")] {
        let result = log.submit(Request::tagged(session, 1, command));
        assert_eq!(result, CommandResult::Rejected(StoreError::NoSuchMigration));
    }
    assert_eq!(log.all(), source().all());
}
