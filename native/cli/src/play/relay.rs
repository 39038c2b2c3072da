//! Subscribes to every node's event stream and publishes the items to the web UI's clients.
//!
//! There is one task per node. It connects while the node is running, resumes after the last
//! sequence number received, and reconnects with exponential backoff. It disconnects from a node
//! that sends invalid or oversized items.
//!
//! Without clients, it asks for the thin stream. That is enough to find the leader, to authenticate,
//! and to keep the history of a node that is killed.

use super::event_hub::EventHub;
use super::fleet::Fleet;
use axum::http::HeaderMap;
use futures_util::{SinkExt, StreamExt};
use raftwerk_api::console::relay::{Position, Upstream, subscribe};
use raftwerk_api::console::subscriber::{FULL, THIN};
use raftwerk_net::client::Client;
use raftwerk_wire::observe::Report;
use raftwerk_wire::peer_url::PeerUrl;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::Message;

/// The initial and maximum reconnect delay.
const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_millis(1_000);

/// Spawns the relay tasks, which run until the runtime shuts down.
pub fn start(hub: &Arc<EventHub>) {
    for node in hub.fleet().ids() {
        let hub = Arc::clone(hub);
        tokio::spawn(async move { relay_node(&hub, node).await });
    }
    let hub = Arc::clone(hub);
    tokio::spawn(async move {
        let mut changes = hub.fleet().changes();
        loop {
            hub.publish_processes();
            if changes.changed().await.is_err() {
                return;
            }
        }
    });
}

/// Relays one node's events forever, resuming the stream after each disconnect or restart.
async fn relay_node(hub: &EventHub, node: u64) {
    let mut changes = hub.fleet().changes();
    let mut delay = MIN_BACKOFF;
    loop {
        wait_until_up(hub.fleet(), node, &mut changes).await;
        // Ask the node to resume after the last report that was received.
        let query = Position(hub.position(node)).query().unwrap_or_default();
        let mut credentials = HeaderMap::new();
        raftwerk_api::auth::login::supervisor::sign(&mut credentials);
        if let Some(stream) = dial(hub, node, &query, credentials).await {
            hub.set_connected(node, true);
            let has_received = publish_reports(hub, node, stream).await;
            hub.set_connected(node, false);
            if has_received {
                delay = MIN_BACKOFF;
            }
        }
        sleep(delay).await;
        delay = (delay * 2).min(MAX_BACKOFF);
    }
}

async fn wait_until_up(fleet: &Fleet, node: u64, changes: &mut watch::Receiver<u64>) {
    while !fleet.is_up(node) {
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Opens a range's event stream through any running node, which proxies it if it has no replica.
/// It is relayed unchanged, so `credentials` must be the client's: the supervisor's own streams
/// carry secrets.
pub async fn dial_range(hub: &EventHub, query: &str, credentials: HeaderMap) -> Option<Upstream> {
    let fleet = hub.fleet();
    let node = fleet.ids().into_iter().find(|&node| fleet.is_up(node))?;
    dial(hub, node, query, credentials).await
}

async fn dial(hub: &EventHub, node: u64, query: &str, credentials: HeaderMap) -> Option<Upstream> {
    let url = PeerUrl::parse(&hub.fleet().url(node)?).ok()?;
    subscribe(&Client::default(), &url, query, credentials)
        .await
        .ok()
}

/// Publishes a node's reports until the stream ends. Returns whether any were received.
async fn publish_reports(hub: &EventHub, node: u64, mut stream: Upstream) -> bool {
    let mut received = false;
    let mut viewers = hub.viewers();
    let mut requested = FULL;
    loop {
        let wanted = match *viewers.borrow_and_update() {
            0 => THIN,
            _ => FULL,
        };
        if wanted != requested {
            requested = wanted;
            // If the node is gone, its last reports can still be read, and then the stream ends.
            let _ = stream.send(Message::text(wanted)).await;
        }
        let message = tokio::select! {
            message = stream.next() => message,
            Ok(()) = viewers.changed() => continue,
        };
        let text = match message {
            Some(Ok(Message::Text(text))) => text,
            Some(Ok(Message::Close(_)) | Err(_)) | None => break,
            // The WebSocket library responds to pings.
            _ => continue,
        };
        match serde_json::from_str::<Report>(&text) {
            Ok(report) if report.node == node => {
                received = true;
                hub.relay(report);
            }
            _ => match serde_json::from_str(&text) {
                Ok(access) => hub.gate.on_report(access),
                // Another program took the port, or this is a node of another version.
                Err(_) => break,
            },
        }
    }
    received
}
