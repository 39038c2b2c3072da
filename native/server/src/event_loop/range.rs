//! What only the event loop of a range does.

use super::EventLoop;
use crate::limits::RANGE_REPORTS;
use raftwerk_core::{Span, Time};
use raftwerk_wire::ranges::LeaderReport;

impl EventLoop {
    /// Whether this is the group of the whole cluster, whose members are nodes.
    pub(super) fn is_main(&self) -> bool {
        self.group == 0
    }

    /// When the leader of a range sends its next heartbeat: early enough to fall on a beat that all groups
    /// of the node share. So the node wakes once, and writes once to each connection.
    pub(super) fn shared_beat(&self) -> Time {
        let view = self.replica.raft().view();
        match view.heartbeat() {
            Some(timer) if !self.is_main() => {
                Time(timer.due.0 - timer.due.0 % view.config().timing.heartbeat.0)
            }
            _ => Time::NEVER,
        }
    }

    /// At a leader: renews its report from time to time.
    pub(super) fn report_lead(&mut self, now: Time) {
        if now < self.report_due {
            return;
        }
        self.report_due = now + Span(RANGE_REPORTS.as_micros() as u64 / 2);
        let generation = self.settings.get().ranges.generation;
        let (raft, store) = (self.replica.raft(), self.replica.store());
        if let Some(report) = LeaderReport::of(self.group, generation, raft, store) {
            self.peers.note_report(self.status.node, report);
        }
    }
}
