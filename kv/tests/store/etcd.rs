//! Corner cases in which the store must match etcd v3.

use raftwerk_kv::{
    Change, Command, CommandError, CommandResult, Compare, KeyValue, Keys, MAX_LEASE_SECONDS,
    MAX_OPERATIONS, Operation, OperationResult, Order, Put, Range, RangeResult, Relation, Request,
    Store, StoreError, Target, Transaction,
};

use crate::{ExpectedItem, Log, NO_LIMIT, bytes, item};

fn single_key(key: &str) -> Keys {
    Keys::One(bytes(key))
}

fn put(key: &str, value: &str) -> Operation {
    Operation::Put(Put::new(key, value))
}

fn delete(keys: Keys) -> Operation {
    let previous = false;
    Operation::Delete { keys, previous }
}

fn get(key: &str) -> Operation {
    Operation::Range(Range::of(single_key(key)))
}

fn nested(compares: Vec<Compare>, success: Vec<Operation>, failure: Vec<Operation>) -> Operation {
    Operation::Transaction(Transaction {
        compares,
        success,
        failure,
    })
}

fn equals(key: &str, target: Target) -> Compare {
    Compare {
        keys: single_key(key),
        relation: Relation::Equal,
        target,
    }
}

impl Log {
    fn transact(
        &mut self,
        compares: Vec<Compare>,
        success: Vec<Operation>,
        failure: Vec<Operation>,
    ) -> CommandResult {
        let transaction = Transaction {
            compares,
            success,
            failure,
        };
        assert_eq!(transaction.validate(), Ok(()));
        self.submit(Command::Transaction(transaction))
    }

    /// Executes operations without a comparison; returns their results.
    fn run(&mut self, operations: Vec<Operation>) -> Vec<OperationResult> {
        match self.transact(vec![], operations, vec![]) {
            CommandResult::Transaction { results, .. } => results,
            other => panic!("expected results, got {other:?}"),
        }
    }

    fn run_expecting_error(&mut self, operations: Vec<Operation>) -> StoreError {
        let before = self.store.revision();
        match self.transact(vec![], operations, vec![]) {
            CommandResult::Rejected(error) if self.store.revision() == before => error,
            other => panic!("expected an error, got {other:?}"),
        }
    }

    /// Whether a comparison holds.
    fn holds(&mut self, compare: Compare) -> bool {
        match self.transact(vec![compare], vec![], vec![]) {
            CommandResult::Transaction { succeeded, .. } => succeeded,
            other => panic!("expected a result, got {other:?}"),
        }
    }

    fn read(&self, range: Range) -> RangeResult {
        self.store.read(&range).expect("a revision that is kept")
    }

    /// Reads a range, and describes the result as `[a b] more=true count=4`.
    fn read_summary(&self, range: Range) -> String {
        let RangeResult { items, more, count } = self.read(range);
        let text = |item: &KeyValue| String::from_utf8_lossy(&item.key).into_owned();
        let keys: Vec<String> = items.iter().map(text).collect();
        format!("[{}] more={more} count={count}", keys.join(" "))
    }
}

/// A store that keeps versions, with `a`, `b`, `c` and `d` written at revisions 2 to 5.
fn store_with_a_b_c_d() -> Log {
    let mut log = empty_store();
    for key in ["a", "b", "c", "d"] {
        log.put(key, "1");
    }
    log
}

/// An empty store with MVCC history, which the first compaction request enables.
fn empty_store() -> Log {
    let mut log = Log::default();
    log.submit(Command::Compact { revision: 0 });
    log
}

/// An empty store has no keys, and its revision is 1.
#[test]
fn an_empty_store_is_at_revision_1() {
    let log = empty_store();
    assert_eq!(log.read(Range::of(Keys::all())), RangeResult::default());
    assert_eq!(log.store.revision(), 1);
}

/// A read covers a single key, all keys from a start key on, or a half-open interval.
#[test]
fn read_covers_its_interval() {
    let log = store_with_a_b_c_d();
    let interval = |keys| log.read_summary(Range::of(keys));
    assert_eq!(interval(single_key("b")), "[b] more=false count=1");
    assert_eq!(
        interval(Keys::From(bytes("b"))),
        "[b c d] more=false count=3"
    );
    assert_eq!(interval(Keys::all()), "[a b c d] more=false count=4");
    let between = |first, end| interval(Keys::Between(bytes(first), bytes(end)));
    assert_eq!(between("b", "d"), "[b c] more=false count=2");
    assert_eq!(between("c", "c"), "[] more=false count=0");
    assert_eq!(between("d", "a"), "[] more=false count=0");
}

/// `limit`, `count_only` and `keys_only` shorten the result, but the count covers all keys.
#[test]
fn count_covers_keys_that_the_result_omits() {
    let log = store_with_a_b_c_d();
    let with_limit = |limit| {
        log.read_summary(Range {
            limit,
            ..Range::of(Keys::all())
        })
    };
    assert_eq!(with_limit(2), "[a b] more=true count=4");
    assert_eq!(with_limit(4), "[a b c d] more=false count=4");
    let mut range = Range {
        limit: 1,
        ..Range::of(Keys::all())
    };
    range.count_only = true;
    assert_eq!(log.read_summary(range), "[] more=false count=4");
    let mut range = Range::of(single_key("b"));
    range.keys_only = true;
    assert_eq!(log.read(range).items, [item("b", "").created_at(3)]);
}

/// A read sorts by any field before it applies the limit. Ties stay in ascending key order.
#[test]
fn read_sorts_before_it_limits() {
    let mut log = store_with_a_b_c_d();
    log.put("b", "0");
    log.put("a", "2");
    log.put("a", "2");
    // Now a=2 has version 3, b=0 has version 2, and c=1 and d=1 have version 1.
    let sorted = |order, descending, limit| {
        let range = Range {
            order,
            descending,
            limit,
            ..Range::of(Keys::all())
        };
        log.read_summary(range)
    };
    let ascending = |order, limit| sorted(order, false, limit);
    let descending = |order, limit| sorted(order, true, limit);
    let no_limit = 0;
    assert_eq!(descending(Order::Key, 1), "[d] more=true count=4");
    assert_eq!(ascending(Order::Version, 3), "[c d b] more=true count=4");
    assert_eq!(
        descending(Order::ModRevision, no_limit),
        "[a b d c] more=false count=4"
    );
    assert_eq!(
        descending(Order::CreateRevision, 2),
        "[d c] more=true count=4"
    );
    assert_eq!(
        ascending(Order::Value, no_limit),
        "[b c d a] more=false count=4"
    );
    assert_eq!(descending(Order::Value, 2), "[a c] more=true count=4");
}

/// Revision filters apply before the limit, while the count ignores them.
#[test]
fn filters_affect_limit_but_not_count() {
    let log = store_with_a_b_c_d();
    let mut range = Range::of(Keys::all());
    // The keys were written at revisions 2 to 5.
    range.modified = 0..=3;
    assert_eq!(log.read_summary(range.clone()), "[a b] more=false count=4");
    range.modified = 0..=u64::MAX;
    range.created = 3..=u64::MAX;
    range.limit = 1;
    assert_eq!(log.read_summary(range), "[b] more=true count=4");
}

/// A read at a past revision sees the keys as they were, unless that revision is compacted.
#[test]
fn historical_reads() {
    let mut log = store_with_a_b_c_d();
    log.put("b", "2");
    log.delete("b");
    // `b` was created at revision 3, updated at 6 and deleted at 7.
    let at = |log: &Log, revision| {
        let range = Range {
            revision,
            ..Range::of(single_key("b"))
        };
        log.store.read(&range).map(|found| found.items)
    };
    assert_eq!(at(&log, 2), Ok(vec![]));
    assert_eq!(at(&log, 3), Ok(vec![item("b", "1").created_at(3)]));
    assert_eq!(
        at(&log, 6),
        Ok(vec![
            item("b", "2").created_at(3).modified_at(6).with_version(2)
        ])
    );
    assert_eq!(at(&log, 7), Ok(vec![]));
    assert_eq!(at(&log, 8), Err(StoreError::Future { revision: 7 }));
    log.submit(Command::Compact { revision: 6 });
    assert_eq!(at(&log, 5), Err(StoreError::Compacted { revision: 6 }));
    assert_eq!(
        at(&log, 6),
        Ok(vec![
            item("b", "2").created_at(3).modified_at(6).with_version(2)
        ])
    );
    let then = Range {
        revision: 6,
        ..Range::of(Keys::all())
    };
    assert_eq!(log.read_summary(then), "[a b c d] more=false count=4");
}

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

/// A put with an unknown lease rejects the whole transaction, including earlier operations.
#[test]
fn unknown_lease_aborts_transaction() {
    let mut log = empty_store();
    let mut leased = Put::new("b", "1");
    leased.lease = Some(5);
    let operations = vec![put("a", "1"), Operation::Put(leased)];
    assert_eq!(log.run_expecting_error(operations), StoreError::NoSuchLease);
    assert_eq!(log.store.keys(), 0);
}

/// Keys sort as unsigned bytes, whether or not they are text.
#[test]
fn keys_are_in_the_order_of_their_bytes() {
    let mut log = empty_store();
    let keys: [&[u8]; 4] = [b"\x80", b"a", b"\xff\xff", b"\0"];
    for key in keys {
        log.submit(Command::put(key, ""));
    }
    let items = log.read(Range::of(Keys::all())).items;
    let keys: Vec<&[u8]> = items.iter().map(|item| &*item.key).collect();
    assert_eq!(keys, [&b"\0"[..], b"a", b"\x80", b"\xff\xff"]);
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

/// All writes of a transaction share one revision, in either branch. A transaction without writes
/// keeps the revision.
#[test]
fn one_revision_for_all_changes() {
    let mut log = empty_store();
    let nothing = CommandResult::Transaction {
        succeeded: true,
        revision: 1,
        results: vec![],
    };
    assert_eq!(log.transact(vec![], vec![], vec![]), nothing);
    log.run(vec![put("a", "1"), put("b", "1")]);
    assert_eq!(log.store.revision(), 2);
    assert_eq!(log.store.get(b"b").unwrap().mod_revision, 2);
    let absent = equals("a", Target::Version(0));
    let success = vec![put("a", "2")];
    let failure = vec![put("c", "1")];
    let failed = log.transact(vec![absent], success, failure);
    let previous = None;
    let results = vec![OperationResult::Put {
        revision: 3,
        previous,
    }];
    let succeeded = false;
    let revision = 3;
    assert_eq!(
        failed,
        CommandResult::Transaction {
            succeeded,
            revision,
            results
        }
    );
}

/// Validation and decoding both reject a branch that could put a key and also change it again.
#[test]
fn no_key_is_changed_twice() {
    let validate_branches = |success: Vec<Operation>, failure: Vec<Operation>| {
        let compares = vec![];
        let transaction = Transaction {
            compares,
            success,
            failure,
        };
        let entry = Request::from(Command::Transaction(transaction.clone())).encode();
        assert_eq!(
            transaction.validate().is_ok(),
            Request::decode(&entry).is_ok()
        );
        transaction.validate()
    };
    let twice = Err(CommandError::KeyChangedTwice);
    assert_eq!(
        validate_branches(vec![put("a", "1"), put("a", "2")], vec![]),
        twice
    );
    assert_eq!(
        validate_branches(vec![put("a", "1"), delete(single_key("a"))], vec![]),
        twice
    );
    assert_eq!(
        validate_branches(vec![delete(Keys::all()), put("a", "1")], vec![]),
        twice
    );
    assert_eq!(
        validate_branches(vec![], vec![put("a", "1"), put("a", "2")]),
        twice
    );
    let child = || nested(vec![], vec![put("a", "1")], vec![]);
    assert_eq!(
        validate_branches(vec![put("a", "1"), child()], vec![]),
        twice
    );
    assert_eq!(validate_branches(vec![child(), child()], vec![]), twice);
    let removing = nested(vec![], vec![], vec![delete(single_key("a"))]);
    assert_eq!(validate_branches(vec![child(), removing], vec![]), twice);
    assert_eq!(validate_branches(vec![child()], vec![child()]), Ok(()));
}

/// A key may be deleted twice, or put in both branches of a nested transaction.
#[test]
fn double_delete_and_exclusive_puts_are_allowed() {
    let mut log = store_with_a_b_c_d();
    let removed = log.run(vec![delete(single_key("a")), delete(single_key("a"))]);
    let deleted = |count| OperationResult::Deleted {
        revision: 6,
        count,
        previous: Vec::new(),
    };
    assert_eq!(removed, [deleted(1), deleted(0)]);
    // `b` exists, so the comparison fails, and the second put runs.
    let either = nested(
        vec![equals("b", Target::Version(0))],
        vec![put("x", "1")],
        vec![put("x", "2")],
    );
    log.run(vec![either]);
    assert_eq!(&*log.store.get(b"x").unwrap().value, b"2");
}

/// An operation sees the transaction's earlier writes, and reports the new revision from the first
/// write on.
#[test]
fn each_operation_sees_the_ones_before_it() {
    let mut log = store_with_a_b_c_d();
    let revisions = |results: &[OperationResult]| -> Vec<u64> {
        let revision = |result: &OperationResult| match result {
            OperationResult::Range { revision, .. }
            | OperationResult::Put { revision, .. }
            | OperationResult::Deleted { revision, .. } => *revision,
            OperationResult::Transaction { .. } => 0,
        };
        results.iter().map(revision).collect()
    };
    let results = log.run(vec![get("a"), put("a", "2"), get("a")]);
    assert_eq!(revisions(&results), [5, 6, 6]);
    let value = |result: &OperationResult| match result {
        OperationResult::Range { found, .. } => found.items[0].value.clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(
        (value(&results[0]), value(&results[2])),
        (bytes("1"), bytes("2"))
    );
    let nothing = || delete(single_key("x"));
    let results = log.run(vec![nothing(), put("a", "3"), nothing()]);
    assert_eq!(revisions(&results), [6, 7, 7]);
}

/// A nested comparison sees the state before the transaction, but a nested read sees its writes.
#[test]
fn nested_comparisons_see_initial_state() {
    let mut log = empty_store();
    let absent = || vec![equals("a", Target::Version(0))];
    let inner = nested(absent(), vec![get("a")], vec![]);
    let results = log.run(vec![put("a", "1"), inner]);
    let OperationResult::Transaction {
        succeeded: true,
        results,
    } = &results[1]
    else {
        panic!("{results:?}");
    };
    assert!(matches!(&results[..], [OperationResult::Range { found, .. }] if found.count == 1));
}

/// A missing key compares as 0 in every numeric field, and fails every value comparison.
#[test]
fn a_missing_key_has_zeros_and_no_value() {
    let mut log = empty_store();
    for zero in [
        Target::Version(0),
        Target::CreateRevision(0),
        Target::ModRevision(0),
        Target::Lease(0),
    ] {
        assert!(log.holds(equals("x", zero)));
    }
    for relation in [Relation::Equal, Relation::NotEqual, Relation::Less] {
        let mut compare = equals("x", Target::Value(bytes("")));
        compare.relation = relation;
        assert!(!log.holds(compare));
    }
}

/// A comparison must hold for every key of its interval. An empty interval acts as a missing key.
#[test]
fn a_comparison_of_an_interval() {
    let mut log = store_with_a_b_c_d();
    let mut compare = equals("", Target::Version(1));
    compare.keys = Keys::all();
    assert!(log.holds(compare.clone()));
    log.put("c", "2");
    assert!(!log.holds(compare.clone()));
    compare.keys = Keys::prefix(b"x");
    assert!(!log.holds(compare.clone()));
    compare.target = Target::Version(0);
    assert!(log.holds(compare));
}

/// A nested transaction may use only the operations that its parent leaves over.
#[test]
fn operation_limits() {
    let validate_with_compares = |success: Vec<Operation>, compare_count: usize| {
        let compares = vec![equals("a", Target::Version(0)); compare_count];
        let transaction = Transaction {
            compares,
            success,
            failure: vec![],
        };
        let entry = Request::from(Command::Transaction(transaction.clone())).encode();
        // A larger transaction may still decode, but only in a newer request format than 4.
        assert_eq!(
            transaction.validate().is_ok(),
            Request::version_of(&entry) == 4 && Request::decode(&entry).is_ok()
        );
        transaction.validate()
    };
    let validate = |success| validate_with_compares(success, 0);
    let too_many = Err(CommandError::TooManyOperations);
    assert_eq!(
        validate_with_compares(vec![get("a"); MAX_OPERATIONS], MAX_OPERATIONS),
        Ok(())
    );
    assert_eq!(validate(vec![get("a"); MAX_OPERATIONS + 1]), too_many);
    assert_eq!(validate_with_compares(vec![], MAX_OPERATIONS + 1), too_many);
    // A parent with 100 operations leaves 28 of the 128 for a nested transaction.
    let inner = |count| nested(vec![], vec![get("a"); count], vec![]);
    let parent_and_inner = |count| [vec![get("a"); 99], vec![inner(count)]].concat();
    assert_eq!(validate(parent_and_inner(28)), Ok(()));
    assert_eq!(validate(parent_and_inner(29)), too_many);
    // Each level of nesting uses up one operation.
    let mut deep = get("a");
    for _ in 0..MAX_OPERATIONS - 1 {
        deep = nested(vec![], vec![deep], vec![]);
    }
    assert_eq!(validate(vec![deep.clone()]), Ok(()));
    assert_eq!(validate(vec![nested(vec![], vec![deep], vec![])]), too_many);
    // Each nested transaction is within its limit, but together they exceed the total of 1,024.
    assert_eq!(validate(vec![inner(100); 11]), too_many);
}

/// If a later operation fails, the put before it has no effect.
#[test]
fn nothing_is_written_if_something_fails() {
    let mut log = store_with_a_b_c_d();
    log.submit(Command::Compact { revision: 3 });
    let keep_value_of_missing_key = Operation::Put(Put {
        value: None,
        ..Put::new("x", "")
    });
    assert_eq!(
        log.run_expecting_error(vec![put("a", "2"), keep_value_of_missing_key]),
        StoreError::NoSuchKey
    );
    let get_a_at = |revision| {
        Operation::Range(Range {
            revision,
            ..Range::of(single_key("a"))
        })
    };
    let future = StoreError::Future { revision: 5 };
    assert_eq!(
        log.run_expecting_error(vec![put("a", "2"), get_a_at(6)]),
        future
    );
    let compacted = StoreError::Compacted { revision: 3 };
    assert_eq!(
        log.run_expecting_error(vec![put("a", "2"), get_a_at(2)]),
        compacted
    );
    assert_eq!(&*log.store.get(b"a").unwrap().value, b"1");
    // The revision before the transaction can still be read after a put.
    let results = log.run(vec![put("a", "2"), get_a_at(5)]);
    let OperationResult::Range { found, .. } = &results[1] else {
        panic!("{results:?}");
    };
    assert_eq!(found.items, [item("a", "1").created_at(2)]);
}

/// A read-only transaction has the same result with and without the log. A put in any branch makes
/// it a write.
#[test]
fn a_transaction_that_only_reads_needs_no_log() {
    let mut log = store_with_a_b_c_d();
    let transaction = Transaction {
        success: vec![get("a"), nested(vec![], vec![], vec![get("b")])],
        ..Transaction::default()
    };
    assert!(transaction.is_read_only());
    let read_only_result = log.store.execute_read_only(transaction.clone());
    assert_eq!(
        log.submit(Command::Transaction(transaction.clone())),
        read_only_result.unwrap()
    );
    let mut writing = transaction;
    writing
        .failure
        .push(nested(vec![], vec![], vec![put("a", "1")]));
    assert!(!writing.is_read_only());
}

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

/// Revoking a lease deletes its keys in key order, at one revision. Unknown leases are ignored.
#[test]
fn a_lease_ends_with_its_keys_in_one_revision() {
    let mut log = empty_store();
    for lease in [3, -4] {
        log.submit(Command::GrantLease { lease, seconds: 9 });
    }
    for (key, lease) in [("c", 3), ("a", 3), ("b", -4), ("d", 0)] {
        let mut put = Put::new(key, "1");
        put.lease = Some(lease);
        log.run(vec![Operation::Put(put)]);
    }
    // Lease 8 does not exist. The four puts were revisions 2 to 5.
    let count = 1;
    let revision = 6;
    let leases = vec![3, 8];
    let revoked = log.submit(Command::RevokeLeases { leases });
    assert_eq!(revoked, CommandResult::LeasesRevoked { count, revision });
    let events = log.store.changes_after(5, NO_LIMIT).unwrap().items;
    let keys: Vec<&[u8]> = events.iter().map(|event| &event.key()[..]).collect();
    assert_eq!(keys, [b"a", b"c"]);
    assert_eq!(log.store.keys(), 2);
    let again = log.submit(Command::RevokeLeases { leases: vec![3] });
    assert_eq!(again, CommandResult::LeasesRevoked { count: 0, revision });
}

/// A grant takes any unused ID, or picks one if given 0. Its TTL must be in range.
#[test]
fn grant_takes_or_picks_an_unused_id() {
    let mut log = empty_store();
    let grant = |lease| Command::GrantLease { lease, seconds: 9 };
    let granted = |lease| CommandResult::LeaseGranted { lease, revision: 1 };
    // The store uses the log index as the ID, unless a client has taken it. These grants are
    // entries 2 to 5.
    assert_eq!(log.submit(grant(0)), granted(2));
    assert_eq!(log.submit(grant(-5)), granted(-5));
    assert_eq!(log.submit(grant(5)), granted(5));
    assert_eq!(log.submit(grant(0)), granted(6));
    let duplicate = CommandResult::Rejected(StoreError::LeaseExists);
    assert_eq!(log.submit(grant(5)), duplicate);
    let seconds = |seconds| Command::GrantLease { lease: 1, seconds }.validate();
    assert_eq!(seconds(MAX_LEASE_SECONDS), Ok(()));
    for invalid_ttl in [0, MAX_LEASE_SECONDS + 1] {
        assert_eq!(seconds(invalid_ttl), Err(CommandError::BadLeaseTime));
    }
}

/// A key is deleted only with the lease of its latest put.
#[test]
fn a_key_that_moved_to_another_lease_survives() {
    let mut log = empty_store();
    for lease in [1, 2] {
        log.submit(Command::GrantLease { lease, seconds: 9 });
        let mut put = Put::new("x", "1");
        put.lease = Some(lease);
        log.run(vec![Operation::Put(put)]);
    }
    log.submit(Command::RevokeLeases { leases: vec![1] });
    assert_eq!(log.store.get(b"x").unwrap().lease, 2);
    log.submit(Command::RevokeLeases { leases: vec![2] });
    assert_eq!(log.store.get(b"x"), None);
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
