//! Encodes compare-and-set as a transaction when the workload asks for it, so that transactions are
//! exposed to the same faults and checks as other commands.

use crate::base::action::Op;
use raftwerk_kv::{
    Command, CommandResult, Compare, Keys, Operation, OperationResult, Put, Range, Relation,
    Target, Transaction,
};

/// An operation's command. Compare-and-set becomes a transaction. Both of its branches end by
/// reading the key, because a compare-and-set response includes the key's current record.
pub(crate) fn command(op: &Op) -> Option<Command> {
    let Op::CompareAndSet { key, expect, value } = op else {
        return op.command();
    };
    let keys = Keys::One(key.as_bytes().into());
    let target = match expect {
        Some(value) => Target::Value(value.as_bytes().into()),
        // The client expects the key to be absent, and an absent key has version 0.
        None => Target::Version(0),
    };
    let read = Operation::Range(Range::of(keys.clone()));
    Some(Command::Transaction(Transaction {
        compares: vec![Compare {
            keys,
            relation: Relation::Equal,
            target,
        }],
        success: vec![Operation::Put(Put::new(key, value)), read.clone()],
        failure: vec![read],
    }))
}

/// Converts a transaction's response to the equivalent compare-and-set response.
pub(crate) fn as_compare_response(result: CommandResult) -> CommandResult {
    match result {
        CommandResult::Transaction {
            succeeded,
            revision,
            mut results,
        } => CommandResult::Compared {
            succeeded,
            revision,
            current: match results.pop() {
                Some(OperationResult::Range { mut found, .. }) => found.items.pop(),
                _ => None,
            },
        },
        other => other,
    }
}
