//! Removes chunks of actions from a failed run for as long as it fails in the same way.

use crate::cluster::{Action, Setup, Trace, Trigger, replay};
use crate::protocol::Program;
use crate::{ErrorKind, Failure, Options};

/// The total number of steps that may be replayed.
const BUDGET: usize = 40_000;
/// The charge for a replay in which a process exits and must be started again.
const EXIT_COST: usize = BUDGET / 100;
/// The charge for any other program error, which may have cost a whole step timeout.
const ERROR_COST: usize = BUDGET / 4;
/// Chunks up to this length are tried at every offset once aligned chunks no longer help.
const MAX_SLIDING_CHUNK: usize = 6;

struct Shrinker<'a> {
    program: &'a mut dyn Program,
    options: &'a Options,
    setup: Setup,
    failure: &'a Failure,
    /// The shortest failing sequence so far.
    best: Vec<Action>,
    /// How much of `BUDGET` the replays have used, in steps.
    budget_spent: usize,
}

/// Returns a subsequence of the trace's actions that still causes the failure.
pub fn shrink(
    program: &mut dyn Program,
    options: &Options,
    trace: &Trace,
    failure: &Failure,
) -> Vec<Action> {
    let mut shrinker = Shrinker {
        program,
        options,
        setup: trace.setup,
        failure,
        best: trace.actions(),
        budget_spent: 0,
    };
    // Steps that leave the state unchanged are the bulk of a run, and often all irrelevant.
    // Try to drop them all at once, except for the last step, which is the one that fails.
    let steps = trace.numbered_steps();
    shrinker.try_without(|index, _| {
        index + 1 < steps.len() && steps[index].before == steps[index].after
    });
    // Delta debugging: drop whole nodes, then all requests, then ever smaller chunks, until a full
    // pass removes nothing.
    loop {
        let len_before_pass = shrinker.best.len();
        for node in trace.nodes() {
            shrinker.try_without(|_, action| action.node == node);
        }
        shrinker.try_without(|_, action| matches!(action.trigger, Trigger::Request(_)));
        let mut chunk_len = shrinker.best.len();
        while chunk_len > 1 {
            chunk_len = chunk_len.div_ceil(2);
            let stride = chunk_len;
            shrinker.remove_chunks(chunk_len, stride);
        }
        // Aligned chunks no longer help, so try short chunks at every offset.
        if shrinker.best.len() == len_before_pass {
            let stride = 1;
            (2..=MAX_SLIDING_CHUNK).for_each(|chunk_len| shrinker.remove_chunks(chunk_len, stride));
        }
        if shrinker.best.len() == len_before_pass {
            return shrinker.best;
        }
    }
}

impl Shrinker<'_> {
    /// Tries to remove `chunk_len` consecutive actions at every `stride`-th offset.
    fn remove_chunks(&mut self, chunk_len: usize, stride: usize) {
        let mut start = 0;
        while start < self.best.len() {
            if !self.try_without(|index, _| (start..start + chunk_len).contains(&index)) {
                start += stride;
            }
        }
    }

    /// Replays the run without the selected actions, and drops them for good if it still fails in
    /// the same way. Returns whether it did. Does nothing once the budget of replayed steps is used
    /// up.
    fn try_without(&mut self, remove: impl Fn(usize, &Action) -> bool) -> bool {
        // A replay takes one `init` step per node, and at most one step per action.
        if self.budget_spent + self.setup.node_count + self.best.len() > BUDGET {
            return false;
        }
        let kept = self
            .best
            .iter()
            .enumerate()
            .filter(|(index, action)| !remove(*index, action));
        let actions = Vec::from_iter(kept.map(|(_, action)| action.clone()));
        if actions.len() == self.best.len() {
            return false;
        }
        let run = replay(self.program, self.options, self.setup, &actions);
        self.budget_spent += run.trace.all_steps.len();
        let Err(failure) = run.result else {
            return false;
        };
        // A program error takes more real time than its steps suggest, so it costs extra budget.
        self.budget_spent += match failure.error_kind() {
            None => 0,
            Some(ErrorKind::Exit) => EXIT_COST,
            Some(_) => ERROR_COST,
        };
        let reproduced = failure.is_same_kind(self.failure);
        if reproduced {
            self.best = run.trace.actions();
        }
        reproduced
    }
}
