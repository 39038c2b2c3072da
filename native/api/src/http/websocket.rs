//! Helpers for opening and closing the API's WebSockets.

use crate::limits::HEALTH_TIMEOUT;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, WebSocketUpgrade};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use tokio::time::timeout;

/// Close code: the server is stopping.
pub const GOING_AWAY: u16 = 1_001;
/// Close code: try again later.
pub const TRY_AGAIN: u16 = 1_013;
/// Close code: the client is reading too slowly.
pub(crate) const TOO_SLOW: u16 = 4_008;

/// The result of extracting a WebSocket upgrade from a request.
pub type Upgrade = Result<WebSocketUpgrade, WebSocketUpgradeRejection>;

/// The WebSocket, or an error if the request does not open one.
pub fn open(upgrade: Upgrade) -> Result<WebSocketUpgrade, ApiError> {
    upgrade.map_err(|_| {
        let detail = "this route requires a WebSocket connection (GET with ws://)";
        ApiError::new(ErrorKind::WebsocketNeeded, detail)
    })
}

/// Closes a WebSocket: sends the reason, if there is one, and waits for the peer's Close frame. The
/// library replies to a received Close only while the socket is being read (RFC 6455, section
/// 5.5.1).
pub async fn close_socket(socket: &mut WebSocket, end: Option<(u16, impl Into<Utf8Bytes>)>) {
    if let Some((code, reason)) = end {
        let close = CloseFrame {
            code,
            reason: reason.into(),
        };
        let _ = timeout(HEALTH_TIMEOUT, socket.send(Message::Close(Some(close)))).await;
    }
    let _ = timeout(HEALTH_TIMEOUT, async {
        while let Some(Ok(_)) = socket.recv().await {}
    })
    .await;
}
