//! Applies external actions to the world.
//!
//! An action is fully validated before anything changes (`preconditions`), so a rejected action has
//! no effect. Each action counts as an event, between the last event and the next. Random faults
//! are the same actions, performed within the fault plan's events (`inject`).

use super::{GroupMut, MAIN_INDEX};
use crate::base::cause::NO_CAUSE;
use raftwerk_wire::ids::{NodeId, ReplicaId};

use crate::base::action::{self, Action, ActionError};
use crate::base::setup::MILLION;
use crate::hardware::disk::NextWrite;
use crate::world::node::Caller;
use raftwerk_core::trace::Timer;
use raftwerk_core::{Members, ReadPath};
use raftwerk_node::{ReadSubject, ReplicaInput, ReplicaRequest};
use raftwerk_wire::view::NodeCondition::{self, Crashed, Frozen, Up};

impl GroupMut<'_> {
    /// Applies an action now.
    ///
    /// # Errors
    /// The action is not possible in the current state. The world is then unchanged.
    pub fn act(&mut self, action: &Action) -> Result<(), ActionError> {
        self.act_at(action, self.world.now)
    }

    /// Applies an action at time `at`, clamped between now and the next event.
    ///
    /// # Errors
    /// The action is not possible in the current state. The world is then unchanged.
    pub fn act_at(&mut self, action: &Action, at: u64) -> Result<(), ActionError> {
        self.validate_action(action)?;
        self.begin_event_at(at);
        self.perform(action);
        if action.changes_links() {
            self.world.record_cuts();
        }
        self.end_event();
        Ok(())
    }

    /// Tells a running node that a peer has stopped, which may be false. This is for tests:
    /// simulated crashes are silent, and recordings do not contain hints.
    pub fn hint_stopped(&mut self, node: u64, peer: u64) {
        self.hint(node, ReplicaInput::PeerStopped(ReplicaId(peer)));
    }

    /// Like [`hint_stopped`](Self::hint_stopped), but reports a restored connection.
    pub fn hint_reconnected(&mut self, node: u64, peer: u64) {
        let is_up = true;
        self.hint(node, ReplicaInput::Link(ReplicaId(peer), is_up));
    }

    /// Like [`hint_stopped`](Self::hint_stopped), but reports that data from or to the peer is
    /// still in transit.
    pub fn hint_transmitting(&mut self, node: u64, peer: u64) {
        self.hint(node, ReplicaInput::PeerTransmitting(ReplicaId(peer)));
    }

    fn hint(&mut self, node: u64, hint: ReplicaInput) {
        let node_index = node as usize - 1;
        if self.nodes[node_index].condition != Up {
            return;
        }
        self.begin_event_at(self.world.now);
        if let ReplicaInput::PeerTransmitting(peer) = hint
            && self.setup.adaptive_timeouts
        {
            let now = self.nodes[node_index].time(self.world.now);
            self.checks.on_peer_contact(ReplicaId(node), peer, now);
        }
        self.feed(node_index, NO_CAUSE, hint);
        self.end_event();
    }

    /// Starts an external event at time `at`, clamped between now and the next event.
    pub(super) fn begin_event_at(&mut self, at: u64) {
        // With no next event, allow any time below `u64::MAX`, which means "never".
        let latest = self.world.next_time().unwrap_or(u64::MAX - 1);
        self.begin_event(at.clamp(self.world.now, latest.max(self.world.now)));
    }

    /// Ends all faults and stops injecting new ones: nodes run and are never busy for long, disks
    /// and links work, no message is lost, and clocks do not drift.
    fn stop_faults(&mut self) {
        // Even a node that the fault plan has crashed permanently restarts.
        self.world.faults.allow_restart();
        self.stop_transient_faults();
    }

    /// Like `stop_faults`, but a permanently failed node stays down.
    fn stop_transient_faults(&mut self) {
        self.world.faults.stop();
        self.schedule_faults();
        // A leader that is busy for an election timeout cannot stay leader (paper 5.6), so limit
        // busy periods to a tenth of that timeout.
        let busy_limit = self.setup.timing.election_min.0 / 10;
        self.world.host_model.busy_max = self.world.host_model.busy_max.min(busy_limit);
        let model = &mut self.world.network.model;
        model.loss_per_million = 0;
        model.reorder_per_million = 0;
        model.foreign_per_million = 0;
        // Remove the delay and loss overrides of all links.
        self.world.network.overrides.set(None, None);
        self.world.network.heal();
        self.world
            .network
            .unclog_all(&mut self.world.queue, self.world.now);
        for node in 1..=self.setup.nodes {
            let replica = &mut self.nodes[node as usize - 1];
            // Cancel the disk faults that have not taken effect yet, and restore speed and space.
            replica.fails_next_write = false;
            replica.sync_latency = None;
            replica.disk.free_bytes = None;
            replica.disk.corruption.next_append_fault = None;
            self.set_disk_stalled(node, false);
            if let Some(revival) = self.revival_of(node) {
                self.execute_action(&revival);
            }
            let normal_rate = MILLION;
            self.set_clock_rate(node, normal_rate);
        }
        (0..self.clients.len()).for_each(|client_index| {
            self.clients[client_index].stop_workload();
            self.schedule_client(client_index);
        });
    }

    /// Records and executes an action within the current event.
    pub(super) fn perform(&mut self, action: &Action) {
        self.record_action(action.clone());
        self.execute_action(action);
    }

    /// Applies an action that has passed validation.
    fn execute_action(&mut self, action: &Action) {
        match action {
            Action::Crash(node) => self.crash(*node),
            Action::Restart(node) => self.boot(*node as usize - 1),
            Action::Freeze(node) => self.freeze(*node),
            Action::Thaw(node) => self.thaw(*node),
            Action::TimeOut(node) => self.time_out(*node),
            Action::Heartbeat(node) => self.feed(
                *node as usize - 1,
                NO_CAUSE,
                ReplicaInput::Fire(Timer::Heartbeat),
            ),
            Action::CompleteWrite(node) => self.complete_write(*node as usize - 1),
            Action::StallDisk(node) => self.set_disk_stalled(*node, true),
            Action::ResumeDisk(node) => self.set_disk_stalled(*node, false),
            Action::Isolate(node) => self.set_side_cut(&[*node], true),
            Action::Reconnect(node) => self.set_side_cut(&[*node], false),
            Action::Cut { from, to } => self.set_link_cut(*from, *to, true),
            Action::Restore { from, to } => self.set_link_cut(*from, *to, false),
            Action::Partition(sides) => self.partition(sides),
            Action::Heal => {
                self.world.network.heal();
                self.world
                    .network
                    .unclog_all(&mut self.world.queue, self.world.now);
            }
            // A clogged link queues its messages instead of dropping them.
            Action::Clog { from, to } => self.world.network.clog(*from, *to),
            Action::Unclog { from, to } => self.unclog(*from, *to),
            Action::Drop(id) => self.world.network.drop_message(*id),
            Action::Deliver(id) => {
                self.world
                    .network
                    .deliver_now(&mut self.world.queue, self.world.now, *id)
            }
            Action::Duplicate(id) => {
                self.world
                    .network
                    .duplicate(&mut self.world.queue, self.world.now, *id)
            }
            Action::Hold(id) => self.world.network.hold(*id),
            Action::Release(id) => {
                self.world
                    .network
                    .release(&mut self.world.queue, self.world.now, *id)
            }
            Action::Transfer { node, to } => self.request_transfer(*node, *to),
            Action::Reconfigure {
                node,
                voters,
                learners,
            } => self.request_membership_change(*node, members(voters, learners)),
            Action::CutOff(side) => self.set_side_cut(side, true),
            Action::Rejoin(side) => self.set_side_cut(side, false),
            Action::FailDisk(node) => self.nodes[*node as usize - 1].fails_next_write = true,
            Action::RepairDisk(node) => self.nodes[*node as usize - 1].fails_next_write = false,
            Action::StopFaults => self.stop_faults(),
            Action::StopTransientFaults => self.stop_transient_faults(),
            Action::FillDisk { node, left } => {
                self.nodes[*node as usize - 1].disk.free_bytes = Some(*left);
            }
            Action::FreeDisk(node) => self.nodes[*node as usize - 1].disk.free_bytes = None,
            Action::Wipe(node) => self.wipe(*node),
            Action::CorruptRecord {
                node,
                before: distance_from_end,
            } => self.corrupt_record(*node, *distance_from_end),
            Action::Misdirect {
                node,
                before: records_between,
            } => {
                self.corrupt_next_write(*node, NextWrite::Misdirected(*records_between));
            }
            Action::LoseWrite(node) => self.corrupt_next_write(*node, NextWrite::Lost),
            Action::CorruptVote(node) => self.corrupt_vote(*node),
            Action::CorruptSnapshot(node) => self.corrupt_snapshot(*node),
            Action::SetClockRate { node, rate } => self.set_clock_rate(*node, *rate),
            Action::Join(node) => self.join(*node),
            Action::Link { ends, quality } => self.world.network.overrides.set(*ends, *quality),
            Action::Timeouts(timeouts) => self.set_timeouts(timeouts.as_ref()),
            Action::AdaptTimeouts => self.adapt_timeouts(),
            Action::JumpClock { node, by } => self.jump_clock(*node, *by),
            // In a sharded cluster, nodes propose new routing tables on their own. A Raft group
            // that is replayed without its cluster gets each proposal from this action instead. The
            // entry is recorded as its difference from the settings in the node's store.
            Action::Propose { node, entry } => {
                let entry = self
                    .as_view()
                    .store(*node)
                    .and_then(|store| action::entry::decode_delta(entry, store));
                let entry = entry.expect("validation has decoded the entry");
                self.request(*node, ReplicaRequest::Write(entry), Caller::Discard);
            }
            // Likewise, this repeats the read that confirms a node's routing table as current.
            Action::ConfirmMap(node) => {
                let path = Some(ReadPath::Follower);
                let subject = ReadSubject::Store;
                self.request(
                    *node,
                    ReplicaRequest::Read { path, subject },
                    Caller::Discard,
                );
            }
            Action::Request { client, node, op } => {
                let client_index = *client as usize - 1;
                let (client, mut env) =
                    self.world.groups[self.index].client_and_env(client_index, self.world.now);
                if let Some((node, request)) = client.start(&mut env, *node, op.clone()) {
                    self.send_request(client_index, node, request);
                }
                self.schedule_client(client_index);
            }
        }
    }

    /// Crashes a replica. In `main`, the Raft group that every machine runs, this takes down the
    /// whole machine.
    pub(super) fn crash(&mut self, node: u64) {
        let node_index = node as usize - 1;
        if self.index == MAIN_INDEX {
            self.world.end_process(NodeId(node));
        }
        let now = self.world.now;
        let model = self.setup.disk;
        self.node_mut(node_index).crash(now, &model);
        self.checks.on_crash(node);
        self.schedule_node(node_index);
    }

    /// Pauses a node, and with it the machine's replicas of other Raft groups.
    fn freeze(&mut self, node: u64) {
        let node_index = node as usize - 1;
        let now = self.nodes[node_index].time(self.world.now);
        self.nodes[node_index].condition = Frozen;
        self.nodes[node_index].frozen_at = self.setup.adaptive_timeouts.then_some(now);
        self.mirror_to_ranges(node, Action::Freeze);
        self.schedule_node(node_index);
    }

    /// Resumes a frozen node. Its queued messages are delivered one per event, before its timer.
    fn thaw(&mut self, node: u64) {
        let node_index = node as usize - 1;
        self.nodes[node_index].condition = Up;
        self.mirror_to_ranges(node, Action::Thaw);
        if let Some(frozen_at) = self.nodes[node_index].frozen_at.take() {
            let host = &self.nodes[node_index];
            let now = host.time(self.world.now);
            let pause = now.since(frozen_at);
            let synced_at = host.time(host.sync_due().min(self.world.now));
            self.checks
                .on_disk_idle(node, now.since(synced_at.max(frozen_at)));
            self.checks.on_resumed(ReplicaId(node), pause);
            self.feed(node_index, NO_CAUSE, ReplicaInput::Resumed(pause));
        }
        for envelope in std::mem::take(&mut self.nodes[node_index].inbox) {
            self.world
                .network
                .requeue(&mut self.world.queue, self.world.now, envelope);
        }
        self.schedule_node(node_index);
    }

    fn time_out(&mut self, node: u64) {
        self.feed(
            node as usize - 1,
            NO_CAUSE,
            ReplicaInput::Fire(Timer::Election),
        );
    }

    /// A stalled disk completes no writes. The pending write completes soon after it resumes.
    fn set_disk_stalled(&mut self, node: u64, stalled: bool) {
        let node_index = node as usize - 1;
        self.nodes[node_index].stalled = stalled;
        self.mirror_to_ranges(
            node,
            if stalled {
                Action::StallDisk
            } else {
                Action::ResumeDisk
            },
        );
        self.schedule_node(node_index);
    }

    fn set_clock_rate(&mut self, node: u64, rate: u32) {
        let node_index = node as usize - 1;
        self.world.groups[self.index].nodes[node_index]
            .clock
            .set_rate(self.world.now, rate);
        self.mirror_to_ranges(node, |node| Action::SetClockRate { node, rate });
        self.schedule_node(node_index);
    }

    fn jump_clock(&mut self, node: u64, by: u64) {
        let node_index = node as usize - 1;
        self.world.groups[self.index].nodes[node_index]
            .clock
            .jump(self.world.now, by);
        self.mirror_to_ranges(node, |node| Action::JumpClock { node, by });
        self.schedule_node(node_index);
    }

    /// Cuts or restores every link between these nodes and the others, in both directions.
    fn set_side_cut(&mut self, side: &[u64], is_cut: bool) {
        for other in (1..=self.setup.nodes).filter(|node| !side.contains(node)) {
            for &node in side {
                self.set_link_cut(node, other, is_cut);
                self.set_link_cut(other, node, is_cut);
            }
        }
    }

    fn set_link_cut(&mut self, from: u64, to: u64, is_cut: bool) {
        if from != to {
            self.world.network.set_cut(from, to, is_cut);
        }
    }

    /// Releases all messages queued in one direction of a link.
    fn unclog(&mut self, from: u64, to: u64) {
        self.world
            .network
            .unclog(&mut self.world.queue, self.world.now, from, to);
    }

    /// Replaces all cuts with a partition. Nodes that are on none of the `sides` form one more
    /// side.
    fn partition(&mut self, sides: &[Vec<u64>]) {
        self.world.network.heal();
        let side_of = |node: u64| sides.iter().position(|side| side.contains(&node));
        for from in 1..=self.setup.nodes {
            for to in 1..=self.setup.nodes {
                let is_cut = side_of(from) != side_of(to);
                self.world.network.set_cut(from, to, is_cut);
            }
        }
    }

    /// The action that brings a crashed or frozen node back, unless it has failed permanently or has
    /// no disk.
    pub(super) fn revival_of(&self, node: u64) -> Option<Action> {
        let host = &self.nodes[node as usize - 1];
        if self.world.faults.failed_node() == Some(node) || !host.is_present() {
            return None;
        }
        match host.condition {
            Crashed => Some(Action::Restart(node)),
            Frozen => Some(Action::Thaw(node)),
            Up | NodeCondition::Unknown => None,
        }
    }
}

/// Builds a membership from node IDs.
pub(super) fn members(voters: &[u64], learners: &[u64]) -> Members {
    // `of_voters` is used only to sort the learners and remove duplicates.
    let learners = Members::of_voters(learners.iter().copied().map(ReplicaId)).voters;
    Members {
        learners,
        ..Members::of_voters(voters.iter().copied().map(ReplicaId))
    }
}
