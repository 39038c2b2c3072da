//! The bounded send queue for one peer. New messages evict old ones, and AppendEntries go last.

use crate::limits::{PEER_QUEUE_BYTES, PEER_QUEUE_MESSAGES};
use crate::transit::ActiveGroups;
use raftwerk_channels::inbox::message_bytes;
use raftwerk_core::{Body, Message};
use raftwerk_disk::wal::MAIN;
use raftwerk_wire::ids::GroupId;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A message that waits to be sent.
#[derive(Debug)]
pub struct Outgoing {
    /// The sender's group ID.
    pub group: GroupId,
    /// A serial number that identifies the message in the observe stream.
    pub serial: u64,
    /// The Raft message.
    pub message: Message,
    /// When it was queued.
    queued: Instant,
    bytes: u64,
}

impl Outgoing {
    /// A message that is queued now.
    #[must_use]
    pub fn new(group: GroupId, serial: u64, message: Message) -> Outgoing {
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

/// The send queue for one peer.
///
/// Votes and responses are sent before any queued AppendEntries. A heartbeat (an empty
/// AppendEntries) keeps its place, because if it overtook earlier entries, its response would make
/// the leader think that those entries were lost.
#[derive(Debug, Default)]
pub struct Queue {
    /// The latest encoded reports of the ranges that this node leads.
    pub leader_reports: Option<Vec<u8>>,
    pub(crate) active: ActiveGroups,
    appends: VecDeque<Outgoing>,
    others: VecDeque<Outgoing>,
    bytes: u64,
}

impl Queue {
    /// Adds a message, and returns those that it evicts: AppendEntries first, oldest first.
    #[must_use]
    pub fn push(&mut self, outgoing: Outgoing) -> Vec<Outgoing> {
        self.active
            .record(outgoing.group, &outgoing.message.body, outgoing.queued);
        let mut evicted = Vec::new();
        while self.appends.len() + self.others.len() >= PEER_QUEUE_MESSAGES
            || self.bytes + outgoing.bytes > PEER_QUEUE_BYTES
        {
            let oldest = self.appends.pop_front().or_else(|| self.others.pop_front());
            let Some(old) = oldest else {
                break;
            };
            self.bytes -= old.bytes;
            evicted.push(old);
        }
        self.bytes += outgoing.bytes;
        match outgoing.message.body {
            Body::Append { .. } => self.appends.push_back(outgoing),
            _ => self.others.push_back(outgoing),
        }
        evicted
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

    /// Whether any queued message belongs to a range.
    #[must_use]
    pub fn has_ranges(&self) -> bool {
        let mut all = self.others.iter().chain(&self.appends);
        all.any(|outgoing| outgoing.group != MAIN)
    }

    /// Takes everything.
    pub fn clear(&mut self) -> Vec<Outgoing> {
        self.leader_reports = None;
        self.take(usize::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{ClusterId, Entry, EntryBody, Index, Lane, LogId, Round, Term};
    use raftwerk_wire::ids::ReplicaId;

    fn message(body: Body) -> Message {
        Message {
            cluster: ClusterId(1),
            from: ReplicaId(1),
            to: ReplicaId(2),
            term: Term(1),
            body,
        }
    }

    fn append_of_size(bytes: usize) -> Message {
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

    /// A backlog of AppendEntries must not delay an election. The append of size 0 stands for a
    /// heartbeat, which must not overtake earlier entries.
    #[test]
    fn c8_votes_overtake_appends_and_each_kind_stays_ordered() {
        let mut queue = Queue::default();
        let vote = || message(Body::VoteReply { granted: true });
        for (serial, message) in [append_of_size(10), vote(), append_of_size(0), vote()]
            .into_iter()
            .enumerate()
        {
            assert!(
                queue
                    .push(Outgoing::new(MAIN, serial as u64, message))
                    .is_empty()
            );
        }
        let mut take_serials = |count| -> Vec<u64> {
            queue
                .take(count)
                .iter()
                .map(|outgoing| outgoing.serial)
                .collect()
        };
        // Serials 1 and 3 are the votes, and 0 and 2 the appends.
        assert_eq!(take_serials(1), [1]);
        assert_eq!(take_serials(2), [3, 0]);
        assert_eq!(take_serials(usize::MAX), [2]);
    }

    #[test]
    fn largest_command_fits_alongside_other_appends() {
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
                    .push(Outgoing::new(MAIN, serial, append_of_size(bytes)))
                    .is_empty()
            );
        }
        assert_eq!(queue.take(usize::MAX).len(), sizes.len());
    }

    #[test]
    fn oldest_append_is_dropped_first() {
        let mut queue = Queue::default();
        let vote = message(Body::VoteReply { granted: true });
        assert!(queue.push(Outgoing::new(MAIN, 1, vote)).is_empty());
        for serial in 2..=PEER_QUEUE_MESSAGES as u64 {
            assert!(
                queue
                    .push(Outgoing::new(MAIN, serial, append_of_size(10)))
                    .is_empty()
            );
        }
        // The queue is full. The next message evicts the oldest append (serial 2), not the older
        // vote.
        let evicted = queue.push(Outgoing::new(MAIN, 1_000, append_of_size(10)));
        assert_eq!(
            evicted
                .iter()
                .map(|outgoing| outgoing.serial)
                .collect::<Vec<_>>(),
            [2]
        );
        // A message just below the queue's size limit evicts all appends, and finally the vote.
        let size = usize::try_from(PEER_QUEUE_BYTES).unwrap() - 100;
        let evicted = queue.push(Outgoing::new(MAIN, 1_001, append_of_size(size)));
        assert_eq!(evicted.len(), PEER_QUEUE_MESSAGES);
        assert_eq!(evicted.last().map(|outgoing| outgoing.serial), Some(1));
        assert_eq!(
            queue
                .take(usize::MAX)
                .iter()
                .map(|outgoing| outgoing.serial)
                .collect::<Vec<_>>(),
            [1_001]
        );
        assert_eq!(queue.bytes, 0);
    }
}
