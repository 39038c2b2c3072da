//! Checkers that share no code with the simulator's invariants.
//!
//! One records client operations and checks them for [linearizability](crate::linear) (thesis 6.3). The other
//! [validates](crate::refine) each trace event against Figure 2 of the paper. A linearizability search that
//! reaches its limit is inconclusive, and the run does not pass.

use crate::linear::{self, Limit, Recorder, Verdict};
use crate::refine::Machine;
use raftwerk_sim::{Onlooker, Watch, World};
use raftwerk_wire::view::show_bytes;
use std::any::Any;

/// Selects the checkers for a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckOptions {
    /// Whether the answers are checked for linearizability.
    pub order: bool,
    /// Whether the trace is checked, which takes about as long as the run itself.
    pub refine: bool,
    /// Limit of the linearizability check.
    pub limit: Limit,
}

impl Default for CheckOptions {
    /// Checks linearizability; the trace is not checked.
    fn default() -> CheckOptions {
        CheckOptions {
            order: true,
            refine: false,
            limit: Limit::DEFAULT,
        }
    }
}

/// What the checkers covered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checked {
    /// Operations of clients.
    pub operations: u64,
    /// Trace events that were allowed.
    pub events: u64,
    /// Where the linearizability check was cut off.
    pub gave_up: Option<String>,
}

/// All checkers.
#[derive(Clone, Debug)]
pub(crate) struct Checkers {
    recorder: Recorder,
    machine: Option<Machine>,
    /// The last trace event that was checked.
    seen: u64,
    checks: CheckOptions,
}

impl Checkers {
    /// Checkers of a world that has just begun; it must be traced if its trace is to be checked.
    pub fn new(world: &World, checks: &CheckOptions) -> Checkers {
        let setup = world.setup();
        let machine = || Machine::new(&setup.first_members()).with_silence(setup.silence());
        Checkers {
            recorder: Recorder::default(),
            machine: checks.refine.then(machine),
            seen: 0,
            checks: *checks,
        }
    }

    /// Stops trace validation, before a fault that the paper rules out.
    pub fn stop_trace_validation(world: &mut World) {
        let onlooker = world.onlooker().map(|onlooker| onlooker as &mut dyn Any);
        if let Some(checkers) = onlooker.and_then(|onlooker| onlooker.downcast_mut::<Checkers>()) {
            checkers.machine = None;
        }
    }

    /// The end of the run: are the clients' answers linearizable?
    pub fn verdict(&self, world: &mut World) -> Checked {
        let mut checked = Checked {
            events: self.machine.as_ref().map_or(0, |m| m.accepted() as u64),
            ..Checked::default()
        };
        if world.violation().is_some() || !self.checks.order {
            return checked;
        }
        let history = self.recorder.history(world);
        checked.operations = history.len() as u64;
        match linear::check(&history, self.checks.limit) {
            Verdict::Linearizable => {}
            Verdict::Impossible(found) => world.report_history(found.to_string()),
            Verdict::GaveUp { key, states } => {
                let key = show_bytes(&key);
                checked.gave_up = Some(format!("key {key}, after {states} states"));
            }
        }
        checked
    }
}

impl Onlooker for Checkers {
    fn copy(&self) -> Box<dyn Onlooker> {
        Box::new(self.clone())
    }
}

impl Watch for Checkers {
    fn look(&mut self, world: &mut World) {
        if self.checks.order {
            self.recorder.look(world);
        }
        let Some(machine) = &mut self.machine else {
            return;
        };
        let mut rejected = None;
        for fresh in world.fresh_events() {
            if fresh.id <= self.seen {
                continue;
            }
            let mut event = fresh.event.clone();
            // A node's promise lasts by its own clock.
            event.at = world.own_time(event.node.0, event.at);
            self.seen = fresh.id;
            if let Err(rejection) = machine.accept(&event) {
                rejected = Some(rejection.to_string());
                break;
            }
        }
        if let Some(detail) = rejected {
            world.report_refinement(detail);
            self.machine = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::Setup;

    /// A run whose trace is checked from an event on.
    fn checked(limit: Limit, from: u64) -> (World, Checkers) {
        let mut setup = Setup::storm(1);
        (setup.workload.read_leader, setup.workload.keys) = (5, 1);
        let mut world = World::traced(&setup);
        let checks = CheckOptions {
            order: true,
            refine: true,
            limit,
        };
        let mut checkers = Checkers::new(&world, &checks);
        checkers.look(&mut world);
        while world.events() < 6_000 && world.violation().is_none() && world.step() {
            if world.events() >= from {
                checkers.look(&mut world);
            }
        }
        (world, checkers)
    }

    fn check(world: &World) -> Option<&'static str> {
        world.violation().map(|violation| violation.check)
    }

    #[test]
    fn nothing_is_found_where_nothing_is_wrong() {
        let (mut world, checkers) = checked(CheckOptions::default().limit, 0);
        let checked = checkers.verdict(&mut world);
        assert_eq!((world.violation(), checked.gave_up), (None, None));
        assert!(checked.operations > 50 && checked.events > 1_000);
    }

    #[test]
    fn a_read_that_misses_a_write_is_reported() {
        let (mut world, mut checkers) = checked(CheckOptions::default().limit, 0);
        checkers.recorder.lose_last_read();
        checkers.verdict(&mut world);
        assert_eq!(check(&world), Some("Linearizable history"));
        let detail = &world.violation().unwrap().detail;
        assert!(detail.contains("read nothing"), "{detail}");
    }

    /// Whoever missed the election cannot explain what its winner does.
    #[test]
    fn an_event_that_may_not_happen_is_reported() {
        let (world, _) = checked(CheckOptions::default().limit, 3_000);
        assert_eq!(check(&world), Some("Refinement of Figure 2"));
        let detail = &world.violation().unwrap().detail;
        assert!(detail.contains("(P"), "{detail}");
    }

    #[test]
    fn a_search_that_is_cut_off_is_no_verdict() {
        let (states, bytes) = (1, 1 << 20);
        let (mut world, checkers) = checked(Limit { states, bytes }, 0);
        let checked = checkers.verdict(&mut world);
        assert_eq!(world.violation(), None);
        assert!(checked.gave_up.unwrap().starts_with("key k1, after "));
    }
}
