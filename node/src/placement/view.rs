//! What a node knows about the cluster: the map that it has applied, which members answer, and what
//! the leaders of ranges report. Any of it may be old.

use super::{MemberState, Output, Placement, of_group};
use raftwerk_core::Time;
use raftwerk_wire::ranges::{Health, HealthTracker, LeaderReport, NodeState, RangeMap, RangesView};

/// The last report of a range.
#[derive(Clone, Default)]
pub(super) struct Heard {
    /// It outlasts the report, so that a deposed leader is not believed again.
    term: u64,
    until: Time,
    /// It came from a replica on this node that still leads.
    is_own: bool,
}

impl Placement {
    /// The cluster as this node saw it last.
    #[must_use]
    pub fn view(&self) -> &RangesView {
        &self.view
    }

    /// The replica of `main` on this node has applied this map. An older one is ignored.
    pub fn set_map(&mut self, map: &RangeMap) {
        if map.generation <= self.view.map.generation {
            return;
        }
        if !self.has_rounds() {
            // Looks from time to time say nothing about the time between them.
            self.health.clear();
        }
        if map.hand_over.is_some() && map.hand_over != self.view.map.hand_over {
            // Requests may be waiting for its next step.
            self.next_round = Time(0);
        }
        self.view.map = map.clone();
        self.knows_members = false;
    }

    /// The leader and the members of `main`, in the order of their ids. They must have been read after
    /// the map of this `generation`: then a node in the map that is not a member was really removed.
    pub fn set_members(
        &mut self,
        now: Time,
        generation: u64,
        leader: Option<u64>,
        members: &[MemberState],
    ) {
        if generation < self.view.map.generation && self.knows_members {
            return;
        }
        let timing = self.options.timing;
        let unseen = HealthTracker::new(timing.stable_after, timing.dead_after);
        let before = std::mem::take(&mut self.health);
        self.view.nodes.clear();
        for &MemberState { id, voter, answers } in members {
            let known = before.iter().find(|(node, _)| *node == id);
            let mut tracker = known.map_or(unseen, |(_, tracker)| *tracker);
            let mut health = tracker.look(now, answers);
            if self.view.map.label(id).full {
                health = health.max(Health::Alive);
            }
            self.health.push((id, tracker));
            self.view.nodes.push(NodeState { id, voter, health });
        }
        self.view.leader = leader;
        self.knows_members = generation == self.view.map.generation;
        self.expire_reports(now);
    }

    /// When the next round is due. Its reports have to be fresh by then.
    pub(crate) fn next_round(&self) -> Time {
        if self.has_rounds() {
            self.next_round
        } else {
            Time::NEVER
        }
    }

    /// Whether the disk of this node refuses writes of clients.
    pub fn set_disk_full(&mut self, full: bool) {
        self.is_disk_full = full;
    }

    /// The report of a leader on this node or another. Returns false if a later term is known.
    pub fn hear(&mut self, now: Time, node: u64, report: LeaderReport) -> bool {
        let heard = of_group(&mut self.heard, report.group);
        if report.term < heard.term {
            return false;
        }
        let is_own = node == self.options.id;
        if is_own && report.term > heard.term {
            // The other nodes wait for a leader to send their requests to.
            self.next_round = now;
        }
        *heard = Heard {
            term: report.term,
            until: now + self.options.timing.report_lifetime,
            is_own,
        };
        let reports = &mut self.view.reports;
        let at = reports.partition_point(|old| old.group < report.group);
        match reports.get_mut(at) {
            Some(old) if old.group == report.group => *old = report,
            _ => reports.insert(at, report),
        }
        true
    }

    /// The replica of a range on this node does not lead, so its last report is not sent again.
    pub fn stop_reporting(&mut self, group: u32) {
        of_group(&mut self.heard, group).is_own = false;
    }

    /// The reports of the ranges that this node leads.
    pub(super) fn own_reports(&self) -> Vec<LeaderReport> {
        let is_own = |report: &&LeaderReport| self.heard[report.group as usize - 1].is_own;
        self.view.reports.iter().filter(is_own).cloned().collect()
    }

    pub(super) fn send_reports(&mut self, now: Time) {
        self.expire_reports(now);
        let own = self.own_reports();
        if !own.is_empty() {
            self.outputs.push(Output::Reports(own));
        }
    }

    fn expire_reports(&mut self, now: Time) {
        let counts = |report: &LeaderReport| now < self.heard[report.group as usize - 1].until;
        self.view.reports.retain(counts);
    }
}
