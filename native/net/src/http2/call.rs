//! Runs one gRPC call on an HTTP/2 stream. Each message has a five-byte prefix (a compression flag
//! and a length), and trailers carry the status.

use super::frames::{CANCEL, END_HEADERS, END_STREAM, HEADERS, INTERNAL_ERROR};
use super::hpack;
use super::streams::SharedStreams;
use crate::background;
use crate::budget::INBOUND;
use crate::budget::delivery::Delivery;
use crate::grpc::errors::BUSY;
use crate::grpc::{
    Code, Messages, Outgoing, PREFIX_BYTES, Responses, Status, deadline, message_prefix,
};
use crate::limits::{BUDGET_SMALL, HTTP2_BUFFER_BYTES};
use crate::rejections::Limit;
use crate::request_body::Upload;
use bytes::{Buf, Bytes};
use futures_util::{StreamExt, stream};
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use tokio::task::yield_now;
use tokio::time::Instant;

/// HPACK-encoded response headers: a dynamic table size of 0, `:status: 200` and the content type.
const RESPONSE_HEADERS: &[u8] = b"\x20\x88\x0f\x10\x10application/grpc";

/// The trailers of a call that succeeded.
const OK_TRAILERS: &[u8] = b"\0\x0bgrpc-status\x010";

/// The maximum length of an error message, so that it fits in one frame after escaping.
const MAX_ERROR_BYTES: usize = 2_048;

const TRUNCATED: Status =
    Code::Internal.with_static("the request ended in the middle of a message");

const READ_TIMEOUT: Status =
    Code::Unavailable.with_static("timed out reading the request. Nothing was done");

/// The stream of request messages, each limited to `max_bytes`.
pub fn requests(streams: SharedStreams, id: u32, max_bytes: usize) -> Messages {
    let next = move |streams| async move {
        let message = receive(&streams, id, max_bytes).await?;
        Ok(message.map(|message| (message, streams)))
    };
    stream::try_unfold(streams, next).boxed()
}

/// Receives one message. Returns `None` if the client has finished sending.
async fn receive(
    streams: &SharedStreams,
    id: u32,
    max_bytes: usize,
) -> Result<Option<Bytes>, Status> {
    // `take_input` returns `None` if the server has dropped the stream's input for lack of memory.
    let prefix = streams.take_input(id, PREFIX_BYTES..=PREFIX_BYTES).await;
    // The prefix is a compression flag, followed by the length in four bytes.
    let length = match prefix.ok_or(BUSY)?[..] {
        [] => return Ok(None),
        [0, a, b, c, d] => u32::from_be_bytes([a, b, c, d]) as usize,
        [_, _, _, _, _] => {
            return Err(Code::Unimplemented
                .with_static("compression is not supported; send messages uncompressed"));
        }
        _ => return Err(TRUNCATED),
    };
    if length > max_bytes {
        Limit::RequestSize.record();
        return Err(Code::ResourceExhausted.with_message(format!(
            "grpc: received message larger than max ({length} vs. {max_bytes})"
        )));
    }
    let message = match length {
        ..=BUDGET_SMALL => {
            let message = streams.take_input(id, length..=length).await;
            message.ok_or(BUSY)?.freeze()
        }
        _ => Box::pin(receive_large(streams, id, length)).await?,
    };
    if message.len() < length {
        return Err(TRUNCATED);
    }
    Ok(Some(message))
}

/// Receives a message that is large enough to need memory from the budget for requests. A slow
/// client is tolerated unless other requests are waiting for that memory.
async fn receive_large(streams: &SharedStreams, id: u32, length: usize) -> Result<Bytes, Status> {
    let reservation = INBOUND.wait_with_timeout(length).await;
    let reservation = reservation.ok_or_else(|| Limit::RequestMemory.reject(BUSY))?;
    streams.lock().grow_window(id, length);
    let mut message = Vec::with_capacity(length);
    let upload = Upload::start();
    while message.len() < length {
        let input = streams.take_input(id, 1..=length - message.len());
        let input = upload.receive(input, || reservation.is_contended()).await;
        match input.ok_or(READ_TIMEOUT)? {
            // The server has dropped the stream's input for lack of memory.
            None => return Err(BUSY),
            Some(chunk) if chunk.is_empty() => return Err(TRUNCATED),
            Some(chunk) => message.extend_from_slice(&chunk),
        }
    }
    Ok(reservation.attach_to(message))
}

/// Sends the response messages, followed by trailers with the call's status.
pub async fn respond(
    streams: SharedStreams,
    id: u32,
    mut responses: Responses,
    deadline: Option<Instant>,
) {
    // The headers go out with the first message, after which this is `None`.
    let mut headers = Some(RESPONSE_HEADERS);
    let error = loop {
        let message = match responses.next().await {
            Some(Ok(message)) => message,
            // The responses have ended, with or without an error.
            end => break end.and_then(Result::err),
        };
        if let Some(headers) = headers.take() {
            streams.lock().headers(id, headers);
        }
        // Trailers cannot follow a partial message, so a failed send resets the stream.
        match deadline::before(deadline, pin!(send(&streams, id, message))).await {
            Some(true) => {}
            // The client read the message too slowly.
            Some(false) => {
                Limit::SlowReader.record();
                return streams.lock().reset(id, INTERNAL_ERROR);
            }
            // The call's deadline has passed.
            None => return streams.lock().reset(id, CANCEL),
        }
    };
    // The common case: the headers were sent with a message, and the call has succeeded. Those
    // trailers are a constant.
    if headers.is_none() && error.is_none() {
        return streams
            .lock()
            .finish(HEADERS, END_HEADERS | END_STREAM, id, OK_TRAILERS);
    }
    // If no message was sent, the headers and trailers share one frame.
    let mut trailers = headers.unwrap_or_default().to_vec();
    match error {
        None => trailers.extend_from_slice(OK_TRAILERS),
        Some(Status { code, message }) => {
            hpack::encode(&mut trailers, "grpc-status", (code as u8).to_string());
            hpack::encode(&mut trailers, "grpc-message", escaped(&message));
        }
    }
    streams
        .lock()
        .finish(HEADERS, END_HEADERS | END_STREAM, id, &trailers);
}

/// Sends a message. Returns false if the client reads it too slowly.
async fn send(streams: &SharedStreams, id: u32, message: Outgoing) -> bool {
    let message_bytes = message.length();
    let prefix = message_prefix(message_bytes);
    let mut prefix = &prefix[..];
    let is_small = message_bytes <= BUDGET_SMALL;
    let holds_memory = message.reservation.is_counted();
    // A `Delivery` cancels the response if the client reads it too slowly. A small message that
    // holds no reserved memory needs none, and may wait indefinitely.
    let mut delivery = (holds_memory || !is_small).then(|| {
        Delivery::new(message.reservation.clone(), Instant::now()).holding_copy(message.holds_copy)
    });
    let mut bytes_since_yield = 0;
    for chunk in message {
        // A large message moves this connection to the low-priority threads. That happens only
        // between polls, so yield regularly, which also lets other tasks run.
        background::report_message_size(message_bytes);
        if bytes_since_yield >= HTTP2_BUFFER_BYTES {
            bytes_since_yield = 0;
            yield_now().await;
        }
        bytes_since_yield += chunk.len();
        // Only the first chunk gets the prefix, because `take` leaves it empty.
        let mut data = std::mem::take(&mut prefix).chain(chunk);
        let Some(delivery) = &mut delivery else {
            poll_fn(|context| streams.lock().send(id, &mut data, context.waker())).await;
            continue;
        };
        if !Box::pin(send_large(streams, id, data, delivery)).await {
            return false;
        }
    }
    true
}

/// Sends one chunk of a large message. Returns false if the slow-reader timeout expires.
async fn send_large(
    streams: &SharedStreams,
    id: u32,
    mut data: impl Buf,
    delivery: &mut Delivery,
) -> bool {
    delivery.advance(data.remaining());
    while !delivery.is_overdue() {
        // The delivery's reservation is all the memory that this message holds.
        let is_charged_elsewhere = false;
        let remaining_before = data.remaining();
        // Completes as soon as any bytes are sent, so that the loop restarts the stall timer. Its
        // result says whether the whole chunk is sent.
        let progress =
            poll_fn(
                |context| match streams.lock().send(id, &mut data, context.waker()) {
                    Poll::Pending if data.remaining() == remaining_before => Poll::Pending,
                    sent => Poll::Ready(sent.is_ready()),
                },
            );
        tokio::select! {
            biased;
            is_done = progress => if is_done {
                return true;
            },
            () = delivery.stalled(is_charged_elsewhere) => break,
        }
    }
    false
}

/// Percent-encodes a message for the `grpc-message` trailer.
fn escaped(text: &str) -> String {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    let bytes = &text.as_bytes()[..text.len().min(MAX_ERROR_BYTES)];
    percent_encode(bytes, ESCAPED).to_string()
}
