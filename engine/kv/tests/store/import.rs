//! Request format 6: imports and long keys.

use crate::{ExpectedItem, Log, NO_LIMIT, bytes, item, relabel_as_format, snapshot_version};
use raftwerk_kv::{
    Command, CommandResult, ImportStep, KeyValue, Keys, Lease, MAX_KEY_BYTES, MAX_SHORT_KEY_BYTES,
    Operation, Request, Store, StoreError, Transaction, Watch,
};

const LEASE: Lease = Lease::new(7, 9);

fn backed_up_items() -> Vec<KeyValue> {
    let lock = KeyValue {
        lease: LEASE.id,
        ..item("lock", "held").created_at(40)
    };
    vec![
        item("a", "1").created_at(2).modified_at(30).with_version(5),
        lock,
    ]
}

/// The four steps that import [`backed_up_items`] and their lease, and then skip to at least
/// `revision`.
fn import_steps(revision: u64) -> [ImportStep; 4] {
    let add = |leases: &[Lease], at: usize| ImportStep::Add {
        leases: leases.to_vec(),
        items: vec![backed_up_items()[at].clone()],
    };
    let add_a_and_lease = add(&[LEASE], 0);
    let add_lock = add(&[], 1);
    let finish = ImportStep::Finish { keys: 2, revision };
    [ImportStep::Begin, add_a_and_lease, add_lock, finish]
}

impl Log {
    /// Applies a step of import `id`. Checks that the result and the store both survive encoding.
    fn import(&mut self, id: u64, step: ImportStep) -> Result<(), StoreError> {
        let result = self.submit(Command::Import { id, step });
        assert_eq!(
            CommandResult::decode(&result.encode()).as_ref(),
            Ok(&result)
        );
        assert_eq!(
            Store::decode(&self.store.encode()).expect("its own snapshot"),
            self.store
        );
        match result {
            CommandResult::Imported { .. } => Ok(()),
            CommandResult::Rejected(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }
}

/// Until its last step, an import shows no keys and rejects writes. Repeating a step changes
/// nothing.
#[test]
fn import_is_isolated_and_idempotent() {
    let mut log = Log::default();
    let write = Request::tagged(log.open_session(), 1, Command::put("a", "2"));
    for step in import_steps(1_000) {
        assert_eq!((log.store.keys(), log.store.leases().count()), (0, 0));
        if step != ImportStep::Begin {
            let rejected = CommandResult::Rejected(StoreError::Importing);
            assert_eq!(log.submit(write.clone()), rejected);
        }
        assert_eq!(log.import(5, step.clone()), Ok(()));
        assert_eq!(log.import(5, step), Ok(()));
    }
    // Once the import has finished, its steps have no effect, even with another revision.
    for late in import_steps(2_000) {
        assert_eq!(log.import(5, late), Ok(()));
    }
    assert_eq!(
        log.store.range(b"", None, NO_LIMIT).items,
        backed_up_items()
    );
    assert_eq!(Vec::from_iter(log.store.leases()), [LEASE]);
    assert_eq!(log.store.revision(), 1_000);
    let imported_bytes = ["a", "1", "lock", "held"].concat().len();
    assert_eq!(log.store.bytes(), imported_bytes as u64);

    // The session did not cache the rejection, so the retry executes. It overwrites version 5 of
    // `a`, from the backup.
    log.submit(write);
    assert_eq!(
        log.store.get(b"a"),
        Some(
            item("a", "2")
                .created_at(2)
                .modified_at(1_001)
                .with_version(6)
        )
    );
    // The imported key `lock` is still attached to its lease.
    log.submit(Command::RevokeLeases {
        leases: vec![LEASE.id],
    });
    assert_eq!(log.store.get(b"lock"), None);
    assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
    assert_eq!(log.import(6, ImportStep::Begin), Err(StoreError::NotEmpty));
}

#[test]
fn an_interrupted_import_is_replaced_or_aborted() {
    let mut log = Log::default();
    let min_revision = 0;
    let [begin, add_lease, add_leased_key, finish] = import_steps(min_revision);
    // Import 2 replaces import 1, and has to start over. An abort ends it, whatever ID the abort
    // has.
    for (id, step, expected) in [
        (1, &begin, Ok(())),
        (1, &add_lease, Ok(())),
        (2, &begin, Ok(())),
        (1, &add_leased_key, Err(StoreError::NoSuchImport)),
        (2, &add_leased_key, Err(StoreError::NoSuchLease)),
        (2, &add_lease, Ok(())),
        (2, &finish, Err(StoreError::IncompleteImport)),
        (3, &ImportStep::Abort, Ok(())),
        (2, &finish, Err(StoreError::NoSuchImport)),
    ] {
        assert_eq!(log.import(id, step.clone()), expected, "{id}: {step:?}");
    }
    // Nothing was imported, and the store accepts writes again.
    log.put("b", "1");
    assert_eq!((log.store.keys(), log.store.revision()), (1, 2));
}

#[test]
fn only_a_watch_that_has_missed_nothing_continues_after_an_import() {
    // The store skips to the requested revision, but at least past the newest imported key (40).
    for (requested, revision) in [(0, 41), (51, 51), (1_000, 1_000)] {
        let mut log = Log::default();
        for step in import_steps(requested) {
            log.import(1, step).unwrap();
        }
        assert_eq!(log.store.revision(), revision);
        log.put("b", "1");
        // A watch that starts before the import's revision is cancelled. A watch that starts at
        // that revision sees the put of `b`.
        let watch_from = |first: u64| Watch::new(Keys::all(), first - 1).read(&log.store, NO_LIMIT);
        assert!(watch_from(2).is_err() && watch_from(revision - 1).is_err());
        assert_eq!(
            watch_from(revision).unwrap().unwrap().revision,
            revision + 1
        );
    }
}

/// After a restore, clients may still renew leases of the lost cluster, so generated IDs start
/// above the revision to which the store skipped.
#[test]
fn new_leases_do_not_get_the_ids_of_lost_ones() {
    let mut log = Log::default();
    log.put("a", "1");
    log.store.skip_to(1_000);
    assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
    // ID 0 asks the store to choose one.
    let lease = 0;
    let seconds = 5;
    log.submit(Command::GrantLease { lease, seconds });
    // The generated ID is the skipped-to revision plus the grant's log index, 2.
    assert_eq!(log.store.leases().next().unwrap().id, 1_002);
}

#[test]
fn new_sessions_do_not_get_the_ids_of_lost_ones() {
    let sessions = |log: &mut Log| Vec::from_iter((0..20).map(|_| log.open_session()));
    let mut lost = sessions(&mut Log::default());
    // Three new clusters follow each other. The first two restore the same backup at the same
    // revision. The third has the same log as the second, but then skips revisions, as a recovery
    // does. No cluster may accept a session of an earlier one.
    for (import_id, is_recovery) in [(1, false), (2, false), (2, true)] {
        let mut log = Log::default();
        for step in import_steps(0) {
            log.import(import_id, step).unwrap();
        }
        if is_recovery {
            log.store.skip_to(1_000);
        }
        let new = sessions(&mut log);
        let write = |session| Request::tagged(session, 1, Command::put("a", "2"));
        for session in &lost {
            assert_eq!(log.submit(write(*session)), CommandResult::UnknownSession);
        }
        assert_ne!(log.submit(write(new[0])), CommandResult::UnknownSession);
        // The IDs must be exact as JavaScript numbers.
        assert!(new.iter().all(|session| *session < 1 << 52));
        assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
        lost.extend(new);
    }
}

#[test]
fn only_a_long_key_needs_the_new_formats() {
    let mut log = Log::default();
    let short = MAX_SHORT_KEY_BYTES;
    for (length, request_format, snapshot_format) in
        [(short, 2, 1), (short + 1, 6, 4), (MAX_KEY_BYTES, 6, 4)]
    {
        let key = "k".repeat(length);
        log.put(&key, "v");
        assert!(log.store.get(key.as_bytes()).is_some());
        let entry = log.entries.last().unwrap();
        assert_eq!(Request::version_of(entry), request_format);
        assert_eq!(snapshot_version(&log.store), snapshot_format);
        assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
    }
    // A long interval bound counts too, even in a nested transaction.
    let within = |operation| Transaction {
        failure: vec![operation],
        ..Transaction::default()
    };
    let keys = Keys::Between(bytes("a"), bytes(&"z".repeat(short + 1)));
    let previous = false;
    let inner = within(Operation::Delete { keys, previous });
    log.submit(Command::Transaction(within(Operation::Transaction(inner))));
    // Format 5 must reject the last two entries: the put of the longest key, and the transaction.
    for entry in log.entries.split_off(2) {
        assert!(Request::decode(&entry).is_ok());
        assert_eq!(
            log.append(relabel_as_format(&entry, 5)),
            CommandResult::Malformed
        );
    }
}
