//! A removed node learns of its removal, however long it was away (pitfalls M7, E14).
//!
//! When all faults have ended, a node outside the committed members that still considers itself a
//! voter must learn that it is not one, and stop campaigning. Three kinds of nodes are exempt
//! because they cannot be notified yet (`removal` in the core explains why): a node with a newer
//! term than the leader's, one that does not know the leader as a member and so never asks it, and
//! one whose log is corrupted, which asks no other node.

use super::{report_timeout, run_until};
use crate::world::World;
use crate::world::node::NodeRef;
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

/// Finds a removed node that still acts as a voter, although it could have learned of its removal.
fn uninformed(world: &World) -> Option<NodeId> {
    let members = world.main().members();
    if members.is_empty() {
        return None;
    }
    let leader = world.main().leaders().next();
    let leader_term = leader.and_then(|leader| {
        let leader = world.main().replicas().find(|node| node.id == leader.0)?;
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
        // A node learns of its removal by asking the voters that it knows. So it is exempt if the
        // leader is not among them, if its own term is too high to accept the leader's response, or
        // if its log is corrupt, in which case it asks nobody.
        let knows_leader_as_voter = leader.is_none_or(|leader| membership.members.is_voter(leader));
        let accepts_leader_term = leader_term.is_none_or(|term| view.term() <= term);
        let has_corrupt_log = view.suspect().is_some();
        (considers_itself_voter || view.role() != Role::Follower)
            && knows_leader_as_voter
            && accepts_leader_term
            && !has_corrupt_log
    };
    let mut non_members = world
        .main()
        .replicas()
        .filter(|node| !members.contains(NodeId(node.id)));
    non_members.find(is_uninformed).map(|node| NodeId(node.id))
}
