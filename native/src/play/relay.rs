//! Subscribes to every node's event stream and publishes the items to the web UI's clients.
//!
//! There is one task per node. It connects while the node is running, resumes after the last
//! sequence number received, and reconnects with exponential backoff. It disconnects from a node
//! that sends invalid or oversized items.

use super::event_hub::EventHub;
use super::fleet::Fleet;
use axum::http::HeaderMap;
use futures_util::StreamExt;
use raftwerk_api::console::relay::{Position, Upstream, subscribe};
use raftwerk_net::client::Client;
use raftwerk_wire::observe::Report;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::view::NodeCondition;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::Message;

/// The initial and maximum reconnect delay.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(1_000));

/// Spawns the relay tasks, which run until the runtime shuts down.
pub fn start(board: &Arc<EventHub>) {
    for node in board.fleet().ids() {
        let board = Arc::clone(board);
        tokio::spawn(async move { follow(&board, node).await });
    }
    let board = Arc::clone(board);
    tokio::spawn(async move {
        let mut changes = board.fleet().changes();
        loop {
            board.publish_processes();
            if changes.changed().await.is_err() {
                return;
            }
        }
    });
}

async fn follow(board: &EventHub, node: u64) {
    let mut changes = board.fleet().changes();
    let mut delay = BACKOFF.0;
    loop {
        wait_until_up(board.fleet(), node, &mut changes).await;
        let query = Position(board.position(node)).query().unwrap_or_default();
        if let Some(stream) = dial(board, node, &query).await {
            board.stream(node, true);
            let received = listen(board, node, stream).await;
            board.stream(node, false);
            if received {
                delay = BACKOFF.0;
            }
        }
        sleep(delay).await;
        delay = (delay * 2).min(BACKOFF.1);
    }
}

async fn wait_until_up(fleet: &Fleet, node: u64, changes: &mut watch::Receiver<u64>) {
    let up = |fleet: &Fleet| matches!(fleet.condition(node), Some((NodeCondition::Up, _)));
    while !up(fleet) {
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Opens a range's event stream through any running node, which proxies it if it has no replica.
pub async fn dial_range(board: &EventHub, query: &str) -> Option<Upstream> {
    let is_up = |node: &u64| matches!(board.fleet().condition(*node), Some((NodeCondition::Up, _)));
    let node = board.fleet().ids().into_iter().find(is_up)?;
    dial(board, node, query).await
}

async fn dial(board: &EventHub, node: u64, query: &str) -> Option<Upstream> {
    let url = PeerUrl::parse(&board.fleet().condition(node)?.1).ok()?;
    let mut credentials = HeaderMap::new();
    raftwerk_api::auth::login::supervisor::sign(&mut credentials);
    subscribe(&Client::default(), &url, query, credentials)
        .await
        .ok()
}

/// Publishes items until the stream ends. Returns whether any were received.
async fn listen(board: &EventHub, node: u64, mut stream: Upstream) -> bool {
    let mut received = false;
    while let Some(Ok(message)) = stream.next().await {
        let text = match message {
            Message::Text(text) => text,
            Message::Close(_) => break,
            // The WebSocket library responds to pings.
            _ => continue,
        };
        match serde_json::from_str::<Report>(&text) {
            Ok(report) if report.node == node => {
                received = true;
                board.relay(report);
            }
            // Another program took the port, or this is a node of another version.
            _ => break,
        }
    }
    received
}
