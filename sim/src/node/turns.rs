//! A host that bounds its turns as the server does, and measures whether the bound holds.
//!
//! A turn is one batch of the state machine. A command that is executed aside takes a batch of its own.

use raftwerk_kv::{Answer, DecodedEntry, Store};
use raftwerk_node::apply_budget::{ApplyBudget, Execution};

/// So few keys that the small commands of a storm fill a turn, or fit in none.
const KEYS_IN_A_TURN: u64 = 8;

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Turns {
    turn: ApplyBudget,
    /// The entry that is being executed aside.
    aside: Option<u64>,
    /// The changes that this turn has made or compacted.
    work: u64,
}

impl Turns {
    /// One seed in sixteen has them, since measuring is slow.
    pub fn of(setup: &crate::Setup) -> Option<Turns> {
        let turn = ApplyBudget::new(KEYS_IN_A_TURN);
        (setup.seed % 16 == 6).then_some(Turns {
            turn,
            aside: None,
            work: 0,
        })
    }

    pub fn begin(&mut self) {
        self.turn.begin();
        self.work = 0;
    }

    pub fn can_execute(&mut self, store: &Store, index: u64, entry: &DecodedEntry) -> bool {
        if self.aside == Some(index) {
            return true;
        }
        let place = self.turn.place(store, entry);
        self.aside = (place == Execution::Background).then_some(index);
        place == Execution::Now
    }

    pub fn is_executing(&self) -> bool {
        self.aside.is_some() || self.turn.is_over()
    }

    /// A snapshot has overtaken what was waiting.
    pub fn forget(&mut self) {
        self.aside = None;
    }

    /// Counts by what happens to the history, not by what the store has predicted.
    pub fn execute(&mut self, store: &mut Store, index: u64, entry: DecodedEntry) -> Answer {
        let before = kept_changes(store);
        let answer = store.apply_decoded(index, 0, entry);
        if self.aside.take().is_none()
            && let (Some(before), Some(after)) = (before, kept_changes(store))
        {
            self.work += before.abs_diff(after);
        }
        answer
    }

    /// The work of this turn, if that is too much.
    pub fn excess(&self) -> Option<u64> {
        (self.work > KEYS_IN_A_TURN).then_some(self.work)
    }
}

fn kept_changes(store: &Store) -> Option<u64> {
    let kept = store.changes_after(store.compacted_revision(), usize::MAX / 2);
    let kept = kept.ok().filter(|_| store.keeps_versions())?;
    Some(kept.items.len() as u64)
}
