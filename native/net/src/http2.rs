//! An HTTP/2 server (RFC 9113) for one connection, carrying gRPC calls and ordinary requests.
//!
//! The `h2` crate is unsuitable for three reasons. It lowers write throughput (see
//! `ARCHITECTURE.md`). It cannot enlarge a single stream's window, which a large request needs once
//! it has its memory. And it resets calls from etcd 3.4 and 3.5.0 clients, which send a URL as
//! `:authority`.
//!
//! One task reads frames (`frames`, `hpack`), polls all gRPC calls (`call`) and other
//! requests (`exchange`), and sends their output in one write. A stream's receive window grows only
//! as its request is read, and a response produces its next chunk only once the previous one is
//! queued (`streams`). `unread` limits buffered input, and `flood` limits control frames.

mod admission;
mod call;
mod exchange;
mod flood;
pub(crate) mod frames;
mod hpack;
mod probe;
mod streams;
mod unread;

pub use exchange::Duplex;

use crate::grpc::{CallHeaders, Messages, Responses};
use crate::limits::{
    FIRST_REQUEST_TIMEOUT, HTTP2_BUFFER_BYTES, HTTP2_PING_INTERVAL, REQUEST_HEAD_BYTES,
};
use crate::rejections::Limit;
use crate::route;
use axum::body::Body;
use axum::http::{Request, Response};
use bytes::{Buf, BytesMut};
use frames::{CONNECTION_ID, NO_FLAGS, PING, Reader};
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

/// After reading this many bytes, the connection polls its requests and yields to other tasks.
const READ_BURST_BYTES: usize = 256 << 10;

/// Handles the requests of a connection. A request body must be read inside the future or stream
/// that the handler returns. Reading it from another task would not wake the connection's task,
/// which does all the I/O.
pub trait Service: Sync {
    /// Handles a gRPC call. The returned stream must end at the call's deadline.
    fn call(&self, head: CallHeaders, requests: Messages) -> Responses;

    /// Handles any other request. The future is dropped if the client cancels a request whose
    /// route [is cancellable](raftwerk_wire::routes::Route::is_cancellable).
    fn handle(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>>;

    /// The maximum number of concurrent streams.
    fn max_streams(&self) -> usize {
        crate::limits::GRPC_STREAMS
    }

    /// The maximum size of a gRPC request message.
    fn max_message_bytes(&self) -> usize {
        crate::limits::GRPC_MESSAGE_BYTES
    }

    /// Called when the connection gets its first active request, or finishes its last.
    fn set_busy(&self, busy: bool);
}

/// Serves a connection. `input` holds bytes that were already read. Once `closing` completes, the
/// server sends GOAWAY and finishes only the requests in progress.
///
/// # Errors
/// The connection failed, or the client violated the protocol or a limit.
pub async fn serve(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    mut input: BytesMut,
    service: impl Service,
    closing: impl Future<Output = ()>,
) -> io::Result<()> {
    let service = &service;
    let streams = SharedStreams::new(service.max_streams());
    let mut reader = Reader::default();
    let admission = &admission::Admission::new(crate::budget::share::capacity());
    // `FuturesUnordered` polls a future only when it is woken, not on every socket event. That is
    // why even the single `closing` future is put into one.
    let mut closing = FuturesUnordered::from_iter([closing]);
    let mut grpc_calls = FuturesUnordered::new();
    let mut http_requests = FuturesUnordered::new();
    let mut ping = interval_at(Instant::now() + HTTP2_PING_INTERVAL, HTTP2_PING_INTERVAL);
    let mut probe = probe::Probe::default();
    // Whether requests were in progress when `service.set_busy` was last called.
    let mut reported_busy = false;
    let result = poll_fn(|context| {
        if let Poll::Ready(Some(())) = closing.poll_next_unpin(context) {
            reader.go_away(&mut streams.lock(), frames::NO_ERROR);
        }
        // A dead client is detected only when something is sent to it.
        while ping.poll_tick(context).is_ready() {
            streams.lock().frame(PING, NO_FLAGS, CONNECTION_ID, &[0; 8]);
        }
        // Read frames and start new requests, until the socket is drained or a read limit is
        // reached.
        let mut bytes_read = 0;
        let may_have_more_input = loop {
            let parsed = reader.next_request(&mut input, &mut streams.lock());
            let new_request = match parsed {
                Ok(new_request) => new_request,
                Err(code) => {
                    reader.go_away(&mut streams.lock(), code);
                    let _ = flush(&mut socket, &streams, context);
                    return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
                }
            };
            if let Some((id, cancel)) = new_request {
                let streams = streams.clone();
                if let Some(head) = CallHeaders::from_fields(reader.fields()) {
                    let max_bytes = service.max_message_bytes();
                    let deadline = head.deadline;
                    let requests = call::requests(streams.clone(), id, max_bytes);
                    let responses = service.call(head, requests);
                    let call = call::respond(streams, id, responses, deadline);
                    grpc_calls.push(Abortable::new(call, cancel));
                    continue;
                }
                let mut request = exchange::request(&streams, id, reader.fields());
                let route = request.as_mut().map(route::classify);
                if let Some(ticket) = admission.enter(route, reader.fields()) {
                    let respond = exchange::respond(streams, id, request, service, cancel, ticket);
                    http_requests.push(respond);
                } else {
                    // Too many non-gRPC requests are already running or queued.
                    Limit::Requests.record();
                    streams.lock().reset(id, frames::REFUSED_STREAM);
                }
                continue;
            }
            // Stop after a burst, so that other tasks can run. Also stop if the client is not
            // reading its responses, because each further ping would add to the output buffer.
            let is_output_backed_up = || streams.lock().output.len() > 2 * HTTP2_BUFFER_BYTES;
            if bytes_read >= READ_BURST_BYTES || is_output_backed_up() {
                break true;
            }
            input.reserve(frames::FRAME_BYTES / 4);
            match pin!(socket.read_buf(&mut input)).poll(context)? {
                Poll::Ready(0) => return Poll::Ready(Ok(())),
                Poll::Ready(bytes) => bytes_read += bytes,
                Poll::Pending => break false,
            }
        };
        // Advance the requests. Each loop ends when its set is empty or all requests in it are
        // waiting. Their output is flushed below.
        while let Poll::Ready(Some(_)) = grpc_calls.poll_next_unpin(context) {}
        while !http_requests.is_empty() && http_requests.poll_next_unpin(context).is_ready() {}
        streams.lock().limit_unread();
        if probe.poll(context, bytes_read > 0) {
            streams.lock().frame(PING, NO_FLAGS, CONNECTION_ID, &[0; 8]);
        }
        let has_requests = !grpc_calls.is_empty() || !http_requests.is_empty();
        if reported_busy != has_requests {
            reported_busy = has_requests;
            service.set_busy(has_requests);
        }
        ready!(flush(&mut socket, &streams, context))?;
        // `closing` is empty once its future has completed, so GOAWAY has been sent.
        if closing.is_empty() && !has_requests {
            return Poll::Ready(Ok(()));
        }
        if may_have_more_input {
            context.waker().wake_by_ref();
        }
        Poll::Pending
    })
    .await;
    // The connection has ended. Cancel all requests, and then wait for the handlers that must not
    // be dropped halfway (see `Route::is_cancellable`).
    drop(grpc_calls);
    streams.lock().cancel_all();
    while http_requests.next().await.is_some() {}
    result
}

/// Reads ahead into `input`, and returns whether the first request arrives promptly and is not
/// gRPC.
///
/// This is for connections that cannot serve gRPC. The server sends nothing on them until this
/// check has passed. A gRPC client then never receives the server's first frame, so it treats the
/// connection as failed and tries another endpoint.
pub async fn starts_with_plain_request(
    socket: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
) -> bool {
    let max_streams = 1;
    let streams = SharedStreams::new(max_streams);
    let mut reader = Reader::default();
    // Parsing consumes its input, so it works on a copy. `input` keeps every byte for `serve`.
    let mut copy = input.clone();
    // Returns whether the first request is plain, or `None` if the input is invalid, too long or
    // ends first.
    let is_plain = async {
        loop {
            let opened = reader.next_request(&mut copy, &mut streams.lock());
            if opened.ok()?.is_some() {
                let is_grpc = CallHeaders::from_fields(reader.fields()).is_some();
                return Some(!is_grpc);
            }
            let buffered = input.len();
            if buffered > 2 * REQUEST_HEAD_BYTES || socket.read_buf(input).await.ok()? == 0 {
                return None;
            }
            copy.extend_from_slice(&input[buffered..]);
        }
    };
    let is_plain = timeout(FIRST_REQUEST_TIMEOUT, is_plain).await;
    matches!(is_plain, Ok(Some(true)))
}

/// Writes all queued frames to the socket.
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
        // The buffer has room again for a response that is waiting to send.
        streams.wake_next_in_send_queue();
    }
    Pin::new(socket).poll_flush(context)
}

#[cfg(test)]
mod tests;
