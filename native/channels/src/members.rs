//! Builds the member list of a status response.

use raftwerk_core::{Members, NodeId};
use raftwerk_wire::client::MemberStatus;

/// The members with their roles. The caller fills in their URLs.
#[must_use]
pub fn list(members: &Members) -> Vec<MemberStatus> {
    let kind = |node: &NodeId| {
        if members.learners.contains(node) {
            "learner"
        } else if members.voters.contains(node) {
            "voter"
        } else {
            "outgoing"
        }
    };
    let member = |node: NodeId| MemberStatus {
        id: node.0,
        kind: kind(&node).to_string(),
        ..MemberStatus::default()
    };
    members.all().into_iter().map(member).collect()
}
