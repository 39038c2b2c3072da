//! Cuts a recording down to the part that a replay needs.

use super::{RecordingItem, is_heartbeat};
use crate::observe::{ReportKind, SupervisorEvent};
use std::collections::BTreeSet;

/// A range of ages, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// The age of its start.
    pub max_age: u64,
    /// The age of its end.
    pub min_age: u64,
}

impl Window {
    /// Drops the items of a recording that a replay of this time window does not need. `items` must
    /// be ordered oldest first.
    pub fn apply(self, items: &mut Vec<RecordingItem>) {
        // Drop the items that are newer than the window, except for each node's first state sample
        // (`View`), which shows the log entries that were appended during the window.
        let mut has_later_state = BTreeSet::new();
        items.retain(|item| match &item.item {
            _ if item.age >= self.min_age => true,
            SupervisorEvent::Node(report) => {
                matches!(report.kind, ReportKind::View(_)) && has_later_state.insert(report.node)
            }
            _ => false,
        });

        // Of the items that are older than the window, keep what describes the cluster at its
        // start: each node's last state sample, the events after that sample, its last set of cut
        // links, and the last list of processes. The items are visited newest first.
        // `insert` returns true only for a node's first, and thus newest, item of each kind.
        let mut nodes_with_state = BTreeSet::new();
        let mut nodes_with_cuts = BTreeSet::new();
        let mut has_processes = false;
        items.reverse();
        items.retain(|item| match &item.item {
            _ if item.age <= self.max_age => true,
            SupervisorEvent::Node(report) => match &report.kind {
                ReportKind::View(_) => nodes_with_state.insert(report.node),
                ReportKind::Cuts { .. } => nodes_with_cuts.insert(report.node),
                ReportKind::Event(view) => {
                    let is_newer_than_last_state = !nodes_with_state.contains(&report.node);
                    is_newer_than_last_state && !is_heartbeat(&view.event.kind)
                }
                _ => false,
            },
            SupervisorEvent::Processes { .. } => {
                let is_newest = !has_processes;
                has_processes = true;
                is_newest
            }
            _ => false,
        });
        items.reverse();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::Report;

    #[test]
    fn a_window_keeps_the_states_on_both_sides() {
        // Every tenth item is a state sample.
        let item = |age: u64| {
            let kind = match age % 10 {
                0 => ReportKind::View(Box::default()),
                _ => ReportKind::Received {
                    serial: age,
                    from: 2,
                    boot: 1,
                },
            };
            let report = Report {
                node: 1,
                boot: 1,
                number: 0,
                clock: 0,
                kind,
            };
            let item = SupervisorEvent::Node(Box::new(report));
            RecordingItem { age, item }
        };
        let mut items = Vec::from_iter((0..100).rev().map(item));
        let window = Window {
            max_age: 45,
            min_age: 43,
        };
        window.apply(&mut items);
        let ages = Vec::from_iter(items.iter().map(|item| item.age));
        // Ages 45 to 43 are in the window, and 50 and 40 are the state samples around it.
        assert_eq!(ages, [50, 45, 44, 43, 40]);
    }
}
