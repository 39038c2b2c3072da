//! Listens to the observe stream of every node, and puts the items on the board.
//!
//! There is one task per node. It connects while the node runs, continues after the last number
//! that it received, and tries again with growing pauses. It disconnects from a node that sends
//! invalid or oversized items.

use super::board::Board;
use super::fleet::Fleet;
use axum::http::HeaderMap;
use futures_util::StreamExt;
use raftwerk_api::relay::{Position, Upstream, subscribe};
use raftwerk_net::client::Client;
use raftwerk_wire::observe::Report;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::view::NodeCondition;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::Message;

/// First and longest pause between two tries.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(1_000));

/// Starts the listeners; they end with the runtime.
pub fn start(board: &Arc<Board>) {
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

async fn follow(board: &Board, node: u64) {
    let mut changes = board.fleet().changes();
    let mut pause = PAUSES.0;
    loop {
        until_up(board.fleet(), node, &mut changes).await;
        let query = Position(board.position(node)).query().unwrap_or_default();
        if let Some(stream) = dial(board, node, &query).await {
            board.stream(node, true);
            let received = listen(board, node, stream).await;
            board.stream(node, false);
            if received {
                pause = PAUSES.0;
            }
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSES.1);
    }
}

async fn until_up(fleet: &Fleet, node: u64, changes: &mut watch::Receiver<u64>) {
    let up = |fleet: &Fleet| matches!(fleet.condition(node), Some((NodeCondition::Up, _)));
    while !up(fleet) {
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Opens the stream of a range at a node that runs, which relays it if it has to.
pub async fn dial_range(board: &Board, query: &str) -> Option<Upstream> {
    let is_up = |node: &u64| matches!(board.fleet().condition(*node), Some((NodeCondition::Up, _)));
    let node = board.fleet().ids().into_iter().find(is_up)?;
    dial(board, node, query).await
}

async fn dial(board: &Board, node: u64, query: &str) -> Option<Upstream> {
    let url = PeerUrl::parse(&board.fleet().condition(node)?.1).ok()?;
    let mut credentials = HeaderMap::new();
    raftwerk_api::login::supervisor::sign(&mut credentials);
    subscribe(&Client::default(), &url, query, credentials)
        .await
        .ok()
}

/// Puts all items on the board until the stream ends; `true` if there were any.
async fn listen(board: &Board, node: u64, mut stream: Upstream) -> bool {
    let mut received = false;
    while let Some(Ok(message)) = stream.next().await {
        let text = match message {
            Message::Text(text) => text,
            Message::Close(_) => break,
            // The library answers pings.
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
