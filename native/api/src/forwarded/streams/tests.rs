//! Both sides of a stream, over a pipe, with a handler that does what the head says.

use super::*;
use crate::forwarding::stream::{Requests, Responses};
use crate::forwarding::{self, Forwarder, Purpose};
use futures_util::TryStreamExt;
use raftwerk_net::client::ClientError;
use raftwerk_net::grpc::Code;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::io::DuplexStream;
use tokio::sync::watch;

#[derive(Default)]
struct Node {
    is_closed: watch::Sender<bool>,
    /// Each handler has a receiver.
    running: watch::Sender<()>,
    /// Responses that `endless` has made.
    made: Arc<AtomicUsize>,
    hangs: watch::Sender<bool>,
}

impl Handlers for Node {
    fn open(&self, request: ForwardedRequest, messages: Messages) -> Opened {
        let (running, made) = (self.running.subscribe(), Arc::clone(&self.made));
        let echo = messages.map_ok(Outgoing::from).map_err(StreamError::Status);
        let source = match &request.head[..] {
            b"echo" => echo.boxed(),
            b"echo and fail" => {
                let error = StreamError::Status(Code::NotFound.says("why"));
                echo.take(1).chain(stream::iter([Err(error)])).boxed()
            }
            b"endless" => stream::repeat_with(move || {
                made.fetch_add(1, Relaxed);
                Ok(Bytes::from(vec![7; 1_000]).into())
            })
            .boxed(),
            _ => unreachable!(),
        };
        Opened {
            source: source.inspect(move |_| _ = &running).boxed(),
            has_events: false,
        }
    }

    async fn closed(&self) {
        let _ = self.is_closed.subscribe().wait_for(|closed| *closed).await;
    }
}

struct Pair {
    node: Arc<Node>,
    forwarder: Forwarder,
}

impl Pair {
    fn new() -> Pair {
        Pair {
            node: Arc::default(),
            forwarder: Forwarder::new(Purpose::Streams),
        }
    }

    async fn open(&self, head: &'static str) -> (Requests, Responses) {
        self.try_open(head).await.unwrap()
    }

    async fn try_open(&self, head: &'static str) -> Result<(Requests, Responses), ClientError> {
        let request = ForwardedRequest {
            head: head.into(),
            ..ForwardedRequest::default()
        };
        let connect = || {
            let (near, far) = tokio::io::duplex(4_096);
            tokio::spawn(serve(Arc::clone(&self.node), far));
            std::future::ready(Ok::<_, ClientError>(near))
        };
        self.forwarder.stream(request, connect).await
    }
}

async fn serve(node: Arc<Node>, socket: DuplexStream) -> Option<()> {
    let (reader, mut writer) = tokio::io::split(socket);
    let mut replies = pin!(replies(
        &*node,
        Box::pin(forwarding::messages(reader, 8 << 20))
    ));
    loop {
        let reply = replies.next().await?;
        if !*node.hangs.borrow() {
            forwarding::write(&mut writer, &forwarding::encode([reply])).await?;
        }
    }
}

async fn next(responses: &mut Responses) -> Option<Bytes> {
    responses.next().await.unwrap().map(|(bytes, _)| bytes)
}

#[tokio::test]
async fn messages_of_every_length_come_back_whole_and_in_order() {
    let (short, piece) = (BUDGET_SMALL, STREAM_PIECE_BYTES);
    let lengths = [
        0,
        1,
        short,
        short + 1,
        0,
        piece - 4,
        piece,
        piece + 1,
        3 << 20,
        9,
    ];
    let message = |length| Bytes::from_iter((0..length).map(|at: usize| (at % 251) as u8));
    let pair = Pair::new();
    let (requests, mut responses) = pair.open("echo").await;
    tokio::spawn(async move {
        for length in lengths {
            requests.send(message(length)).await;
        }
        requests.finish().await;
    });
    for length in lengths {
        assert!(
            next(&mut responses).await == Some(message(length)),
            "{length}"
        );
    }
    assert_eq!(next(&mut responses).await, None);
}

#[tokio::test]
async fn an_error_follows_the_responses_before_it() {
    let pair = Pair::new();
    let (requests, mut responses) = pair.open("echo and fail").await;
    requests.send("last".into()).await;
    assert_eq!(next(&mut responses).await.unwrap(), "last");
    let error = responses.next().await;
    assert!(
        matches!(error, Err(StreamError::Status(status)) if status == Code::NotFound.says("why"))
    );
}

#[tokio::test]
async fn a_client_that_does_not_read_holds_up_nobody_and_its_leaving_ends_the_handler() {
    let pair = Pair::new();
    let unread = pair.open("endless").await;
    let (requests, mut responses) = pair.open("echo").await;
    for _ in 0..100 {
        requests.send("hello".into()).await;
        assert_eq!(next(&mut responses).await.unwrap(), "hello");
    }
    let made = pair.node.made.load(Relaxed);
    assert!(
        (1..=(STREAM_PIECE_BYTES + BUDGET_SMALL) / 1_000 + 2).contains(&made),
        "{made}"
    );
    drop((unread, responses));
    pair.node.running.closed().await;
}

#[tokio::test]
async fn a_node_that_stops_finishes_its_streams_and_takes_no_more() {
    let pair = Pair::new();
    let (requests, mut responses) = pair.open("echo").await;
    requests.send("before".into()).await;
    pair.node.is_closed.send_replace(true);
    let refused = pair.open("echo").await.1.next().await;
    assert!(matches!(refused, Err(StreamError::Problem(why)) if why.kind() == ErrorKind::Stopping));
    let later = pair.try_open("echo").await;
    assert!(
        matches!(later, Err(ClientError::NotSent(_))),
        "it may go to another node"
    );
    requests.send("after".into()).await;
    requests.finish().await;
    for expected in [Some("before"), Some("after"), None] {
        assert_eq!(next(&mut responses).await, expected.map(Bytes::from));
    }
}

#[tokio::test]
async fn the_streams_at_a_node_that_hangs_break_on_both_sides() {
    let pair = Pair::new();
    let (requests, mut responses) = pair.open("echo").await;
    requests.send("hello".into()).await;
    assert_eq!(next(&mut responses).await.unwrap(), "hello");
    pair.node.hangs.send_replace(true);
    assert!(matches!(responses.next().await, Err(StreamError::Broken)));
    pair.node.running.closed().await;
}
