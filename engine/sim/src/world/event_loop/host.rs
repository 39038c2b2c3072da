//! The host's event loop around one core.
//!
//! An idle host processes each input as it arrives and drains the core. Occasionally a host is
//! *busy* ([`HostModel`](crate::HostModel)). Its inputs then queue up and are fed as one batch
//! before a single drain, as the core's contract allows (`raftwerk_core::io`). A frozen host
//! processes nothing until it resumes.

use super::GroupMut;
use crate::base::cause::{NO_CAUSE, TraceEventId};
use crate::base::queue::NEVER;
use crate::hardware::disk::SyncResult;
use crate::hardware::network::{ClientRequest, Content, Endpoint, Envelope, ReplyBody};
use crate::world::checks::Arrival;
use crate::world::node::MAX_INBOX;
use raftwerk_node::ReplicaInput;
use raftwerk_wire::view::NodeCondition;

/// Internal events of a node.
#[derive(Clone, Copy, Debug)]
enum LocalEvent {
    /// The pending fsync has completed.
    Sync,
    /// The state machine has applied its batch.
    Apply,
    /// The core's deadline.
    Timer,
    /// A local snapshot is on disk.
    SnapshotWritten,
    /// A received snapshot is on disk.
    SnapshotStaged,
    /// A snapshot chunk was not acknowledged in time.
    Resend,
}

impl GroupMut<'_> {
    /// Drops an arriving message, delivers it, or queues it at a busy or frozen node.
    pub(super) fn arrive(&mut self, envelope: Envelope) {
        if envelope.lost || self.world.network.blocks(&envelope) {
            return;
        }
        let node_index = match envelope.to {
            Endpoint::Node(node) => node as usize - 1,
            Endpoint::Client(client) => {
                return self.deliver_to_client(client as usize - 1, envelope);
            }
        };
        let now = self.world.now;
        let node = &mut self.world.groups[self.index].nodes[node_index];
        let must_wait = match node.condition {
            NodeCondition::Up => node.draw_is_busy(now, &self.world.host_model),
            NodeCondition::Frozen => true,
            NodeCondition::Crashed | NodeCondition::Unknown => return,
        };
        if !must_wait {
            let cause = self.handle_message(node_index, envelope);
            return self.drain(node_index, cause);
        }
        if node.inbox.len() < MAX_INBOX {
            node.inbox.push_back(envelope);
        }
        self.schedule_node(node_index);
    }

    /// Handles a node's next internal event.
    pub(super) fn on_node_due(&mut self, node_index: usize) {
        let machine = self.nodes[node_index].machine_id;
        // Some tests mirror the simulated disk to real files. Their hook must write those files
        // before the fsync is reported. If the hook fails, the machine crashes.
        if self.nodes[node_index].sync_due() <= self.world.now
            && !self.world.run_hooks_or_crash(machine, |platform, world| {
                platform.before_sync(world, machine)
            })
        {
            return;
        }

        let now = self.world.now;
        let node = &mut self.world.groups[self.index].nodes[node_index];
        if node.busy_until.is_some_and(|until| until <= now) {
            return self.process_backlog(node_index);
        }
        if node.draw_is_busy(now, &self.world.host_model) {
            return self.schedule_node(node_index);
        }
        let [(_, earliest), ..] = self.local_events(node_index);
        let cause = self.handle_local_event(node_index, earliest);
        self.drain(node_index, cause);
    }

    /// Ends a host's busy period. Feeds all inputs that have waited to the core, and only then
    /// handles the core's outputs (`drain`).
    fn process_backlog(&mut self, node_index: usize) {
        let now = self.world.now;
        let local_events = self.local_events(node_index);
        let node = &mut self.world.groups[self.index].nodes[node_index];
        node.busy_until = None;
        // A real host may see its disk and timer events anywhere among its messages. So split the
        // messages at a random point, and handle those events between the two parts.
        let mut early = std::mem::take(&mut node.inbox);
        let split_at = node.busy_rng.within(0, early.len() as u64) as usize;
        let late = early.split_off(split_at);
        // The outputs of the whole backlog are attributed to the cause of its last input.
        let mut cause = NO_CAUSE;
        for message in early {
            cause = self.handle_message(node_index, message);
        }
        for (_, event) in local_events.into_iter().filter(|(due, _)| *due <= now) {
            cause = self.handle_local_event(node_index, event);
        }
        for message in late {
            cause = self.handle_message(node_index, message);
        }
        self.drain(node_index, cause);
    }

    /// The internal events of a node with their times, earliest first.
    fn local_events(&self, node_index: usize) -> [(u64, LocalEvent); 6] {
        let node = self.node(node_index);
        let mut events = [
            (node.sync_due(), LocalEvent::Sync),
            (node.apply_due(), LocalEvent::Apply),
            (node.deadline(), LocalEvent::Timer),
            (node.snapshot_write_due(), LocalEvent::SnapshotWritten),
            (node.snapshot_sync_due(), LocalEvent::SnapshotStaged),
            (node.snapshots.resend_at(), LocalEvent::Resend),
        ];
        events.sort_by_key(|(due, _)| *due);
        events
    }

    /// Feeds a message to a node, without polling its outputs. Returns the ID of the trace event
    /// that caused the message.
    fn handle_message(&mut self, node_index: usize, envelope: Envelope) -> TraceEventId {
        let Endpoint::Node(from) = envelope.from else {
            return match envelope.content {
                Content::Request(request) => self.handle_client_request(node_index, request),
                _ => NO_CAUSE,
            };
        };
        match envelope.content {
            Content::Peer(message) => {
                let node = self.node(node_index);
                let raft = node.raft().filter(|_| !node.is_paused(self.world.now));
                // The checks of the election timer compare the core's state before and after the
                // message, so save that state in `arrival`. Skip those checks if the message will
                // never reach the core, because the replica is paused.
                let arrival = raft.map(|raft| Arrival::new(raft, &message));
                if let Some(arrival) = &arrival {
                    self.checks.on_arrival(arrival);
                }
                self.handle_input(node_index, envelope.cause, ReplicaInput::Message(message));
                let group = &mut self.world.groups[self.index];
                let node = group.nodes[node_index].with_process(&self.world.machines);
                if let (Some(arrival), Some(raft)) = (arrival, node.raft()) {
                    let now = node.time(self.world.now);
                    group.checks.on_handled(raft, now, arrival);
                }
                envelope.cause
            }
            Content::Chunk(chunk) => self.on_chunk(node_index, from, &chunk, envelope.cause),
            Content::ChunkAck(ack) => self.on_chunk_ack(node_index, from, &ack, envelope.cause),
            Content::Request(_) | Content::Reply(_) | Content::Packet(_) => NO_CAUSE,
        }
    }

    /// Feeds an internal event to a node, without polling its outputs. Returns the ID of the trace
    /// event that caused it.
    fn handle_local_event(&mut self, node_index: usize, event: LocalEvent) -> TraceEventId {
        match event {
            LocalEvent::Sync => self.complete_sync(node_index),
            LocalEvent::Apply => self.complete_apply(node_index),
            LocalEvent::Timer => {
                let cause = self.nodes[node_index].timer_cause;
                self.handle_input(node_index, cause, ReplicaInput::Deadline);
                cause
            }
            LocalEvent::SnapshotWritten => self.snapshot_taken(node_index),
            LocalEvent::SnapshotStaged => self.snapshot_synced(node_index),
            LocalEvent::Resend => self.resend(node_index),
        }
    }

    /// Feeds one input to a replica, if it runs; `cause` is the event that led to it.
    pub(super) fn handle_input(
        &mut self,
        node_index: usize,
        cause: TraceEventId,
        input: ReplicaInput,
    ) {
        if self.node(node_index).replica().is_some() {
            let now = self.world.now;
            self.node_mut(node_index).input(now, input);
            self.after_input(node_index, cause);
        }
    }

    /// Collects the trace events of an input, and runs the checks that do not depend on the
    /// outputs.
    pub(super) fn after_input(&mut self, node_index: usize, cause: TraceEventId) {
        self.collect_trace_events(node_index, cause);
        self.world.groups[self.index].check_input(node_index, &self.world.machines);
    }

    /// Completes the pending write now, regardless of its scheduled time.
    pub(super) fn complete_write(&mut self, node_index: usize) {
        let cause = self.complete_sync(node_index);
        self.drain(node_index, cause);
    }

    /// Completes the running fsync and reports its result to the core. Returns the event that
    /// caused it.
    fn complete_sync(&mut self, node_index: usize) -> TraceEventId {
        if self.nodes[node_index].fails_next_write {
            return self.inject_sync_failure(node_index);
        }
        let Some(synced) = self.nodes[node_index].finish_sync() else {
            return NO_CAUSE;
        };
        let seq = synced.seq;
        let cause = synced.cause;
        if synced.failed {
            return self.report_failed_sync(node_index, synced);
        }
        let id = self.nodes[node_index].id;
        self.checks.on_persisted(id, seq);
        // Truncating this log must not leave a committed entry without a quorum.
        if let Some(cut) = synced.truncated_from {
            self.check_disks_from(cut.0);
        }
        self.handle_input(node_index, cause, ReplicaInput::Persisted(seq));
        cause
    }

    /// Fails the pending fsync and reports the error to the core.
    fn inject_sync_failure(&mut self, node_index: usize) -> TraceEventId {
        let failed = self.nodes[node_index].fail_sync();
        failed.map_or(NO_CAUSE, |failed| {
            self.report_failed_sync(node_index, failed)
        })
    }

    /// Reports a failed fsync to the core. A prefix of its writes, even a truncation, may have
    /// persisted.
    fn report_failed_sync(&mut self, node_index: usize, failed: SyncResult) -> TraceEventId {
        let seq = failed.seq;
        let cause = failed.cause;
        if let Some(cut) = failed.truncated_from {
            self.check_disks_from(cut.0);
        }
        self.handle_input(node_index, cause, ReplicaInput::PersistFailed(seq));
        cause
    }

    fn complete_apply(&mut self, node_index: usize) -> TraceEventId {
        let cause = self.nodes[node_index].apply_cause;
        self.apply(node_index, cause);
        cause
    }

    /// Applies the pending batch to the state machine.
    pub(super) fn apply(&mut self, node_index: usize, cause: TraceEventId) {
        let now = self.world.now;
        self.node_mut(node_index).apply(now);
        self.after_input(node_index, cause);
    }

    fn handle_client_request(&mut self, node_index: usize, request: ClientRequest) -> TraceEventId {
        let now = self.nodes[node_index].time(self.world.now);
        if let Some(reply) = self.node_mut(node_index).handle_request(now, request) {
            // Only a stale read is served at once. Its reply states a maximum `age` of the data,
            // which the checks verify, allowing for clock drift.
            if let ReplyBody::Read { applied, age, .. } = &reply.result {
                let drift = self.setup.faults.clocks.drift_ppm;
                self.checks.on_stale_read(reply.node, *applied, *age, drift);
            }
            self.reply(reply);
        }
        self.after_input(node_index, NO_CAUSE);
        NO_CAUSE
    }

    /// Schedules the node's next event, after starting the pending work of its disk and state
    /// machine.
    pub(super) fn schedule_node(&mut self, node_index: usize) {
        let now = self.world.now;
        let model = self.setup.disk;
        let node = &mut self.world.groups[self.index].nodes[node_index];
        if node.condition == NodeCondition::Up {
            node.start_sync(now, &model);
        }
        let due = self.node(node_index).due();
        let due = if due == NEVER { NEVER } else { due.max(now) };
        self.world.queue.set(self.index, node_index, due);
        self.world
            .schedule_process(self.nodes[node_index].machine_id);
    }
}
