//! A replica's bounded input queue. Peer and disk events take priority over client requests, so
//! that client load cannot delay heartbeats and cause an election.
//!
//! Requests for all groups use the inbox of `main`, and wait in order when it is full. Nothing else
//! waits: a peer message that does not fit is dropped, as on a network.

pub mod reply;

use crate::call::{ForwardResult, Submission};
use crate::limits::{
    INBOX_MESSAGE_BYTES, INBOX_MESSAGES, INBOX_QUERIES, INBOX_REQUEST_BYTES, INBOX_REQUESTS,
    REQUESTS_PER_ITERATION,
};
use crate::node::NodeInput;
use crate::progress::Progress;
use parking_lot::Mutex;
use raftwerk_core::{Body, Entry, Lane, Message, Streamed};
use raftwerk_disk::flusher::DiskReport;
use raftwerk_disk::snapshots::SnapshotEvent;
use raftwerk_kv::Keys;
use raftwerk_node::ReadSubject;
use raftwerk_node::comparison::GroupMember;
use raftwerk_node::node::AttemptId;
use raftwerk_wire::frame::Frame;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use reply::{StatusReply, ViewReply};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tokio::sync::{Notify, oneshot};

/// Input from peers, the disk and the node itself, which is handled before client requests.
#[derive(Debug)]
pub enum PriorityEvent {
    /// A Raft message from a peer.
    Message(Box<Frame>),
    /// A report from the WAL thread.
    Disk(DiskReport),
    /// A connection to a peer went up or down.
    Link {
        /// The peer.
        peer: ReplicaId,
        /// Up or down.
        up: bool,
    },
    /// A peer's process has probably stopped.
    PeerStopped(ReplicaId),
    /// This group's messages from or to a peer are delayed behind data that is still in transit.
    PeerTransmitting(ReplicaId),
    /// A report from the snapshot thread.
    Snapshot(SnapshotEvent),
    /// The snapshot thread needs a copy of the store.
    Store(std::sync::mpsc::Sender<raftwerk_kv::Store>),
    /// Another thread has executed a large command on a copy of the store. Holds the updated copy
    /// and the command's result.
    Executed(Box<(raftwerk_kv::Store, raftwerk_kv::CommandResult)>),
    /// A snapshot transfer to a peer finished or failed.
    Streamed {
        /// The peer.
        to: ReplicaId,
        /// The leader's replication session with that peer, by which a stale outcome is recognized.
        lane: Lane,
        /// The transfer's outcome.
        outcome: Streamed,
        /// The local snapshot file is unreadable.
        corrupt: bool,
    },
    /// A health check. Only a healthy node replies.
    Ping(oneshot::Sender<()>),
    /// A request for the current view.
    View(ViewReply),
    /// A request for the status.
    Status(StatusReply),
    /// A request for the members with their progress. Only a leader lists any.
    Members(oneshot::Sender<Vec<GroupMember>>),
    /// A request for a copy of the store at this log index. It is dropped if the store is past that.
    StoreAt(u64, oneshot::Sender<Box<raftwerk_kv::Store>>),
    /// Fault injection: fire the election timer now.
    TimeOut,
    /// Input for the node as a whole, rather than for one replica. It is sent only to the inbox of
    /// `main`, the Raft group that every node runs.
    Node(NodeInput),
    /// The result of a forwarded request, with the ID of the peer that it was sent to. It is sent
    /// only to the inbox of `main`, the Raft group that every node runs.
    Forwarded(AttemptId, NodeId, ForwardResult),
    /// Another component hit a fatal error.
    Fail(crate::error::NodeError),
    /// Stop the loop.
    Stop,
}

impl PriorityEvent {
    /// Whether a client, probe or peer has requested this event. Nothing else bounds the number of
    /// such events, so the inbox drops those beyond [`INBOX_QUERIES`].
    fn is_query(&self) -> bool {
        matches!(
            self,
            PriorityEvent::Ping(_)
                | PriorityEvent::View(_)
                | PriorityEvent::Status(_)
                | PriorityEvent::Members(_)
                | PriorityEvent::StoreAt(..)
                | PriorityEvent::TimeOut
                | PriorityEvent::PeerTransmitting(_)
                | PriorityEvent::Node(NodeInput::RefreshView(_) | NodeInput::Reports(..))
        )
    }
}

/// What a read looks up in the store.
#[derive(Clone, Debug)]
pub enum ReadQuery {
    /// Nothing: the read only waits until the replica is up to date.
    Barrier,
    /// Keys at any revision that is not compacted. Reading more than one key at a given revision
    /// may scan much of the history, so that query returns a copy of the store, which the handler
    /// then reads outside the event loop.
    Range(raftwerk_kv::Range),
    /// Renews a lease if it exists. Only the leader tracks TTLs.
    KeepAlive(i64),
    /// Looks up a lease before revoking it or attaching a key, without renewing it.
    LeaseToChange(i64),
    /// The remaining TTL of a lease.
    LeaseTime(i64),
    /// A lease with its remaining TTL and its keys.
    Lease(i64),
    /// A page of leases, after this id.
    LeasesAfter(Option<i64>),
    /// Opens a watch.
    Watch {
        /// The keys and revisions to watch.
        watch: raftwerk_kv::Watch,
        /// Skip all events up to the revision of this read.
        from_now: bool,
    },
    /// A copy of the whole store.
    All,
    /// A copy of the store and the unapplied log entries. Only for a stale read.
    AllWithLog,
}

impl ReadQuery {
    /// Classifies the query for the replica, which treats lease reads differently from key reads.
    #[must_use]
    pub fn subject(&self) -> ReadSubject {
        match self {
            ReadQuery::KeepAlive(lease) => ReadSubject::Renewal(*lease),
            ReadQuery::Lease(_) | ReadQuery::LeaseTime(_) | ReadQuery::LeasesAfter(_) => {
                ReadSubject::LeaseTtls
            }
            _ => ReadSubject::Store,
        }
    }

    /// The keys that the query reads, if it names any.
    #[must_use]
    pub fn keys(&self) -> Option<Keys> {
        match self {
            ReadQuery::Range(range) => Some(range.keys.clone()),
            ReadQuery::Watch { watch, .. } => Some(watch.keys.clone()),
            _ => None,
        }
    }
}

/// The queue is full or closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// The inbox of one replica.
#[derive(Debug, Default)]
pub struct Inbox {
    queues: Mutex<Queues>,
    /// Wakes the event loop. All inboxes of a node share it.
    filled: Arc<Notify>,
    /// Lets the loop skip an empty inbox without locking it.
    has_input: AtomicBool,
    /// Requests that wait for space line up for this lock. Its holder is the next to be enqueued.
    queue_head: tokio::sync::Mutex<()>,
    /// Wakes the holder of `queue_head` when requests are dequeued.
    drained: Notify,
    progress: Progress,
}

#[derive(Debug, Default)]
struct Queues {
    events: VecDeque<PriorityEvent>,
    /// How many of `events` are Raft messages.
    messages: usize,
    message_bytes: u64,
    /// How many of `events` are queries ([`PriorityEvent::is_query`]).
    queries: usize,
    requests: VecDeque<Submission>,
    request_bytes: u64,
    /// The loop has ended, so all input is rejected.
    closed: bool,
}

/// The input for one loop iteration.
#[derive(Debug, Default)]
pub struct InboxBatch {
    /// All pending priority events.
    pub events: VecDeque<PriorityEvent>,
    /// Up to `REQUESTS_PER_ITERATION` client requests.
    pub requests: VecDeque<Submission>,
}

impl Inbox {
    /// Creates an inbox for another replica on this node. Input to either inbox wakes the event
    /// loop that they share.
    #[must_use]
    pub fn sibling(&self) -> Inbox {
        Inbox {
            filled: Arc::clone(&self.filled),
            ..Inbox::default()
        }
    }

    /// The replica's progress as of the last loop iteration.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Enqueues a Raft message from a peer.
    ///
    /// # Errors
    /// The queue is full. The message is dropped, as a network might drop it.
    pub fn push_message(&self, frame: Box<Frame>) -> Result<(), Full> {
        let bytes = message_bytes(&frame.message);
        let mut queues = self.queues.lock();
        let full =
            queues.messages >= INBOX_MESSAGES || queues.message_bytes + bytes > INBOX_MESSAGE_BYTES;
        if full || queues.closed {
            return Err(Full);
        }
        queues.messages += 1;
        queues.message_bytes += bytes;
        queues.events.push_back(PriorityEvent::Message(frame));
        drop(queues);
        self.wake_loop();
        Ok(())
    }

    /// Enqueues an event, which the loop handles before client requests.
    ///
    /// If `INBOX_QUERIES` queries are already queued, a further query is dropped, and its sender
    /// sees the reply channel close. Disk and connection events need no limit here, because the
    /// writes in flight and the number of peers bound them.
    pub fn push_event(&self, event: PriorityEvent) {
        let mut queues = self.queues.lock();
        let is_query = event.is_query();
        if queues.closed || (is_query && queues.queries >= INBOX_QUERIES) {
            return;
        }
        queues.queries += usize::from(is_query);
        queues.events.push_back(event);
        drop(queues);
        self.wake_loop();
    }

    /// Enqueues a request if that is possible without waiting. Otherwise returns it.
    pub fn try_request(&self, request: Submission) -> Option<Box<Submission>> {
        let is_small = request.bytes() <= raftwerk_net::limits::BUDGET_SMALL as u64;
        // This becomes `None` once the request is in the queue.
        let mut waiting = Some(request);
        // `queue_head` is locked while another request waits for space. A large request must queue
        // behind that one, but a small request may overtake it.
        if is_small || self.queue_head.try_lock().is_ok() {
            let _ = self.enqueue_if_fits(&mut waiting);
        }
        waiting.map(Box::new)
    }

    /// Waits for capacity and enqueues a request. Waiting requests are served in order.
    ///
    /// # Errors
    /// The inbox is closed.
    pub async fn request_when_ready(&self, request: Submission) -> Result<(), Full> {
        let mut waiting = Some(request);
        let _turn = self.queue_head.lock().await;
        self.enqueue_if_fits(&mut waiting)?;
        while waiting.is_some() {
            self.drained.notified().await;
            self.enqueue_if_fits(&mut waiting)?;
        }
        Ok(())
    }

    /// Enqueues an internal request, which cannot wait.
    ///
    /// # Errors
    /// The queue is full or closed.
    pub fn request(&self, request: Submission) -> Result<(), Full> {
        let mut waiting = Some(request);
        self.enqueue_if_fits(&mut waiting)?;
        waiting.map_or(Ok(()), |_| Err(Full))
    }

    /// Moves the request from `waiting` into the queue if it fits, and otherwise leaves it in
    /// `waiting`. Fails only if the inbox is closed.
    fn enqueue_if_fits(&self, waiting: &mut Option<Submission>) -> Result<(), Full> {
        let bytes = waiting.as_ref().map_or(0, Submission::bytes);
        let mut queues = self.queues.lock();
        if queues.closed {
            return Err(Full);
        }
        if queues.requests.len() < INBOX_REQUESTS
            && queues.request_bytes + bytes <= INBOX_REQUEST_BYTES
        {
            queues.request_bytes += bytes;
            queues.requests.extend(waiting.take());
            drop(queues);
            self.wake_loop();
        }
        Ok(())
    }

    /// Whether the inbox may be non-empty.
    pub fn has_input(&self) -> bool {
        self.has_input.load(SeqCst)
    }

    /// Waits until this inbox or a sibling has received input since the last call.
    pub async fn filled(&self) {
        self.filled.notified().await;
    }

    fn wake_loop(&self) {
        self.has_input.store(true, SeqCst);
        self.filled.notify_one();
    }

    /// Dequeues all priority events and a limited number of requests.
    pub fn take(&self) -> InboxBatch {
        let mut queues = self.queues.lock();
        queues.messages = 0;
        queues.message_bytes = 0;
        queues.queries = 0;
        let events = std::mem::take(&mut queues.events);
        let count = queues.requests.len().min(REQUESTS_PER_ITERATION);
        let requests: VecDeque<Submission> = queues.requests.drain(..count).collect();
        let bytes: u64 = requests.iter().map(Submission::bytes).sum();
        queues.request_bytes -= bytes;
        self.has_input.store(!queues.requests.is_empty(), SeqCst);
        drop(queues);
        self.drained.notify_one();
        InboxBatch { events, requests }
    }

    /// Drops queued input, and rejects all further input.
    pub fn close(&self) {
        let mut queues = self.queues.lock();
        *queues = Queues {
            closed: true,
            ..Queues::default()
        };
        self.drained.notify_one();
    }

    /// Whether the loop has ended.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.queues.lock().closed
    }
}

/// The size that a message counts toward queue limits.
#[must_use]
pub fn message_bytes(message: &Message) -> u64 {
    match &message.body {
        // 64 bytes approximate a message without its entries.
        Body::Append { entries, .. } => 64 + entries.iter().map(Entry::size).sum::<u64>(),
        _ => 64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::ids::GroupId;

    fn submission(bytes: u64) -> Submission {
        let write = raftwerk_node::ReplicaRequest::Write(vec![0; bytes as usize].into());
        let retry_window = raftwerk_node::forward::RetryWindow::Short;
        let group = 0;
        Submission::new(raftwerk_node::node::Call::new(
            GroupId(group),
            write,
            retry_window,
        ))
        .0
    }

    #[tokio::test]
    async fn full_inbox_queues_requests_in_order_until_closed() {
        let inbox = Inbox::default();
        let write = |bytes| inbox.request_when_ready(submission(bytes));
        let large = INBOX_REQUEST_BYTES / 2;
        let smaller = 20_000;
        assert_eq!(write(large).await, Ok(()));
        // A second large write does not fit until `take` dequeues the first. The smaller write
        // would fit, but waits behind it, so `take` finds only one request.
        let taken = async { inbox.take().requests.len() };
        let results = tokio::join!(biased; write(large), write(smaller), taken);
        assert_eq!(
            results,
            (Ok(()), Ok(()), 1),
            "the smaller request must wait its turn"
        );
        // The inbox is too full for another large write. Closing it fails both waiting writes.
        let results = tokio::join!(biased; write(large), write(smaller), async { inbox.close() });
        assert_eq!(results, (Err(Full), Err(Full), ()));
    }

    #[test]
    fn inbox_is_bounded_and_prioritizes_events() {
        let inbox = Inbox::default();
        for _ in 0..INBOX_REQUESTS {
            assert_eq!(inbox.request(submission(0)), Ok(()));
        }
        assert_eq!(inbox.request(submission(0)), Err(Full));
        // Queries beyond their limit are dropped, but a disk report is always queued.
        for _ in 0..2 * INBOX_QUERIES {
            inbox.push_event(PriorityEvent::TimeOut);
        }
        let disk = DiskReport::Synced(raftwerk_core::WriteSeq(1));
        inbox.push_event(PriorityEvent::Disk(disk));
        let batch = inbox.take();
        assert_eq!(
            (batch.events.len(), batch.requests.len()),
            (INBOX_QUERIES + 1, REQUESTS_PER_ITERATION)
        );
        assert_eq!(inbox.request(submission(0)), Ok(()));
        let mut left = INBOX_REQUESTS - REQUESTS_PER_ITERATION + 1;
        while left > 0 {
            left -= inbox.take().requests.len();
        }
        // The drained inbox has its whole byte limit available again.
        assert_eq!(inbox.queues.lock().request_bytes, 0);
        assert_eq!(inbox.request(submission(8 << 20)), Ok(()));
        inbox.close();
        assert_eq!(inbox.request(submission(0)), Err(Full));
    }
}
