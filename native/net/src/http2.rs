//! The server of HTTP/2 (RFC 9113) for one connection, with gRPC calls and other requests.
//!
//! The `h2` crate does not serve here for three reasons. It costs a node too many of its writes
//! (`ARCHITECTURE.md`). It cannot widen the window of one stream, which is how a large request
//! arrives quickly once it has its memory. And it resets the calls of etcd's clients 3.4 and 3.5.0,
//! which send a URL as `:authority`.
//!
//! One task reads the frames (`frames`, `hpack`), runs all calls (`grpc::call`) and other requests
//! (`exchange`), and sends whatever they have answered with one write. A client gets more room on a
//! stream only as that is read, and an answer produces its next part only when the last one is on
//! its way (`streams`). `unread` limits the input that waits, and `flood` the frames that only make
//! work.

mod admission;
mod exchange;
mod flood;
pub(crate) mod frames;
pub(crate) mod hpack;
pub(crate) mod streams;
mod unread;

pub use exchange::Duplex;

use crate::grpc::{self, Head, Messages, Responses};
use crate::limits::{FIRST_REQUEST_TIMEOUT, HTTP2_BUFFER_BYTES, HTTP2_PING, REQUEST_HEAD_BYTES};
use axum::body::Body;
use axum::http::{Request, Response};
use bytes::{Buf, BytesMut};
use frames::Reader;
use futures_util::StreamExt;
use futures_util::future::{Abortable, BoxFuture};
use futures_util::stream::FuturesUnordered;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use streams::SharedStreams;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::{Instant, interval_at, timeout};

/// After this much input, the requests of a connection and then other connections have their turn.
const TURN_BYTES: usize = 256 << 10;

/// What answers the requests of a connection. Only what it returns may read a request: another task
/// would not wake the connection.
pub trait Service: Sync {
    /// The responses to a gRPC call. They have to end at its deadline.
    fn call(&self, head: Head, requests: Messages) -> Responses;

    /// The response to any other request. It is dropped if the client cancels a request that
    /// [`is_cancellable`].
    fn answer(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>>;

    /// The most streams that are open.
    fn most_streams(&self) -> usize {
        crate::limits::GRPC_STREAMS
    }

    /// The length of the longest message of a call.
    fn most_message_bytes(&self) -> usize {
        crate::limits::GRPC_MESSAGE_BYTES
    }

    /// The first request has begun, or the last one has ended.
    fn set_busy(&self, busy: bool);
}

/// Whether the handler of a request may be stopped when its client has gone. Those of etcd's gateway
/// may wait for ever. Those below `/v1/` end by themselves, and must not stop between two steps of a
/// change, or free a permit while the work that it bounds goes on.
pub fn is_cancellable<T>(request: &Request<T>) -> bool {
    !request.uri().path().starts_with("/v1/")
}

/// Serves a connection, of which `input` was read already. After `closing`, only the requests in
/// progress are finished.
///
/// # Errors
/// The connection broke, or the client broke the protocol or a limit.
pub async fn serve(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    mut input: BytesMut,
    service: impl Service,
    closing: impl Future<Output = ()>,
) -> io::Result<()> {
    let service = &service;
    let streams = SharedStreams::new(service.most_streams());
    let mut reader = Reader::default();
    let admission = &admission::Admission::new();
    // Polled only when they are woken, unlike the socket.
    let mut closing = FuturesUnordered::from_iter([closing]);
    let (mut calls, mut exchanges) = (FuturesUnordered::new(), FuturesUnordered::new());
    let mut ping = interval_at(Instant::now() + HTTP2_PING, HTTP2_PING);
    let mut busy = false;
    let ended = poll_fn(|context| {
        if let Poll::Ready(Some(())) = closing.poll_next_unpin(context) {
            reader.go_away(&mut streams.lock(), 0);
        }
        // A client that has vanished shows only when something is sent to it.
        while ping.poll_tick(context).is_ready() {
            streams.lock().frame(frames::PING, 0, 0, &[0; 8]);
        }
        let mut received = 0;
        let has_more = loop {
            let opened = reader.next_request(&mut input, &mut streams.lock());
            match opened {
                Ok(Some((id, cancel))) => {
                    let streams = streams.clone();
                    if let Some(head) = Head::of_call(reader.fields()) {
                        let (most, deadline) = (service.most_message_bytes(), head.deadline);
                        let requests = grpc::call::requests(streams.clone(), id, most);
                        let responses = service.call(head, requests);
                        let call = grpc::call::respond(streams, id, responses, deadline);
                        calls.push(Abortable::new(call, cancel));
                    } else if let Some(ticket) = admission.enter(reader.fields()) {
                        let request = exchange::request(&streams, id, reader.fields());
                        exchanges.push(exchange::respond(
                            streams, id, request, service, cancel, ticket,
                        ));
                    } else {
                        streams.lock().reset(id, frames::REFUSED_STREAM);
                    }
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
            if received >= TURN_BYTES || streams.lock().output.len() > 2 * HTTP2_BUFFER_BYTES {
                break true;
            }
            input.reserve(frames::FRAME_BYTES / 4);
            match pin!(socket.read_buf(&mut input)).poll(context)? {
                Poll::Ready(0) => return Poll::Ready(Ok(())),
                Poll::Ready(bytes) => received += bytes,
                Poll::Pending => break false,
            }
        };
        while let Poll::Ready(Some(_)) = calls.poll_next_unpin(context) {}
        while !exchanges.is_empty() && exchanges.poll_next_unpin(context).is_ready() {}
        streams.lock().limit_unread();
        let is_idle = calls.is_empty() && exchanges.is_empty();
        if busy == is_idle {
            busy = !busy;
            service.set_busy(busy);
        }
        ready!(flush(&mut socket, &streams, context))?;
        if closing.is_empty() && is_idle {
            return Poll::Ready(Ok(()));
        }
        if has_more {
            context.waker().wake_by_ref();
        }
        Poll::Pending
    })
    .await;
    // Only the handlers that must not be stopped go on.
    drop(calls);
    streams.lock().cancel_all();
    while exchanges.next().await.is_some() {}
    ended
}

/// Reads ahead into `input`, and returns whether a request comes soon that is not a gRPC call.
///
/// This is for a connection on which calls could only fail. A gRPC client waits for the first frame
/// of the server; without it, the client turns to other endpoints.
pub async fn begins_without_call(
    socket: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
) -> bool {
    let (streams, mut reader) = (SharedStreams::new(1), Reader::default());
    let mut copy = input.clone();
    let first = async {
        loop {
            let opened = reader.next_request(&mut copy, &mut streams.lock());
            if opened.ok()?.is_some() {
                return Some(Head::of_call(reader.fields()));
            }
            let known = input.len();
            if known > 2 * REQUEST_HEAD_BYTES || socket.read_buf(input).await.ok()? == 0 {
                return None;
            }
            copy.extend_from_slice(&input[known..]);
        }
    };
    matches!(timeout(FIRST_REQUEST_TIMEOUT, first).await, Ok(Some(None)))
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
        streams.wake_next_writer();
    }
    Pin::new(socket).poll_flush(context)
}

#[cfg(test)]
mod tests;
