//! The states in which a local replica must not serve clients: it has diverged, or is cut off from
//! its leader. A range's requests then go to its other replicas.

use super::GroupHandle;
use crate::service::local_node::LocalNode;
use raftwerk_net::problem::ApiError;
use raftwerk_peers::groups::Relay;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::problem::ErrorKind;

impl LocalNode {
    /// Whether this node has a replica of the group that is known to hold wrong data.
    pub fn is_diverged(&self, group: GroupId) -> bool {
        let replica = self.peers.groups.local_id(group, self.id);
        replica.is_some_and(|replica| self.local_settings.is_diverged(group, replica))
    }
}

impl GroupHandle {
    /// Fails if this handle uses a local replica that is known to hold wrong data.
    pub fn check_not_diverged(&self) -> Result<(), ApiError> {
        match &self.replica {
            Some(local)
                if self
                    .node
                    .local_settings
                    .is_diverged(self.number(), local.id) =>
            {
                Err(diverged(self.node.id))
            }
            _ => Ok(()),
        }
    }

    /// The route to the group's leader, while this node has no direct one.
    pub fn relay(&self) -> Option<Relay> {
        self.node.peers.groups.relay(self.number())
    }

    /// Waits until this handle's replica is cut off from a leader that another replica reaches.
    pub async fn cut_off(&self) {
        if self.range.is_none() || !self.has_local_replica() {
            return std::future::pending().await;
        }
        let mut relay = self.node.peers.groups.get(self.number()).relay.subscribe();
        let _ = relay.wait_for(Option::is_some).await;
    }
}

/// The error of a node whose replica holds wrong data.
pub fn diverged(node: NodeId) -> ApiError {
    let message = format!(
        "the replica on node {node} differs from the majority, so it serves no data. Try another \
         node"
    );
    ApiError::new(ErrorKind::Diverged, message)
}
