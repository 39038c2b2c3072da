//! Flow control for d4c2f89d's streams. The sender pulls one chunk at a time; a task per stream drives
//! the handler and buffers the few responses that have not been requested yet.

#[cfg(test)]
mod tests;

use crate::forwarding::{ForwardedRequest, Reply, StreamStep};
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
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeMap;
use std::future::ready;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// Streams that a node serves for another at the same time.
const FORWARDED_STREAMS: usize = ETCD_CALLS + raftwerk_net::limits::WATCHES;
/// Uncharged bytes that a stream may buffer for its client.
const STREAM_PIECE_BYTES: usize = 64 << 10;
/// Bytes of a longer response that come with one reply.
const STREAM_LARGE_PIECE_BYTES: usize = 1 << 20;
/// The streams of a node that has not even sent a ping for this long are ended.
const STREAMS_SILENCE: Duration = Duration::from_secs(60);

/// Why a stream ended early.
pub enum StreamError {
    Problem(ApiError),
    Status(Status),
    /// The outcome is unknown.
    Broken,
}

impl StreamError {
    fn into_reply(self) -> Reply {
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
}

/// The responses of a handler. An error ends them.
pub type Source = BoxStream<'static, Result<Outgoing, StreamError>>;

/// A handler that has begun.
pub struct Opened {
    pub source: Source,
    /// Its responses are the texts of events, which hold their memory themselves.
    pub has_events: bool,
}

/// The node whose handlers serve the streams.
pub trait Handlers {
    /// The responses to the request that opens a stream, and to the messages that follow it.
    fn open(&self, request: ForwardedRequest, messages: Messages) -> Opened;

    /// Returns when it takes no more streams.
    fn closed(&self) -> impl Future<Output = ()> + Send;
}

/// What a step brings, and where its reply goes.
type Step<T> = (T, oneshot::Sender<Reply>);

/// The streams of one connection. They end with it.
#[derive(Default)]
struct Streams {
    open: BTreeMap<u64, OpenStream>,
    /// Each returns the number of its stream.
    tasks: JoinSet<u64>,
    /// The sender was told that this node stops.
    is_stopping: bool,
}

/// The ways into the task of a stream.
struct OpenStream {
    /// The most bytes of the next piece.
    asks: mpsc::Sender<Step<usize>>,
    messages: Option<mpsc::Sender<Step<Bytes>>>,
}

/// The replies to these requests, until the sender is silent, or this node stops and its streams have ended.
pub fn replies(
    handlers: &impl Handlers,
    requests: impl Stream<Item = ForwardedRequest> + Unpin,
) -> impl Stream<Item = Reply> {
    let steps = stream::unfold(
        (Streams::default(), requests),
        move |(mut streams, mut requests)| async move {
            let request = loop {
                let is_idle = streams.tasks.is_empty();
                tokio::select! {
                    biased;
                    Some(Ok(ended)) = streams.tasks.join_next() => drop(streams.open.remove(&ended)),
                    () = handlers.closed(), if is_idle || !streams.is_stopping => {
                        if is_idle {
                            return None;
                        }
                        streams.is_stopping = true;
                        let notice = Reply { id: Reply::STOPPING, ..Reply::default() };
                        return Some((ready(notice).left_future(), (streams, requests)));
                    }
                    request = timeout(STREAMS_SILENCE, requests.next()) => break request.ok()??,
                }
            };
            let (id, (waiter, reply)) = (request.id, oneshot::channel());
            streams.take(handlers, request, waiter);
            let reply = reply.map(move |reply| Reply {
                id,
                ..reply.unwrap_or_else(|_| StreamError::Broken.into_reply())
            });
            Some((reply.right_future(), (streams, requests)))
        },
    );
    // A stream may wait for a piece and for its handler, and there must still be room to close it.
    steps.buffer_unordered(3 * FORWARDED_STREAMS)
}

impl Streams {
    /// Handles a step. If it is unexpected or its stream has ended, the waiter is dropped.
    fn take(
        &mut self,
        handlers: &impl Handlers,
        request: ForwardedRequest,
        waiter: oneshot::Sender<Reply>,
    ) {
        let (number, step, most) = (request.stream, request.step(), request.most_bytes as usize);
        let payload = request.payload.clone();
        if !request.head.is_empty()
            && let Err(why) = self.begin(handlers, request)
        {
            return drop(waiter.send(StreamError::Problem(why).into_reply()));
        }
        match (step, self.open.get_mut(&number)) {
            (StreamStep::Next, Some(open)) => {
                let _ = open
                    .asks
                    .try_send((most.min(STREAM_LARGE_PIECE_BYTES), waiter));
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

    fn begin(
        &mut self,
        handlers: &impl Handlers,
        request: ForwardedRequest,
    ) -> Result<(), ApiError> {
        if self.is_stopping {
            return Err(ApiError::stopping());
        }
        if self.tasks.len() >= FORWARDED_STREAMS {
            let why = format!(
                "the limit of {FORWARDED_STREAMS} forwarded streams is reached. Nothing was done; \
                 use a node that hosts a replica"
            );
            return Err(ApiError::new(ErrorKind::Overloaded, why));
        }
        let ((asks, asked), (messages, sent)) = (mpsc::channel(1), mpsc::channel(1));
        let (number, messages) = (request.stream, Some(messages));
        let opened = handlers.open(request, counted(sent));
        let task = background::serve(share::inherit(respond(opened, asked).map(drop)));
        self.tasks.spawn(task.map(move |()| number));
        self.open.insert(number, OpenStream { asks, messages });
        Ok(())
    }
}

/// The client's messages. The sender counts the memory of each until this node does.
fn counted(sent: mpsc::Receiver<Step<Bytes>>) -> Messages {
    let next = |mut sent: mpsc::Receiver<Step<Bytes>>| async move {
        let (message, waiter) = sent.recv().await?;
        let part = INBOUND.take(message.len()).await.ok_or(BUSY);
        let _ = waiter.send(Reply::default());
        Some((part.map(|part| part.hold(message)), sent))
    };
    stream::unfold(sent, next).boxed()
}

/// Hands out the responses in pieces, until they end or the stream is closed.
async fn respond(opened: Opened, mut asks: mpsc::Receiver<Step<usize>>) -> Option<()> {
    let Opened {
        mut source,
        has_events,
    } = opened;
    let (mut unsent, mut ask, mut last) = (Unsent::default(), None, None);
    loop {
        let has_room = last.is_none() && unsent.has_room(ask.is_some());
        let has_output = !unsent.short.is_empty() || unsent.large.is_some() || last.is_some();
        let delivery = unsent.large.as_mut().map(|large| &large.delivery);
        tokio::select! {
            biased;
            // Before the source: a handler must not take a stream that is closed for one that is finished.
            asked = asks.recv() => ask = Some(asked?),
            response = source.next(), if has_room => match response {
                Some(Ok(response)) => unsent.add(response),
                Some(Err(why)) => last = Some(why.into_reply()),
                None => last = Some(Reply::default()),
            },
            Some((most, waiter)) = async { ask.take() }, if has_output => {
                let answer = unsent.piece(most)?;
                if let Some(last) = last.take_if(|_| unsent.short.is_empty()) {
                    return waiter.send(Reply { answer, ..last }).ok();
                }
                let more = true;
                waiter.send(Reply { answer, more, ..Reply::default() }).ok()?;
            }
            () = stalled(delivery, has_events) => return None,
        }
    }
}

/// Responses that wait for the sender, each behind its length.
#[derive(Default)]
struct Unsent {
    short: BytesMut,
    /// It follows the short ones, and is made while it is sent.
    large: Option<Large>,
}

struct Large {
    response: Outgoing,
    /// What is left of its current piece, and of all of it.
    piece: Bytes,
    left: usize,
    delivery: Delivery,
}

impl Unsent {
    /// The memory of short responses is not counted, so few of them wait unless they are about to leave.
    fn has_room(&self, is_asked_for: bool) -> bool {
        let most = if is_asked_for {
            STREAM_PIECE_BYTES
        } else {
            BUDGET_SMALL
        };
        self.large.is_none() && self.short.len() < most
    }

    fn add(&mut self, response: Outgoing) {
        let left = response.length();
        self.short.put_u32(left as u32);
        if left <= BUDGET_SMALL {
            return self.short.extend(response);
        }
        self.large = Some(Large {
            delivery: Delivery::new(response.reservation.clone(), Instant::now()),
            response,
            piece: Bytes::new(),
            left,
        });
    }

    /// The next bytes. `None`: they were read too slowly, and others wait for their memory.
    fn piece(&mut self, most: usize) -> Option<Bytes> {
        let mut piece = std::mem::take(&mut self.short);
        self.short = piece.split_off(most.min(piece.len()));
        while let Some(large) = self.large.as_mut().filter(|_| piece.len() < most) {
            if large.delivery.is_overdue() {
                return None;
            }
            background::note(large.response.length());
            if large.piece.is_empty() {
                large.piece = large.response.next()?;
            }
            let length = large.piece.len().min(most - piece.len());
            piece.extend_from_slice(&large.piece.split_to(length));
            large.delivery.advance(length);
            large.left -= length;
            self.large.take_if(|large| large.left == 0);
        }
        if self.short.is_empty() {
            // A stream that waits keeps no buffer.
            self.short = BytesMut::new();
        }
        Some(piece.freeze())
    }
}

/// Completes when a pending large response hits the slow-reader timeout.
async fn stalled(delivery: Option<&Delivery>, has_events: bool) {
    let Some(delivery) = delivery else {
        return std::future::pending().await;
    };
    delivery.stalled(has_events).await;
}
