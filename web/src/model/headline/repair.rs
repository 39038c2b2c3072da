//! What the cluster has just done to recover from having two leaders.

use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::TimelineMarker;
use raftwerk_wire::view::EventView;

/// The logs alone do not show which node stepped down or lost entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Repair {
    /// The leader that stepped down.
    pub deposed: Option<u64>,
    /// The events in which nodes deleted conflicting entries.
    pub truncations: Vec<EventView>,
}

impl Repair {
    /// Reads the events since the last fault, request or election. Both lists are ordered oldest first.
    #[must_use]
    pub fn of(events: &[EventView], faults: &[TimelineMarker]) -> Repair {
        let since = faults.last().map_or(0, |fault| fault.position);
        let mut repair = Repair::default();
        for view in events.iter().rev().take_while(|view| view.step >= since) {
            match view.event.kind {
                // Stop at the last client request or election, because a step-down or truncation
                // before it is no longer news.
                Kind::AppendedCommand { .. }
                | Kind::ReadConfirmed { .. }
                | Kind::BecameLeader { .. } => break,
                Kind::BecameFollower {
                    was: Role::Leader, ..
                } => repair.deposed = Some(view.event.node.0),
                Kind::CutLog { .. } => repair.truncations.push(view.clone()),
                _ => {}
            }
        }
        repair
    }
}
