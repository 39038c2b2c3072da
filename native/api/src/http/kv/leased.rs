//! `PUT /v1/kv/{key}?lease=`. Only a transaction can attach a lease, so the put is converted to one,
//! and its result is converted back.

use crate::http::leases;
use raftwerk_kv::{
    Command, CommandResult, Compare, Expect, Keys, Operation, OperationResult, Put, Range,
    Relation, Target, Transaction,
};
use raftwerk_net::problem::ApiError;

/// Parses `lease`: a lease ID, or `keep` (returned as `None`) to keep the key's current lease.
pub fn parameter(text: &str) -> Result<Option<i64>, ApiError> {
    (text != "keep").then(|| leases::parse(text)).transpose()
}

/// The transaction for a put and its condition.
pub fn command(put: Put, expect: Option<Expect>) -> Command {
    let keys = Keys::One(put.key.clone());
    let compare = expect.map(|expect| Compare {
        keys: keys.clone(),
        relation: Relation::Equal,
        target: match expect {
            Expect::Absent => Target::ModRevision(0),
            // A revision beyond `i64` must never match, and no key has revision -1.
            Expect::Revision(revision) => Target::ModRevision(revision.try_into().unwrap_or(-1)),
            Expect::Value(value) => Target::Value(value),
        },
    });
    let current = Range {
        keys_only: true,
        ..Range::of(keys)
    };
    Command::Transaction(Transaction {
        compares: compare.into_iter().collect(),
        success: vec![Operation::Put(put)],
        failure: vec![Operation::Range(current)],
    })
}

/// Converts such a transaction's result to a plain put result. Other results are unchanged.
pub fn to_put_result(result: CommandResult) -> CommandResult {
    let CommandResult::Transaction { results, .. } = &result else {
        return result;
    };
    match &results[..] {
        [OperationResult::Put { revision, previous }] => CommandResult::Put {
            revision: *revision,
            previous: previous.clone(),
        },
        [OperationResult::Range { revision, found }] => CommandResult::Compared {
            succeeded: false,
            revision: *revision,
            current: found.items.first().cloned(),
        },
        _ => result,
    }
}
