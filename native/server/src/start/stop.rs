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
use raftwerk_channels::inbox::{Inbox, Request, Urgent};
use raftwerk_channels::node::NodeInput;
use raftwerk_core::{NodeId, Outcome, Refusal};
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_node::{AdminEnd, AdminOutcome, AdminRequest};
use std::time::Duration;
use tokio::sync::oneshot;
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
            _ = self.machine.ask(NodeInput::Leave) => {}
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
        let replicas: Vec<_> = self.peers.groups.replicas().collect();
        let ranges = join_all(replicas.iter().map(|replica| self.transfer(&replica.inbox)));
        if let (Some(next), _) = join(self.transfer(&self.inbox), ranges).await {
            info!(parent: &self.span, "transferred leadership to node {next}");
        }
    }

    /// Transfers leadership, if this node leads, so that writes pause only for a round of votes and
    /// not for an election timeout. Does not wait if no other node can take over.
    async fn transfer(&self, inbox: &Inbox) -> Option<u64> {
        let until = Instant::now() + TAKE_OVER;
        while Instant::now() < until && !self.event_loop.is_finished() {
            let (reply, ended) = oneshot::channel();
            let what = AdminRequest::Transfer(None);
            if inbox.request(Request::Admin { what, reply }).is_err() {
                sleep(PAUSE).await;
                continue;
            }
            let ended = tokio::select! {
                ended = ended => ended,
                () = self.alone() => break,
            };
            match ended {
                Ok(AdminOutcome::Ended(AdminEnd {
                    outcome: Outcome::HandedOver(NodeId(next)),
                    ..
                })) => {
                    return Some(next);
                }
                // That one did not take over, or another transfer is under way.
                Ok(AdminOutcome::Ended(_) | AdminOutcome::Refused(Refusal::Transferring)) => {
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
