//! The connection over which a node forwards requests to another.
//!
//! It begins as an HTTP request for `/v1/propose`. After the upgrade, each side sends protobuf messages
//! behind their lengths, and all that have gathered go with one write.
//!
//! A request gets one reply. Unbounded responses use the HTTP/2 proxy instead (`group::proxy`).

mod messages;

pub use messages::{ForwardedRequest, Head, Operation, Reply, StreamStep};

use crate::limits::{FORWARDED_BATCH, FORWARDED_REPLY_BYTES, REQUEST};
use bytes::{Buf, BytesMut};
use futures_util::stream::{Stream, StreamExt, unfold};
use prost::Message;
use raftwerk_net::background;
use raftwerk_net::budget::ANSWERS;
use raftwerk_net::client::ClientError;
use raftwerk_net::limits::FORWARDED_REQUESTS;
use raftwerk_node::forward::Pending;
use std::iter::from_fn;
use std::pin::pin;
use std::sync::{Mutex, PoisonError};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

const ENDED: &str = "connection closed";

type Waiter = oneshot::Sender<Result<Reply, ClientError>>;
type Queued = (ForwardedRequest, Waiter);
type Queue = mpsc::Sender<Queued>;

/// The connection to a node, behind the term of `main` in which it was opened.
#[derive(Default)]
pub struct Forwarder {
    current: Mutex<Option<(u64, Queue)>>,
    purpose: Purpose,
}

/// What a connection carries.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Purpose {
    #[default]
    Requests,
    /// Long answers, which arrive no faster than the handlers find memory for them. Such an answer
    /// delays all that follow it.
    LongAnswers,
}

impl Forwarder {
    pub fn new(purpose: Purpose) -> Forwarder {
        Forwarder {
            purpose,
            ..Forwarder::default()
        }
    }

    /// Sends a forwarded request, with no time limit. `open` connects if needed, and anew in each term.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn send<F, S>(
        &self,
        term: u64,
        request: ForwardedRequest,
        open: impl FnOnce() -> F,
    ) -> Result<Reply, ClientError>
    where
        F: Future<Output = Result<S, ClientError>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        // A connection that was replaced ends when nobody can add to its queue, so that is not kept.
        let reply = enqueue(&self.queue(term, open), request).await?;
        reply.await
    }

    fn queue<F, S>(&self, term: u64, open: impl FnOnce() -> F) -> Queue
    where
        F: Future<Output = Result<S, ClientError>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        current.take_if(|(since, queue)| *since != term || queue.is_closed());
        let (_, queue) = current.get_or_insert_with(|| {
            let (queue, queued) = mpsc::channel(FORWARDED_REQUESTS as usize);
            let connection = connection(open(), queued, self.purpose);
            tokio::spawn(background::serve(connection));
            (term, queue)
        });
        queue.clone()
    }

    /// A forwarded request got no reply in time. The connection may be dead, so the next one opens another.
    pub fn distrust(&self) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// Gives a request its place in the queue, and returns its reply to come. If that is dropped before the
/// request has left, it is not sent.
async fn enqueue(
    queue: &Queue,
    request: ForwardedRequest,
) -> Result<impl Future<Output = Result<Reply, ClientError>> + use<>, ClientError> {
    let (waiter, reply) = oneshot::channel();
    if let Err(refused) = queue.try_send((request, waiter)) {
        let queued = Box::pin(queue.send(refused.into_inner())).await;
        queued.map_err(|_| ClientError::NotSent(ENDED.to_string()))?;
    }
    let broken = |_| Err(ClientError::Unknown("connection lost".to_string()));
    Ok(async move { reply.await.unwrap_or_else(broken) })
}

async fn connection(
    open: impl Future<Output = Result<impl AsyncRead + AsyncWrite, ClientError>>,
    mut queue: mpsc::Receiver<Queued>,
    purpose: Purpose,
) {
    let why = match open.await {
        Err(why) => why.to_string(),
        Ok(socket) => {
            exchange(socket, &mut queue, purpose).await;
            ENDED.to_string()
        }
    };
    queue.close();
    while let Some((_, waiter)) = queue.recv().await {
        let _ = waiter.send(Err(ClientError::NotSent(why.clone())));
    }
}

async fn exchange(
    socket: impl AsyncRead + AsyncWrite,
    queue: &mut mpsc::Receiver<Queued>,
    purpose: Purpose,
) {
    let (reader, mut writer) = tokio::io::split(socket);
    let waiters = Mutex::new(Pending::<Waiter>::default());
    let waiters = || waiters.lock().unwrap_or_else(PoisonError::into_inner);
    let mut batch = Vec::new();
    let send = async {
        // An idle connection ends before a firewall can forget it.
        while timeout(4 * REQUEST, queue.recv_many(&mut batch, FORWARDED_BATCH))
            .await
            .ok()?
            > 0
        {
            // The connections of clients first deliver what has arrived, so that it shares this write.
            yield_now().await;
            batch.extend(from_fn(|| queue.try_recv().ok()).take(FORWARDED_BATCH - batch.len()));
            let wanted = batch.drain(..).filter(|(_, waiter)| !waiter.is_closed());
            let bytes = encode(wanted.map(|(request, waiter)| {
                let id = waiters().sent(waiter);
                ForwardedRequest { id, ..request }
            }));
            write(&mut writer, &bytes).await?;
        }
        // Replies may still come.
        sleep(REQUEST).await;
        Some(())
    };
    let receive = async {
        let mut replies = pin!(messages::<Reply>(reader, FORWARDED_REPLY_BYTES));
        while let Some(reply) = replies.next().await {
            if reply.id == 0 {
                for waiter in waiters().ended() {
                    let _ = waiter.send(Err(ClientError::NotSent("it is stopping".to_string())));
                }
                return;
            }
            let Some(mut waiter) = waiters().replied(reply.id) else {
                continue;
            };
            if purpose == Purpose::LongAnswers {
                tokio::select! {
                    biased;
                    () = waiter.closed() => {}
                    _ = ANSWERS.wait(reply.answer.len()) => {}
                }
            }
            let _ = waiter.send(Ok(reply));
        }
    };
    tokio::select! {
        // What is not sent into a closed connection can be sent to the next leader.
        biased;
        () = receive => {}
        _ = send => {}
    }
    for (_, waiter) in batch {
        let _ = waiter.send(Err(ClientError::NotSent(ENDED.to_string())));
    }
}

/// The messages of the other side, until one is broken or longer than `limit`.
pub fn messages<M: Message + Default>(
    reader: impl AsyncRead + Unpin,
    limit: usize,
) -> impl Stream<Item = M> {
    unfold(
        (reader, BytesMut::new()),
        move |(mut reader, mut input)| async move {
            loop {
                if let Some((length, rest)) = input.split_first_chunk() {
                    let length = u32::from_be_bytes(*length) as usize;
                    if length > limit {
                        return None;
                    }
                    background::note(length);
                    if length <= rest.len() {
                        input.advance(4);
                        let message = M::decode(input.split_to(length).freeze()).ok()?;
                        return Some((message, (reader, input)));
                    }
                }
                input.reserve(16 << 10);
                reader
                    .read_buf(&mut input)
                    .await
                    .ok()
                    .filter(|read| *read > 0)?;
            }
        },
    )
}

/// The bytes of these messages.
pub fn encode(messages: impl IntoIterator<Item = impl Message>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(1_024);
    for message in messages {
        let length = message.encoded_len();
        background::note(length);
        bytes.extend((length as u32).to_be_bytes());
        message.encode(&mut bytes).expect("a vector grows");
    }
    bytes
}

/// Sends bytes. `None`: the connection is broken, or the other side does not read.
pub async fn write(writer: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> Option<()> {
    let sent = async { writer.write_all(bytes).await.and(writer.flush().await) };
    timeout(REQUEST, sent).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_farewell_proves_that_a_request_was_not_executed() {
        for ids in [vec![2, 0], vec![2]] {
            let (near, mut far) = tokio::io::duplex(7);
            let (queue, mut queued) = mpsc::channel(2);
            let [first, second] = [(); 2].map(|()| {
                let (waiter, reply) = oneshot::channel();
                queue
                    .try_send((ForwardedRequest::default(), waiter))
                    .unwrap();
                reply
            });
            tokio::spawn(async move { exchange(near, &mut queued, Purpose::Requests).await });
            assert_eq!(
                messages::<ForwardedRequest>(&mut far, 9)
                    .take(2)
                    .count()
                    .await,
                2
            );
            let replies = ids.iter().map(|&id| Reply {
                id,
                ..Reply::default()
            });
            write(&mut far, &encode(replies)).await.unwrap();
            drop(far);
            assert_eq!(second.await.unwrap().unwrap().id, 2);
            assert_eq!(
                matches!(first.await, Ok(Err(ClientError::NotSent(_)))),
                ids.contains(&0)
            );
        }
    }
}
