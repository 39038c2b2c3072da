//! Puts and deletes.

use raftwerk_kv::{Change, Command, KeyValue, Keys, Operation, OperationResult, Put, StoreError};

use super::{delete, empty_store, single_key, store_with_a_b_c_d};
use crate::{ExpectedItem, Log, NO_LIMIT, bytes, item};

/// A put can return the previous value. The version counts puts, and restarts after a delete.
#[test]
fn versions_and_previous_keys() {
    let mut log = empty_store();
    let set = |log: &mut Log, value| {
        let mut put = Put::new("x", value);
        put.previous = true;
        log.run(vec![Operation::Put(put)])
    };
    let previous = None;
    let revision = 2;
    assert_eq!(
        set(&mut log, "1"),
        [OperationResult::Put { revision, previous }]
    );
    let previous = Some(item("x", "1").created_at(2));
    let revision = 3;
    assert_eq!(
        set(&mut log, "2"),
        [OperationResult::Put { revision, previous }]
    );
    log.delete("x");
    set(&mut log, "3");
    assert_eq!(log.store.get(b"x"), Some(item("x", "3").created_at(5)));
}

/// A put without a value or lease keeps the current one, like etcd's `ignore_value` and
/// `ignore_lease`.
#[test]
fn ignore_value_and_ignore_lease() {
    let mut log = empty_store();
    log.submit(Command::GrantLease {
        lease: 7,
        seconds: 9,
    });
    // A put of `x`, where `None` keeps the current value or lease, and lease 0 means no lease.
    let put_x = |value: Option<&str>, lease| {
        Operation::Put(Put {
            key: bytes("x"),
            value: value.map(bytes),
            lease,
            previous: false,
        })
    };
    assert_eq!(
        log.run_expecting_error(vec![put_x(None, Some(0))]),
        StoreError::NoSuchKey
    );
    assert_eq!(
        log.run_expecting_error(vec![put_x(Some("1"), None)]),
        StoreError::NoSuchKey
    );
    let current = |log: &Log| log.store.get(b"x").unwrap();
    let leased = |value| KeyValue {
        lease: 7,
        ..item("x", value).created_at(2)
    };
    log.run(vec![put_x(Some("1"), Some(7))]);
    log.run(vec![put_x(None, Some(7))]);
    assert_eq!(current(&log), leased("1").modified_at(3).with_version(2));
    log.run(vec![put_x(Some("2"), None)]);
    assert_eq!(current(&log), leased("2").modified_at(4).with_version(3));
    log.put("x", "3");
    assert_eq!(
        current(&log),
        item("x", "3").created_at(2).modified_at(5).with_version(4)
    );
    assert_eq!(log.store.keys_of_lease(7).count(), 0);
}

/// A delete that finds no key keeps the revision. A delete of several keys advances it by only one.
#[test]
fn a_delete_makes_one_revision_or_none() {
    let mut log = store_with_a_b_c_d();
    let none = OperationResult::Deleted {
        revision: 5,
        count: 0,
        previous: vec![],
    };
    let inverted = Keys::Between(bytes("d"), bytes("a"));
    for nothing in [single_key("x"), inverted] {
        assert_eq!(log.run(vec![delete(nothing)]), std::slice::from_ref(&none));
    }
    let keys = Keys::Between(bytes("b"), bytes("d"));
    let previous = true;
    let removed = log.run(vec![Operation::Delete { keys, previous }]);
    let previous = vec![item("b", "1").created_at(3), item("c", "1").created_at(4)];
    let revision = 6;
    let count = 2;
    let all = OperationResult::Deleted {
        revision,
        count,
        previous,
    };
    assert_eq!(removed, [all]);
    let revisions: Vec<u64> = log
        .store
        .changes_after(5, NO_LIMIT)
        .unwrap()
        .items
        .iter()
        .map(Change::revision)
        .collect();
    assert_eq!(revisions, [6, 6]);
}
