//! Limits on the size of the MVCC history.

use raftwerk_kv::{
    Command, Keys, MAX_KEPT_BYTES, MAX_KEPT_CHANGES, MAX_VALUE_BYTES, Operation, Put, Range,
    Request, Store, Transaction,
};

use crate::{ENABLE_MVCC, Log, NO_LIMIT, bytes};

/// An empty store with MVCC history.
fn empty_store() -> Log {
    let mut log = Log::default();
    log.submit(ENABLE_MVCC);
    log
}

#[test]
fn the_store_compacts_itself_after_many_changes() {
    let mut log = empty_store();
    for count in 0..MAX_KEPT_CHANGES {
        log.put("x", &count.to_string());
    }
    assert_eq!(log.store.oldest_revision(), 0);
    log.put("x", "more");
    log.put("x", "even more");
    // Each revision has one change, and a compaction keeps the change of its own revision. The
    // history is full, so `oldest..=revision` spans exactly `MAX_KEPT_CHANGES` revisions.
    let oldest = log.store.revision() + 1 - MAX_KEPT_CHANGES as u64;
    assert_eq!(log.store.oldest_revision(), oldest);
    let at = |revision| Range {
        revision,
        ..Range::of(Keys::One(bytes("x")))
    };
    let value = log.store.read(&at(oldest)).unwrap().items[0].value.clone();
    // The first put wrote "0" at revision 2.
    assert_eq!(*value, *(oldest - 2).to_string().as_bytes());
    assert!(log.store.read(&at(oldest - 1)).is_err());
    assert_eq!(Store::decode(&log.store.encode()), Ok(log.store));
}

/// Overwritten values may fill the history's byte limit. One more overwrite makes the store compact
/// at revision 3, which frees the first value.
#[test]
fn replaced_values_are_bounded_and_current_ones_do_not_count() {
    let mut log = empty_store();
    let value = vec![b'v'; MAX_VALUE_BYTES];
    // Each version has a one-byte key. The last put stays current, and so does not count.
    let max_values = MAX_KEPT_BYTES / (MAX_VALUE_BYTES as u64 + 1);
    for _ in 0..=max_values {
        log.submit(Command::put("x", &value));
    }
    assert_eq!(log.store.oldest_revision(), 0);
    log.submit(Command::put("x", ""));
    assert_eq!(log.store.oldest_revision(), 3);
    log.put("y", "small");
    assert_eq!(log.store.oldest_revision(), 3);
}

/// The changes of the latest entry can always be watched, even if they exceed the limit.
#[test]
fn only_the_newest_revision_may_be_larger() {
    let mut log = empty_store();
    let many = MAX_KEPT_CHANGES + 10;
    for part in 0..many.div_ceil(100) {
        let put = |key: usize| Operation::Put(Put::new(format!("{:06}", 100 * part + key), ""));
        log.submit(Command::Transaction(Transaction {
            success: (0..100).map(put).collect(),
            ..Transaction::default()
        }));
    }
    let keys = log.store.keys();
    let delete = Operation::Delete {
        keys: Keys::all(),
        previous: false,
    };
    log.submit(Command::Transaction(Transaction {
        success: vec![delete],
        ..Transaction::default()
    }));
    let newest = log.store.revision();
    assert_eq!(log.store.oldest_revision(), newest);
    // A page never divides a revision, so it has all deletions despite its limit.
    let limit = 1;
    let events = log.store.changes_after(newest - 1, limit).unwrap();
    assert_eq!((events.items.len(), events.more), (keys, false));
    assert_eq!(Store::decode(&log.store.encode()).as_ref(), Ok(&log.store));
    // The next write compacts the oversized revision.
    log.put("x", "1");
    assert_eq!(log.store.oldest_revision(), newest + 1);
}

/// A store in request format 6, which does not compact itself. It has written one key at revisions
/// 2 to 11, each time with 1,000 bytes of key and value.
fn store_with_ten_puts() -> Log {
    let mut log = Log::default();
    let first = Request::from(ENABLE_MVCC).encode();
    log.append(Request::upgrade_format(&first, 6).expect("it is older"));
    (0..10).for_each(|_| drop(log.put("x", &"v".repeat(999))));
    log
}

#[test]
fn format_6_lifts_the_fixed_limits_also_after_a_snapshot() {
    let mut log = store_with_ten_puts();
    log.store = Store::decode(&log.store.encode()).unwrap();
    assert!(!log.store.compacts_itself());
    let success = (0..128).map(|key| Operation::Put(Put::new([key], "")));
    let many = Command::Transaction(Transaction {
        success: success.collect(),
        ..Transaction::default()
    });
    (0..=MAX_KEPT_CHANGES / 128).for_each(|_| drop(log.submit(many.clone())));
    assert_eq!(log.store.oldest_revision(), 0);
    assert_eq!(Store::decode(&log.store.encode()), Ok(log.store));
}

#[test]
fn compaction_step_stops_at_first_limit() {
    let mut log = store_with_ten_puts();
    // Revisions 2 to 11 each put the same key. Compacting an overwrite frees 1,200 bytes: 1,000 for
    // the old key and value, and 200 of overhead. `compaction_step` takes a range from the last
    // compaction to the goal, and returns the revision at which to compact next.
    let store = &log.store;
    let unlimited_step = |revisions| store.compaction_step(revisions, u64::MAX, NO_LIMIT);
    assert_eq!(unlimited_step(0..99), 11);
    assert_eq!(unlimited_step(0..7), 7);
    let step_of_changes = |changes| store.compaction_step(3..11, u64::MAX, changes);
    assert_eq!(step_of_changes(2), 5);
    assert_eq!(step_of_changes(0), 4, "a revision is never divided");
    let step_freeing = |bytes, revisions| store.compaction_step(revisions, bytes, NO_LIMIT);
    assert_eq!(step_freeing(1_200, 3..11), 4);
    assert_eq!(step_freeing(1_201, 3..11), 5);
    // With no change in the range, the step stays at its start.
    assert_eq!(step_freeing(1, 0..1), 0);
    assert_eq!(step_freeing(1, 11..11), 11);
    // The first put overwrote nothing, so it has only the overhead.
    assert_eq!(log.store.history_bytes(), 200 + 9 * 1_200);
    for (revision, remaining) in [(5, 6 * 1_200), (11, 0)] {
        log.submit(Command::Compact { revision });
        assert_eq!(log.store.history_bytes(), remaining);
    }
}
