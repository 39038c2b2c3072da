//! What the cluster has just done to recover from having two leaders.

use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::TimelineMarker;
use raftwerk_wire::view::EventView;

/// The logs alone do not show which node stepped down or lost entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Repair {
    /// The leader that stepped down.
    pub deposed: Option<u64>,
    /// The nodes that deleted conflicting entries.
    pub truncated: Vec<u64>,
}

impl Repair {
    /// Reads the events since the last fault, request or election. Both lists are ordered oldest first.
    #[must_use]
    pub fn of(events: &[EventView], faults: &[TimelineMarker]) -> Repair {
        let since = faults.last().map_or(0, |fault| fault.time);
        let mut repair = Repair::default();
        let events = events.iter().rev().map(|view| &view.event);
        for event in events.take_while(|event| event.at.0 >= since) {
            match event.kind {
                // Stop at the last client request or election, because a step-down or truncation
                // before it is no longer news.
                Kind::AppendedCommand { .. }
                | Kind::ReadConfirmed { .. }
                | Kind::BecameLeader { .. } => break,
                Kind::BecameFollower {
                    was: Role::Leader, ..
                } => repair.deposed = Some(event.node.0),
                // The node truncated its log.
                Kind::CutLog { .. } => repair.truncated.push(event.node.0),
                _ => {}
            }
        }
        repair.truncated.sort_unstable();
        repair.truncated.dedup();
        repair
    }
}
