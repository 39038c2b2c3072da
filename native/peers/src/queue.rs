//! The messages that wait for the connection to one peer. The queue is bounded, newer messages
//! displace older ones, and small ones go first.

use crate::limits::{PEER_QUEUE_BYTES, PEER_QUEUE_MESSAGES};
use raftwerk_channels::inbox::message_bytes;
use raftwerk_core::{Body, Message};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A message that waits to be sent.
#[derive(Debug)]
pub struct Outgoing {
    /// Its group.
    pub group: u32,
    /// The number that this node has given it.
    pub serial: u64,
    /// The message.
    pub message: Message,
    /// When it was queued.
    queued: Instant,
    bytes: u64,
}

impl Outgoing {
    /// A message that is queued now.
    #[must_use]
    pub fn new(group: u32, serial: u64, message: Message) -> Outgoing {
        let bytes = message_bytes(&message);
        Outgoing {
            group,
            serial,
            message,
            queued: Instant::now(),
            bytes,
        }
    }

    /// Whether it has waited longer than this.
    #[must_use]
    pub(crate) fn older_than(&self, age: Duration) -> bool {
        self.queued.elapsed() > age
    }
}

/// The queue. Votes and answers never wait behind entries (trap C8). An empty append does, since
/// its echo would make the leader believe that earlier appends were lost.
#[derive(Debug, Default)]
pub struct Queue {
    /// The frame with the ranges that this node leads.
    pub leaders: Option<Vec<u8>>,
    appends: VecDeque<Outgoing>,
    others: VecDeque<Outgoing>,
    bytes: u64,
}

impl Queue {
    /// Adds a message and returns those that it displaces: appends first, and the oldest first.
    #[must_use]
    pub fn push(&mut self, outgoing: Outgoing) -> Vec<Outgoing> {
        let mut gone = Vec::new();
        while self.appends.len() + self.others.len() >= PEER_QUEUE_MESSAGES
            || self.bytes + outgoing.bytes > PEER_QUEUE_BYTES
        {
            let oldest = self.appends.pop_front().or_else(|| self.others.pop_front());
            let Some(old) = oldest else {
                break;
            };
            self.bytes -= old.bytes;
            gone.push(old);
        }
        self.bytes += outgoing.bytes;
        match outgoing.message.body {
            Body::Append { .. } => self.appends.push_back(outgoing),
            _ => self.others.push_back(outgoing),
        }
        gone
    }

    /// Takes up to `count` messages: appends last, otherwise the oldest first.
    #[must_use]
    pub fn take(&mut self, count: usize) -> Vec<Outgoing> {
        let others = count.min(self.others.len());
        let appends = (count - others).min(self.appends.len());
        let mut taken: Vec<Outgoing> = self.others.drain(..others).collect();
        taken.extend(self.appends.drain(..appends));
        self.bytes -= taken.iter().map(|outgoing| outgoing.bytes).sum::<u64>();
        taken
    }

    /// Whether a message of a range waits.
    #[must_use]
    pub fn has_ranges(&self) -> bool {
        let mut all = self.others.iter().chain(&self.appends);
        all.any(|outgoing| outgoing.group != 0)
    }

    /// Takes everything.
    pub fn clear(&mut self) -> Vec<Outgoing> {
        self.leaders = None;
        self.take(usize::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{ClusterId, Entry, EntryBody, Index, Lane, LogId, NodeId, Round, Term};

    fn message(body: Body) -> Message {
        Message {
            cluster: ClusterId(1),
            from: NodeId(1),
            to: NodeId(2),
            term: Term(1),
            body,
        }
    }

    fn append(bytes: usize) -> Message {
        let body = EntryBody::Command(vec![0; bytes].into());
        message(Body::Append {
            lane: Lane::default(),
            round: Round(0),
            prev: LogId::default(),
            entries: [Entry {
                id: LogId::new(1, 1),
                body,
            }]
            .into(),
            commit: Index(0),
            standing: raftwerk_core::Standing::default(),
        })
    }

    #[test]
    fn c8_a_vote_does_not_wait_behind_entries_and_each_kind_keeps_its_order() {
        let mut queue = Queue::default();
        let vote = || message(Body::VoteReply { granted: true });
        for (serial, message) in [append(10), vote(), append(0), vote()]
            .into_iter()
            .enumerate()
        {
            assert!(
                queue
                    .push(Outgoing::new(0, serial as u64, message))
                    .is_empty()
            );
        }
        let mut serials =
            |count| -> Vec<u64> { queue.take(count).iter().map(|o| o.serial).collect() };
        assert_eq!(serials(1), [1]);
        assert_eq!(serials(2), [3, 0]);
        assert_eq!(serials(9), [2]);
    }

    #[test]
    fn the_largest_command_waits_beside_other_appends_and_a_heartbeat() {
        let mut queue = Queue::default();
        let sizes = [
            4 << 20,
            raftwerk_wire::entries::MAX_COMMAND_BYTES,
            0,
            4 << 20,
        ];
        for (serial, bytes) in (0..).zip(sizes) {
            assert!(
                queue
                    .push(Outgoing::new(0, serial, append(bytes)))
                    .is_empty()
            );
        }
        assert_eq!(queue.take(9).len(), sizes.len());
    }

    #[test]
    fn the_oldest_append_is_dropped_first() {
        let mut queue = Queue::default();
        let vote = message(Body::VoteReply { granted: true });
        assert!(queue.push(Outgoing::new(0, 1, vote)).is_empty());
        for serial in 2..=PEER_QUEUE_MESSAGES as u64 {
            assert!(queue.push(Outgoing::new(0, serial, append(10))).is_empty());
        }
        let gone = queue.push(Outgoing::new(0, 1_000, append(10)));
        assert_eq!(gone.iter().map(|o| o.serial).collect::<Vec<_>>(), [2]);
        // A large one displaces all appends and, last of all, the vote.
        let size = usize::try_from(PEER_QUEUE_BYTES).expect("fits") - 100;
        let gone = queue.push(Outgoing::new(0, 1_001, append(size)));
        assert_eq!(gone.len(), PEER_QUEUE_MESSAGES);
        assert_eq!(gone.last().map(|o| o.serial), Some(1));
        assert_eq!(
            queue.take(9).iter().map(|o| o.serial).collect::<Vec<_>>(),
            [1_001]
        );
        assert_eq!(queue.bytes, 0);
    }
}
