//! One outgoing forwarding connection. It reports each request as completed, not sent, or unknown.

use super::errors::{RequestKind, stale_settings};
use super::{ForwardedRequest, ForwardedResponse, STALE_SETTINGS_ON_WIRE, encode, messages, write};
use crate::limits::{FORWARD_TIMEOUT, FORWARDED_BATCH, FORWARDED_REPLY_BYTES, REQUEST_TIMEOUT};
use futures_util::StreamExt;
use hyper::http::HeaderMap;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use raftwerk_channels::call::{Envelope, ForwardResult, TrafficClass};
use raftwerk_channels::inbox::{Inbox, PriorityEvent};
use raftwerk_net::budget::OUTBOUND;
use raftwerk_net::client::Limits;
use raftwerk_net::listener::FORWARDING_PROTOCOL;
use raftwerk_net::problem::ApiError;
use raftwerk_node::admission::node_key::{Purpose, Stance};
use raftwerk_node::forward::{AttemptOutcome, Pending};
use raftwerk_node::node::AttemptId;
use raftwerk_peers::Peers;
use raftwerk_peers::proofs::Unproven;
use raftwerk_wire::client::Problem;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::Route;
use std::error::Error;
use std::iter::from_fn;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

const CLOSED: &str = "connection closed";
/// How often a response that is waiting for memory checks whether its request was cancelled.
const CANCEL_CHECK: Duration = Duration::from_millis(50);

/// How long a connection waits for outstanding responses after its queue has been closed. An idle
/// connection is closed after four times as long, before a firewall can forget it.
const LINGER: Duration = REQUEST_TIMEOUT;

pub(super) type Queued = (ForwardedRequest, PendingForward);

/// A forwarded request that has no result yet.
pub(super) struct PendingForward {
    pub kind: RequestKind,
    /// Owned by the requester, which cancels the request by dropping it.
    pub envelope: Weak<Envelope>,
    pub recipient: Recipient,
}

/// Who gets the result of a forwarded request.
pub(super) enum Recipient {
    /// The event loop, with the ID of the attempt and of the peer that it was sent to.
    Node(Arc<Inbox>, AttemptId, NodeId),
    /// A task that sent a request to one particular node.
    Task(oneshot::Sender<ForwardResult>),
}

impl PendingForward {
    /// Fails a request that the peer has certainly not executed, so that it can be retried.
    pub fn not_sent(self, reason: &str) {
        let message = format!("cannot reach the leader ({reason}). Nothing was done; try again");
        self.fail(
            AttemptOutcome::NotExecuted,
            &ApiError::new(ErrorKind::NoLeader, message),
        );
    }

    pub fn fail(self, outcome: AttemptOutcome, error: &ApiError) {
        self.finish(Err(Box::new((outcome, error.problem().clone()))));
    }

    /// Completes the request with the peer's response, which may carry a JSON error.
    fn replied(self, reply: ForwardedResponse) {
        match reply
            .problem
            .as_deref()
            .map(serde_json::from_str::<Problem>)
        {
            None => self.finish(Ok(Box::new(reply))),
            Some(Ok(problem))
                if matches!(
                    problem.error_kind(),
                    ErrorKind::StaleSettings | STALE_SETTINGS_ON_WIRE
                ) =>
            {
                self.fail(AttemptOutcome::Rejected, &stale_settings());
            }
            Some(Ok(problem)) => self.finish(Err(Box::new((
                AttemptOutcome::from_error_kind(problem.error_kind()),
                problem,
            )))),
            Some(Err(_)) => {
                let error = self.kind.unreadable();
                self.fail(AttemptOutcome::Unknown, &error);
            }
        }
    }

    fn finish(self, result: ForwardResult) {
        match self.recipient {
            Recipient::Node(inbox, attempt, peer) => {
                inbox.push_event(PriorityEvent::Forwarded(attempt, peer, result))
            }
            Recipient::Task(reply) => drop(reply.send(result)),
        }
    }

    fn is_cancelled(&self) -> bool {
        self.envelope.strong_count() == 0
    }

    /// Whether this request keeps an idle connection open. The event loop's requests time out soon,
    /// but a task sets its own timeout, which may be far longer.
    fn keeps_connection(&self) -> bool {
        matches!(self.recipient, Recipient::Task(_)) && !self.is_cancelled()
    }
}

/// Connects, and serves the queue until either side closes.
pub(super) async fn run(
    peers: Arc<Peers>,
    node: NodeId,
    url: Option<PeerUrl>,
    traffic_class: TrafficClass,
    mut queue: mpsc::UnboundedReceiver<Queued>,
) {
    let reason = match url {
        None => "its address is unknown".to_string(),
        Some(url) => match open(&peers, node, &url).await {
            Err(err) => err.to_string(),
            Ok((socket, is_proven)) => {
                let may_send = || is_proven || peers.stance() != Stance::Strict;
                exchange(socket, &mut queue, traffic_class, LINGER, may_send).await;
                CLOSED.to_string()
            }
        },
    };
    queue.close();
    while let Some((_, waiter)) = queue.recv().await {
        waiter.not_sent(&reason);
    }
}

/// Opens a connection. Also returns whether the peer has proved itself.
async fn open(
    peers: &Arc<Peers>,
    node: NodeId,
    url: &PeerUrl,
) -> Result<(TokioIo<Upgraded>, bool), Box<dyn Error + Send + Sync>> {
    let connect = peers.links.connect_timeout(node);
    let limits = Limits {
        connect,
        total: FORWARD_TIMEOUT.max(connect),
        ..Limits::default()
    };
    let mut request = HeaderMap::new();
    let opening = peers.open_exchange(url, Purpose::Forwarding, &mut request);
    let path = Route::Forwarding.path();
    let upgrade = peers
        .client
        .upgrade(url, path, FORWARDING_PROTOCOL, request, limits);
    let (socket, response) = upgrade.await?;
    let outcome = peers
        .continue_exchange(opening, Some((node, url)), &response)
        .await;
    if !outcome.is_proven && !peers.stance().accepts_unproven() {
        return Err(Unproven(node).into());
    }
    let mut socket = TokioIo::new(socket);
    if let Some(response) = outcome.response {
        socket
            .write_u128(response.proof.unwrap_or_default().0)
            .await?;
    }
    Ok((socket, outcome.is_proven))
}

/// Sends queued requests and receives responses concurrently. When the connection ends, fails every
/// request that has no response. See [`LINGER`] for `linger`. `may_send` turns false once an unproven
/// peer needs a proof.
async fn exchange(
    socket: impl AsyncRead + AsyncWrite,
    queue: &mut mpsc::UnboundedReceiver<Queued>,
    traffic_class: TrafficClass,
    linger: Duration,
    may_send: impl Fn() -> bool,
) {
    let (reader, mut writer) = tokio::io::split(socket);
    let waiters = Mutex::new(Pending::<PendingForward>::default());
    let waiters = || waiters.lock();
    let mut batch = Vec::new();
    // The request whose response has arrived and is waiting for memory.
    let mut waiting_for_memory = None;
    // Whether a long-running request keeps an otherwise idle connection open.
    let is_needed = || waiters().callers().any(PendingForward::keeps_connection);
    let send = async {
        loop {
            // A connection that stays idle this long is closed, unless it is still needed.
            let received = timeout(4 * linger, queue.recv_many(&mut batch, FORWARDED_BATCH)).await;
            match received {
                // Only a closed queue yields no requests.
                Ok(0) => break,
                Ok(_) => {}
                Err(_) if is_needed() => continue,
                Err(_) => return None,
            }
            // Yield before writing. The `receive` future below can then notice a closed connection
            // first, and more requests can join the batch.
            yield_now().await;
            batch.extend(from_fn(|| queue.try_recv().ok()).take(FORWARDED_BATCH - batch.len()));
            if !may_send() {
                // Later requests must open another connection, and not wait for this one to end.
                queue.close();
                batch.extend(from_fn(|| queue.try_recv().ok()));
                for (_, waiter) in batch.drain(..) {
                    waiter.not_sent("it must prove that it is a node");
                }
                break;
            }
            let bytes = encode(batch.drain(..).filter_map(|(request, waiter)| {
                if waiter.is_cancelled() {
                    waiter.not_sent("the request was cancelled");
                    return None;
                }
                Some(ForwardedRequest {
                    id: waiters().register(waiter),
                    ..request
                })
            }));
            write(&mut writer, &bytes).await?;
        }
        // The queue was closed. Leave time for the outstanding responses to arrive.
        sleep(linger).await;
        while is_needed() {
            sleep(linger).await;
        }
        Some(())
    };
    let receive = async {
        let mut replies = pin!(messages::<ForwardedResponse>(reader, FORWARDED_REPLY_BYTES));
        while let Some(reply) = replies.next().await {
            // ID 0 means that the peer is closing, and guarantees that it has not executed the
            // remaining requests.
            if reply.id == 0 {
                return waiters()
                    .drain()
                    .for_each(|waiter| waiter.not_sent("it is stopping"));
            }
            waiting_for_memory = waiters().take(reply.id);
            // Stop reading until the memory budget has space for this response, which throttles the
            // peer. The reservation itself is not kept. Stop waiting if the request is cancelled.
            if traffic_class == TrafficClass::LargeReads
                && let Some(waiter) = &waiting_for_memory
            {
                let mut memory = pin!(OUTBOUND.wait(reply.result.len()));
                while !waiter.is_cancelled() && timeout(CANCEL_CHECK, &mut memory).await.is_err() {}
            }
            if let Some(waiter) = waiting_for_memory.take() {
                waiter.replied(reply);
            }
        }
    };
    tokio::select! {
        // Poll `receive` first, so that a closed connection is noticed before more is written to
        // it. A request that was never written can safely be retried at the next leader.
        biased;
        () = receive => {}
        _ = send => {}
    }
    // The connection has ended. The requests in `batch` were never written, so they are safe to
    // retry. All others may have been executed.
    for (_, waiter) in batch {
        waiter.not_sent(CLOSED);
    }
    for waiter in waiters().drain().chain(waiting_for_memory) {
        let message =
            "the request was sent to the leader, but no response arrived (connection lost)";
        let error = waiter.kind.outcome_unknown(message);
        waiter.fail(AttemptOutcome::Unknown, &error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_settings_are_a_rejection_under_either_error_kind() {
        for kind in [ErrorKind::StaleSettings, STALE_SETTINGS_ON_WIRE] {
            let (reply, mut result) = oneshot::channel();
            let waiter = PendingForward {
                kind: RequestKind::Write,
                envelope: Weak::new(),
                recipient: Recipient::Task(reply),
            };
            waiter.replied(ForwardedResponse {
                problem: serde_json::to_string(ApiError::new(kind, "stale").problem()).ok(),
                ..ForwardedResponse::default()
            });
            let (outcome, problem) = *result.try_recv().unwrap().unwrap_err();
            assert_eq!(outcome, AttemptOutcome::Rejected);
            assert_eq!(problem.error_kind(), ErrorKind::StaleSettings);
        }
    }

    #[tokio::test]
    async fn idle_connection_stays_open_while_a_task_waits() {
        let linger = Duration::from_millis(1);
        let (local, _remote) = tokio::io::duplex(1_024);
        let (queue, mut queued) = mpsc::unbounded_channel();
        let envelope = Arc::<Envelope>::default();
        let waiter = PendingForward {
            kind: RequestKind::Read,
            envelope: Arc::downgrade(&envelope),
            recipient: Recipient::Task(oneshot::channel().0),
        };
        queue.send((ForwardedRequest::default(), waiter)).unwrap();
        let mut connection = pin!(exchange(
            local,
            &mut queued,
            TrafficClass::Small,
            linger,
            || true
        ));
        // The connection stays open far beyond its idle timeout, until the request is cancelled.
        assert!(timeout(100 * linger, &mut connection).await.is_err());
        drop(envelope);
        connection.await;
    }

    #[tokio::test]
    async fn outcome_is_unknown_unless_cancelled_or_peer_closes_cleanly() {
        // Three writes are queued: a cancelled one, which is never sent, and two that get the IDs 1
        // and 2. The peer replies to ID 2 only, and then either closes cleanly (a reply with ID 0)
        // or drops the connection. Each case gives the expected result for ID 1.
        for (reply_ids, expected_outcome, expected_text) in [
            (vec![2, 0], AttemptOutcome::NotExecuted, "Nothing was done"),
            (vec![2], AttemptOutcome::Unknown, "the write may"),
        ] {
            // A tiny buffer splits the messages across several reads.
            let (local, mut remote) = tokio::io::duplex(7);
            let (queue, mut queued) = mpsc::unbounded_channel();
            let live_envelope = Arc::default();
            // A request whose envelope no longer exists counts as cancelled.
            let [cancelled, first, second] = [
                Weak::new(),
                Arc::downgrade(&live_envelope),
                Arc::downgrade(&live_envelope),
            ]
            .map(|envelope| {
                let (reply, result) = oneshot::channel();
                let waiter = PendingForward {
                    kind: RequestKind::Write,
                    envelope,
                    recipient: Recipient::Task(reply),
                };
                queue.send((ForwardedRequest::default(), waiter)).unwrap();
                result
            });
            tokio::spawn(async move {
                exchange(local, &mut queued, TrafficClass::Small, LINGER, || true).await
            });
            // Wait until the peer has received both requests. Each holds only its ID, so it is
            // tiny.
            let max_message_bytes = 9;
            assert_eq!(
                messages::<ForwardedRequest>(&mut remote, max_message_bytes)
                    .take(2)
                    .count()
                    .await,
                2
            );
            let replies = reply_ids.iter().map(|&id| ForwardedResponse {
                id,
                ..ForwardedResponse::default()
            });
            write(&mut remote, &encode(replies)).await.unwrap();
            drop(remote);
            let (cancelled_outcome, _) = *cancelled.await.unwrap().unwrap_err();
            assert_eq!(cancelled_outcome, AttemptOutcome::NotExecuted);
            assert_eq!(second.await.unwrap().unwrap().id, 2);
            let (outcome, problem) = *first.await.unwrap().unwrap_err();
            assert_eq!(outcome, expected_outcome);
            assert!(problem.detail.contains(expected_text));
        }
    }
}
