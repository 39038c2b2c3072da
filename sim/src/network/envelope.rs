//! In-flight messages.

use super::{Content, Place};
use raftwerk_core::{Body, Message};

/// A message in flight.
#[derive(Clone, Debug)]
pub(crate) struct Flight {
    pub id: u64,
    pub seq: u64,
    /// The index of the group that `from` and `to` belong to.
    pub group: usize,
    pub from: Place,
    pub to: Place,
    pub sent: u64,
    pub due: u64,
    pub lost: bool,
    /// The event that caused it; 0 if unknown.
    pub cause: u64,
    pub content: Content,
}

/// The sequence number of a held message, which has no arrival event in the queue.
pub(super) const HELD: u64 = 0;

impl Flight {
    /// Whether the message is held until explicitly released.
    pub fn is_held(&self) -> bool {
        self.seq == HELD
    }

    /// The arrival time, if known.
    pub fn arrives(&self) -> Option<u64> {
        (!self.is_held()).then_some(self.due)
    }
}

/// A message that a node with the same ID in another cluster might send at the same time. Terms and
/// votes of that cluster are independent.
pub(super) fn stray(message: &Message, ahead: u64) -> Message {
    let mut stray = message.clone();
    stray.cluster.0 ^= 1;
    stray.term.0 += ahead;
    if let Body::VoteReply { granted } = &mut stray.body {
        *granted = true;
    }
    stray
}
