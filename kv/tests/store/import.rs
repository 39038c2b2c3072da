//! Request format 6: imports and long keys.

use crate::{Log, bytes, item};
use raftwerk_kv::{
    Command, CommandResult, ImportStep, KeyValue, Keys, Lease, MAX_KEY_BYTES, MAX_SHORT_KEY_BYTES,
    Operation, Request, Store, StoreError, Transaction, Watch,
};

const LEASE: Lease = Lease::new(7, 9);

fn items() -> Vec<KeyValue> {
    let lock = KeyValue {
        lease: LEASE.id,
        ..item("lock", "held", [40, 40, 1])
    };
    vec![item("a", "1", [2, 30, 5]), lock]
}

/// The four steps that import [`items`] and their lease, and then skip to at least `revision`.
fn steps(revision: u64) -> [ImportStep; 4] {
    let add = |leases: &[Lease], at: usize| ImportStep::Add {
        leases: leases.to_vec(),
        items: vec![items()[at].clone()],
    };
    let finish = ImportStep::Finish { keys: 2, revision };
    [ImportStep::Begin, add(&[LEASE], 0), add(&[], 1), finish]
}

impl Log {
    /// Also checks that the store survives a snapshot afterwards.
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
    let write = Request::tagged(log.open(), 1, Command::put("a", "2"));
    for step in steps(1_000) {
        assert_eq!((log.store.keys(), log.store.leases().count()), (0, 0));
        if step != ImportStep::Begin {
            let rejected = CommandResult::Rejected(StoreError::Importing);
            assert_eq!(log.submit(write.clone()), rejected);
        }
        assert_eq!(log.import(5, step.clone()), Ok(()));
        assert_eq!(log.import(5, step), Ok(()));
    }
    for late in steps(2_000) {
        assert_eq!(log.import(5, late), Ok(()));
    }
    assert_eq!(log.store.range(b"", None, 9).items, items());
    assert_eq!(Vec::from_iter(log.store.leases()), [LEASE]);
    assert_eq!((log.store.revision(), log.store.bytes()), (1_000, 10));

    // The session did not cache the rejection, so the retry executes.
    log.submit(write);
    assert_eq!(log.store.get(b"a"), Some(item("a", "2", [2, 1_001, 6])));
    log.submit(Command::RevokeLeases { leases: vec![7] });
    assert_eq!(log.store.get(b"lock"), None);
    assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
    assert_eq!(log.import(6, ImportStep::Begin), Err(StoreError::NotEmpty));
}

#[test]
fn an_interrupted_import_is_replaced_or_aborted() {
    let mut log = Log::default();
    let [begin, first, second, finish] = steps(0);
    // Import 2 replaces import 1 and is then aborted. `second` needs the lease from `first`.
    for (id, step, expected) in [
        (1, &begin, Ok(())),
        (1, &first, Ok(())),
        (2, &begin, Ok(())),
        (1, &second, Err(StoreError::NoSuchImport)),
        (2, &second, Err(StoreError::NoSuchLease)),
        (2, &first, Ok(())),
        (2, &finish, Err(StoreError::IncompleteImport)),
        (3, &ImportStep::Abort, Ok(())),
        (2, &finish, Err(StoreError::NoSuchImport)),
    ] {
        assert_eq!(log.import(id, step.clone()), expected, "{id}: {step:?}");
    }
    log.put("b", "1");
    assert_eq!((log.store.keys(), log.store.revision()), (1, 2));
}

#[test]
fn only_a_watch_that_has_missed_nothing_continues_after_an_import() {
    // The store skips to the requested revision, but at least past the newest imported key (40).
    for (requested, revision) in [(0, 41), (51, 51), (1_000, 1_000)] {
        let mut log = Log::default();
        for step in steps(requested) {
            log.import(1, step).unwrap();
        }
        assert_eq!(log.store.revision(), revision);
        log.put("b", "1");
        // A watch that starts before the import's revision is cancelled. One that starts at it sees
        // the put.
        let next = |after| Watch::new(Keys::all(), after).read(&log.store, 99);
        assert!(next(1).is_err() && next(revision - 2).is_err());
        assert_eq!(next(revision - 1).unwrap().unwrap().revision, revision + 1);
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
    let lease = 0;
    let seconds = 5;
    log.submit(Command::GrantLease { lease, seconds });
    // The generated ID is the skipped-to revision plus the grant's log index, 2.
    assert_eq!(log.store.leases().next().unwrap().id, 1_002);
}

#[test]
fn new_sessions_do_not_get_the_ids_of_lost_ones() {
    let sessions = |log: &mut Log| Vec::from_iter((0..20).map(|_| log.open()));
    let mut lost = sessions(&mut Log::default());
    // Restore the same backup twice at the same revision, then recover from a replica that lacks
    // the last entries.
    for (import, skips) in [(1, false), (2, false), (2, true)] {
        let mut log = Log::default();
        for step in steps(0) {
            log.import(import, step).unwrap();
        }
        if skips {
            log.store.skip_to(1_000);
        }
        let new = sessions(&mut log);
        let write = |session| Request::tagged(session, 1, Command::put("a", "2"));
        for session in &lost {
            assert_eq!(log.submit(write(*session)), CommandResult::UnknownSession);
        }
        assert_ne!(log.submit(write(new[0])), CommandResult::UnknownSession);
        assert!(new.iter().all(|session| *session < 1 << 52));
        assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
        lost.extend(new);
    }
}

#[test]
fn only_a_long_key_needs_the_new_formats() {
    let mut log = Log::default();
    let short = MAX_SHORT_KEY_BYTES;
    // Each case has a key length, and the request and snapshot formats that it needs. Both formats
    // are in the first byte of the encoding.
    for (length, request, snapshot) in [(short, 2, 1), (short + 1, 6, 4), (MAX_KEY_BYTES, 6, 4)] {
        let key = "k".repeat(length);
        log.put(&key, "v");
        assert!(log.store.get(key.as_bytes()).is_some());
        let state = log.store.encode();
        let versions = (log.entries.last().unwrap()[0], state[0]);
        assert_eq!(versions, (request, snapshot));
        assert_eq!(Store::decode(&state).unwrap(), log.store);
    }
    let within = |operation| Transaction {
        failure: vec![operation],
        ..Transaction::default()
    };
    let keys = Keys::Between(bytes("a"), bytes(&"z".repeat(short + 1)));
    let previous = false;
    let inner = within(Operation::Delete { keys, previous });
    log.submit(Command::Transaction(within(Operation::Transaction(inner))));
    // Relabel the entries with long keys as format 5, with a new checksum. They must be rejected.
    for mut older in log.entries.split_off(2) {
        assert!(Request::decode(&older).is_ok());
        older.truncate(older.len() - 4);
        older[0] = 5;
        assert_eq!(
            log.append(Request::with_checksum(older)),
            CommandResult::Malformed
        );
    }
}
