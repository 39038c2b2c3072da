//! One node: its replicas, the requests in progress, cluster admission and range placement.
//!
//! `input` and `io` define its interface. `driving` runs a replica, and `groups` tracks the local
//! replicas and each group's leader. `calls` routes and retries requests, and `rerouting` holds
//! those that wait for a newer range map. `locks` has the lock waiters, and `leases` the shared
//! leases. `admitting` decides whether the node participates, and `members` checks membership
//! changes. `tasks` performs I/O for placement, and `confirmation` keeps the range map confirmed.
//! `range_batch` batches the writes of all ranges together.

mod admitting;
mod calls;
mod confirmation;
mod driving;
mod groups;
mod input;
mod io;
mod leases;
mod locks;
mod members;
mod range_batch;
mod rerouting;
mod tasks;
#[cfg(test)]
mod tests;
mod throttle;

pub use calls::best_replica_node;
pub use driving::{ReplicaOutput, ReplicaWork};
pub use groups::{Recipient, Work};
pub use input::Input;
pub use io::{
    Attempt, AttemptError, AttemptId, AttemptResult, Call, Caller, ChangeError, Environment,
    LocalReplicaPolicy, LockStep, MigrationProgress, NodeConfig, Output,
};
pub use raftwerk_wire::ranges::MAIN_GROUP as MAIN;
pub use rerouting::Rerouting;

use crate::admission::{Admission, PeerSet};
use crate::placement::{self, MemberState, Placement, PlacementError};
use crate::settings::Settings;
use calls::Calls;
use confirmation::Confirmation;
use groups::Group;
use locks::Locks;
use members::PendingMemberChange;
use raftwerk_core::Time;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::ranges::RangesView;
use range_batch::RangeBatch;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use tasks::Tasks;

/// A server's state machine. `C` is whatever the driver needs to deliver a reply to a caller.
///
/// The driver starts the replica of `main` with [`Input::Start`] and then repeats these steps. In
/// between, it sleeps until new input, the node's [`deadline`](Self::deadline) or a replica's.
///
/// 1. [`handle`](Self::handle) each input, and [`complete`](Self::complete) forwarded attempts.
/// 2. [`advance`](Self::advance), and carry out each output of [`poll`](Self::poll).
/// 3. [`step`](Self::step) each replica that has work, and carry out each output of
///    [`poll_replica`](Self::poll_replica). Then go back to 2.
///
/// `node[group]` is a read-only view of a replica.
#[derive(Clone)]
pub struct Node<C> {
    id: NodeId,
    /// Indexed by group number, `main` first.
    groups: Vec<Group>,
    calls: Calls<C>,
    range_batch: RangeBatch,
    /// Requests that wait to be routed again, for example until a key migration ends.
    awaiting_reroute: rerouting::Paused<C>,
    locks: Locks<C>,
    placement: Placement,
    tasks: Tasks<C>,
    member_changes: Vec<PendingMemberChange<C>>,
    /// The periodic check that this node's range map is still current.
    confirmation: Confirmation,
    /// Whether this node may take part in Raft, and which peers it accepts.
    admission: Admission,
    /// The core of `main` has been stopped because this node lost its data.
    has_stopped_main: bool,
    peer_set: PeerSet,
    /// The revision of the settings whose range map was last passed to `placement`.
    settings_revision: u64,
    replica_steps: ReplicaSteps,
    /// There is work for [`advance`](Self::advance).
    has_work: bool,
    view_has_changed: bool,
    /// Callers of [`Input::RefreshView`].
    view_waiters: Vec<C>,
    outputs: VecDeque<Output<C>>,
}

impl<C: fmt::Debug> fmt::Debug for Node<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.groups.iter().map(|group| &group.replica))
            .finish()
    }
}

/// The progress in creating, starting and destroying local replicas to match the range map.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReplicaSteps {
    Done,
    Due,
    /// The driver is performing a step.
    Running,
}

impl<C: Caller> Node<C> {
    /// A node that has just started, and runs no replica yet.
    #[must_use]
    pub fn new(options: NodeConfig) -> Node<C> {
        Node {
            id: options.placement.id,
            groups: vec![Group::default()],
            calls: Calls::default(),
            range_batch: RangeBatch::new(),
            awaiting_reroute: VecDeque::new(),
            locks: Locks::default(),
            tasks: Tasks::new(&options),
            member_changes: Vec::new(),
            confirmation: Confirmation::new(options.confirmation_ttl),
            peer_set: PeerSet::new(options.admission.is_removed()),
            admission: options.admission,
            has_stopped_main: false,
            settings_revision: 0,
            replica_steps: ReplicaSteps::Done,
            has_work: false,
            view_has_changed: false,
            view_waiters: Vec::new(),
            outputs: VecDeque::new(),
            placement: Placement::new(options.placement),
        }
    }

    /// Handles the completion of the last [`Output::Replica`].
    fn replica_step_done(&mut self) {
        self.replica_steps = ReplicaSteps::Due;
        self.has_work = true;
        self.propagate_confirmation();
    }

    /// Performs all work that is due. Also call it after running a replica.
    pub fn advance(&mut self, now: Time, env: &impl Environment) {
        self.follow_map();
        self.update_peers(now);
        self.publish_outdated();
        if !self.view_waiters.is_empty() {
            self.refresh_view(now, env);
        }
        // Each step may create work for earlier ones.
        while self.deadline() <= now {
            self.has_work = false;
            self.next_replica_step(now);
            self.announce_leaders(now);
            self.advance_locks(now);
            self.advance_calls(now, env);
            self.resume_paused(now);
            self.advance_member_changes(now, env);
            self.confirm_map(now);
            self.advance_placement(now, env);
            // `now` is fixed in this loop, so a timer that is due again at once would keep it
            // running forever. Repeat only if a step has created new work.
            if !self.has_work {
                break;
            }
        }
        self.advance_range_batch(now);
        if std::mem::take(&mut self.view_has_changed) {
            self.outputs.push_back(Output::ViewChanged);
        }
        self.outputs
            .extend(self.view_waiters.drain(..).map(Output::Done));
    }

    /// The next output for the driver.
    pub fn poll(&mut self) -> Option<Output<C>> {
        self.outputs.pop_front()
    }

    /// When to call [`advance`](Self::advance) next. An idle cluster without ranges needs no timer.
    #[must_use]
    pub fn deadline(&self) -> Time {
        if self.has_work {
            return Time(0);
        }
        let member_checks = self.member_changes.iter().map(PendingMemberChange::due);
        let due = self.calls.deadline().min(self.placement.deadline());
        let reroute = self
            .awaiting_reroute
            .front()
            .map_or(Time::NEVER, |(due, _)| *due);
        let due = due.min(reroute).min(self.locks_deadline());
        let due = due.min(self.range_batch.batcher.deadline());
        member_checks.fold(due.min(self.confirmation.due()), Time::min)
    }

    /// This node's latest view of the cluster.
    #[must_use]
    pub fn view(&self) -> &RangesView {
        self.placement.view()
    }

    /// Refreshes the [`view`](Self::view). Returns false if this node knows no members yet.
    fn refresh_view(&mut self, now: Time, env: &impl Environment) -> bool {
        self.follow_map();
        self.report_own_ranges(now);
        let main = self[MAIN].raft().view();
        let Some(membership) = main.membership() else {
            return false;
        };
        let peers = main.peers();
        let is_writing_for_peers = main.needs_snapshot() && self[MAIN].is_writing_snapshot();
        let state = |member: ReplicaId| MemberState {
            id: NodeId::of_main_replica(member),
            voter: membership.members.voters.contains(&member),
            is_reachable: member == self.id.main_replica()
                || env.is_reachable(NodeId::of_main_replica(member)),
            lags_at: peers
                .iter()
                .find(|peer| peer.id == member && peer.matched < main.commit())
                .map(|peer| peer.matched),
            awaits_snapshot: is_writing_for_peers
                && peers
                    .iter()
                    .any(|peer| peer.id == member && peer.matched < main.base().index),
            replacement: Some(NodeId::of_main_replica(member))
                .filter(|node| *node != self.id && !env.is_reachable(*node))
                .and_then(|node| env.replacement_of(node)),
            transfer_position: env.transfer_position(NodeId::of_main_replica(member)),
            lacks_membership: peers
                .iter()
                .any(|peer| peer.id == member && peer.matched < membership.index()),
        };
        let members: Vec<MemberState> = membership.members.all().into_iter().map(state).collect();
        let leader = main.leader().map(|id| id.0);
        let generation = self.view().map.generation;
        self.placement
            .set_members(now, generation, leader.map(NodeId), &members);
        self.placement.set_disk_full(env.is_disk_full());
        self.view_has_changed = true;
        true
    }

    /// The member of `main` whose role this leader is changing by itself. An [`Output::Info`] will
    /// report that change, with its reason.
    #[must_use]
    pub fn member_being_changed(&self) -> Option<NodeId> {
        self.placement.member_being_changed()
    }

    /// Whether this node has no range map or membership change in progress.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.placement.is_idle() && self.member_changes.is_empty()
    }

    /// The settings that the local replica of `main` has applied.
    fn settings(&self) -> Arc<Settings> {
        self[MAIN].settings().cloned().unwrap_or_default()
    }

    /// Passes a newly applied range map to placement, and wakes the requests that wait for one.
    fn follow_map(&mut self) {
        let revision = self[MAIN]
            .settings()
            .map_or(0, |settings| settings.revision);
        if std::mem::replace(&mut self.settings_revision, revision) == revision {
            return;
        }
        let settings = self.settings();
        self.placement.set_map(&settings.ranges);
        // Requests that wait for a newer map become due immediately.
        self.awaiting_reroute
            .iter_mut()
            .for_each(|(due, _)| *due = Time(0));
        // Once the cluster has a range map, this node keeps checking that its copy is current.
        if !settings.ranges.is_unused() {
            self.confirmation.begin();
        }
        if self.replica_steps == ReplicaSteps::Done {
            self.replica_steps = ReplicaSteps::Due;
        }
        self.has_work = true;
        self.view_has_changed = true;
    }

    /// Asks the driver to create, start or destroy the next local replica, if the map requires it.
    fn next_replica_step(&mut self, now: Time) {
        if self.replica_steps != ReplicaSteps::Due {
            return;
        }
        self.replica_steps = match self.placement.next_replica_step(now) {
            Some((range, step)) => {
                self.outputs.push_back(Output::Replica(range.into(), step));
                ReplicaSteps::Running
            }
            None => ReplicaSteps::Done,
        };
    }

    /// Runs placement, and performs its outputs or passes them to the driver.
    fn advance_placement(&mut self, now: Time, env: &impl Environment) {
        if now >= self.placement.next_round() {
            self.report_own_ranges(now);
            self.view_has_changed = true;
        }
        self.placement.advance(now);
        while let Some(output) = self.placement.poll() {
            let output = match output {
                placement::PlacementOutput::Task(job, task) => {
                    self.begin_task(now, job, task, env);
                    continue;
                }
                placement::PlacementOutput::Reconfigure {
                    group,
                    replica,
                    step,
                } => {
                    self.apply_placement_step(group, replica, step);
                    continue;
                }
                placement::PlacementOutput::Campaign(group) => {
                    self.campaign(group);
                    continue;
                }
                placement::PlacementOutput::Reply(job, outcome) => {
                    self.notify_operator(job, outcome);
                    continue;
                }
                placement::PlacementOutput::CannotLeave(job, reason) => {
                    self.notify_operator(job, Err(PlacementError::Impossible(reason.to_string())));
                    Output::Warning(format!("stopping without leaving the cluster: {reason}"))
                }
                placement::PlacementOutput::Reports(reports) => Output::Reports(reports),
                placement::PlacementOutput::Info(message) => Output::Info(message),
                placement::PlacementOutput::RangeNotAdded(reason) => {
                    Output::Warning(format!("--ranges: {reason}. Nothing was changed"))
                }
            };
            self.outputs.push_back(output);
        }
    }
}
