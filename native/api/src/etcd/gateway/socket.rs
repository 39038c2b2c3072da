//! A call of the gateway on a WebSocket.
//!
//! The library keeps buffers as long as the longest frame for as long as the socket lives. So responses
//! are sent in fragments, for which axum's socket has no way, and only calls that end soon take long messages.

use super::{Call, lines, requests};
use crate::limits::{GATEWAY_FRAME_BYTES, GATEWAY_LONG_SOCKETS, HEALTH, PEER_READ_BYTES};
use crate::websocket::TRY_AGAIN;
use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use futures_util::{Sink, SinkExt, StreamExt, stream};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use prost_reflect::MethodDescriptor;
use raftwerk_net::budget::{BODIES, Part};
use raftwerk_net::limits::{BODY_TIMEOUT, QUEUE_WAIT};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// The methods whose request may be as long as a body.
const WITH_VALUES: [&str; 3] = ["Put", "Txn", "Proclaim"];

/// The length of a message is not known beforehand, so each of these counts as the longest body.
static LONG_SOCKETS: Semaphore = Semaphore::const_new(GATEWAY_LONG_SOCKETS);

/// Why a socket is closed.
type End = (CloseCode, &'static str);

const LATE: End = (
    CloseCode::Policy,
    "the request did not arrive in time. Nothing was done",
);

/// If the request opens a WebSocket: its response, and what becomes of its connection (RFC 6455, 4.2).
pub fn accept(request: &mut Request<Body>) -> Option<(Response<Body>, OnUpgrade)> {
    let has = |name, word: &str| {
        let lists = request.headers().get_all(name).iter();
        let mut words = lists.flat_map(|list| list.to_str().unwrap_or_default().split(','));
        words.any(|one| one.trim().eq_ignore_ascii_case(word))
    };
    let opens = request.method() == Method::GET
        && has(header::CONNECTION, "upgrade")
        && has(header::UPGRADE, "websocket")
        && has(header::SEC_WEBSOCKET_VERSION, "13");
    let key = request.headers().get(header::SEC_WEBSOCKET_KEY);
    let accepted = derive_accept_key(key.filter(|_| opens)?.as_bytes());
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, &accepted),
    ];
    let mut response = (StatusCode::SWITCHING_PROTOCOLS, headers).into_response();
    if has(header::SEC_WEBSOCKET_PROTOCOL, "Bearer") {
        let (name, value) = (
            header::SEC_WEBSOCKET_PROTOCOL,
            HeaderValue::from_static("Bearer"),
        );
        response.headers_mut().insert(name, value);
    }
    Some((response, request.extensions_mut().remove()?))
}

/// Serves a call. A request with values may have `body_bytes`.
pub async fn serve(call: Call, method: MethodDescriptor, upgrade: OnUpgrade, body_bytes: usize) {
    let Ok(connection) = upgrade.await else {
        return;
    };
    let is_long = WITH_VALUES.contains(&method.name());
    let (mut connection, mut first) = (TokioIo::new(connection), Vec::new());
    let memory = match is_long {
        true => Some(admit(&mut connection, &mut first, body_bytes).await),
        false => None,
    };
    let most = match memory {
        Some(Ok(_)) => body_bytes,
        _ => GATEWAY_FRAME_BYTES,
    };
    let config = WebSocketConfig::default()
        .read_buffer_size(PEER_READ_BYTES)
        .write_buffer_size(0)
        .max_write_buffer_size(2 * GATEWAY_FRAME_BYTES)
        .max_frame_size(Some(most))
        .max_message_size(Some(most));
    let mut socket =
        Socket::from_partially_read(connection, first, Role::Server, Some(config)).await;
    let (code, reason) = match &memory {
        Some(Err(end)) => *end,
        _ => converse(call, method, &mut socket, is_long).await,
    };
    let reason = reason.into();
    let hang_up = async {
        let _ = socket.close(Some(CloseFrame { code, reason })).await;
        while let Some(Ok(_)) = socket.next().await {}
    };
    let _ = timeout(HEALTH, hang_up).await;
}

/// Waits for the `first` bytes of a request with values, and then for its memory.
async fn admit(
    connection: &mut (impl AsyncRead + Unpin),
    first: &mut Vec<u8>,
    body_bytes: usize,
) -> Result<(SemaphorePermit<'static>, Part), End> {
    let Ok(Ok(1..)) = timeout(BODY_TIMEOUT, connection.read_buf(first)).await else {
        return Err(LATE);
    };
    let in_turn = async {
        let turn = LONG_SOCKETS.acquire().await.expect("it is never closed");
        (turn, BODIES.wait(body_bytes).await)
    };
    let busy = "too many large requests are in progress. Nothing was done";
    timeout(QUEUE_WAIT, in_turn)
        .await
        .or(Err((TRY_AGAIN.into(), busy)))
}

/// Returns why the call has ended. If it `holds_memory`, its request has to come soon.
async fn converse(
    call: Call,
    method: MethodDescriptor,
    socket: &mut Socket,
    holds_memory: bool,
) -> End {
    let (mut sink, mut source) = socket.split();
    let (give, mut given) = tokio::sync::mpsc::channel(1);
    let texts = stream::poll_fn(move |context| given.poll_recv(context));
    let mut lines = lines(call, method.clone(), texts.flatten().boxed(), None).boxed();
    let has_request = tokio::sync::Notify::new();
    let read = async {
        // Messages that the call never takes must not keep this from seeing the end of the socket.
        let mut is_wanted = true;
        loop {
            match source.next().await {
                Some(Ok(message @ (Message::Text(_) | Message::Binary(_)))) if is_wanted => {
                    is_wanted = method.is_client_streaming();
                    has_request.notify_one();
                    let _ = give.send(requests(&method, message.into_data())).await;
                }
                Some(Ok(_)) => {}
                Some(Err(Error::Capacity(_))) => {
                    return (
                        CloseCode::Size,
                        "the message is too long for a WebSocket; send it with POST",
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
    tokio::select! {
        biased;
        end = read => end,
        () = write => (CloseCode::Normal, ""),
        Err(_) = timeout(BODY_TIMEOUT, has_request.notified()), if holds_memory => LATE,
    }
}

/// Sends a text as one message. False: the connection has ended.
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

    #[tokio::test]
    async fn silent_sockets_take_no_memory_and_slow_ones_leave_most_to_others() {
        let silent = async {
            let (_client, mut connection) = tokio::io::duplex(1);
            admit(&mut connection, &mut Vec::new(), GATEWAY_BODY_BYTES).await
        };
        let mut silent = Box::pin(silent);
        assert!(silent.as_mut().now_or_never().is_none());
        let slow = async || admit(&mut &b"x"[..], &mut Vec::new(), GATEWAY_BODY_BYTES).await;
        let admitted: Vec<_> = (0..12)
            .filter_map(|_| slow().now_or_never()?.ok())
            .collect();
        assert_eq!(admitted.len(), GATEWAY_LONG_SOCKETS);
        assert!(BODIES.wait(GATEWAY_BODY_BYTES).now_or_never().is_some());
    }
}
