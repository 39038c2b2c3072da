//! The server of a process that runs no node yet.
//!
//! A node without an ID responds with 503 and its state in a header, so one request distinguishes it
//! from a member.

use crate::options::{NodeOptions, ValidOptions};
use crate::start::open_for_probes;
use axum::Router;
use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::AppendHeaders;
use axum::routing::get;
use futures_util::stream;
use raftwerk_channels::error::NodeError;
use raftwerk_net::listener;
use raftwerk_net::listener::{Listener, ListenerPolicy};
use raftwerk_net::problem::ApiError;
use raftwerk_net::request_body;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_net::tls::Tls;
use raftwerk_node::admission::joining::Discovery;
use raftwerk_peers::introduction;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::Route;
use std::io;
use std::net::TcpListener;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::Span;

/// The response header in which a node without an ID describes itself to other such nodes.
pub const HEADER: &str = "raftwerk-newcomer";

/// How long open connections may delay the node's start.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Loads the certificates and opens the probe listeners, for [`serve`]. `span`
/// names the node in the log.
pub fn open(
    span: &Span,
    options: &NodeOptions,
    checked: &ValidOptions,
) -> Result<(Option<Arc<Tls>>, Vec<Listener>), NodeError> {
    let tls = options.certificates(checked)?;
    // The wait may take so long that certificates are renewed meanwhile, so start the task that
    // reloads them. That task also frees what `tls` remembers about closed connections.
    if let Some(tls) = &tls {
        span.in_scope(|| tls.watch_files());
    }
    let probes = open_for_probes(&mut options.listen_metrics_urls.clone(), tls.as_ref())?;
    Ok((tls, probes))
}

/// Runs a temporary HTTP server while `search` looks for a cluster, and returns the result of
/// `search`. The server rejects all requests except liveness probes, and puts `state` in
/// [`HEADER`]. A node with `--id` has no such state, because it takes part in no bootstrap.
///
/// Afterward, `socket` stays open for the node's real server. The `probes` listeners are closed.
pub async fn serve<T>(
    socket: &TcpListener,
    tls: Option<Arc<Tls>>,
    probes: Vec<Listener>,
    state: watch::Sender<Option<Discovery>>,
    search: impl Future<Output = T>,
) -> io::Result<T> {
    socket.set_nonblocking(true)?;
    let socket = tokio::net::TcpListener::from_std(socket.try_clone()?)?;
    let respond = move |headers: HeaderMap, body: Body| async move {
        request_body::discard(body).await;
        let mut header = None;
        state.send_modify(|state| {
            let Some(discovery) = state else { return };
            if let Some(theirs) = introduction::read(&headers) {
                discovery.on_introduction(theirs);
            }
            let json = serde_json::json!(discovery.published_state());
            header = Some((HEADER, json.to_string()));
        });
        let message = "this node has not joined a cluster yet; see its log for the reason";
        (
            AppendHeaders(header),
            ApiError::new(ErrorKind::Starting, message),
        )
    };
    // Liveness probes must not restart a node that is merely waiting for others.
    let alive = get(|| async { "ok\n" });
    let mut routes = Router::new().fallback(respond);
    for path in Route::Liveness.paths() {
        routes = routes.route(path, alive.clone());
    }
    let policy = ListenerPolicy {
        accepts_plaintext: tls.is_none(),
        tls,
        // Each connection carries one request, so an open connection is about to send it.
        last_request_grace: DRAIN_TIMEOUT,
        ..ListenerPolicy::OPEN
    };
    // This server can close at any moment, so each HTTP/1 response closes its connection. A client
    // that retried a write on an idle connection just as it closed would not know the outcome.
    let (phase, phases) = watch::channel(ShutdownPhase::Draining);
    let mut listeners = vec![(socket, policy)];
    listeners.extend(probes);
    let mut server = pin!(listener::serve(
        stream::iter(listeners),
        routes,
        None,
        Default::default(),
        phases
    ));
    let result = tokio::select! {
        result = search => result,
        () = &mut server => unreachable!("a listener runs until it is closed"),
    };
    // A client can retry after a 503, but a dropped connection leaves its write's outcome unknown.
    phase.send_replace(ShutdownPhase::Closing);
    let _ = timeout(DRAIN_TIMEOUT, server).await;
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_net::limits::LAST_REQUEST_GRACE;
    use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpStream;
    use tokio::time::sleep;

    /// Runs the temporary server until `client` returns. `client` gets a connection to it.
    async fn serve_until<T>(client: impl AsyncFnOnce(BufReader<TcpStream>) -> T) -> T {
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let state = watch::Sender::default();
        let stream = TcpStream::connect(socket.local_addr().unwrap()).await;
        let search = client(BufReader::new(stream.unwrap()));
        serve(&socket, None, Vec::new(), state, search)
            .await
            .unwrap()
    }

    /// Reads a response's status line and headers.
    async fn read_head(stream: &mut BufReader<TcpStream>) -> String {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.unwrap(), 0, "{head}");
        }
        head
    }

    #[tokio::test]
    async fn response_closes_its_connection() {
        let head = serve_until(async |mut stream| {
            let request = b"DELETE /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n";
            stream.write_all(request).await.unwrap();
            read_head(&mut stream).await
        })
        .await;
        assert!(head.starts_with("HTTP/1.1 503"), "{head}");
        assert!(head.contains("connection: close"), "{head}");
    }

    #[tokio::test]
    async fn late_request_on_an_open_connection_gets_a_response() {
        let client = async |mut stream: BufReader<TcpStream>| {
            // The search ends at once, so the server is already closing during this delay.
            sleep(2 * LAST_REQUEST_GRACE).await;
            let request = b"DELETE /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n";
            stream.write_all(request).await.unwrap();
            read_head(&mut stream).await
        };
        let client = serve_until(async |stream| tokio::spawn(client(stream))).await;
        let head = client.await.unwrap();
        assert!(head.starts_with("HTTP/1.1 503"), "{head}");
    }

    #[tokio::test]
    async fn write_during_id_assignment_gets_a_response() {
        let mut stream = serve_until(async |mut stream| {
            let request = b"PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\
                            Expect: 100-continue\r\n\r\n";
            stream.write_all(request).await.unwrap();
            // This proves that the temporary server owns the connection, and reads the body.
            let head = read_head(&mut stream).await;
            assert!(head.starts_with("HTTP/1.1 100"), "{head}");
            // The search ends right after the body is sent, which closes the server.
            stream.write_all(b"1").await.unwrap();
            stream
        })
        .await;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 503"), "{response}");
    }
}
