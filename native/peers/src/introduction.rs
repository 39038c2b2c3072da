//! Sends and receives [`Introduction`]s, and probes the addresses of former members.
//!
//! An introduction is a header of the connection request or its response. A probe is such a request
//! without a handshake.

use crate::level::LEVEL_HEADER;
use crate::limits::{OTHER_SERVICE_PAUSE, PEER_CONNECT, PROBE_HOLD};
use crate::{Peers, handshake, key_sharing};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hyper::http::{HeaderMap, HeaderValue};
use raftwerk_channels::clock::shared_ticks;
use raftwerk_channels::node::NodeInput;
use raftwerk_core::Index;
use raftwerk_net::client::ClientError;
use raftwerk_net::client::connect::ConnectTimeouts;
use raftwerk_node::admission::node_key::{Proof, Purpose};
use raftwerk_node::admission::{Dialer, Introduction, Meeting, PROBE_INTERVAL, Side};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_util::io::InspectReader;

/// The introduction, as JSON.
const HEADER: &str = "raftwerk-introduction";

/// [`Introduction::leads`], for the peer that closes a connection with a rejection.
pub(crate) const LEADER_HEADER: &str = "raftwerk-leads";

/// The length of a response up to the first digit of its status.
const STATUS_PREFIX_BYTES: usize = "HTTP/1.1 5".len();

pub(crate) fn unix_seconds() -> u64 {
    unix_millis() / 1_000
}

pub(crate) fn unix_millis() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// The introduction in a request, if it has a valid one.
#[must_use]
pub fn read(headers: &HeaderMap) -> Option<Introduction> {
    serde_json::from_slice(headers.get(HEADER)?.as_bytes()).ok()
}

/// The introduction as it was sent, or nothing.
pub(crate) fn bytes(headers: &HeaderMap) -> &[u8] {
    headers.get(HEADER).map_or(&[], HeaderValue::as_bytes)
}

fn write(introduction: &Introduction, headers: &mut HeaderMap) {
    if let Ok(json) = HeaderValue::try_from(serde_json::json!(introduction).to_string()) {
        headers.insert(HEADER, json);
    }
    if introduction.leads {
        headers.insert(LEADER_HEADER, HeaderValue::from(1));
    }
}

fn with_dialer<T>(peers: &Peers, build: impl FnOnce(&Dialer) -> T) -> T {
    build(&Dialer {
        hello: &peers.hello,
        leads: peers.groups.main.progress().is_leader(),
        has_seen_leader: peers.groups.main.progress().has_seen_leader(),
        commit: Index(peers.groups.main.progress().commit()),
        peers: &peers.addresses(),
        settings: &peers.settings.get(),
        locations: &peers.records.locations(),
        admission: &peers.records.admission(),
    })
}

/// Adds this node's introduction to a request for `peer` at `url`, and returns it.
pub(crate) fn add_to(
    peers: &Peers,
    peer: NodeId,
    url: &PeerUrl,
    headers: &mut HeaderMap,
) -> Introduction {
    let ours = with_dialer(peers, |dialer| dialer.introduce(peer, &url.to_string()));
    write(&ours, headers);
    ours
}

/// The response headers that tell a dialer of another cluster whom it has reached.
#[must_use]
pub fn respond(peers: &Peers, request: &HeaderMap) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if read(request).is_some_and(|theirs| theirs.cluster != peers.hello.cluster.to_string()) {
        write(&with_dialer(peers, |dialer| dialer.respond()), &mut headers);
    }
    headers
}

/// Passes on the response to the introduction `ours`.
pub(crate) fn handle_response(peers: &Peers, ours: Introduction, headers: &HeaderMap) {
    if let Some(theirs) = read(headers) {
        report_meeting(peers, Side::Dialer, ours, theirs);
    }
}

fn report_meeting(peers: &Peers, side: Side, ours: Introduction, theirs: Introduction) {
    let meeting = Box::new(Meeting { side, ours, theirs });
    handshake::notify_node(peers, NodeInput::Meeting(meeting));
}

/// Passes on what a dialer says about this address, whether or not its handshake is accepted.
pub(crate) fn handle(peers: &Peers, theirs: &Introduction) {
    if theirs.concerns_rival(&peers.hello) {
        let ours = with_dialer(peers, |dialer| dialer.respond());
        report_meeting(peers, Side::Acceptor, ours, theirs.clone());
    }
    if let Some(commit) = theirs.commit_for(&peers.hello) {
        handshake::notify_node(peers, NodeInput::PeerCommit(commit));
    }
    if theirs.reports_data_loss(&peers.hello) {
        handshake::notify_node(
            peers,
            NodeInput::DataLossReported(theirs.node, theirs.leads),
        );
    }
}

/// Remembers where a probe says that this node's cluster is.
pub(crate) fn handle_invitation(peers: &Peers, theirs: &Introduction, proof: Proof) {
    if theirs.invites(&peers.hello) && peers.stance().accepts_invitation(proof) {
        peers.other_addresses.lock().prober = Some(theirs.url.clone());
    }
}

/// Probes former members' addresses until the task is aborted. A slow address delays no other.
pub(crate) async fn probe_former_members(peers: &Arc<Peers>) {
    let mut ticks = shared_ticks(Duration::from_micros(PROBE_INTERVAL.0));
    let mut busy_urls = BTreeSet::<String>::new();
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            Some(url) = running.next() => {
                busy_urls.remove::<String>(&url);
                continue;
            }
        }
        let mut probes = with_dialer(peers, |dialer| dialer.probes(unix_seconds()));
        probes.retain(|(url, _)| busy_urls.insert(url.clone()));
        for (url, introduction) in probes {
            running.push(async move {
                if probe(peers, &url, &introduction).await == Some(Responder::OtherService) {
                    sleep(OTHER_SERVICE_PAUSE).await;
                }
                url
            });
        }
    }
}

/// What has responded to a probe.
#[derive(Debug, PartialEq, Eq)]
enum Responder {
    Node,
    /// It occupies the address, so no wiped node can serve there until it has gone.
    OtherService,
}

/// Sends one probe, and waits until a node closes it. Returns `None` in the normal case: nothing
/// listens, or only a proxy or a starting node, so that a node may serve there at any moment.
async fn probe(peers: &Arc<Peers>, url: &str, introduction: &Introduction) -> Option<Responder> {
    let mut url = PeerUrl::parse(url).ok()?;
    url.tls |= peers.requires_tls();
    let timeouts = ConnectTimeouts {
        dns: PEER_CONNECT,
        connect: Duration::from_micros(PROBE_INTERVAL.0) * 2,
    };
    let mut request = format!("ws://{}/v1/peer", url.authority)
        .into_client_request()
        .ok()?;
    write(introduction, request.headers_mut());
    let opened = peers.open_exchange(&url, Purpose::Link, request.headers_mut());
    let deadline = Instant::now() + PEER_CONNECT;
    let dial = peers.client.dial(&url, timeouts);
    let stream = match timeout_at(deadline, dial).await.ok()? {
        Ok(stream) => stream,
        // The TLS handshake was rejected, not merely interrupted.
        Err(ClientError::Invalid(_)) => return Some(Responder::OtherService),
        Err(_) => return None,
    };
    // The WebSocket library does not report the status of an HTTP/1.0 response.
    let mut received = Vec::new();
    let stream = InspectReader::new(stream, |bytes: &[u8]| {
        received.extend(bytes.iter().take(STATUS_PREFIX_BYTES - received.len()));
    });
    let upgrade = tokio_tungstenite::client_async(request, stream);
    if let Ok((mut socket, response)) = timeout_at(deadline, upgrade).await.ok()?
        && response.headers().contains_key(LEVEL_HEADER)
    {
        handle_response(peers, introduction.clone(), response.headers());
        let outcome = peers
            .continue_exchange(opened, None, response.headers())
            .await;
        let hold = async {
            key_sharing::send_response(&mut socket, &outcome)
                .await
                .ok()?;
            socket.next().await
        };
        let _ = timeout(PROBE_HOLD, hold).await;
        return Some(Responder::Node);
    }
    // A proxy whose node is down responds with 5xx, or closes the connection without a response.
    let is_server_error = received.starts_with(b"HTTP/") && received.ends_with(b" 5");
    (!received.is_empty() && !is_server_error).then_some(Responder::OtherService)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn only_another_service_slows_probes() {
        let peers = &crate::snapshot_transfer::tests::harness().peers;
        let other = || Some(Responder::OtherService);
        for (response, expected) in [
            ("HTTP/1.1 404 Not Found\r\n\r\n", other()),
            ("HTTP/1.1 200 OK\r\n\r\n", other()),
            ("HTTP/1.0 404 Not Found\r\n\r\n", other()),
            ("SSH-2.0-server\r\n", other()),
            ("HTTP/1.1 502 Bad Gateway\r\n\r\n", None),
            ("HTTP/1.0 503 Service Unavailable\r\n\r\n", None),
            ("", None),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            let serve = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                stream.write_all(response.as_bytes()).await.unwrap();
            };
            let introduction = Introduction::default();
            let (responder, ()) = tokio::join!(probe(peers, &url, &introduction), serve);
            assert_eq!(responder, expected, "{response}");
        }
    }
}
