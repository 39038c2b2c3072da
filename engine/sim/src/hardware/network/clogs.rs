//! Clogged directions: a link holds back all messages for a while and then releases them at once,
//! oldest first.
//!
//! This delivers stale requests and responses from past terms. A link's buffer is limited; messages
//! beyond the limit are lost, as in a full socket buffer. If the direction is cut as well, its
//! messages are lost on arrival.

use super::{Endpoint, Envelope};
use std::collections::BTreeMap;

/// Maximum number of messages that one clogged direction holds back.
const CAPACITY: usize = 512;

/// Every clogged direction with the IDs of its queued messages, in arrival order.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Clogs(BTreeMap<(u64, u64), Vec<u64>>);

impl Clogs {
    /// Clogs a direction.
    pub fn begin(&mut self, from: u64, to: u64) {
        self.0.entry((from, to)).or_default();
    }

    /// Ends a clog; returns the messages that were held back.
    pub fn end(&mut self, from: u64, to: u64) -> Vec<u64> {
        self.0.remove(&(from, to)).unwrap_or_default()
    }

    /// Whether a direction is clogged.
    pub fn is_clogged(&self, from: u64, to: u64) -> bool {
        self.0.contains_key(&(from, to))
    }

    /// All clogged directions.
    pub fn links(&self) -> Vec<(u64, u64)> {
        self.0.keys().copied().collect()
    }

    /// Whether no direction is clogged.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All clogged directions, each with the IDs of its queued messages. Some of those messages may
    /// have been dropped since.
    pub fn all(&self) -> impl Iterator<Item = (u64, u64, &[u64])> {
        let all = self.0.iter();
        all.map(|((from, to), held)| (*from, *to, held.as_slice()))
    }

    /// Queues an arriving message and returns true if its link is clogged. If the buffer is full,
    /// marks the message as lost instead.
    pub fn try_queue(&mut self, envelope: &mut Envelope, link: (Endpoint, Endpoint)) -> bool {
        let (Endpoint::Node(from), Endpoint::Node(to)) = link else {
            return false;
        };
        let Some(held) = self.0.get_mut(&(from, to)).filter(|_| !envelope.lost) else {
            return false;
        };
        let has_capacity = held.len() < CAPACITY;
        if has_capacity {
            held.push(envelope.id)
        } else {
            envelope.lost = true
        }
        has_capacity
    }
}
