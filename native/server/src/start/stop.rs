//! Stops a node in an order in which every client gets its answer.
//!
//! 0. With `--leave`, its replicas move to other nodes, and it is removed.
//! 1. A leader transfers its leadership (thesis 3.10). Writes that arrive meanwhile go to the next
//!    leader.
//! 2. New connections of clients are refused, and requests in progress are finished. The node still
//!    takes part in the cluster, since those requests may need its acknowledgement.
//! 3. Connections to peers are closed; the loop and the log finish their work.
//!
//! A node that is killed at any moment of this loses nothing.

use super::Node;
use crate::limits::{STOP, TAKE_OVER};
use futures_util::future::{join, join_all};
use raftwerk_api::limits::REQUEST;
use raftwerk_channels::call::{Completion, Submission};
use raftwerk_channels::inbox::Urgent;
use raftwerk_channels::node::{Caller, NodeInput};
use raftwerk_core::{NodeId, Outcome, Refusal};
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_node::forward::{End, Executor, RetryWindow};
use raftwerk_node::node::{Call, Failure, MAIN};
use raftwerk_node::{AdminEnd, AdminOutcome, AdminRequest, Reply, Request};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// Pause between two checks of something that sends no notification.
const PAUSE: Duration = Duration::from_millis(5);

impl Node {
    /// `--leave`: returns when this node has left the cluster, or cannot.
    pub async fn leave(&self) {
        let removed = async {
            while self.peers.disks.outside().is_none() {
                sleep(PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            () = removed => {}
            _ = self.machine.ask(|reply| NodeInput::Leave(Caller::Ranges(reply))) => {}
        }
    }

    /// Stops the node; see the module.
    pub async fn stop(mut self) {
        self.phase.send_replace(ShutdownPhase::Leaving);
        self.hand_over().await;
        self.phase.send_replace(ShutdownPhase::Closing);
        // No request takes longer than that.
        let _ = timeout(REQUEST, &mut self.server).await;
        self.server.abort();
        // It may have been elected meanwhile.
        self.hand_over().await;
        self.phase.send_replace(ShutdownPhase::Over);
        for task in self.peers.hang_up().into_iter().chain(self.joining.take()) {
            task.abort();
            let _ = task.await;
        }
        self.inbox.urgent(Urgent::Stop);
        match timeout(STOP, join(&mut self.event_loop, &mut self.helper)).await {
            Ok(_) => {
                // A client that does not hang up holds on to the node for a moment.
                self.peers.disks.unlock();
                info!(parent: &self.span, "stopped");
            }
            Err(_) => {
                warn!(parent: &self.span, "stopped without waiting for pending disk I/O; no \
                                           acknowledged data was lost")
            }
        }
    }

    /// Hands over `main` and all ranges at once.
    async fn hand_over(&self) {
        let view = self.machine.view();
        let ranges = join_all(Vec::from_iter(
            view.map.groups().map(|range| self.transfer(range.group)),
        ));
        if let (Some(next), _) = join(self.transfer(MAIN), ranges).await {
            info!(parent: &self.span, "transferred leadership to node {next}");
        }
    }

    /// Transfers leadership, if this node leads, so that writes pause only for a round of votes and
    /// not for an election timeout. Does not wait if no other node can take over.
    async fn transfer(&self, group: u32) -> Option<u64> {
        let until = Instant::now() + TAKE_OVER;
        while Instant::now() < until && !self.event_loop.is_finished() {
            let mut call = Call::new(
                group,
                Request::Admin(AdminRequest::Transfer(None)),
                RetryWindow::Short,
            );
            call.policy.executor = Executor::LeaderHere;
            let (submission, ended) = Submission::new(call);
            if self.inbox.request(submission).is_err() {
                sleep(PAUSE).await;
                continue;
            }
            let ended = tokio::select! {
                ended = ended => ended,
                () = self.alone() => break,
            };
            let outcome = match ended {
                Ok(Ok(Completion::Admin(outcome))) => outcome,
                Ok(Err(End::Failed(why))) => match *why {
                    Failure::Replied(Reply::Admin(outcome)) => outcome,
                    _ => break,
                },
                _ => break,
            };
            match outcome {
                AdminOutcome::Ended(AdminEnd {
                    outcome: Outcome::HandedOver(NodeId(next)),
                    ..
                }) => {
                    return Some(next);
                }
                // That one did not take over, or another transfer is under way.
                AdminOutcome::Ended(_) | AdminOutcome::Refused(Refusal::Transferring) => {
                    sleep(PAUSE).await;
                }
                // This node does not lead, or no other node can take over.
                _ => break,
            }
        }
        None
    }

    /// Returns when no other node is connected: all may have been stopped at the same moment.
    async fn alone(&self) {
        while self.peers.links.ids().any(|id| self.peers.state(id).0) {
            sleep(PAUSE).await;
        }
    }
}
