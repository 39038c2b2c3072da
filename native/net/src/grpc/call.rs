//! One call on its stream: each message follows a flag and its length, and trailers carry the status.

use super::errors::BUSY;
use super::{Code, Messages, Outgoing, Responses, Status, deadline};
use crate::background;
use crate::budget::INBOUND;
use crate::budget::delivery::Delivery;
use crate::http2::frames::{CANCEL, END_HEADERS, END_STREAM, HEADERS, INTERNAL_ERROR};
use crate::http2::hpack;
use crate::http2::streams::SharedStreams;
use crate::limits::{BODY_TIMEOUT, BUDGET_SMALL, HTTP2_BUFFER_BYTES, SLOW_BYTES, SLOW_TIME};
use bytes::{Buf, Bytes};
use futures_util::{StreamExt, stream};
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

/// No dynamic table, `:status: 200`, and the content type.
const RESPONSE: &[u8] = b"\x20\x88\x0f\x10\x10application/grpc";

/// The trailers of a call that succeeded.
const SUCCESS: &[u8] = b"\0\x0bgrpc-status\x010";

/// Longest text of an error; escaped, it still fits into a frame.
const TEXT_BYTES: usize = 2_048;

const CUT_OFF: Status = Code::Internal.says("the request ended in the middle of a message");

const LATE: Status = Code::Unavailable.says("timed out reading the request. Nothing was done");

/// The messages that the client sends, each of at most `most` bytes.
pub fn requests(streams: SharedStreams, id: u32, most: usize) -> Messages {
    let next = move |streams| async move {
        let message = receive(&streams, id, most).await?;
        Ok(message.map(|message| (message, streams)))
    };
    stream::try_unfold(streams, next).boxed()
}

async fn receive(streams: &SharedStreams, id: u32, most: usize) -> Result<Option<Bytes>, Status> {
    let length = match streams.take(id, 5, 5).await.ok_or(BUSY)?[..] {
        [] => return Ok(None),
        [0, a, b, c, d] => u32::from_be_bytes([a, b, c, d]) as usize,
        [_, _, _, _, _] => {
            return Err(Code::Unimplemented.says(
                "compression is not supported; send messages \
                                                                uncompressed",
            ));
        }
        _ => return Err(CUT_OFF),
    };
    if length > most {
        return Err(Code::ResourceExhausted.because(format!(
            "grpc: received message larger than max ({length} vs. {most})"
        )));
    }
    let message = match length {
        ..=BUDGET_SMALL => streams.take(id, length, length).await.ok_or(BUSY)?.freeze(),
        _ => Box::pin(receive_large(streams, id, length)).await?,
    };
    if message.len() < length {
        return Err(CUT_OFF);
    }
    Ok(Some(message))
}

/// A slow link may take its time, unless others wait for the memory of its message.
async fn receive_large(streams: &SharedStreams, id: u32, length: usize) -> Result<Bytes, Status> {
    let reservation = INBOUND.take(length).await.ok_or(BUSY)?;
    streams.lock().expect(id, length);
    let (mut message, began) = (Vec::with_capacity(length), Instant::now());
    while message.len() < length {
        if began.elapsed() > SLOW_TIME && reservation.is_wanted() {
            return Err(LATE);
        }
        let goal = length.min(message.len() + SLOW_BYTES);
        let step = async {
            while message.len() < goal {
                match streams.take(id, 1, length - message.len()).await {
                    None => return Err(BUSY),
                    Some(piece) if piece.is_empty() => return Err(CUT_OFF),
                    Some(piece) => message.extend_from_slice(&piece),
                }
            }
            Ok(())
        };
        timeout(BODY_TIMEOUT, step).await.or(Err(LATE))??;
    }
    Ok(reservation.hold(message))
}

/// Sends the responses, and how they ended.
pub async fn respond(
    streams: SharedStreams,
    id: u32,
    mut responses: Responses,
    deadline: Option<Instant>,
) {
    let mut headers = Some(RESPONSE);
    let error = loop {
        let message = match responses.next().await {
            Some(Ok(message)) => message,
            end => break end.and_then(Result::err),
        };
        if let Some(headers) = headers.take() {
            streams.lock().headers(id, headers);
        }
        // No status can follow a part of a message.
        match deadline::before(deadline, pin!(send(&streams, id, message))).await {
            Some(true) => {}
            Some(false) => return streams.lock().reset(id, INTERNAL_ERROR),
            None => return streams.lock().reset(id, CANCEL),
        }
    };
    if headers.is_none() && error.is_none() {
        return streams
            .lock()
            .finish(HEADERS, END_HEADERS | END_STREAM, id, SUCCESS);
    }
    let mut trailers = headers.unwrap_or_default().to_vec();
    match error {
        None => trailers.extend_from_slice(SUCCESS),
        Some(Status { code, message }) => {
            hpack::encode(&mut trailers, "grpc-status", (code as u8).to_string());
            hpack::encode(&mut trailers, "grpc-message", escaped(&message));
        }
    }
    streams
        .lock()
        .finish(HEADERS, END_HEADERS | END_STREAM, id, &trailers);
}

/// Sends a message. False: the client does not read it.
async fn send(streams: &SharedStreams, id: u32, message: Outgoing) -> bool {
    let bytes = message.length();
    let length = (bytes as u64).to_be_bytes();
    let (mut prefix, is_small) = (&length[3..], bytes <= BUDGET_SMALL);
    let is_counted = message.reservation.is_counted();
    let mut delivery = (is_counted || !is_small)
        .then(|| Delivery::new(message.reservation.clone(), Instant::now()));
    let mut since_pause = 0;
    for piece in message {
        // Yield, so that other tasks run and the connection can move to the background.
        background::note(bytes);
        if since_pause >= HTTP2_BUFFER_BYTES {
            since_pause = 0;
            yield_now().await;
        }
        since_pause += piece.len();
        let mut data = std::mem::take(&mut prefix).chain(piece);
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

/// Sends one chunk of a large message, subject to the slow-reader timeout.
async fn send_large(
    streams: &SharedStreams,
    id: u32,
    mut data: impl Buf,
    delivery: &mut Delivery,
) -> bool {
    delivery.advance(data.remaining());
    while !delivery.is_overdue() {
        let before = data.remaining();
        let progress =
            poll_fn(
                |context| match streams.lock().send(id, &mut data, context.waker()) {
                    Poll::Pending if data.remaining() == before => Poll::Pending,
                    sent => Poll::Ready(sent.is_ready()),
                },
            );
        tokio::select! {
            biased;
            is_done = progress => if is_done {
                return true;
            },
            () = delivery.stalled(false) => break,
        }
    }
    false
}

fn escaped(text: &str) -> String {
    let escape = |byte| match byte {
        b' '..=b'~' if byte != b'%' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().take(TEXT_BYTES).map(escape).collect()
}
