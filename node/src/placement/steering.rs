//! Gives the ranges that this node leads their next steps. A step waits until the map is confirmed:
//! by an old map, it would undo a move.

use super::jobs::Purpose;
use super::{Output, Placement, Task};
use raftwerk_core::Time;

impl Placement {
    pub(super) fn steer(&mut self, now: Time) {
        if self.has_job(|purpose| matches!(purpose, Purpose::Steer(..))) {
            return;
        }
        let (before, mut steps) = (std::mem::take(&mut self.returning), Vec::new());
        for report in self.own_reports() {
            let (group, replica) = (report.group, report.replica);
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
