//! Sends the requests that the node forwards, and returns the results to the event loop.
//!
//! A connection starts as an HTTP upgrade of `/v1/propose`. All groups share the connections to a peer,
//! and requests that arrive together share one write. Each request gets one response. Unbounded
//! responses use the HTTP/2 proxy instead (`service::group::proxy`).

mod codec;
mod connection;
pub(crate) mod connection_pool;
pub(crate) mod errors;

pub(crate) use codec::{encode, messages, write};
pub(crate) use raftwerk_channels::forwarding::{ForwardedRequest, ForwardedResponse};

use bytes::Bytes;
use connection::{PendingForward, Queued, Recipient};
use errors::{RequestKind, rejection_error};
use prost::Message;
use raftwerk_channels::call::{Envelope, TrafficClass};
use raftwerk_channels::inbox::Inbox;
use raftwerk_core::Refusal;
use raftwerk_kv::CommandResult;
use raftwerk_net::background;
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::AttemptOutcome;
use raftwerk_node::node::{Attempt, MAIN};
use raftwerk_node::{AppliedWrite, ReplicaRequest};
use raftwerk_peers::Peers;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Instant;
use tokio::sync::{mpsc, oneshot};

/// Nodes send this error kind to each other in place of [`ErrorKind::StaleSettings`], because 0.11.0
/// requires it. Later releases accept both.
pub(crate) const STALE_SETTINGS_ON_WIRE: ErrorKind = ErrorKind::PreconditionFailed;

/// A request that waits for a new connection to a distant peer may time out, although the connection
/// works. A connection is therefore not replaced within this many round trips of its opening.
const SETUP_ROUND_TRIPS: u32 = 6;

struct Connection {
    url: PeerUrl,
    queue: mpsc::UnboundedSender<Queued>,
    opened_at: Instant,
}

/// The connections to all peers, opened on demand.
pub struct Forwarder {
    peers: Arc<Peers>,
    inbox: Arc<Inbox>,
    /// The term of `main` in which the connections were opened. They are reopened after an
    /// election, which often means that a peer has failed.
    term: u64,
    /// A send queue for each peer and traffic class. The limits on requests in progress keep these
    /// queues bounded.
    connections: BTreeMap<(NodeId, TrafficClass), Connection>,
    /// The envelope (forwarding options) for writes that the node itself issues.
    default_envelope: Arc<Envelope>,
}

impl Forwarder {
    /// Results go to `inbox`, which must belong to `main`.
    #[must_use]
    pub fn new(peers: &Arc<Peers>, inbox: &Arc<Inbox>) -> Forwarder {
        Forwarder {
            peers: Arc::clone(peers),
            inbox: Arc::clone(inbox),
            term: 0,
            connections: BTreeMap::new(),
            default_envelope: Arc::default(),
        }
    }

    /// Sends one attempt of a request to a peer, without blocking. The inbox gets exactly one
    /// result.
    ///
    /// `envelope` holds the message to send. The client's task owns it, so it is gone if the client
    /// has cancelled the request. Writes that the node itself issues have no envelope.
    pub fn forward(&mut self, attempt: Attempt, envelope: Option<Weak<Envelope>>) {
        let Attempt {
            id,
            group,
            node,
            request,
            ..
        } = attempt;
        let waiter = PendingForward {
            kind: RequestKind::of(&request),
            envelope: envelope.unwrap_or_else(|| Arc::downgrade(&self.default_envelope)),
            recipient: Recipient::Node(Arc::clone(&self.inbox), id, node),
        };
        let Some(envelope) = waiter.envelope.upgrade() else {
            return waiter.not_sent("the request was cancelled");
        };
        let mut traffic_class = envelope.next_traffic_class();
        let mut message = envelope.message_for(group);
        if let ReplicaRequest::Write(command) = request {
            if command.len() > BUDGET_SMALL {
                traffic_class = TrafficClass::LargeWrites;
            }
            // If the leader has to check permissions, the message has a `head` that names the
            // caller, and the entry goes in `payload`. A write that this node has fully authorized
            // has no head, and its entry goes in `command`.
            let field = if message.head.is_empty() {
                &mut message.command
            } else {
                &mut message.payload
            };
            *field = Bytes::from_owner(command);
        }
        let relay = self
            .peers
            .groups
            .relay(group)
            .filter(|relay| relay.leader == node);
        message.relay_to = relay.map(|relay| relay.leader.0);
        // An oversized frame would make the peer close the connection. The 32 bytes leave space for
        // the request ID, which is assigned later.
        if message.encoded_len() + 32 > MAX_FRAME_BYTES {
            return waiter.fail(
                AttemptOutcome::Rejected,
                &rejection_error(Refusal::TooLarge),
            );
        }
        self.send(
            relay.map_or(node, |relay| relay.via),
            traffic_class,
            (message, waiter),
        );
    }

    /// Sends a request to a particular node, instead of to a group's leader or replica. The request
    /// is not retried, and the caller must set its own timeout.
    pub(crate) fn send_to_node(
        &mut self,
        node: NodeId,
        envelope: Envelope,
    ) -> impl Future<Output = Result<Bytes, ApiError>> + use<> {
        let relay = self.peers.groups.relay_to(node);
        let mut message = envelope.message_for(MAIN);
        message.relay_to = relay.map(|relay| relay.leader.0);
        let next_hop = relay.map_or(node, |relay| relay.via);
        let response =
            self.send_message(next_hop, envelope.traffic_class, RequestKind::Read, message);
        async move { Ok(response.await?.result) }
    }

    /// Sends a message directly to `node`, once and without a timeout.
    pub(crate) fn send_message(
        &mut self,
        node: NodeId,
        traffic_class: TrafficClass,
        kind: RequestKind,
        message: ForwardedRequest,
    ) -> impl Future<Output = Result<Box<ForwardedResponse>, ApiError>> + use<> {
        let envelope = Arc::<Envelope>::default();
        let (reply, result) = oneshot::channel();
        let waiter = PendingForward {
            kind,
            envelope: Arc::downgrade(&envelope),
            recipient: Recipient::Task(reply),
        };
        self.send(node, traffic_class, (message, waiter));
        async move {
            // Dropping the envelope would cancel the request.
            let _envelope = envelope;
            let result = result
                .await
                .map_err(|_| kind.outcome_unknown("a node stopped"))?;
            result.map_err(|failure| {
                let (_outcome, problem) = *failure;
                ApiError::from_problem(problem)
            })
        }
    }

    /// Drops the connections to a peer that has not responded in time. The next request opens a new
    /// one.
    pub fn reconnect(&mut self, node: NodeId) {
        let via = self.peers.groups.relay_to(node).map(|relay| relay.via);
        self.connections.retain(|(peer, _), connection| {
            let setup_time = SETUP_ROUND_TRIPS * self.peers.links.round_trip(*peer);
            (*peer != node && Some(*peer) != via) || connection.opened_at.elapsed() < setup_time
        });
    }

    /// Queues a request on the connection for this peer and traffic class, which is opened if
    /// necessary.
    fn send(&mut self, node: NodeId, traffic_class: TrafficClass, mut queued: Queued) {
        let term = self.inbox.progress().term();
        // An election often means that a peer has failed, so start with new connections.
        if std::mem::replace(&mut self.term, term) != term {
            self.connections.clear();
        }
        let is_current = |url: &PeerUrl| !self.peers.links.may_have_left(node, url);
        if let Some(Connection { url, queue, .. }) = self.connections.get(&(node, traffic_class))
            && is_current(url)
        {
            let Err(closed) = queue.send(queued) else {
                return;
            };
            // The connection has ended. Take the request back, and open a new connection below.
            queued = closed.0;
        }
        let (queue, receiver) = mpsc::unbounded_channel();
        let _ = queue.send(queued);
        let url = self.peers.address(node).filter(is_current);
        tokio::spawn(background::serve(connection::run(
            Arc::clone(&self.peers),
            node,
            url.clone(),
            traffic_class,
            receiver,
        )));
        self.connections
            .retain(|_, connection| !connection.queue.is_closed());
        if let Some(url) = url {
            let opened_at = Instant::now();
            let connection = Connection {
                url,
                queue,
                opened_at,
            };
            self.connections.insert((node, traffic_class), connection);
        }
    }
}

/// Decodes the leader's response to a write.
///
/// # Errors
/// It is malformed, so the outcome is unknown.
pub fn applied_write(leader: NodeId, reply: &ForwardedResponse) -> Result<AppliedWrite, ApiError> {
    Ok(AppliedWrite {
        result: CommandResult::decode(&reply.result)
            .map_err(|_| RequestKind::Write.unreadable())?,
        term: reply.term,
        index: reply.index,
        leader,
    })
}
