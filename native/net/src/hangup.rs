//! Detects that an HTTP/1 client has disconnected while its request is waiting.
//!
//! hyper does not read while a request is in progress, so that a half-closed client still gets its
//! response. A request that may wait forever therefore reads ahead here, because EOF is the only
//! sign of a closed connection.

use axum::body::{Body, Bytes};
use bytes::{Buf, BytesMut};
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use socket2::SockRef;
use std::future::poll_fn;
use std::io;
use std::net::Shutdown;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::sleep;

/// The read-ahead limit. EOF is not detected behind more pipelined data than this.
const AHEAD_BYTES: usize = crate::limits::REQUEST_HEAD_BYTES;

/// An empty comment in a stream of server-sent events, which clients ignore.
const COMMENT: Bytes = Bytes::from_static(b":\n\n");

/// The time for a disconnected client's TCP reset to arrive after the first comment.
const ROUND_TRIP: Duration = Duration::from_millis(100);

/// The reading half of a socket.
pub struct Input(Arc<Mutex<ReadAhead>>);

struct ReadAhead {
    stream: OwnedReadHalf,
    /// Bytes that were read while looking for EOF.
    ahead: BytesMut,
}

/// Detects EOF on an [`Input`]. Only the connection's task may wait on it, and only after the
/// request body is read, because a socket wakes just one reader.
#[derive(Clone)]
pub struct Hangup(Weak<Mutex<ReadAhead>>);

impl Input {
    pub fn new(stream: OwnedReadHalf) -> Input {
        let ahead = BytesMut::new();
        Input(Arc::new(Mutex::new(ReadAhead { stream, ahead })))
    }

    pub fn hangup(&self) -> Hangup {
        Hangup(Arc::downgrade(&self.0))
    }

    /// As [`AsyncRead::poll_read`].
    pub fn poll_read(
        &self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let ReadAhead { stream, ahead } = &mut *self.0.lock();
        if ahead.is_empty() {
            return Pin::new(stream).poll_read(context, buffer);
        }
        let length = ahead.len().min(buffer.remaining());
        buffer.put_slice(&ahead[..length]);
        ahead.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl Hangup {
    /// Whether the connection still has its socket.
    pub(crate) fn is_open(&self) -> bool {
        self.0.strong_count() > 0
    }

    /// Shuts down the socket from any task. The connection's own task then fails to read or write.
    pub(crate) fn close(&self) {
        if let Some(input) = self.0.upgrade() {
            // It fails only if the connection has ended already.
            let _ = SockRef::from(input.lock().stream.as_ref()).shutdown(Shutdown::Both);
        }
    }

    /// Returns when the client has closed the connection, or its sending side.
    pub async fn wait(self) {
        poll_fn(|context| {
            let Some(input) = self.0.upgrade() else {
                return Poll::Ready(());
            };
            let ReadAhead { stream, ahead } = &mut *input.lock();
            while ahead.len() < AHEAD_BYTES {
                if let Ok(0) | Err(_) = ready!(pin!(stream.read_buf(ahead)).poll(context)) {
                    return Poll::Ready(());
                }
            }
            Poll::Pending
        })
        .await;
    }

    /// Wraps a stream of server-sent events, so that its connection ends soon after the client has
    /// gone.
    ///
    /// EOF alone does not show that: the client may have closed only its sending side. So two empty
    /// comments are injected after EOF. A client that has gone responds to the first with a TCP
    /// reset, which makes writing the second fail.
    pub fn end_after_disconnect(self, events: Body) -> Body {
        // A comment is due at EOF, and again one round trip later.
        let at_eof = stream::once(self.wait());
        let after_round_trip = stream::once(async { sleep(ROUND_TRIP).await });
        let mut comment_triggers = at_eof.chain(after_round_trip).fuse().boxed();
        let mut events = events.into_data_stream();
        // A comment must not split an event. Each event ends with an empty line.
        let mut is_between_events = true;
        Body::from_stream(stream::poll_fn(move |context| {
            let chunk = events.poll_next_unpin(context);
            if let Poll::Ready(Some(Ok(chunk))) = &chunk {
                is_between_events = chunk.ends_with(b"\n\n");
            } else if chunk.is_pending()
                && is_between_events
                && ready!(comment_triggers.poll_next_unpin(context)).is_some()
            {
                return Poll::Ready(Some(Ok(COMMENT)));
            }
            chunk
        }))
    }
}
