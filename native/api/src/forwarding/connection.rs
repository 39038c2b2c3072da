//! One outgoing forwarding connection. It reports each request as completed, not sent, or unknown.

use super::{ForwardedRequest, Reply, STALE_SETTINGS, encode, messages, write};
use crate::group::{Kind, stale_settings};
use crate::limits::{CONNECT, FORWARD, FORWARDED_BATCH, FORWARDED_REPLY_BYTES, REQUEST};
use futures_util::StreamExt;
use hyper_util::rt::TokioIo;
use raftwerk_channels::call::{Envelope, ForwardResult, Lane};
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_net::budget::OUTBOUND;
use raftwerk_net::client::{Client, Limits};
use raftwerk_net::listener::{FORWARDING_PATH, FORWARDING_PROTOCOL};
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::{Outcome, Pending};
use raftwerk_node::node::AttemptId;
use raftwerk_wire::client::Problem;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use std::iter::from_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

const CLOSED: &str = "connection closed";
/// How often a response that is waiting for memory checks whether its request was cancelled.
const CANCEL_CHECK: Duration = Duration::from_millis(50);

/// How long responses may still arrive after the last request. An idle connection closes after four times
/// as long, before a firewall can forget it.
const LINGER: Duration = REQUEST;

pub(super) type Queued = (ForwardedRequest, Waiter);

/// A request that has no result yet.
pub(super) struct Waiter {
    pub kind: Kind,
    pub envelope: Weak<Envelope>,
    pub recipient: Recipient,
}

pub(super) enum Recipient {
    /// The event loop, for this attempt at this peer.
    Node(Arc<Inbox>, AttemptId, u64),
    Task(oneshot::Sender<ForwardResult>),
}

impl Waiter {
    pub fn not_sent(self, reason: &str) {
        let message = format!("cannot reach the leader ({reason}). Nothing was done; try again");
        self.fail(
            Outcome::NotExecuted,
            &ApiError::new(ErrorKind::NoLeader, message),
        );
    }

    pub fn fail(self, outcome: Outcome, error: &ApiError) {
        self.finish(Err(Box::new((outcome, error.problem().clone()))));
    }

    fn replied(self, reply: Reply) {
        match reply
            .problem
            .as_deref()
            .map(serde_json::from_str::<Problem>)
        {
            None => self.finish(Ok(Box::new(reply))),
            Some(Ok(problem)) if problem.error_kind() == STALE_SETTINGS => {
                self.fail(Outcome::Rejected, &stale_settings());
            }
            Some(Ok(problem)) => self.finish(Err(Box::new((
                Outcome::of_reported(problem.error_kind()),
                problem,
            )))),
            Some(Err(_)) => {
                let error = self.kind.unreadable();
                self.fail(Outcome::Unknown, &error);
            }
        }
    }

    fn finish(self, result: ForwardResult) {
        match self.recipient {
            Recipient::Node(inbox, attempt, peer) => {
                inbox.urgent(Urgent::Forwarded(attempt, peer, result))
            }
            Recipient::Task(reply) => drop(reply.send(result)),
        }
    }

    fn is_cancelled(&self) -> bool {
        self.envelope.strong_count() == 0
    }

    /// A task has its own timeout, which may be far longer than the event loop's.
    fn keeps_connection(&self) -> bool {
        matches!(self.recipient, Recipient::Task(_)) && !self.is_cancelled()
    }
}

/// Connects, and serves the queue until either side closes.
pub(super) async fn run(
    client: Client,
    url: Option<PeerUrl>,
    lane: Lane,
    mut queue: mpsc::UnboundedReceiver<Queued>,
) {
    let limits = Limits {
        connect: CONNECT,
        total: FORWARD,
        ..Limits::default()
    };
    let reason = match url {
        None => "its address is unknown".to_string(),
        Some(url) => match client
            .upgrade(&url, FORWARDING_PATH, FORWARDING_PROTOCOL, limits)
            .await
        {
            Err(err) => err.to_string(),
            Ok(socket) => {
                exchange(TokioIo::new(socket), &mut queue, lane, LINGER).await;
                CLOSED.to_string()
            }
        },
    };
    queue.close();
    while let Some((_, waiter)) = queue.recv().await {
        waiter.not_sent(&reason);
    }
}

/// Sends queued requests and receives responses concurrently. When the connection ends, fails every
/// request that has no response.
async fn exchange(
    socket: impl AsyncRead + AsyncWrite,
    queue: &mut mpsc::UnboundedReceiver<Queued>,
    lane: Lane,
    linger: Duration,
) {
    let (reader, mut writer) = tokio::io::split(socket);
    let waiters = Mutex::new(Pending::<Waiter>::default());
    let waiters = || waiters.lock().unwrap_or_else(PoisonError::into_inner);
    let mut batch = Vec::new();
    let mut throttled = None;
    let is_needed = || waiters().callers().any(Waiter::keeps_connection);
    let send = async {
        loop {
            let received = timeout(4 * linger, queue.recv_many(&mut batch, FORWARDED_BATCH)).await;
            match received {
                Ok(0) => break,
                Ok(_) => {}
                Err(_) if is_needed() => continue,
                Err(_) => return None,
            }
            // Lets `receive` notice a closed connection first, and more requests join the batch.
            yield_now().await;
            batch.extend(from_fn(|| queue.try_recv().ok()).take(FORWARDED_BATCH - batch.len()));
            let bytes = encode(batch.drain(..).filter_map(|(request, waiter)| {
                if waiter.is_cancelled() {
                    waiter.not_sent("the request was cancelled");
                    return None;
                }
                Some(ForwardedRequest {
                    id: waiters().sent(waiter),
                    ..request
                })
            }));
            write(&mut writer, &bytes).await?;
        }
        sleep(linger).await;
        while is_needed() {
            sleep(linger).await;
        }
        Some(())
    };
    let receive = async {
        let mut replies = pin!(messages::<Reply>(reader, FORWARDED_REPLY_BYTES));
        while let Some(reply) = replies.next().await {
            // The peer is closing, and guarantees that it has not executed the remaining requests.
            if reply.id == 0 {
                return waiters()
                    .ended()
                    .for_each(|waiter| waiter.not_sent("it is stopping"));
            }
            throttled = waiters().replied(reply.id);
            if lane == Lane::LargeReads
                && let Some(waiter) = &throttled
            {
                let mut memory = pin!(OUTBOUND.wait(reply.answer.len()));
                while !waiter.is_cancelled() && timeout(CANCEL_CHECK, &mut memory).await.is_err() {}
            }
            if let Some(waiter) = throttled.take() {
                waiter.replied(reply);
            }
        }
    };
    tokio::select! {
        // A request that is not written to a closed connection can go to the next leader.
        biased;
        () = receive => {}
        _ = send => {}
    }
    for (_, waiter) in batch {
        waiter.not_sent(CLOSED);
    }
    for waiter in waiters().ended().chain(throttled) {
        let message =
            "the request was sent to the leader, but no response arrived (connection lost)";
        let error = waiter.kind.outcome_unknown(message);
        waiter.fail(Outcome::Unknown, &error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn idle_connection_stays_open_while_a_task_waits() {
        let linger = Duration::from_millis(1);
        let (near, _far) = tokio::io::duplex(1_024);
        let (queue, mut queued) = mpsc::unbounded_channel();
        let envelope = Arc::<Envelope>::default();
        let waiter = Waiter {
            kind: Kind::Read,
            envelope: Arc::downgrade(&envelope),
            recipient: Recipient::Task(oneshot::channel().0),
        };
        queue.send((ForwardedRequest::default(), waiter)).unwrap();
        let mut connection = pin!(exchange(near, &mut queued, Lane::Small, linger));
        assert!(timeout(100 * linger, &mut connection).await.is_err());
        drop(envelope);
        connection.await;
    }

    #[tokio::test]
    async fn outcome_is_unknown_unless_cancelled_or_peer_closes_cleanly() {
        for (ids, expected_outcome, expected_text) in [
            (vec![2, 0], Outcome::NotExecuted, "Nothing was done"),
            (vec![2], Outcome::Unknown, "the write may"),
        ] {
            let (near, mut far) = tokio::io::duplex(7);
            let (queue, mut queued) = mpsc::unbounded_channel();
            let live_envelope = Arc::default();
            let [cancelled, first, second] = [
                Weak::new(),
                Arc::downgrade(&live_envelope),
                Arc::downgrade(&live_envelope),
            ]
            .map(|envelope| {
                let (reply, result) = oneshot::channel();
                let waiter = Waiter {
                    kind: Kind::Write,
                    envelope,
                    recipient: Recipient::Task(reply),
                };
                queue.send((ForwardedRequest::default(), waiter)).unwrap();
                result
            });
            tokio::spawn(async move { exchange(near, &mut queued, Lane::Small, LINGER).await });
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
            assert_eq!(
                cancelled.await.unwrap().unwrap_err().0,
                Outcome::NotExecuted
            );
            assert_eq!(second.await.unwrap().unwrap().id, 2);
            let (outcome, problem) = *first.await.unwrap().unwrap_err();
            assert_eq!(outcome, expected_outcome);
            assert!(problem.detail.contains(expected_text));
        }
    }
}
