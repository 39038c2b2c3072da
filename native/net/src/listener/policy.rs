//! Decides who may come in through a listening socket, and shakes hands with those that use TLS.

use super::parse_errors::last_answer;
use super::permits::ConnectionPermit;
use super::socket::Socket;
use crate::limits::{FIRST_REQUEST_TIMEOUT, LAST_REQUEST, TLS_HANDSHAKE};
use crate::shutdown::{ShutdownPhase, ShutdownPhases, reached};
use crate::tls::{Holder, NODE_PROTOCOL, Remote, Tls, common_name, explain};
use raftwerk_wire::problem::ErrorKind;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

/// The first byte of a TLS connection (RFC 8446, section 5.1).
const HANDSHAKE_RECORD: u8 = 22;

/// An incoming connection.
pub(super) type Stream = Either<Socket, Box<TlsStream<Socket>>>;

/// The rules of one listening socket.
#[derive(Clone)]
pub struct ListenerPolicy {
    /// Other nodes connect here.
    pub nodes: bool,
    /// It serves nothing but probes and metrics.
    pub probes_only: bool,
    /// It serves `http://`.
    pub plain: bool,
    /// It serves `https://`, with these certificates.
    pub tls: Option<Arc<Tls>>,
}

impl ListenerPolicy {
    /// For everyone, without TLS.
    pub const OPEN: ListenerPolicy = ListenerPolicy {
        nodes: true,
        probes_only: false,
        plain: true,
        tls: None,
    };

    /// Lets a new connection in; `None`: it was refused, or has ended.
    pub(super) async fn enter(
        &self,
        stream: TcpStream,
        permit: ConnectionPermit,
        phases: &ShutdownPhases,
    ) -> Option<(Stream, Arc<Remote>)> {
        // Frames and answers are flushed whole; waiting for more would only add delay.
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
            node_routes: self.nodes && self.tls.is_none(),
        };
        let Some(tls) = &self.tls else {
            return Some((Either::Left(Socket::new(stream, permit)), Arc::new(remote)));
        };
        let activity = Arc::clone(permit.activity());
        let limit = if activity.is_reserved() {
            FIRST_REQUEST_TIMEOUT
        } else {
            TLS_HANDSHAKE
        };
        // It is large, and would otherwise be part of the task of every plain connection.
        let handshake = Box::pin(self.shake_hands(tls, stream, permit, &mut remote));
        let closing = async {
            reached(phases.clone(), ShutdownPhase::Closing).await;
            sleep(LAST_REQUEST).await;
        };
        let stream = tokio::select! {
            stream = timeout(limit, handshake) => stream.ok()??,
            () = activity.dismissed() => return None,
            () = closing => return None,
        };
        Some((stream, Arc::new(remote)))
    }

    async fn shake_hands(
        &self,
        tls: &Tls,
        stream: TcpStream,
        permit: ConnectionPermit,
        remote: &mut Remote,
    ) -> Option<Stream> {
        let mut first = [0];
        stream.peek(&mut first).await.ok()?;
        let socket = Socket::new(stream, permit);
        if first != [HANDSHAKE_RECORD] {
            if self.plain {
                return Some(Either::Left(socket));
            }
            let why = "this port requires TLS: use https:// in the URL";
            // A probe of the port sends nothing.
            if first != [0] {
                tls.log_refusal(remote.address, "it does not use TLS");
            }
            let answer = last_answer(ErrorKind::BadRequest, why)?;
            return refuse(socket, &answer).await;
        }
        let (address, connection) = (remote.address, socket.hangup());
        // Other errors are those of the network.
        let log = |error: &io::Error| {
            if let Some(why) = error.get_ref().and_then(|inner| inner.downcast_ref()) {
                tls.log_refusal(address, &explain(why));
            }
        };
        let start = LazyConfigAcceptor::new(Acceptor::default(), socket).await;
        let start = start.inspect_err(log).ok()?;
        let as_node = start
            .client_hello()
            .alpn()
            .is_some_and(|names| names.eq([NODE_PROTOCOL]));
        let configs = tls.current();
        let nodes = configs.nodes.as_ref().filter(|_| as_node && self.nodes);
        let config = nodes.map_or(&configs.clients, |nodes| &nodes.accept);
        let stream = match start.into_stream(Arc::clone(config)).into_fallible().await {
            Ok(stream) => stream,
            Err((error, socket)) => {
                log(&error);
                // rustls has sent the reason.
                return refuse(socket, b"").await;
            }
        };
        if let Some(chain @ [certificate, ..]) = stream.get_ref().1.peer_certificates() {
            if let Some(Err(why)) = nodes.map(|nodes| nodes.verify_as_server(chain)) {
                tls.log_refusal(address, &format!("it is not a node: {}", explain(&why)));
                return None;
            }
            let is_node = nodes.is_some();
            let held = tls.hold(Holder {
                address,
                connection,
                chain: chain.to_vec(),
                is_node,
                configs: Arc::clone(&configs),
            });
            held.inspect_err(|why| tls.log_refusal(address, why)).ok()?;
            if is_node {
                (remote.is_node, remote.node_routes) = (true, true);
            } else {
                remote.common_name = common_name(certificate);
            }
        } else if self.nodes && tls.requires_peer_cert() {
            let why = "it presented no certificate, but --require-peer-cert is set";
            tls.log_refusal(address, why);
            return None;
        }
        Some(Either::Right(Box::new(stream)))
    }
}

/// Ends a connection. Closing it with unread bytes would reset it, and the reason would be lost.
async fn refuse(mut socket: Socket, reason: &[u8]) -> Option<Stream> {
    socket.write_all(reason).await.ok()?;
    socket.shutdown().await.ok()?;
    let _ = timeout(FIRST_REQUEST_TIMEOUT, copy(&mut socket, &mut sink())).await;
    None
}
