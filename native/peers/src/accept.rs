//! Serves incoming peer connections at `/v1/peer`: a handshake, followed by messages for the inbox.
//!
//! After the handshake, any malformed frame or frame from another sender closes the connection. An
//! AppendEntries with a corrupt command is only dropped, because the leader's next copy may be
//! intact. Silence also closes the connection, since the dialer pings regularly (see `keepalive`).

use crate::handshake::{
    CLOSE_GOING_AWAY, CLOSE_REJECTED, NEEDS_PROOF, ProtocolError, close_code, decode_handshake,
    handle_close, handshake_for, reject_unproven, truncate_reason, validate_sender,
};
use crate::keepalive::{max_setup_timeout, peer_timeout, silence_timeout};
use crate::limits::{PEER_CONNECT, PEER_CONNECTIONS, PROBE_HOLD};
use crate::link_history::MEMBERS_CHANGED;
use crate::proofs::Pending;
use crate::transit::TransitReporter;
use crate::{Peers, introduction};
use axum::extract::ws::{CloseFrame, Message as Ws, WebSocket};
use axum::http::HeaderMap;
use parking_lot::Mutex;
use raftwerk_core::Body;
use raftwerk_disk::wal::MAIN;
use raftwerk_node::admission::HandshakeError;
use raftwerk_node::admission::node_key::{Proof, Purpose, Stance};
use raftwerk_wire::entries::first_corrupt;
use raftwerk_wire::frame::{self, Chunk, ChunkAck, Frame, Incoming, PeerHello};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{LeaderReport, MAX_GROUPS};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use tracing::{error, warn};

/// The WebSocket close code for a protocol error (RFC 6455, section 7.4.1).
const PROTOCOL_ERROR: u16 = 1_002;

/// How long a peer has to acknowledge that a connection is closed on purpose.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(200);

/// The limit on the response to a challenge, which anyone may send.
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// The number of distinct rejections that are not logged again. Several peers may take turns.
const RECENT_REJECTIONS: usize = 16;

/// What all incoming connections share.
pub(crate) struct Acceptor {
    /// Limits the number of incoming connections.
    permits: Semaphore,
    /// The last rejections that were logged, to suppress repeats.
    recent_rejections: Mutex<VecDeque<String>>,
}

impl Default for Acceptor {
    fn default() -> Acceptor {
        Acceptor {
            permits: Semaphore::new(PEER_CONNECTIONS),
            recent_rejections: Mutex::default(),
        }
    }
}

impl Acceptor {
    /// Waits briefly for all connections to close.
    pub async fn wait_until_closed(&self) {
        let all = self.permits.acquire_many(PEER_CONNECTIONS as u32);
        let _ = timeout(GOODBYE_TIMEOUT, all).await;
    }
}

/// Keeps a connection registered in `contacts` until this is dropped.
struct Registration<'a> {
    peers: &'a Peers,
    node: NodeId,
    connection_number: u64,
    /// Completes when the connection has to be closed.
    closed: oneshot::Receiver<()>,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let contacts = &self.peers.contacts;
        let should_forget_node = contacts.unregister(self.node, self.connection_number);
        if should_forget_node {
            self.peers.drop_links(&[self.node]);
        }
    }
}

/// Serves one incoming connection until it closes or the node has `stopped`. `headers` are from its
/// upgrade request.
pub async fn serve(
    peers: &Arc<Peers>,
    headers: HeaderMap,
    pending: Pending,
    mut socket: WebSocket,
    stopped: impl Future<Output = ()>,
) {
    let Ok(_permit) = peers.acceptor.permits.try_acquire() else {
        return close(&mut socket, CLOSE_REJECTED, "too many connections").await;
    };
    tokio::select! {
        () = accept(peers, &headers, &pending, &mut socket) => {}
        () = stopped => close_on_purpose(&mut socket, "it has stopped").await,
    }
}

async fn accept(
    peers: &Arc<Peers>,
    headers: &HeaderMap,
    pending: &Pending,
    socket: &mut WebSocket,
) {
    let theirs = introduction::read(headers);
    let needs_proof = theirs.as_ref().is_some_and(|theirs| {
        theirs.cluster == peers.hello.cluster.to_string() && !peers.believes_unproven()
    });
    if let Some(theirs) = theirs.as_ref().filter(|_| !needs_proof) {
        introduction::handle(peers, theirs);
    }
    let limit = max_setup_timeout(peers.timing.election_max);
    let proof = peer_timeout(limit, read_proof(peers, pending, socket)).await;
    let Some(proof) = proof.flatten() else { return };
    if matches!(pending, Pending::Challenged(exchange) if exchange.opening.purpose != Purpose::Link)
    {
        // Without this acknowledgment, the dialer repeats its news.
        if proof == Proof::Connection {
            let _ = timeout(PEER_CONNECT, socket.send(Ws::text(""))).await;
        }
        return;
    }
    if let Some(theirs) = &theirs {
        if needs_proof && proof != Proof::None {
            introduction::handle(peers, theirs);
        }
        introduction::handle_invitation(peers, theirs, proof);
        if theirs.is_probe {
            if !theirs.knew_member {
                let _ = timeout(PROBE_HOLD, socket.recv()).await;
            }
            return;
        }
    }
    let peer_hello = match peer_timeout(limit, read_handshake(socket)).await.flatten() {
        Some(Ok(peer_hello)) => peer_hello,
        Some(Err(err)) => {
            warn!(parent: &peers.span, "rejected a connection to /v1/peer: {err}");
            return close(socket, CLOSE_REJECTED, &err.to_string()).await;
        }
        None => return,
    };
    let node = peer_hello.node;
    if proof != Proof::Connection && !peers.stance().accepts_unproven() {
        let reason = reject_unproven(peers, &peer_hello);
        return reject(peers, &peer_hello, headers, proof, &reason, socket).await;
    }
    let (closer, closed) = oneshot::channel();
    let registration = Registration {
        peers,
        node,
        connection_number: peers.contacts.register(node, closer),
        closed,
    };
    let accepted = validate_sender(peers, &peer_hello, theirs.as_ref()).await;
    let accepted = accepted.and_then(|()| peers.levels.on_handshake(node, headers));
    if let Err(reason) = accepted {
        return reject(peers, &peer_hello, headers, proof, &reason, socket).await;
    }
    peers
        .contacts
        .mark_alive(&peer_hello, registration.connection_number);
    if let Some(theirs) = &theirs {
        let needed = peers.needed_nodes();
        peers.update_locations(|locations| {
            locations.on_accepted(theirs, introduction::unix_seconds(), needed)
        });
    }
    if let Some(link) = peers.links.find(node) {
        peers.flags.compare(headers, &link);
    }
    let hello = handshake_for(peers, peer_hello.node).encode();
    if socket.send(Ws::Binary(hello.into())).await.is_err() {
        return;
    }
    receive_frames(peers, &peer_hello, headers, proof, registration, socket).await;
}

/// Reads the response to this node's challenge, if it has sent one. Returns `None` if none arrives.
async fn read_proof(
    peers: &Arc<Peers>,
    pending: &Pending,
    socket: &mut WebSocket,
) -> Option<Proof> {
    match pending {
        Pending::Certified => Some(Proof::Connection),
        Pending::Unproven => Some(Proof::None),
        Pending::Challenged(exchange) => {
            let frame = socket.recv().await?.ok()?.into_data();
            let json = Some(&frame).filter(|frame| frame.len() <= MAX_RESPONSE_BYTES)?;
            Some(peers.verify(exchange, serde_json::from_slice(json).ok()?))
        }
    }
}

async fn reject(
    peers: &Arc<Peers>,
    peer_hello: &PeerHello,
    headers: &HeaderMap,
    proof: Proof,
    reason: &HandshakeError,
    socket: &mut WebSocket,
) {
    // Each former peer retries forever, which would bury the advice for a node that lost its data.
    if !peers.records.has_lost_data() || peer_hello.cluster == peers.hello.cluster {
        log_rejection(peers, peer_hello.node, reason);
    }
    // This node may be the one at fault: it may have been wiped, and so have lost its keys or been
    // restarted with other initial members. The peer would notice the new data directory in this
    // node's handshake, so let the peer see that handshake and reject it.
    let may_be_wiped = peer_hello.initial_members_checksum != peers.hello.initial_members_checksum
        || (matches!(reason, HandshakeError::Unproven(_)) && peers.may_be_wiped());
    if may_be_wiped && (proof == Proof::Connection || peers.believes_unproven()) {
        await_rejection(peers, peer_hello, headers, socket).await;
    }
    close(socket, close_code(reason), &reason.to_string()).await;
}

/// Logs why an incoming connection from `node` was rejected, without repeating the same message.
///
/// The reason normally also becomes the error of the link to that node. But if that link is up, the
/// node is fine, and the rejected connection came from another process that uses its ID.
fn log_rejection(peers: &Peers, node: NodeId, reason: &HandshakeError) {
    // The dialer reports this. It is normal while a replaced member's address is reused.
    if matches!(reason, HandshakeError::WrongAddress { .. }) {
        return;
    }
    let link = peers.links.find(node).filter(|link| !link.is_up());
    if let Some(link) = link {
        return link.set_error(&reason.to_string());
    }
    let line = if peers.links.find(node).is_some()
        && matches!(reason, HandshakeError::DiskChanged(_))
    {
        // The usual advice would tell the operator to remove a healthy node.
        format!(
            "rejected a process with an empty data directory that claims to be node {node}, which \
             is already connected. Stop that process"
        )
    } else {
        format!("rejected a connection from node {node}: {reason}")
    };
    let mut recent = peers.acceptor.recent_rejections.lock();
    if !recent.contains(&line) {
        warn!(parent: &peers.span, "{line}");
        recent.push_front(line);
        recent.truncate(RECENT_REJECTIONS);
    }
}

/// Sends this node's handshake to a peer with different initial members, and waits for the peer's
/// rejection. If the peer remembers this node with another data directory, the close code says so,
/// and this node must not vote again.
async fn await_rejection(
    peers: &Arc<Peers>,
    peer_hello: &PeerHello,
    headers: &HeaderMap,
    socket: &mut WebSocket,
) {
    let hello = handshake_for(peers, peer_hello.node).encode();
    let response = async {
        socket.send(Ws::Binary(hello.into())).await.ok()?;
        socket.recv().await?.ok()
    };
    let limit = max_setup_timeout(peers.timing.election_max);
    if let Some(Ws::Close(Some(close))) = peer_timeout(limit, response).await.flatten() {
        handle_close(peers, peer_hello.node, close.code, headers);
    }
}

/// Reads the peer's handshake. Returns `None` if the connection closes first.
async fn read_handshake(socket: &mut WebSocket) -> Option<Result<PeerHello, ProtocolError>> {
    match socket.recv().await? {
        Ok(Ws::Binary(bytes)) => Some(decode_handshake(&bytes)),
        Ok(_) => Some(Err(ProtocolError::NoHandshake)),
        Err(_) => None,
    }
}

/// Dispatches frames until the connection closes, times out or violates the protocol.
async fn receive_frames(
    peers: &Arc<Peers>,
    peer_hello: &PeerHello,
    headers: &HeaderMap,
    proof: Proof,
    mut registration: Registration<'_>,
    socket: &mut WebSocket,
) {
    let idle_timeout = silence_timeout(peers.timing.election_max);
    let node = peer_hello.node;
    let mut receiver = Receiver::default();
    let mut transit = TransitReporter::new(&peers.groups, node, &peers.timing);
    let reason = loop {
        let received = tokio::select! {
            received = peer_timeout(idle_timeout, socket.recv()) => received,
            _ = &mut registration.closed => return close_on_purpose(socket, MEMBERS_CHANGED).await,
        };
        if proof != Proof::Connection && peers.stance() == Stance::Strict {
            return close_on_purpose(socket, NEEDS_PROOF).await;
        }
        if let Some(Some(Ok(Ws::Binary(bytes)))) = &received {
            peers.metrics.peer_received_bytes.inc_by(bytes.len() as u64);
        }
        // The outer `None` is the timeout, the inner one ends the stream, and `Err` is a WebSocket
        // error.
        match received {
            None => break "silence".to_string(),
            Some(None | Some(Err(_) | Ok(Ws::Close(None)))) => return,
            Some(Some(Ok(Ws::Binary(bytes)))) => match read_frame(&bytes, peer_hello) {
                Ok(PeerFrame::Message(frame)) => receiver.deliver(peers, node, frame),
                // A node that is excluded from its cluster ignores snapshots and leader reports.
                Ok(_) if !peers.records.accepts_messages() => {}
                Ok(PeerFrame::Leaders(reports)) => peers.groups.deliver_reports(node, reports),
                Ok(PeerFrame::Chunk(chunk)) => peers.groups.deliver_chunk(node, *chunk),
                Ok(PeerFrame::ChunkAck(ack)) => peers.transfers.on_ack(node, ack),
                Err(err) => break err.to_string(),
            },
            // The WebSocket library replies to pings.
            Some(Some(Ok(Ws::Ping(payload) | Ws::Pong(payload)))) => {
                peers
                    .contacts
                    .mark_alive(peer_hello, registration.connection_number);
                transit.report(&payload);
            }
            Some(Some(Ok(Ws::Close(Some(close))))) => {
                return handle_close(peers, node, close.code, headers);
            }
            Some(Some(Ok(Ws::Text(_)))) => break "it sent text".to_string(),
        }
    };
    warn!(parent: &peers.span, "closed the connection from node {node}: {reason}");
    // Unlike `CLOSE_REJECTED`, this close code does not make the peer back off for long.
    close(socket, PROTOCOL_ERROR, &reason).await;
}

/// A frame that a peer may send after its handshake.
enum PeerFrame {
    Message(Box<Frame>),
    Chunk(Box<Chunk>),
    ChunkAck(ChunkAck),
    Leaders(Vec<LeaderReport>),
}

/// Decodes a frame, and checks that it comes from the process that sent the handshake.
fn read_frame(bytes: &[u8], peer_hello: &PeerHello) -> Result<PeerFrame, ProtocolError> {
    // The checks below need each frame's Raft group, or the highest group in a batch of reports.
    let (group, received) = match frame::decode(bytes) {
        Ok(Incoming::Message(frame)) => (frame.group, PeerFrame::Message(frame)),
        Ok(Incoming::Chunk(chunk)) => (chunk.group, PeerFrame::Chunk(chunk)),
        Ok(Incoming::ChunkAck(ack)) => (ack.group, PeerFrame::ChunkAck(ack)),
        Ok(Incoming::Leaders(mut reports)) => {
            // Only the leaders of ranges (shards) send reports. The default group, `MAIN`, has
            // none.
            reports.retain(|report| report.group != MAIN);
            let highest = reports.iter().map(|report| report.group).max();
            (highest.unwrap_or(MAIN), PeerFrame::Leaders(reports))
        }
        Ok(Incoming::Hello(_)) => return Err(ProtocolError::SecondHandshake),
        Err(error) => return Err(ProtocolError::Malformed(error.to_string())),
    };
    if group.index() > MAX_GROUPS {
        return Err(ProtocolError::UnknownGroup(group));
    }
    // Every message must carry the random process ID (`boot`) from the handshake. `message.from`
    // is a node ID only in the default group. In a range it is a replica ID, and is not checked.
    if let PeerFrame::Message(frame) = &received
        && ((group == MAIN && frame.message.from != peer_hello.node.main_replica())
            || frame.boot != peer_hello.boot)
    {
        return Err(ProtocolError::WrongSender(frame.message.from));
    }
    Ok(received)
}

/// Receives the messages of one connection.
#[derive(Default)]
struct Receiver {
    /// Whether corruption has already been logged for this connection.
    corruption_logged: bool,
}

impl Receiver {
    /// Passes a message to its group's event loop. It is dropped if the inbox is full or a command
    /// is corrupt.
    fn deliver(&mut self, peers: &Peers, node: NodeId, frame: Box<Frame>) {
        let kind = frame.message.body.name();
        if let Body::Append { entries, .. } = &frame.message.body
            && let Some(entry) = first_corrupt(entries.iter())
        {
            peers.metrics.corrupt.inc();
            peers.metrics.dropped.count_name(kind);
            if !self.corruption_logged {
                self.corruption_logged = true;
                error!(parent: &peers.span, "dropped AppendEntries from node {node}: entry \
                                             {entry} failed its checksum. It was corrupted in the \
                                             memory of either host. If the sender's copy is \
                                             corrupt, the sender will stop and a new leader will \
                                             be elected. If this recurs, run a memory test on \
                                             both hosts");
            }
            return;
        }
        if !peers.groups.deliver_message(node, frame) {
            peers.metrics.dropped.count_name(kind);
        }
    }
}

/// Tells the peer that nothing has failed. Closing with unread data would reset the connection
/// instead, so this reads on until the peer has closed too.
async fn close_on_purpose(socket: &mut WebSocket, reason: &str) {
    let closed = async {
        close(socket, CLOSE_GOING_AWAY, reason).await;
        while let Some(Ok(_)) = socket.recv().await {}
    };
    let _ = timeout(GOODBYE_TIMEOUT, closed).await;
}

async fn close(socket: &mut WebSocket, code: u16, reason: &str) {
    let close = CloseFrame {
        code,
        reason: truncate_reason(reason).into(),
    };
    let _ = timeout(PEER_CONNECT, socket.send(Ws::Close(Some(close)))).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::harness;
    use raftwerk_core::{
        ClusterId, Entry, EntryBody, Index, Lane, LogId, Message, Round, Standing, Term,
    };
    use raftwerk_kv::{Command, Request};
    use raftwerk_wire::ids::ReplicaId;

    const SENDER: NodeId = NodeId(2);

    /// An AppendEntries from node 2 with two entries: an intact command, and then `command`.
    fn append_ending_with(command: Vec<u8>) -> Box<Frame> {
        let intact = Request::from(Command::put("a", "1")).encode();
        let entries = [intact, command].into_iter().zip(2..);
        let entries = entries.map(|(command, index)| Entry {
            id: LogId::new(1, index),
            body: EntryBody::Command(command.into()),
        });
        let body = Body::Append {
            lane: Lane::default(),
            round: Round(0),
            prev: LogId::new(1, 1),
            entries: entries.collect(),
            commit: Index(0),
            standing: Standing::default(),
        };
        Box::new(Frame {
            group: MAIN,
            serial: 1,
            boot: 7,
            message: Message {
                cluster: ClusterId(1),
                from: SENDER.main_replica(),
                to: ReplicaId(1),
                term: Term(1),
                body,
            },
        })
    }

    /// Node 2 is connected. A second process is started with its ID, and is rejected.
    #[tokio::test]
    async fn duplicate_id_does_not_affect_connected_node() {
        let harness = harness();
        let before = harness.peers.connection_state(NodeId(2));
        let reason = &HandshakeError::DiskChanged(NodeId(2));
        log_rejection(&harness.peers, NodeId(2), reason);
        assert_eq!(harness.peers.connection_state(NodeId(2)), before);
        // Once node 2 is disconnected, a rejection does become its connection error.
        let link = harness.peers.links.find(NodeId(2)).unwrap();
        harness
            .peers
            .links
            .on_disconnected(&link, "closed", std::time::Instant::now());
        log_rejection(&harness.peers, NodeId(2), reason);
        let (is_connected, error) = harness.peers.connection_state(NodeId(2));
        assert!(!is_connected);
        assert_eq!(error, Some(reason.to_string()));
    }

    /// Flips each bit of a command in turn. Only the intact copy may reach the inbox.
    #[tokio::test]
    async fn append_with_corrupt_command_is_dropped() {
        let harness = harness();
        let intact = Request::from(Command::put("x", "2")).encode();
        let mut receiver = Receiver::default();
        for bit in 0..intact.len() * 8 {
            let mut command = intact.clone();
            command[bit / 8] ^= 1 << (bit % 8);
            receiver.deliver(&harness.peers, SENDER, append_ending_with(command));
        }
        let flips = intact.len() as u64 * 8;
        assert_eq!(harness.peers.metrics.corrupt.get(), flips);
        assert!(receiver.corruption_logged);
        receiver.deliver(&harness.peers, SENDER, append_ending_with(intact));
        let delivered = harness.inbox.take().events;
        assert_eq!(
            delivered.len(),
            1,
            "only the intact message should be delivered"
        );
    }
}
