//! Sends operator requests and join requests to the leader of `main`.

use super::Cluster;
use crate::base::action::Action;
use crate::world::event_loop::Notice;
use crate::world::node::Caller;
use raftwerk_node::node::{ChangeError, Input, MAIN};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::ranges::LeaderReport;

/// What the simulated operator knows about a machine. A machine belongs to the cluster while it is
/// a member of `main`, the Raft group that stores the routing table.
#[derive(Clone, Default)]
pub(super) struct MachineState {
    pub id: NodeId,
    /// The ID of the operator's range change request that this machine has not responded to yet.
    request_in_flight: Option<u64>,
    /// Whether this machine, as leader, is processing a request to add a new machine.
    is_adding_member: bool,
    /// Whether it has asked to be decommissioned.
    pub is_stopping: bool,
    /// Whether it has ever been a member of `main`.
    has_joined: bool,
    /// Whether it was removed from `main`, after which it never runs again.
    pub is_gone: bool,
}

impl MachineState {
    pub fn new(id: NodeId) -> MachineState {
        MachineState {
            id,
            ..MachineState::default()
        }
    }
}

impl Cluster {
    /// Updates the simulated operator and the writers with the crashes, admin responses and key
    /// migration steps since the last call.
    pub(super) fn process_notices(&mut self) {
        for notice in std::mem::take(&mut self.world.sharding.notices) {
            match notice {
                Notice::Crashed(node) => {
                    let machine = &mut self.machines[node.index()];
                    self.totals.interrupted_requests +=
                        u64::from(machine.request_in_flight.is_some());
                    machine.request_in_flight = None;
                    machine.is_adding_member = false;
                    machine.is_stopping = false;
                }
                Notice::MembersChanged(node) => {
                    self.machines[node.index()].is_adding_member = false
                }
                Notice::RangesChanged(node, Caller::Operator(number), outcome) => {
                    self.respond_to_operator(node.index(), number, outcome)
                }
                // A node that is not allowed to leave shuts down anyway.
                Notice::RangesChanged(
                    node,
                    Caller::Decommission,
                    Err(ChangeError::Impossible(reason)),
                ) => {
                    self.totals.rejected_leaves += 1;
                    self.rejection =
                        Some(format!("node {node} stops, but stays a member: {reason}"));
                    self.apply_action(Action::Crash(node.0));
                }
                Notice::RangesChanged(..) => {}
                Notice::MigrationProgress(progress) => self.migration_progress = Some(progress),
                Notice::MigrationSwitched {
                    source,
                    target,
                    index,
                } => self.writers.on_migration_switched(
                    source,
                    target,
                    self.world.sharding.maps.at(index),
                ),
                Notice::RangeRecovered(group) => self.writers.on_range_recovered(group),
            }
        }
    }

    /// Switches a machine off when its removal is committed.
    pub(super) fn switch_off_removed_machines(&mut self) {
        let members = self.world.main().members();
        for id in 1..=self.machines.len() as u64 {
            let machine = &mut self.machines[id as usize - 1];
            if members.contains(ReplicaId(id)) {
                machine.has_joined = true;
            } else if machine.has_joined && !machine.is_gone {
                machine.is_gone = true;
                self.apply_action(Action::Crash(id));
            }
        }
        self.totals.membership_changes += u64::from(members != self.members);
        self.members = members;
    }

    /// Acts as the operator: sends the next join request and the next range change to the latest
    /// leader of `main`, the Raft group that manages machines and ranges. That leader may already
    /// be deposed, if it has no successor yet.
    pub(super) fn send_admin_requests(&mut self) {
        // A frozen node never responds, so abandon its request. It is sent again below.
        let mut has_request_in_flight = false;
        for index in 0..self.machines.len() {
            let is_up = self.is_up(NodeId(index as u64 + 1));
            let machine = &mut self.machines[index];
            machine.request_in_flight = machine.request_in_flight.filter(|_| is_up);
            has_request_in_flight |= machine.request_in_flight.is_some();
        }
        let newest = self.group(MAIN).newest_leader();
        let Some(leader) = newest.filter(|node| self.is_idle_leader(NodeId(*node))) else {
            return;
        };
        // Add one new machine at a time, as a learner.
        let mut candidates = self.machines.iter();
        let joining = candidates.find(|machine| {
            !machine.has_joined
                && self.is_up(machine.id)
                && self.world.main().reaches(machine.id.0, leader)
        });
        let joining = joining.map(|machine| machine.id);
        let machine = &mut self.machines[leader as usize - 1];
        if !machine.is_adding_member
            && let Some(id) = joining
        {
            // Simulated machines have no address.
            let url = String::new();
            let force = false;
            let change = MemberChange::Add { id, url };
            self.world.send_input(
                NodeId(leader),
                Input::ChangeMembers(ChangeRequest { change, force }.into(), Caller::Discard),
            );
            machine.is_adding_member = true;
        }
        // The operator has at most one range change in flight.
        if !has_request_in_flight && let Some(change) = self.queued_changes.first() {
            self.request_count += 1;
            self.world.send_input(
                NodeId(leader),
                Input::ChangeRanges(change.clone().into(), Caller::Operator(self.request_count)),
            );
            machine.request_in_flight = Some(self.request_count);
        }
    }

    /// Handles the response to the operator's oldest range change. The change stays queued, and is
    /// retried, until it succeeds or is rejected as impossible.
    pub(super) fn respond_to_operator(
        &mut self,
        machine_index: usize,
        request_id: u64,
        outcome: Result<(), ChangeError>,
    ) {
        let in_flight = &mut self.machines[machine_index].request_in_flight;
        if in_flight.take_if(|id| *id == request_id).is_none() {
            // The operator has already abandoned this request.
            return;
        }
        match outcome {
            Ok(()) => {}
            Err(ChangeError::Impossible(reason)) => self.rejection = Some(reason),
            // The change stays queued, and is retried.
            Err(_) => return,
        }
        self.queued_changes.remove(0);
    }

    /// Whether the next replica placement decision would need a higher replica ID than the
    /// simulator supports.
    #[must_use]
    pub fn is_out_of_ids(&self) -> bool {
        self.view().place().is_some_and(|decision| {
            let mut map = self.view().map.clone();
            map.apply(&decision);
            let limit = self.world.main().setup.max_id();
            map.ranges
                .iter()
                .any(|range| range.last_replica > ReplicaId(limit))
        })
    }

    /// Whether a node leads `main`, with no membership change or leadership transfer in progress.
    pub(super) fn is_idle_leader(&self, node: NodeId) -> bool {
        let main = self.group(MAIN);
        let Some((raft, store)) = main.raft(node.0).zip(main.store(node.0)) else {
            return false;
        };
        let has_no_admin_request =
            raft.view().change().is_none() && raft.view().transfer().is_none();
        // `LeaderReport::of` returns `None` unless the node is the leader. `settled` means that the
        // membership is committed and not in joint consensus.
        let unused_generation = 0;
        let is_membership_committed = LeaderReport::of(MAIN, unused_generation, raft, store)
            .is_some_and(|report| report.settled);
        self.is_up(node) && has_no_admin_request && is_membership_committed
    }
}
