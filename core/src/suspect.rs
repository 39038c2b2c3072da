//! Recovery from log corruption (protocol-aware recovery; Alagappan et al., FAST 2018).
//!
//! A node with unreadable entries may have acknowledged them, and they may have been committed with
//! its help. Voting with the rest of its log could lose them. Such a node is *suspect*:
//!
//! - It does not vote, pre-vote, campaign, count in quorum reads or accept a leadership transfer.
//! - It still accepts entries and snapshots, acknowledges what is on its disk now, echoes heartbeat
//!   rounds, applies entries and serves reads through the leader.
//!
//! # When it is trusted again
//!
//! Suppose the corruption was found in term `since`. Let `e` be any entry that is ever committed
//! with the help of an earlier acknowledgement. Its index is at most `to`, and the acknowledged
//! leader's term is at most `since`.
//!
//! *Every leader of term `since` or later has `e`.* This is obvious for the leader that committed
//! it. For a later leader, it follows from paper 5.4.3: its voters and the quorum that acknowledged
//! `e` share a node that had `e` when it voted. If that is a suspect node, it voted before the
//! corruption, because it has not voted since.
//!
//! The node therefore has `e` again in either case:
//!
//! 1. *Covered.* Since the restart, the node's durable log has matched a leader's up to `to`, the
//!    highest index that it may have acknowledged. That leader has `e`, because the node follows
//!    only leaders of term `since` (its term when the corruption was found) or later.
//! 2. *Newer term.* The node's last durable entry has a term above `since`. The leader of that term
//!    had `e` before it appended any entry of its own, so by Log Matching the node has `e` too.
//!    This needs neither `to` nor a current leader.
//!
//! An installed snapshot counts for both cases. A crash during recovery changes nothing, because
//! the host passes in the same suspicion again.
//!
//! # On the leader
//!
//! The old `matchIndex` may exceed what the peer still has, and it never decreases within a
//! session. A suspect peer's first reply therefore starts a new session, and the leader resends the
//! missing entries. `commitIndex` is unaffected. A peer that loses entries *without* reporting
//! corruption is not repaired (see `detect_lost_entries`).
//!
//! # Limits
//!
//! If there is no leader and the healthy voters are not a quorum, no node can be elected, even if
//! every entry is readable somewhere. A sole voter stays suspect forever, which
//! [`View::suspect_alone`](crate::View::suspect_alone) reports.

use crate::errors::InvalidLog;
use crate::io::Suspicion;
use crate::progress::Progress;
use crate::raft::Raft;
use crate::state::State;
use crate::trace::{Kind, TrustReason};
use crate::types::{Index, LogId, NodeId, Round, Term};

impl Suspicion {
    /// Validates this record of log corruption against the stored term.
    pub(crate) fn check(&self, term: Term) -> Result<(), InvalidLog> {
        if self.since > term {
            let since = self.since;
            return Err(InvalidLog::CorruptionInFutureTerm { since, term });
        }
        if self.from == Index(0) || self.to.is_some_and(|to| to < self.from) {
            return Err(InvalidLog::InvalidCorruptRange { from: self.from });
        }
        Ok(())
    }
}

impl Raft {
    /// Whether this node is recovering from log corruption.
    pub(crate) fn is_suspect(&self) -> bool {
        self.suspect.is_some()
    }

    /// Whether no other node votes.
    pub(crate) fn is_only_voter(&self) -> bool {
        self.members().is_voter(self.id()) && self.other_voters().is_empty()
    }

    /// Ends the recovery from log corruption once the lost entries are durable again.
    pub(crate) fn finish_corruption_recovery(&mut self) {
        let Some(suspicion) = self.suspect else {
            return;
        };
        let Some(reason) = self.reason_to_trust(suspicion) else {
            return;
        };
        let durable = self.durability.index;
        self.suspect = None;
        self.recovery_finished = true;
        // If this node follows a leader, report the recovery now, since there may be no other
        // reason to reply.
        self.ack.reply_due |= self.leader_match.leader_term == self.hard_state.term;
        self.trace(|_| Kind::Trusted { reason, durable });
    }

    /// A corrupt log is trusted again once it durably matches a leader's up to the last index that
    /// may have been acknowledged, or has a durable entry from a term after the corruption.
    fn reason_to_trust(&self, suspicion: Suspicion) -> Option<TrustReason> {
        let since = suspicion.since;
        let durable = self.durability.index;
        // The last index that is both durable and known to match a leader's log.
        let proven = durable.min(self.leader_match.index);
        let last_possibly_acked = suspicion.to;
        if let Some(to) = last_possibly_acked.filter(|to| *to <= proven) {
            return Some(TrustReason::Covered { to });
        }
        // While a snapshot is being installed, the log on disk is not the one in memory.
        let durable_term = self.log.term_at(durable).filter(|_| !self.is_installing());
        let is_after_corruption = durable_term.is_some_and(|term| term > since);
        is_after_corruption.then_some(TrustReason::NewerTerm { since })
    }

    /// Traces that the node started with a corrupt log (`FoundRot`). This precedes the `Booted`
    /// event.
    pub(crate) fn trace_suspicion(&mut self) {
        if let Some(suspicion) = self.suspect {
            let alone = self.is_only_voter();
            self.trace(|_| Kind::FoundRot { suspicion, alone });
        }
    }

    /// Traces that this node skipped an election because its log is corrupt.
    pub(crate) fn trace_skipped_election(&mut self) {
        if let Some(suspicion) = self.suspect {
            self.trace(|_| Kind::ElectionForgone { suspicion });
        }
    }

    /// Whether a peer's log is corrupt, or it has lost entries that it acknowledged.
    pub(crate) fn is_peer_suspect(&self, node: NodeId) -> bool {
        let State::Leader(leading) = &self.state else {
            return false;
        };
        let peer = leading.peers.get(&node);
        peer.is_some_and(Progress::is_suspect)
    }

    /// Handles a successful AppendEntries result from a peer with a corrupt log. The first such
    /// result starts a new replication session, because the old `matchIndex` may be too high.
    pub(crate) fn on_accepted_by_recovering_peer(
        &mut self,
        from: NodeId,
        round: Round,
        durable: Index,
        received: Index,
    ) {
        if self.peer(from).suspect {
            self.on_accepted(from, round, durable, received);
        } else {
            self.restart_session(from);
        }
    }

    /// Handles a rejected AppendEntries from a peer with a corrupt log (a suspect peer). A new
    /// replication session starts if this is the first report of the corruption. It also starts if
    /// the peer rejects an index that it acknowledged in this session, because more of its log must
    /// have been corrupted since.
    pub(crate) fn on_rejected_by_recovering_peer(
        &mut self,
        from: NodeId,
        probe: LogId,
        hint: LogId,
    ) {
        let peer = self.peer(from);
        if peer.suspect && probe.index > peer.match_index {
            self.on_refused(from, probe, hint);
        } else {
            self.restart_session(from);
        }
    }

    /// Starts a new replication session (`lane`) with a peer whose log is corrupt, so that
    /// `matchIndex` can restart at 0. The peer's last contact time and heartbeat round stay valid.
    fn restart_session(&mut self, node: NodeId) {
        let next = self.log.last().index.next();
        let peer = self.peer(node);
        let mut lane = peer.lane;
        lane.generation += 1;

        // Remember the most that the peer ever acknowledged, since earlier commits relied on it.
        let promised = peer.match_before_corruption.max(peer.match_index);
        *peer = Progress {
            match_before_corruption: promised,
            suspect: true,
            echoed: peer.echoed,
            last_reply_at: peer.last_reply_at,
            ..Progress::new(lane, next)
        };
        // If the peer is being notified of its removal, it may also have lost that entry, so the
        // notification starts again.
        if let State::Leader(leading) = &mut self.state
            && let Some(removed_peer) = leading.removed_peers.get_mut(&node)
        {
            removed_peer.commit_sent_in = None;
        }
        self.trace(|_| Kind::PeerSuspect {
            peer: node,
            promised,
        });
    }

    /// Records that a peer has recovered.
    pub(crate) fn note_peer_recovered(&mut self, node: NodeId) {
        if std::mem::take(&mut self.peer(node).suspect) {
            self.trace(|_| Kind::PeerTrusted { peer: node });
        }
    }
}
