//! Reconfigures the ranges that this node leads. Each step waits for a map confirmation, because
//! acting on a stale map could undo a replica move.

use super::jobs::Purpose;
use super::{Output, Placement, Task};
use raftwerk_core::Time;

impl Placement {
    /// Collects the next step of each range that this node leads. Returning leadership to the
    /// preferred replica is delayed by `return_after`.
    pub(super) fn steer(&mut self, now: Time) {
        if self.has_job(|purpose| matches!(purpose, Purpose::Steer(..))) {
            return;
        }
        let before = std::mem::take(&mut self.returning);
        let mut steps = Vec::new();
        for report in self.own_reports() {
            let group = report.group;
            let replica = report.replica;
            let Some(step) = self.view.next_step(&report) else {
                continue;
            };
            let range = self.view.map.group(group);
            if range.is_some_and(|range| range.moving == 0) {
                let known = before.iter().find(|(other, _)| *other == group);
                let since = known.map_or(now, |(_, since)| *since);
                if now.since(since) < self.options.timing.return_after {
                    self.returning.push((group, since));
                    continue;
                }
            }
            steps.push(Output::Steer {
                group,
                replica,
                step,
            });
        }
        if !steps.is_empty() {
            let purpose = Purpose::Steer(self.view.map.generation, steps);
            self.begin(now, purpose, Task::Confirm);
        }
    }
}
