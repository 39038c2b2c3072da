//! Corner cases in which the store must match etcd v3. This file has the helpers that the topics
//! share.

mod history;
mod leases;
mod reads;
mod transactions;
mod validation;
mod writes;

use raftwerk_kv::{
    Command, CommandResult, Compare, Keys, Operation, OperationResult, Put, Range, RangeResult,
    Relation, StoreError, Target, Transaction,
};

use crate::{Log, bytes};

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

    fn read(&self, range: Range) -> RangeResult {
        self.store.read(&range).expect("a revision that is kept")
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

/// An empty store with MVCC history.
fn empty_store() -> Log {
    let mut log = Log::default();
    log.submit(crate::ENABLE_MVCC);
    log
}
