//! Which peers a node connects to, and when a removed node disconnects (thesis 4.2.2).
//!
//! A removed node still serves its own status, but nothing else. Its removal is persisted, and it
//! does not rejoin, because IDs are never reused. The removal is undone only if its entry is lost
//! in a leader change.

use raftwerk_core::{Output, Time, View};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeSet;

/// Tracks the membership of `main`, whose member IDs are node IDs.
#[derive(Clone, Debug)]
pub struct PeerSet {
    is_removed: bool,
    /// When a removed node closes its connections.
    leave_at: Option<Time>,
    /// `update` has yet to compute the peers for the latest committed membership.
    has_new_members: bool,
    /// Whether this node, as the leader, was notifying removed nodes when `update` last computed
    /// the peers.
    was_notifying_removed: bool,
}

impl PeerSet {
    /// `is_removed` is the persisted removal flag.
    #[must_use]
    pub fn new(is_removed: bool) -> PeerSet {
        PeerSet {
            is_removed,
            leave_at: None,
            has_new_members: true,
            was_notifying_removed: false,
        }
    }

    /// Handles a Raft output. Returns the new removal flag if it has to be persisted.
    pub fn observe(&mut self, now: Time, view: View, output: &Output) -> Option<bool> {
        match output {
            Output::Removed => {
                // Stay connected for a while: the leader keeps sending until this node acknowledges
                // its removal.
                let timeout = view.config().timing.election_max;
                self.is_removed = true;
                self.leave_at = Some(now + timeout + timeout);
                Some(true)
            }
            Output::Members {
                membership,
                committed,
            } => {
                self.has_new_members |= *committed;
                // If a removed node is a member again, a new leader has dropped the entry that
                // removed it.
                let is_removal_undone = self.is_removed && membership.members.contains(view.id());
                if !is_removal_undone {
                    return None;
                }
                self.is_removed = false;
                self.leave_at = None;
                Some(false)
            }
            _ => None,
        }
    }

    /// The peers to connect to: the committed members, and removed nodes that the leader still has
    /// to notify of their removal. Returns `None` to keep the current connections, and an empty set
    /// when this node has been removed and must disconnect.
    pub fn update(&mut self, now: Time, view: View) -> Option<BTreeSet<NodeId>> {
        if self.leave_at.take_if(|at| now >= *at).is_some() {
            return Some(BTreeSet::new());
        }
        let is_notifying_removed = view.sends_removal_notices();
        let membership = view.membership()?;
        let is_unchanged =
            !self.has_new_members && self.was_notifying_removed == is_notifying_removed;
        // An uncommitted membership may still be replaced, so it closes no connection. A node that
        // is not a member keeps its connections too: it is joining, or is waiting for `leave_at`.
        let is_uncommitted = membership.index() > view.commit();
        if is_unchanged || is_uncommitted || !membership.members.contains(view.id()) {
            return None;
        }
        self.has_new_members = false;
        self.was_notifying_removed = is_notifying_removed;
        let members = membership.members.all().into_iter();
        // The core's peers include the removed nodes that it still notifies.
        let peers = view.peers().into_iter().map(|peer| peer.id);
        Some(members.chain(peers).map(NodeId::of_main_replica).collect())
    }
}
