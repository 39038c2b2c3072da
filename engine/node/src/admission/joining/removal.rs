//! Whether another node's status proves that this node was removed.

use crate::used_ids::UsedIds;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;

pub(super) fn was_used(id: NodeId, status: &Status) -> bool {
    UsedIds(status.used_ids.clone()).contains(id.0)
}

/// Whether `status` is from a leader whose latest membership no longer includes node `id`. That
/// membership may be uncommitted, so the node keeps its data until [`is_committed`] holds for a
/// later status of the same leader.
#[must_use]
pub fn has_removed(status: &Status, id: NodeId) -> bool {
    status.leader == Some(status.node) && is_former_member(status, id)
}

pub(crate) fn is_former_member(status: &Status, id: NodeId) -> bool {
    was_used(id, status) && status.members.iter().all(|member| member.id != id)
}

/// Whether `now` is from the same leader and term as `before`, and that leader has committed all
/// entries that it had at the time of `before`.
#[must_use]
pub fn is_committed(before: &Status, now: &Status) -> bool {
    (now.node, now.term) == (before.node, before.term) && now.commit >= before.last
}
