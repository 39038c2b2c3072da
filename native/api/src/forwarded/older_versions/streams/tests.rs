//! Replays the steps that a node of feature level 6 sends, against an echo handler.

use super::*;
use futures_util::TryStreamExt;
use raftwerk_net::grpc::Code;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::sync::watch;

/// Echoes messages. The head `fail` adds an error, and `endless` sends without being asked.
#[derive(Default)]
struct Echo {
    is_closed: watch::Sender<bool>,
    /// Each running endless handler has a receiver.
    running: watch::Sender<()>,
    produced: Arc<AtomicUsize>,
}

impl Handlers for Echo {
    fn open(&self, request: ForwardedRequest, messages: Messages) -> Opened {
        let echo = messages.map_ok(Outgoing::from).map_err(StreamError::Status);
        let running = self.running.subscribe();
        let produced = Arc::clone(&self.produced);
        let produce = move || {
            // Capture the receiver, so that `Echo::running` closes when this handler is dropped.
            let _running = &running;
            produced.fetch_add(1_000, Relaxed);
            Ok(Outgoing::from(Bytes::from(vec![7; 1_000])))
        };
        let error = StreamError::Status(Code::NotFound.with_static("no such key"));
        Opened {
            // The request's head selects what the handler does.
            source: match &request.head[..] {
                b"fail" => echo.take(1).chain(stream::iter([Err(error)])).boxed(),
                b"endless" => stream::repeat_with(produce).boxed(),
                _ => echo.boxed(),
            },
            is_watch: false,
        }
    }

    async fn closed(&self) {
        self.is_closed
            .subscribe()
            .wait_for(|is_closed| *is_closed)
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn messages_of_any_size_return_in_bounded_chunks() {
    for length in [
        0,
        BUDGET_SMALL,
        BUDGET_SMALL + 1,
        STREAM_CHUNK_BYTES,
        3 << 20,
    ] {
        let message = Bytes::from_iter((0..length).map(|index| (index % 251) as u8));
        let (sender, mut steps) = mpsc::channel(3);
        let send = |step: StreamStep, head: &'static str| {
            let request = ForwardedRequest {
                // Use the step as the ID, so that the replies to `Next` can be picked out below.
                id: step as u64,
                step: Some(step.into()),
                stream: 1,
                max_bytes: STREAM_CHUNK_BYTES as u32,
                head: head.into(),
                payload: message.clone(),
                ..ForwardedRequest::default()
            };
            sender.try_send(request).unwrap();
        };
        // Open an echo stream, send the message, and end the input.
        send(StreamStep::Next, "echo");
        send(StreamStep::Send, "");
        send(StreamStep::Finish, "");
        let node = Echo::default();
        let replies = replies(&node, stream::poll_fn(|cx| steps.poll_recv(cx)));
        let mut chunks = pin!(replies.filter(|reply| ready(reply.id == StreamStep::Next as u64)));
        let mut received = Vec::new();
        loop {
            let chunk = chunks.next().await.unwrap();
            assert!(chunk.problem.is_none() && chunk.result.len() <= STREAM_CHUNK_BYTES);
            received.extend_from_slice(&chunk.result);
            if !chunk.more {
                break;
            }
            send(StreamStep::Next, "");
        }
        // The chunks add up to the message, after its four-byte length.
        assert_eq!(received[..4], (length as u32).to_be_bytes());
        assert!(received[4..] == message[..], "{length}");
    }
}

/// The sending node's end of a connection. Its methods take a stream ID and a `head`. A non-empty
/// head opens the stream, and selects the behavior of [`Echo`].
struct Peer<'a> {
    steps: mpsc::UnboundedSender<ForwardedRequest>,
    replies: stream::LocalBoxStream<'a, ForwardedResponse>,
}

impl Peer<'_> {
    fn of(node: &Echo) -> Peer<'_> {
        let (steps, mut received) = mpsc::unbounded_channel();
        let replies =
            replies(node, stream::poll_fn(move |cx| received.poll_recv(cx))).boxed_local();
        Peer { steps, replies }
    }

    async fn step(
        &mut self,
        stream: u64,
        step: StreamStep,
        head: &'static str,
    ) -> ForwardedResponse {
        let request = ForwardedRequest {
            step: Some(step.into()),
            stream,
            max_bytes: STREAM_CHUNK_BYTES as u32,
            head: head.into(),
            payload: "hi".into(),
            ..ForwardedRequest::default()
        };
        self.steps.send(request).unwrap();
        self.replies.next().await.unwrap()
    }

    /// Sends "hi" on a stream, and checks that it comes back. Returns the reply that carried it.
    async fn echo(&mut self, stream: u64, head: &'static str) -> ForwardedResponse {
        self.step(stream, StreamStep::Send, head).await;
        let reply = self.step(stream, StreamStep::Next, "").await;
        // The echoed message follows its four-byte length.
        assert_eq!(reply.result, "\0\0\0\x02hi");
        reply
    }
}

#[tokio::test]
async fn error_follows_earlier_responses() {
    let node = Echo::default();
    let last = Peer::of(&node).echo(1, "fail").await;
    assert!(!last.more);
    assert_eq!(last.grpc_code, Some(Code::NotFound as u32));
    assert_eq!(last.problem.as_deref(), Some("no such key"));
}

#[tokio::test]
async fn unread_stream_blocks_no_other_and_can_be_closed() {
    let node = Echo::default();
    let mut peer = Peer::of(&node);
    assert!(peer.step(1, StreamStep::Next, "endless").await.more);
    // Stream 1 is not read any further, yet stream 2 keeps working. Only the request that opens a
    // stream names a handler, so the later ones pass "".
    peer.echo(2, "echo").await;
    for _ in 0..100 {
        peer.echo(2, "").await;
    }
    // Stream 1 has produced only the chunk that was read and a small buffer. Each of those may
    // overshoot by one message of 1,000 bytes.
    assert!(node.produced.load(Relaxed) <= STREAM_CHUNK_BYTES + BUDGET_SMALL + 2_000);
    peer.step(1, StreamStep::Close, "").await;
    node.running.closed().await;
}

#[tokio::test]
async fn stopping_node_drains_streams_and_rejects_new_ones() {
    let node = Echo::default();
    let mut peer = Peer::of(&node);
    peer.echo(1, "echo").await;
    // The node starts to stop. It tells the peer, and rejects the new stream 2.
    node.is_closed.send_replace(true);
    assert_eq!(
        peer.replies.next().await.unwrap().id,
        ForwardedResponse::STOPPING
    );
    let rejected = peer.step(2, StreamStep::Next, "echo").await;
    assert_eq!(rejected.problem, Some(ApiError::stopping().json()));
    // Stream 1 still works, and the connection ends when that stream does.
    peer.echo(1, "").await;
    peer.step(1, StreamStep::Finish, "").await;
    let last = peer.step(1, StreamStep::Next, "").await;
    assert!(!last.more && last.problem.is_none());
    assert!(peer.replies.next().await.is_none());
}

#[tokio::test]
async fn lost_connection_ends_its_handlers() {
    let node = Echo::default();
    let mut peer = Peer::of(&node);
    assert!(peer.step(1, StreamStep::Next, "endless").await.more);
    drop(peer.steps);
    assert!(peer.replies.next().await.is_none());
    node.running.closed().await;
}
