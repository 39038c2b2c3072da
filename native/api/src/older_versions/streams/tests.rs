//! Replays the steps that d4c2f89d sends against an echo handler.

use super::*;
use futures_util::TryStreamExt;
use std::pin::pin;

struct Echo;

impl Handlers for Echo {
    fn open(&self, _: ForwardedRequest, messages: Messages) -> Opened {
        let echo = messages.map_ok(Outgoing::from).map_err(StreamError::Status);
        Opened {
            source: echo.boxed(),
            has_events: false,
        }
    }

    async fn closed(&self) {
        std::future::pending().await
    }
}

#[tokio::test]
async fn a_message_of_any_length_returns_in_bounded_chunks() {
    for length in [
        0,
        BUDGET_SMALL,
        BUDGET_SMALL + 1,
        STREAM_PIECE_BYTES,
        3 << 20,
    ] {
        let message = Bytes::from_iter((0..length).map(|at| (at % 251) as u8));
        let (sender, mut steps) = mpsc::channel(3);
        let send = |step: StreamStep, head: &'static str| {
            let request = ForwardedRequest {
                id: step as u64,
                step: Some(step.into()),
                stream: 1,
                most_bytes: STREAM_PIECE_BYTES as u32,
                head: head.into(),
                payload: message.clone(),
                ..ForwardedRequest::default()
            };
            sender.try_send(request).unwrap();
        };
        send(StreamStep::Next, "echo");
        send(StreamStep::Send, "");
        send(StreamStep::Finish, "");
        let replies = replies(&Echo, stream::poll_fn(|cx| steps.poll_recv(cx)));
        let mut chunks = pin!(replies.filter(|reply| ready(reply.id == StreamStep::Next as u64)));
        let mut received = Vec::new();
        loop {
            let chunk = chunks.next().await.unwrap();
            assert!(chunk.problem.is_none() && chunk.answer.len() <= STREAM_PIECE_BYTES);
            received.extend_from_slice(&chunk.answer);
            if !chunk.more {
                break;
            }
            send(StreamStep::Next, "");
        }
        assert_eq!(received[..4], (length as u32).to_be_bytes());
        assert!(received[4..] == message[..], "{length}");
    }
}
