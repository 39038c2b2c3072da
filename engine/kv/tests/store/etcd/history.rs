//! The events that watches read, and compaction.

use raftwerk_kv::{Change, Command, CommandResult, Keys, Range, Store, StoreError};

use super::{delete, empty_store, put, single_key, store_with_a_b_c_d};
use crate::{ExpectedItem, Log, NO_LIMIT, bytes, item};

/// A transaction's events come in operation order, and the values that it replaced stay readable.
#[test]
fn event_order_and_previous_values() {
    let mut log = store_with_a_b_c_d();
    log.run(vec![put("d", "2"), delete(single_key("a")), put("b", "2")]);
    // The put of `d` in the setup is revision 5, and the transaction is revision 6.
    let events = log.store.changes_after(4, NO_LIMIT).unwrap().items;
    let deleted = Change::Deleted {
        key: bytes("a"),
        revision: 6,
    };
    let expected = [
        Change::Put(item("d", "1").created_at(5)),
        Change::Put(item("d", "2").created_at(5).modified_at(6).with_version(2)),
        deleted,
        Change::Put(item("b", "2").created_at(3).modified_at(6).with_version(2)),
    ];
    assert_eq!(events, expected);
    let before = Range {
        revision: 5,
        ..Range::of(single_key("a"))
    };
    assert_eq!(log.read(before).items, [item("a", "1").created_at(2)]);
}

/// A watch can start at the compaction revision, but no earlier.
#[test]
fn the_changes_of_the_compaction_revision_are_still_known() {
    let mut log = store_with_a_b_c_d();
    log.delete("b");
    log.submit(Command::Compact { revision: 6 });
    let events = log.store.changes_after(5, NO_LIMIT).unwrap().items;
    let key = bytes("b");
    assert_eq!(events, [Change::Deleted { key, revision: 6 }]);
    let compacted_error = log.store.changes_after(4, NO_LIMIT).unwrap_err();
    assert_eq!(compacted_error.revision, 5);
}

/// A compaction must be above the previous one and not in the future. It keeps the current keys.
#[test]
fn what_can_be_compacted() {
    let mut log = store_with_a_b_c_d();
    log.put("a", "2");
    let keys = log.read(Range::of(Keys::all()));
    let compact = |log: &mut Log, revision| log.submit(Command::Compact { revision });
    let done = CommandResult::Compacted { revision: 6 };
    let compacted_error = |revision| CommandResult::Rejected(StoreError::Compacted { revision });
    let future = CommandResult::Rejected(StoreError::Future { revision: 6 });
    assert_eq!(compact(&mut log, 7), future);
    // Like etcd, the store accepts revision 0 until the first real compaction.
    assert_eq!(compact(&mut log, 0), done);
    assert_eq!(compact(&mut log, 4), done);
    for revision in [0, 3, 4] {
        assert_eq!(compact(&mut log, revision), compacted_error(4));
    }
    assert_eq!(compact(&mut log, 6), done);
    assert_eq!(log.read(Range::of(Keys::all())), keys);
}

/// The revision survives a snapshot, even if every key is deleted and all history is compacted.
#[test]
fn the_revision_never_goes_back() {
    let mut log = empty_store();
    log.put("a", "1");
    log.delete("a");
    log.submit(Command::Compact { revision: 3 });
    let store = Store::decode(&log.store.encode()).unwrap();
    assert_eq!((store.revision(), store.keys()), (3, 0));
    assert_eq!(store, log.store);
}
