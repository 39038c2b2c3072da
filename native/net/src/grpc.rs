//! A gRPC server for one connection: the part of HTTP/2 (RFC 9113) that gRPC needs.
//!
//! The `h2` crate does not serve here for two reasons. It resets the calls of etcd's clients 3.4 and
//! 3.5.0, which send a URL as `:authority`. And a call costs more in it than a write costs in Raft.
//!
//! One task reads the frames (`frames`, `hpack`), runs all calls (`call`), and sends whatever they
//! have answered with one write. A client gets more room to send only as its calls read, and a call
//! produces its next message only when the last one is on its way.

mod call;
pub mod deadline;
pub mod errors;
mod frames;
mod hpack;
mod not_grpc;
mod status;
mod streams;

pub use not_grpc::serve_without_calls;
pub use status::{Code, Status};

use crate::limits::{GRPC_BUFFER_BYTES, GRPC_PING};
use bytes::{Buf, Bytes, BytesMut};
use frames::Reader;
use futures_util::StreamExt;
use futures_util::future::{Abortable, Either};
use futures_util::stream::{BoxStream, FuturesUnordered};
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use streams::SharedStreams;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::{Instant, interval_at};

/// The encoded messages of a call in one direction. An error ends them.
pub type Messages = BoxStream<'static, Result<Bytes, Status>>;

/// The headers of a call that matter here.
#[derive(Clone, Debug, Default)]
pub struct Head {
    /// The HTTP method.
    pub method: Bytes,
    /// The content type is that of gRPC.
    pub is_grpc: bool,
    /// When the client stops waiting, by `grpc-timeout`.
    pub deadline: Option<Instant>,
    /// `/package.Service/Method`.
    pub path: Bytes,
    /// `token` or `authorization`; empty if there is none.
    pub token: Bytes,
    /// `hasleader`: the client prefers an error to waiting for a leader.
    pub needs_leader: bool,
    /// `raftwerk-range`; empty if there is none.
    pub range: Bytes,
    /// `raftwerk-forwarded`: a node without a replica of that range passes the call on.
    pub forwarded: bool,
}

impl Head {
    /// Whether this request is a gRPC call.
    fn is_call(&self) -> bool {
        self.is_grpc && self.method == "POST"
    }
}

/// What answers the calls of a connection.
pub trait Service {
    /// The responses to these requests. Only the returned stream may read the requests: another task
    /// would not wake the connection. It has to end at the deadline of the call.
    fn call(&self, head: Head, requests: Messages) -> Messages;

    /// The most calls in progress.
    fn most_calls(&self) -> usize {
        crate::limits::GRPC_STREAMS
    }

    /// The length of the longest request.
    fn most_message_bytes(&self) -> usize {
        crate::limits::GRPC_MESSAGE_BYTES
    }

    /// The first call has begun, or the last one has ended.
    fn set_busy(&self, busy: bool);
}

/// Serves a connection, of which `input` was read already. After `closing`, only the calls in
/// progress are finished.
///
/// # Errors
/// The connection broke, or the client broke the protocol.
pub async fn serve(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    mut input: BytesMut,
    service: impl Service,
    closing: impl Future<Output = ()>,
) -> io::Result<()> {
    let (streams, mut reader) = (SharedStreams::new(service.most_calls()), Reader::default());
    // Polled only when they are woken, unlike the socket.
    let mut closing = FuturesUnordered::from_iter([closing]);
    let mut calls = FuturesUnordered::new();
    let mut ping = interval_at(Instant::now() + GRPC_PING, GRPC_PING);
    let mut busy = false;
    poll_fn(move |context| {
        if let Poll::Ready(Some(())) = closing.poll_next_unpin(context) {
            reader.go_away(&mut streams.lock(), 0);
        }
        // A client that has vanished shows only when something is sent to it.
        while ping.poll_tick(context).is_ready() {
            streams.lock().frame(frames::PING, 0, 0, &[0; 8]);
        }
        loop {
            let opened = reader.next_call(&mut input, &mut streams.lock());
            match opened {
                Ok(Some((id, head, cancel))) => {
                    let (streams, deadline) = (streams.clone(), head.deadline);
                    let call = if head.is_call() {
                        let requests =
                            call::requests(streams.clone(), id, service.most_message_bytes());
                        let responses = service.call(head, requests);
                        Either::Left(call::respond(streams, id, responses, deadline))
                    } else {
                        Either::Right(Box::pin(not_grpc::refuse(streams, id, head)))
                    };
                    calls.push(Abortable::new(call, cancel));
                    continue;
                }
                Ok(None) => {}
                Err(code) => {
                    reader.go_away(&mut streams.lock(), code);
                    let _ = flush(&mut socket, &streams, context);
                    return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
                }
            }
            // Frames such as pings are answered, so a client that does not read must not be heard.
            if streams.lock().output.len() > 2 * GRPC_BUFFER_BYTES {
                ready!(flush(&mut socket, &streams, context))?;
            }
            input.reserve(frames::FRAME_BYTES / 4);
            match pin!(socket.read_buf(&mut input)).poll(context)? {
                Poll::Ready(0) => return Poll::Ready(Ok(())),
                Poll::Ready(_) => {}
                Poll::Pending => break,
            }
        }
        while let Poll::Ready(Some(_)) = calls.poll_next_unpin(context) {}
        if busy == calls.is_empty() {
            busy = !busy;
            service.set_busy(busy);
        }
        ready!(flush(&mut socket, &streams, context))?;
        if closing.is_empty() && calls.is_empty() {
            return Poll::Ready(Ok(()));
        }
        Poll::Pending
    })
    .await
}

/// Sends all frames that wait.
fn flush(
    socket: &mut (impl AsyncWrite + Unpin),
    streams: &SharedStreams,
    context: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    let mut streams = streams.lock();
    while !streams.output.is_empty() {
        match ready!(Pin::new(&mut *socket).poll_write(context, &streams.output))? {
            0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
            sent => streams.output.advance(sent),
        }
        streams.wake_writers();
    }
    Pin::new(socket).poll_flush(context)
}

#[cfg(test)]
mod tests;
