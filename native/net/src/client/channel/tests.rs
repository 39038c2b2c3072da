//! Tests [`Channel`], over which nodes proxy streams, against our HTTP/2 server.

use crate::client::channel::{self, CallError, Channel, ChannelOptions};
use crate::client::{self, Limits};
use crate::grpc::{CallHeaders, Code, Messages, Responses};
use crate::http2::{Service, serve};
use axum::body::Body;
use axum::http::{Request, Response};
use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use raftwerk_wire::peer_url::PeerUrl;
use std::assert_matches;
use std::future::pending;
use tokio::net::TcpListener;
use tokio::sync::watch;

const WINDOW_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, PartialEq)]
enum State {
    Serving,
    Stopping,
    Frozen,
}

/// A server that echoes messages. `/fail` returns an error after the first one. `/endless` produces
/// messages forever, and adds their size to the value in the channel.
struct EchoServer(watch::Sender<usize>);

impl Service for EchoServer {
    fn call(&self, head: CallHeaders, requests: Messages) -> Responses {
        let echo = requests.map(|message| message.map(Into::into));
        // An `/endless` call holds this receiver, so the channel closes when the call is dropped.
        let running = self.0.subscribe();
        let produced = self.0.clone();
        let produce = move || {
            let _running = &running;
            produced.send_modify(|bytes| *bytes += 1_000);
            Ok(Bytes::from(vec![7; 1_000]).into())
        };
        match &head.path[..] {
            b"/fail" => echo
                .take(1)
                .chain(stream::iter([Err(Code::NotFound.with_static("missing"))]))
                .boxed(),
            b"/endless" => stream::repeat_with(produce).boxed(),
            _ => echo.boxed(),
        }
    }

    fn handle(&self, _: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        pending().boxed()
    }

    fn set_busy(&self, _: bool) {}
}

struct Call {
    requests: channel::Requests,
    responses: channel::Responses,
}

/// A client's channel to one `EchoServer`, with the controls of that server.
struct Fixture {
    channel: Channel,
    url: PeerUrl,
    /// Set this to stop or freeze the server.
    state: watch::Sender<State>,
    /// The bytes that `/endless` has produced. Its channel has a receiver while that call runs.
    produced: watch::Sender<usize>,
}

impl Fixture {
    /// Starts a server that accepts a single connection.
    async fn new() -> Fixture {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = PeerUrl::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let state = watch::Sender::new(State::Serving);
        let produced = watch::Sender::new(0);
        let reached = |wanted| {
            let mut state = state.subscribe();
            async move { drop(state.wait_for(|current| *current == wanted).await) }
        };
        let stopping = reached(State::Stopping);
        let frozen = reached(State::Frozen);
        let server = EchoServer(produced.clone());
        tokio::spawn(async move {
            let (socket, _) = listener.accept().await.unwrap();
            socket.set_nodelay(true).unwrap();
            drop(listener);
            let mut serving = Box::pin(serve(socket, BytesMut::new(), server, stopping));
            tokio::select! {
                _ = &mut serving => {}
                // A frozen server keeps its socket open, but is no longer polled.
                () = frozen => pending().await,
            }
        });
        let options = ChannelOptions {
            limits: Limits::default(),
            window_bytes: WINDOW_BYTES as u32,
            pings: true,
        };
        Fixture {
            channel: Channel::new(client::Client::default(), options),
            url,
            state,
            produced,
        }
    }

    async fn open(&self, path: &str) -> Option<Call> {
        let head = Request::post(format!("http://node{path}"))
            .body(())
            .unwrap();
        let (requests, responses) = self.channel.call(&self.url, head).await.ok()?;
        Some(Call {
            requests,
            responses,
        })
    }
}

async fn echo(call: &mut Call) {
    call.requests.send(b"hello").await;
    assert_eq!(call.responses.next().await.unwrap().unwrap(), "hello");
}

#[tokio::test]
async fn error_follows_earlier_responses() {
    let fixture = Fixture::new().await;
    let mut call = fixture.open("/fail").await.unwrap();
    echo(&mut call).await;
    let not_found = Code::NotFound.with_static("missing");
    let next = call.responses.next().await;
    assert_matches!(next, Err(CallError::Status(status)) if status == not_found);
}

#[tokio::test]
async fn unread_stream_blocks_no_other_and_is_cancelled_on_drop() {
    let fixture = Fixture::new().await;
    let unread = fixture.open("/endless").await.unwrap();
    let mut call = fixture.open("/echo").await.unwrap();
    for _ in 0..100 {
        echo(&mut call).await;
    }
    let produced = *fixture.produced.borrow();
    // The unread call has stopped after one flow control window, plus up to two messages.
    assert!((1..=WINDOW_BYTES + 2_000).contains(&produced), "{produced}");
    drop(unread);
    fixture.produced.closed().await;
}

#[tokio::test]
async fn stopping_node_finishes_open_streams_only() {
    let fixture = Fixture::new().await;
    let mut call = fixture.open("/echo").await.unwrap();
    echo(&mut call).await;
    fixture.state.send_replace(State::Stopping);
    // New calls are accepted until the client has seen the server's GOAWAY.
    while fixture.open("/echo").await.is_some() {
        echo(&mut call).await;
    }
    echo(&mut call).await;
    call.requests.finish(None);
    assert_eq!(call.responses.next().await.unwrap(), None);
}

#[tokio::test]
async fn streams_to_frozen_node_fail() {
    let fixture = Fixture::new().await;
    let mut call = fixture.open("/echo").await.unwrap();
    echo(&mut call).await;
    fixture.state.send_replace(State::Frozen);
    assert_matches!(call.responses.next().await, Err(CallError::Unknown(_)));
}
