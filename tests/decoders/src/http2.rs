//! A fuzz target that feeds a client's bytes through the complete HTTP/2 server.

use crate::meter::measure_peak;
use axum::body::{Body, to_bytes};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryStreamExt};
use http::Request;
use raftwerk_net::grpc::{CallHeaders, Messages, Responses};
use raftwerk_net::http2::{Service, serve};
use std::future::pending;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, ReadBuf, join};

/// The connection preface. It is not part of the input, so that no mutations are wasted on it.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The maximum message size. The server allocates this as soon as a message declares it.
const MESSAGE_BYTES: usize = 20_000;

/// A service that echoes each request.
struct Echo;

impl Service for Echo {
    fn call(&self, _: CallHeaders, requests: Messages) -> Responses {
        Box::pin(requests.map_ok(Into::into))
    }

    fn handle(&self, request: Request<Body>) -> BoxFuture<'_, Response> {
        let (head, body) = request.into_parts();
        let body = to_bytes(body, MESSAGE_BYTES).map(Result::unwrap_or_default);
        async { (head.headers, body.await).into_response() }.boxed()
    }

    fn max_streams(&self) -> usize {
        4
    }

    fn max_message_bytes(&self) -> usize {
        MESSAGE_BYTES
    }

    fn set_busy(&self, _: bool) {}
}

/// A reader that yields after each chunk, so that request handlers run between and within frames.
struct ChunkedReader<'a> {
    remaining: std::slice::Chunks<'a, u8>,
    /// Whether the last poll returned `Pending`. Every second poll does.
    has_yielded: bool,
}

impl AsyncRead for ChunkedReader<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.has_yielded = !self.has_yielded;
        if self.has_yielded {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        buffer.put_slice(self.remaining.next().unwrap_or_default());
        Poll::Ready(Ok(()))
    }
}

/// Serves one connection until it closes. For any input, the server must send only complete frames,
/// and none on a stream that it has closed. Returns whether the input followed the protocol.
///
/// # Panics
///
/// The server violates one of these rules or its memory limit.
#[must_use]
pub fn connection(bytes: &[u8]) -> bool {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().build().expect("a runtime");
    // The chunk size (16 to 214 bytes) depends on the input's length, so that mutations also vary
    // where reads end.
    let remaining = bytes.chunks(16 + bytes.len() % 199);
    let input = ChunkedReader {
        remaining,
        has_yielded: false,
    };
    let mut output = Vec::new();
    let socket = join(input, &mut output);
    let already_read = PREFACE.into();
    let never_shut_down = pending();
    let (result, peak_bytes) =
        measure_peak(|| runtime.block_on(serve(socket, already_read, Echo, never_shut_down)));
    // The limit per input byte is high, because one byte of HPACK can reference a 4 KiB header,
    // which the echo service repeats.
    assert!(
        peak_bytes <= (1 << 20) + 16_384 * bytes.len(),
        "the peak memory was {peak_bytes} bytes"
    );
    check_frames(&output);
    result.is_ok()
}

/// Checks that the server's output consists of complete frames, and that it sends no headers or
/// data on a stream that it has ended.
fn check_frames(mut output: &[u8]) {
    // Frame types, a flag and a limit from RFC 9113.
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const END_STREAM: u8 = 1;
    const MAX_FRAME_BYTES: usize = 16_384;

    let mut ended = Vec::new();
    // A frame header has a 3-byte length, the type, the flags and a 4-byte stream ID.
    while let Some(([a, b, c, kind, flags, id @ ..], rest)) = output.split_first_chunk::<9>() {
        let length = u32::from_be_bytes([0, *a, *b, *c]) as usize;
        assert!(
            length <= MAX_FRAME_BYTES.min(rest.len()),
            "a frame of {length} bytes"
        );
        let is_content = matches!(*kind, DATA | HEADERS);
        let is_reset = *kind == RST_STREAM;
        assert!(
            !is_content || !ended.contains(&id),
            "stream {id:?} has ended"
        );
        if is_reset || (is_content && flags & END_STREAM != 0) {
            ended.push(id);
        }
        output = &rest[length..];
    }
    assert!(output.is_empty(), "the output ends with a partial frame");
}
