//! The simulated network: delay, loss, duplication, reordering, and one-way cuts and clogs.
//!
//! A message that will be lost stays in flight with a mark, so that the web UI can show the loss. A
//! cut direction drops messages that are sent or arrive during the cut. A clogged direction queues
//! arriving messages and later releases them all at once (`clogs`). Clients are never cut off, but
//! their messages can be delayed, lost, duplicated and reordered. Messages beyond [`MAX_FLIGHTS`]
//! are dropped immediately.

mod clogs;
mod content;
mod envelope;
mod quality;

use crate::faults::{Class, FaultCounts};
use crate::machine::Packet;
use crate::queue::{NEVER, Queue};
use crate::rng::{Purpose, Stream};
use crate::setup::NetworkModel;
use clogs::Clogs;
pub(crate) use content::{
    Chunk, ChunkAck, ClientRequest, Content, Place, Reply, ReplyBody, RequestBody,
};
pub(crate) use envelope::Flight;
use envelope::{HELD, stray};
use quality::Qualities;
use raftwerk_wire::view::Clog;
use std::hash::{Hash, Hasher};

/// Maximum number of messages in flight.
pub(crate) const MAX_FLIGHTS: usize = 4_096;

/// Random streams of one sender.
#[derive(Clone, Debug, Hash)]
struct SenderRng {
    delay: Stream,
    loss: Stream,
    duplicate: Stream,
    reorder: Stream,
    stranger: Stream,
}

impl SenderRng {
    fn new(seed: u64, sender: u64) -> SenderRng {
        SenderRng {
            delay: Stream::new(seed, Purpose::Delay, sender),
            loss: Stream::new(seed, Purpose::Loss, sender),
            duplicate: Stream::new(seed, Purpose::Duplicate, sender),
            reorder: Stream::new(seed, Purpose::Reorder, sender),
            stranger: Stream::new(seed, Purpose::Stranger, sender),
        }
    }
}

/// The senders of one group. Each has its own random streams, so a group also replays on its own.
#[derive(Clone, Debug)]
struct Endpoints {
    /// The machine of each replica.
    machines: Vec<u64>,
    /// Replicas first, then clients.
    rng: Vec<SenderRng>,
}

impl Endpoints {
    fn rng_of(&mut self, sender: Place) -> &mut SenderRng {
        let number = match sender {
            Place::Node(node) => node as usize,
            Place::Client(client) => self.machines.len() + client as usize,
        };
        &mut self.rng[number - 1]
    }

    /// Maps replica IDs to machines, because links connect machines.
    fn link(&self, from: Place, to: Place) -> (Place, Place) {
        let locate = |place| match place {
            Place::Node(id) => Place::Node(*self.machines.get(id as usize - 1).unwrap_or(&id)),
            client => client,
        };
        (locate(from), locate(to))
    }
}

/// A group's index, a sender and a receiver.
pub(crate) type Route = (usize, Place, Place);

/// In-flight messages and link states.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    pub model: NetworkModel,
    /// User overrides of the model.
    pub qualities: Qualities,
    nodes: u64,
    /// For each node, a bit set of the nodes that it cannot reach.
    cuts: Vec<u32>,
    clogs: Clogs,
    flights: Vec<Option<Flight>>,
    free: Vec<u32>,
    last_id: u64,
    groups: Vec<Endpoints>,
    /// The slots filled in this step. Their cause is recorded when the step ends.
    pub fresh: Vec<u32>,
    /// Counts of the injected message faults.
    pub injected: FaultCounts,
}

impl Network {
    pub fn new(model: NetworkModel, nodes: u64) -> Network {
        Network {
            model,
            qualities: Qualities::default(),
            nodes,
            cuts: vec![0; nodes as usize + 1],
            clogs: Clogs::default(),
            flights: Vec::new(),
            free: Vec::new(),
            last_id: 0,
            groups: Vec::new(),
            fresh: Vec::new(),
            injected: FaultCounts::default(),
        }
    }

    /// Adds the next group, without replicas.
    pub fn add_group(&mut self, seed: u64, clients: u64) {
        // Client streams are numbered far above all nodes, so that adding a node does not shift their draws.
        let rng = (1..=clients).map(|client| SenderRng::new(seed, 1_000 + client));
        self.groups.push(Endpoints {
            machines: Vec::new(),
            rng: rng.collect(),
        });
    }

    /// Adds a group's next replica.
    pub fn add_replica(&mut self, group: usize, seed: u64, machine: u64) {
        let Endpoints { machines, rng } = &mut self.groups[group];
        rng.insert(
            machines.len(),
            SenderRng::new(seed, machines.len() as u64 + 1),
        );
        machines.push(machine);
    }

    /// Adds a machine on the same side of every cut as `beside`.
    pub fn add_machine(&mut self, beside: u64) {
        self.nodes += 1;
        let node = self.nodes;
        self.cuts.push(self.cuts[beside as usize]);
        for other in 1..node {
            let cut = self.is_cut(Place::Node(other), Place::Node(beside));
            self.set_cut(other, node, cut);
        }
    }

    /// Sends a message, which may be lost or duplicated.
    pub fn send(&mut self, queue: &mut Queue, now: u64, route: Route, content: Content) {
        let (group, sender, receiver) = route;
        let (from, to) = self.groups[group].link(sender, receiver);
        let model = self.qualities.apply(self.model, from, to);
        let rng = self.groups[group].rng_of(sender);
        let mut delay = rng.delay.within(model.delay_min, model.delay_max);
        let injected = &mut self.injected;
        let lost = injected.if_so(Class::Lost, rng.loss.chance(model.loss_per_million));
        let held_up = rng.reorder.chance(model.reorder_per_million);
        if injected.if_so(Class::HeldUp, held_up) {
            delay += rng.reorder.within(0, model.reorder_extra);
        }
        let doubled = rng.duplicate.chance(model.duplicate_per_million);
        let second = injected
            .if_so(Class::Doubled, doubled)
            .then(|| rng.duplicate.within(model.delay_min, 3 * model.delay_max));
        let stray = match &content {
            Content::Peer(message) if rng.stranger.chance(model.strangers_per_million) => {
                let delay = rng.stranger.within(model.delay_min, model.delay_max);
                Some((delay, Content::Peer(stray(message, rng.stranger.below(2)))))
            }
            _ => None,
        };
        injected.if_so(Class::Stranger, stray.is_some());
        let lost = lost || self.is_cut(from, to);
        if let Some((delay, stray)) = stray {
            self.launch(queue, now, now + delay, route, lost, stray);
        }
        if let Some(delay) = second.filter(|_| !lost) {
            self.launch(queue, now, now + delay, route, false, content.clone());
        }
        self.launch(queue, now, now + delay, route, lost, content);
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
        let route = (0, Place::Node(from), Place::Node(to));
        self.launch(queue, sent, due, route, false, Content::Packet(packet));
        self.fresh.pop();
    }

    /// A message's endpoints, with machines in place of replicas.
    pub fn link_of(&self, flight: &Flight) -> (Place, Place) {
        self.groups[flight.group].link(flight.from, flight.to)
    }

    /// Whether a message's link is cut.
    pub fn blocks(&self, flight: &Flight) -> bool {
        let (from, to) = self.link_of(flight);
        self.is_cut(from, to)
    }

    fn launch(
        &mut self,
        queue: &mut Queue,
        sent: u64,
        due: u64,
        (group, from, to): Route,
        lost: bool,
        content: Content,
    ) {
        if self.count() >= MAX_FLIGHTS {
            return;
        }
        let place = self.free.pop().unwrap_or_else(|| {
            self.flights.push(None);
            self.flights.len() as u32 - 1
        });
        let seq = queue.arrive(due, place);
        self.last_id += 1;
        let id = self.last_id;
        let flight = Flight {
            id,
            seq,
            group,
            from,
            to,
            sent,
            due,
            lost,
            cause: 0,
            content,
        };
        self.flights[place as usize] = Some(flight);
        self.fresh.push(place);
    }

    /// Requeues a held-back message for immediate delivery.
    pub fn put_back(&mut self, queue: &mut Queue, now: u64, flight: Flight) {
        let (route, cause) = ((flight.group, flight.from, flight.to), flight.cause);
        self.launch(queue, flight.sent, now, route, false, flight.content);
        let place = self.fresh.pop();
        if let Some(flight) = place.and_then(|place| self.flights[place as usize].as_mut()) {
            flight.cause = cause;
        }
    }

    /// Records the event that caused the messages of this step.
    pub fn caused_by(&mut self, cause: u64) {
        for place in self.fresh.drain(..) {
            if let Some(flight) = &mut self.flights[place as usize] {
                flight.cause = cause;
            }
        }
    }

    /// Takes an arriving message, if it is still in flight and no clog holds it back.
    pub fn arrive(&mut self, place: u32, seq: u64) -> Option<Flight> {
        let flight = self.flights[place as usize].as_mut();
        let flight = flight.filter(|flight| flight.seq == seq)?;
        let ends = self.groups[flight.group].link(flight.from, flight.to);
        if self.clogs.holds_back(flight, ends) {
            self.injected.once(Class::HeldBack);
            (flight.due, flight.seq) = (NEVER, HELD);
            return None;
        }
        let flight = self.flights[place as usize].take()?;
        self.free.push(place);
        Some(flight)
    }

    /// Whether a scheduled arrival is still going to happen.
    pub fn is_in_flight(&self, place: u32, seq: u64) -> bool {
        self.flights[place as usize]
            .as_ref()
            .is_some_and(|flight| flight.seq == seq)
    }

    fn place_of(&self, id: u64) -> Option<usize> {
        let is = |flight: &Option<Flight>| flight.as_ref().is_some_and(|flight| flight.id == id);
        self.flights.iter().position(is)
    }

    /// The message with this ID.
    pub fn find(&self, id: u64) -> Option<&Flight> {
        self.flights[self.place_of(id)?].as_ref()
    }

    /// Drops an in-flight message.
    pub fn lose(&mut self, id: u64) {
        if let Some(place) = self.place_of(id) {
            self.flights[place] = None;
            self.free.push(place as u32);
        }
    }

    /// Delivers a message now, even if it was marked as lost.
    pub fn deliver_now(&mut self, queue: &mut Queue, now: u64, id: u64) {
        let Some(place) = self.place_of(id) else {
            return;
        };
        if let Some(flight) = &mut self.flights[place] {
            flight.due = now;
            flight.lost = false;
            flight.seq = queue.arrive(now, place as u32);
        }
    }

    /// Holds a message in flight by cancelling its arrival event.
    pub fn hold(&mut self, id: u64) {
        if let Some(place) = self.place_of(id)
            && let Some(flight) = &mut self.flights[place]
        {
            (flight.due, flight.seq) = (NEVER, HELD);
        }
    }

    /// Releases a held message.
    pub fn release(&mut self, queue: &mut Queue, now: u64, id: u64) {
        let Some(place) = self.place_of(id) else {
            return;
        };
        if let Some(flight) = &mut self.flights[place] {
            let model = self.qualities.apply(self.model, flight.from, flight.to);
            let due = now + model.delay_min;
            flight.due = due;
            flight.seq = queue.arrive(due, place as u32);
        }
    }

    /// Sends a second copy of a message, with its own delay.
    pub fn double(&mut self, queue: &mut Queue, now: u64, id: u64) {
        let Some(flight) = self.find(id).cloned() else {
            return;
        };

        let model = self.qualities.apply(self.model, flight.from, flight.to);
        let rng = &mut self.groups[flight.group].rng_of(flight.from).duplicate;
        let delay = rng.within(model.delay_min, model.delay_max);
        let (route, lost) = ((flight.group, flight.from, flight.to), self.blocks(&flight));
        self.launch(queue, now, now + delay, route, lost, flight.content);
        self.caused_by(flight.cause);
    }

    /// Whether the direction from `from` to `to` is cut.
    pub fn is_cut(&self, from: Place, to: Place) -> bool {
        match (from, to) {
            (Place::Node(from), Place::Node(to)) => self.cuts[from as usize] & (1 << to) != 0,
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

    /// Clogs one direction.
    pub fn clog(&mut self, from: u64, to: u64) {
        self.clogs.begin(from, to);
    }

    /// Ends a clog: the direction releases all its messages at once.
    pub fn unclog(&mut self, queue: &mut Queue, now: u64, from: u64, to: u64) {
        for id in self.clogs.end(from, to) {
            let Some(place) = self.place_of(id) else {
                continue;
            };
            let held = self.flights[place].as_mut();
            if let Some(flight) = held.filter(|flight| flight.is_held()) {
                (flight.due, flight.seq) = (now, queue.arrive(now, place as u32));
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
    pub fn clogged(&self) -> Vec<Clog> {
        if self.clogs.is_none() {
            return Vec::new();
        }
        let held = self.flights.iter().flatten().filter(|f| f.is_held());
        let held: Vec<u64> = held.map(|flight| flight.id).collect();
        let clog = |(from, to, ids): (u64, u64, &[u64])| Clog {
            from,
            to,
            held: ids.iter().filter(|id| held.contains(id)).count(),
        };
        self.clogs.all().map(clog).collect()
    }

    /// Modifies in-flight messages, which checksums rule out on a real network.
    pub fn forge(&mut self, mut change: impl FnMut(&mut Content)) {
        let flights = self.flights.iter_mut().flatten();
        flights.for_each(|flight| change(&mut flight.content));
    }

    /// A group's in-flight messages, ordered by ID.
    pub fn flights(&self, group: usize) -> Vec<&Flight> {
        let mut flights: Vec<&Flight> = self
            .flights
            .iter()
            .flatten()
            .filter(|it| it.group == group)
            .collect();
        flights.sort_unstable_by_key(|flight| flight.id);
        flights
    }

    /// The number of messages in flight.
    pub fn count(&self) -> usize {
        self.flights.len() - self.free.len()
    }

    /// Approximate memory use in bytes.
    pub fn memory(&self) -> u64 {
        (self.flights.len() * size_of::<Option<Flight>>()) as u64
    }

    /// Hashes all state that affects future events.
    pub fn hash(&self, group: usize, to: &mut impl Hasher) {
        // Hash 16 bits at a time, so that the hashes in older run links stay valid.
        for shift in (0..=self.nodes).step_by(16) {
            let part: Vec<u16> = self.cuts.iter().map(|set| (set >> shift) as u16).collect();
            part.hash(to);
        }
        self.clogs.hash(to);
        // Likewise, older run links were hashed without overrides.
        if !self.qualities.is_default() {
            self.qualities.hash(to);
        }
        self.groups[group].rng.hash(to);
        to.write_u64(self.last_id);
        for flight in self.flights(group) {
            (
                flight.id,
                flight.seq,
                flight.from,
                flight.to,
                flight.due,
                flight.lost,
            )
                .hash(to);
            flight.content.hash(to);
        }
    }
}
