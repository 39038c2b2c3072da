//! Builds the member list of a status response.

use raftwerk_core::Members;
use raftwerk_wire::client::MemberStatus;
use raftwerk_wire::ids::{NodeId, ReplicaId};

/// The members with their roles. The caller fills in their URLs.
#[must_use]
pub fn list(members: &Members, node_of: impl Fn(ReplicaId) -> NodeId) -> Vec<MemberStatus> {
    let kind = |node: &ReplicaId| {
        if members.learners.contains(node) {
            "learner"
        } else if members.voters.contains(node) {
            "voter"
        } else {
            "outgoing"
        }
    };
    let member = |node: ReplicaId| MemberStatus {
        id: node_of(node),
        kind: kind(&node).to_string(),
        ..MemberStatus::default()
    };
    members.all().into_iter().map(member).collect()
}
