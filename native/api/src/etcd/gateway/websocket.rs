//! Serves a gateway call over a WebSocket.
//!
//! The WebSocket library never shrinks its frame buffers, so one large frame would use memory until
//! the socket closes. Responses are therefore sent in small fragments, which axum's own WebSocket
//! cannot do. Only short-lived calls accept large requests.

use super::{EtcdCall, lines, requests};
use crate::limits::{GATEWAY_FRAME_BYTES, GATEWAY_LARGE_SOCKETS, HEALTH_TIMEOUT, PEER_READ_BYTES};
use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use futures_util::{Sink, SinkExt, StreamExt, stream};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use prost_reflect::MethodDescriptor;
use raftwerk_net::budget::{INBOUND, Reservation};
use raftwerk_net::limits::QUEUE_WAIT;
use raftwerk_net::pace::Shortage;
use raftwerk_net::rejections::Limit;
use raftwerk_net::request_body::Upload;
use std::io::Cursor;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Control, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::frame::{Frame, FrameHeader};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Methods whose request may be as large as an HTTP body.
const METHODS_WITH_VALUES: [&str; 3] = ["Put", "Txn", "Proclaim"];

/// Limits the sockets that are receiving a large message. The length of a fragmented message is not
/// known in advance, so each of these sockets reserves memory for the largest possible one. That
/// memory is the process's, so these permits are too.
static LARGE_SOCKETS: Semaphore = Semaphore::const_new(GATEWAY_LARGE_SOCKETS);
static SHORTAGE: Shortage = Shortage::new();

/// The close code and reason.
type CloseReason = (CloseCode, &'static str);

const READ_TIMED_OUT: CloseReason = (
    CloseCode::Policy,
    "timed out reading the request. Nothing was done",
);

/// If the request is a WebSocket handshake, returns the response and the pending upgrade (RFC 6455,
/// 4.2).
pub fn accept(request: &mut Request<Body>) -> Option<(Response<Body>, OnUpgrade)> {
    let has = |name, token: &str| {
        let lists = request.headers().get_all(name).iter();
        let mut tokens = lists.flat_map(|list| list.to_str().unwrap_or_default().split(','));
        tokens.any(|candidate| candidate.trim().eq_ignore_ascii_case(token))
    };
    let is_handshake = request.method() == Method::GET
        && has(header::CONNECTION, "upgrade")
        && has(header::UPGRADE, "websocket")
        && has(header::SEC_WEBSOCKET_VERSION, "13");
    let key = request.headers().get(header::SEC_WEBSOCKET_KEY);
    let accepted = derive_accept_key(key.filter(|_| is_handshake)?.as_bytes());
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, &accepted),
    ];
    let mut response = (StatusCode::SWITCHING_PROTOCOLS, headers).into_response();
    // A browser sends its token as the subprotocols `Bearer, TOKEN`, and requires the server to
    // select one of them.
    if has(header::SEC_WEBSOCKET_PROTOCOL, "Bearer") {
        let name = header::SEC_WEBSOCKET_PROTOCOL;
        let value = HeaderValue::from_static("Bearer");
        response.headers_mut().insert(name, value);
    }
    Some((response, request.extensions_mut().remove()?))
}

/// Serves one call. `body_bytes` limits requests that carry values.
pub async fn serve(
    call: EtcdCall,
    method: MethodDescriptor,
    upgrade: OnUpgrade,
    body_bytes: usize,
) {
    let Ok(connection) = upgrade.await else {
        return;
    };
    let mut connection = TokioIo::new(connection);
    // A method that carries values may get a large request, which needs a memory reservation. To
    // find out, read the start of the request before the WebSocket library sees it.
    let mut buffered = Vec::new();
    let memory = match METHODS_WITH_VALUES.contains(&method.name()) {
        true => admit(&mut connection, &mut buffered, body_bytes).await,
        false => Ok(None),
    };
    let max_message_bytes = match memory {
        Ok(Some(_)) => body_bytes,
        _ => GATEWAY_FRAME_BYTES,
    };
    let config = WebSocketConfig::default()
        .read_buffer_size(PEER_READ_BYTES)
        .write_buffer_size(0)
        .max_write_buffer_size(2 * GATEWAY_FRAME_BYTES)
        .max_frame_size(Some(max_message_bytes))
        .max_message_size(Some(max_message_bytes));
    let mut socket =
        Socket::from_partially_read(connection, buffered, Role::Server, Some(config)).await;
    let (code, reason) = match &memory {
        Err(close_reason) => *close_reason,
        Ok(memory) => run_call(call, method, &mut socket, memory.is_some()).await,
    };
    let reason = reason.into();
    // Send the close frame, and wait briefly for the client to close its side.
    let close = async {
        let _ = socket.close(Some(CloseFrame { code, reason })).await;
        while let Some(Ok(_)) = socket.next().await {}
    };
    let _ = timeout(HEALTH_TIMEOUT, close).await;
}

/// Reads the start of the first WebSocket message into `buffered`. Returns a permit and a memory
/// reservation if the message is large, and `None` if it is small.
async fn admit(
    connection: &mut (impl AsyncRead + Unpin),
    buffered: &mut Vec<u8>,
    body_bytes: usize,
) -> Result<Option<(SemaphorePermit<'static>, Reservation)>, CloseReason> {
    let is_large = Upload::start()
        .receive(is_large_message(connection, buffered), || false)
        .await;
    // A connection that has closed is treated like one that has timed out.
    let is_large = is_large.flatten().ok_or(READ_TIMED_OUT)?;
    if !is_large {
        return Ok(None);
    }
    let reserve = async {
        let permit = SHORTAGE
            .wait_for(LARGE_SOCKETS.acquire())
            .await
            .expect("the semaphore is never closed");
        Some((permit, INBOUND.wait(body_bytes).await))
    };
    let busy = "too many large requests are in progress. Nothing was done";
    timeout(QUEUE_WAIT, reserve)
        .await
        .map_err(|_| Limit::RequestMemory.reject((CloseCode::Again, busy)))
}

/// Reads into `buffered` until it holds a complete message, or more than `GATEWAY_FRAME_BYTES`.
/// Returns true in the second case, and `None` if the connection closed.
async fn is_large_message(
    connection: &mut (impl AsyncRead + Unpin),
    buffered: &mut Vec<u8>,
) -> Option<bool> {
    let mut parsed_bytes = 0;
    while buffered.len() <= GATEWAY_FRAME_BYTES {
        let mut rest = Cursor::new(&buffered[parsed_bytes..]);
        match FrameHeader::parse(&mut rest) {
            // The buffer holds a whole frame. A final frame, other than a ping or pong, completes
            // the message.
            Ok(Some((head, length))) if length <= rest.get_ref().len() as u64 - rest.position() => {
                parsed_bytes += (rest.position() + length) as usize;
                let is_ping = matches!(head.opcode, OpCode::Control(Control::Ping | Control::Pong));
                if head.is_final && !is_ping {
                    return Some(false);
                }
            }
            // The next frame is incomplete, so read more.
            Ok(_) => {
                let read_bytes = connection.read_buf(buffered).await.ok()?;
                if read_bytes == 0 {
                    return None;
                }
            }
            // The frame is malformed. Treat it as small, and let the WebSocket library report it.
            Err(_) => return Some(false),
        }
    }
    Some(true)
}

/// Runs the call, and returns why it ended. `holds_memory` means that memory is reserved for a
/// large request, whose upload is then timed.
async fn run_call(
    call: EtcdCall,
    method: MethodDescriptor,
    socket: &mut Socket,
    holds_memory: bool,
) -> CloseReason {
    let (mut sink, mut source) = socket.split();
    let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
    let texts = stream::poll_fn(move |context| receiver.poll_recv(context));
    let mut lines = lines(
        call,
        method.clone(),
        texts.flatten().boxed(),
        /* hangup */ None,
    )
    .boxed();
    let has_request = tokio::sync::Notify::new();
    let read = async {
        // A method with a single request ignores further messages. They are discarded, because
        // queueing them could block this loop, which would then miss the socket closing.
        let mut expects_request = true;
        loop {
            match source.next().await {
                Some(Ok(message @ (Message::Text(_) | Message::Binary(_)))) if expects_request => {
                    expects_request = method.is_client_streaming();
                    has_request.notify_one();
                    let _ = sender.send(requests(&method, message.into_data())).await;
                }
                Some(Ok(_)) => {}
                Some(Err(Error::Capacity(_))) => {
                    Limit::RequestSize.record();
                    return (
                        CloseCode::Size,
                        "the message is too large for a WebSocket; send it with POST",
                    );
                }
                Some(Err(_)) | None => return (CloseCode::Normal, ""),
            }
        }
    };
    let write = async {
        while let Some((_, line)) = lines.next().await
            && send(&mut sink, line.slice_ref(line.trim_ascii_end())).await
        {}
    };
    let upload = Upload::start();
    let is_contended = || SHORTAGE.is_active() || INBOUND.is_exhausted();
    tokio::select! {
        biased;
        close_reason = read => close_reason,
        () = write => (CloseCode::Normal, ""),
        None = upload.receive(has_request.notified(), is_contended), if holds_memory => READ_TIMED_OUT,
    }
}

/// Sends `text` as one fragmented message. Returns false if the connection closed.
async fn send(sink: &mut (impl Sink<Message> + Unpin), mut text: Bytes) -> bool {
    let mut kind = Data::Text;
    while !text.is_empty() {
        let fragment = text.split_to(text.len().min(GATEWAY_FRAME_BYTES));
        let frame = Frame::message(fragment, OpCode::Data(kind), text.is_empty());
        if sink.send(Message::Frame(frame)).await.is_err() {
            return false;
        }
        kind = Data::Continue;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::GATEWAY_BODY_BYTES;
    use futures_util::FutureExt;
    use std::assert_matches;
    use tokio::task::unconstrained;

    #[tokio::test]
    async fn only_large_messages_reserve_memory_up_to_a_limit() {
        // Polls `admit` once, on a connection that has delivered `sent` and stays open. Returns
        // `None` if `admit` is still waiting.
        let try_admit = |sent: &[u8]| {
            let (_client, idle) = tokio::io::duplex(1);
            let mut connection = sent.chain(idle);
            let mut buffered = Vec::new();
            unconstrained(admit(&mut connection, &mut buffered, GATEWAY_BODY_BYTES)).now_or_never()
        };
        let frame = |bytes, kind, is_final| {
            let frame = Frame::message(vec![7; bytes], OpCode::Data(kind), is_final);
            let mut sent = Vec::new();
            frame.format(&mut sent).unwrap();
            sent
        };
        let large = frame(GATEWAY_BODY_BYTES, Data::Text, /* is_final */ true);
        // Admission waits until it can tell that the message is large, which takes more than
        // `GATEWAY_FRAME_BYTES` of it.
        assert!(try_admit(&[]).is_none() && try_admit(&large[..GATEWAY_FRAME_BYTES]).is_none());
        // Start more large messages than the limit allows, and keep the permits of those admitted.
        let admitted: Vec<_> = (0..12)
            .filter_map(|_| try_admit(&large[..=GATEWAY_FRAME_BYTES])?.ok()?)
            .collect();
        // A small message needs no permit, so it is admitted as soon as its last fragment arrives.
        let small = [
            frame(9, Data::Text, /* is_final */ false),
            frame(60_000, Data::Continue, /* is_final */ true),
        ];
        assert!(try_admit(&small[0]).is_none());
        assert_matches!(try_admit(&small.concat()), Some(Ok(None)));
        // Only a few large messages were admitted, so memory is left for other requests.
        assert_eq!(admitted.len(), GATEWAY_LARGE_SOCKETS);
        assert!(INBOUND.wait(GATEWAY_BODY_BYTES).now_or_never().is_some());
    }
}
