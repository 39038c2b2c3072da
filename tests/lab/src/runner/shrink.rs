//! Shrinks a failing script by delta debugging (Zeller and Hildebrandt, 2002): removes actions, plug-ins and
//! time for as long as the same check fails.

use super::{Outcome, Script};
use raftwerk_sim::Setup;
use raftwerk_sim::ranges::{Event, TICK};

/// A removal shifts later random draws, so a single-group candidate is tried with this many seeds.
const SEEDS: u64 = 4;

/// Changes that make a setup smaller or less random.
const SIMPLIFICATIONS: [fn(&mut Setup); 15] = [
    |setup| setup.network.delay_min = setup.network.delay_max,
    |setup| setup.disk.sync_min = setup.disk.sync_max,
    |setup| setup.network.loss_per_million = 0,
    |setup| setup.network.duplicate_per_million = 0,
    |setup| setup.network.reorder_per_million = 0,
    |setup| setup.network.foreign_per_million = 0,
    |setup| setup.disk.keep_per_million = 0,
    |setup| setup.disk.reorder_per_million = 0,
    |setup| setup.host.busy_per_million = 0,
    |setup| setup.host = Setup::playground(1, 0).host,
    |setup| setup.limits = Setup::playground(1, 0).limits,
    |setup| setup.nodes = setup.nodes.min(3),
    |setup| setup.nodes = setup.nodes.min(5),
    |setup| setup.clients = setup.clients.min(1),
    |setup| setup.clients = setup.clients.min(2),
];

impl Outcome {
    /// Replays the smallest script with the same failure that `max_runs` attempts find. Returns `None` if
    /// this run's own script does not reproduce the failure.
    #[must_use]
    pub fn shrink(&self, max_runs: u64) -> Option<Outcome> {
        let mut script = self.script.clone();
        // Disable the expensive checkers, unless one of them found the failure.
        for (checker, check) in [
            ("linearizability", "Linearizable history"),
            ("trace", "Refinement of Figure 2"),
        ] {
            if self.violation.as_ref()?.check != check {
                script = script.without(checker);
            }
        }
        let replay =
            |script: &Script| Some(script.run()).filter(|outcome| outcome.fails_like(self));
        let mut best = replay(&script)?;
        shrink(best.script.clone(), max_runs, &mut |script| {
            best = replay(script)?;
            Some(best.script.clone())
        });
        Some(best)
    }
}

/// Replays a candidate. If it still fails, returns the part of it that ran.
type Replay<'a> = &'a mut dyn FnMut(&Script) -> Option<Script>;

/// Repeats all reductions until a full pass makes no progress.
fn shrink(best: Script, runs_left: u64, replay: Replay) -> Script {
    let mut search = Search {
        best,
        runs_left,
        replay,
    };
    let size = |script: &Script| (script.actions.len(), script.plugins.len(), script.heal_at);
    loop {
        let before = size(&search.best);
        search.simplify_setup();
        search.heal_earlier();
        search.remove(|script| &mut script.actions);
        search.remove_pairs();
        search.remove(|script| &mut script.plugins);
        search.shorten_pauses();
        if size(&search.best) == before {
            return search.best;
        }
    }
}

/// The smallest failing script so far, and the remaining budget.
struct Search<'a> {
    best: Script,
    runs_left: u64,
    replay: Replay<'a>,
}

impl Search<'_> {
    /// A single-group run is saved as a playground URL, which holds the whole setup. A cluster run
    /// is saved as a script file, which derives its setup from the seed and cannot record a change.
    fn may_change_setup(&self) -> bool {
        !self.best.profile.is_cluster()
    }

    /// Keeps a change if the script still fails.
    fn attempt(&mut self, change: impl Fn(&mut Script)) {
        let seeds = if self.may_change_setup() { SEEDS } else { 1 };
        // A change shifts the timing of the run, so neighboring seeds get a chance to fail too.
        for offset in 0..seeds.min(self.runs_left) {
            let mut candidate = self.best.clone();
            change(&mut candidate);
            candidate.setup.seed = candidate.setup.seed.wrapping_add(offset);
            self.runs_left -= 1;
            if let Some(smaller) = (self.replay)(&candidate) {
                self.best = smaller;
                return;
            }
        }
    }

    /// With less randomness, a removal changes less of the remaining run.
    fn simplify_setup(&mut self) {
        for simplify in SIMPLIFICATIONS {
            let mut setup = self.best.setup.clone();
            simplify(&mut setup);
            if self.may_change_setup() && setup != self.best.setup && setup.validate().is_ok() {
                self.attempt(|script| simplify(&mut script.setup));
            }
        }
    }

    /// Shortens the fault phase, in decreasing steps.
    fn heal_earlier(&mut self) {
        let mut ticks = self.best.heal_at / TICK / 2;
        while ticks >= 4 && self.best.heals {
            self.attempt(|script| {
                script.heal_at = script.heal_at.saturating_sub(ticks * TICK);
                script.actions.retain(|(at, _)| *at <= script.heal_at);
            });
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
            // Halve the chunk size, and keep it within the list, which may have become shorter.
            size = size.min(list(&mut self.best).len() + 1) / 2;
        }
    }

    /// Removes a fault together with its repair, in case neither can be removed alone.
    fn remove_pairs(&mut self) {
        for index in (0..self.best.actions.len()).rev() {
            if let Some([(_, fault), later @ ..]) = self.best.actions.get(index..)
                && let Some(offset) = later.iter().position(|(_, action)| repairs(action, fault))
            {
                let repair_index = index + 1 + offset;
                self.attempt(|script| {
                    script.actions.remove(repair_index);
                    script.actions.remove(index);
                });
            }
        }
    }

    /// Halves long pauses before actions.
    fn shorten_pauses(&mut self) {
        for next in (0..self.best.actions.len()).rev() {
            // If the pause before this action is at least 40 ticks, remove half of it.
            if let Some([earlier @ .., (action_at, _)]) = self.best.actions.get(..=next)
                && let previous_at = earlier.last().map_or(0, |(at, _)| *at)
                && let pause = action_at - previous_at
                && pause / TICK >= 40
            {
                let ticks = pause / TICK / 2;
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

/// Whether `action` ends `fault`.
fn repairs(action: &Event, fault: &Event) -> bool {
    match (action, fault) {
        (Event::Machine(action), Event::Machine(fault)) => action.undoes(fault),
        (Event::Start(started), Event::Crash(node) | Event::Freeze(node)) => started == node,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::ids::NodeId;

    fn script(actions: impl IntoIterator<Item = Event>) -> Script {
        let mut script = Script::classic(Setup::random(3));
        script
            .actions
            .extend(actions.into_iter().map(|action| (0, action)));
        script
    }

    #[test]
    fn only_the_needed_actions_remain() {
        for nodes in [&[][..], &[7], &[1, 500], &[3, 4, 5, 250, 333]] {
            let needed = script(nodes.iter().copied().map(NodeId).map(Event::Crash)).actions;
            // Of 500 crashes, the simulated failure depends only on the needed ones.
            let small = shrink(
                script((1..=500).map(NodeId).map(Event::Crash)),
                1_000,
                &mut |script| {
                    needed
                        .iter()
                        .all(|action| script.actions.contains(action))
                        .then(|| script.clone())
                },
            );
            assert_eq!(small.actions, needed);
            assert_eq!(small.setup.limits, Setup::playground(1, 0).limits);
        }
    }

    #[test]
    fn a_fault_is_removed_with_its_repair() {
        let actions = [
            Event::Crash(NodeId(1)),
            Event::Join,
            Event::Start(NodeId(1)),
        ];
        let small = shrink(script(actions), 100, &mut |script| {
            // All actions are at time 0. The failure needs the join, and both or neither of the
            // others.
            let has = |action| script.actions.contains(&(0, action));
            (has(Event::Join) && has(Event::Crash(NodeId(1))) == has(Event::Start(NodeId(1))))
                .then(|| script.clone())
        });
        assert_eq!(small.actions, [(0, Event::Join)]);
    }

    #[test]
    fn the_budget_limits_the_runs() {
        let mut runs = 0;
        shrink(
            script((1..=500).map(NodeId).map(Event::Crash)),
            41,
            &mut |_| {
                runs += 1;
                None
            },
        );
        assert_eq!(runs, 41);
    }
}
