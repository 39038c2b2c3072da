//! Commands that are deferred to a later iteration or another thread.

use super::harness::Harness;
use super::*;
use crate::limits::KEYS_PER_ITERATION;
use raftwerk_kv::{Command, Keys, Operation, Put, Range, Transaction};

fn transaction(success: Vec<Operation>) -> Command {
    Command::Transaction(Transaction {
        compares: Vec::new(),
        success,
        failure: Vec::new(),
    })
}

/// Writes batches of 128 keys.
fn fill(rig: &Harness, batches: u64) {
    let put = |key: u64| {
        Operation::Put(Put {
            key: key.to_be_bytes().into(),
            value: Some([].into()),
            lease: Some(0),
            previous: false,
        })
    };
    for batch in 0..batches {
        rig.write(transaction(
            (128 * batch..128 * (batch + 1)).map(put).collect(),
        ));
    }
}

/// Sends the commands together, and waits for their results.
fn execute<const N: usize>(rig: &Harness, commands: [Command; N]) -> [CommandResult; N] {
    let answers = commands.map(|command| {
        let command = raftwerk_kv::Request::from(command).encode().into();
        rig.propose(command)
    });
    answers.map(|answer| match answer() {
        WriteOutcome::Applied(write) => write.result,
        other => panic!("{other:?}"),
    })
}

#[test]
fn commands_near_the_iteration_budget_all_execute() {
    let rig = start();
    let batches = KEYS_PER_ITERATION / 128 - 1;
    fill(&rig, batches);
    let read = || transaction(vec![Operation::Range(Range::of(Keys::all()))]);
    let [.., last] = execute(&rig, [read(), read(), read(), Command::put("x", "after")]);
    let revision = batches + 2;
    let previous = None;
    assert_eq!(last, CommandResult::Put { revision, previous });
    rig.inbox.push_event(PriorityEvent::Stop);
    rig.end().expect("a clean shutdown");
}

#[test]
fn large_commands_execute_once_and_in_order() {
    let rig = start();
    let batches = KEYS_PER_ITERATION / 128 + 1;
    fill(&rig, batches);
    let keys = Keys::all();
    let previous = false;
    let filled = batches + 1;
    let commands = [
        Command::put("x", "before"),
        transaction(vec![Operation::Delete { keys, previous }]),
        Command::Compact {
            revision: filled + 2,
        },
        Command::put("x", "after"),
    ];
    let answers = execute(&rig, commands);
    let deleted = raftwerk_kv::OperationResult::Deleted {
        revision: filled + 2,
        count: 128 * batches + 1,
        previous: Vec::new(),
    };
    assert!(
        matches!(&answers[1], CommandResult::Transaction { answers, .. } if *answers == [deleted])
    );
    assert_eq!(
        answers[2],
        CommandResult::Compacted {
            revision: filled + 2
        }
    );
    let revision = filled + 3;
    let previous = None;
    assert_eq!(answers[3], CommandResult::Put { revision, previous });
    rig.inbox.push_event(PriorityEvent::Stop);
    rig.end().expect("a clean shutdown");
}
