//! Tests of the server with the `h2` client. `raw` sends frames that no library would.

mod raw;
mod requests;

use super::*;
use crate::grpc::deadline;
use crate::limits::{GRPC_MESSAGE_BYTES, HTTP2_WINDOW_BYTES};
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::join_all;
use futures_util::stream;
use h2::client::SendRequest;
use std::future::pending;
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot};

// Whether the client has finished sending on a stream.
const REQUEST_ENDED: bool = true;
const MORE_FOLLOWS: bool = false;

/// The `grpc-status` value of a successful call.
const GRPC_OK: &str = "0";

/// For calls whose `token` header does not matter.
const NO_TOKEN: &str = "";

/// Serializes the tests that use the process-wide limit on unread input.
static UNREAD_LOCK: Mutex<()> = Mutex::const_new(());

/// Gets a permit whenever the handler of `/v1/steps` reaches its end.
static API_HANDLER_FINISHED: Semaphore = Semaphore::const_new(0);

/// Echoes a call's token and messages, or a request's target, headers and body. `/wait` neither
/// reads nor responds. Changes of the busy state go to the channel.
struct Echo(mpsc::UnboundedSender<bool>);

impl Service for Echo {
    fn call(&self, head: CallHeaders, requests: Messages) -> Responses {
        if head.path == "/wait" {
            return stream::pending().boxed();
        }
        let all = stream::iter([Ok(head.token)]).chain(requests);
        all.map(|message| message.map(Into::into)).boxed()
    }

    fn handle(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        if request.uri() == "/wait" {
            return pending().boxed();
        }
        let (head, body) = request.into_parts();
        let target = format!("{} {}", head.method, head.uri);
        let added = [("target", target), ("connection", "close".into())];
        let body = crate::request_body::read_limited(body, GRPC_MESSAGE_BYTES);
        async move {
            let body = body.await;
            if head.uri == "/v1/steps" {
                API_HANDLER_FINISHED.add_permits(1);
            }
            (head.headers, added, body).into_response()
        }
        .boxed()
    }

    fn set_busy(&self, busy: bool) {
        let _ = self.0.send(busy);
    }
}

struct Client {
    sender: SendRequest<Bytes>,
    /// Receives each change of whether the server has requests in progress.
    busy: mpsc::UnboundedReceiver<bool>,
    /// Makes the server send GOAWAY.
    close: oneshot::Sender<()>,
}

impl Client {
    async fn new() -> Client {
        let (client_io, server_io) = tokio::io::duplex(50_000);
        let (report, busy) = mpsc::unbounded_channel();
        let (close, closed) = oneshot::channel();
        let closing = async { closed.await.unwrap_or_default() };
        tokio::spawn(serve(server_io, BytesMut::new(), Echo(report), closing));
        let (sender, driver) = h2::client::handshake(client_io).await.unwrap();
        tokio::spawn(driver);
        Client {
            sender,
            busy,
            close,
        }
    }

    /// Makes a gRPC call, and returns its response bytes and trailers.
    async fn call(&self, token: &str, body: Vec<u8>) -> (Vec<u8>, HeaderMap) {
        let mut sender = self.sender.clone().ready().await.unwrap();
        let (response, mut stream) = sender.send_request(request(token), MORE_FOLLOWS).unwrap();
        stream.send_data(body.into(), REQUEST_ENDED).unwrap();
        read_with_trailers(response.await.unwrap().into_body()).await
    }
}

fn request(token: &str) -> Request<()> {
    let request = Request::post("http://node/echo").header("token", token);
    let request = request.header("content-type", "application/grpc");
    request.body(()).unwrap()
}

async fn read(body: &mut h2::RecvStream, all: &mut Vec<u8>) {
    while let Some(chunk) = body.data().await {
        let chunk = chunk.unwrap();
        body.flow_control().release_capacity(chunk.len()).unwrap();
        all.extend_from_slice(&chunk);
    }
}

async fn read_with_trailers(mut body: h2::RecvStream) -> (Vec<u8>, HeaderMap) {
    let mut all = Vec::new();
    read(&mut body, &mut all).await;
    (all, body.trailers().await.unwrap().unwrap())
}

/// Adds the five-byte gRPC prefix: a zero compression flag and the length.
fn framed(message: &[u8]) -> Vec<u8> {
    [&crate::grpc::message_prefix(message.len())[..], message].concat()
}

/// Echoes messages around the frame and window sizes, until more than the connection window has
/// been sent.
#[tokio::test]
async fn concurrent_calls_of_all_sizes_exceed_every_window() {
    let _guard = UNREAD_LOCK.lock().await;
    let client = &Client::new().await;
    // Each round sends a message of the maximum size. With its five-byte prefix, a message of
    // 16,379 bytes fills exactly one frame.
    for _ in 0..=HTTP2_WINDOW_BYTES / GRPC_MESSAGE_BYTES {
        let sizes = [
            0,
            1,
            300,
            16_379,
            16_384,
            16_385,
            70_000,
            GRPC_MESSAGE_BYTES,
        ];
        let calls = sizes.map(|size| async move {
            // The token is a header that the server echoes. Some tokens are larger than the HPACK
            // dynamic table, or than a frame.
            let token: String = ('!'..='~').cycle().take(size % 40_000).collect();
            let body = [framed(&vec![size as u8; size]), framed(b"next")].concat();
            let (echo, trailers) = client.call(&token, body.clone()).await;
            assert_eq!(trailers["grpc-status"], GRPC_OK, "{trailers:?}");
            assert!(echo == [framed(token.as_bytes()), body].concat(), "{size}");
        });
        join_all(calls).await;
    }
}

#[tokio::test]
async fn headers_survive_dynamic_table_eviction() {
    let client = Client::new().await;
    for number in 0..600_usize {
        // The server echoes the `token` header. Its values recur and have various lengths, so that
        // the HPACK dynamic table both finds entries and evicts them.
        let token = format!("{:x>1$}", number * number % 97, number % 5 * 30);
        let (echo, _trailers) = client.call(&token, vec![]).await;
        assert_eq!(echo, framed(token.as_bytes()));
    }
}

#[tokio::test]
async fn invalid_message_fails_only_its_call() {
    let client = Client::new().await;
    let resource_exhausted = "8";
    let unimplemented = "12";
    let internal = "13";
    // A message starts with a compression flag and a four-byte length.
    for (body, code) in [
        // The length exceeds the limit.
        (vec![0, 0, 0x20, 0, 1], resource_exhausted),
        // The message is compressed.
        (vec![1, 0, 0, 0, 0], unimplemented),
        // The prefix, a small message or a large message is truncated.
        (vec![0, 0, 0], internal),
        (vec![0, 0, 0, 0, 2, 7], internal),
        (vec![0, 0, 1, 0, 0, 7], internal),
        (framed(b"good"), GRPC_OK),
    ] {
        let (_, trailers) = client.call(NO_TOKEN, body).await;
        assert_eq!(trailers["grpc-status"], code);
    }
}

#[tokio::test]
async fn cancelled_call_ends_and_open_call_survives_goaway() {
    let mut client = Client::new().await;
    let (_response, mut stream) = client
        .sender
        .send_request(request(NO_TOKEN), MORE_FOLLOWS)
        .unwrap();
    assert_eq!(client.busy.recv().await, Some(true));
    stream.send_reset(h2::Reason::CANCEL);
    assert_eq!(client.busy.recv().await, Some(false));
    let (response, mut stream) = client
        .sender
        .send_request(request(NO_TOKEN), MORE_FOLLOWS)
        .unwrap();
    let body = response.await.unwrap().into_body();
    // The server sends GOAWAY, but the call that is already open still completes.
    client.close.send(()).unwrap();
    stream
        .send_data(framed(b"last").into(), REQUEST_ENDED)
        .unwrap();
    let (echo, _trailers) = read_with_trailers(body).await;
    assert!(echo.ends_with(b"last"));
    // The channel closes when the server has finished with the connection.
    while client.busy.recv().await.is_some() {}
}

#[tokio::test]
async fn unread_call_is_reset_at_deadline() {
    let mut client = Client::new().await;
    let mut request = request(NO_TOKEN);
    let fifty_millis = "50m".parse().unwrap();
    request.headers_mut().insert(deadline::HEADER, fifty_millis);
    let (_response, mut stream) = client.sender.send_request(request, MORE_FOLLOWS).unwrap();
    // The client never reads the echo, so the server is blocked in the middle of a message when the
    // deadline passes. It cannot send a status then, and has to reset the stream.
    let beyond_window = framed(&[0; 10_000]).repeat(10);
    stream
        .send_data(beyond_window.into(), MORE_FOLLOWS)
        .unwrap();
    let reset = poll_fn(|context| stream.poll_reset(context)).await;
    assert_eq!(reset.unwrap(), h2::Reason::CANCEL);
}
