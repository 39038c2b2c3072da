//! Shrinks a script by delta debugging: removes actions, plug-ins and time while the result stays the same.

use super::{Outcome, Script};
use raftwerk_sim::ranges::TICK;

/// Whether two violations come from the same check. Ignores details after a colon, and IDs and keys.
#[must_use]
pub fn same_failure(left: &str, right: &str) -> bool {
    fn words(violation: &str) -> impl Iterator<Item = &str> {
        let summary = violation.split(':').next().unwrap_or_default();
        summary
            .split(' ')
            .filter(|word| !word.contains(char::is_numeric))
    }
    words(left).eq(words(right))
}

impl Script {
    /// Returns the smallest script with a wanted outcome that `max_runs` replays find.
    #[must_use]
    pub fn shrink(&self, max_runs: u64, is_wanted: &dyn Fn(&Outcome) -> bool) -> Script {
        let mut search = Search {
            best: self.clone(),
            runs_left: max_runs,
            is_wanted,
        };
        let size = |it: &Script| (it.actions.len(), it.plugins.len(), it.heal_at);
        loop {
            let before = size(&search.best);
            search.heal_earlier();
            search.remove(|script| &mut script.actions);
            search.remove(|script| &mut script.plugins);
            search.shorten_pauses();
            if size(&search.best) == before {
                return search.best;
            }
        }
    }
}

struct Search<'a> {
    best: Script,
    runs_left: u64,
    is_wanted: &'a dyn Fn(&Outcome) -> bool,
}

impl Search<'_> {
    /// Keeps a change if the outcome is still wanted.
    fn attempt(&mut self, change: impl FnOnce(&mut Script)) -> bool {
        if self.runs_left == 0 {
            return false;
        }
        self.runs_left -= 1;
        let mut candidate = self.best.clone();
        change(&mut candidate);
        let outcome = candidate.run();
        let is_wanted = (self.is_wanted)(&outcome);
        if is_wanted {
            self.best = outcome.script;
        }
        is_wanted
    }

    fn heal_earlier(&mut self) {
        let mut ticks = self.best.heal_at / TICK / 2;
        while ticks >= 4 {
            self.attempt(|it| it.heal_at = it.heal_at.saturating_sub(ticks * TICK));
            ticks /= 2;
        }
    }

    /// Removes halves of a list, then quarters, and finally single items. Starts at the end, where a
    /// removal disturbs the timing of the run least.
    fn remove<T>(&mut self, list: fn(&mut Script) -> &mut Vec<T>) {
        let mut size = list(&mut self.best).len().div_ceil(2);
        while size > 0 {
            let mut end = list(&mut self.best).len();
            while end > 0 {
                let start = end.saturating_sub(size);
                self.attempt(|script| drop(list(script).drain(start..end)));
                end = start.min(list(&mut self.best).len());
            }
            size /= 2;
        }
    }

    /// Halves long pauses between actions.
    fn shorten_pauses(&mut self) {
        for next in (1..self.best.actions.len()).rev() {
            if let Some([(from, _), (to, _)]) = self.best.actions.get(next - 1..=next)
                && let ticks @ 20.. = (to - from) / TICK / 2
            {
                self.attempt(|script| {
                    let later = script.actions[next..].iter_mut().map(|(at, _)| at);
                    later
                        .chain([&mut script.heal_at])
                        .for_each(|at| *at -= ticks * TICK);
                });
            }
        }
    }
}
