//! Which transactions are valid: duplicate keys and operation limits.

use raftwerk_kv::{
    Command, CommandError, Keys, MAX_OPERATIONS, Operation, OperationResult, Request, Target,
    Transaction,
};

use super::{delete, equals, get, nested, put, single_key, store_with_a_b_c_d};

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
        // Request format 4 has the same limits as `validate`. A transaction beyond them is encoded
        // in a newer format, or does not decode at all.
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
