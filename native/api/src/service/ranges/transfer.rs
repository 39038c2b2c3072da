//! Transfers a range's leadership for an operator, and updates the map so that placement does not
//! undo it.

use super::Ranges;
use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::members::transfer_leadership;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::ids::{NodeId, ReplicaId};

use raftwerk_wire::client::Transferred;
use raftwerk_wire::problem::ErrorKind;

/// Attempts to update the map, which concurrent changes can defeat.
const ATTEMPTS: usize = 8;

impl Ranges {
    /// Makes the node `to` the leader of a range, or any other node if none is named.
    pub(crate) async fn transfer(
        &self,
        group: &GroupHandle,
        origin: RequestContext<'_>,
        to: Option<NodeId>,
    ) -> Result<Served<Transferred>, ApiError> {
        let done = transfer_leadership(group, origin, to).await?;
        let leader = done.result.leader;
        // Record the new leader in the range map as the preferred one, or leadership would move
        // back automatically. A leader that the operator has named is also `pinned`, so that load
        // balancing cannot prefer another. There is no `decision` if the map needs no change. Retry
        // if the map changes concurrently.
        for _ in 0..ATTEMPTS {
            let mut map = self.node.settings().ranges.clone();
            let range = map.group(group.number());
            let Some(decision) = range
                .and_then(|range| range.prefer_leader_on(leader, /* pinned */ to.is_some()))
            else {
                return Ok(done);
            };
            map.apply(&decision);
            match self.propose(map).await {
                Ok(()) => return Ok(done),
                Err(error) if error.kind() == ErrorKind::OldMap => {}
                Err(_) => break,
            }
        }
        let message = format!(
            "node {leader} is now the leader, but the range map may not have been updated, so \
             leadership may move back. Try again"
        );
        Err(ApiError::new(ErrorKind::OutcomeUnknown, message))
    }
}

/// The ID of the range's replica on `node`, the target of a leadership transfer.
pub fn replica_id_on(group: &GroupHandle, node: NodeId) -> Result<ReplicaId, ApiError> {
    let settings = group.node.settings();
    let range = settings.ranges.group(group.number());
    let replica = range.and_then(|range| range.serving_on(node));
    replica.map(|replica| replica.id).ok_or_else(|| {
        let message = format!(
            "node {node} has no replica of this range, or its replica is moving. The leader has \
             not changed; see `raftwerk range list`"
        );
        ApiError::new(ErrorKind::Inapplicable, message)
    })
}
