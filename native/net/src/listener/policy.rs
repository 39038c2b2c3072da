//! Decides which connections a listener accepts, and performs the TLS handshake.

use super::linger;
use super::parse_errors::closing_response;
use super::permits::ConnectionPermit;
use super::socket::Socket;
use crate::limits::{FIRST_REQUEST_TIMEOUT, LAST_REQUEST_GRACE, TLS_HANDSHAKE_TIMEOUT};
use crate::rejections::Limit;
use crate::shutdown::{ShutdownPhase, ShutdownPhases, reached};
use crate::time_slice;
use crate::tls::{CertifiedConnection, NODE_PROTOCOL, Remote, Tls, common_name, explain};
use raftwerk_wire::problem::ErrorKind;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::Error::NoApplicationProtocol;
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

/// The first byte of a TLS connection (RFC 8446, section 5.1).
const HANDSHAKE_RECORD: u8 = 22;

/// Why a node that offers no HTTP/2 shares no protocol with a client.
const EXCLUDED: &str = "this node is excluded from its cluster, so it refuses gRPC and HTTP/2. \
                        Remove it from the client's endpoints";

/// An incoming connection.
pub(super) type Stream = Either<Socket, Box<TlsStream<Socket>>>;

/// The configuration of one listening socket.
#[derive(Clone)]
pub struct ListenerPolicy {
    /// Whether other nodes connect to this socket.
    pub accepts_nodes: bool,
    /// Whether it serves only probes and metrics.
    pub probes_only: bool,
    /// Whether it serves `http://`.
    pub accepts_plaintext: bool,
    /// Whether `http://` serves the client API, and not only nodes and probes.
    pub accepts_plaintext_clients: bool,
    /// The certificates, if it serves `https://`.
    pub tls: Option<Arc<Tls>>,
    /// How long a connection may still take to begin a request once the listener is closing.
    pub last_request_grace: Duration,
}

impl ListenerPolicy {
    /// Accepts clients and nodes, without TLS.
    pub const OPEN: ListenerPolicy = ListenerPolicy {
        accepts_nodes: true,
        probes_only: false,
        accepts_plaintext: true,
        accepts_plaintext_clients: true,
        tls: None,
        last_request_grace: LAST_REQUEST_GRACE,
    };

    /// Sets up a new connection. Returns `None` if it was rejected or has closed.
    pub(super) async fn accept(
        &self,
        stream: TcpStream,
        permit: ConnectionPermit,
        offers_http2: bool,
        phases: &ShutdownPhases,
    ) -> Option<(Stream, Arc<Remote>)> {
        // Frames and responses are flushed whole, so Nagle's algorithm would only add latency.
        stream.set_nodelay(true).ok()?;
        let mut remote = Remote {
            // A dual-stack socket reports IPv4 clients as mapped IPv6 addresses.
            address: stream
                .peer_addr()
                .map(|peer| (peer.ip().to_canonical(), peer.port()).into())
                .ok()?,
            port: stream.local_addr().ok()?.port(),
            common_name: None,
            is_node: false,
            may_use_node_routes: self.accepts_nodes && self.tls.is_none(),
        };
        let Some(tls) = &self.tls else {
            return Some((Either::Left(Socket::new(stream, permit)), Arc::new(remote)));
        };
        let state = Arc::clone(permit.state());
        // A connection beyond the client limit holds a permit that is reserved for peers and
        // operators, so it gets less time.
        let handshake_timeout = if state.has_reserved_permit() {
            FIRST_REQUEST_TIMEOUT
        } else {
            TLS_HANDSHAKE_TIMEOUT
        };
        // The handshake future is large, and would otherwise enlarge every plain connection's task.
        let handshake =
            Box::pin(self.tls_handshake(tls, stream, permit, offers_http2, &mut remote));
        let closing = async {
            reached(phases.clone(), ShutdownPhase::Closing).await;
            sleep(self.last_request_grace).await;
        };
        let stream = tokio::select! {
            // After a stall, let a completed handshake win over the expired grace period.
            biased;
            stream = timeout(handshake_timeout, handshake) => stream.map_err(|_| Limit::Handshake.record()).ok()??,
            () = state.evicted() => return None,
            () = closing => return None,
        };
        Some((stream, Arc::new(remote)))
    }

    /// Detects TLS from the first byte, performs the handshake, and records the peer's identity in
    /// `remote`.
    async fn tls_handshake(
        &self,
        tls: &Tls,
        stream: TcpStream,
        permit: ConnectionPermit,
        offers_http2: bool,
        remote: &mut Remote,
    ) -> Option<Stream> {
        let mut first_byte = [0];
        stream.peek(&mut first_byte).await.ok()?;
        let socket = Socket::new(stream, permit);
        if first_byte != [HANDSHAKE_RECORD] {
            if self.accepts_plaintext {
                // A peer port with TLS accepts plaintext only under `--tls-migration`, when some
                // nodes do not use TLS yet. Those still need the routes for nodes.
                remote.may_use_node_routes = self.accepts_nodes;
                return Some(Either::Left(socket));
            }
            let reason = "this port requires TLS: use https:// in the URL";
            // A TCP health check closes without sending anything, which leaves `first_byte` at
            // zero. That is not worth logging.
            if first_byte != [0] {
                tls.log_rejection(remote.address, "it does not use TLS");
            }
            let response = closing_response(ErrorKind::BadRequest, reason)?;
            return reject(socket, &response).await;
        }
        let address = remote.address;
        // This handle can close the connection later, if its certificate becomes invalid.
        let connection = socket.hangup();
        // Log only TLS errors, not network errors.
        let log = |error: &io::Error| match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(NoApplicationProtocol) if !offers_http2 => tls.log_rejection(address, EXCLUDED),
            Some(err) => tls.log_rejection(address, &explain(err)),
            None => {}
        };
        let handshake = LazyConfigAcceptor::new(Acceptor::default(), socket).await;
        let handshake = handshake.inspect_err(log).ok()?;
        // A node identifies itself by ALPN, and must then present a peer certificate.
        let claims_node = handshake
            .client_hello()
            .alpn()
            .is_some_and(|names| names.eq([NODE_PROTOCOL]));
        let configs = tls.current();
        // This is `Some` if the connection is treated as one from another node.
        let node_configs = configs
            .between_nodes
            .as_ref()
            .filter(|_| claims_node && self.accepts_nodes);
        let config = node_configs.map_or(&configs.clients, |node| &node.accept);
        let mut config = Arc::clone(config);
        if node_configs.is_none() {
            if !offers_http2 {
                let protocols = &mut Arc::make_mut(&mut config).alpn_protocols;
                protocols.retain(|name| name != b"h2");
            }
            // All clients of a node that stops arrive at once, and each needs a signature.
            time_slice::wait().await;
        }
        let stream = match handshake.into_stream(config).into_fallible().await {
            Ok(stream) => stream,
            Err((error, socket)) => {
                log(&error);
                // rustls has already written an alert with the reason.
                return reject(socket, b"").await;
            }
        };
        let (_, session) = stream.get_ref();
        if let Some(chain @ [certificate, ..]) = session.peer_certificates() {
            // One CA may sign for both nodes and clients. Only a node's certificate is also valid
            // for a server.
            if let Some(Err(err)) = node_configs.map(|node| node.verify_as_server(chain)) {
                tls.log_rejection(address, &format!("it is not a node: {}", explain(&err)));
                return None;
            }
            let is_node = node_configs.is_some();
            // From now on, the connection is closed if its certificate expires or is revoked.
            let tracked = tls.track_connection(CertifiedConnection {
                address,
                connection,
                chain: chain.to_vec(),
                is_node,
                configs: Arc::clone(&configs),
            });
            tracked
                .inspect_err(|err| tls.log_rejection(address, &explain(err)))
                .ok()?;
            if is_node {
                remote.is_node = true;
                remote.may_use_node_routes = true;
            } else {
                remote.common_name = common_name(certificate);
            }
        } else if self.accepts_nodes && tls.requires_peer_cert() {
            let reason = "it presented no certificate, but --require-peer-cert is set";
            tls.log_rejection(address, reason);
            return None;
        }
        Some(Either::Right(Box::new(stream)))
    }
}

/// Sends `response` and closes the connection. Always returns `None`, for the caller to pass on.
async fn reject(mut socket: Socket, response: &[u8]) -> Option<Stream> {
    socket.write_all(response).await.ok()?;
    linger::close(socket, FIRST_REQUEST_TIMEOUT).await;
    None
}
