//! The messages of a recorded run, from sending to delivery or loss.
//!
//! Storing them during the run would dominate memory use. Instead, [`Messages`] reconstructs them
//! on demand by replaying a copy of the world.

use super::{History, repeat};
use crate::world::World;
use raftwerk_wire::view::{ClientFlight, EventView, Flight, NodeCondition};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The cache is cleared when it exceeds this many messages.
const MAX_MESSAGES: usize = 24_000;

/// A message as the UI displays it.
#[derive(Clone, Debug, PartialEq)]
pub enum Sent {
    /// From node to node.
    Peer(Flight),
    /// From a client to a node, or back.
    Client(ClientFlight),
}

/// The delivery or loss of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageOutcome {
    /// The event number.
    pub event: u64,
    /// The time in microseconds.
    pub time: u64,
    /// Whether the message reached a running node.
    pub heard: bool,
}

/// A message and its outcome.
#[derive(Clone, Debug, PartialEq)]
pub struct TracedMessage {
    /// The message. It keeps its scheduled arrival time even if it is lost.
    pub sent: Sent,
    /// The event that sent the message, or `None` if the replay started later.
    pub left: Option<u64>,
    /// `None` while the message is in flight.
    pub end: Option<MessageOutcome>,
    /// A heartbeat, or the reply to one.
    pub routine: bool,
}

/// A cache of one branch's reconstructed messages.
#[derive(Clone, Debug)]
pub struct Messages {
    run: Arc<()>,
    branch: usize,
    copy: World,
    /// The replayed event intervals `(from, to]`, sorted and disjoint.
    read: Vec<(u64, u64)>,
    passages: BTreeMap<u64, TracedMessage>,
    events: BTreeMap<u64, EventView>,
    /// IDs of the messages in flight in the replayed world.
    in_flight: Vec<u64>,
    /// The highest message ID seen during the replay.
    newest: u64,
}

impl Sent {
    fn id(&self) -> u64 {
        match self {
            Sent::Peer(flight) => flight.id,
            Sent::Client(flight) => flight.id,
        }
    }

    fn due(&self) -> Option<u64> {
        match self {
            Sent::Peer(flight) => flight.due,
            Sent::Client(flight) => flight.due,
        }
    }

    /// Updates the fields that can change in flight.
    fn renew(&mut self, now_due: Option<u64>, now_lost: bool) {
        let (due, held, lost) = match self {
            Sent::Peer(flight) => (&mut flight.due, &mut flight.held, &mut flight.lost),
            Sent::Client(flight) => (&mut flight.due, &mut flight.held, &mut flight.lost),
        };
        (*due, *held, *lost) = (now_due, now_due.is_none(), now_lost);
    }

    fn is_heartbeat(&self) -> bool {
        matches!(self, Sent::Peer(flight) if flight.content.kind == "Append" && flight.content.entries == 0)
    }

    fn is_accepted(&self) -> bool {
        matches!(self, Sent::Peer(flight)
            if flight.content.kind == "AppendReply" && flight.content.accepted == Some(true))
    }
}

impl Messages {
    /// Creates an empty cache.
    #[must_use]
    pub fn new(history: &History) -> Messages {
        let mut messages = Messages {
            run: history.run.clone(),
            branch: history.branch(),
            copy: history.world.clone(),
            read: Vec::new(),
            passages: BTreeMap::new(),
            events: BTreeMap::new(),
            in_flight: Vec::new(),
            newest: 0,
        };
        messages.note(true);
        messages
    }

    /// Whether this cache belongs to the history's current branch.
    #[must_use]
    pub fn are_of(&self, history: &History) -> bool {
        self.branch == history.branch() && Arc::ptr_eq(&self.run, &history.run)
    }

    /// All cached messages, in ID order.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &TracedMessage> {
        self.passages.values()
    }

    /// Looks up a message by ID.
    #[must_use]
    pub fn get(&self, id: u64) -> Option<&TracedMessage> {
        self.passages.get(&id)
    }

    /// The cached landmark events, in order.
    pub fn events(&self) -> impl DoubleEndedIterator<Item = &EventView> {
        self.events.values()
    }

    /// Restarts the replay from this state.
    fn begin(&mut self, world: &World) {
        self.copy = world.clone();
        self.in_flight.clear();
        self.newest = 0;
        self.note(true);
    }

    /// Records the effects of the last replayed event. `first` is set at the start of a replay.
    fn note(&mut self, first: bool) {
        let (copy, passages) = (&self.copy, &mut self.passages);
        let (event, time) = (copy.events(), copy.now());
        let flights = copy.network.flights(copy.index);
        // A heartbeat's response is sent in the event that delivers the heartbeat.
        let mut heartbeat = first;
        self.in_flight.retain(|id| {
            let Some(traced) = passages.get_mut(id) else {
                return false;
            };
            let found = flights.binary_search_by_key(id, |flight| flight.id);
            if let Ok(at) = found {
                let flight = flights[at];
                let cut = copy.network.is_cut(flight.from, flight.to);
                traced.sent.renew(flight.arrives(), flight.lost || cut);
            } else {
                let heard = traced.sent.due() == Some(time) && is_heard(copy, &traced.sent);
                traced.end = Some(MessageOutcome { event, time, heard });
                heartbeat |= heard && traced.sent.is_heartbeat();
            }
            found.is_ok()
        });
        let (peers, clients) = copy.flights(self.newest, |_| false);
        let clients = clients.into_iter().map(Sent::Client);
        for sent in peers.into_iter().map(Sent::Peer).chain(clients) {
            let id = sent.id();
            let routine = sent.is_heartbeat() || heartbeat && sent.is_accepted();
            let left = (!first).then_some(event);
            self.in_flight.push(id);
            let fresh = TracedMessage {
                sent,
                left,
                end: None,
                routine,
            };
            let known = passages.entry(id).or_insert(fresh);
            if !first {
                (known.left, known.routine) = (left, routine);
            }
        }
        let newest = flights.last().map_or(0, |flight| flight.id);
        self.newest = self.newest.max(newest);
        let fresh = copy.fresh.iter();
        let fresh = fresh.filter(|event| event.event.kind.is_landmark());
        self.events
            .extend(fresh.map(|event| (event.id, event.clone())));
    }

    /// The position just before the first uncached event in a range.
    fn missing(&self, from: u64, to: u64) -> Option<u64> {
        let known = self.read.iter();
        let mut known = known.filter(|(first, last)| *first <= from && from <= *last);
        let next = known.next().map_or(from, |(_, last)| *last);
        (next < to).then_some(next)
    }

    /// Marks the event after this position as cached.
    fn cover(&mut self, event: u64) {
        let at = self.read.partition_point(|(_, last)| *last < event);
        match self.read.get_mut(at) {
            Some((first, last)) if *first <= event => *last = (*last).max(event + 1),
            _ => self.read.insert(at, (event, event + 1)),
        }
        if let Some((next, last)) = self.read.get(at + 1).copied()
            && next <= self.read[at].1
        {
            self.read[at].1 = last;
            self.read.remove(at + 1);
        }
    }
}

/// Whether an arriving message reaches a running receiver.
fn is_heard(world: &World, sent: &Sent) -> bool {
    let (lost, node) = match sent {
        Sent::Peer(flight) => (flight.lost, Some(flight.to)),
        Sent::Client(flight) => (flight.lost, (!flight.content.reply).then_some(flight.node)),
    };
    let runs = |node| {
        let condition = world.node_status(node).map(|(_, _, condition)| condition);
        matches!(condition, Some(NodeCondition::Up | NodeCondition::Frozen))
    };
    !lost && node.is_none_or(runs)
}

impl History {
    /// Caches the messages of the events in `(from, to]`, replaying at most `most` events. Returns
    /// the number replayed, which is 0 once the range is cached.
    pub fn read_messages(&self, known: &mut Messages, from: u64, to: u64, most: u64) -> u64 {
        if !known.are_of(self) || known.passages.len() > MAX_MESSAGES {
            *known = Messages::new(self);
        }
        let to = to.min(self.end());
        for played in 0..most {
            let Some(next) = known.missing(from, to) else {
                return played;
            };
            let here = known.copy.events();
            let base = self.nearest(next);
            if let Some(base) = base.filter(|base| here > next || base.events() > here) {
                known.begin(base);
            }
            let here = known.copy.events();
            repeat(&mut known.copy, self.act_at(here));
            known.note(false);
            known.cover(here);
        }
        most
    }
}
