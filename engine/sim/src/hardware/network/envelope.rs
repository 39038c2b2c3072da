//! In-flight messages.

use super::{Content, Endpoint};
use raftwerk_core::{Body, Message};

/// A message in flight, with its route and delivery state.
#[derive(Clone, Debug)]
pub(crate) struct Envelope {
    /// The ID by which actions and the web UI name the message.
    pub id: u64,
    /// The sequence number of its arrival event. Queued arrivals with another number are stale.
    pub seq: u64,
    /// The index of the group that `from` and `to` belong to.
    pub group: usize,
    pub from: Endpoint,
    pub to: Endpoint,
    /// The send and arrival times, in microseconds.
    pub sent: u64,
    pub due: u64,
    /// Whether it will be dropped on arrival.
    pub lost: bool,
    /// The trace event that caused it; 0 if unknown.
    pub cause: u64,
    pub content: Content,
}

/// The sequence number of a held message, which has no arrival event in the queue.
pub(super) const HELD: u64 = 0;

impl Envelope {
    /// Whether the message is held until explicitly released.
    pub fn is_held(&self) -> bool {
        self.seq == HELD
    }

    /// Cancels the message's arrival event. The message stays in flight until it is released.
    pub(super) fn hold(&mut self) {
        self.due = crate::base::queue::NEVER;
        self.seq = HELD;
    }

    /// The arrival time, if known.
    pub fn arrival_time(&self) -> Option<u64> {
        (!self.is_held()).then_some(self.due)
    }
}

/// A message that a node with the same ID in another cluster might send at the same time. Terms and
/// votes of that cluster are independent.
pub(super) fn foreign_copy(message: &Message, term_offset: u64) -> Message {
    let mut foreign = message.clone();
    foreign.cluster.0 ^= 1;
    foreign.term.0 += term_offset;
    if let Body::VoteReply { granted } = &mut foreign.body {
        *granted = true;
    }
    foreign
}
