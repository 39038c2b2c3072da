//! Notices that the client of an HTTP/1 request has gone while the request waits.
//!
//! hyper does not read a connection while a request is in progress, so that a client that has only
//! finished sending still gets its answer. A request that may wait for ever reads ahead here
//! instead: the end of the input is all that a closed connection shows.

use axum::body::{Body, Bytes};
use bytes::{Buf, BytesMut};
use futures_util::{StreamExt, stream};
use socket2::SockRef;
use std::future::poll_fn;
use std::io;
use std::net::Shutdown;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::sleep;

/// The end of the input is not noticed behind more than about this many bytes of further requests.
const AHEAD_BYTES: usize = crate::limits::REQUEST_HEAD_BYTES;

/// An empty comment in a stream of server-sent events, which clients ignore.
const COMMENT: Bytes = Bytes::from_static(b":\n\n");

/// Time for a client that has gone to refuse the first comment.
const ROUND_TRIP: Duration = Duration::from_millis(100);

/// The reading half of a socket.
pub struct Input(Arc<Mutex<ReadAhead>>);

struct ReadAhead {
    stream: OwnedReadHalf,
    /// Bytes that were read in search of the end.
    ahead: BytesMut,
}

/// The end of an [`Input`]. Only the task of the connection may wait for it, and only after the
/// body of the request was read: a socket wakes one reader.
#[derive(Clone)]
pub struct Hangup(Weak<Mutex<ReadAhead>>);

fn lock(input: &Mutex<ReadAhead>) -> MutexGuard<'_, ReadAhead> {
    input.lock().unwrap_or_else(PoisonError::into_inner)
}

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
        let ReadAhead { stream, ahead } = &mut *lock(&self.0);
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

    /// Ends the connection from this side. Any task may call it: the one that serves the connection
    /// finds that it can neither read nor write.
    pub(crate) fn end(&self) {
        if let Some(input) = self.0.upgrade() {
            // It fails only if the connection has ended already.
            let _ = SockRef::from(lock(&input).stream.as_ref()).shutdown(Shutdown::Both);
        }
    }

    /// Returns when the client has closed the connection, or its sending side.
    pub async fn wait(self) {
        poll_fn(|context| {
            let Some(input) = self.0.upgrade() else {
                return Poll::Ready(());
            };
            let ReadAhead { stream, ahead } = &mut *lock(&input);
            while ahead.len() < AHEAD_BYTES {
                if let Ok(0) | Err(_) = ready!(pin!(stream.read_buf(ahead)).poll(context)) {
                    return Poll::Ready(());
                }
            }
            Poll::Pending
        })
        .await;
    }

    /// Adds two comments to a stream of events when the input ends. A client that has only finished
    /// sending keeps its stream. One that has gone refuses the first, so writing the second fails.
    pub fn probe(self, events: Body) -> Body {
        let second = stream::once(async { sleep(ROUND_TRIP).await });
        let mut due = stream::once(self.wait()).chain(second).fuse().boxed();
        let (mut events, mut is_between_events) = (events.into_data_stream(), true);
        Body::from_stream(stream::poll_fn(move |context| {
            let piece = events.poll_next_unpin(context);
            if let Poll::Ready(Some(Ok(piece))) = &piece {
                is_between_events = piece.ends_with(b"\n\n");
            } else if piece.is_pending()
                && is_between_events
                && ready!(due.poll_next_unpin(context)).is_some()
            {
                return Poll::Ready(Some(Ok(COMMENT)));
            }
            piece
        }))
    }
}
