//! The simulated network: delay, loss, duplication, reordering, and one-way cuts and clogs.
//!
//! A message that will be lost stays in flight with a mark, so that the web UI can show the loss. A
//! cut direction drops messages that are sent or arrive during the cut. A clogged direction queues
//! arriving messages and later releases them all at once (`clogs`). Clients are never cut off, but
//! their messages can be delayed, lost, duplicated and reordered. Messages beyond [`MAX_IN_FLIGHT`]
//! are dropped immediately.

mod clogs;
mod content;
mod envelope;
mod packet;
mod quality;

use crate::base::cause::{NO_CAUSE, TraceEventId};
use crate::base::fault_counts::{Class, FaultCounts};
use crate::base::queue::Queue;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::NetworkModel;
use clogs::Clogs;
pub(crate) use content::{
    Chunk, ChunkAck, ClientRequest, Content, Endpoint, Reply, ReplyBody, RequestBody,
};
pub(crate) use envelope::Envelope;
use envelope::foreign_copy;
pub(crate) use packet::{Packet, RequestId, ServedReply};
use quality::LinkOverrides;
use raftwerk_wire::view::StalledLink;
use std::hash::{Hash, Hasher};

/// Maximum number of messages in flight.
pub(crate) const MAX_IN_FLIGHT: usize = 4_096;

/// Random streams of one sender.
#[derive(Clone, Debug, Hash)]
struct SenderRng {
    delay: Stream,
    loss: Stream,
    duplicate: Stream,
    reorder: Stream,
    foreign: Stream,
}

impl SenderRng {
    fn new(seed: u64, sender: u64) -> SenderRng {
        SenderRng {
            delay: Stream::new(seed, Purpose::Delay, sender),
            loss: Stream::new(seed, Purpose::Loss, sender),
            duplicate: Stream::new(seed, Purpose::Duplicate, sender),
            reorder: Stream::new(seed, Purpose::Reorder, sender),
            foreign: Stream::new(seed, Purpose::ForeignMessage, sender),
        }
    }
}

/// The senders of one group. Each has its own random streams, so a group also replays on its own.
#[derive(Clone, Debug)]
struct GroupEndpoints {
    /// The machine of each replica.
    machines: Vec<u64>,
    /// Replicas first, then clients.
    rng: Vec<SenderRng>,
}

impl GroupEndpoints {
    fn rng_of(&mut self, sender: Endpoint) -> &mut SenderRng {
        // Node IDs and client IDs both start at 1.
        let number = match sender {
            Endpoint::Node(node) => node as usize,
            Endpoint::Client(client) => self.machines.len() + client as usize,
        };
        &mut self.rng[number - 1]
    }

    /// Maps replica IDs to machines, because links connect machines. An ID that has no replica in
    /// this group stays as it is.
    fn link(&self, from: Endpoint, to: Endpoint) -> (Endpoint, Endpoint) {
        let locate = |endpoint| match endpoint {
            Endpoint::Node(id) => {
                Endpoint::Node(*self.machines.get(id as usize - 1).unwrap_or(&id))
            }
            client => client,
        };
        (locate(from), locate(to))
    }
}

/// A group's index, a sender and a receiver.
pub(crate) type Route = (usize, Endpoint, Endpoint);

/// In-flight messages and link states.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    pub model: NetworkModel,
    /// User overrides of the model.
    pub overrides: LinkOverrides,
    nodes: u64,
    /// Bit `to` of `cuts[from]` is set if node `from` cannot reach node `to`. Index 0 is unused.
    cuts: Vec<u32>,
    clogs: Clogs,
    /// A slab of messages. An arrival event refers to its message by slot.
    in_flight: Vec<Option<Envelope>>,
    free_slots: Vec<u32>,
    /// The ID of the newest message.
    last_id: u64,
    groups: Vec<GroupEndpoints>,
    /// The slots of new messages that are not yet labeled with the trace event that caused them.
    pub slots_without_cause: Vec<u32>,
    /// Counts of the injected message faults.
    pub injected: FaultCounts,
}

impl Network {
    pub fn new(model: NetworkModel, nodes: u64) -> Network {
        Network {
            model,
            overrides: LinkOverrides::default(),
            nodes,
            cuts: vec![0; nodes as usize + 1],
            clogs: Clogs::default(),
            in_flight: Vec::new(),
            free_slots: Vec::new(),
            last_id: 0,
            groups: Vec::new(),
            slots_without_cause: Vec::new(),
            injected: FaultCounts::default(),
        }
    }

    /// Adds the next group, without replicas.
    pub fn add_group(&mut self, seed: u64, clients: u64) {
        // Client streams are numbered far above all nodes, so that adding a node does not shift
        // their draws.
        let rng = (1..=clients).map(|client| SenderRng::new(seed, 1_000 + client));
        self.groups.push(GroupEndpoints {
            machines: Vec::new(),
            rng: rng.collect(),
        });
    }

    /// Adds a group's next replica.
    pub fn add_replica(&mut self, group: usize, seed: u64, machine: u64) {
        let GroupEndpoints { machines, rng } = &mut self.groups[group];
        rng.insert(
            machines.len(),
            SenderRng::new(seed, machines.len() as u64 + 1),
        );
        machines.push(machine);
    }

    /// Adds a machine on the same side of every cut as `neighbor`.
    pub fn add_machine(&mut self, neighbor: u64) {
        self.nodes += 1;
        let node = self.nodes;
        // Copy the neighbor's outgoing cuts, and then its incoming cuts.
        self.cuts.push(self.cuts[neighbor as usize]);
        for other in 1..node {
            let cut = self.is_cut(Endpoint::Node(other), Endpoint::Node(neighbor));
            self.set_cut(other, node, cut);
        }
    }

    /// Sends a message. Draws its delay, and whether it is lost, reordered, duplicated or
    /// accompanied by a message from another cluster.
    pub fn send(&mut self, queue: &mut Queue, now: u64, route: Route, content: Content) {
        let (group, sender, receiver) = route;
        let (from, to) = self.groups[group].link(sender, receiver);
        let model = self.overrides.apply(self.model, from, to);
        let rng = self.groups[group].rng_of(sender);
        let mut delay = rng.delay.within(model.delay_min, model.delay_max);
        let injected = &mut self.injected;
        let lost = injected.count_if(Class::MessageLost, rng.loss.chance(model.loss_per_million));
        let is_delayed = rng.reorder.chance(model.reorder_per_million);
        if injected.count_if(Class::MessageDelayed, is_delayed) {
            delay += rng.reorder.within(0, model.reorder_extra);
        }
        let is_duplicated = rng.duplicate.chance(model.duplicate_per_million);
        // A duplicate may take up to three times the maximum delay, so that it often arrives after
        // newer messages.
        let duplicate_delay = injected
            .count_if(Class::MessageDuplicated, is_duplicated)
            .then(|| rng.duplicate.within(model.delay_min, 3 * model.delay_max));
        // Sometimes a stray copy with another cluster's ID arrives too.
        let foreign = match &content {
            Content::Peer(message) if rng.foreign.chance(model.foreign_per_million) => {
                let delay = rng.foreign.within(model.delay_min, model.delay_max);
                // The copy has the same term as the original, or the next term.
                let term_offset = rng.foreign.below(2);
                Some((delay, Content::Peer(foreign_copy(message, term_offset))))
            }
            _ => None,
        };
        injected.count_if(Class::ForeignMessage, foreign.is_some());
        let lost = lost || self.is_cut(from, to);
        if let Some((delay, foreign)) = foreign {
            self.enqueue(queue, now, now + delay, route, lost, foreign);
        }
        if !lost && let Some(delay) = duplicate_delay {
            self.enqueue(queue, now, now + delay, route, lost, content.clone());
        }
        self.enqueue(queue, now, now + delay, route, lost, content);
    }

    /// Sends a packet between two machines, to arrive at the given time.
    pub fn send_packet(
        &mut self,
        queue: &mut Queue,
        sent: u64,
        due: u64,
        (from, to): (u64, u64),
        packet: Box<Packet>,
    ) {
        // Route the packet through the first Raft group, whose replica IDs equal the machine IDs.
        let main_group = 0;
        let route = (main_group, Endpoint::Node(from), Endpoint::Node(to));
        let lost = false;
        self.enqueue(queue, sent, due, route, lost, Content::Packet(packet));
        // No trace event causes a packet, so it must not be labeled with one later.
        self.slots_without_cause.pop();
    }

    /// A message's endpoints, with machines in place of replicas.
    pub fn link_of(&self, envelope: &Envelope) -> (Endpoint, Endpoint) {
        self.groups[envelope.group].link(envelope.from, envelope.to)
    }

    /// Whether a message's link is cut.
    pub fn blocks(&self, envelope: &Envelope) -> bool {
        let (from, to) = self.link_of(envelope);
        self.is_cut(from, to)
    }

    /// Stores a message and schedules its arrival at `due`. Drops it if the network is full.
    fn enqueue(
        &mut self,
        queue: &mut Queue,
        sent: u64,
        due: u64,
        (group, from, to): Route,
        lost: bool,
        content: Content,
    ) {
        if self.count() >= MAX_IN_FLIGHT {
            return;
        }
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.in_flight.push(None);
            self.in_flight.len() as u32 - 1
        });
        let seq = queue.arrive(due, slot);
        self.last_id += 1;
        let id = self.last_id;
        let envelope = Envelope {
            id,
            seq,
            group,
            from,
            to,
            sent,
            due,
            lost,
            cause: NO_CAUSE,
            content,
        };
        self.in_flight[slot as usize] = Some(envelope);
        self.slots_without_cause.push(slot);
    }

    /// Requeues a held-back message for immediate delivery.
    pub fn requeue(&mut self, queue: &mut Queue, now: u64, envelope: Envelope) {
        let route = (envelope.group, envelope.from, envelope.to);
        let cause = envelope.cause;
        let lost = false;
        self.enqueue(queue, envelope.sent, now, route, lost, envelope.content);
        // Keep the original cause instead of attributing the message to this step.
        let slot = self.slots_without_cause.pop();
        if let Some(envelope) = slot.and_then(|slot| self.in_flight[slot as usize].as_mut()) {
            envelope.cause = cause;
        }
    }

    /// Labels the messages sent since the last call with the ID of the trace event that caused
    /// them.
    pub fn set_cause_of_new_messages(&mut self, cause: TraceEventId) {
        for slot in self.slots_without_cause.drain(..) {
            if let Some(envelope) = &mut self.in_flight[slot as usize] {
                envelope.cause = cause;
            }
        }
    }

    /// Takes an arriving message, if it is still in flight and no clog holds it back.
    ///
    /// `seq` is the arrival event's sequence number. A message stores the number of its latest
    /// arrival event, so an event with another number has been cancelled.
    pub fn arrive(&mut self, slot: u32, seq: u64) -> Option<Envelope> {
        let envelope = self.in_flight[slot as usize].as_mut();
        let envelope = envelope.filter(|envelope| envelope.seq == seq)?;
        let link = self.groups[envelope.group].link(envelope.from, envelope.to);
        if self.clogs.try_queue(envelope, link) {
            self.injected.count(Class::MessageClogged);
            envelope.hold();
            return None;
        }
        let envelope = self.in_flight[slot as usize].take()?;
        self.free_slots.push(slot);
        Some(envelope)
    }

    /// Whether a scheduled arrival is still going to happen.
    pub fn is_in_flight(&self, slot: u32, seq: u64) -> bool {
        self.in_flight[slot as usize]
            .as_ref()
            .is_some_and(|envelope| envelope.seq == seq)
    }

    fn slot_of(&self, id: u64) -> Option<usize> {
        let has_id = |envelope: &Option<Envelope>| {
            envelope.as_ref().is_some_and(|envelope| envelope.id == id)
        };
        self.in_flight.iter().position(has_id)
    }

    /// The message with this ID.
    pub fn find(&self, id: u64) -> Option<&Envelope> {
        self.in_flight[self.slot_of(id)?].as_ref()
    }

    /// Drops an in-flight message.
    pub fn drop_message(&mut self, id: u64) {
        if let Some(slot) = self.slot_of(id) {
            self.in_flight[slot] = None;
            self.free_slots.push(slot as u32);
        }
    }

    /// Delivers a message now, even if it was marked as lost.
    pub fn deliver_now(&mut self, queue: &mut Queue, now: u64, id: u64) {
        let Some(slot) = self.slot_of(id) else {
            return;
        };
        if let Some(envelope) = &mut self.in_flight[slot] {
            envelope.due = now;
            envelope.lost = false;
            envelope.seq = queue.arrive(now, slot as u32);
        }
    }

    /// Holds a message in flight by cancelling its arrival event.
    pub fn hold(&mut self, id: u64) {
        if let Some(slot) = self.slot_of(id)
            && let Some(envelope) = &mut self.in_flight[slot]
        {
            envelope.hold();
        }
    }

    /// Releases a held message, which then arrives after the link's minimum delay.
    pub fn release(&mut self, queue: &mut Queue, now: u64, id: u64) {
        let Some(slot) = self.slot_of(id) else {
            return;
        };
        if let Some(envelope) = &mut self.in_flight[slot] {
            let model = self.overrides.apply(self.model, envelope.from, envelope.to);
            let due = now + model.delay_min;
            envelope.due = due;
            envelope.seq = queue.arrive(due, slot as u32);
        }
    }

    /// Sends a second copy of a message, with its own delay.
    pub fn duplicate(&mut self, queue: &mut Queue, now: u64, id: u64) {
        let Some(envelope) = self.find(id).cloned() else {
            return;
        };

        let model = self.overrides.apply(self.model, envelope.from, envelope.to);
        let rng = &mut self.groups[envelope.group].rng_of(envelope.from).duplicate;
        let delay = rng.within(model.delay_min, model.delay_max);
        let route = (envelope.group, envelope.from, envelope.to);
        let lost = self.blocks(&envelope);
        self.enqueue(queue, now, now + delay, route, lost, envelope.content);
        self.set_cause_of_new_messages(envelope.cause);
    }

    /// Whether the direction from `from` to `to` is cut.
    pub fn is_cut(&self, from: Endpoint, to: Endpoint) -> bool {
        match (from, to) {
            (Endpoint::Node(from), Endpoint::Node(to)) => self.cuts[from as usize] & (1 << to) != 0,
            _ => false,
        }
    }

    /// Cuts or restores one direction.
    pub fn set_cut(&mut self, from: u64, to: u64, cut: bool) {
        if cut {
            self.cuts[from as usize] |= 1 << to;
        } else {
            self.cuts[from as usize] &= !(1 << to);
        }
    }

    /// Restores every direction.
    pub fn heal(&mut self) {
        self.cuts.fill(0);
    }

    /// Clogs one direction: it queues its messages until it is unclogged.
    pub fn clog(&mut self, from: u64, to: u64) {
        self.clogs.begin(from, to);
    }

    /// Ends a clog: the direction releases all its messages at once.
    pub fn unclog(&mut self, queue: &mut Queue, now: u64, from: u64, to: u64) {
        for id in self.clogs.end(from, to) {
            let Some(slot) = self.slot_of(id) else {
                continue;
            };
            let held = self.in_flight[slot].as_mut();
            if let Some(envelope) = held.filter(|envelope| envelope.is_held()) {
                envelope.due = now;
                envelope.seq = queue.arrive(now, slot as u32);
            }
        }
    }

    /// Ends every clog.
    pub fn unclog_all(&mut self, queue: &mut Queue, now: u64) {
        for (from, to) in self.clogs.links() {
            self.unclog(queue, now, from, to);
        }
    }

    /// Whether one direction is clogged.
    pub fn is_clogged(&self, from: u64, to: u64) -> bool {
        self.clogs.is_clogged(from, to)
    }

    /// The clogged directions in order, each with its number of queued messages.
    pub fn clogged(&self) -> Vec<StalledLink> {
        if self.clogs.is_empty() {
            return Vec::new();
        }
        let held = self
            .in_flight
            .iter()
            .flatten()
            .filter(|envelope| envelope.is_held());
        let held_ids: Vec<u64> = held.map(|envelope| envelope.id).collect();
        // A clog still lists messages that have since been dropped, so count only those still held.
        let clog = |(from, to, ids): (u64, u64, &[u64])| StalledLink {
            from,
            to,
            held: ids.iter().filter(|id| held_ids.contains(id)).count(),
        };
        self.clogs.all().map(clog).collect()
    }

    /// Modifies in-flight messages, which checksums rule out on a real network.
    pub fn forge(&mut self, mut change: impl FnMut(&mut Content)) {
        let in_flight = self.in_flight.iter_mut().flatten();
        in_flight.for_each(|envelope| change(&mut envelope.content));
    }

    /// A group's in-flight messages, ordered by ID.
    pub fn in_flight(&self, group: usize) -> Vec<&Envelope> {
        let mut in_flight: Vec<&Envelope> = self
            .in_flight
            .iter()
            .flatten()
            .filter(|envelope| envelope.group == group)
            .collect();
        in_flight.sort_unstable_by_key(|envelope| envelope.id);
        in_flight
    }

    /// The number of messages in flight.
    pub fn count(&self) -> usize {
        self.in_flight.len() - self.free_slots.len()
    }

    /// Approximate memory use in bytes.
    pub fn memory(&self) -> u64 {
        (self.in_flight.len() * size_of::<Option<Envelope>>()) as u64
    }

    /// Hashes all state that affects future events.
    pub fn hash(&self, group: usize, hasher: &mut impl Hasher) {
        (&self.cuts, &self.clogs, &self.overrides).hash(hasher);
        self.groups[group].rng.hash(hasher);
        hasher.write_u64(self.last_id);
        for envelope in self.in_flight(group) {
            let Envelope {
                id,
                seq,
                from,
                to: receiver,
                due,
                lost,
                ..
            } = envelope;
            (id, seq, from, receiver, due, lost).hash(hasher);
            envelope.content.hash(hasher);
        }
    }
}
