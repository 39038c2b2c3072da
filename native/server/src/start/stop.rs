//! Graceful shutdown, ordered so that every client gets a response.
//!
//! 0. With `--leave`, its replicas move to other nodes, and it is removed.
//! 1. A leader transfers its leadership (thesis 3.10). Writes that arrive meanwhile go to the next
//!    leader.
//! 2. New client connections are refused, and requests in progress finish. The node stays in the
//!    cluster, because those requests may need its acknowledgement.
//! 3. Peer connections are closed, and missing files are rewritten from memory.
//! 4. The event loop and WAL thread finish their work.
//!
//! Killing the node at any point loses no data, as long as its files are complete.

use super::RunningNode;
use crate::limits::{STOP_TIMEOUT, TRANSFER_TIMEOUT};
use futures_util::future::{join, join_all};
use raftwerk_api::limits::REQUEST_TIMEOUT;
use raftwerk_channels::call::{Completion, Submission};
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::node::{NodeInput, ReplyChannel};
use raftwerk_core::{Outcome, Refusal};
use raftwerk_disk::limits::REWRITE_TIMEOUT;
use raftwerk_disk::monitor::FileStatus;
use raftwerk_disk::ownership;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_node::forward::{Executor, RequestError, RetryWindow};
use raftwerk_node::node::{AttemptError, Call, MAIN};
use raftwerk_node::{AdminOutcome, AdminRequest, AdminResult, ReplicaRequest, Reply};
use raftwerk_wire::ids::{GroupId, NodeId};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

/// The polling interval for conditions that send no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl RunningNode {
    /// Implements `--leave`. Returns once this node has been removed from the cluster, or once the
    /// request to leave has ended, which it also does if the node cannot leave.
    pub async fn leave(&self) {
        let removed = async {
            while self.peers.records.not_admitted().is_none() {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = removed => {}
            _ = self.handle.request(|reply| NodeInput::Leave(ReplyChannel::Ranges(reply))) => {}
        }
    }

    /// Stops the node gracefully. It transfers its leaderships, lets client requests finish, closes
    /// the peer connections, and finally waits for the event loop and the disk.
    ///
    /// # Errors
    /// The node has stopped, but its files are incomplete or could not be checked.
    pub async fn stop(mut self) -> Result<(), NodeError> {
        self.shutdown_phase.send_replace(ShutdownPhase::Draining);
        self.transfer_all().await;
        self.shutdown_phase.send_replace(ShutdownPhase::Closing);
        // No request outlasts the request timeout.
        let _ = timeout(REQUEST_TIMEOUT, &mut self.server).await;
        self.server.abort();
        // The node may have been elected again while the requests finished.
        self.transfer_all().await;
        self.shutdown_phase.send_replace(ShutdownPhase::Stopped);
        for task in self
            .peers
            .shut_down()
            .into_iter()
            .chain(self.joining.take())
        {
            task.abort();
            let _ = task.await;
        }
        let saved = self.rewrite_missing_files().await;
        self.inbox.push_event(PriorityEvent::Stop);
        let finished = async {
            let _ = join(&mut self.event_loop, &mut self.helper).await;
            self.peers.wait_for_saves().await;
        };
        match timeout(STOP_TIMEOUT, finished).await {
            Ok(()) => {
                // The task of a client connection may hold a reference to the directory lock for a
                // little longer. Release the lock now, so that the node can restart at once.
                self.peers.records.unlock();
                info!(parent: &self.span, "stopped");
            }
            Err(_) => {
                warn!(parent: &self.span, "stopped without waiting for pending disk I/O")
            }
        }
        saved
    }

    /// Returns a function that reports the latest file check, for a shutdown that is cut short.
    pub(crate) fn last_file_check(&self) -> impl FnOnce() -> Result<(), NodeError> + use<> {
        let inbox = Arc::clone(&self.inbox);
        move || ensure_complete(inbox.progress().files())
    }

    /// Checks the files a last time, and waits for any rewrite.
    async fn rewrite_missing_files(&self) -> Result<(), NodeError> {
        let deadline = Instant::now() + REWRITE_TIMEOUT;
        loop {
            let mut check = pin!(self.inbox.progress().refresh_files());
            if timeout(STOP_TIMEOUT, &mut check).await.is_err() {
                // The previous status may be older than the loss of a file.
                warn!(parent: &self.span, "waiting for the disk to check the node's files");
                if timeout_at(deadline, check).await.is_err() {
                    ensure_complete(self.inbox.progress().files())?;
                    return Err(unchecked("the disk does not respond. Check the disk"));
                }
            }
            let status = self.inbox.progress().files();
            if status.rewriting.is_none()
                || Instant::now() >= deadline
                || self.event_loop.is_finished()
            {
                return ensure_complete(status);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Transfers leadership of `main` and all ranges concurrently.
    async fn transfer_all(&self) {
        let view = self.handle.view();
        let ranges = join_all(Vec::from_iter(
            view.map.groups().map(|range| self.transfer(range.group)),
        ));
        if let (Some(next), _) = join(self.transfer(MAIN), ranges).await {
            info!(parent: &self.span, "transferred leadership to node {next}");
        }
    }

    /// Transfers leadership, if this node leads, so that writes pause only for a round of votes and
    /// not for an election timeout. Does not wait if no other node can take over. Returns the ID of
    /// the new leader.
    async fn transfer(&self, group: GroupId) -> Option<NodeId> {
        let deadline = Instant::now() + TRANSFER_TIMEOUT;
        while Instant::now() < deadline && !self.event_loop.is_finished() {
            let any_successor = None;
            let request = ReplicaRequest::Admin(AdminRequest::Transfer(any_successor));
            let mut call = Call::new(group, request, RetryWindow::Short);
            // If another node leads, the request must fail instead of being forwarded to it.
            call.policy.executor = Executor::LocalLeader;
            let (submission, result) = Submission::new(call);
            // Retry if the inbox does not accept the request, for example because it is full.
            if self.inbox.request(submission).is_err() {
                sleep(POLL_INTERVAL).await;
                continue;
            }
            let result = tokio::select! {
                result = result => result,
                () = self.all_peers_disconnected() => break,
            };
            // A rejected transfer arrives as an error that wraps the same type of outcome.
            let outcome = match result {
                Ok(Ok(Completion::Admin(outcome))) => outcome,
                Ok(Err(RequestError::Failed(failure))) => match *failure {
                    AttemptError::Replied(Reply::Admin(outcome)) => outcome,
                    _ => break,
                },
                _ => break,
            };
            match outcome {
                AdminOutcome::Completed(AdminResult {
                    outcome: Outcome::HandedOver(next),
                    ..
                }) => {
                    return Some(NodeId::of_main_replica(next));
                }
                // The target did not take over, or another transfer is in progress.
                AdminOutcome::Completed(_) | AdminOutcome::Rejected(Refusal::Transferring) => {
                    sleep(POLL_INTERVAL).await;
                }
                // This node does not lead, or no other node can take over.
                _ => break,
            }
        }
        None
    }

    /// Waits until no peer is connected, as happens when all nodes are stopped at once.
    async fn all_peers_disconnected(&self) {
        let is_connected = |id| {
            let (is_connected, _) = self.peers.connection_state(id);
            is_connected
        };
        while self.peers.links.ids().any(is_connected) {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Fails if a node that stops with these files may lose data.
fn ensure_complete(files: FileStatus) -> Result<(), NodeError> {
    let loss = match (files.lost, files.rewriting) {
        (None, None) => return Ok(()),
        (Some(reason), _) if files.is_access_denied => {
            return Err(unchecked(&format!("{reason}. {}", ownership::advice())));
        }
        (Some(lost), _) => lost,
        (None, Some(name)) => format!("its file {name} is missing or damaged"),
    };
    Err(NodeError::Disk(format!(
        "the node has stopped with acknowledged writes missing from its disk: {loss}. Put back any \
         files that were moved before you restart it. Otherwise keep what is left. If its cluster \
         still has a quorum, replace the node, with --join and without --bootstrap; or else restore \
         a backup. A range that has no quorum without this node needs `raftwerk range recover`"
    )))
}

fn unchecked(reason: &str) -> NodeError {
    NodeError::Disk(format!(
        "the node has stopped without checking its files: {reason}"
    ))
}
