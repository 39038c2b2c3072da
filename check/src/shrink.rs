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
const SLIDING_CHUNK: usize = 6;

struct Shrinker<'a> {
    program: &'a mut dyn Program,
    options: &'a Options,
    setup: Setup,
    failure: &'a Failure,
    /// The shortest failing sequence so far.
    best: Vec<Action>,
    /// How much of `BUDGET` the replays have used, in steps.
    spent: usize,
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
        spent: 0,
    };
    // Steps that leave the state unchanged are the bulk of a run, and often all irrelevant.
    // Try to drop them all at once, except for the last step, which is the one that fails.
    let steps = trace.steps();
    shrinker.try_without(|index, _| {
        index + 1 < steps.len() && steps[index].before == steps[index].after
    });
    // Delta debugging: drop whole nodes, then all requests, then ever smaller chunks, until a full
    // pass removes nothing.
    loop {
        let length = shrinker.best.len();
        for node in trace.nodes() {
            shrinker.try_without(|_, action| action.node == node);
        }
        shrinker.try_without(|_, action| matches!(action.trigger, Trigger::Request(_)));
        let mut chunk = shrinker.best.len();
        while chunk > 1 {
            chunk = chunk.div_ceil(2);
            shrinker.remove_chunks(chunk, chunk);
        }
        // Aligned chunks no longer help, so try short chunks at every offset.
        if shrinker.best.len() == length {
            (2..=SLIDING_CHUNK).for_each(|chunk| shrinker.remove_chunks(chunk, 1));
        }
        if shrinker.best.len() == length {
            return shrinker.best;
        }
    }
}

impl Shrinker<'_> {
    /// Tries to remove `chunk` consecutive actions at every `stride`-th offset.
    fn remove_chunks(&mut self, chunk: usize, stride: usize) {
        let mut start = 0;
        while start < self.best.len() {
            if !self.try_without(|index, _| (start..start + chunk).contains(&index)) {
                start += stride;
            }
        }
    }

    /// Replays the run without the selected actions, and drops them for good if it still fails in
    /// the same way. Returns whether it did. Does nothing once the budget of replayed steps is used
    /// up.
    fn try_without(&mut self, remove: impl Fn(usize, &Action) -> bool) -> bool {
        // A replay takes one `init` step per node, and at most one step per action.
        if self.spent + self.setup.size + self.best.len() > BUDGET {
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
        self.spent += run.trace.all.len();
        let Err(failure) = run.result else {
            return false;
        };
        // A program error takes more real time than its steps suggest, so it costs extra budget.
        self.spent += match failure.error_kind() {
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
