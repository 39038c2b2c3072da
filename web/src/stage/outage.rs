//! The sentence that confirms a crash, restart, partition or heal on the stage.

use crate::text::t;
use raftwerk_wire::view::{ClusterView, NodeCondition};

/// The faults in effect.
#[derive(PartialEq)]
pub struct Outage {
    crashed: Vec<u64>,
    has_cuts: bool,
    is_partitioned: bool,
}

impl Outage {
    pub fn of(view: &ClusterView) -> Outage {
        let crashed = view
            .nodes
            .iter()
            .filter(|card| card.condition == NodeCondition::Crashed);
        let has_cuts = !view.cuts.is_empty();
        Outage {
            crashed: crashed.map(|card| card.id).collect(),
            has_cuts,
            is_partitioned: has_cuts && view.groups.len() > 1,
        }
    }

    /// For example "Network healed. S4 is down."
    pub fn describe(&self, before: &Outage) -> String {
        let network = if self.is_partitioned {
            t!("stage.partitioned")
        } else if self.has_cuts {
            t!("stage.has_cuts")
        } else if before.has_cuts {
            t!("stage.healed")
        } else {
            ""
        };
        let nodes = match (&self.crashed[..], &before.crashed[..]) {
            ([], [node]) => t!("stage.restarted", node),
            ([], _) => String::new(),
            ([node], _) => t!("stage.one_down", node),
            (all, _) => t!("stage.many_down", count = all.len()),
        };
        format!("{network} {nodes}").trim().to_string()
    }
}
