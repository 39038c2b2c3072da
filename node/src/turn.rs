//! Bounds the work that the store does in one turn of a driver, so that no request holds up Raft.
//!
//! A short entry can concern any number of keys, and any number of entries can be committed at once.
//! So a turn has an allowance of keys. A command that no turn has room for is executed on a clone of the
//! store, beside the driver.

use raftwerk_kv::{DecodedEntry, Store};

/// When and where a command is executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Execution {
    /// In this turn.
    Now,
    /// In the next turn, which the driver begins without waiting for input.
    NextTurn,
    /// Beside the driver.
    Aside,
}

/// What is left of a turn.
#[derive(Clone, Debug)]
pub struct Turn {
    limit: u64,
    left: u64,
    is_over: bool,
    #[cfg(feature = "sabotage")]
    fault: Option<crate::Fault>,
}

impl Turn {
    /// The commands of each turn may touch this many keys or past changes together.
    #[must_use]
    pub fn new(limit: u64) -> Turn {
        Turn {
            limit,
            left: limit,
            is_over: false,
            #[cfg(feature = "sabotage")]
            fault: None,
        }
    }

    /// The same with a rule that it breaks.
    #[cfg(feature = "sabotage")]
    #[must_use]
    pub fn with_fault(self, fault: Option<crate::Fault>) -> Turn {
        Turn { fault, ..self }
    }

    /// The next turn begins.
    pub fn begin(&mut self) {
        (self.left, self.is_over) = (self.limit, false);
    }

    /// Whether a command waits for the next turn.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// Places the next command. [`Execution::Now`] uses up its share of the turn.
    pub fn place(&mut self, store: &Store, entry: &DecodedEntry) -> Execution {
        let keys = store.keys_touched(entry, self.limit).max(1);
        if keys > self.limit {
            return Execution::Aside;
        }
        if keys > self.left {
            self.is_over = true;
            return Execution::NextTurn;
        }
        if !broken!(self.fault, EndlessTurn) {
            self.left -= keys;
        }
        Execution::Now
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Keys, Operation, Request, Transaction};

    #[test]
    fn commands_share_a_turn_and_one_that_fits_in_none_goes_aside() {
        let mut store = Store::new();
        for (index, key) in (1..).zip(["a", "b", "c"]) {
            store.apply(index, 0, &Request::from(Command::put(key, "")).encode());
        }
        let (keys, previous) = (Keys::all(), false);
        let delete = Request::from(Command::Transaction(Transaction {
            compares: Vec::new(),
            success: vec![Operation::Delete { keys, previous }],
            failure: Vec::new(),
        }))
        .encode();
        let delete = DecodedEntry::new(&delete);

        let mut turn = Turn::new(7);
        let places = [(); 3].map(|()| turn.place(&store, &delete));
        assert_eq!(
            places,
            [Execution::Now, Execution::Now, Execution::NextTurn]
        );
        assert!(turn.is_over());
        turn.begin();
        assert_eq!(turn.place(&store, &delete), Execution::Now);
        assert_eq!(Turn::new(2).place(&store, &delete), Execution::Aside);
    }
}
