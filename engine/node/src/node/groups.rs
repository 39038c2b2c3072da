//! Per-group state on a node: the local replica and the known leader.

use super::driving::Phase;
use super::{AttemptId, Caller, Environment, MAIN, Node, Output};
use crate::forward::Leadership;
use crate::replica::Replica;
use crate::request::{AdminRequest, ReplicaRequest};
use raftwerk_core::{Term, Time};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{LeaderReport, ReconfigureStep};
use std::collections::VecDeque;
use std::ops::Index;

/// Where a replica's reply goes.
#[derive(Clone, Debug)]
pub enum Recipient {
    /// The call that made this attempt.
    Attempt(AttemptId),
    /// The membership change with this number.
    Change(u64),
    /// Nobody: the next leader report shows the outcome.
    Discard,
}

/// Queued work for a replica.
#[derive(Clone, Copy, Debug)]
pub enum Work<'a> {
    /// The preferred leader of a new range campaigns before the others time out.
    Campaign,
    /// The request of a call, or of the node itself.
    Request(&'a ReplicaRequest),
}

/// What a node keeps for one Raft group, whether or not it runs a replica of that group.
#[derive(Clone)]
pub(super) struct Group {
    pub replica: Option<Box<Replica<Recipient>>>,
    /// The requests that wait for the replica's next run, each with the recipient of its reply.
    pub requests: VecDeque<(ReplicaRequest, Recipient)>,
    /// The replica is the preferred leader of a new range, and should start an election.
    pub should_campaign: bool,
    pub phase: Phase,
    pub leadership: Leadership,
    /// `leadership` has yet to be announced to calls and the driver.
    has_new_leader: bool,
    /// The earliest time at which this group may ask `main` to expire shared leases again. It is
    /// `Time::NEVER` while such a request is in progress.
    pub next_expiry: Time,
}

impl Default for Group {
    fn default() -> Group {
        Group {
            replica: None,
            requests: VecDeque::new(),
            should_campaign: false,
            phase: Phase::Idle,
            leadership: Leadership::default(),
            has_new_leader: false,
            next_expiry: Time(0),
        }
    }
}

/// Returns a group's local replica. Panics if it is not running.
impl<C> Index<GroupId> for Node<C> {
    type Output = Replica<Recipient>;

    fn index(&self, group: GroupId) -> &Self::Output {
        let replica = self.groups[group.index()].replica.as_ref();
        replica.expect("the replica is running")
    }
}

impl<C: Caller> Node<C> {
    /// A group's local replica, if it is running.
    pub(super) fn running(&self, group: GroupId) -> Option<&Replica<Recipient>> {
        self.groups.get(group.index())?.replica.as_deref()
    }

    pub(super) fn replica_mut(&mut self, group: GroupId) -> &mut Replica<Recipient> {
        let replica = self.groups[group.index()].replica.as_mut();
        replica.expect("the replica is running")
    }

    /// Stops a range's replica and returns it, because dropping a large store is slow.
    pub(super) fn stop(&mut self, group: GroupId) -> Option<Box<Replica<Recipient>>> {
        let batched = self.range_batch.take_writes_of(group);
        let state = self.group(group);
        let replica = state.replica.take();
        let mut requests = std::mem::take(&mut state.requests);
        requests.extend(batched);
        state.should_campaign = false;
        state.phase = Phase::Idle;
        for (_, recipient) in requests {
            if let Recipient::Attempt(attempt) = recipient {
                self.fail_unstarted(attempt);
            }
        }
        self.fail_local_attempts(group);
        self.wake_lock_calls(group);
        replica
    }

    /// The work that the next [`ReplicaWork::Queued`](super::ReplicaWork::Queued) step would give
    /// to a replica. A driver uses this to record its inputs.
    #[must_use]
    pub fn next_work(&self, group: GroupId) -> Option<Work<'_>> {
        let state = self.groups.get(group.index())?;
        // A term above 0 means that an election has already been held.
        if state.should_campaign && state.replica.as_ref()?.raft().view().term() == Term(0) {
            return Some(Work::Campaign);
        }
        let (request, _) = state.requests.front()?;
        Some(Work::Request(request))
    }

    /// Handles a report from the leader of a range.
    pub(super) fn on_leader_report(&mut self, now: Time, node: NodeId, report: LeaderReport) {
        let group = report.group;
        let term = report.term;
        let leader = Some(node);
        let is_latest_term = self.placement.on_leader_report(now, node, report);
        if is_latest_term {
            self.set_leader(group, Leadership { term, leader });
        }
    }

    /// The state of a group, which is created on first use.
    pub(super) fn group(&mut self, group: GroupId) -> &mut Group {
        while self.groups.len() <= group.index() {
            self.groups.push(Group::default());
        }
        &mut self.groups[group.index()]
    }

    /// Whether the replica of a group on this node has this ID.
    pub(super) fn is_running(&mut self, group: GroupId, replica: ReplicaId) -> bool {
        let replica_state = self.group(group).replica.as_ref();
        replica_state.is_some_and(|replica_state| replica_state.raft().view().id() == replica)
    }

    /// Whether this node runs a replica of the group that is known to hold wrong data.
    pub(super) fn is_diverged(&mut self, group: GroupId, env: &impl Environment) -> bool {
        let replica = self.group(group).replica.as_ref();
        replica.is_some_and(|replica| env.is_diverged(group, replica.raft().view().id()))
    }

    /// Queues a request for a replica. Returns false if the replica is not running.
    pub(super) fn enqueue(
        &mut self,
        group: GroupId,
        request: ReplicaRequest,
        to: Recipient,
    ) -> bool {
        let Some(replica) = &self.group(group).replica else {
            return false;
        };
        match request.unguarded() {
            ReplicaRequest::Write(_) if replica.shares_batches() => {
                self.range_batch.batcher.add((group, request, to));
            }
            // A leadership transfer must not overtake batched writes, which would then be rejected.
            ReplicaRequest::Admin(_) => {
                for (write, to) in self.range_batch.take_writes_of(group) {
                    self.push_request(group, write, to);
                }
                self.push_request(group, request, to);
            }
            _ => self.push_request(group, request, to),
        }
        true
    }

    /// Queues a request for the next run of a running replica.
    pub(super) fn push_request(&mut self, group: GroupId, request: ReplicaRequest, to: Recipient) {
        let state = self.group(group);
        state.requests.push_back((request, to));
        // With a longer queue, the driver has already been told to run this replica.
        if state.requests.len() == 1 {
            self.outputs.push_back(Output::Run(group));
        }
    }

    /// Submits a placement step to the local leader of a range.
    pub(super) fn apply_placement_step(
        &mut self,
        group: GroupId,
        replica: ReplicaId,
        step: ReconfigureStep,
    ) {
        if self.is_running(group, replica) {
            let request = match step {
                ReconfigureStep::Reconfigure(members) => {
                    AdminRequest::Reconfigure(Box::new(members))
                }
                ReconfigureStep::Transfer(to) => AdminRequest::Transfer(Some(to)),
            };
            self.enqueue(group, ReplicaRequest::Admin(request), Recipient::Discard);
        }
    }

    /// Lets the replica of a new range start an election, unless one has already been held.
    pub(super) fn campaign(&mut self, group: GroupId) {
        let state = self.group(group);
        if state.replica.is_some() {
            state.should_campaign = true;
            self.outputs.push_back(Output::Run(group));
        }
    }

    /// Gives placement fresh reports of the ranges that this node leads.
    pub(super) fn report_own_ranges(&mut self, now: Time) {
        (1..self.groups.len() as u32)
            .map(GroupId)
            .for_each(|group| self.report(now, group));
    }

    /// Updates placement's report of a range if the local replica leads, and otherwise stops
    /// sending that report.
    fn report(&mut self, now: Time, group: GroupId) {
        let Some(replica) = &self.groups[group.index()].replica else {
            return;
        };
        let generation = self.view().map.generation;
        match LeaderReport::of(group, generation, replica.raft(), replica.store()) {
            Some(report) => {
                self.placement.time_acks(now, group, replica.raft().view());
                self.on_leader_report(now, self.id, report);
            }
            None => self.placement.stop_reporting(group),
        }
    }

    /// Handles a leader change reported by a group's core.
    pub(super) fn on_leader_change(
        &mut self,
        group: GroupId,
        Term(term): Term,
        member: Option<ReplicaId>,
    ) {
        let leader = match member {
            // The members of a range are replica IDs, which the range map translates to node IDs.
            Some(replica) if group != MAIN => {
                let range = self.view().map.group(group);
                // If the map is too old to list that replica, wait for the leader's own report,
                // which names its node.
                let Some(node) = range.and_then(|range| range.node_of(replica)) else {
                    return;
                };
                Some(node)
            }
            member => member.map(NodeId::of_main_replica),
        };
        self.set_leader(group, Leadership { term, leader });
    }

    /// Updates the known leader of a group. This node also learns a range's leader from that
    /// leader's reports, which may be ahead of the local replica, so an older term is ignored.
    fn set_leader(&mut self, group: GroupId, leadership: Leadership) {
        let state = self.group(group);
        if (group == MAIN || leadership.term >= state.leadership.term)
            && leadership != state.leadership
        {
            state.leadership = leadership;
            state.has_new_leader = true;
            self.has_work = true;
            self.calls.has_new_leaders = true;
        }
    }

    /// Announces new leaders to the driver, placement and waiting calls.
    pub(super) fn announce_leaders(&mut self, now: Time) {
        if !std::mem::take(&mut self.calls.has_new_leaders) {
            return;
        }
        for group in (0..self.groups.len() as u32).map(GroupId) {
            if !std::mem::take(&mut self.group(group).has_new_leader) {
                continue;
            }
            let leadership = self.group(group).leadership;
            self.outputs.push_back(Output::Leader(group, leadership));
            if group != MAIN {
                // Report immediately: other nodes are waiting for a leader to forward requests to.
                self.report(now, group);
                self.view_has_changed = true;
            }
            self.wake_calls(now, group, leadership);
        }
    }
}
