//! [Validates](crate::trace_validation) each group's trace against Figure 2 of the paper.
//!
//! The paper's nodes start with the same members and keep their disks. That excludes recovered ranges.

use crate::runner::{CheckError, Context, Plugin};
use crate::trace_validation::Machine;
use raftwerk_core::trace::Kind;
use raftwerk_sim::GroupMut;
use raftwerk_wire::ids::GroupId;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

#[derive(Default)]
pub struct Trace(Rc<RefCell<Validator>>);

impl Plugin for Trace {
    fn install(&mut self, cx: &mut Context) {
        let validator = self.0.clone();
        validator.replace(Validator {
            has_wal: cx.has_plugin("wal"),
            ..Validator::default()
        });
        cx.observe(move |group| validator.borrow_mut().observe(group));
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let events: usize = self.0.borrow().groups.values().map(Machine::accepted).sum();
        cx.count("trace.events", events as u64);
        cx.count("trace.seeds", (events > 0).into());
        Ok(())
    }
}

/// Feeds each Raft group's trace events to its own reference machine, a model of Figure 2 of the
/// paper that rejects any event that the paper does not allow.
#[derive(Clone, Default)]
pub struct Validator {
    groups: BTreeMap<GroupId, Machine>,
    /// The ID of the newest trace event that has been seen.
    last_event: u64,
    has_wal: bool,
}

impl Validator {
    /// Validates the group's new events. The world must be traced.
    pub fn observe(&mut self, group: &mut GroupMut) {
        let Some(newest) = group.world.last_step_events().last() else {
            return;
        };
        let last_seen = std::mem::replace(&mut self.last_event, newest.id);
        // A group that a recovery has replaced is not validated.
        let (number, recoveries) = group.as_view().incarnation();
        if recoveries > 0 || group.violation().is_some() {
            return;
        }
        let setup = group.setup();
        // As in the paper, logs may start empty. Otherwise entry 1 holds the initial membership.
        let start = match setup.paper_log {
            true => Machine::with_empty_logs,
            false => Machine::new,
        };
        let sessions = usize::from(setup.initial_sessions) * setup.clients as usize;
        let new = || {
            start(&setup.initial_members())
                .with_initial_commands(sessions)
                .with_quiet_period(setup.quiet_period())
        };
        let machine = self.groups.entry(number).or_insert_with(new);
        let mut events = group
            .world
            .last_step_events()
            .iter()
            .filter(|traced| traced.id > last_seen);
        let result = events.try_for_each(|traced| {
            let mut event = traced.event.clone();
            // With lease reads, a node must not vote for a while after it hears from its leader.
            // The node measures that period with its own drifting clock, so convert the event's
            // time.
            event.at = group.local_time(event.node.0, event.at);
            machine.accept(&event).map(|()| {
                // A node that starts from the real WAL restores its commit index without a trace
                // event, so tell the reference machine about it.
                if self.has_wal
                    && matches!(event.kind, Kind::Booted { .. })
                    && let Some(raft) = group.as_view().raft(event.node.0)
                {
                    machine.started_from_wal(event.node, raft.view().commit());
                }
            })
        });
        if let Err(rejection) = result {
            group.report_refinement(rejection.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::{Setup, World};

    #[test]
    fn a_trace_without_its_first_election_is_rejected() {
        let mut world = World::traced(&Setup::random(1));
        let mut validator = Validator::default();
        // The validator sees the nodes start, and then misses the first 3,000 events.
        validator.observe(&mut world.main_mut());
        while world.main().events() < 3_000 && world.step() {}
        world.observe(move |group| validator.observe(group));
        while world.main().events() < 6_000 && world.step() {}
        let violation = world.main().violation().unwrap();
        assert_eq!(violation.check, "Refinement of Figure 2");
        // The message cites a section of the paper, such as "(P5.2)".
        assert!(violation.detail.contains("(P"), "{violation:?}");
    }
}
