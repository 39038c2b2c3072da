//! Reconfigures the ranges that this node leads. Each step waits for a map confirmation, because
//! acting on a stale map could undo a replica move.

use super::jobs::JobKind;
use super::{Placement, PlacementOutput, Task};
use raftwerk_core::Time;

impl Placement {
    /// Collects the next step of each range that this node leads. Returning leadership to the
    /// preferred replica is delayed by `return_after`, and for as long as its election would be slow.
    pub(super) fn reconfigure_ranges(&mut self, now: Time) {
        if self.has_job(|kind| matches!(kind, JobKind::Reconfigure(..))) {
            return;
        }
        let was_misplaced_since = std::mem::take(&mut self.misplaced_since);
        let mut steps = Vec::new();
        for report in self.local_reports() {
            let group = report.group;
            let replica = report.replica;
            let Some(step) = self.view.next_step(&report) else {
                continue;
            };
            let range = self.view.map.group(group);
            // `moving` is 0 if no replica of the range is being moved. The step then only returns
            // leadership to the preferred replica, which waits for `return_after`.
            if range.is_some_and(|range| range.moving == 0) {
                let is_optional = !self.view.map.label(self.options.id).full;
                if is_optional && self.is_return_slow(now, group) {
                    continue;
                }
                let known = was_misplaced_since
                    .iter()
                    .find(|(other, _)| *other == group);
                let since = known.map_or(now, |(_, since)| *since);
                if now.since(since) < self.options.timing.return_after {
                    self.misplaced_since.push((group, since));
                    continue;
                }
            }
            steps.push(PlacementOutput::Reconfigure {
                group,
                replica,
                step,
            });
        }
        if !steps.is_empty() {
            let kind = JobKind::Reconfigure(self.view.map.generation, steps);
            self.start_job(now, kind, Task::ReadBarrier);
        }
    }
}
