//! The host's event loop around one core.
//!
//! An idle host processes each input as it arrives and drains the core. Occasionally a host is
//! *busy* ([`HostModel`](crate::HostModel)). Its inputs then queue up and are fed as one batch
//! before a single drain, as the core's contract allows (`raftwerk_core::io`). A frozen host
//! processes nothing until it resumes.

use super::World;
use crate::checks::Arrival;
use crate::disk::SyncResult;
use crate::network::{ClientRequest, Content, Flight, Place, ReplyBody};
use crate::node::MAX_INBOX;
use crate::queue::NEVER;
use raftwerk_node::Input;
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
    Taken,
    /// A received snapshot is on disk.
    Staged,
    /// A snapshot chunk was not acknowledged in time.
    Resend,
}

impl World {
    /// Drops an arriving message, delivers it, or queues it at a busy or frozen node.
    pub(super) fn arrive(&mut self, flight: Flight) {
        if flight.lost || self.network.blocks(&flight) || !self.is_accepted(&flight) {
            return;
        }
        let at = match flight.to {
            Place::Node(node) => node as usize - 1,
            Place::Client(client) => return self.client_hears(client as usize - 1, flight),
        };
        let now = self.now;
        let node = &mut self.group.nodes[at];
        let keep = match node.condition {
            NodeCondition::Up => node.is_busy(now, &self.host),
            NodeCondition::Frozen => true,
            NodeCondition::Crashed | NodeCondition::Unknown => return,
        };
        if !keep {
            let cause = self.take_message(at, flight);
            return self.drain(at, cause);
        }
        if node.inbox.len() < MAX_INBOX {
            node.inbox.push_back(flight);
        }
        self.arrange_node(at);
    }

    /// Handles a node's next internal event.
    pub(super) fn node_due(&mut self, at: usize) {
        let machine = self.nodes[at].machine;
        if self.nodes[at].sync_due() <= self.now
            && !self.survives_hook(machine, |it, world| it.before_sync(world, machine))
        {
            return;
        }

        let now = self.now;
        let node = &mut self.group.nodes[at];
        if node.busy_until.is_some_and(|until| until <= now) {
            return self.take_up_all(at);
        }
        if node.is_busy(now, &self.host) {
            return self.arrange_node(at);
        }
        let [(_, first), ..] = self.own(at);
        let cause = self.take_own(at, first);
        self.drain(at, cause);
    }

    /// Ends a host's busy period: feeds all queued inputs, then drains once.
    fn take_up_all(&mut self, at: usize) {
        let (now, own) = (self.now, self.own(at));
        let node = &mut self.group.nodes[at];
        node.busy_until = None;
        let mut first = std::mem::take(&mut node.inbox);
        // A host may process its messages or its disk events first.
        let then = first.split_off(node.busy.within(0, first.len() as u64) as usize);
        let mut cause = 0;
        for message in first {
            cause = self.take_message(at, message);
        }
        for (_, own) in own.into_iter().filter(|(due, _)| *due <= now) {
            cause = self.take_own(at, own);
        }
        for message in then {
            cause = self.take_message(at, message);
        }
        self.drain(at, cause);
    }

    /// The internal events of a node with their times, earliest first.
    fn own(&self, at: usize) -> [(u64, LocalEvent); 6] {
        let node = self.node(at);
        let mut own = [
            (node.sync_due(), LocalEvent::Sync),
            (node.apply_due(), LocalEvent::Apply),
            (node.deadline(), LocalEvent::Timer),
            (node.taken_due(), LocalEvent::Taken),
            (node.synced_due(), LocalEvent::Staged),
            (node.snapshots.resend_at(), LocalEvent::Resend),
        ];
        own.sort_by_key(|(due, _)| *due);
        own
    }

    /// Feeds a message without draining. Returns the event that caused it.
    fn take_message(&mut self, at: usize, flight: Flight) -> u64 {
        let Place::Node(from) = flight.from else {
            return match flight.content {
                Content::Request(request) => self.node_asked(at, request),
                _ => 0,
            };
        };
        match flight.content {
            Content::Peer(message) => {
                let node = self.node(at);
                let raft = node
                    .raft()
                    .filter(|_| !node.is_paused(self.now) && !self.is_excluded(node.machine));
                let arrival = raft.map(|raft| Arrival::new(raft, &message));
                arrival
                    .iter()
                    .for_each(|arrival| self.checks.on_arrival(arrival));
                self.give(at, flight.cause, Input::Message(message));
                let group = &mut *self.group;
                let node = group.nodes[at].on(&self.machines);
                if let (Some(arrival), Some(raft)) = (arrival, node.raft()) {
                    let now = node.time(self.now);
                    group.checks.on_handled(raft, now, arrival);
                }
                flight.cause
            }
            Content::Chunk(chunk) => self.chunk_arrives(at, from, &chunk, flight.cause),
            Content::ChunkAck(got) => self.got_arrives(at, from, &got, flight.cause),
            Content::Request(_) | Content::Reply(_) | Content::Packet(_) => 0,
        }
    }

    /// Feeds an internal event without draining. Returns the event that caused it.
    fn take_own(&mut self, at: usize, own: LocalEvent) -> u64 {
        match own {
            LocalEvent::Sync => self.sync_done(at),
            LocalEvent::Apply => self.apply_done(at),
            LocalEvent::Timer => {
                let cause = self.nodes[at].timer_cause;
                self.give(at, cause, Input::Deadline);
                cause
            }
            LocalEvent::Taken => self.snapshot_taken(at),
            LocalEvent::Staged => self.snapshot_synced(at),
            LocalEvent::Resend => self.resend(at),
        }
    }

    /// Feeds one input to a replica, if it runs; `cause` is the event that led to it.
    pub(super) fn give(&mut self, at: usize, cause: u64, input: Input) {
        if self.node(at).replica().is_some() {
            let now = self.now;
            self.node_mut(at).input(now, input);
            self.input_given(at, cause);
        }
    }

    pub(super) fn input_given(&mut self, at: usize, cause: u64) {
        self.hear_events(at, cause);
        self.group.check_input(at, &self.machines);
    }

    /// Completes the pending write now, regardless of its scheduled time.
    pub(super) fn complete_write(&mut self, at: usize) {
        let cause = self.sync_done(at);
        self.drain(at, cause);
    }

    fn sync_done(&mut self, at: usize) -> u64 {
        if self.nodes[at].failing {
            return self.sync_failed(at);
        }
        let Some(synced) = self.nodes[at].finish_sync() else {
            return 0;
        };
        let (seq, cause) = (synced.seq, synced.cause);
        if synced.failed {
            return self.report_failed(at, synced);
        }
        let id = self.nodes[at].id;
        self.checks.on_persisted(id, seq);
        if let Some(cut) = synced.cut {
            self.check_disks_from(cut.0);
        }
        self.give(at, cause, Input::Persisted(seq));
        cause
    }

    /// Fails the pending fsync and reports the error to the core.
    fn sync_failed(&mut self, at: usize) -> u64 {
        let failed = self.nodes[at].fail_sync();
        failed.map_or(0, |failed| self.report_failed(at, failed))
    }

    fn report_failed(&mut self, at: usize, failed: SyncResult) -> u64 {
        let (seq, cause) = (failed.seq, failed.cause);
        if let Some(cut) = failed.cut {
            self.check_disks_from(cut.0);
        }
        self.give(at, cause, Input::PersistFailed(seq));
        cause
    }

    fn apply_done(&mut self, at: usize) -> u64 {
        let cause = self.nodes[at].apply_cause;
        self.apply(at, cause);
        cause
    }

    /// Applies the pending batch to the state machine.
    pub(super) fn apply(&mut self, at: usize, cause: u64) {
        let now = self.now;
        self.node_mut(at).apply(now);
        self.input_given(at, cause);
    }

    fn node_asked(&mut self, at: usize, request: ClientRequest) -> u64 {
        let now = self.nodes[at].time(self.now);
        if let Some(reply) = self.node_mut(at).ask(now, request) {
            if let ReplyBody::Read { applied, age, .. } = &reply.result {
                let drift = self.setup.faults.clocks.drift_ppm;
                self.checks.on_stale(reply.node, *applied, *age, drift);
            }
            self.reply(reply);
        }
        self.input_given(at, 0);
        0
    }

    /// Schedules the node's next event, after starting the pending work of its disk and state
    /// machine.
    pub(super) fn arrange_node(&mut self, at: usize) {
        let (now, model) = (self.now, self.setup.disk);
        let node = &mut self.group.nodes[at];
        if node.condition == NodeCondition::Up {
            node.start_sync(now, &model);
        }
        let due = self.node(at).due();
        let due = if due == NEVER { NEVER } else { due.max(now) };
        self.queue.set(self.group.selected, at, due);
        self.arrange_process(self.nodes[at].machine);
    }
}
