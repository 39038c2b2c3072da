//! A group's status, according to its local replica.

use super::GroupHandle;
use crate::limits::HEALTH_TIMEOUT;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::Status;
use raftwerk_wire::problem::ErrorKind;
use tokio::sync::oneshot;
use tokio::time::timeout;

impl GroupHandle {
    /// Queries the event loop ahead of client requests. Returns `None` on timeout.
    pub async fn query_event_loop<T>(
        &self,
        event: impl FnOnce(oneshot::Sender<T>) -> PriorityEvent,
    ) -> Option<T> {
        let (reply, result) = oneshot::channel();
        self.replica.as_ref()?.inbox.push_event(event(reply));
        timeout(HEALTH_TIMEOUT, result).await.ok()?.ok()
    }

    /// This node's status, including its connections to the members.
    ///
    /// # Errors
    /// The event loop is unresponsive.
    pub async fn status(&self) -> Result<Status, ApiError> {
        let mut status = self
            .query_event_loop(PriorityEvent::Status)
            .await
            .ok_or_else(unresponsive)?;
        self.node.add_peer_status(&mut status.members);
        Ok(*status)
    }

    /// The status of this node, if it knows the members of its cluster.
    pub async fn status_with_members(&self) -> Result<Status, ApiError> {
        let status = self.status().await?;
        if let Some(reason) = self.node.peers.records.not_admitted()
            && self.node.peers.records.has_lost_data()
        {
            // A node that has lost its data would report the membership of a new cluster, not that
            // of the cluster it belonged to.
            return Err(crate::service::local_node::not_admitted_error(&reason));
        }
        if status.members.is_empty() {
            let message =
                "this node does not know the members yet; try again shortly, or try another node";
            return Err(ApiError::new(ErrorKind::Starting, message));
        }
        Ok(status)
    }
}

/// The error for an unresponsive event loop.
pub fn unresponsive() -> ApiError {
    let message = "the node is unresponsive: it is overloaded, blocked on disk I/O, or stopped";
    ApiError::new(ErrorKind::Unhealthy, message)
}
