//! Locks and elections, by the recipe that the clients of etcd also follow themselves: each client
//! puts the key `name/lease`, and the oldest key under `name/` holds the lock, or leads.
//!
//! A write may reach the log long after its client has given up and asked another node. So every
//! write here has the condition that the key is as the call has just read it, and a late one misses.
//!
//! A [`Waiter`] is one call that waits for its turn, and a [`KeyUpdate`] one that unlocks, resigns or
//! proclaims. Both only say what to read and to write next. The [`Node`](crate::Node) keeps the waiters.

#[cfg(test)]
mod tests;
mod update;
mod waiter;

use raftwerk_kv::{
    Answer, Command, Compare, Keys, Operation, Order, Range, Relation, Target, Transaction,
};
pub use update::KeyUpdate;
pub use waiter::{Cleanup, Step, Waiter};

/// Reads the first key of a queue.
#[must_use]
pub fn first_of(name: &[u8]) -> Range {
    Range {
        order: Order::CreateRevision,
        limit: 1,
        ..Range::of(Keys::prefix(&[name, b"/"].concat()))
    }
}

/// The revision of a conditional write, if its conditions held.
#[must_use]
pub fn revision_of(answer: &Answer) -> Option<u64> {
    match answer {
        Answer::Transaction {
            succeeded: true,
            revision,
            ..
        } => Some(*revision),
        _ => None,
    }
}

fn one(key: &[u8]) -> Keys {
    Keys::One(key.into())
}

fn delete(key: &[u8]) -> Operation {
    let (keys, previous) = (one(key), false);
    Operation::Delete { keys, previous }
}

/// The condition that a key was created at this revision; 0: that it does not exist.
fn created_at(key: &[u8], revision: u64) -> Compare {
    has(key, Target::CreateRevision(revision.cast_signed()))
}

/// The condition that the last write of a key has this revision; 0: that it does not exist.
fn written_at(key: &[u8], revision: u64) -> Compare {
    has(key, Target::ModRevision(revision.cast_signed()))
}

fn has(key: &[u8], target: Target) -> Compare {
    Compare {
        keys: one(key),
        relation: Relation::Equal,
        target,
    }
}

fn only_if(compares: Vec<Compare>, operation: Operation) -> Command {
    Command::Transaction(Transaction {
        compares,
        success: vec![operation],
        failure: Vec::new(),
    })
}
