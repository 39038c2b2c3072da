//! Locks and elections, with the same recipe as etcd's clients: each client puts the key
//! `name/lease`, and the oldest key under `name/` holds the lock or leads.
//!
//! A write may reach the log long after its client has retried on another node. Every write is
//! therefore conditional on the key's state as just read, so a delayed write has no effect.
//!
//! A [`Waiter`] acquires a lock, and a [`KeyUpdate`] unlocks, resigns or proclaims. Both only
//! return the next read or write to perform. The [`Node`](crate::Node) owns the waiters.

#[cfg(test)]
mod tests;
mod update;
mod waiter;

use raftwerk_kv::{
    Command, CommandResult, Compare, Keys, Operation, Order, Range, Relation, Target, Transaction,
};
pub use update::KeyUpdate;
pub use waiter::{Cleanup, Waiter, WaiterStep};

/// A read of the oldest key in a lock's queue.
#[must_use]
pub fn queue_head(name: &[u8]) -> Range {
    Range {
        order: Order::CreateRevision,
        limit: 1,
        ..Range::of(Keys::prefix(&[name, b"/"].concat()))
    }
}

/// The revision of a conditional write, if its conditions held.
#[must_use]
pub fn revision_of(result: &CommandResult) -> Option<u64> {
    match result {
        CommandResult::Transaction {
            succeeded: true,
            revision,
            ..
        } => Some(*revision),
        _ => None,
    }
}

fn single_key(key: &[u8]) -> Keys {
    Keys::One(key.into())
}

fn delete(key: &[u8]) -> Operation {
    let keys = single_key(key);
    let previous = false;
    Operation::Delete { keys, previous }
}

/// Compares a key's create revision. 0 means that it does not exist.
fn created_at(key: &[u8], revision: u64) -> Compare {
    equals(key, Target::CreateRevision(revision.cast_signed()))
}

/// Compares a key's mod revision. 0 means that it does not exist.
fn written_at(key: &[u8], revision: u64) -> Compare {
    equals(key, Target::ModRevision(revision.cast_signed()))
}

fn equals(key: &[u8], target: Target) -> Compare {
    Compare {
        keys: single_key(key),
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
