//! Bounds the age of a node's state, for stale reads.
//!
//! Recent contact with a leader is not such a bound. A follower with a stalled disk still receives
//! heartbeats, and a partitioned leader does not know that it was replaced. The *age* computed here
//! guarantees that the state includes every operation that finished at least that long ago. It
//! never compares the clocks of different nodes.
//!
//! **On the leader.** Let `q` be the start of the latest heartbeat round that a quorum has echoed.
//! That quorum was still in this term after `q`, so no later leader was elected before `q` (thesis
//! 6.4). Entries committed by earlier leaders precede this term's no-op (paper 5.4.3). So `covers =
//! max(commitIndex, no-op index)` includes every operation that finished before `q`.
//!
//! **On a follower.**
//!
//! 1. The follower puts an [`AgeToken`] on its replies, first at time `p` by its own clock.
//! 2. The leader records when that token first arrives, at time `a` by the leader's clock.
//! 3. The next AppendEntries carries a [`Proof`]: the token, `max(a - q, 0)` and `covers`.
//! 4. The token arrived after it was sent, so `q` is no earlier than `p - (a - q)` by the
//!    follower's clock. Once `covers` is applied, the state includes everything that finished
//!    before then.
//!
//! Later terms do not invalidate this, but a restart does. Tokens start at a random value, so that
//! a proof from before a restart cannot match.
//!
//! **Clocks.** The age, `now - p + (a - q)`, adds one duration from each clock. If they run slow by
//! at most a fraction `d`, the true age is at most `1 / (1 - d)` times larger. A clock that stops
//! during suspend invalidates the bound.
//!
//! None of this affects the protocol, so it is excluded from digests.

use crate::message::{AgeToken, Proof, Standing};
use crate::progress::Progress;
use crate::quorum;
use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::types::{Index, Lane, NodeId, Round};
use std::hash::{Hash, Hasher};

/// A guarantee from a leader: once the entry at `index` is applied, the state machine includes
/// every operation that finished before `as_of`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Guarantee {
    index: Index,
    as_of: Time,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Staleness {
    /// The number that this node puts on its replies, for the leader to echo in its next proof.
    pub token: u64,
    /// When the token was first sent, or `None` once a proof has echoed it.
    sent_at: Option<Time>,
    /// The heartbeat round in which it was first sent.
    sent_in_round: Option<(Lane, Round)>,
    /// The oldest and the newest guarantee whose index is not applied yet. The oldest is kept
    /// because a node that always lags slightly would never reach the newest.
    oldest: Option<Guarantee>,
    newest: Option<Guarantee>,
    /// The applied state includes every operation that finished before this time.
    current_as_of: Option<Time>,
}

impl Hash for Staleness {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Staleness {
    /// Records that once `index` is applied, the state includes every operation that finished
    /// before `as_of`.
    fn add_guarantee(&mut self, index: Index, as_of: Time, applied: Index) {
        let guarantee = Some(Guarantee { index, as_of });
        match self.oldest {
            None => self.oldest = guarantee,
            Some(_) => self.newest = guarantee,
        }
        self.on_applied(applied);
    }

    /// Handles the state machine reaching index `applied`. Each pending guarantee up to that index
    /// now holds, so the state is known to be current as of the guarantee's time.
    fn on_applied(&mut self, applied: Index) {
        if self.oldest.is_none() {
            return;
        }
        for pending in [&mut self.oldest, &mut self.newest] {
            if let Some(covered) = pending.take_if(|covered| covered.index <= applied) {
                self.current_as_of = self.current_as_of.max(Some(covered.as_of));
            }
        }
        if self.oldest.is_none() {
            self.oldest = self.newest.take();
        }
    }
}

impl Raft {
    /// An upper bound on the age of the applied state: it includes every operation that finished at
    /// least this long ago. Returns `None` if no leader has confirmed the state since this node
    /// started.
    ///
    /// The true age may be larger by the clock drift of this node and the leader.
    #[must_use]
    pub fn staleness(&self, now: Time) -> Option<Span> {
        let now = now.max(self.now);
        // A leader's state is current as of the last time that a majority confirmed it, provided
        // that it has applied everything that had finished by then.
        let own_confirmation = self.confirmed_at(now);
        let own_confirmation =
            own_confirmation.filter(|_| self.covering_index() <= self.last_applied);
        let current_as_of = self.staleness.current_as_of.max(own_confirmation)?;
        Some(now.since(current_as_of))
    }

    /// A log index that covers every operation that had finished when a majority last confirmed
    /// this leader. A new leader uses its no-op, because its commit index may still be too low.
    fn covering_index(&self) -> Index {
        match &self.state {
            State::Leader(leading) => self.commit_index.max(leading.noop),
            _ => self.commit_index,
        }
    }

    /// The start of the latest heartbeat round that a quorum has answered, which proves leadership
    /// at that time.
    fn confirmed_at(&self, now: Time) -> Option<Time> {
        let State::Leader(leading) = &self.state else {
            return None;
        };
        let membership = self.log.membership()?;
        // A peer that has answered no recent round counts as time 0.
        let round_start = |node: NodeId| match leading.peers.get(&node) {
            _ if node == self.config.id => now.0,
            Some(peer) => leading.lease.round_start(peer.echoed).unwrap_or_default().0,
            None => 0,
        };
        let confirmed = quorum::agreed(&membership.members, round_start);
        (confirmed > 0).then_some(Time(confirmed))
    }

    /// Updates the time at which a quorum last confirmed this leader. It runs when a peer answers a
    /// new heartbeat round, and also at each heartbeat, because a sole voter has no peers.
    pub(crate) fn record_quorum_confirmation(&mut self) {
        let covers = self.covering_index();
        let applied = self.last_applied;
        if let Some(confirmed) = self.confirmed_at(self.now)
            && let State::Leader(leading) = &mut self.state
            && confirmed > leading.confirmed_at
        {
            leading.confirmed_at = confirmed;
            self.staleness.add_guarantee(covers, confirmed, applied);
        }
    }

    /// The token (a number) to put on a reply to the leader. The leader echoes the token in its
    /// next proof of leadership. This node remembers when it first sent the token, and so can date
    /// that proof on its own clock.
    ///
    /// A token is reused until its echo arrives. Otherwise every echo could arrive after its token
    /// has been replaced. There is also at most one new token per heartbeat round.
    pub(crate) fn age_token(&mut self) -> AgeToken {
        let sent_in_round = Some((self.ack.lane, self.ack.round));
        let state = &mut self.staleness;
        let is_awaiting_echo = state.sent_at.is_some();
        if !is_awaiting_echo && state.sent_in_round != sent_in_round {
            state.token = state.token.wrapping_add(1);
            state.sent_at = Some(self.now);
            state.sent_in_round = sent_in_round;
        }
        AgeToken(state.token)
    }

    /// Handles the proof of recent leadership (`standing`) in an AppendEntries. It echoes a token
    /// from this node's replies, whose send time dates the proof on this node's clock.
    pub(crate) fn on_leadership_proof(&mut self, from: NodeId, standing: Standing) {
        let Some(proof) = standing.0 else {
            return;
        };
        let is_latest_token = proof.heard == AgeToken(self.staleness.token);
        if self.leader != Some(from) || !is_latest_token {
            return;
        }
        let covers = proof.covers;
        let applied = self.last_applied;
        let state = &mut self.staleness;
        // `proof.before` is the time from the majority's confirmation to the token's arrival at the
        // leader. The token was sent before it arrived, so the confirmation is no older than
        // `sent_at - proof.before`. Ignore the proof if that subtraction would underflow.
        if let Some(sent_at) = state.sent_at.take()
            && proof.before.0 <= sent_at.0
        {
            state.add_guarantee(covers, sent_at - proof.before, applied);
        }
    }

    pub(crate) fn update_staleness(&mut self) {
        self.staleness.on_applied(self.last_applied);
    }

    /// The leader's latest confirmation, or `None` on other nodes.
    pub(crate) fn leader_proof(&self) -> Option<LeaderProof> {
        let State::Leader(leading) = &self.state else {
            return None;
        };
        Some(LeaderProof {
            confirmed_at: leading.confirmed_at,
            covers: self.covering_index(),
        })
    }
}

/// When a leader was last confirmed, and what its log covered then.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderProof {
    /// When a majority last confirmed the leader, or `Time(0)` if none has yet.
    confirmed_at: Time,
    /// An index at or after every operation that had finished by then.
    covers: Index,
}

impl LeaderProof {
    /// Builds the proof of recent leadership (`Standing`) for a peer's next AppendEntries. Its time
    /// is relative to the arrival of the peer's latest token, so the clocks need not agree. It is
    /// empty if there is no confirmation yet, or the peer has already been sent this proof.
    pub fn standing_for(self, peer: &mut Progress) -> Standing {
        let is_new = peer.sent_proof != (self.confirmed_at, peer.age_token);
        if !is_new || self.confirmed_at == Time(0) {
            return Standing::default();
        }
        peer.sent_proof = (self.confirmed_at, peer.age_token);
        Standing(Some(Box::new(Proof {
            heard: peer.age_token,
            before: peer.age_token_at.since(self.confirmed_at),
            covers: self.covers,
        })))
    }
}
