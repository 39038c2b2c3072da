//! Limits the work per loop iteration as the server does, and checks that the limit holds.
//!
//! An iteration applies one batch. A command executed in the background takes its own batch.

use raftwerk_kv::{CommandResult, DecodedEntry, Store};
use raftwerk_node::apply_budget::{ApplyBudget, Execution};

/// Low enough that the simulator's small commands can fill or exceed an iteration's budget.
const KEYS_PER_ITERATION: u64 = 8;

/// The apply budget and the work measured against it.
#[derive(Clone, Debug)]
pub(crate) struct ApplyLimiter {
    budget: ApplyBudget,
    /// The entry being executed in the background.
    background_index: Option<u64>,
    /// The number of changes made or compacted in this iteration.
    work: u64,
}

impl ApplyLimiter {
    /// Creates a limiter in one run out of sixteen, because measuring the work is slow. The seed
    /// decides which runs, and the remainder 6 is arbitrary.
    pub fn of(setup: &crate::base::setup::Setup) -> Option<ApplyLimiter> {
        let budget = ApplyBudget::new(KEYS_PER_ITERATION);
        (setup.seed % 16 == 6).then_some(ApplyLimiter {
            budget,
            background_index: None,
            work: 0,
        })
    }

    /// Starts a new loop iteration with a full budget.
    pub fn begin_iteration(&mut self) {
        self.budget.reset();
        self.work = 0;
    }

    /// Whether the entry may execute in this iteration of the event loop.
    ///
    /// The server executes an entry that is too large for one iteration in the background. The
    /// simulator imitates that with a delay: the first call for such an entry returns false and
    /// remembers its index, and the next call returns true.
    pub fn can_execute(&mut self, store: &Store, index: u64, entry: &DecodedEntry) -> bool {
        if self.background_index == Some(index) {
            return true;
        }
        let execution = self.budget.schedule(store, entry);
        self.background_index = (execution == Execution::Background).then_some(index);
        execution == Execution::Now
    }

    /// Whether this iteration has deferred entries to the next.
    pub fn has_deferred_entries(&self) -> bool {
        self.background_index.is_some() || self.budget.is_exhausted()
    }

    /// Forgets the delayed large entry, because an installed snapshot already includes it.
    pub fn drop_background_entry(&mut self) {
        self.background_index = None;
    }

    /// Executes an entry, and counts the changes that it adds to or removes from the MVCC history
    /// as work. This checks the budget independently of the store's own cost estimate.
    pub fn execute(&mut self, store: &mut Store, index: u64, entry: DecodedEntry) -> CommandResult {
        let before = history_len(store);
        let response = store.apply_decoded(index, super::clients::NO_TIMESTAMP, entry);
        // Work done in the background does not count against the iteration.
        if self.background_index.take().is_none()
            && let (Some(before), Some(after)) = (before, history_len(store))
        {
            self.work += before.abs_diff(after);
        }
        response
    }

    /// This iteration's work, if it exceeds the budget.
    pub fn work_if_over_budget(&self) -> Option<u64> {
        (self.work > KEYS_PER_ITERATION).then_some(self.work)
    }
}

/// The number of changes in the store's MVCC history, if it keeps one.
fn history_len(store: &Store) -> Option<u64> {
    store.keeps_versions().then(|| store.past_changes())
}
