//! What only the replica of a range does.

use super::Replica;
use raftwerk_core::Time;
use raftwerk_wire::ranges::LeaderReport;

impl<C> Replica<C> {
    /// The report of a range that this replica leads, if it is due: as soon as it leads, and then from
    /// time to time. `generation` returns that of the node's map.
    pub fn report(&mut self, now: Time, generation: impl FnOnce() -> u64) -> Option<LeaderReport> {
        if self.options.group == 0 || now < self.report_due {
            return None;
        }
        self.report_due = now + self.options.report_interval;
        LeaderReport::of(self.options.group, generation(), &self.raft, &self.store)
    }

    /// When the leader of a range sends its next heartbeat: early enough to fall on a beat that all groups
    /// of the node share. So the node wakes once, and writes once to each connection.
    pub(super) fn shared_beat(&self) -> Time {
        let view = self.raft.view();
        match view.heartbeat() {
            Some(timer) if self.options.group != 0 => {
                Time(timer.due.0 - timer.due.0 % view.config().timing.heartbeat.0)
            }
            _ => Time::NEVER,
        }
    }
}
