//! Bounds the store's work per loop iteration, so that no request delays Raft.
//!
//! A small entry can touch any number of keys, and any number of entries can commit at once. So each
//! iteration has a budget of keys. A command that exceeds a whole budget runs in the background, on a
//! copy of the store.

use raftwerk_kv::{DecodedEntry, Store};

/// When and where a command is executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Execution {
    /// In this iteration.
    Now,
    /// In the next iteration, which the driver starts without waiting for input.
    NextIteration,
    /// On another thread.
    Background,
}

/// The remaining budget of the current iteration.
#[derive(Clone, Debug)]
pub struct ApplyBudget {
    limit: u64,
    left: u64,
    exhausted: bool,
}

impl ApplyBudget {
    /// Each iteration may touch this many keys or past versions.
    #[must_use]
    pub fn new(limit: u64) -> ApplyBudget {
        ApplyBudget {
            limit,
            left: limit,
            exhausted: false,
        }
    }

    /// Starts the next iteration.
    pub fn reset(&mut self) {
        self.left = self.limit;
        self.exhausted = false;
    }

    /// Makes the remaining entries wait for the next iteration.
    pub fn exhaust(&mut self) {
        self.exhausted = true;
    }

    /// Whether a command is waiting for the next iteration.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        self.exhausted
    }

    /// Schedules the next command. [`Execution::Now`] deducts its cost.
    pub fn schedule(&mut self, store: &Store, entry: &DecodedEntry) -> Execution {
        let keys = store.keys_touched(entry, self.limit).max(1);
        if keys > self.limit {
            return Execution::Background;
        }
        if keys > self.left {
            self.exhausted = true;
            return Execution::NextIteration;
        }
        self.left -= keys;
        Execution::Now
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Keys, Operation, Request, Transaction};

    #[test]
    fn budget_defers_or_offloads_commands() {
        let mut store = Store::new();
        for (index, key) in (1..).zip(["a", "b", "c"]) {
            store.apply(index, 0, &Request::from(Command::put(key, "")).encode());
        }
        let keys = Keys::all();
        let previous = false;
        let delete = Request::from(Command::Transaction(Transaction {
            compares: Vec::new(),
            success: vec![Operation::Delete { keys, previous }],
            failure: Vec::new(),
        }))
        .encode();
        let delete = DecodedEntry::new(&delete);

        // The delete touches three keys. A budget of seven fits it twice per iteration, and a
        // budget of two never fits it.
        let mut budget = ApplyBudget::new(7);
        let executions = [(); 3].map(|()| budget.schedule(&store, &delete));
        assert_eq!(
            executions,
            [Execution::Now, Execution::Now, Execution::NextIteration]
        );
        assert!(budget.is_exhausted());
        budget.reset();
        assert_eq!(budget.schedule(&store, &delete), Execution::Now);
        assert_eq!(
            ApplyBudget::new(2).schedule(&store, &delete),
            Execution::Background
        );
    }
}
