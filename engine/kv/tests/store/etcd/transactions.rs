//! How transactions execute: revisions, comparisons, visibility and atomicity.

use raftwerk_kv::{
    Command, CommandResult, Compare, Keys, Operation, OperationResult, Put, Range, Relation,
    StoreError, Target, Transaction,
};
use std::assert_matches;

use super::{delete, empty_store, equals, get, nested, put, single_key, store_with_a_b_c_d};
use crate::{ExpectedItem, Log, bytes, item};

impl Log {
    /// Whether a comparison holds.
    fn holds(&mut self, compare: Compare) -> bool {
        match self.transact(vec![compare], vec![], vec![]) {
            CommandResult::Transaction { succeeded, .. } => succeeded,
            other => panic!("expected a result, got {other:?}"),
        }
    }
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
    assert_matches!(&results[..], [OperationResult::Range { found, .. }] if found.count == 1);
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
