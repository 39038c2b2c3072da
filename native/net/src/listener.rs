//! Accepts connections. Each one takes a permit (`permits`) and is then served (`connection`).

mod connection;
mod event_source;
mod linger;
mod parse_errors;
mod peer_port;
mod permits;
mod policy;
mod socket;

pub use crate::hangup::Hangup;
pub use connection::{FORWARDING_PROTOCOL, is_reserved_for};
pub use peer_port::{NodesOnly, is_relayed, mark_relayed, not_a_node};
pub use policy::ListenerPolicy;

use crate::grpc::{CallHeaders, Messages, Responses};
use crate::open_files::SocketLimits;
use crate::pace::Capacity;
use crate::problem::ApiError;
use crate::shutdown::{ShutdownPhase, ShutdownPhases, reached};
use crate::streaming::Endless;
use crate::tls::Remote;
use axum::Router;
use axum::http::HeaderMap;
use connection::connection;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt, stream};
use hyper::upgrade::OnUpgrade;
use permits::Permits;
use raftwerk_wire::routes::Ports;
use socket2::{Domain, Socket, Type};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The delay after an accept error such as `EMFILE`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// A listening socket with its policy.
pub type Listener = (TcpListener, ListenerPolicy);

/// The protocols that a node serves in addition to its HTTP routes.
pub trait Protocols: Send + Sync {
    /// Handles a gRPC call, like [`Service::call`](crate::http2::Service::call).
    fn call(
        self: Arc<Self>,
        head: CallHeaders,
        remote: &Arc<Remote>,
        requests: Messages,
    ) -> Responses;

    /// The ports that serve the gRPC method at this path, and whether its calls may never end.
    fn call_policy(&self, path: &[u8]) -> (Ports, Option<Endless>);

    /// True while the node is excluded from its cluster. It then refuses gRPC connections, because
    /// a balancer keeps choosing any endpoint that completes the HTTP/2 handshake.
    fn exclusion(&self) -> watch::Receiver<bool>;

    /// The maximum number of concurrent calls on one gRPC connection.
    fn max_calls(&self) -> usize;

    /// The maximum size of a gRPC request message.
    fn max_message_bytes(&self) -> usize;

    /// Whether a plaintext request with this proof may act as a node's.
    fn admits_as_node(&self, proof: Option<&[u8]>) -> bool;

    /// Accepts a connection over which another node wants to forward requests. Returns headers for
    /// the response, and the future that serves the connection afterward.
    ///
    /// # Errors
    /// The dialer cannot be a node.
    fn open_forwarding(
        self: Arc<Self>,
        remote: &Remote,
        request: &HeaderMap,
        upgrade: OnUpgrade,
    ) -> Result<(HeaderMap, BoxFuture<'static, ()>), ApiError>;
}

/// Opens a listening socket with the largest backlog that the system allows. `[::]` also accepts IPv4.
///
/// # Errors
/// The address is in use or not allowed.
pub fn bind(address: SocketAddr) -> std::io::Result<std::net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.bind(&address.into())?;
    socket.listen(i32::MAX)?;
    Ok(socket.into())
}

/// Serves until shutdown, then lets the requests in progress finish. More listeners may arrive
/// meanwhile, and all share the limits.
///
/// `protocols` handles gRPC and forwarded requests. It is `None` for a server that has only HTTP
/// routes, such as `raftwerk play` or a node that is still joining its cluster.
pub async fn serve(
    listeners: impl Stream<Item = Listener>,
    routes: Router,
    protocols: Option<Arc<dyn Protocols>>,
    capacity: Arc<Capacity>,
    phases: ShutdownPhases,
) {
    let permits = Arc::new(Permits::new(SocketLimits::current(), capacity));
    let accept = |listener| accept(listener, &permits, &routes, protocols.as_ref(), &phases);
    // A listener that is ready still drains its accept queue.
    let mut closing = pin!(reached(phases.clone(), ShutdownPhase::Closing));
    let mut listeners = pin!(listeners);
    let until_closing = stream::poll_fn(|cx| match listeners.poll_next_unpin(cx) {
        Poll::Pending => closing.as_mut().poll(cx).map(|()| None),
        ready => ready,
    });
    until_closing.for_each_concurrent(None, accept).await;
}

/// Accepts and serves the connections of one listener until shutdown.
async fn accept(
    (listener, policy): Listener,
    permits: &Arc<Permits>,
    routes: &Router,
    protocols: Option<&Arc<dyn Protocols>>,
    phases: &ShutdownPhases,
) {
    let serve = |stream, permit| {
        let policy = policy.clone();
        let routes = routes.clone();
        let served = connection(
            stream,
            permit,
            policy,
            routes,
            protocols.cloned(),
            phases.clone(),
        );
        // Give the connection its own share of the memory budgets, and move it to the low-priority
        // threads while it handles large messages.
        let capacity = Arc::clone(&permits.capacity);
        crate::background::serve(crate::budget::share::scope(capacity, served))
    };
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = reached(phases.clone(), ShutdownPhase::Closing) => break,
        };
        // Remove the tasks of closed connections from the set.
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, _)) => {
                let permit = permits.acquire().await;
                connections.spawn(serve(stream, permit));
            }
            Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
        }
    }
    // The server is shutting down. Still serve the connections in the kernel's accept queue,
    // because those clients may already have sent a request. Use the raw socket, since Tokio may
    // not have seen them yet.
    if let Ok(listener) = listener.into_std() {
        while let Ok((stream, _)) = listener.accept() {
            let adopted = stream.set_nonblocking(true);
            if let Ok(stream) = adopted.and_then(|()| TcpStream::from_std(stream)) {
                let permit = permits.acquire().await;
                connections.spawn(serve(stream, permit));
            }
        }
    }
    while connections.join_next().await.is_some() {}
}
