//! The sender's side of a stream: an answer that has no bound, and the messages that its client adds.
//!
//! Each step is an ordinary forwarded request. The sender asks for one piece at a time, and passes on one
//! message at a time, so a slow client holds up no other stream. `crate::forwarded::streams` is the other side.

use super::{ForwardedRequest, Forwarder, Queue, Queued, Reply, StreamStep, enqueue};
use crate::limits::{CONNECT, STREAM_LONG_PIECE_BYTES, STREAM_PIECE_BYTES};
use bytes::{Buf, Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use raftwerk_net::budget::{ANSWERS, Part};
use raftwerk_net::client::ClientError;
use raftwerk_net::grpc::{Code, Status};
use raftwerk_net::limits::{FORWARD_LIVE, FORWARD_SILENCE};
use raftwerk_net::problem::ApiError;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

static LAST_STREAM: AtomicU64 = AtomicU64::new(0);

/// Why a stream has ended early.
#[derive(Debug)]
pub enum StreamError {
    /// The other node has ended it with an error of the HTTP API.
    Problem(ApiError),
    /// Or with one of the etcd API.
    Status(Status),
    /// It has ended without a reason, so what it asked for may have been executed.
    Broken,
}

/// The side of a stream that takes the client's messages.
#[derive(Clone)]
pub struct Requests {
    queue: Queue,
    stream: u64,
}

/// The side that has the responses. Dropping it ends the stream.
pub struct Responses {
    requests: Requests,
    /// The reply to the request that has opened the stream.
    first: Option<BoxFuture<'static, Result<Reply, ClientError>>>,
    input: BytesMut,
    /// The last reply, without its piece.
    last: Option<Reply>,
}

impl Forwarder {
    /// Opens a stream with the request that has its head. Only a new connection is waited for.
    ///
    /// # Errors
    /// Why the other node cannot be reached.
    pub async fn stream<F, S>(
        &self,
        request: ForwardedRequest,
        open: impl FnOnce() -> F,
    ) -> Result<(Requests, Responses), ClientError>
    where
        F: Future<Output = Result<S, ClientError>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        // Streams outlast terms.
        let queue = self.queue(0, open);
        if self.heard.replies.load(Relaxed) == 0 {
            let late = |_| ClientError::NotSent("it does not respond".to_string());
            let answered = timeout(CONNECT, enqueue(&queue, ping()).await?).await;
            answered.map_err(late)??;
        }
        if self.heard.is_stopping.load(Relaxed) {
            return Err(ClientError::NotSent("it is stopping".to_string()));
        }
        let stream = LAST_STREAM.fetch_add(1, Relaxed) + 1;
        let request = ForwardedRequest {
            step: Some(StreamStep::Next.into()),
            stream,
            most_bytes: STREAM_PIECE_BYTES as u32,
            ..request
        };
        let first = Some(enqueue(&queue, request).await?.boxed());
        let requests = Requests { queue, stream };
        let responses = Responses {
            requests: requests.clone(),
            first,
            input: BytesMut::new(),
            last: None,
        };
        Ok((requests, responses))
    }
}

// If a stream has ended, nothing is sent, and its responses say why.
impl Requests {
    /// Returns when the other node has taken the message. Until then, it keeps its memory here.
    pub async fn send(&self, message: Bytes) {
        let request = ForwardedRequest {
            payload: message.clone(),
            ..self.request(StreamStep::Send)
        };
        let _ = self.ask(request).await;
    }

    /// Says that no message follows.
    pub async fn finish(self) {
        let _ = self.ask(self.request(StreamStep::Finish)).await;
    }

    fn request(&self, step: StreamStep) -> ForwardedRequest {
        ForwardedRequest {
            step: Some(step.into()),
            stream: self.stream,
            ..ForwardedRequest::default()
        }
    }

    async fn ask(&self, request: ForwardedRequest) -> Result<Reply, ClientError> {
        enqueue(&self.queue, request).await?.await
    }
}

impl Responses {
    /// The next response with its memory; `None`: this was all. Until there is memory for a long one,
    /// the other node keeps it.
    ///
    /// # Errors
    /// How the stream has failed.
    pub async fn next(&mut self) -> Result<Option<(Bytes, Part)>, StreamError> {
        if !self.fill(size_of::<u32>()).await? {
            return Ok(None);
        }
        let length = self.input.get_u32() as usize;
        let part = ANSWERS.wait(length).await;
        self.input.reserve(length.saturating_sub(self.input.len()));
        if !self.fill(length).await? {
            return Err(StreamError::Broken);
        }
        let response = self.input.split_to(length).freeze();
        if part.is_counted() {
            // Otherwise the stream would keep the buffer after the response is gone.
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(Some((response, part)))
    }

    /// Receives until the input has this many bytes. False: the stream has ended well before.
    async fn fill(&mut self, bytes: usize) -> Result<bool, StreamError> {
        while self.input.len() < bytes {
            if let Some(last) = &self.last {
                return StreamError::of(last).map_or(Ok(false), Err);
            }
            let most = match bytes - self.input.len() {
                missing if bytes > STREAM_PIECE_BYTES => missing.min(STREAM_LONG_PIECE_BYTES),
                _ => STREAM_PIECE_BYTES,
            };
            let next = ForwardedRequest {
                most_bytes: most as u32,
                ..self.requests.request(StreamStep::Next)
            };
            let reply = match self.first.take() {
                Some(first) => match first.await {
                    Err(ClientError::NotSent(_)) => {
                        return Err(StreamError::Problem(ApiError::stopping()));
                    }
                    reply => reply,
                },
                None => self.requests.ask(next).await,
            };
            let mut reply = reply.map_err(|_| StreamError::Broken)?;
            self.input
                .extend_from_slice(&std::mem::take(&mut reply.answer));
            self.last = (!reply.more).then_some(reply);
        }
        Ok(true)
    }
}

impl Drop for Responses {
    fn drop(&mut self) {
        if let (None, Ok(runtime)) = (&self.last, Handle::try_current()) {
            let requests = self.requests.clone();
            runtime.spawn(async move { requests.ask(requests.request(StreamStep::Close)).await });
        }
    }
}

impl StreamError {
    /// The last reply of a stream that ends with it.
    pub fn into_reply(self) -> Reply {
        let (problem, grpc_code) = match self {
            StreamError::Problem(error) => (error.json(), None),
            StreamError::Status(status) => (status.message.into(), Some(status.code as u32)),
            StreamError::Broken => (String::new(), None),
        };
        Reply {
            problem: Some(problem),
            grpc_code,
            ..Reply::default()
        }
    }

    /// The reverse; `None`: the stream has ended well.
    fn of(last: &Reply) -> Option<StreamError> {
        let text = last.problem.as_ref()?;
        Some(match last.grpc_code {
            Some(code) => StreamError::Status(Code::of(code as u8).because(text)),
            None => serde_json::from_str(text).map_or(StreamError::Broken, |problem| {
                StreamError::Problem(ApiError::from_problem(problem))
            }),
        })
    }
}

fn ping() -> ForwardedRequest {
    ForwardedRequest {
        step: Some(StreamStep::Close.into()),
        ..ForwardedRequest::default()
    }
}

/// Returns when the other node has not answered a ping in time. Any other reply will do, since a ping may
/// wait behind long messages.
pub(super) async fn silence(queue: mpsc::WeakSender<Queued>, heard: &AtomicU64) {
    loop {
        sleep(FORWARD_LIVE).await;
        let before = heard.load(Relaxed);
        let Some(queue) = queue.upgrade() else {
            return;
        };
        let answered = async { enqueue(&queue, ping()).await?.await };
        let _ = timeout(FORWARD_SILENCE, answered).await;
        if heard.load(Relaxed) == before {
            return;
        }
    }
}
