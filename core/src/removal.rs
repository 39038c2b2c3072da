//! Notifies nodes of their removal (thesis 4.2.2 and 4.2.3).
//!
//! A removed node that does not know it would campaign forever. The leader therefore keeps
//! replicating to it until it has seen its removal commit, or times out.
//!
//! A node that was unreachable all that time eventually requests votes. A leader that gets a
//! request from such an *outsider* replicates to it in the same way. This needs no list of removed
//! nodes, and any later leader can do it.
//!
//! It is safe for these reasons:
//!
//! - Like a learner, an outsider is not part of any quorum.
//! - Each session has its own lane, so replies from an earlier session do not count.
//! - A session starts only if the latest membership is committed. Otherwise the outsider may be the
//!   only node that can lead.
//! - A session starts only if the outsider's term is not newer, because its replies would depose
//!   the leader. A later leader notifies such a node.
//! - There are at most [`MAX_REMOVED_PEERS`] sessions at a time.
//!
//! A node is not notified if none of the voters that it knows becomes the leader.

use crate::progress::Progress;
use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::Kind;
use crate::types::{Index, Lane, NodeId, Round, Term};

/// While this many removed peers are being notified, the leader does not start replicating to
/// another non-member that requests votes (an outsider).
const MAX_REMOVED_PEERS: usize = 16;

/// Replication sessions (lanes) are told apart by a generation number. Each session with an
/// outsider starts this far above the previous one. A session increments its own number whenever
/// its peer reports corruption, and the gap keeps it from reaching the next session's numbers.
const GENERATIONS_PER_SESSION: u64 = 1 << 32;

/// A peer that was removed and does not know it yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RemovedPeer {
    /// Index of the membership that removed it.
    removal_index: Index,
    /// The round in which it was first sent a commit index that covers its removal.
    pub commit_sent_in: Option<Round>,
    /// When the leader stops waiting for it.
    pub give_up_at: Option<Time>,
}

impl RemovedPeer {
    pub fn new(removal_index: Index) -> RemovedPeer {
        RemovedPeer {
            removal_index,
            commit_sent_in: None,
            give_up_at: None,
        }
    }
}

impl Raft {
    /// Starts replicating to a non-member that has requested a vote, so that it learns of its
    /// removal.
    pub(crate) fn notify_if_removed(&mut self, from: NodeId, theirs: Term) {
        let commit = self.commit_index;
        let term = self.hard_state.term;
        let last = self.log.last();
        let membership = self.log.membership();
        let Some(membership) = membership.filter(|membership| membership.index() <= commit) else {
            return;
        };
        let is_member = membership.members.contains(from);
        let removal_index = membership.index();
        let (State::Leader(leading), Some(next_index)) = (&mut self.state, last.index.following())
        else {
            return;
        };
        let is_peer = leading.peers.contains_key(&from);
        let too_many_removed = leading.removed_peers.len() >= MAX_REMOVED_PEERS;

        // If the node has a newer term, its first reply would depose this leader. Leave it to a
        // later leader to notify that node.
        if is_member || is_peer || too_many_removed || theirs > term {
            return;
        }
        // Give the non-member a replication session (a lane) that no earlier session has used.
        let Some(generation) = leading
            .last_outsider_generation
            .checked_add(GENERATIONS_PER_SESSION)
        else {
            return;
        };
        leading.last_outsider_generation = generation;
        let lane = Lane {
            term,
            membership: removal_index,
            generation,
        };
        leading.peers.insert(from, Progress::new(lane, next_index));
        leading
            .removed_peers
            .insert(from, RemovedPeer::new(removal_index));
        leading.heartbeat_pending = true;
        self.trace(|_| Kind::MetOutsider { peer: from });
    }

    /// Drops removed peers that know of their removal, or that have been silent for too long.
    pub(crate) fn release_removed_peers(&mut self) {
        let now = self.now;
        let commit = self.commit_index;
        let timeout = Span(self.config.timing.election_max.0.saturating_mul(2));
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let mut released = Vec::new();
        for (node, removed_peer) in &mut leading.removed_peers {
            // Keep replicating to a removed peer until its removal is committed.
            let Some(peer) = leading
                .peers
                .get(node)
                .filter(|_| removed_peer.removal_index <= commit)
            else {
                continue;
            };
            // Each reply extends the timeout, because catching up can take a long time.
            let previous_deadline = removed_peer.give_up_at.unwrap_or(now + timeout);
            let give_up_at = peer.last_reply_at.map_or(previous_deadline, |heard| {
                previous_deadline.max(heard + timeout)
            });
            removed_peer.give_up_at = Some(give_up_at);
            // Record the first heartbeat round in which the peer could see that its removal is
            // committed. For that, the peer needs both the entry and a commit index that covers it.
            let usable_commit = peer.sent_commit.min(peer.match_index);
            if removed_peer.commit_sent_in.is_none() && usable_commit >= removed_peer.removal_index
            {
                removed_peer.commit_sent_in = Some(peer.sent_round);
            }
            // The peer knows of its removal once it answers a later heartbeat round, because every
            // later AppendEntries carries a commit index that covers the removal. Snapshot offers
            // carry no commit index, so their rounds do not count.
            let must_answer_after = removed_peer
                .commit_sent_in
                .map(|round| round.max(peer.offer_round));
            let notified = must_answer_after.is_some_and(|round| peer.echoed > round);
            if notified || now >= give_up_at {
                released.push((*node, notified));
            }
        }
        for (peer, _) in &released {
            leading.removed_peers.remove(peer);
            leading.peers.remove(peer);
        }

        // `is_notified` is false if the leader gave up before the peer confirmed its removal.
        for (peer, is_notified) in released {
            self.trace(|_| Kind::Parted {
                peer,
                told: is_notified,
            });
        }
    }
}
