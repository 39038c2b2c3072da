//! The messages of a recorded run, from their sending to their end.
//!
//! They are not stored while a run is played: that would take more memory than all else. Whoever shows
//! them holds [`Messages`], in which a copy of the world plays the events in question again.

use super::{History, repeat};
use crate::world::World;
use raftwerk_wire::view::{ClientFlight, EventView, Flight, NodeCondition};
use std::collections::BTreeMap;
use std::sync::Arc;

/// With more messages than this, reading begins anew.
const MOST: usize = 24_000;

/// A message as a screen knows it.
#[derive(Clone, Debug, PartialEq)]
pub enum Sent {
    /// From node to node.
    Peer(Flight),
    /// From a client to a node, or back.
    Client(ClientFlight),
}

/// How the way of a message ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PassageEnd {
    /// At which event.
    pub event: u64,
    /// When, microseconds.
    pub time: u64,
    /// It arrived at a running node; otherwise it was lost.
    pub heard: bool,
}

/// A message and what became of it.
#[derive(Clone, Debug, PartialEq)]
pub struct Passage {
    /// The message. Lost or dropped, it still says when it was due.
    pub sent: Sent,
    /// The event that sent it; `None`: reading began later.
    pub left: Option<u64>,
    /// `None`: it is on the way.
    pub end: Option<PassageEnd>,
    /// A heartbeat, or the reply to one.
    pub routine: bool,
}

/// What has been read of the messages of one branch.
#[derive(Clone, Debug)]
pub struct Messages {
    run: Arc<()>,
    branch: usize,
    copy: World,
    /// Stretches of events, each after the first number and up to the second; in order, and apart.
    read: Vec<(u64, u64)>,
    passages: BTreeMap<u64, Passage>,
    events: BTreeMap<u64, EventView>,
    /// Numbers of the messages that are on the way in the copy.
    under_way: Vec<u64>,
    /// The newest message that the copy has seen.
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

    /// Takes over what may change on the way.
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
    /// Nothing has been read yet.
    #[must_use]
    pub fn new(history: &History) -> Messages {
        let mut messages = Messages {
            run: history.run.clone(),
            branch: history.branch(),
            copy: history.world.clone(),
            read: Vec::new(),
            passages: BTreeMap::new(),
            events: BTreeMap::new(),
            under_way: Vec::new(),
            newest: 0,
        };
        messages.note(true);
        messages
    }

    /// Whether they belong to the branch that a history shows.
    #[must_use]
    pub fn are_of(&self, history: &History) -> bool {
        self.branch == history.branch() && Arc::ptr_eq(&self.run, &history.run)
    }

    /// All messages that were read, by number.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &Passage> {
        self.passages.values()
    }

    /// The message of this number.
    #[must_use]
    pub fn get(&self, id: u64) -> Option<&Passage> {
        self.passages.get(&id)
    }

    /// The interesting events that were read, in order.
    pub fn events(&self) -> impl DoubleEndedIterator<Item = &EventView> {
        self.events.values()
    }

    /// The copy goes on from another moment.
    fn begin(&mut self, world: &World) {
        self.copy = world.clone();
        self.under_way.clear();
        self.newest = 0;
        self.note(true);
    }

    /// Notes what the last event of the copy has changed; `first`: nothing before it was seen.
    fn note(&mut self, first: bool) {
        let (copy, passages) = (&self.copy, &mut self.passages);
        let (event, time) = (copy.events(), copy.now());
        let flights = copy.network.flights(copy.index);
        // Whoever hears a heartbeat answers at once.
        let mut beat = first;
        self.under_way.retain(|id| {
            let Some(passage) = passages.get_mut(id) else {
                return false;
            };
            let found = flights.binary_search_by_key(id, |flight| flight.id);
            if let Ok(at) = found {
                let flight = flights[at];
                let cut = copy.network.is_cut(flight.from, flight.to);
                passage.sent.renew(flight.arrives(), flight.lost || cut);
            } else {
                let heard = passage.sent.due() == Some(time) && is_heard(copy, &passage.sent);
                passage.end = Some(PassageEnd { event, time, heard });
                beat |= heard && passage.sent.is_heartbeat();
            }
            found.is_ok()
        });
        let (peers, clients) = copy.flights(self.newest, |_| false);
        let clients = clients.into_iter().map(Sent::Client);
        for sent in peers.into_iter().map(Sent::Peer).chain(clients) {
            let id = sent.id();
            let routine = sent.is_heartbeat() || beat && sent.is_accepted();
            let left = (!first).then_some(event);
            self.under_way.push(id);
            let fresh = Passage {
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

    /// The last event before the first one of a range that was not read.
    fn missing(&self, from: u64, to: u64) -> Option<u64> {
        let known = self.read.iter();
        let mut known = known.filter(|(first, last)| *first <= from && from <= *last);
        let next = known.next().map_or(from, |(_, last)| *last);
        (next < to).then_some(next)
    }

    /// The event after this one has been read.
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

/// Whether a message that arrives is not lost, and its receiver runs.
fn is_heard(world: &World, sent: &Sent) -> bool {
    let (lost, node) = match sent {
        Sent::Peer(flight) => (flight.lost, Some(flight.to)),
        Sent::Client(flight) => (flight.lost, (!flight.content.reply).then_some(flight.node)),
    };
    let runs = |node| {
        let condition = world.glance(node).map(|(_, _, condition)| condition);
        matches!(condition, Some(NodeCondition::Up | NodeCondition::Frozen))
    };
    !lost && node.is_none_or(runs)
}

impl History {
    /// Reads the messages of the events after one position and up to another, for at most so many
    /// events. Returns how many it played; none: all is known.
    pub fn read_messages(&self, known: &mut Messages, from: u64, to: u64, most: u64) -> u64 {
        if !known.are_of(self) || known.passages.len() > MOST {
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
