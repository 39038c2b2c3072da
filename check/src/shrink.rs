//! Removes chunks of actions from a failed run for as long as the same rule fails.

use crate::cluster::{Action, Trace, Trigger, replay};
use crate::protocol::{Node, Program};
use crate::{Failure, Rule};

/// The total number of steps that may be replayed.
const BUDGET: usize = 40_000;
/// The charge for a replay that crashes or hangs, which costs a process start or a step timeout.
const ERROR_COST: usize = BUDGET / 4;
/// Chunks up to this length are tried at every offset once aligned chunks no longer help.
const SLIDING_CHUNK: usize = 6;

struct Shrinker<'a> {
    program: &'a mut dyn Program,
    allowed: &'a [Rule],
    size: usize,
    rule: Rule,
    best: Vec<Action>,
    spent: usize,
}

pub fn shrink(
    program: &mut dyn Program,
    allowed: &[Rule],
    trace: &Trace,
    rule: Rule,
) -> Vec<Action> {
    let mut shrinker = Shrinker {
        program,
        allowed,
        size: trace.size,
        rule,
        best: trace.actions(),
        spent: 0,
    };
    // Steps that leave the state unchanged are the bulk of a run, and often all irrelevant.
    let steps = trace.steps();
    shrinker.try_without(|at, _| at + 1 < steps.len() && steps[at].before == steps[at].after);
    loop {
        let length = shrinker.best.len();
        for node in Node::all(trace.size) {
            shrinker.try_without(|_, action| action.node == node);
        }
        shrinker.try_without(|_, action| matches!(action.trigger, Trigger::Request(_)));
        let mut chunk = shrinker.best.len();
        while chunk > 1 {
            chunk = chunk.div_ceil(2);
            shrinker.remove_chunks(chunk, chunk);
        }
        if shrinker.best.len() == length {
            (2..=SLIDING_CHUNK).for_each(|chunk| shrinker.remove_chunks(chunk, 1));
        }
        if shrinker.best.len() == length {
            return shrinker.best;
        }
    }
}

impl Shrinker<'_> {
    fn remove_chunks(&mut self, chunk: usize, stride: usize) {
        let mut start = 0;
        while start < self.best.len() {
            if !self.try_without(|at, _| (start..start + chunk).contains(&at)) {
                start += stride;
            }
        }
    }

    /// Removes the selected actions if the rule still fails without them.
    fn try_without(&mut self, remove: impl Fn(usize, &Action) -> bool) -> bool {
        if self.spent + self.size + self.best.len() > BUDGET {
            return false;
        }
        let kept = self
            .best
            .iter()
            .enumerate()
            .filter(|(at, action)| !remove(*at, action));
        let actions = Vec::from_iter(kept.map(|(_, action)| action.clone()));
        if actions.len() == self.best.len() {
            return false;
        }
        let (trace, result) = replay(self.program, self.allowed, self.size, &actions);
        self.spent += trace.all.len();
        match result {
            Err(Failure::Rule(violation)) if violation.rule == self.rule => {
                self.best = trace.actions();
                return true;
            }
            Err(Failure::Program(_)) => self.spent += ERROR_COST,
            _ => {}
        }
        false
    }
}
