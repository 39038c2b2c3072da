//! The messages of a recorded run, from sending to delivery or loss.
//!
//! Storing them during the run would dominate memory use. Instead, [`MessageCache`] reconstructs
//! them on demand by replaying a copy of the world.

use super::{History, replay_event};
use crate::world::World;
use raftwerk_wire::view::{EventView, InFlightClientMessage, InFlightMessage, NodeCondition};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The cache is cleared when it exceeds this many messages.
const MAX_MESSAGES: usize = 24_000;

/// A message as the UI displays it.
#[derive(Clone, Debug, PartialEq)]
pub enum MessageInFlight {
    /// From node to node.
    Peer(InFlightMessage),
    /// From a client to a node, or back.
    Client(InFlightClientMessage),
}

/// The delivery or loss of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageOutcome {
    /// The event number.
    pub event: u64,
    /// The time in microseconds.
    pub time: u64,
    /// Whether the message reached a running node.
    pub delivered: bool,
}

/// A message and its outcome.
#[derive(Clone, Debug, PartialEq)]
pub struct TracedMessage {
    /// The message. It keeps its scheduled arrival time even if it is lost.
    pub message: MessageInFlight,
    /// The event that sent the message, or `None` if the replay started later.
    pub sent_in_event: Option<u64>,
    /// `None` while the message is in flight.
    pub outcome: Option<MessageOutcome>,
    /// A heartbeat, or the reply to one.
    pub is_heartbeat: bool,
}

/// The messages of one branch of a run. A history does not store messages, so this cache
/// reconstructs them by replaying events on its own copy of the world.
#[derive(Clone, Debug)]
pub struct MessageCache {
    /// A clone of `History::run_identity`. The cache is valid only for a history that has the same
    /// pointer.
    run_identity: Arc<()>,
    branch: usize,
    replay_world: World,
    /// The intervals `(from, to]` of event numbers that have been replayed, sorted and disjoint.
    cached_intervals: Vec<(u64, u64)>,
    by_id: BTreeMap<u64, TracedMessage>,
    /// The notable trace events, such as elections and commits, by ID.
    events: BTreeMap<u64, EventView>,
    /// IDs of the messages in flight in the replayed world.
    in_flight: Vec<u64>,
    /// The highest message ID seen during the replay.
    newest_message_id: u64,
}

impl MessageInFlight {
    fn id(&self) -> u64 {
        match self {
            MessageInFlight::Peer(packet) => packet.id,
            MessageInFlight::Client(packet) => packet.id,
        }
    }

    fn due(&self) -> Option<u64> {
        match self {
            MessageInFlight::Peer(packet) => packet.due,
            MessageInFlight::Client(packet) => packet.due,
        }
    }

    /// Updates the fields that can change in flight. `new_due` is the arrival time, or `None` while
    /// the message is held back.
    fn update(&mut self, new_due: Option<u64>, is_lost: bool) {
        let (due, held, lost) = match self {
            MessageInFlight::Peer(packet) => (&mut packet.due, &mut packet.held, &mut packet.lost),
            MessageInFlight::Client(packet) => {
                (&mut packet.due, &mut packet.held, &mut packet.lost)
            }
        };
        *due = new_due;
        *held = new_due.is_none();
        *lost = is_lost;
    }

    fn is_heartbeat(&self) -> bool {
        matches!(self, MessageInFlight::Peer(packet) if packet.content.kind == "Append" && packet.content.entries == 0)
    }

    fn is_successful_append_reply(&self) -> bool {
        matches!(self, MessageInFlight::Peer(packet)
            if packet.content.kind == "AppendReply" && packet.content.accepted == Some(true))
    }
}

impl MessageCache {
    /// Creates an empty cache.
    #[must_use]
    pub fn new(history: &History) -> MessageCache {
        let mut messages = MessageCache {
            run_identity: history.run_identity.clone(),
            branch: history.branch(),
            replay_world: history.world.clone(),
            cached_intervals: Vec::new(),
            by_id: BTreeMap::new(),
            events: BTreeMap::new(),
            in_flight: Vec::new(),
            newest_message_id: 0,
        };
        let is_replay_start = true;
        messages.record_messages(is_replay_start);
        messages
    }

    /// Whether this cache belongs to the history's current branch.
    #[must_use]
    pub fn belongs_to(&self, history: &History) -> bool {
        self.branch == history.branch() && Arc::ptr_eq(&self.run_identity, &history.run_identity)
    }

    /// All cached messages, in ID order.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &TracedMessage> {
        self.by_id.values()
    }

    /// Looks up a message by ID.
    #[must_use]
    pub fn get(&self, id: u64) -> Option<&TracedMessage> {
        self.by_id.get(&id)
    }

    /// The cached notable events, such as elections and commits, in order.
    pub fn events(&self) -> impl DoubleEndedIterator<Item = &EventView> {
        self.events.values()
    }

    /// Restarts the replay from this state.
    fn restart_at(&mut self, world: &World) {
        self.replay_world = world.clone();
        self.in_flight.clear();
        self.newest_message_id = 0;
        let is_replay_start = true;
        self.record_messages(is_replay_start);
    }

    /// Compares the messages now in flight with those before the last replayed event, to find which
    /// messages that event sent, delivered or lost. With `is_replay_start`, no event has been
    /// replayed yet: the messages in flight were sent at some unknown earlier event.
    fn record_messages(&mut self, is_replay_start: bool) {
        let replay_world = &self.replay_world;
        let messages = &mut self.by_id;
        let event = replay_world.main().events();
        let time = replay_world.now();
        let envelopes = replay_world.network.in_flight(replay_world.main().index);
        // The UI treats the response to a heartbeat as a heartbeat too. A response does not name
        // its request, so assume that it responds to a heartbeat if this event delivered one. At
        // the start of a replay that is unknown, and every successful response counts.
        let mut delivered_heartbeat = is_replay_start;
        // Update the messages that were in flight. Those that are gone have arrived or were lost.
        self.in_flight.retain(|id| {
            let Some(traced) = messages.get_mut(id) else {
                return false;
            };
            let found = envelopes.binary_search_by_key(id, |envelope| envelope.id);
            if let Ok(at) = found {
                let envelope = envelopes[at];
                let cut = replay_world.network.is_cut(envelope.from, envelope.to);
                traced
                    .message
                    .update(envelope.arrival_time(), envelope.lost || cut);
            } else {
                // A message that vanishes at any time other than its arrival time was dropped.
                let is_delivered = traced.message.due() == Some(time)
                    && reaches_receiver(replay_world, &traced.message);
                traced.outcome = Some(MessageOutcome {
                    event,
                    time,
                    delivered: is_delivered,
                });
                delivered_heartbeat |= is_delivered && traced.message.is_heartbeat();
            }
            found.is_ok()
        });
        // Add the messages that this event sent: those with an ID above `newest_message_id`. The
        // cache needs only a summary of each message, not its fields.
        let includes_fields = |_| false;
        let (peers, clients) = replay_world
            .main()
            .in_flight_messages(self.newest_message_id, includes_fields);
        let clients = clients.into_iter().map(MessageInFlight::Client);
        for sent in peers.into_iter().map(MessageInFlight::Peer).chain(clients) {
            let id = sent.id();
            let is_heartbeat =
                sent.is_heartbeat() || (delivered_heartbeat && sent.is_successful_append_reply());
            let sent_in_event = (!is_replay_start).then_some(event);
            self.in_flight.push(id);
            let message = TracedMessage {
                message: sent,
                sent_in_event,
                outcome: None,
                is_heartbeat,
            };
            let message_entry = messages.entry(id).or_insert(message);
            // An earlier replay may have started while this message was in flight, and cached it
            // without knowing its origin. This replay has seen it being sent, so fill that in.
            if !is_replay_start {
                message_entry.sent_in_event = sent_in_event;
                message_entry.is_heartbeat = is_heartbeat;
            }
        }
        let highest_id = envelopes.last().map_or(0, |envelope| envelope.id);
        self.newest_message_id = self.newest_message_id.max(highest_id);
        // Keep the notable trace events, such as elections and commits.
        let notable_events = replay_world.last_step_events().iter();
        let notable_events = notable_events.filter(|event| event.event.kind.is_landmark());
        self.events
            .extend(notable_events.map(|event| (event.id, event.clone())));
    }

    /// The position from which a replay must continue to cache all events in `(from, to]`, or
    /// `None` if they are all cached. For example, with `(0, 50]` cached, the range `(20, 80]`
    /// gives 50.
    fn first_missing(&self, from: u64, to: u64) -> Option<u64> {
        let intervals = self.cached_intervals.iter();
        let mut intervals = intervals.filter(|(first, last)| *first <= from && from <= *last);
        let next = intervals.next().map_or(from, |(_, last)| *last);
        (next < to).then_some(next)
    }

    /// Marks the event after this position as cached, by extending or adding an interval.
    fn mark_cached(&mut self, position: u64) {
        let index = self
            .cached_intervals
            .partition_point(|(_, last)| *last < position);
        match self.cached_intervals.get_mut(index) {
            Some((first, last)) if *first <= position => *last = (*last).max(position + 1),
            _ => self
                .cached_intervals
                .insert(index, (position, position + 1)),
        }
        // Merge with the next interval if the two now touch.
        let (start, end) = self.cached_intervals[index];
        if let Some((next_start, next_end)) = self.cached_intervals.get(index + 1).copied()
            && next_start <= end
        {
            self.cached_intervals[index] = (start, next_end);
            self.cached_intervals.remove(index + 1);
        }
    }
}

/// Whether an arriving message reaches a running receiver.
fn reaches_receiver(world: &World, sent: &MessageInFlight) -> bool {
    // The receiving node is `None` for a response to a client, because clients never crash.
    let (lost, node) = match sent {
        MessageInFlight::Peer(packet) => (packet.lost, Some(packet.to)),
        MessageInFlight::Client(packet) => {
            (packet.lost, (!packet.content.reply).then_some(packet.node))
        }
    };
    // A frozen node counts as reached, because it queues the message until it resumes.
    let accepts_messages = |node| {
        let condition = world
            .main()
            .node_status(node)
            .map(|(_, _, condition)| condition);
        matches!(condition, Some(NodeCondition::Up | NodeCondition::Frozen))
    };
    !lost && node.is_none_or(accepts_messages)
}

impl History {
    /// Caches the messages of the events in `(from, to]`, replaying at most `max_events` events.
    /// Returns the number replayed, which is 0 once the range is cached.
    pub fn read_messages(
        &self,
        cache: &mut MessageCache,
        from: u64,
        to: u64,
        max_events: u64,
    ) -> u64 {
        if !cache.belongs_to(self) || cache.by_id.len() > MAX_MESSAGES {
            *cache = MessageCache::new(self);
        }
        let to = to.min(self.end());
        for played in 0..max_events {
            let Some(gap_start) = cache.first_missing(from, to) else {
                return played;
            };
            let position = cache.replay_world.main().events();
            let checkpoint = self.nearest_checkpoint(gap_start);
            // The replay can only move forward. Restart it from the checkpoint (a saved copy of the
            // world) if it has already passed the gap, or if the checkpoint is closer to the gap.
            if let Some(checkpoint) = checkpoint
                .filter(|checkpoint| position > gap_start || checkpoint.main().events() > position)
            {
                cache.restart_at(checkpoint);
            }
            let position = cache.replay_world.main().events();
            replay_event(&mut cache.replay_world, self.action_at(position));
            let is_replay_start = false;
            cache.record_messages(is_replay_start);
            cache.mark_cached(position);
        }
        max_events
    }
}
