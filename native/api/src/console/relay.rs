//! `GET /v1/observe?node=N`: the stream of another node, relayed unchanged.
//!
//! A browser can often reach only one node, because the others are on a container network or are
//! blocked by the same-origin policy. The node that serves the web UI therefore relays their streams.
//!
//! This node connects only to known nodes, and sends only the user's credentials and the position.
//! Their messages are limited in size and relayed verbatim, including the close reason. If the
//! browser falls behind, both connections are closed.

use super::subscriber::{Class, CloseReason, Subscriber, close_reason};
use crate::console::{Console, login_ended};
use crate::http::response::HttpResult;
use crate::http::websocket::{GOING_AWAY, close_socket};
use crate::limits::{HEALTH_TIMEOUT, OBSERVE_ITEM_BYTES, PEER_READ_BYTES, REQUEST_TIMEOUT};
use crate::service::group::GroupHandle;
use axum::extract::ws::WebSocketUpgrade;
use axum::http::HeaderMap;
use futures_util::{FutureExt, StreamExt};
use raftwerk_channels::clock;
use raftwerk_net::client::connect::ConnectTimeouts;
use raftwerk_net::client::{Client, Stream};
use raftwerk_net::problem::ApiError;
use raftwerk_peers::limits::PEER_CONNECT;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::observe::Report;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

/// The event stream of another node.
pub type Upstream = WebSocketStream<Stream>;

/// Where a stream resumes: the node's boot ID, and the sequence number of the last item received.
#[derive(Clone, Copy, Debug)]
pub struct Position(pub Option<(u64, u64)>);

impl Position {
    /// The query parameters that resume a stream here.
    #[must_use]
    pub fn query(self) -> Option<String> {
        self.0
            .map(|(boot, after)| format!("boot={boot}&after={after}"))
    }
}

/// Opens another node's stream and relays it to the client, until the client's login has `ended`.
/// The other node checks the login too, but may be cut off from the news.
pub(crate) async fn relay(
    group: Arc<GroupHandle>,
    console: &Console,
    node: NodeId,
    position: Position,
    credentials: HeaderMap,
    ended: impl Future<Output = ()> + Send + 'static,
    upgrade: WebSocketUpgrade,
) -> HttpResult {
    let Ok(permit) = Arc::clone(&console.relays).try_acquire_owned() else {
        super::subscriber::report_too_many(&group.node.permits.capacity.observers);
        let message = "too many relayed streams on this node; try again shortly";
        return Err(ApiError::new(ErrorKind::Overloaded, message));
    };
    let mut upstream = dial(&group, node, position, credentials).await?;
    Ok(upgrade.on_upgrade(async move |mut socket| {
        let _permit = permit;
        let subscriber = Subscriber::new(&mut socket, &group.node.permits.capacity.observers);
        let end = tokio::select! {
            biased;
            () = ended => login_ended(),
            end = relay_messages(&mut upstream, subscriber) => end,
            () = group.closed() => close_reason(GOING_AWAY, "the node is stopping"),
        };
        let _ = timeout(HEALTH_TIMEOUT, upstream.close(None)).await;
        close_socket(&mut socket, end).await;
    }))
}

async fn dial(
    group: &GroupHandle,
    node: NodeId,
    position: Position,
    mut credentials: HeaderMap,
) -> Result<Upstream, ApiError> {
    let Some(url) = group.node.peers.links.url(node) else {
        let known: Vec<String> = group
            .node
            .known_nodes()
            .iter()
            .map(|(id, _)| id.to_string())
            .collect();
        let message = format!(
            "there is no node {node}; the known nodes are {}",
            known.join(", ")
        );
        return Err(ApiError::new(ErrorKind::NoSuchNode, message));
    };
    let proven = group.node.peers.prove_request(node, &mut credentials);
    proven.map_err(|err| ApiError::new(ErrorKind::RelayFailed, err.to_string()))?;
    let mut query = Vec::from_iter(position.query());
    if let Some(range) = group.node.settings().ranges.group(group.number()) {
        // For a range, the `node` parameter takes a replica ID.
        let replica = range.replica_on(node).map_or(0, |replica| replica.id.0);
        query.push(format!("range={}&node={replica}", range.name));
    }
    let opened = subscribe(
        &group.node.peers.client,
        &url,
        &query.join("&"),
        credentials,
    )
    .await;
    opened.map_err(|err| {
        let message = format!("cannot reach node {node} at {url}: {err}");
        ApiError::new(ErrorKind::RelayFailed, message)
    })
}

/// Why another node's event stream cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum SubscribeError {
    /// The TCP or TLS connection failed.
    #[error(transparent)]
    Connect(Box<dyn std::error::Error + Send + Sync>),
    /// The WebSocket request is invalid, or the node rejected it.
    #[error(transparent)]
    Handshake(Box<tokio_tungstenite::tungstenite::Error>),
    /// The node did not complete the handshake in time.
    #[error("timed out")]
    Timeout,
}

/// Opens the event stream of the node at `url`.
///
/// # Errors
/// The connection or the WebSocket handshake failed.
pub async fn subscribe(
    client: &Client,
    url: &PeerUrl,
    query: &str,
    credentials: HeaderMap,
) -> Result<Upstream, SubscribeError> {
    let request = format!("ws://{}/v1/observe?{query}", url.authority).into_client_request();
    let mut request = request.map_err(|err| SubscribeError::Handshake(Box::new(err)))?;
    request.headers_mut().extend(credentials);
    let config = WebSocketConfig::default()
        .read_buffer_size(PEER_READ_BYTES)
        .max_message_size(Some(OBSERVE_ITEM_BYTES))
        .max_frame_size(Some(OBSERVE_ITEM_BYTES));
    let timeouts = ConnectTimeouts {
        dns: REQUEST_TIMEOUT,
        connect: PEER_CONNECT,
    };
    let stream = client
        .dial(url, timeouts)
        .await
        .map_err(|err| SubscribeError::Connect(Box::new(err)))?;
    match timeout(
        PEER_CONNECT,
        client_async_with_config(request, stream, Some(config)),
    )
    .await
    {
        Ok(Ok((upstream, _))) => Ok(upstream),
        Ok(Err(err)) => Err(SubscribeError::Handshake(Box::new(err))),
        Err(_) => Err(SubscribeError::Timeout),
    }
}

/// Relays messages until either side disconnects. Returns the other node's close reason, if any.
pub async fn relay_messages(upstream: &mut Upstream, subscriber: Subscriber<'_>) -> CloseReason {
    copy(upstream, subscriber).await.err().flatten()
}

async fn copy(upstream: &mut Upstream, mut subscriber: Subscriber<'_>) -> Result<(), CloseReason> {
    let mut upstream = pin!(upstream.peekable());
    let mut clock_offset = ClockOffset::default();
    loop {
        tokio::select! {
            item = upstream.next() => match item {
                Some(Ok(Message::Text(text))) => {
                    let class_and_time = || clock_offset.class_and_time(&text);
                    subscriber.feed(class_and_time, || text.as_str().into()).await?;
                    // Messages that arrived together are flushed together.
                    let next = upstream.as_mut().peek().now_or_never();
                    if matches!(next, Some(Some(Ok(Message::Text(_))))) {
                        continue;
                    }
                }
                // The WebSocket library responds to pings.
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                Some(Ok(Message::Close(Some(close)))) => {
                    return Err(Some((close.code.into(), close.reason.as_str().into())));
                }
                _ => return Err(close_reason(GOING_AWAY, "the other node's stream ended")),
            },
            result = subscriber.listen() => result?,
        }
        subscriber.flush().await?;
    }
}

/// Estimates the difference between the local clock and the other node's clock.
#[derive(Default)]
struct ClockOffset {
    latest: Option<OffsetEstimate>,
}

#[derive(Clone, Copy)]
struct OffsetEstimate {
    /// How many microseconds the local clock is ahead.
    offset: i128,
    /// The local time of the estimate.
    made_at: u64,
}

impl ClockOffset {
    /// Parses a relayed report. Returns its sampling class, and its creation time converted to the
    /// local clock.
    fn class_and_time(&mut self, text: &str) -> (Class, u64) {
        let now = clock::now().0;
        let Ok(report) = serde_json::from_str::<Report>(text) else {
            // The report is probably from a newer version. Treat it as routine, so that a few such
            // reports reach the web UI, which then shows a notice.
            let unknown_kind = 0;
            return (Class::Routine(unknown_kind), now);
        };
        let observed = i128::from(now) - i128::from(report.clock);
        // `observed` is the true offset plus the network delay, so the lowest observation is the
        // best estimate. To follow clock drift, the previous estimate may rise by 1% of the time
        // since it was made.
        let drifted =
            |previous: OffsetEstimate| previous.offset + i128::from((now - previous.made_at) / 100);
        let offset = self.latest.map_or(observed, drifted).min(observed);
        self.latest = Some(OffsetEstimate {
            offset,
            made_at: now,
        });
        let created_at = u64::try_from(i128::from(report.clock) + offset);
        (Class::of(&report), created_at.unwrap_or(0))
    }
}
