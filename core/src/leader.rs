//! Becoming leader and stepping down (paper 5.2 and 8; thesis 6.2).
//!
//! A leader's term and vote are always durable. It steps down when it loses contact with a quorum
//! or its disk stalls. Leadership transfer is in `transfer`.

use crate::autopilot::Autopilot;
use crate::io::Fence;
use crate::lease::Lease;
use crate::membership::Members;
use crate::progress::Progress;
use crate::quorum;
use crate::raft::Raft;
use crate::reads::LeaderReads;
use crate::removal::RemovedPeer;
use crate::state::{Deadline, LeaderState, State};
use crate::time::Time;
use crate::trace::{FollowerReason, Kind};
use crate::types::{Entry, EntryBody, Index, Lane, LogId, NodeId, Round};
use std::collections::{BTreeMap, VecDeque};

impl Raft {
    /// Initializes the leader's state, and appends the term's no-op entry.
    pub(crate) fn become_leader(&mut self, members: &Members) {
        let State::Candidate {
            votes, asked_at, ..
        } = &self.state
        else {
            unreachable!("only a candidate wins");
        };
        let asked_at = *asked_at;
        let granted = votes
            .iter()
            .filter(|(_, granted)| **granted)
            .map(|(node, _)| *node);
        let votes: Vec<NodeId> = granted.filter(|node| members.is_voter(*node)).collect();
        assert!(
            self.durability.hard_state == self.hard_state,
            "a leader's term is on disk"
        );
        let term = self.hard_state.term;
        let now = self.now;
        let Some(noop) = self.log.last().index.following() else {
            return self.fence(Fence::Overflow);
        };
        let membership_index = self
            .membership()
            .map_or(Index(0), |membership| membership.index());
        // Each peer starts a new replication session (a lane) in this term.
        let lane = Lane::first(term, membership_index);
        let own_id = self.id();
        let removed_peers = self.peers_to_notify(members, membership_index);
        let others = members.all().into_iter().filter(|node| *node != own_id);
        let others = others.chain(removed_peers.keys().copied());
        self.learner_must_campaign = false;
        self.leader = Some(own_id);
        self.leader_heard = None;
        self.adaptive.on_leader_known();
        // A leader has no election timer.
        self.election = Deadline {
            set: now,
            due: Time::NEVER,
        };
        let voters = votes.clone();

        // Figure 2, State: each peer's `nextIndex` starts at the no-op, and its `matchIndex` at 0.
        self.state = State::Leader(Box::new(LeaderState {
            peers: others
                .map(|node| (node, Progress::new(lane, noop)))
                .collect(),
            round: Round(1),
            noop,
            lease: Lease::new(now, asked_at, &votes),
            votes,
            silence_counts_from: now,
            confirmed_at: Time(0),
            pending_proposals: VecDeque::new(),
            uncommitted_bytes: self.uncommitted_bytes(),
            heartbeat: Deadline {
                set: now,
                due: now + self.config.timing.heartbeat,
            },
            // Figure 2, Leaders: upon election, send an initial AppendEntries to each server.
            heartbeat_pending: true,
            traced_withheld_index: Index(0),
            reads: LeaderReads::default(),
            transfer: None,
            change: None,
            pilot: self.config.autopilot.map(Autopilot::new),
            removed_peers,
            last_outsider_generation: 0,
        }));
        self.trace(|_| Kind::BecameLeader { votes: voters });
        if let Some(until) = self.lease_end().filter(|end| *end > now) {
            self.trace(|_| Kind::LeaseTaken { until });
        }
        self.append_noop(LogId { term, index: noop });
    }

    /// The nodes that a new leader must tell of their removal. If the latest membership, at index
    /// `newest`, is not known to be committed, the previous leader may not have told the nodes that
    /// it removes.
    fn peers_to_notify(&self, members: &Members, newest: Index) -> BTreeMap<NodeId, RemovedPeer> {
        let Some(before) = self.log.membership_before() else {
            return BTreeMap::new();
        };
        if newest <= self.commit_index {
            return BTreeMap::new();
        }
        let previous = before.members.all().into_iter();
        let removed = previous.filter(|node| *node != self.id() && !members.contains(*node));
        removed
            .map(|node| (node, RemovedPeer::new(newest)))
            .collect()
    }

    /// Appends the entry that lets a leader commit entries of earlier terms (paper 5.4.2, 8).
    fn append_noop(&mut self, id: LogId) {
        let noop = Entry {
            id,
            body: EntryBody::Noop,
        };
        let size = noop.size();
        self.log.push(noop);
        if let State::Leader(leading) = &mut self.state {
            leading.uncommitted_bytes += size;
        }
        self.trace(|_| Kind::AppendedNoop { id });
    }

    /// Bytes above the commit index. Entries of earlier leaders count too.
    fn uncommitted_bytes(&self) -> u64 {
        self.log
            .size(self.commit_index.next(), self.log.last().index)
    }

    /// The latest time at which the leader was in contact with a quorum (thesis 6.2).
    pub(crate) fn quorum_contact(&self) -> Time {
        let (State::Leader(leading), Some(membership)) = (&self.state, self.membership()) else {
            return Time(0);
        };
        let contact = |node: NodeId| match leading.peers.get(&node) {
            // Use the peer's last reply, but nothing earlier than the election or the last
            // membership change, so that each peer gets a full timeout to reply.
            Some(peer) => {
                let last_reply = peer.last_reply_at.unwrap_or_default();
                last_reply.max(leading.silence_counts_from).0
            }
            // The leader is not among its peers, and is always in contact with itself.
            None => self.now.0,
        };
        Time(quorum::agreed(&membership.members, contact))
    }

    /// When this leader steps down unless it hears from a majority.
    pub(crate) fn check_quorum_due(&self) -> Option<Time> {
        let on = self.config.switches.check_quorum && matches!(self.state, State::Leader(_));
        on.then(|| self.quorum_contact() + self.config.timing.election_max)
    }

    /// When the disk counts as stalled: one election timeout after the oldest pending write.
    pub(crate) fn disk_stalled_due(&self) -> Option<Time> {
        let oldest = self.durability.oldest_write_issued_at()?;
        Some(oldest + self.config.timing.election_max)
    }

    /// When a leader with a stalled disk must give up leadership. A sole voter never does, because
    /// no other node could lead. With adaptive timeouts, the others must also have proved faster.
    pub(crate) fn stalled_leader_deadline(&self) -> Option<Time> {
        let due = self.disk_stalled_due().filter(|_| !self.is_only_voter())?;
        if self.adaptive.enabled {
            return Some(due.max(self.outpaced_at()?));
        }
        Some(due)
    }

    /// Check-quorum: steps down after an election timeout without contact with a quorum.
    pub(crate) fn step_down_without_quorum(&mut self) {
        let limit = self.config.timing.election_max;
        let State::Leader(leading) = &self.state else {
            return;
        };
        if self.now.since(self.quorum_contact()) < limit {
            return;
        }
        let members = self.members();
        // Count the voters that replied in time, for the trace.
        let in_time = |node: &&NodeId| match leading.peers.get(node) {
            Some(peer) => {
                let last_reply = peer.last_reply_at.unwrap_or_default();
                self.now.since(last_reply.max(leading.silence_counts_from)) < limit
            }
            None => **node == self.id(),
        };
        let heard = members.voters.iter().filter(in_time).count();
        let need = quorum::majority(members.voters.len());
        let term = self.hard_state.term;
        self.become_follower(term, None, FollowerReason::QuorumSilent { heard, need });
    }
}
