//! The outgoing connection to one peer: connect, greet, send. After it ends, pause and start again.
//!
//! The pause grows to two heartbeats and no further, since a longer one turns a short interruption
//! into an election (trap C10). A connection that is silent for an election timeout is given up:
//! TCP itself may take many minutes to notice a dead one, and its retries then lie up to two
//! minutes apart, even after the network works again.
//!
//! If a connection ends, a reconnect fails promptly and the peer's own connection has ended too, its
//! process has probably stopped, which triggers fast failover. Any network error counts, not only a
//! refusal: a proxy in front of a stopped process accepts the connection and then closes it.

use crate::handshake::{self, OTHER_DISK, REFUSED, close_code, read_hello, short};
use crate::limits::{PEER_CONNECT, PEER_REFUSED_PAUSE, PEER_WRITE_BATCH};
use crate::link::Link;
use crate::queue::Outgoing;
use crate::{Peers, lock};
use futures_util::{SinkExt, StreamExt};
use hyper::http::HeaderMap;
use raftwerk_core::{Span, Timing};
use raftwerk_net::client::connect::{self, Patience};
use raftwerk_net::client::{self, Stream};
use raftwerk_wire::frame::{self, MAX_FRAME_BYTES, PeerHello};
use raftwerk_wire::peer_url::PeerUrl;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Bytes, Message as Ws};
use tracing::{info, warn};

type Socket = WebSocketStream<Stream>;

/// Longest pause after this node has rejected the peer.
const REJECTED_PAUSE: Duration = Duration::from_secs(10);

/// First pause after a connection ended.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// How long to wait before the next try: longer after each failure, up to two heartbeats.
struct Pause {
    next: Duration,
    longest: Duration,
    /// The next pause after this node has rejected the peer.
    rejected: Duration,
}

impl Pause {
    fn new(timing: &Timing) -> Pause {
        let longest = duration(timing.heartbeat) * 2;
        let next = FIRST_PAUSE.min(longest);
        let rejected = PEER_REFUSED_PAUSE.min(duration(timing.election_min) / 2);
        Pause {
            next,
            longest,
            rejected,
        }
    }

    fn take(&mut self) -> Duration {
        let pause = self.next;
        self.next = (pause * 2).min(self.longest);
        pause
    }

    /// How long to wait after this end. A refusal will last, so the next try can wait. But a
    /// refusal at an address that the peer only claims says nothing about its known address, which
    /// is tried next.
    fn after(&mut self, end: &End, at_known: bool) -> Duration {
        match end {
            End::Refused(..) | End::Unfit(_) if at_known => PEER_REFUSED_PAUSE,
            End::Rejected(_) if at_known => {
                let pause = self.rejected;
                self.rejected = (pause * 2).min(REJECTED_PAUSE);
                pause
            }
            _ => self.take(),
        }
    }
}

/// Why there is no connection.
enum End {
    /// The network failed, or the peer is down: try again soon.
    Lost(String),
    /// The peer refuses this node, with the code and the reason of its close frame. That will last.
    Refused(u16, String),
    /// The peer is the wrong one, or too old. That will last too.
    Unfit(String),
    /// This node rejects the peer. It repeats that soon at first, since a peer that came back with
    /// an empty disk has to learn it before it could lead (trap D9).
    Rejected(String),
}

impl End {
    fn why(&self) -> String {
        match self {
            End::Refused(_, reason) => format!("connection rejected: {reason}"),
            End::Lost(why) | End::Unfit(why) | End::Rejected(why) => why.clone(),
        }
    }
}

fn duration(span: Span) -> Duration {
    Duration::from_micros(span.0)
}

/// Keeps the connection up, until the task is aborted.
pub async fn keep_connected(peers: &Arc<Peers>, link: &Link) {
    // A connection or greeting that hangs must not outlast an election, but both need some time.
    let patience = duration(peers.timing.election_min).clamp(PEER_CONNECT / 4, PEER_CONNECT);
    let mut pause = Pause::new(&peers.timing);
    let mut url = link.url();
    // The last problem that was logged for another address than the known one.
    let mut elsewhere = String::new();
    // The hint repeats until then, because a message that was still in flight cancels it. An attempt
    // that times out ends too late to count.
    let mut hint_until = Instant::now();
    loop {
        let end = match open(peers, link, &url, patience).await {
            Err(end) => {
                let is_gone = matches!(end, End::Lost(_))
                    && url == link.url()
                    // Otherwise only the path to the peer is down, for example because its proxy restarts.
                    && !peers.contacts.is_connected(link.id);
                if is_gone && Instant::now() < hint_until {
                    peers.links.report_stopped(link);
                }
                end
            }
            Ok(socket) => {
                if link.address().reached(&url) {
                    info!(parent: &peers.span, "node {} has moved to {url}", link.id);
                    peers.keep_addresses();
                }
                peers.links.went_up(link);
                pause = Pause::new(&peers.timing);
                let end = converse(peers, link, socket).await;
                peers.links.went_down(link, &end.why());
                hint_until = Instant::now() + patience;
                end
            }
        };
        let at_known = url == link.url();
        let why = end.why();
        if let End::Refused(code, _) = &end {
            handshake::handle_close(peers, link.id, *code, &HeaderMap::new());
        }
        if at_known {
            match &end {
                End::Lost(why) if peers.levels.of(link.id).is_none() => {
                    link.note_error(&format!("never connected: {why}"));
                }
                _ => link.note_error(&why),
            }
        } else if elsewhere != why {
            // Each problem is logged once, although the two addresses fail in turn, for different
            // reasons.
            warn!(parent: &peers.span, "node {} at {url}: {why}", link.id);
            elsewhere = why;
        }
        tokio::time::sleep(pause.after(&end, at_known)).await;
        url = link.address().after(&url);
    }
}

/// Opens a connection and greets on it.
async fn open(
    peers: &Arc<Peers>,
    link: &Link,
    url: &PeerUrl,
    patience: Duration,
) -> Result<Socket, End> {
    let authority = url.authority.as_str();
    // A name that takes longer to resolve is known at the next try.
    let name = PEER_CONNECT;
    let connect = patience;
    let stream = peers.client.dial(url, Patience { name, connect }).await;
    let stream = stream.map_err(|why| End::Lost(format!("cannot connect: {why}")))?;
    let place = client::address(&stream);
    let greeted = timeout(patience, greet(peers, link, url, stream)).await;
    let greeted = greeted.unwrap_or_else(|_| Err(End::Lost("handshake timed out".to_string())));
    // This has no time limit, since it may take as long as this node's own disk.
    let greeted = match greeted {
        Ok(answer) => admit(peers, link, url, answer).await,
        Err(end) => Err(end),
    };
    if let (Err(_), Some(place)) = (&greeted, place) {
        connect::distrust(authority, place);
    }
    greeted
}

/// A connection on which both sides have greeted.
struct Handshake {
    socket: Socket,
    theirs: PeerHello,
    headers: HeaderMap,
}

/// Checks that the right node has answered, and that this node may talk to it.
async fn admit(
    peers: &Arc<Peers>,
    link: &Link,
    place: &PeerUrl,
    mut answer: Handshake,
) -> Result<Socket, End> {
    if let Err(refusal) = handshake::judge(peers, &answer.theirs).await {
        let why = refusal.to_string();
        let reason = CloseFrame {
            code: close_code(&refusal).into(),
            reason: short(&why).into(),
        };
        let _ = timeout(PEER_CONNECT, answer.socket.close(Some(reason))).await;
        return Err(End::Rejected(why));
    }
    let node = answer.theirs.node.0;
    if node != link.id {
        let why = format!("found node {node} at {place}");
        return Err(End::Unfit(why));
    }
    let noted = peers.levels.note(link.id, &answer.headers);
    noted.map_err(|why| End::Unfit(why.to_string()))?;
    Ok(answer.socket)
}

/// Turns a connection into a WebSocket, and exchanges greetings.
async fn greet(
    peers: &Arc<Peers>,
    link: &Link,
    place: &PeerUrl,
    stream: Stream,
) -> Result<Handshake, End> {
    let lost = |error: &dyn std::fmt::Display| End::Lost(format!("cannot connect: {error}"));
    let url = format!("ws://{}/v1/peer", place.authority);
    let config = WebSocketConfig::default()
        // Only a greeting and pongs come back.
        .read_buffer_size(256)
        .max_message_size(Some(MAX_FRAME_BYTES))
        .max_frame_size(Some(MAX_FRAME_BYTES));
    let mut request = url.into_client_request().map_err(|error| lost(&error))?;
    peers.flags.add_to(request.headers_mut());
    peers.levels.add_to(request.headers_mut());
    handshake::add_leads(peers, request.headers_mut());
    let opened = tokio_tungstenite::client_async_with_config(request, stream, Some(config)).await;
    let (mut socket, response) = opened.map_err(|error| lost(&error))?;
    let hello = handshake::hello_to(peers, link.id).encode();
    socket
        .send(Ws::binary(hello))
        .await
        .map_err(|error| lost(&error))?;
    let answer = socket.next().await;
    let theirs = match answer {
        Some(Ok(Ws::Binary(bytes))) => read_hello(&bytes).map_err(End::Unfit)?,
        other => return Err(ended(other)),
    };
    Ok(Handshake {
        socket,
        theirs,
        headers: response.into_parts().0.headers,
    })
}

/// Sends what is queued, and watches for signs of life.
async fn converse(peers: &Peers, link: &Link, mut socket: Socket) -> End {
    let silence = duration(peers.timing.election_max);
    let mut ping = tokio::time::interval(duration(peers.timing.election_min) / 2);
    let began = Instant::now();
    let mut last_sign = began;
    loop {
        tokio::select! {
            () = link.filled.notified() => {
                // Sending has a time limit too: a peer that does not read fills the socket.
                match timeout(silence, send_queued(peers, link, &mut socket)).await {
                    Ok(Ok(())) => {}
                    Ok(Err(end)) => return end,
                    Err(_) => return End::Lost("the peer is not reading".to_string()),
                }
            }
            incoming = socket.next() => match incoming {
                Some(Ok(Ws::Ping(_))) => last_sign = Instant::now(),
                Some(Ok(Ws::Pong(echo))) => {
                    last_sign = Instant::now();
                    if let Ok(sent) = echo[..].try_into().map(u64::from_be_bytes) {
                        let took = (last_sign - began).saturating_sub(Duration::from_micros(sent));
                        peers.metrics.round_trips.add(took);
                    }
                }
                other => return ended(other),
            },
            _ = ping.tick() => {
                if last_sign.elapsed() > silence {
                    return End::Lost("no response within an election timeout".to_string());
                }
                // The answer repeats it.
                let now = Bytes::copy_from_slice(&(began.elapsed().as_micros() as u64).to_be_bytes());
                match timeout(silence, socket.send(Ws::Ping(now))).await {
                    Ok(Ok(())) => {}
                    Ok(Err(error)) => return End::Lost(error.to_string()),
                    Err(_) => return End::Lost("the peer is not reading".to_string()),
                }
            }
        }
    }
}

/// Writes one batch to the socket, and one chunk of a snapshot if no more messages wait. If there
/// is more to send it returns all the same, so that signs of life are read in between.
async fn send_queued(peers: &Peers, link: &Link, socket: &mut Socket) -> Result<(), End> {
    // A task that is woken runs next, so without this each group would get a write of its own.
    if link.queue().has_ranges() {
        tokio::task::yield_now().await;
    }
    let too_old = duration(peers.timing.election_min);
    let batch: Vec<Outgoing> = link.queue().take(PEER_WRITE_BATCH);
    let more = batch.len() == PEER_WRITE_BATCH;
    let (bulk, more) = if more { (None, true) } else { link.next_bulk() };
    // The level of the log may have risen since the peer greeted.
    let readable = lock(&peers.levels.known).check(link.id);
    readable.map_err(|why| End::Unfit(why.to_string()))?;
    if more {
        link.filled.notify_one();
    }
    for outgoing in batch {
        if outgoing.older_than(too_old) {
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
                let sent = socket.feed(Ws::binary(bytes)).await;
                sent.map_err(|error| End::Lost(error.to_string()))?;
            }
            Err(error) => peers.links.dropped(&outgoing, &error.to_string()),
        }
    }
    let leaders = link.queue().leaders.take();
    for bytes in leaders.into_iter().chain(bulk) {
        let sent = socket.feed(Ws::binary(bytes)).await;
        sent.map_err(|error| End::Lost(error.to_string()))?;
    }
    socket
        .flush()
        .await
        .map_err(|error| End::Lost(error.to_string()))
}

/// Why the connection has ended, by the last thing that was read.
fn ended(last: Option<Result<Ws, tokio_tungstenite::tungstenite::Error>>) -> End {
    match last {
        Some(Ok(Ws::Close(Some(close))))
            if matches!(u16::from(close.code), REFUSED | OTHER_DISK) =>
        {
            End::Refused(close.code.into(), close.reason.to_string())
        }
        Some(Ok(Ws::Close(_))) | None => End::Lost("it closed the connection".to_string()),
        Some(Ok(_)) => End::Unfit("it sent an unexpected frame".to_string()),
        Some(Err(error)) => End::Lost(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{ClusterId, Config, NodeId};

    /// Node 2 has greeted before the log got an entry that it cannot read.
    #[tokio::test]
    async fn a_connection_ends_when_its_peer_becomes_too_old() {
        let peers = &crate::snapshot_transfer::tests::rig().peers;
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = PeerUrl::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let (name, connect) = (Duration::from_secs(60), Duration::from_secs(60));
        let stream = peers.client.dial(&url, Patience { name, connect }).await;
        let role = tokio_tungstenite::tungstenite::protocol::Role::Client;
        let mut socket = Socket::from_raw_socket(stream.unwrap(), role, None).await;
        let link = peers.links.find(2).unwrap();
        lock(&peers.levels.known).note(2, 6);
        assert!(send_queued(peers, &link, &mut socket).await.is_ok());
        lock(&peers.levels.known).hold(7);
        let ended = send_queued(peers, &link, &mut socket).await;
        assert!(ended.is_err_and(|end| end.why().starts_with("upgrade node 2")));
    }

    /// However often a connection has failed before.
    #[test]
    fn c10_a_lost_connection_is_tried_again_within_two_heartbeats() {
        let (node, cluster) = (NodeId(1), ClusterId(1));
        for config in [
            Config::server(node, cluster, 1),
            Config::demo(node, cluster, 1),
        ] {
            let timing = config.timing;
            let mut pause = Pause::new(&timing);
            let pauses: Vec<Duration> = (0..40).map(|_| pause.take()).collect();
            assert_eq!(pauses[0], FIRST_PAUSE, "at once, if it was but a blip");
            assert!(pauses.is_sorted(), "{pauses:?}");
            assert_eq!(pauses[39], 2 * duration(timing.heartbeat));
            assert!(pauses[39] < duration(timing.election_min));
        }
    }

    /// A peer may claim an address that leads to another node, even to this one. Its known address
    /// is tried again as soon as without that.
    #[test]
    fn c10_a_refusal_elsewhere_does_not_hold_up_the_known_place() {
        let timing = Config::server(NodeId(1), ClusterId(1), 1).timing;
        let (mut lost, mut both) = (Pause::new(&timing), Pause::new(&timing));
        let end = |refused| {
            if refused {
                End::Unfit("node 1 answers there".to_string())
            } else {
                End::Lost("cannot connect".to_string())
            }
        };
        for n in 0..40 {
            let elsewhere = n % 2 == 1;
            let pause = both.after(&end(elsewhere), !elsewhere);
            assert_eq!(pause, lost.after(&end(false), true));
            assert!(pause <= 2 * duration(timing.heartbeat));
        }
        assert_eq!(both.after(&end(true), true), PEER_REFUSED_PAUSE);
    }
}
