//! A removed node learns of its removal, however long it was away (pitfalls M7, E14).
//!
//! When all faults have ended, a node outside the committed members that still considers itself a
//! voter must learn that it is not one, and stop campaigning. Three kinds of nodes are exempt
//! because they cannot be notified yet (`removal` in the core explains why): a node with a newer
//! term than the leader's, one that does not know the leader as a member and so never asks it, and
//! one whose log is corrupted, which asks no other node.

use super::{report_timeout, run_until};
use crate::node::NodeRef;
use crate::world::World;
use raftwerk_core::NodeId;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::NodeCondition;

/// Waits until every removed node that can be notified knows of its removal.
pub(super) fn learn_of_removal(world: &mut World) -> bool {
    if run_until(world, |world| uninformed(world).is_none()) {
        return true;
    }
    if let Some(node) = uninformed(world) {
        report_timeout(world, &format!("{node} did not learn that it was removed"));
    }
    false
}

/// A removed node that could have learned of its removal but has not.
fn uninformed(world: &World) -> Option<NodeId> {
    let members = world.members();
    if members.is_empty() {
        return None;
    }
    let leader = world.leaders().next();
    let term = leader.and_then(|leader| {
        let leader = world.replicas().find(|node| node.id == leader.0)?;
        Some(leader.raft()?.view().term())
    });
    let is_uninformed = |node: &NodeRef| {
        let Some(raft) = node.raft().filter(|_| node.condition == NodeCondition::Up) else {
            return false;
        };
        let view = raft.view();
        let Some(membership) = view.membership() else {
            return false;
        };
        let considers_itself_voter = membership.members.is_voter(NodeId(node.id));
        // A node can only be told by a leader that it knows as a voter, and whose term it accepts.
        let contacts_leader = leader.is_none_or(|leader| membership.members.is_voter(leader));
        let accepts_leader_term = term.is_none_or(|term| view.term() <= term);
        let has_corrupt_log = view.suspect().is_some();
        (considers_itself_voter || view.role() != Role::Follower)
            && contacts_leader
            && accepts_leader_term
            && !has_corrupt_log
    };
    let mut non_members = world
        .replicas()
        .filter(|node| !members.contains(NodeId(node.id)));
    non_members.find(is_uninformed).map(|node| NodeId(node.id))
}
