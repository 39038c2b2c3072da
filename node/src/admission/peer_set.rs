//! Which nodes a node stays in touch with, and when a removed node leaves (thesis 4.2.2).
//!
//! A removed node still answers questions about itself, but takes part in nothing. It remembers its
//! removal over restarts, and does not ask to join again, since its id is used up. The removal is
//! undone only if its entry is lost in a change of leader.

use raftwerk_core::{Output, Time, View};
use std::collections::BTreeSet;

/// Follows the replica of `main`, whose members are nodes.
#[derive(Clone, Debug)]
pub struct PeerSet {
    is_removed: bool,
    /// When a removed node closes its connections.
    leave_at: Option<Time>,
    /// Whether the leader was still contacting removed nodes at the last update; `None`: the members
    /// have changed since.
    removal_notices: Option<bool>,
}

impl PeerSet {
    /// For a node that starts, and whose disk says whether it was removed.
    #[must_use]
    pub fn new(is_removed: bool) -> PeerSet {
        PeerSet {
            is_removed,
            leave_at: None,
            removal_notices: None,
        }
    }

    /// Takes an output of the replica. Returns what has to be recorded, if anything: that this node is
    /// removed (true), or that it is a member again.
    pub fn observe(&mut self, now: Time, view: View, output: &Output) -> Option<bool> {
        match output {
            Output::Removed => {
                // The leader keeps contacting this node until it has heard that the node knows of its
                // removal.
                let patience = view.config().timing.election_max;
                (self.is_removed, self.leave_at) = (true, Some(now + patience + patience));
                Some(true)
            }
            Output::Members {
                membership,
                committed,
            } => {
                if *committed {
                    self.removal_notices = None;
                }
                (self.is_removed && membership.members.contains(view.id())).then(|| {
                    (self.is_removed, self.leave_at) = (false, None);
                    false
                })
            }
            _ => None,
        }
    }

    /// The nodes to stay in touch with, if they may have changed: the committed members, and the nodes
    /// that the leader still contacts. There are none when a removed node leaves.
    pub fn update(&mut self, now: Time, view: View) -> Option<BTreeSet<u64>> {
        if self.leave_at.take_if(|at| now >= *at).is_some() {
            return Some(BTreeSet::new());
        }
        let (removal_notices, membership) = (view.sends_removal_notices(), view.membership()?);
        if self.removal_notices == Some(removal_notices)
            || membership.index() > view.commit()
            || !membership.members.contains(view.id())
        {
            return None;
        }
        self.removal_notices = Some(removal_notices);
        let members = membership.members.all().into_iter();
        let peers = view.peers().into_iter().map(|peer| peer.id);
        Some(members.chain(peers).map(|node| node.0).collect())
    }
}
