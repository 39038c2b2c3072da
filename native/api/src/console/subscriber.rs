//! The WebSocket of one `/v1/observe` subscriber, on a node, a relay or the supervisor.
//!
//! By default, every item is sent immediately as its own message. After the subscriber sends the
//! text `next`, it gets one batch per `next` (see `batch`). The web UI does this, so nothing queues
//! up in transit however slow the browser or busy the cluster is.
//!
//! The supervisor sends [`THIN`] to a node while it has no viewers, and [`FULL`] while it has some.

mod batch;

use crate::http::websocket::TOO_SLOW;
use crate::limits::OBSERVE_WRITE_TIMEOUT;
use axum::extract::ws::{Message, Utf8Bytes, WebSocket};
pub use batch::Class;
use batch::SubscriberBatch;
use futures_util::SinkExt;
use raftwerk_channels::clock;
use raftwerk_net::pace::{Shortage, unless_stalled};
use raftwerk_net::rejections::Limit;
use std::time::Duration;
use tokio::time::sleep;

/// Requests the thin stream (see [`raftwerk_channels::observe`]).
pub const THIN: &str = "thin";
/// Requests the full stream, which is the default.
pub const FULL: &str = "full";

/// Records that a subscriber was rejected, so that stalled ones make way for its next attempt.
pub fn report_too_many(shortage: &Shortage) {
    Limit::Console.record();
    shortage.report();
}

/// The close code and reason that end a stream, or `None` if the subscriber has disconnected.
pub type CloseReason = Option<(u16, Utf8Bytes)>;

/// Creates a close reason.
#[must_use]
pub fn close_reason(code: u16, text: &'static str) -> CloseReason {
    Some((code, Utf8Bytes::from_static(text)))
}

/// Sends items to one subscriber, individually or in batches.
pub struct Subscriber<'a> {
    socket: &'a mut WebSocket,
    /// Reported when the server rejects another subscriber.
    shortage: &'a Shortage,
    /// The pending batch, if the subscriber has requested batching.
    batch: Option<SubscriberBatch>,
    has_requested_thin: bool,
}

impl<'a> Subscriber<'a> {
    /// Creates a subscriber in unbatched mode.
    pub fn new(socket: &'a mut WebSocket, shortage: &'a Shortage) -> Subscriber<'a> {
        Subscriber {
            socket,
            shortage,
            batch: None,
            has_requested_thin: false,
        }
    }

    /// Whether to send the thin stream. Its states build on each other, and a batch would skip some.
    pub(crate) fn is_thin(&self) -> bool {
        self.has_requested_thin && self.batch.is_none()
    }

    /// Queues an item. Call [`Subscriber::flush`] after one or more items.
    ///
    /// `class_and_time` is called only when batching. It returns the item's sampling class, and the
    /// time at which the item was created, on this host's clock. For a relayed item, that can be
    /// well before this call.
    pub async fn feed(
        &mut self,
        class_and_time: impl FnOnce() -> (Class, u64),
        text: impl FnOnce() -> Utf8Bytes,
    ) -> Result<(), CloseReason> {
        let Some(batch) = &mut self.batch else {
            return write(self.shortage, self.socket.feed(Message::Text(text()))).await;
        };
        batch.add(clock::now().0, class_and_time(), text);
        if batch.is_overfull() {
            Limit::SlowReader.record();
            return Err(close_reason(
                TOO_SLOW,
                "too slow: the send buffer is full; reconnect",
            ));
        }
        Ok(())
    }

    /// Flushes the socket, first sending the batch if it is due.
    pub async fn flush(&mut self) -> Result<(), CloseReason> {
        let now = clock::now().0;
        if let Some(batch) = &mut self.batch {
            if batch.is_abandoned(now) {
                return Err(close_reason(TOO_SLOW, "too slow: no batch was requested"));
            }
            if let Some(text) = batch.take(now) {
                write(self.shortage, self.socket.feed(Message::Text(text.into()))).await?;
            }
        }
        write(self.shortage, self.socket.flush()).await
    }

    /// Waits until the subscriber sends a message or a batch is due. This is cancel safe.
    pub async fn listen(&mut self) -> Result<(), CloseReason> {
        let due = self.batch.as_ref().and_then(SubscriberBatch::due);
        let wait = due.unwrap_or(0).saturating_sub(clock::now().0);
        let message = tokio::select! {
            message = self.socket.recv() => message,
            () = sleep(Duration::from_micros(wait)), if due.is_some() => return Ok(()),
        };
        match message {
            // The subscriber has disconnected, so there is no close reason to send.
            Some(Ok(Message::Close(_)) | Err(_)) | None => return Err(None),
            // `next` requests a batch. The first such request also turns batching on.
            Some(Ok(Message::Text(text))) if text.as_str() == "next" => {
                self.batch.get_or_insert_default().request(clock::now().0);
            }
            Some(Ok(Message::Text(text))) if [THIN, FULL].contains(&text.as_str()) => {
                self.has_requested_thin = text.as_str() == THIN;
            }
            // The library answers pings.
            Some(Ok(_)) => {}
        }
        Ok(())
    }
}

async fn write(
    shortage: &Shortage,
    write: impl Future<Output = Result<(), axum::Error>>,
) -> Result<(), CloseReason> {
    let must_yield = |pause| pause >= OBSERVE_WRITE_TIMEOUT && shortage.is_active();
    let Some(written) = unless_stalled(write, must_yield).await else {
        Limit::SlowReader.record();
        return Err(close_reason(TOO_SLOW, "too slow: timed out sending events"));
    };
    written.map_err(|_| None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use tokio::time::timeout;

    #[tokio::test]
    async fn stalled_subscriber_yields_only_to_a_rejected_one() {
        let shortage = Shortage::new();
        let mut stalled = std::pin::pin!(write(&shortage, std::future::pending()));
        let long_pause = OBSERVE_WRITE_TIMEOUT * 3 / 2;
        assert!(timeout(long_pause, &mut stalled).await.is_err());
        report_too_many(&shortage);
        let result = timeout(Duration::from_secs(60), stalled).await.unwrap();
        assert_matches!(result, Err(Some((code, _))) if code == TOO_SLOW);
    }
}
