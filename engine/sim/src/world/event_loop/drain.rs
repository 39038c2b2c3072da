//! Feeds an input to a replica and turns its outputs into writes, messages and responses.

use super::GroupMut;
use crate::base::cause::{NO_CAUSE, TraceEventId};
use crate::hardware::network::{Content, Endpoint, Reply};
use crate::world::checks::Check;
use crate::world::node_events::NodeEvent;
use raftwerk_core::{AppendResult, Body, Fence, Output, Raft, Time};
use raftwerk_node::ReplicaInput;
use raftwerk_node::node::{ReplicaOutput, ReplicaWork};
use raftwerk_wire::view::EventView;

impl GroupMut<'_> {
    /// Feeds one input to a running node and performs its outputs. `cause` is the ID of the
    /// triggering trace event.
    pub(super) fn feed(&mut self, node_index: usize, cause: TraceEventId, input: ReplicaInput) {
        self.handle_input(node_index, cause, input);
        self.drain(node_index, cause);
    }

    /// Starts a node from its disk.
    pub(super) fn boot(&mut self, node_index: usize) {
        // A node that cannot read its currentTerm and votedFor must not start.
        if self.nodes[node_index].disk.corruption.is_hard_state_corrupt {
            return self.fail_start(node_index);
        }
        if !self.prepare_start(node_index) {
            return;
        }
        let setup = self.setup.clone();
        let now = self.world.now;
        let is_tracing = self.world.is_tracing;
        // Only a real WAL records the applied index, from which the commit index is restored.
        let has_applied_index = self.nodes[node_index].disk.applied.is_some();
        let started = self.node_mut(node_index).start(&setup, now, is_tracing);
        if let Err(err) = started {
            let detail = format!("S{} {err}", self.nodes[node_index].id);
            self.checks.fail(Check::Node, detail);
            return;
        }
        // Report the start to the test workloads, and check the recovered state.
        let group = &mut self.world.groups[self.index];
        let node = group.nodes[node_index].with_process(&self.world.machines);
        if let Some(store) = node.store() {
            group
                .checks
                .node_events
                .add(node.id, store, || NodeEvent::Started);
        }
        group.nodes[node_index].summary = group.checks.on_boot(node);
        if has_applied_index {
            group
                .checks
                .on_commit_restored(&mut group.nodes[node_index]);
        }
        self.drain(node_index, NO_CAUSE);
    }

    /// Handles all outputs of a node, schedules its next event, and runs every check on it.
    pub(super) fn drain(&mut self, node_index: usize, cause: TraceEventId) {
        let old_write_count = self.nodes[node_index].disk.pending_count();
        let group = self.nodes[node_index].group;
        let now = self.nodes[node_index].time(self.world.now);

        // First let the replica pass the requests that it has batched to its core.
        if let Some((process, mut host)) = self.node_mut(node_index).process_and_host()
            && process.step(now, group, ReplicaWork::Flush, &mut host)
        {
            self.after_input(node_index, cause);
        }
        let id = self.nodes[node_index].id;
        // The core must emit its outputs in a fixed order of kinds, disk writes first. `last_rank`
        // is the previous output's position in that order, which the checks verify.
        let mut last_rank = 0;
        loop {
            let emitted_index = self.node(node_index).last_emitted_index();
            match self.node_mut(node_index).poll(now) {
                None => break,
                Some(ReplicaOutput::Raft(output)) => {
                    self.check_after_poll(node_index);
                    self.checks
                        .on_output(id, now, emitted_index, &mut last_rank, &output);
                    self.handle_core_output(node_index, output);
                }
                Some(ReplicaOutput::Drained) => {
                    // The core has no more outputs, so its order of outputs starts over. If
                    // applying entries takes no simulated time, apply them now, which may produce
                    // more outputs.
                    last_rank = 0;
                    let has_halted = !self.check_after_poll(node_index);
                    if has_halted {
                        // Apply no more entries, but handle the remaining outputs.
                        continue;
                    }
                    let mut node = self.world.groups[self.index]
                        .borrow_node(node_index, &mut self.world.machines);
                    let is_instant = node.begin_apply(self.world.now, &self.world.host_model);
                    if is_instant {
                        self.apply(node_index, cause);
                    }
                }
                Some(ReplicaOutput::Reply(caller, reply)) => {
                    if let Some(reply) = self.node_mut(node_index).route_reply(now, caller, reply) {
                        self.reply(reply);
                    }
                }
                Some(ReplicaOutput::Snapshot(meta)) => {
                    let now = self.world.now;
                    let model = self.setup.snapshots;
                    self.node_mut(node_index).begin_snapshot(now, *meta, &model);
                }
            }
        }
        self.node_mut(node_index).end_old_streams();
        self.attribute_causes(node_index, cause, old_write_count);
        self.schedule_node(node_index);
        let group = &mut self.world.groups[self.index];
        group.nodes[node_index].summary =
            group
                .checks
                .on_drained(&group.nodes, &self.world.machines, node_index);
        // A core *fences* itself, that is, stops permanently, after a write error.
        let is_fenced = |raft: &Raft| raft.view().fenced().is_some();
        if self.nodes[node_index].has_failed_write
            && self.node(node_index).raft().is_some_and(is_fenced)
        {
            // A fenced server exits.
            self.crash(self.nodes[node_index].id);
        }
        if self.nodes[node_index].has_unloadable_snapshot {
            // A server that cannot load its snapshot also exits. It is restarted immediately.
            self.crash(self.nodes[node_index].id);
            self.boot(node_index);
        }
        if self.persists_at_once(node_index) && self.nodes[node_index].is_syncing() {
            self.complete_write(node_index);
        }
    }

    /// See [`Setup::atomic_steps`](crate::Setup::atomic_steps).
    fn persists_at_once(&self, node_index: usize) -> bool {
        let node = &self.nodes[node_index];
        self.setup.atomic_steps
            && !node.stalled
            && !node.fails_next_write
            && node.disk.free_bytes.is_none()
    }

    /// Checks a replica whose core was just polled. Returns false if it has halted.
    fn check_after_poll(&mut self, node_index: usize) -> bool {
        let node = self.node(node_index);
        let replica = node.replica().expect("a polled replica is running");
        if replica.halted().is_some() {
            // The simulator never corrupts memory, so every entry must be readable.
            let detail = format!("S{} has halted at an entry that it cannot read", node.id);
            self.checks.fail(Check::Node, detail);
            return false;
        }
        if replica.raft().view().commit().0 > node.summary.commit {
            // Polling alone has advanced the commit index, which a membership change can cause. The
            // checks must record those commits before any client gets a response, so run them now.
            self.world.groups[self.index].check_input(node_index, &self.world.machines);
        }
        true
    }

    /// Performs one output of a core. The replica has already handled those that are ignored here.
    fn handle_core_output(&mut self, node_index: usize, output: Output) {
        let persists_at_once = self.persists_at_once(node_index);
        let group = &mut self.world.groups[self.index];
        let node = group.nodes[node_index].with_process(&self.world.machines);
        let raft = node.raft().expect("the core just emitted this output");
        match output {
            Output::Write(write) => group.nodes[node_index].disk.submit(write, NO_CAUSE),
            Output::Send(message) => {
                group.checks.on_send(raft, &node.disk, &message);
                // The reply after the write follows in this event, and supersedes this one.
                if persists_at_once
                    && let Body::AppendReply { result, .. } = &message.body
                    && matches!(result, AppendResult::Accepted { durable, received } if durable < received)
                {
                    return;
                }
                let from = Endpoint::Node(node.id);
                let to = Endpoint::Node(message.to.0);
                // Drop a message to a node ID that the simulation does not have.
                if (1..=group.setup.nodes).contains(&message.to.0) {
                    let content = Content::Peer(message);
                    self.transmit(from, to, content);
                }
            }
            // The core allows a read once `index` is applied. The checks compare `index` with the
            // last entry that the core has emitted to be applied.
            Output::ReadAt { index, .. } => {
                group
                    .checks
                    .on_read_released(node.id, node.last_emitted_index(), index.0)
            }
            Output::Removed => group.checks.on_removed(raft),
            // A leader has repaired this node's corrupt log. Check that the entries that were lost
            // are on a quorum of disks again.
            Output::Trusted => {
                if let Some(from) = group.nodes[node_index].disk.on_log_repaired() {
                    group.check_disks_from(from.0);
                }
            }
            // A core stops permanently (*fences* itself) after a write error, which is expected if
            // that fault was injected.
            Output::Fenced(Fence::Storage) if node.has_failed_write => {}
            Output::Fenced(reason) => {
                // Only a disk fault may fence a node.
                let detail = format!("S{} fenced itself: {reason:?}", node.id);
                group.checks.fail(Check::Node, detail);
            }
            // Send a snapshot to a peer. `lane` is the leader's replication session with it.
            Output::Stream { to, meta, lane } => self.open_stream(node_index, to, lane, &meta),
            // The core has installed a received snapshot, which the store must now load.
            Output::Install { meta } => {
                let node = &mut group.nodes[node_index];
                let is_queued = node.queue_snapshot_load(&meta);
                // Injected corruption excuses a failure to load; a missing snapshot is a bug.
                if !is_queued && !node.has_unloadable_snapshot {
                    let id = node.id;
                    let last = meta.last;
                    let detail =
                        format!("S{id} is asked to load an inactive snapshot up to {last}");
                    group.checks.fail(Check::DurableFirst, detail);
                }
            }
            Output::Discard { meta } => group.nodes[node_index].disk.discard(&meta),
            Output::Leader { id, .. } => {
                if let Some(store) = node.store() {
                    let knows_leader = || NodeEvent::KnowsLeader(id.is_some());
                    group.checks.node_events.add(node.id, store, knows_leader);
                }
            }
            Output::Apply { .. }
            | Output::Settled { .. }
            | Output::ReadFailed { .. }
            | Output::Members { .. }
            | Output::TakeSnapshot { .. } => {}
        }
    }

    pub(super) fn reply(&mut self, reply: Reply) {
        let from = Endpoint::Node(reply.node);
        let to = Endpoint::Client(reply.client);
        self.transmit(from, to, Content::Reply(reply));
    }

    /// Labels the writes, messages and timer that a node has just produced with the ID of the trace
    /// event that caused them, so that the web UI can show chains of cause and effect. The label is
    /// the node's last trace event in this step or, if it emitted none, the input's own `cause`.
    /// `old_write_count` is the number of writes that were already pending before the input.
    fn attribute_causes(&mut self, node_index: usize, cause: TraceEventId, old_write_count: usize) {
        self.collect_trace_events(node_index, cause);
        if !self.world.is_tracing {
            self.world.network.slots_without_cause.clear();
            return;
        }
        let timer = self.node(node_index).local_deadline();
        let node = &mut self.world.groups[self.index].nodes[node_index];
        let newest_event = self.world.step_events.last();
        let node_event = newest_event.filter(|event| event.event.node.0 == node.id);
        let new_cause = node_event.map_or(cause, |event| event.id);
        node.disk
            .set_cause_of_new_writes(old_write_count, new_cause);
        self.world.network.set_cause_of_new_messages(new_cause);
        // Label the batch of entries to apply only if it has no cause yet, and the timer only if
        // its deadline has changed.
        if node.apply_cause == NO_CAUSE {
            node.apply_cause = new_cause;
        }
        if node.timer != timer {
            node.timer = timer;
            node.timer_cause = new_cause;
        }
    }

    /// Collects a core's trace events, all of which are attributed to `cause`.
    pub(super) fn collect_trace_events(&mut self, node_index: usize, cause: TraceEventId) {
        if !self.world.is_tracing {
            return;
        }
        let step = self.events;
        let mut node =
            self.world.groups[self.index].borrow_node(node_index, &mut self.world.machines);
        let group = node.group;
        while let Some(mut event) = node
            .process_mut()
            .and_then(|process| process.poll_event(group))
        {
            // Use simulation time, so that events of different nodes are comparable.
            event.at = Time(self.world.now);
            self.world.trace_count += 1;
            node.last_event = self.world.trace_count;
            let id = self.world.trace_count;
            let cause = (cause != NO_CAUSE).then_some(cause);
            self.world.step_events.push(EventView {
                id,
                step,
                cause,
                event,
            });
        }
        // External checkers (observers) normally read `step_events` when the simulation event ends.
        // If machines run whole server processes, an event of another Raft group may begin before
        // that and clear the list, so let the checkers read it now.
        if self.world.machines[0].runs_event_loop {
            self.notify_observers();
        }
    }
}
