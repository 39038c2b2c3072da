//! Flow control for the streams that nodes of feature level 6 forward.
//!
//! The peer drives a stream with requests called *steps* ([`StreamStep`]): `Next` pulls a chunk of
//! responses, `Send` delivers a client message, `Finish` ends the client's messages, and `Close`
//! ends the stream. A task per stream runs the handler, and buffers the few responses that the peer
//! has not pulled yet.

#[cfg(test)]
mod tests;

use crate::forwarding::{ForwardedRequest, ForwardedResponse, StreamStep};
use crate::limits::ETCD_CALLS;
use bytes::{BufMut, Bytes, BytesMut};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, Stream, StreamExt};
use raftwerk_net::background;
use raftwerk_net::budget::delivery::Delivery;
use raftwerk_net::budget::{INBOUND, share};
use raftwerk_net::grpc::errors::BUSY;
use raftwerk_net::grpc::{Messages, Outgoing, Status};
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use std::collections::BTreeMap;
use std::future::ready;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// The maximum number of concurrent streams on one connection.
const FORWARDED_STREAMS: usize = ETCD_CALLS + raftwerk_net::limits::WATCHES;
/// The bytes that a stream may buffer for its client without reserving memory.
const STREAM_CHUNK_BYTES: usize = 64 << 10;
/// The chunk size for large responses.
const STREAM_LARGE_CHUNK_BYTES: usize = 1 << 20;
/// A peer's streams are closed if it sends nothing, not even a ping, for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Why a stream ended early.
pub enum StreamError {
    Problem(ApiError),
    Status(Status),
    /// The outcome is unknown.
    Broken,
}

impl StreamError {
    fn into_reply(self) -> ForwardedResponse {
        let (problem, grpc_code) = match self {
            StreamError::Problem(error) => (error.json(), None),
            StreamError::Status(status) => (status.message.into(), Some(status.code as u32)),
            StreamError::Broken => (String::new(), None),
        };
        ForwardedResponse {
            problem: Some(problem),
            grpc_code,
            ..ForwardedResponse::default()
        }
    }
}

/// The responses of a handler. An error ends them.
pub type Source = BoxStream<'static, Result<Outgoing, StreamError>>;

/// A running handler.
pub struct Opened {
    pub source: Source,
    /// The responses are watch events. Their memory is reserved elsewhere, so they carry no
    /// reservation. This flag gives them the same slow-reader timeout as responses that do.
    pub is_watch: bool,
}

/// The node whose handlers serve the streams.
pub trait Handlers {
    /// The responses to the request that opens a stream, and to the messages that follow it.
    fn open(&self, request: ForwardedRequest, messages: Messages) -> Opened;

    /// Completes when the node stops accepting streams.
    fn closed(&self) -> impl Future<Output = ()> + Send;
}

/// A request from the peer that waits for a stream's task: its argument, and the channel for its
/// reply.
type PendingStep<T> = (T, oneshot::Sender<ForwardedResponse>);

/// The streams of one connection. They end with it.
#[derive(Default)]
struct Streams {
    open: BTreeMap<u64, OpenStream>,
    /// Each task returns its stream ID.
    tasks: JoinSet<u64>,
    /// The peer has been told that this node is stopping.
    is_stopping: bool,
}

/// The channels to a stream's task.
struct OpenStream {
    /// Requests for the next chunk, each with its maximum size.
    pulls: mpsc::Sender<PendingStep<usize>>,
    /// The client's messages. `None` once the client has finished sending.
    messages: Option<mpsc::Sender<PendingStep<Bytes>>>,
}

/// Serves the streams of one connection. Each request is one step of a stream, such as "send the
/// next chunk". Ends when the peer closes the connection or times out, or when this node is
/// stopping and all streams have ended.
pub fn replies(
    handlers: &impl Handlers,
    requests: impl Stream<Item = ForwardedRequest> + Unpin,
) -> impl Stream<Item = ForwardedResponse> {
    // Yields one future per step, which resolves to that step's reply.
    let steps = stream::unfold(
        (Streams::default(), requests),
        move |(mut streams, mut requests)| async move {
            let request = loop {
                let is_idle = streams.tasks.is_empty();
                tokio::select! {
                    biased;
                    Some(Ok(ended)) = streams.tasks.join_next() => drop(streams.open.remove(&ended)),
                    // The node is stopping. Tell the peer once, and end when the last stream has
                    // ended.
                    () = handlers.closed(), if is_idle || !streams.is_stopping => {
                        if is_idle {
                            return None;
                        }
                        streams.is_stopping = true;
                        let notice = ForwardedResponse { id: ForwardedResponse::STOPPING, ..ForwardedResponse::default() };
                        return Some((ready(notice).left_future(), (streams, requests)));
                    }
                    request = timeout(IDLE_TIMEOUT, requests.next()) => break request.ok()??,
                }
            };
            let id = request.id;
            let (waiter, reply) = oneshot::channel();
            streams.handle_step(handlers, request, waiter);
            let reply = reply.map(move |reply| ForwardedResponse {
                id,
                ..reply.unwrap_or_else(|_| StreamError::Broken.into_reply())
            });
            Some((reply.right_future(), (streams, requests)))
        },
    );
    // Each stream may have a `Next` and a `Send` pending, and must still be able to receive a
    // `Close`.
    steps.buffer_unordered(3 * FORWARDED_STREAMS)
}

impl Streams {
    /// Passes one request to its stream's task. If the request is unexpected, its stream has ended
    /// or it needs no result, `waiter` is dropped, and the peer gets [`StreamError::Broken`].
    fn handle_step(
        &mut self,
        handlers: &impl Handlers,
        request: ForwardedRequest,
        waiter: oneshot::Sender<ForwardedResponse>,
    ) {
        let number = request.stream;
        let step = request.step();
        let max_bytes = request.max_bytes as usize;
        let payload = request.payload.clone();
        // A request whose `head` names an operation opens a new stream.
        if !request.head.is_empty()
            && let Err(err) = self.begin(handlers, request)
        {
            return drop(waiter.send(StreamError::Problem(err).into_reply()));
        }
        // `Next` requests a chunk of responses, and `Send` delivers a client message. The stream's
        // task replies to those through `waiter`. `Finish` ends the input, and `Close` the stream.
        match (step, self.open.get_mut(&number)) {
            (StreamStep::Next, Some(open)) => {
                let _ = open
                    .pulls
                    .try_send((max_bytes.min(STREAM_LARGE_CHUNK_BYTES), waiter));
            }
            (
                StreamStep::Send,
                Some(OpenStream {
                    messages: Some(messages),
                    ..
                }),
            ) => {
                let _ = messages.try_send((payload, waiter));
            }
            (StreamStep::Finish, Some(open)) => open.messages = None,
            (StreamStep::Close, _) => drop(self.open.remove(&number)),
            _ => {}
        }
    }

    /// Opens the stream that `request` names, and starts its task.
    fn begin(
        &mut self,
        handlers: &impl Handlers,
        request: ForwardedRequest,
    ) -> Result<(), ApiError> {
        if self.is_stopping {
            return Err(ApiError::stopping());
        }
        if self.tasks.len() >= FORWARDED_STREAMS {
            let message = format!(
                "the limit of {FORWARDED_STREAMS} forwarded streams is reached. Nothing was done; \
                 use a node that hosts a replica"
            );
            return Err(Limit::Requests.overloaded(message));
        }
        let (pulls, pull_requests) = mpsc::channel(1);
        let (messages, sent) = mpsc::channel(1);
        let number = request.stream;
        let messages = Some(messages);
        let opened = handlers.open(request, reserved_messages(sent));
        let task = background::serve(share::inherit(respond(opened, pull_requests).map(drop)));
        self.tasks.spawn(task.map(move |()| number));
        self.open.insert(number, OpenStream { pulls, messages });
        Ok(())
    }
}

/// The client's messages, as a stream for the handler. A message is acknowledged once this node has
/// reserved memory for it. Until then, the peer keeps its own reservation.
fn reserved_messages(sent: mpsc::Receiver<PendingStep<Bytes>>) -> Messages {
    let next = |mut sent: mpsc::Receiver<PendingStep<Bytes>>| async move {
        let (message, waiter) = sent.recv().await?;
        let reservation = INBOUND.wait_with_timeout(message.len()).await;
        let reservation = reservation.ok_or_else(|| Limit::RequestMemory.reject(BUSY));
        // An empty response acknowledges the message.
        let _ = waiter.send(ForwardedResponse::default());
        Some((
            reservation.map(|reservation| reservation.attach_to(message)),
            sent,
        ))
    };
    stream::unfold(sent, next).boxed()
}

/// Sends a handler's responses in chunks on request, until they end or the stream is closed.
async fn respond(opened: Opened, mut pulls: mpsc::Receiver<PendingStep<usize>>) -> Option<()> {
    let Opened {
        mut source,
        is_watch,
    } = opened;
    let mut unsent = Unsent::default();
    // The peer's outstanding request for a chunk: its size limit and reply channel.
    let mut pending_pull = None;
    // The final reply, once the handler has finished or failed.
    let mut final_reply = None;
    loop {
        let has_capacity = final_reply.is_none() && unsent.has_capacity(pending_pull.is_some());
        let has_output =
            !unsent.small.is_empty() || unsent.large.is_some() || final_reply.is_some();
        let delivery = unsent.large.as_mut().map(|large| &large.delivery);
        tokio::select! {
            biased;
            // Poll this branch first, so that a closed stream ends the task at once. Otherwise the
            // handler would see its input end, and assume that the client had finished sending.
            next = pulls.recv() => pending_pull = Some(next?),
            response = source.next(), if has_capacity => match response {
                Some(Ok(response)) => unsent.add(response),
                Some(Err(err)) => final_reply = Some(err.into_reply()),
                None => final_reply = Some(ForwardedResponse::default()),
            },
            // The peer has requested a chunk, and there is something to send. The final reply goes
            // with the chunk that empties `unsent`. Checking `unsent.small` is enough for that: the
            // handler is not polled, and so cannot finish, while `unsent.large` is set.
            Some((max_bytes, waiter)) = async { pending_pull.take() }, if has_output => {
                let result = unsent.next_chunk(max_bytes)?;
                if let Some(final_reply) = final_reply.take_if(|_| unsent.small.is_empty()) {
                    return waiter.send(ForwardedResponse { result, ..final_reply }).ok();
                }
                let more = true;
                waiter.send(ForwardedResponse { result, more, ..ForwardedResponse::default() }).ok()?;
            }
            () = stalled(delivery, is_watch) => return None,
        }
    }
}

/// Length-prefixed responses that the peer has not pulled yet.
#[derive(Default)]
struct Unsent {
    small: BytesMut,
    /// A large response, which follows the small ones and is encoded as it is sent.
    large: Option<Large>,
}

struct Large {
    response: Outgoing,
    /// The unsent part of the current chunk.
    chunk: Bytes,
    /// The unsent bytes of the whole response.
    unsent_bytes: usize,
    delivery: Delivery,
}

impl Unsent {
    /// Whether another response may be buffered. Small responses do not count toward the memory
    /// budget, so only a few are buffered, unless the peer is already waiting for a chunk
    /// (`is_requested`).
    fn has_capacity(&self, is_requested: bool) -> bool {
        let max_bytes = if is_requested {
            STREAM_CHUNK_BYTES
        } else {
            BUDGET_SMALL
        };
        self.large.is_none() && self.small.len() < max_bytes
    }

    fn add(&mut self, response: Outgoing) {
        let unsent_bytes = response.length();
        // The length prefix always goes in `small`, even for a large response.
        self.small.put_u32(unsent_bytes as u32);
        if unsent_bytes <= BUDGET_SMALL {
            return self.small.extend(response);
        }
        self.large = Some(Large {
            delivery: Delivery::new(response.reservation.clone(), Instant::now())
                .holding_copy(response.holds_copy),
            response,
            chunk: Bytes::new(),
            unsent_bytes,
        });
    }

    /// Takes up to `max_bytes` for the peer: first the small responses, and then part of the large
    /// one. Returns `None` if the peer reads too slowly while other requests wait for the memory.
    fn next_chunk(&mut self, max_bytes: usize) -> Option<Bytes> {
        // Move the first `max_bytes` of `small` to `chunk`.
        let mut chunk = std::mem::take(&mut self.small);
        self.small = chunk.split_off(max_bytes.min(chunk.len()));
        while let Some(large) = self.large.as_mut().filter(|_| chunk.len() < max_bytes) {
            if large.delivery.is_overdue() {
                return Limit::SlowReader.reject(None);
            }
            // A task that handles large messages is moved to a background thread.
            background::report_message_size(large.response.length());
            if large.chunk.is_empty() {
                large.chunk = large.response.next()?;
            }
            let length = large.chunk.len().min(max_bytes - chunk.len());
            chunk.extend_from_slice(&large.chunk.split_to(length));
            large.delivery.advance(length);
            large.unsent_bytes -= length;
            if large.unsent_bytes == 0 {
                self.large = None;
            }
        }
        if self.small.is_empty() {
            // Free the buffer, so that an idle stream holds no memory.
            self.small = BytesMut::new();
        }
        Some(chunk.freeze())
    }
}

/// Completes when the peer has not pulled any of a large response for too long. Never completes if
/// no large response is pending.
async fn stalled(delivery: Option<&Delivery>, is_watch: bool) {
    let Some(delivery) = delivery else {
        return std::future::pending().await;
    };
    delivery.stalled(is_watch).await;
    Limit::SlowReader.record();
}
