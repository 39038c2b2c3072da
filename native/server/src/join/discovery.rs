//! Discovery among nodes that have no ID yet: the temporary server they run, and how they poll
//! others.
//!
//! Such a node responds with 503 and its state in a header, so one request distinguishes it from a
//! member.

use crate::options::{NodeOptions, ValidOptions};
use crate::start::open_for_probes;
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Method};
use axum::response::AppendHeaders;
use axum::routing::get;
use futures_util::future::join_all;
use raftwerk_channels::error::NodeError;
use raftwerk_net::client::Client;
use raftwerk_net::listener;
use raftwerk_net::listener::{Listener, ListenerPolicy};
use raftwerk_net::problem::ApiError;
use raftwerk_net::request_body;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_net::tls::Tls;
use raftwerk_node::admission::joining::{Discovery, DiscoveryRound, Referral};
use raftwerk_peers::introduction;
use raftwerk_peers::seeds::{self, Seed, read_status};
use raftwerk_wire::problem::ErrorKind;
use std::io;
use std::net::TcpListener;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::Span;

/// The response header in which a node without an ID describes itself to other such nodes.
const HEADER: &str = "raftwerk-newcomer";

/// How long open connections may delay the node's start.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Loads the certificates for `--listen` and opens the probe listeners, for [`serve`]. `span`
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
    // The certificates may be needed only for other listeners, while `--listen` is plaintext.
    Ok((tls.filter(|_| options.listen_tls), probes))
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
    state: Option<watch::Sender<Discovery>>,
    search: impl Future<Output = T>,
) -> io::Result<T> {
    socket.set_nonblocking(true)?;
    let socket = tokio::net::TcpListener::from_std(socket.try_clone()?)?;
    let respond = move |headers: HeaderMap, body: Body| async move {
        request_body::discard(body).await;
        if let (Some(state), Some(theirs)) = (&state, introduction::read(&headers)) {
            state.send_modify(|discovery| discovery.on_introduction(theirs));
        }
        let header = state.map(|state| {
            (
                HEADER,
                serde_json::json!(state.borrow().published_state()).to_string(),
            )
        });
        let message = "this node has not joined a cluster yet; see its log for the reason";
        (
            AppendHeaders(header),
            ApiError::new(ErrorKind::Starting, message),
        )
    };
    // Liveness probes must not restart a node that is merely waiting for others.
    let alive = get(|| async { "ok\n" });
    let routes = Router::new()
        .route("/healthz", alive.clone())
        .route("/livez/serializable_read", alive.clone())
        .route("/livez", alive)
        .fallback(respond);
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
        listeners,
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

/// The responses in one round.
pub struct Survey {
    pub round: DiscoveryRound,
    /// The address of each of the round's members, in the same order.
    pub seeds: Vec<Seed>,
}

impl Survey {
    /// Queries the referrals, and appends the responses that are from the expected clusters.
    pub async fn follow(
        &mut self,
        options: &NodeOptions,
        client: &Client,
        referrals: Vec<Referral>,
    ) {
        let urls = Vec::from_iter(referrals.iter().map(|referral| referral.url.clone()));
        let found = survey(options, client, &urls).await;
        for (seed, status) in found.seeds.into_iter().zip(found.round.members) {
            if referrals
                .iter()
                .any(|referral| referral.cluster == status.cluster)
            {
                self.seeds.push(seed);
                self.round.members.push(status);
            }
        }
    }
}

/// Queries all `urls` concurrently, and sorts them into cluster members, nodes that have no ID yet,
/// and unreachable addresses.
pub async fn survey(options: &NodeOptions, client: &Client, urls: &[String]) -> Survey {
    let (seeds, unreachable) = seeds::resolve(urls, options.listen_tls).await;
    let mut survey = DiscoveryRound {
        unreachable,
        ..DiscoveryRound::default()
    };
    let mut members = Vec::new();
    let requests = seeds
        .iter()
        .map(|seed| seed.request(client, Method::GET, "/v1/cluster", &[]));
    let is_same_family = |seed: &Seed| seed.address.is_ipv4() == options.listen.is_ipv4();
    for (seed, response) in seeds.iter().zip(join_all(requests).await) {
        // Only a node that has no ID yet sends this header.
        let header = response
            .as_ref()
            .ok()
            .and_then(|response| response.headers.get(HEADER));
        if let Some(unassigned) =
            header.and_then(|json| serde_json::from_slice(json.as_bytes()).ok())
        {
            survey.unassigned.push(unassigned);
            continue;
        }
        // A host name may resolve to both an IPv4 and an IPv6 address for each node, although the
        // nodes listen on only one. Assume that they use the same family as this node, and do not
        // report an address of the other family as unreachable.
        let is_duplicate = !is_same_family(seed)
            && seeds
                .iter()
                .any(|other| other.url == seed.url && is_same_family(other));
        match response.and_then(|response| read_status(&response)) {
            Ok(status) => {
                survey.members.push(status);
                members.push(seed.clone());
            }
            Err(_) if is_duplicate => {}
            Err(err) => survey.unreachable.push(format!("{seed}: {err}")),
        }
    }
    Survey {
        round: survey,
        seeds: members,
    }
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
        serve(&socket, None, Vec::new(), Some(state), search)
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
