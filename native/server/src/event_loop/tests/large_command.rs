//! Commands that are deferred to a later iteration or another thread.

use super::harness::Harness;
use super::*;
use crate::limits::KEYS_PER_ITERATION;
use raftwerk_kv::{Command, Keys, Operation, Put, Range, Transaction};
use std::assert_matches;

const BATCH_KEYS: u64 = 128;

fn transaction(success: Vec<Operation>) -> Command {
    Command::Transaction(Transaction {
        compares: Vec::new(),
        success,
        failure: Vec::new(),
    })
}

/// Writes `batches` transactions of `BATCH_KEYS` new keys each.
fn fill(harness: &Harness, batches: u64) {
    let put = |key: u64| {
        Operation::Put(Put {
            key: key.to_be_bytes().into(),
            value: Some([].into()),
            lease: Some(0),
            previous: false,
        })
    };
    for batch in 0..batches {
        harness.write(transaction(
            (BATCH_KEYS * batch..BATCH_KEYS * (batch + 1))
                .map(put)
                .collect(),
        ));
    }
}

/// Sends the commands together, and waits for their results.
fn execute<const N: usize>(harness: &Harness, commands: [Command; N]) -> [CommandResult; N] {
    let results = commands.map(|command| {
        let command = raftwerk_kv::Request::from(command).encode().into();
        harness.propose(command)
    });
    results.map(|wait| match wait() {
        WriteOutcome::Applied(write) => write.result,
        other => panic!("{other:?}"),
    })
}

/// One loop iteration may touch only `KEYS_PER_ITERATION` keys. Each read here touches nearly that
/// many, so the later commands must be deferred to later iterations.
#[test]
fn commands_near_the_iteration_budget_all_execute() {
    let harness = start();
    let batches = KEYS_PER_ITERATION / BATCH_KEYS - 1;
    fill(&harness, batches);
    let read = || transaction(vec![Operation::Range(Range::of(Keys::all()))]);
    let [.., last] = execute(
        &harness,
        [read(), read(), read(), Command::put("x", "after")],
    );
    // The store starts at revision 1. Each batch adds one, and so does the put.
    let revision = batches + 2;
    let previous = None;
    assert_eq!(last, CommandResult::Put { revision, previous });
    harness.inbox.push_event(PriorityEvent::Stop);
    harness.end().expect("a clean shutdown");
}

/// A delete that exceeds the key budget runs on another thread, between its neighbors in the log.
#[test]
fn large_commands_execute_once_and_in_order() {
    let harness = start();
    let batches = KEYS_PER_ITERATION / BATCH_KEYS + 1;
    fill(&harness, batches);
    let delete_all = Operation::Delete {
        keys: Keys::all(),
        previous: false,
    };
    // The store starts at revision 1. Each batch adds one, and so do the first put and the delete.
    let delete_revision = 1 + batches + 2;
    let commands = [
        Command::put("x", "before"),
        transaction(vec![delete_all]),
        Command::Compact {
            revision: delete_revision,
        },
        Command::put("x", "after"),
    ];
    let results = execute(&harness, commands);
    // The delete follows the first put, so it removes `x` too.
    let deleted = raftwerk_kv::OperationResult::Deleted {
        revision: delete_revision,
        count: BATCH_KEYS * batches + 1,
        previous: Vec::new(),
    };
    assert_matches!(
        &results[1], CommandResult::Transaction { results, .. } if *results == [deleted]
    );
    assert_eq!(
        results[2],
        CommandResult::Compacted {
            revision: delete_revision
        }
    );
    let revision = delete_revision + 1;
    let previous = None;
    assert_eq!(results[3], CommandResult::Put { revision, previous });
    harness.inbox.push_event(PriorityEvent::Stop);
    harness.end().expect("a clean shutdown");
}
