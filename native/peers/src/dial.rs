//! Maintains the outgoing connection to one peer: connect, handshake, send, and retry with backoff.
//!
//! The backoff is capped at two heartbeats, because a longer one would turn a brief interruption
//! into an election. A connection that is silent for an election timeout is closed. TCP can take
//! many minutes to detect a dead connection, and retransmits up to two minutes apart even after the
//! network recovers.
//!
//! If a connection ends, a reconnect fails promptly and the peer's own connection has ended too, its
//! process has probably stopped, which triggers fast failover. Any network error counts, not only a
//! refused connection, because a proxy in front of a stopped process accepts and then closes it.

use crate::connector::{self, Connector};
use crate::handshake::{
    self, CLOSE_GOING_AWAY, CLOSE_REJECTED, NEEDS_PROOF, close_code, decode_handshake,
    rejection_of, truncate_reason,
};
use crate::keepalive::{max_setup_timeout, peer_timeout, ping_interval};
use crate::key_sharing::{send_response, supervise};
use crate::limits::{PEER_CONNECT, PEER_REJECTED_BACKOFF, PEER_UNSENT_BYTES, PEER_WRITE_BATCH};
use crate::link::{Link, MAX_REASONS};
use crate::proofs::Outcome;
use crate::queue::Outgoing;
use crate::transit::{self, TransitReporter};
use crate::writer::Writer;
use crate::{Peers, introduction};
use futures_util::stream::SplitStream;
use futures_util::{SinkExt, StreamExt};
use hyper::http::HeaderMap;
use raftwerk_channels::clock;
use raftwerk_core::{Body, Span, Timing};
use raftwerk_net::client::{self, Stream, connect};
use raftwerk_node::admission::node_key::{Purpose, Stance};
use raftwerk_node::admission::{DuplicateCheck, HandshakeError, PROBE_INTERVAL, Rejection};
use raftwerk_wire::client::HEADER_NODE;
use raftwerk_wire::frame::{self, MAX_FRAME_BYTES, PeerHello};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message as Ws;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::error::{Error as WsError, ProtocolError};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, WebSocketConfig};
use tracing::info;

type Socket = WebSocketStream<Stream>;

/// The maximum backoff after this node has rejected the peer.
const MAX_REJECTED_BACKOFF: Duration = Duration::from_secs(10);

/// A handshake takes two round trips, and connecting takes one. The handshake gets at least this
/// many times as long as connecting took. Its timeout also doubles each time that it expires.
const HANDSHAKE_ROUND_TRIPS: u32 = 4;

/// The initial backoff.
const INITIAL_BACKOFF: Duration = Duration::from_millis(10);

/// Exponential backoff between connection attempts.
struct Backoff {
    next: Duration,
    max: Duration,
    /// The next backoff after this node has rejected the peer.
    next_after_rejecting: Duration,
}

impl Backoff {
    fn new(timing: &Timing) -> Backoff {
        // A restarted peer must hear from its leader again before its election timeout. A
        // wiped one that is now a sole voter campaigns after two probe intervals.
        let max = (duration(timing.heartbeat) * 2).min(duration(PROBE_INTERVAL));
        let next = INITIAL_BACKOFF.min(max);
        let next_after_rejecting = duration(PROBE_INTERVAL).min(duration(timing.election_min) / 2);
        Backoff {
            next,
            max,
            next_after_rejecting,
        }
    }

    /// Returns the next delay, and doubles the following one.
    fn next_delay(&mut self) -> Duration {
        let pause = self.next;
        self.next = (pause * 2).min(self.max);
        pause
    }

    /// The delay before the next attempt. A rejection is likely to persist, so it gets a longer
    /// delay.
    ///
    /// Attempts alternate between the peer's known address and candidates that it may have moved
    /// to. A rejection at a candidate gets only the normal delay, because it says nothing about the
    /// known address, which is tried next.
    fn delay_after(&mut self, disconnect: &Disconnect, is_known_address: bool) -> Duration {
        match disconnect {
            Disconnect::RejectedByPeer(code, _) if is_known_address => rejection_of(*code)
                .map_or(PEER_REJECTED_BACKOFF, |kind| duration(kind.retry_delay())),
            Disconnect::WrongAddress(_) if is_known_address => {
                duration(Rejection::Other.retry_delay())
            }
            Disconnect::Incompatible(_) if is_known_address => PEER_REJECTED_BACKOFF,
            Disconnect::RejectedByThisNode(_) if is_known_address => {
                let pause = self.next_after_rejecting;
                self.next_after_rejecting = (pause * 2).min(MAX_REJECTED_BACKOFF);
                pause
            }
            _ => self.next_delay(),
        }
    }
}

/// Why a connection attempt failed or a connection closed.
enum Disconnect {
    /// The network failed, or the peer is down. Retry soon.
    Lost(String),
    /// The peer is stopping, or one of the two nodes was removed.
    Closed(String),
    /// The peer rejected this node, with this close code and reason.
    RejectedByPeer(u16, String),
    /// Another member of this cluster has the peer's address, and rejected this node for this reason.
    WrongAddress(String),
    /// The peer is the wrong node, or its version is too old.
    Incompatible(String),
    /// This node rejected the peer. The first retries are fast: a peer that has lost its data
    /// learns of the loss from a rejection, and must do so before it could become the leader.
    RejectedByThisNode(String),
}

impl Disconnect {
    fn reason(&self) -> String {
        match self {
            Disconnect::RejectedByPeer(_, reason) | Disconnect::WrongAddress(reason) => {
                format!("connection rejected: {reason}")
            }
            Disconnect::Lost(reason)
            | Disconnect::Closed(reason)
            | Disconnect::Incompatible(reason)
            | Disconnect::RejectedByThisNode(reason) => reason.clone(),
        }
    }
}

fn duration(span: Span) -> Duration {
    Duration::from_micros(span.0)
}

/// Keeps the connection up, until the task is aborted.
pub async fn keep_connected(peers: &Arc<Peers>, link: &Link) {
    let mut connector = Connector::new(&peers.timing);
    let connect_timeout = connector.short_timeout;
    let mut handshake_timeout = connect_timeout;
    let mut backoff = Backoff::new(&peers.timing);
    let mut url = link.url();
    // The errors that were logged for candidate addresses since the last connection.
    let mut candidate_errors = BTreeSet::new();
    // If a reconnect fails right after a connection has ended, the peer has probably stopped.
    // Reporting that lets the peer's followers elect a new leader before their election timeout.
    //
    // A late message from the peer cancels the report, so each failed attempt repeats the report
    // until this deadline. An attempt that times out ends after the deadline, so a slow network is
    // not mistaken for a stopped peer.
    let mut report_stop_until = Instant::now();
    let mut duplicate_check = DuplicateCheck::default();
    let first_attempt = Instant::now().into_std();
    loop {
        // `url` may be a candidate, which becomes the known address once it is reached.
        let _pins = [&url, &link.url()].map(|url| connect::pin(&url.authority));
        let opened = open(peers, link, &url, &mut connector, &mut handshake_timeout).await;
        let disconnect = match opened {
            Err(disconnect) => {
                peers.links.on_attempt_failed(link, first_attempt);
                let seems_stopped = matches!(disconnect, Disconnect::Lost(_))
                    && url == link.url()
                    // A peer whose own connection to this node is open is still running. Only the
                    // path to it is down, for example because its proxy restarts.
                    && !peers.contacts.is_connected(link.id);
                if seems_stopped && Instant::now() < report_stop_until {
                    peers.links.report_stopped(link);
                }
                disconnect
            }
            Ok(Handshake { socket, proof, .. }) => {
                let has_moved = link.address().mark_reached(&url);
                if has_moved {
                    info!(parent: &peers.span, "node {} has moved to {url}", link.id);
                    peers.persist_addresses();
                }
                *link.verified.lock() = proof.verified;
                peers.links.on_connected(link);
                candidate_errors.clear();
                handshake_timeout = connect_timeout;
                duplicate_check = DuplicateCheck::default();
                backoff = Backoff::new(&peers.timing);
                let mut silence = Duration::ZERO;
                let disconnect = run_connection(peers, link, socket, &proof, &mut silence).await;
                // A peer that has missed a ping failed when it fell silent, long before the timeout.
                let mut failed_at = Instant::now();
                if silence > 2 * ping_interval(peers.timing.election_min) {
                    failed_at -= silence;
                }
                peers
                    .links
                    .on_disconnected(link, &disconnect.reason(), failed_at.into_std());
                report_stop_until = Instant::now() + connect_timeout;
                disconnect
            }
        };
        let is_known_address = url == link.url();
        let reason = disconnect.reason();
        if let Disconnect::RejectedByPeer(code, _) = &disconnect {
            // The rejection may mean that this node has lost its data. Only the dialing side sends
            // an upgrade request, so no header tells whether the peer is the leader.
            let no_request_headers = HeaderMap::new();
            handshake::handle_close(peers, link.id, *code, &no_request_headers);
            if rejection_of(*code)
                .is_some_and(|kind| duplicate_check.on_rejected(clock::now(), kind))
            {
                link.set_error(&reason);
                // The shutdown waits for this write.
                peers.update_locations(|locations| locations.is_copy = true);
                return peers.copy_detected.notify_one();
            }
        }
        if is_known_address {
            match &disconnect {
                // The first handshake records a peer's feature level (the log entry format that it
                // supports), so a peer without a level has never connected.
                Disconnect::Lost(reason) if peers.levels.of(link.id).is_none() => {
                    link.set_unreachable(&format!("never connected: {reason}"));
                }
                Disconnect::Lost(reason) => link.set_unreachable(reason),
                Disconnect::Closed(_) => link.expect_absence(),
                // Another member has the address now, so this one is absent or has moved.
                Disconnect::WrongAddress(_) => link.set_unreachable(&reason),
                _ => link.set_error(&reason),
            }
        } else if candidate_errors.len() < MAX_REASONS && candidate_errors.insert(reason.clone()) {
            // `url` is only a candidate address, to which the peer may have moved. Its error must
            // not replace that of the known address, so it is merely logged, without repeats.
            info!(parent: &peers.span, "node {} at {url}: {reason}", link.id);
        }
        tokio::time::sleep(backoff.delay_after(&disconnect, is_known_address)).await;
        url = link.address().next_to_try_after(&url);
    }
}

/// Opens a connection and completes the handshake.
async fn open(
    peers: &Arc<Peers>,
    link: &Link,
    url: &PeerUrl,
    connector: &mut Connector,
    handshake_timeout: &mut Duration,
) -> Result<Handshake, Disconnect> {
    let authority = url.authority.as_str();
    let attempt = |limit| connector::attempt(&peers.client, url, limit);
    let connected = connector.connect(url, attempt).await;
    let (stream, connect_time) =
        connected.map_err(|err| Disconnect::Lost(format!("cannot connect: {err}")))?;
    client::limit_unsent(&stream, PEER_UNSENT_BYTES);
    link.round_trip.set(connect_time);
    let remote_address = client::address(&stream);
    let max_timeout = max_setup_timeout(peers.timing.election_max);
    let limit = (connect_time * HANDSHAKE_ROUND_TRIPS)
        .max(*handshake_timeout)
        .min(max_timeout);
    let handshake_result = peer_timeout(limit, exchange_handshakes(peers, link, url, stream)).await;
    let handshake_result = handshake_result.unwrap_or_else(|| {
        *handshake_timeout = limit * 2;
        Err(Disconnect::Lost("handshake timed out".to_string()))
    });
    // This step has no timeout, because it may wait for this node's own disk.
    let handshake_result = match handshake_result {
        Ok(handshake) => admit(peers, link, url, handshake).await,
        Err(disconnect) => Err(disconnect),
    };
    // The host name may have several IP addresses. After a failure, try the others first.
    if let (Err(_), Some(remote_address)) = (&handshake_result, remote_address) {
        connect::deprioritize(authority, remote_address);
    }
    handshake_result
}

/// A connection on which both sides have sent their handshake.
struct Handshake {
    socket: Socket,
    peer_hello: PeerHello,
    headers: HeaderMap,
    proof: Outcome,
}

/// Checks that the expected node responded, and that this node may talk to it.
async fn admit(
    peers: &Arc<Peers>,
    link: &Link,
    peer_url: &PeerUrl,
    mut handshake: Handshake,
) -> Result<Handshake, Disconnect> {
    let validated = if handshake.proof.is_proven || peers.stance().accepts_unproven() {
        handshake::validate_response(peers, &handshake.peer_hello).await
    } else {
        Err(handshake::reject_unproven(peers, &handshake.peer_hello))
    };
    if let Err(rejection) = validated {
        let message = rejection.to_string();
        let reason = CloseFrame {
            code: close_code(&rejection).into(),
            reason: truncate_reason(&message).into(),
        };
        let _ = timeout(PEER_CONNECT, handshake.socket.close(Some(reason))).await;
        return Err(match rejection {
            // Each attempt may bring a new member its key, so the delay must not grow.
            HandshakeError::Unproven(_) => Disconnect::RejectedByPeer(CLOSE_REJECTED, message),
            _ => Disconnect::RejectedByThisNode(message),
        });
    }
    let node = handshake.peer_hello.node;
    if node != link.id {
        let reason = format!("found node {node} at {peer_url}");
        return Err(Disconnect::Incompatible(reason));
    }
    let level_check = peers.levels.on_handshake(link.id, &handshake.headers);
    level_check.map_err(|err| Disconnect::Incompatible(err.to_string()))?;
    Ok(handshake)
}

/// Upgrades a connection to a WebSocket, and exchanges handshakes.
async fn exchange_handshakes(
    peers: &Arc<Peers>,
    link: &Link,
    peer_url: &PeerUrl,
    stream: Stream,
) -> Result<Handshake, Disconnect> {
    let lost = |error: &dyn std::fmt::Display| Disconnect::Lost(format!("cannot connect: {error}"));
    let url = format!("ws://{}/v1/peer", peer_url.authority);
    let config = WebSocketConfig::default()
        // Only a handshake and pongs are received on this connection.
        .read_buffer_size(256)
        .max_message_size(Some(MAX_FRAME_BYTES))
        .max_frame_size(Some(MAX_FRAME_BYTES));
    let mut request = url.into_client_request().map_err(|error| lost(&error))?;
    peers.flags.add_to(request.headers_mut());
    peers.levels.add_to(request.headers_mut());
    let ours = introduction::add_to(peers, link.id, peer_url, request.headers_mut());
    let opening = peers.open_exchange(peer_url, Purpose::Link, request.headers_mut());
    let opened = tokio_tungstenite::client_async_with_config(request, stream, Some(config)).await;
    let (mut socket, response) = opened.map_err(|error| lost(&error))?;
    introduction::handle_response(peers, ours, response.headers());
    let dialed = Some((link.id, peer_url));
    let proof = peers
        .continue_exchange(opening, dialed, response.headers())
        .await;
    let sent = send_response(&mut socket, &proof).await;
    sent.map_err(|error| lost(&error))?;
    let hello = handshake::handshake_for(peers, link.id).encode();
    socket
        .send(Ws::binary(hello))
        .await
        .map_err(|error| lost(&error))?;
    let first_frame = socket.next().await;
    let peer_hello = match first_frame {
        Some(Ok(Ws::Binary(bytes))) => {
            decode_handshake(&bytes).map_err(|err| Disconnect::Incompatible(err.to_string()))?
        }
        other => {
            return Err(match classify_close(other) {
                Disconnect::RejectedByPeer(_, reason)
                    if is_other_member(response.headers(), link.id) =>
                {
                    Disconnect::WrongAddress(reason)
                }
                // An impostor must not make this node stop.
                Disconnect::RejectedByPeer(_, reason)
                    if !proof.is_proven && !peers.believes_unproven() =>
                {
                    Disconnect::RejectedByPeer(CLOSE_REJECTED, reason)
                }
                disconnect => disconnect,
            });
        }
    };
    Ok(Handshake {
        socket,
        peer_hello,
        headers: response.into_parts().0.headers,
        proof,
    })
}

/// Whether the response to an upgrade request is from a member of this cluster other than `peer`.
/// Every response names its node, and only a node of another cluster adds an introduction.
pub(crate) fn is_other_member(response: &HeaderMap, peer: NodeId) -> bool {
    let node = response.get(HEADER_NODE);
    node.is_some_and(|node| *node != peer.to_string()) && introduction::read(response).is_none()
}

/// Sends queued messages and pings until the connection fails.
async fn run_connection(
    peers: &Arc<Peers>,
    link: &Link,
    socket: Socket,
    proof: &Outcome,
    silence: &mut Duration,
) -> Disconnect {
    let (sink, stream) = socket.split();
    let writer = Writer::new(sink, link, &peers.timing);
    let started_at = Instant::now();
    // A write may block for as long as pongs arrive. A peer that stops reading sends none.
    tokio::select! {
        // A busy writer must not use up the task's budget before the pongs are read.
        biased;
        disconnect = read_pongs(peers, link, stream, started_at, silence) => disconnect,
        Err(disconnect) = write_frames(peers, link, writer, proof, started_at) => disconnect,
        () = Box::pin(supervise(peers, link, proof)) => Disconnect::Closed(NEEDS_PROOF.to_string()),
    }
}

/// Reads until the connection closes or falls silent.
async fn read_pongs(
    peers: &Peers,
    link: &Link,
    mut stream: SplitStream<Socket>,
    started_at: Instant,
    silence: &mut Duration,
) -> Disconnect {
    let timing = &peers.timing;
    let interval = ping_interval(timing.election_min);
    // Silence is counted in ticks, so that a pause of this process counts as one at most.
    let mut check = tokio::time::interval(interval);
    check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last_periodic_pong = started_at;
    let mut transit = TransitReporter::new(&peers.groups, link.id, timing);
    loop {
        let incoming = tokio::select! {
            biased;
            incoming = stream.next() => incoming,
            _ = check.tick() => {
                if *silence >= duration(timing.election_max) {
                    return Disconnect::Lost("no response within an election timeout".to_string());
                }
                *silence += interval;
                continue;
            }
        };
        let now = Instant::now();
        match incoming {
            Some(Ok(Ws::Ping(_))) => {}
            // A pong comes from the peer's connection, and not from its replicas. It excuses their
            // silence only while the periodic pings, and thus the heartbeats, are held up.
            Some(Ok(Ws::Pong(echo))) if transit::names_groups(&echo) => {
                if now - last_periodic_pong > interval * 3 / 2 {
                    transit.report(&echo);
                }
            }
            // The pong echoes the payload of the ping in `write_frames`.
            Some(Ok(Ws::Pong(echo))) => {
                if let Ok(sent_micros) = echo[..].try_into().map(u64::from_be_bytes) {
                    let uptime = now - started_at;
                    let round_trip = uptime.saturating_sub(Duration::from_micros(sent_micros));
                    peers.metrics.round_trips.add(round_trip);
                    link.round_trip.set(round_trip);
                    last_periodic_pong = now;
                }
            }
            other => return classify_close(other),
        }
        *silence = Duration::ZERO;
    }
}

/// Sends queued messages and pings until a write fails.
async fn write_frames(
    peers: &Peers,
    link: &Link,
    mut writer: Writer<'_>,
    proof: &Outcome,
    started_at: Instant,
) -> Result<Infallible, Disconnect> {
    let mut ping = tokio::time::interval(ping_interval(peers.timing.election_min));
    ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            () = link.wake_sender.notified() => send_queued(peers, link, &mut writer, proof).await?,
            _ = ping.tick() => {
                // A ping carries its send time, in order to measure the round-trip time.
                let sent_micros = started_at.elapsed().as_micros() as u64;
                let sent = writer.ping(&sent_micros.to_be_bytes()).await;
                sent.map_err(|error| Disconnect::Lost(error.to_string()))?;
            }
        }
    }
}

/// Writes one batch of messages, and one snapshot chunk if no more messages are queued. It returns
/// even if more is queued, so that pings are sent in between.
async fn send_queued(
    peers: &Peers,
    link: &Link,
    writer: &mut Writer<'_>,
    proof: &Outcome,
) -> Result<(), Disconnect> {
    // Tokio runs this task as soon as one Raft group has queued a message. With ranges (shards),
    // other groups are often about to send too, so yield once to get their messages into the same
    // write.
    if link.queue().has_ranges() {
        tokio::task::yield_now().await;
    }
    let max_age = duration(peers.timing.election_min);
    let batch: Vec<Outgoing> = link.queue().take(PEER_WRITE_BATCH);
    let is_batch_full = batch.len() == PEER_WRITE_BATCH;
    // Snapshot chunks have the lowest priority, so they wait while Raft messages are queued.
    let (snapshot_chunk, has_more) = if is_batch_full {
        (None, true)
    } else {
        link.next_bulk()
    };
    if !proof.is_proven {
        // The entry that enables authentication has the password hashes and the key that signs
        // tokens. A leader sends it before it has written it.
        for outgoing in &batch {
            if let Body::Append { entries, .. } = &outgoing.message.body {
                peers.settings.on_entries_written(entries);
            }
        }
        if peers.stance() == Stance::Strict {
            return Err(Disconnect::Closed(NEEDS_PROOF.to_string()));
        }
    }
    // Make the connection's loop call this function again for the rest.
    if has_more {
        link.wake_sender.notify_one();
    }
    for outgoing in batch {
        if outgoing.older_than(max_age) {
            peers
                .links
                .dropped(&outgoing, "the message expired in the send queue");
            continue;
        }
        match frame::encode(
            outgoing.group,
            outgoing.serial,
            peers.hello.boot,
            &outgoing.message,
        ) {
            Ok(bytes) => {
                peers.metrics.peer_sent_bytes.inc_by(bytes.len() as u64);
                let sent = writer.feed(bytes).await;
                sent.map_err(|error| Disconnect::Lost(error.to_string()))?;
            }
            Err(error) => peers.links.dropped(&outgoing, &error.to_string()),
        }
    }
    // Status reports of the ranges that this node leads, followed by the snapshot chunk.
    let leader_reports = link.queue().leader_reports.take();
    for bytes in leader_reports.into_iter().chain(snapshot_chunk) {
        peers.metrics.peer_sent_bytes.inc_by(bytes.len() as u64);
        let sent = writer.feed(bytes).await;
        sent.map_err(|error| Disconnect::Lost(error.to_string()))?;
    }
    writer
        .flush()
        .await
        .map_err(|error| Disconnect::Lost(error.to_string()))
}

/// Classifies a closed connection by the last read from it.
fn classify_close(last: Option<Result<Ws, WsError>>) -> Disconnect {
    match last {
        Some(Ok(Ws::Close(Some(close)))) if rejection_of(close.code.into()).is_some() => {
            Disconnect::RejectedByPeer(close.code.into(), close.reason.to_string())
        }
        Some(Ok(Ws::Close(Some(close)))) if u16::from(close.code) == CLOSE_GOING_AWAY => {
            Disconnect::Closed(close.reason.to_string())
        }
        Some(
            Ok(Ws::Close(_)) | Err(WsError::Protocol(ProtocolError::ResetWithoutClosingHandshake)),
        )
        | None => Disconnect::Lost("it closed the connection".to_string()),
        Some(Ok(_)) => Disconnect::Incompatible("it sent an unexpected frame".to_string()),
        Some(Err(error)) => Disconnect::Lost(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::PEER_FRAGMENT_BYTES;
    use crate::snapshot_transfer::tests::harness;
    use raftwerk_core::{ClusterId, Config};
    use raftwerk_net::client::connect::ConnectTimeouts;
    use raftwerk_wire::ids::{NodeId, ReplicaId};
    use std::net::TcpStream;
    use tokio_tungstenite::tungstenite::protocol::{Role, WebSocket};

    /// Returns the dialer's end of a connection, and the peer's.
    async fn socket_pair(peers: &Peers) -> (Socket, WebSocket<TcpStream>) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = PeerUrl::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let dns = Duration::from_secs(60);
        let connect = Duration::from_secs(60);
        let stream = peers
            .client
            .dial(&url, ConnectTimeouts { dns, connect })
            .await;
        let stream = stream.unwrap();
        client::limit_unsent(&stream, PEER_FRAGMENT_BYTES as u32);
        let socket = Socket::from_raw_socket(stream, Role::Client, None).await;
        let (accepted, _) = listener.accept().unwrap();
        (
            socket,
            WebSocket::from_raw_socket(accepted, Role::Server, None),
        )
    }

    #[tokio::test]
    async fn handshake_gets_more_time_after_timing_out() {
        let peers = &harness().peers;
        let link = peers.links.find(NodeId(2)).unwrap();
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = PeerUrl::parse(&format!("http://{}", silent.local_addr().unwrap())).unwrap();
        let mut limit = Duration::from_millis(10);
        let mut connector = Connector::new(&peers.timing);
        let opened = open(peers, &link, &url, &mut connector, &mut limit).await;
        assert!(opened.is_err());
        assert!(limit >= Duration::from_millis(20), "{limit:?}");
    }

    #[tokio::test]
    async fn connection_survives_a_slow_peer_but_not_a_stuck_one() {
        const FRAGMENTS: usize = 200;
        let peers = &harness().peers;
        let (socket, mut remote) = socket_pair(peers).await;
        let link = peers.links.find(NodeId(2)).unwrap();
        let message = Vec::from_iter(
            (0..=250u8)
                .cycle()
                .take(FRAGMENTS * PEER_FRAGMENT_BYTES + 1),
        );
        for _ in 0..2 {
            peers.links.send_bulk(link.id, message.clone());
        }
        // The peer takes two election timeouts to read the first message, and then stops reading.
        let pause = duration(peers.timing.election_max) * 2 / FRAGMENTS as u32;
        let reader = std::thread::spawn(move || {
            let mut pings = 0;
            loop {
                match remote.read().unwrap() {
                    Ws::Ping(_) => pings += 1,
                    other => return (other.into_data(), pings, remote),
                }
                std::thread::sleep(pause);
            }
        });
        let mut silence = Duration::ZERO;
        let proof = Outcome::default();
        let disconnect = run_connection(peers, &link, socket, &proof, &mut silence).await;
        assert_eq!(
            disconnect.reason(),
            "no response within an election timeout"
        );
        let (received, pings, _) = reader.join().unwrap();
        assert!(received == message);
        assert!(pings >= FRAGMENTS, "{pings}");
    }

    /// The backoff stays bounded however often the connection has failed.
    #[test]
    fn c10_reconnects_within_two_heartbeats() {
        let node = ReplicaId(1);
        let cluster = ClusterId(1);
        for config in [
            Config::server(node, cluster, 1),
            Config::demo(node, cluster, 1),
        ] {
            let timing = config.timing;
            let mut backoff = Backoff::new(&timing);
            let pauses: Vec<Duration> = (0..40).map(|_| backoff.next_delay()).collect();
            assert_eq!(pauses[0], INITIAL_BACKOFF, "the first retry should be fast");
            assert!(pauses.is_sorted(), "{pauses:?}");
            assert_eq!(pauses[39], 2 * duration(timing.heartbeat));
            assert!(pauses[39] < duration(timing.election_min));
        }
    }

    #[test]
    fn slow_heartbeats_do_not_delay_reaching_a_wiped_peer() {
        let mut timing = Config::server(ReplicaId(1), ClusterId(1), 1).timing;
        timing.heartbeat = Span::millis(2_000);
        timing.election_min = Span::millis(20_000);
        let mut backoff = Backoff::new(&timing);
        let longest = (0..40).map(|_| backoff.next_delay()).max();
        assert_eq!(longest, Some(duration(PROBE_INTERVAL)));
        assert_eq!(backoff.next_after_rejecting, duration(PROBE_INTERVAL));
    }

    /// A peer may advertise an address that leads to another node. That must not delay attempts at
    /// its known address.
    #[test]
    fn c10_rejection_at_candidate_does_not_delay_known_address() {
        let timing = Config::server(ReplicaId(1), ClusterId(1), 1).timing;
        let mut known_only = Backoff::new(&timing);
        let mut alternating = Backoff::new(&timing);
        let wrong_node = Disconnect::Incompatible("found node 1".to_string());
        let no_connection = Disconnect::Lost("cannot connect".to_string());
        let at_known_address = true;
        let at_candidate = false;
        // The known address is down, and a candidate leads to the wrong node. Alternating between
        // the two must cause the same pauses as trying only the known address.
        for n in 0..40 {
            let pause = if n % 2 == 0 {
                alternating.delay_after(&no_connection, at_known_address)
            } else {
                alternating.delay_after(&wrong_node, at_candidate)
            };
            assert_eq!(
                pause,
                known_only.delay_after(&no_connection, at_known_address)
            );
            assert!(pause <= 2 * duration(timing.heartbeat));
        }
        assert_eq!(
            alternating.delay_after(&wrong_node, at_known_address),
            PEER_REJECTED_BACKOFF
        );
    }
}
