//! Runs range placement and autoscaling on a [`Node`](crate::Node), and decides which replicas it
//! hosts. The policy itself is in `raftwerk_wire::ranges`.
//!
//! Every node tracks its peers' health, keeps its own label current, and reconfigures the ranges
//! that it leads. The leader of `main` also makes placement decisions. Anything that fails is
//! retried in the next round.
//!
//! `io` has the interface, and `view` the node's knowledge of the cluster. `replicas` creates and
//! destroys local replicas, `jobs` changes the range map, and `migration` coordinates key
//! migrations. `steering` reconfigures ranges, and `leaving` drains a stopping node. `stalls` finds
//! members that acknowledge nothing, and `replacements` those whose address has a new node.
//! `ack_timer` finds preferred leaders that are too slow to elect.

mod ack_timer;
mod io;
mod jobs;
mod leaving;
mod migration;
mod replacements;
mod replicas;
mod stalls;
mod steering;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use io::{JobId, MemberState, PlacementError, PlacementOutput, Task, TaskOutcome};
pub use io::{PlacementConfig, Timing};
pub use replicas::ReplicaStep;

use ack_timer::AckTimer;
use jobs::{Job, JobKind};
use leaving::Leaving;
use raftwerk_core::Time;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{HealthTracker, RangesView};
use raftwerk_wire::record::Replica;
use replicas::ReplicaSlot;
use stalls::Stall;
use std::collections::BTreeMap;
use view::ReportState;

/// The placement state machine of one node, which runs this loop:
///
/// 1. Pass on what has happened: [`set_map`](Self::set_map), [`Self::on_leader_report`],
///    [`Self::on_task_end`], [`request`](Self::request), [`leave`](Self::leave).
/// 2. Call [`advance`](Self::advance), and carry out every output of [`poll`](Self::poll).
/// 3. Wait for more input, or until the [`deadline`](Self::deadline).
///
/// The node also performs each [`next_replica_step`](Self::next_replica_step) in turn.
#[derive(Clone, Default)]
pub(crate) struct Placement {
    options: PlacementConfig,
    view: RangesView,
    /// The members in `view` were read after its map, so a node that only the map lists was really
    /// removed.
    members_are_current: bool,
    health: Vec<(NodeId, HealthTracker)>,
    /// The last progress of each lagging member.
    stalls: BTreeMap<NodeId, Stall>,
    /// Since when each new node has been reachable at the address of an unreachable member, by
    /// (old, new).
    replacing_since: BTreeMap<(NodeId, NodeId), Time>,
    /// A voter lacks the latest membership entry, and it is too early to tell whether it has stalled.
    has_suspect_voter: bool,
    is_disk_full: bool,
    /// The latest leader report of each range, group 1 first.
    last_reports: Vec<ReportState>,
    /// The latest local replica of each range, group 1 first.
    local_replicas: Vec<ReplicaSlot>,
    /// The earliest campaign among them. Every write asks for the deadline, and must not scan the
    /// slots of all ranges that ever existed.
    next_campaign: Option<Time>,
    jobs: Vec<Job>,
    last_job: u64,
    /// The earliest time at which a full disk may cause another leadership transfer of `main`.
    next_transfer: Time,
    /// Since when each group has been led by a replica other than its preferred leader.
    misplaced_since: Vec<(GroupId, Time)>,
    /// How quickly each range that this node leads replicates to its preferred leader.
    ack_timers: BTreeMap<GroupId, AckTimer>,
    leaving: Option<Leaving>,
    next_round: Time,
    outputs: Vec<PlacementOutput>,
}

impl Placement {
    /// A node that has just started, and knows no map yet.
    #[must_use]
    pub fn new(options: PlacementConfig) -> Placement {
        Placement {
            options,
            ..Placement::default()
        }
    }

    /// Restores a replica or its tombstone from the WAL. Call this before the first map.
    pub fn restore(&mut self, group: GroupId, replica: Replica) {
        let local = group_entry(&mut self.local_replicas, group);
        local.id = replica.id;
        local.exists = !replica.destroyed;
    }

    /// When to call [`advance`](Self::advance) next. A cluster without ranges needs no timer.
    #[must_use]
    pub fn deadline(&self) -> Time {
        if self.is_active() {
            self.next_round
                .min(self.next_campaign.unwrap_or(Time::NEVER))
        } else {
            Time::NEVER
        }
    }

    /// Starts the early elections of new ranges and the periodic placement round, if they are due.
    pub fn advance(&mut self, now: Time) {
        self.campaign(now);
        if now < self.next_round || !self.is_active() {
            return;
        }
        self.next_round = now + self.options.timing.round;
        self.send_reports(now);
        self.check_leave_timeouts(now);
        if !self.has_job(|kind| matches!(kind, JobKind::Round)) {
            self.start_job(now, JobKind::Round, Task::RefreshView);
        }
    }

    /// The next output for the node.
    pub fn poll(&mut self) -> Option<PlacementOutput> {
        (!self.outputs.is_empty()).then(|| self.outputs.remove(0))
    }

    /// Whether placement rounds are needed: the cluster has a range map, or this node is leaving,
    /// or one of its options has to be recorded in a map.
    fn is_active(&self) -> bool {
        let options = &self.options;
        !self.view.map.is_unused()
            || options.min_nodes.is_some()
            || !options.zone.is_empty()
            || options.preemptible
            || options.self_healing
            || !options.ranges.is_empty()
            || self.leaving.is_some()
    }
}

/// A range's slot in a list that starts at group 1, which grows as needed.
fn group_entry<T: Default>(all: &mut Vec<T>, group: GroupId) -> &mut T {
    while all.len() < group.index() {
        all.push(T::default());
    }
    &mut all[group.index() - 1]
}
