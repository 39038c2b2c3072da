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
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::sync::oneshot;

/// A request for the node, from a client or a peer.
#[derive(Debug)]
pub struct Submission {
    /// The request, which the node routes and retries.
    pub call: Call,
    /// The state that the event loop holds until the request completes.
    pub pending: Box<PendingCall>,
}

/// The parts of a request that the node does not need to see.
#[derive(Debug)]
pub struct PendingCall {
    /// What a read looks up in the local store.
    pub query: ReadQuery,
    /// How to forward the request. The handler owns it, so a cancelled request is not sent.
    pub envelope: Weak<Envelope>,
    /// A large write's reservation, held until the node drops the write.
    pub memory: Reservation,
    /// Receives the result.
    pub reply: oneshot::Sender<CallResult>,
}

impl PendingCall {
    /// Moves a read of keys to [`TrafficClass::LargeReads`]. Returns whether it should be resent.
    pub fn switch_to_large_reads(&self) -> bool {
        matches!(self.query, ReadQuery::Range(_))
            && self
                .envelope
                .upgrade()
                .is_some_and(|envelope| !envelope.is_large.swap(true, Relaxed))
    }
}

impl Submission {
    /// A request that needs no query and is not forwarded, and the receiver of its result.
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
            raftwerk_node::Request::Write(command) => OVERHEAD_BYTES + command.len() as u64,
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
    Forwarded(u64, Box<ForwardedResponse>),
}

/// The result of one forwarded attempt.
pub type ForwardResult = Result<Box<ForwardedResponse>, Box<(AttemptOutcome, Problem)>>;

/// The wire form of a request.
#[derive(Default)]
pub struct Envelope {
    /// The connection to use.
    pub traffic_class: TrafficClass,
    /// The message, without its ID, group, head and command.
    pub message: ForwardedRequest,
    /// Most requests are served locally, so the head is encoded only when it is sent.
    pub head: Option<Box<dyn EncodeHead>>,
    /// The peer has reported that the response needs [`TrafficClass::LargeReads`].
    pub is_large: AtomicBool,
}

/// The head of a forwarded request: its caller and operation, whose types belong to the API crate.
pub trait EncodeHead: Send + Sync {
    /// Encodes the head as JSON.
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

    /// The message for a group, without its ID and command.
    #[must_use]
    pub fn message_for(&self, group: u32) -> ForwardedRequest {
        let head = self.head.as_ref().map_or(Bytes::new(), |head| {
            head.encode(self.is_large.load(Relaxed))
        });
        ForwardedRequest {
            group,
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
    /// Writes that return a page of keys. They were executed, so they do not wait for memory.
    PagedWrites,
    /// Reads whose responses are received only as fast as memory becomes available.
    LargeReads,
}
