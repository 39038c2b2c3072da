//! Suspect nodes: what a node with a damaged log may do (traps D3, E16, L13, R5).
//!
//! The idea is protocol-aware recovery (Alagappan and others, FAST 2018). A node that finds entries
//! unreadable must not silently forget that it acknowledged them, because they may have been
//! committed with its copy. If it voted, campaigned or answered a quorum read with what is left of
//! its log, it could undo that. But it need not stay away: it is still good for everything that is
//! not a claim about its past. So a suspect node
//!
//! - grants no vote and no pre-vote, does not campaign, answers no quorum read (nor counts its own
//!   log in one), and is not a target for a leadership transfer;
//! - accepts appends and snapshots, acknowledges what is on its disk *now*, echoes rounds, applies
//!   committed entries and serves reads through the leader.
//!
//! **When it is trusted again.** Say the damage was found in term `since`. Let `e` be any entry
//! that is ever committed with the help of an acknowledgement from before. Then the index of `e` is
//! at most `to`, and the leader that got the acknowledgement has a term of at most `since`, because
//! no node acknowledges in a term above its own.
//!
//! *Every leader of a term at or above `since` has `e`: from its election on, or, if it replicated
//! `e` itself, since before `e` was acknowledged.* For the leader that committed `e` this is plain.
//! For a later one it is the argument of paper 5.4.3: its majority and the one that acknowledged
//! `e` share a voter that had `e` when it voted. If that voter is this node, it voted before the
//! damage, with `e` in its log, in a term of at most `since`, because it has not voted in any later
//! term. The same is true of every other suspect node.
//!
//! 1. *Covered.* Since this node started, a leader's messages have proven the log up to `to` or
//!    beyond, and all of that is on disk. The node follows only leaders of terms at or above
//!    `since`. So as far as it was proven, the log is that leader's, and has `e`.
//! 2. *Newer term.* The last entry on disk has a term above `since`. By log matching, the log up to
//!    there is that of the leader of that term, and `e` comes before the first entry of that term.
//!    This needs neither `to` nor a current leader, so it may be true right after a start.
//!
//! An installed snapshot holds everything that is committed up to its end, whichever leader sent
//! it. It counts as proof for 1, and its last entry for 2.
//!
//! From then on the log has everything that other nodes rely on, as if it had never been damaged.
//! Acknowledgements that were made while suspect were true and need no argument. A crash in between
//! changes nothing: the host passes in the suspicion again, with the same `since` and `to`.
//!
//! **The leader** counts what the peer acknowledges now. The old `matched` may be above what the
//! peer still has, and `matched` never falls inside a session. So the first reply of a suspect peer
//! opens a new lane, in which nothing from before counts (R4), and the peer is sent what it lacks.
//! The commit index does not move: earlier acknowledgements were counted correctly. A peer that is
//! *not* suspect and has less than it acknowledged has broken its promise, and nothing here excuses
//! that (R5).
//!
//! **Limits.** If so many voters are suspect that the others are not a majority, and no leader is
//! left, no node can be elected, even if every entry is still readable somewhere. An only voter has
//! no node to ask and stays suspect for ever; [`View::suspect_alone`](crate::View::suspect_alone)
//! and the trace report that.

use crate::io::Suspicion;
use crate::progress::Progress;
use crate::raft::Raft;
use crate::state::State;
use crate::trace::{Kind, TrustReason};
use crate::types::{Index, LogId, NodeId, Round, Term};

impl Suspicion {
    /// Whether it is possible for a disk with this term.
    pub(crate) fn check(&self, term: Term) -> Result<(), String> {
        if self.since > term {
            let since = self.since;
            return Err(format!(
                "damage was found in term {since}, but the stored term is {term}"
            ));
        }
        if self.from == Index(0) || self.to.is_some_and(|to| to < self.from) {
            return Err(format!("no entries can be lost from {} on", self.from));
        }
        Ok(())
    }
}

impl Raft {
    // ------------------------------------------------------------ the node itself

    pub(crate) fn is_suspect(&self) -> bool {
        self.suspect.is_some()
    }

    /// Whether no other node votes.
    pub(crate) fn is_only_voter(&self) -> bool {
        self.members().is_voter(self.id()) && self.other_voters().is_empty()
    }

    /// Trusts the log again once everything is on disk. Called first in a drain.
    pub(crate) fn restore_trust(&mut self) {
        let Some(suspicion) = self.suspect else {
            return;
        };
        let Some(reason) = self.reason_to_trust(suspicion) else {
            return;
        };
        let durable = self.durability.index;
        self.suspect = None;
        self.trust_restored = true;
        // Nothing else may cause the reply from which its leader learns this.
        self.ack.reply_due |= self.proven.leader_term == self.hard_state.term;
        self.trace(|_| Kind::Trusted { reason, durable });
    }

    /// The two cases, see the module documentation.
    fn reason_to_trust(&self, suspicion: Suspicion) -> Option<TrustReason> {
        let Suspicion { to, since, .. } = suspicion;
        let durable = self.durability.index;
        let proven = durable.min(self.proven.index);
        if let Some(to) = to.filter(|to| *to <= proven) {
            return Some(TrustReason::Covered { to });
        }
        // While a snapshot is being installed, the log on disk is not the one in memory.
        let last = self.log.term_at(durable).filter(|_| !self.is_installing());
        let newer = last.is_some_and(|term| term > since);
        newer.then_some(TrustReason::NewerTerm { since })
    }

    /// Traces the suspicion, before the event for the start.
    pub(crate) fn trace_suspicion(&mut self) {
        if let Some(suspicion) = self.suspect {
            let alone = self.is_only_voter();
            self.trace(|_| Kind::FoundRot { suspicion, alone });
        }
    }

    /// Traces why nothing happens when the timer of a suspect node is fired by hand.
    pub(crate) fn trace_forgone_election(&mut self) {
        if let Some(suspicion) = self.suspect {
            self.trace(|_| Kind::ElectionForgone { suspicion });
        }
    }

    // ------------------------------------------------------------------ its leader

    pub(crate) fn is_peer_suspect(&self, node: NodeId) -> bool {
        let State::Leader(leading) = &self.state else {
            return false;
        };
        let peer = leading.peers.get(&node);
        peer.is_some_and(Progress::is_suspect)
    }

    /// A suspect peer reports how much of the log it has on disk since it started.
    pub(crate) fn on_regaining(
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

    /// A suspect peer lacks the entry before those it was sent. If it had acknowledged that one in
    /// this session too, more of its log has been damaged since.
    pub(crate) fn on_lacking(&mut self, from: NodeId, probe: LogId, hint: LogId) {
        let peer = self.peer(from);
        if peer.suspect && probe.index > peer.matched {
            self.on_refused(from, probe, hint);
        } else {
            self.restart_session(from);
        }
    }

    /// Opens a new session with a suspect peer. When it was heard and which rounds it echoed stays
    /// valid. What it acknowledged does not count any more, and is only remembered.
    fn restart_session(&mut self, node: NodeId) {
        let next = self.log.last().index.next();
        let peer = self.peer(node);
        let mut lane = peer.lane;
        lane.generation += 1;
        let promised = peer.promised.max(peer.matched);
        *peer = Progress {
            promised,
            suspect: true,
            echoed: peer.echoed,
            heard: peer.heard,
            ..Progress::new(lane, next)
        };
        // It may also have lost the commit index that it was sent.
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

    /// The peer has replied as one that is not suspect.
    pub(crate) fn note_trusted(&mut self, node: NodeId) {
        if std::mem::take(&mut self.peer(node).suspect) {
            self.trace(|_| Kind::PeerTrusted { peer: node });
        }
    }
}
