//! A request while the event loop owns it. Its handler is woken once, with the final result.

use crate::forwarding::{ForwardedRequest, ForwardedResponse};
use crate::inbox::ReadQuery;
use crate::inbox::reply::ReadResult;
use bytes::Bytes;
use raftwerk_net::budget::Reservation;
use raftwerk_node::forward::{AttemptOutcome, RequestError};
use raftwerk_node::node::{AttemptError, Call};
use raftwerk_node::{AdminOutcome, AppliedWrite};
use raftwerk_wire::client::Problem;
use raftwerk_wire::ids::{GroupId, NodeId};
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::sync::oneshot;

/// A request from a client or a peer, as its handler submits it to the event loop.
#[derive(Debug)]
pub struct Submission {
    /// The part that `raftwerk_node` routes to a replica or a peer, and retries.
    pub call: Call,
    /// The state that the event loop holds until the request completes.
    pub pending: Box<PendingCall>,
}

/// The parts of a request that only the event loop needs. `raftwerk_node` does not look at them.
#[derive(Debug)]
pub struct PendingCall {
    /// What a read looks up in the local store.
    pub query: ReadQuery,
    /// What to send if the request is forwarded to a peer. The handler holds the only lasting
    /// strong reference, so a request is not sent once its handler has been cancelled.
    pub envelope: Weak<Envelope>,
    /// The memory budget that a large write occupies, until the node drops the write.
    pub memory: Reservation,
    /// Receives the result.
    pub reply: oneshot::Sender<CallResult>,
}

impl PendingCall {
    /// Called when a peer reports that its response is too large for the connection that was used.
    /// If this is a read of keys that has not been switched before, moves it to the connection for
    /// [`TrafficClass::LargeReads`] and returns true: the read should be sent again.
    pub fn switch_to_large_reads(&self) -> bool {
        matches!(self.query, ReadQuery::Range(_))
            && self
                .envelope
                .upgrade()
                .is_some_and(|envelope| !envelope.is_large.swap(true, Relaxed))
    }
}

impl Submission {
    /// Creates a request, and the receiver of its result. Unless the caller sets `query` and
    /// `envelope` afterwards, the request looks up nothing in the store and is not forwarded.
    #[must_use]
    pub fn new(call: Call) -> (Submission, oneshot::Receiver<CallResult>) {
        let (reply, result) = oneshot::channel();
        let pending = Box::new(PendingCall {
            query: ReadQuery::Barrier,
            envelope: Weak::new(),
            memory: Reservation::default(),
            reply,
        });
        (Submission { call, pending }, result)
    }

    /// The size that the request counts toward the inbox's limit.
    pub(crate) fn bytes(&self) -> u64 {
        const OVERHEAD_BYTES: u64 = 64;
        match &self.call.request {
            raftwerk_node::ReplicaRequest::Write(command) => OVERHEAD_BYTES + command.len() as u64,
            _ => OVERHEAD_BYTES,
        }
    }
}

/// The final result of a request.
pub type CallResult = Result<Completion, RequestError<Box<AttemptError>>>;

/// A successful result.
#[derive(Debug)]
pub enum Completion {
    /// The local replica applied a write.
    Written(AppliedWrite),
    /// The local replica served a read.
    Read(ReadResult),
    /// The local replica finished a membership change or a leadership transfer.
    Admin(AdminOutcome),
    /// The node with this ID executed the request. The response may be large, so the handler
    /// decodes it.
    Forwarded(NodeId, Box<ForwardedResponse>),
}

/// The result of one forwarded attempt.
pub type ForwardResult = Result<Box<ForwardedResponse>, Box<(AttemptOutcome, Problem)>>;

/// What is needed to forward a request to a peer.
#[derive(Default)]
pub struct Envelope {
    /// Selects one of the connections to the peer, unless `is_large` is set.
    pub traffic_class: TrafficClass,
    /// The message to send. Its `id`, `group`, `head` and `command` are filled in for each attempt.
    pub message: ForwardedRequest,
    /// The caller and the operation, for the message's `head` field. Most requests are served
    /// locally, so they are encoded only when the request is forwarded.
    pub head: Option<Box<dyn EncodeHead>>,
    /// The peer has reported that the response needs [`TrafficClass::LargeReads`].
    pub is_large: AtomicBool,
}

/// The head of a forwarded request: its caller and operation, whose types belong to the API crate.
pub trait EncodeHead: Send + Sync {
    /// Encodes the head as JSON. `is_large` tells the peer that a read of keys may have a large
    /// response.
    fn encode(&self, is_large: bool) -> Bytes;
}

impl Envelope {
    /// The connection for the next attempt.
    #[must_use]
    pub fn next_traffic_class(&self) -> TrafficClass {
        if self.is_large.load(Relaxed) {
            TrafficClass::LargeReads
        } else {
            self.traffic_class
        }
    }

    /// The message for this Raft group. The caller still has to set its `id` and `command`.
    #[must_use]
    pub fn message_for(&self, group: GroupId) -> ForwardedRequest {
        let head = self.head.as_ref().map_or(Bytes::new(), |head| {
            head.encode(self.is_large.load(Relaxed))
        });
        ForwardedRequest {
            group: group.0,
            head,
            ..self.message.clone()
        }
    }
}

/// The size class of a forwarded request. Each class has its own connection to a peer, to avoid
/// head-of-line blocking.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrafficClass {
    /// Small requests with small responses.
    #[default]
    Small,
    /// Writes with a large request or response.
    LargeWrites,
    /// Writes whose response holds the first page of the keys that they read. Such a write has
    /// already been executed, so receiving its response does not wait for memory.
    PagedWrites,
    /// Reads whose responses are received only as fast as memory becomes available.
    LargeReads,
}
