//! What every WebSocket of the API shares: how it is opened and how it is closed.

use crate::limits::HEALTH;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, WebSocketUpgrade};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use tokio::time::timeout;

/// Status of a close frame: the server is stopping.
pub(crate) const GOING: u16 = 1_001;
/// Status of a close frame: come back later.
pub const TRY_AGAIN: u16 = 1_013;
/// Status of a close frame: the other side does not keep up.
pub(crate) const TOO_SLOW: u16 = 4_008;

/// A request that may be one for a WebSocket.
pub type Upgrade = Result<WebSocketUpgrade, WebSocketUpgradeRejection>;

/// The WebSocket, or an error if the request does not open one.
pub fn open(upgrade: Upgrade) -> Result<WebSocketUpgrade, ApiError> {
    upgrade.map_err(|_| {
        let detail = "this route requires a WebSocket connection (GET with ws://)";
        ApiError::new(ErrorKind::WebsocketNeeded, detail)
    })
}

/// Closes a WebSocket: sends the reason, unless the other side has closed it, and waits for the
/// other side's Close. The library answers a Close that has arrived, as long as the socket is read
/// (RFC 6455, section 5.5.1).
pub async fn hang_up(socket: &mut WebSocket, end: Option<(u16, impl Into<Utf8Bytes>)>) {
    if let Some((code, reason)) = end {
        let close = CloseFrame {
            code,
            reason: reason.into(),
        };
        let _ = timeout(HEALTH, socket.send(Message::Close(Some(close)))).await;
    }
    let _ = timeout(HEALTH, async {
        while let Some(Ok(_)) = socket.recv().await {}
    })
    .await;
}
