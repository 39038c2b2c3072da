//! Notifying nodes of their removal (thesis 4.2.2 and 4.2.3; trap M7).
//!
//! A node that was removed and does not know it campaigns for ever. While a leader is alive that
//! disturbs no other node (4.2.3), but it never ends. So the leader that removes a node goes on
//! replicating to it until the node knows that its removal is committed, or has been silent for too
//! long.
//!
//! A node that was down or cut off all that time shows up later, when it asks for votes. A leader
//! that gets such a request from outside its committed members replicates to that node in the same
//! way. The node gets the entries it lacks, or a snapshot, learns of its removal and campaigns no
//! more. No list of removed nodes is needed for that, and it does not matter which leader removed
//! the node, or when.
//!
//! This is safe:
//! - A node that gets the log without being a member is like a learner: it is part of no majority,
//!   since only members are counted.
//! - Each session has a lane of its own in that term (R4). Replies to an earlier session, after
//!   which the node may have lost its disk, do not count.
//! - A session begins only if the members in force are committed. Otherwise the node that asks may
//!   be the one that must lead once more (M5).
//! - A session begins only if the node's term is not newer. Its replies would have that term, and
//!   depose the leader (E14). A later leader notifies such a node.
//! - There are at most [`OUTSIDERS`] such sessions at a time, however many nodes ask.
//!
//! Some nodes are not reached: a node whose last members are all gone has no node to ask, and one
//! that knows followers but not the leader waits until one of those leads.

use crate::progress::Progress;
use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::Kind;
use crate::types::{Index, Lane, NodeId, Round, Term};

/// How many removed peers there may be at a time when another node from outside asks.
const OUTSIDERS: usize = 16;

/// Distance between the lanes of two sessions with outsiders. A session may use the generations in
/// between, one each time the outsider reports a damaged log.
const SESSION: u64 = 1 << 32;

/// A peer that was removed and does not know it yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RemovedPeer {
    /// Position of the membership that removed it.
    removal: Index,
    /// The last round sent to it when it was first sent a commit index that covers the removal.
    pub commit_sent_in: Option<Round>,
    /// When the leader stops waiting for it.
    pub until: Option<Time>,
}

impl RemovedPeer {
    pub fn new(removal: Index) -> RemovedPeer {
        RemovedPeer {
            removal,
            commit_sent_in: None,
            until: None,
        }
    }
}

impl Raft {
    /// A node asked for a vote or a pre-vote. If it is not a member, the leader starts to replicate
    /// to it, so that it learns that.
    pub(crate) fn meet_outsider(&mut self, from: NodeId, theirs: Term) {
        let (commit, term, last) = (self.commit, self.hard_state.term, self.log.last());
        let membership = self.log.membership();
        let Some(membership) = membership.filter(|named| named.index() <= commit) else {
            return;
        };
        let (outside, removed) = (!membership.members.contains(from), membership.index());
        let (State::Leader(leading), Some(next)) = (&mut self.state, last.index.following()) else {
            return;
        };
        let known = leading.peers.contains_key(&from);
        let full = leading.removed_peers.len() >= OUTSIDERS;
        if !outside || known || full || theirs > term {
            return;
        }
        let Some(generation) = leading.outsiders.checked_add(SESSION) else {
            return;
        };
        leading.outsiders = generation;
        let lane = Lane {
            term,
            membership: removed,
            generation,
        };
        leading.peers.insert(from, Progress::new(lane, next));
        leading
            .removed_peers
            .insert(from, RemovedPeer::new(removed));
        leading.heartbeat_pending = true;
        self.trace(|_| Kind::MetOutsider { peer: from });
    }

    /// Drops removed peers that know of their removal, or that have been silent for too long.
    pub(crate) fn release_removed_peers(&mut self) {
        let (now, commit) = (self.now, self.commit);
        let patience = Span(self.config.timing.election_max.0.saturating_mul(2));
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let mut released = Vec::new();
        for (node, removed_peer) in &mut leading.removed_peers {
            let Some(peer) = leading
                .peers
                .get(node)
                .filter(|_| removed_peer.removal <= commit)
            else {
                continue;
            };
            // A peer that replies is on its way to learn it, however long the log or a snapshot
            // takes.
            let first = removed_peer.until.unwrap_or(now + patience);
            let until = peer
                .heard
                .map_or(first, |heard| first.max(heard + patience));
            removed_peer.until = Some(until);
            // An uncapped `leaderCommit` can cover entries that the peer does not have yet.
            let usable_commit = peer.sent_commit.min(peer.matched);
            if removed_peer.commit_sent_in.is_none() && usable_commit >= removed_peer.removal {
                removed_peer.commit_sent_in = Some(peer.sent_round);
            }
            // The peer knows it once it echoes a later round, because every later message carried
            // the commit index too, except offers of a snapshot.
            let notified = removed_peer
                .commit_sent_in
                .map(|round| round.max(peer.offer_round));
            let notified = notified.is_some_and(|round| peer.echoed > round);
            if notified || now >= until {
                released.push((*node, notified));
            }
        }
        for (peer, _) in &released {
            leading.removed_peers.remove(peer);
            leading.peers.remove(peer);
        }
        for (peer, told) in released {
            self.trace(|_| Kind::Parted { peer, told });
        }
    }
}
