//! How old a node's state is at most: the age reported with a stale read.
//!
//! Recent contact with a leader says nothing about that. A node whose disk hangs, or that is still
//! catching up, hears its leader all the time; and a leader that is cut off does not know that it
//! was replaced (trap L14). What is reported here is an *age*: the state covers every operation
//! that finished at least that long ago. Clocks of different nodes are never compared.
//!
//! **What a leader knows.** It takes the newest contact round of its term that a majority has
//! echoed. Say that round began at `q`. Every node of that majority was still in this term after
//! `q`, so no node was elected in a later term before `q` (thesis 6.4): everything that finished
//! before `q` was committed by this leader or by an earlier one. Entries that earlier leaders
//! committed come before the opening entry of this term (paper 5.4.3), and those that this one
//! committed are at or below its commit index. So the position `covers = max(commit, opening
//! entry)`, taken at `q` or later, is at or above everything that finished before `q`. (The entry
//! there may itself be replaced later; what it covers is not.)
//!
//! **What a follower learns.** It puts a number on its replies, an [`AgeToken`], and remembers when it
//! first sent that number, `p`. The leader notes when a token first arrives, `a`. When it has a new
//! proof of leadership or a new token, its next append to that follower carries a [`Proof`]: the
//! last token, `a - q` (zero if that is negative), and `covers`. The token arrived after it was
//! sent, however long it or the append was on the way, so `q` was not before `p - (a - q)` by the
//! follower's clock. As soon as the state machine has applied `covers`, it includes everything that
//! finished before that moment. This stays true whatever happens: another leader or term takes
//! nothing back. Only a crash does, because the state machine starts again. Tokens start at random
//! after each restart, so that the answer to an earlier one is not taken for the answer to a new
//! one (trap L3).
//!
//! **Clocks.** The reported age, `now - p + (a - q)`, is the sum of two durations, one by each
//! clock. If the clocks lose at most a fraction `d` of the time, the true age is at most `1 / (1 -
//! d)` times that. A clock that stops while the machine sleeps makes the age worthless, as it does
//! a lease (L10).
//!
//! None of this influences a decision, so none of it counts as state: it is not hashed, like times.

use crate::message::{AgeToken, Proof, Standing};
use crate::progress::Progress;
use crate::quorum;
use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::types::{Index, Lane, NodeId, Round};
use std::hash::{Hash, Hasher};

/// Once `upto` is applied, so is everything that finished before `since`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Coverage {
    upto: Index,
    since: Time,
}

/// What a node knows about the age of its state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Staleness {
    /// Number of the last token.
    pub token: u64,
    /// When it was first sent; `None` once an append has named it.
    left: Option<Time>,
    /// The contact round in which it was first sent.
    within: Option<(Lane, Round)>,
    /// The coverage to be applied next, and the newest one learned meanwhile. There are two,
    /// because a node that is always slightly behind would learn nothing if newer ones replaced the
    /// only one.
    next: Option<Coverage>,
    newest: Option<Coverage>,
    /// Everything that was finished before this is applied here.
    since: Option<Time>,
}

impl Hash for Staleness {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Staleness {
    fn learn(&mut self, upto: Index, since: Time, applied: Index) {
        let coverage = Some(Coverage { upto, since });
        match self.next {
            None => self.next = coverage,
            Some(_) => self.newest = coverage,
        }
        self.applied(applied);
    }

    /// The state machine has applied this much.
    fn applied(&mut self, applied: Index) {
        if self.next.is_none() {
            return;
        }
        for known in [&mut self.next, &mut self.newest] {
            if let Some(covered) = known.take_if(|covered| covered.upto <= applied) {
                self.since = self.since.max(Some(covered.since));
            }
        }
        if self.next.is_none() {
            self.next = self.newest.take();
        }
    }
}

impl Raft {
    /// How old the applied state is at most: it covers every operation that finished at least that
    /// long ago. `None`: unknown, because no leader has confirmed enough since this node started.
    ///
    /// The age is measured by this node's clock. The true age may be longer by the drift of that
    /// clock and of the leader's.
    #[must_use]
    pub fn staleness(&self, now: Time) -> Option<Span> {
        let now = now.max(self.now);
        let own = self.proven(now);
        let own = own.filter(|_| self.covers() <= self.applied);
        let since = self.staleness.since.max(own)?;
        Some(now.since(since))
    }

    /// A position at or above everything that had finished when this leader was last confirmed.
    fn covers(&self) -> Index {
        match &self.state {
            State::Leader(leading) => self.commit.max(leading.noop),
            _ => self.commit,
        }
    }

    /// When a majority was last known to be in this leader's term: the start of the newest round
    /// that it has echoed.
    fn proven(&self, now: Time) -> Option<Time> {
        let State::Leader(leading) = &self.state else {
            return None;
        };
        let membership = self.log.membership()?;
        let began = |node: NodeId| match leading.peers.get(&node) {
            _ if node == self.config.id => now.0,
            Some(peer) => leading.lease.round_start(peer.echoed).unwrap_or_default().0,
            None => 0,
        };
        let proven = quorum::agreed(&membership.members, began);
        (proven > 0).then_some(Time(proven))
    }

    /// Updates when leadership was last confirmed: after a new echo, or with each heartbeat of a
    /// leader that decides alone.
    pub(crate) fn prove_leadership(&mut self) {
        let (covers, applied) = (self.covers(), self.applied);
        if let Some(proven) = self.proven(self.now)
            && let State::Leader(leading) = &mut self.state
            && proven > leading.proven_at
        {
            leading.proven_at = proven;
            self.staleness.learn(covers, proven, applied);
        }
    }

    /// The number for a reply to the leader: a new one at most once in a contact round, since each
    /// round proves leadership only once. A number that no append has named yet is kept: its answer
    /// may be on the way, and would be useless if a newer number had replaced it.
    pub(crate) fn age_token(&mut self) -> AgeToken {
        let within = Some((self.ack.lane, self.ack.round));
        let known = &mut self.staleness;
        if known.left.is_none() && known.within != within {
            known.token = known.token.wrapping_add(1);
            (known.left, known.within) = (Some(self.now), within);
        }
        AgeToken(known.token)
    }

    /// Handles the proof of leadership that came with an append.
    pub(crate) fn note_standing(&mut self, from: NodeId, standing: Standing) {
        let Some(proof) = standing.0 else {
            return;
        };
        let last = proof.heard == AgeToken(self.staleness.token);
        if self.leader != Some(from) || !last {
            return;
        }
        let (covers, applied) = (proof.covers, self.applied);
        let known = &mut self.staleness;
        // A moment before the start of this clock cannot be represented.
        if let Some(left) = known.left.take()
            && proof.before.0 <= left.0
        {
            known.learn(covers, left - proof.before, applied);
        }
    }

    /// The state machine has applied more.
    pub(crate) fn note_applied(&mut self) {
        self.staleness.applied(self.applied);
    }

    /// What appends say about this leader; `None` while the node does not lead.
    pub(crate) fn leader_proof(&self) -> Option<LeaderProof> {
        let State::Leader(leading) = &self.state else {
            return None;
        };
        Some(LeaderProof {
            proven: leading.proven_at,
            covers: self.covers(),
        })
    }
}

/// When a leader was last confirmed, and what its log covered then.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderProof {
    /// When a majority last confirmed it; 0: never.
    proven: Time,
    covers: Index,
}

impl LeaderProof {
    /// The proof for a peer, relative to its last token. Empty if the peer has been sent the same
    /// before.
    pub fn standing_for(self, peer: &mut Progress) -> Standing {
        let news = peer.sent_proof != (self.proven, peer.age_token);
        if !news || self.proven == Time(0) {
            return Standing::default();
        }
        peer.sent_proof = (self.proven, peer.age_token);
        Standing(Some(Box::new(Proof {
            heard: peer.age_token,
            before: peer.age_token_at.since(self.proven),
            covers: self.covers,
        })))
    }
}
