//! The judges that watch a storm from outside. They share nothing with the checks inside.
//!
//! One records the clients' operations and answers, and in the end checks them for linearizability
//! ([`linear`](crate::linear), thesis 6.3). The other reads every trace event as it happens and
//! decides whether Figure 2 of the paper allows it ([`refine`](crate::refine)). The linearizability
//! check has a limit. If it is cut off, it has proved neither an error nor correctness, so it is
//! counted separately and never passes: `storm` ends with status 1.

use crate::linear::{self, Limit, Recorder, Verdict};
use crate::refine::Machine;
use raftwerk_sim::{Onlooker, Watch, World};
use raftwerk_wire::view::show_bytes;
use std::any::Any;

/// How much the judges do for a storm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effort {
    /// Whether the answers are checked for linearizability.
    pub order: bool,
    /// Whether the trace is judged, which takes about as long as the run itself.
    pub refine: bool,
    /// Limit of the linearizability check.
    pub limit: Limit,
}

impl Default for Effort {
    /// Checks linearizability; the trace is not judged.
    fn default() -> Effort {
        Effort {
            order: true,
            refine: false,
            limit: Limit::DEFAULT,
        }
    }
}

/// What the judges covered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Judgement {
    /// Operations of clients.
    pub operations: u64,
    /// Trace events that were allowed.
    pub events: u64,
    /// Where the linearizability check was cut off.
    pub gave_up: Option<String>,
}

/// All judges.
#[derive(Clone, Debug)]
pub(crate) struct Judges {
    recorder: Recorder,
    machine: Option<Machine>,
    /// The last trace event that was judged.
    seen: u64,
    effort: Effort,
}

impl Judges {
    /// Judges of a world that has just begun; it must be traced if its trace is to be judged.
    pub fn new(world: &World, effort: &Effort) -> Judges {
        let setup = world.setup();
        let machine = || Machine::new(&setup.first_members()).with_silence(setup.silence());
        Judges {
            recorder: Recorder::default(),
            machine: effort.refine.then(machine),
            seen: 0,
            effort: *effort,
        }
    }

    /// From here on something happens that the paper rules out, so the reference machine of the
    /// judges inside this world stops reading.
    pub fn close_the_paper(world: &mut World) {
        let onlooker = world.onlooker().map(|onlooker| onlooker as &mut dyn Any);
        if let Some(judges) = onlooker.and_then(|onlooker| onlooker.downcast_mut::<Judges>()) {
            judges.machine = None;
        }
    }

    /// The end of the run: are the clients' answers linearizable?
    pub fn verdict(&self, world: &mut World) -> Judgement {
        let mut judged = Judgement {
            events: self.machine.as_ref().map_or(0, |m| m.accepted() as u64),
            ..Judgement::default()
        };
        if world.violation().is_some() || !self.effort.order {
            return judged;
        }
        let history = self.recorder.history(world);
        judged.operations = history.len() as u64;
        match linear::check(&history, self.effort.limit) {
            Verdict::Linearizable => {}
            Verdict::Impossible(found) => world.report_history(found.to_string()),
            Verdict::GaveUp { key, states } => {
                let key = show_bytes(&key);
                judged.gave_up = Some(format!("key {key}, after {states} states"));
            }
        }
        judged
    }
}

impl Onlooker for Judges {
    fn copy(&self) -> Box<dyn Onlooker> {
        Box::new(self.clone())
    }
}

impl Watch for Judges {
    fn look(&mut self, world: &mut World) {
        if self.effort.order {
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

    /// A storm whose trace is judged from an event on.
    fn judged(limit: Limit, from: u64) -> (World, Judges) {
        let mut setup = Setup::storm(1);
        (setup.workload.read_leader, setup.workload.keys) = (5, 1);
        let mut world = World::traced(&setup);
        let effort = Effort {
            order: true,
            refine: true,
            limit,
        };
        let mut judges = Judges::new(&world, &effort);
        judges.look(&mut world);
        while world.events() < 6_000 && world.violation().is_none() && world.step() {
            if world.events() >= from {
                judges.look(&mut world);
            }
        }
        (world, judges)
    }

    fn check(world: &World) -> Option<&'static str> {
        world.violation().map(|violation| violation.check)
    }

    #[test]
    fn nothing_is_found_where_nothing_is_wrong() {
        let (mut world, judges) = judged(Effort::default().limit, 0);
        let judged = judges.verdict(&mut world);
        assert_eq!((world.violation(), judged.gave_up), (None, None));
        assert!(judged.operations > 50 && judged.events > 1_000);
    }

    #[test]
    fn a_read_that_misses_a_write_is_reported() {
        let (mut world, mut judges) = judged(Effort::default().limit, 0);
        judges.recorder.lose_last_read();
        judges.verdict(&mut world);
        assert_eq!(check(&world), Some("Linearizable history"));
        let detail = &world.violation().unwrap().detail;
        assert!(detail.contains("read nothing"), "{detail}");
    }

    /// Whoever missed the election cannot explain what its winner does.
    #[test]
    fn an_event_that_may_not_happen_is_reported() {
        let (world, _) = judged(Effort::default().limit, 3_000);
        assert_eq!(check(&world), Some("Refinement of Figure 2"));
        let detail = &world.violation().unwrap().detail;
        assert!(detail.contains("(P"), "{detail}");
    }

    #[test]
    fn a_search_that_is_cut_off_is_no_verdict() {
        let (states, bytes) = (1, 1 << 20);
        let (mut world, judges) = judged(Limit { states, bytes }, 0);
        let judged = judges.verdict(&mut world);
        assert_eq!(world.violation(), None);
        assert!(judged.gave_up.unwrap().starts_with("key k1, after "));
    }
}
