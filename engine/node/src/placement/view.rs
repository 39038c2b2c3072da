//! A node's view of the cluster: the applied range map, member health, and leader reports. Any of
//! it may be stale.

use super::{MemberState, Placement, PlacementOutput, group_entry};
use raftwerk_core::Time;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{Health, HealthTracker, LeaderReport, NodeState, RangeMap, RangesView};

/// Metadata of a range's latest leader report.
#[derive(Clone, Default)]
pub(super) struct ReportState {
    /// Kept after the report expires, so that a deposed leader's reports stay rejected.
    term: u64,
    expires_at: Time,
    /// The report is from a local replica that still leads.
    is_local: bool,
}

impl Placement {
    /// This node's latest view of the cluster.
    #[must_use]
    pub fn view(&self) -> &RangesView {
        &self.view
    }

    /// Sets the map that the local replica of `main` has applied. Only a newer generation counts.
    pub fn set_map(&mut self, map: &RangeMap) {
        if map.generation <= self.view.map.generation {
            return;
        }
        if !self.is_active() {
            // While placement was inactive, health was sampled too rarely to mean anything.
            self.health.clear();
        }
        if map.self_healing && !self.options.self_healing {
            self.options.self_healing = true;
            // The trackers were created with another `stable_after`.
            self.health.clear();
        }
        if map.migration.is_some() && map.migration != self.view.map.migration {
            // Requests may be waiting for the migration to advance, so run the next round
            // immediately.
            self.next_round = Time(0);
        }
        self.view.map = map.clone();
        self.members_are_current = false;
    }

    /// Sets the leader and the members of `main`, sorted by ID. `generation` is the generation of
    /// the range map that was applied before the members were read. A node that is in that map but
    /// not among the members was therefore really removed.
    pub fn set_members(
        &mut self,
        now: Time,
        generation: u64,
        leader: Option<NodeId>,
        members: &[MemberState],
    ) {
        // These members were read for an older map. Do not let them replace members that were read
        // for the current one.
        if generation < self.view.map.generation && self.members_are_current {
            return;
        }
        let timing = self.options.timing;
        let stable_after = match self.options.self_healing_stable_after {
            Some(span) if self.options.self_healing => span,
            _ => timing.stable_after,
        };
        let new_tracker = HealthTracker::new(stable_after, timing.dead_after);
        let before = std::mem::take(&mut self.health);
        self.view.nodes.clear();
        self.track_stalls(now, members);
        for member in members {
            let MemberState { id, voter, .. } = *member;
            let known = before.iter().find(|(node, _)| *node == id);
            let mut tracker = known.map_or(new_tracker, |(_, tracker)| *tracker);
            tracker.skip_gap(now, self.max_gap());
            let mut health = tracker
                .observe(now, member.is_reachable)
                .max(self.health_by_progress(now, member));
            // Only `Steady` nodes are given new replicas, so a node with a full disk counts as
            // `Alive` at best. `Health` is ordered from best to worst.
            if self.view.map.label(id).full {
                health = health.max(Health::Alive);
            }
            self.health.push((id, tracker));
            self.view.nodes.push(NodeState { id, voter, health });
        }
        self.track_replacements(now, members);
        self.view.leader = leader;
        self.members_are_current = generation == self.view.map.generation;
        self.expire_reports(now);
    }

    /// When the next round is due. Its reports have to be fresh by then.
    pub(crate) fn next_round(&self) -> Time {
        if self.is_active() {
            self.next_round
        } else {
            Time::NEVER
        }
    }

    /// Sets whether this node's disk is too full for client writes.
    pub fn set_disk_full(&mut self, full: bool) {
        self.is_disk_full = full;
    }

    /// Stores a local or remote leader's report. Returns false if a later term is known.
    pub fn on_leader_report(&mut self, now: Time, node: NodeId, report: LeaderReport) -> bool {
        let latest = group_entry(&mut self.last_reports, report.group);
        if report.term < latest.term {
            return false;
        }
        let is_local = node == self.options.id;
        if is_local && report.term > latest.term {
            // Report immediately: other nodes are waiting for a leader to forward requests to.
            self.next_round = now;
        }
        *latest = ReportState {
            term: report.term,
            expires_at: now + self.options.timing.report_lifetime,
            is_local,
        };
        let reports = &mut self.view.reports;
        let at = reports.partition_point(|old| old.group < report.group);
        match reports.get_mut(at) {
            Some(old) if old.group == report.group => *old = report,
            _ => reports.insert(at, report),
        }
        true
    }

    /// Stops resending a range's report, because the local replica no longer leads.
    pub fn stop_reporting(&mut self, group: GroupId) {
        group_entry(&mut self.last_reports, group).is_local = false;
        self.ack_timers.remove(&group);
    }

    /// The reports of the ranges that this node leads.
    pub(super) fn local_reports(&self) -> Vec<LeaderReport> {
        // `last_reports` starts at group 1, because `main` (group 0) sends no reports.
        let is_local =
            |report: &&LeaderReport| self.last_reports[report.group.index() - 1].is_local;
        self.view.reports.iter().filter(is_local).cloned().collect()
    }

    pub(super) fn send_reports(&mut self, now: Time) {
        self.expire_reports(now);
        let local = self.local_reports();
        if !local.is_empty() {
            self.outputs.push(PlacementOutput::Reports(local));
        }
    }

    fn expire_reports(&mut self, now: Time) {
        let is_fresh =
            |report: &LeaderReport| now < self.last_reports[report.group.index() - 1].expires_at;
        self.view.reports.retain(is_fresh);
    }
}
