//! The WebSocket of one subscriber of `/v1/observe`, at a node, through a relay or at the supervisor.
//!
//! A subscriber that says nothing gets every item at once, each in a message of its own. One that
//! sends the text `next` gets one batch for each `next` from then on (see `batch`). The page does
//! so: nothing piles up on the way to it, however slow it is and however busy the cluster.

mod batch;

use super::websocket::TOO_SLOW;
use crate::limits::OBSERVE_WRITE;
use axum::extract::ws::{Message, Utf8Bytes, WebSocket};
use batch::Batch;
pub use batch::Class;
use futures_util::SinkExt;
use raftwerk_channels::clock;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Why a stream ends, as status and reason of its close frame; `None`: the subscriber is gone.
pub type End = Option<(u16, Utf8Bytes)>;

/// An end with a reason.
#[must_use]
pub fn reason(code: u16, why: &'static str) -> End {
    Some((code, Utf8Bytes::from_static(why)))
}

/// See the module.
pub struct Subscriber<'a> {
    socket: &'a mut WebSocket,
    /// What waits for it, if it has asked for batches.
    batch: Option<Batch>,
}

impl<'a> Subscriber<'a> {
    /// A subscriber that has said nothing yet.
    pub fn new(socket: &'a mut WebSocket) -> Subscriber<'a> {
        Subscriber {
            socket,
            batch: None,
        }
    }

    /// Adds an item. A batch needs its class, and when it was made by the clock of this machine: it may
    /// have waited on its way here. Call [`Subscriber::flush`] afterwards, once for any number of items.
    pub async fn feed(
        &mut self,
        label: impl FnOnce() -> (Class, u64),
        text: impl FnOnce() -> Utf8Bytes,
    ) -> Result<(), End> {
        let Some(batch) = &mut self.batch else {
            return write(self.socket.feed(Message::Text(text()))).await;
        };
        batch.add(clock::now().0, label(), text);
        if batch.is_overfull() {
            return Err(reason(
                TOO_SLOW,
                "too slow: the send buffer is full; reconnect",
            ));
        }
        Ok(())
    }

    /// Sends what is due.
    pub async fn flush(&mut self) -> Result<(), End> {
        let now = clock::now().0;
        if let Some(batch) = &mut self.batch {
            if batch.is_abandoned(now) {
                return Err(reason(TOO_SLOW, "too slow: no batch was requested"));
            }
            if let Some(text) = batch.take(now) {
                write(self.socket.feed(Message::Text(text.into()))).await?;
            }
        }
        write(self.socket.flush()).await
    }

    /// Returns when the subscriber has said something, or when a batch is due. It can be cancelled.
    pub async fn listen(&mut self) -> Result<(), End> {
        let due = self.batch.as_ref().and_then(Batch::due);
        let wait = due.unwrap_or(0).saturating_sub(clock::now().0);
        let said = tokio::select! {
            said = self.socket.recv() => said,
            () = sleep(Duration::from_micros(wait)), if due.is_some() => return Ok(()),
        };
        match said {
            Some(Ok(Message::Close(_)) | Err(_)) | None => return Err(None),
            Some(Ok(Message::Text(text))) if text.as_str() == "next" => {
                self.batch.get_or_insert_default().ask(clock::now().0);
            }
            // The library answers pings.
            Some(Ok(_)) => {}
        }
        Ok(())
    }
}

async fn write(write: impl Future<Output = Result<(), axum::Error>>) -> Result<(), End> {
    match timeout(OBSERVE_WRITE, write).await {
        Ok(written) => written.map_err(|_| None),
        Err(_) => Err(reason(TOO_SLOW, "too slow: timed out sending events")),
    }
}
