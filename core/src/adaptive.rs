//! Adaptive timeouts, with which a slow cluster keeps a leader.
//!
//! Raft needs `broadcastTime ≪ electionTimeout` (paper 5.6), and the broadcast time includes fsyncs.
//! With fixed timeouts, a cluster that violates this never finishes an election. Two rules relax
//! the requirement, without delaying the detection of a dead leader:
//!
//! 1. **Elections back off.** The first term without a leader has the configured timeout, and each
//!    further term doubles it. Nodes count terms instead of their own attempts, so they back off
//!    together. A pre-vote needs no disk, so it keeps the configured timeout. One that gets no
//!    result undoes a doubling, because a missing majority is no sign of slowness.
//! 2. **A leader resigns for a slow disk only if the others are faster.** The proof is a commit of
//!    an entry that the leader has not stored yet. Without it, a successor would usually be no
//!    better. But a leader that reaches too few voters gets no proof, so the longest election
//!    timeout also ends its wait.
//!
//! For example, if every fsync takes 1.2 s, a vote takes 2.4 s: one fsync on the candidate, and then
//! one on the voter. Terms with timeouts of 0.5 to 1 s and of 1 to 2 s fail, and the third (2 to 4 s)
//! or fourth elects a leader. Its followers commit in 1.2 s, so it may wait 4.8 s for its own disk.
//!
//! The host can also report two causes of silence that are not failures: a message that is still
//! in transit, and a pause of its own process.
//!
//! All of this only postpones elections, which is always safe. Leases, promises not to vote and
//! ReadIndex rounds do not depend on it.

use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::{Cause, Timer};
use crate::types::{Index, NodeId};
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

/// The election timeout grows to at most 32 times the configured one.
const MAX_DOUBLINGS: u32 = 5;

/// A leader resigns once its disk has taken this many times as long as the others did. Equal disks
/// give a ratio of up to two, because a write may have to wait for the previous one.
const SLOW_DISK_RATIO: u64 = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Adaptive {
    pub enabled: bool,
    /// The terms that this node has entered since it last knew a leader, up to the number that
    /// gives the longest timeout. A jump over several terms counts once.
    leaderless_terms: u32,
    /// The random timeout of the running election timer, before the back-off.
    base_timeout: Span,
    /// On a leader, the entries that are not on its own disk yet, oldest first. There is at most one
    /// batch for each entry.
    unsynced: VecDeque<UnsyncedBatch>,
}

/// Entries that a leader has appended at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct UnsyncedBatch {
    last: Index,
    appended_at: Time,
    /// The longest election timeout after the append, or sooner if the other voters commit it.
    resign_at: Time,
}

impl Hash for Adaptive {
    /// Adds nothing while off, because saved simulator runs contain hashes without this field.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if self.enabled {
            (self.leaderless_terms, self.base_timeout, &self.unsynced).hash(hasher);
        }
    }
}

impl Adaptive {
    /// `timeout`, with the current back-off.
    pub fn backed_off(&self, timeout: Span) -> Span {
        let doublings = self.leaderless_terms.saturating_sub(1);
        Span(timeout.0 << doublings)
    }

    /// The longest that `timeout` can become.
    pub fn longest(&self, timeout: Span) -> Span {
        let doublings = if self.enabled { MAX_DOUBLINGS } else { 0 };
        Span(timeout.0 << doublings)
    }

    /// Records the timeout that was drawn for the election timer.
    pub fn on_timer_reset(&mut self, timeout: Span) {
        if self.enabled {
            self.base_timeout = timeout;
        }
    }

    /// Ends the back-off, because this node leads or has heard from a leader.
    pub fn on_leader_known(&mut self) {
        self.leaderless_terms = 0;
    }

    pub fn on_leadership_lost(&mut self) {
        self.unsynced.clear();
    }

    /// Forgets the batches that are on this node's disk.
    pub fn on_persisted(&mut self, durable: Index) {
        let synced = self.unsynced.partition_point(|batch| batch.last <= durable);
        self.unsynced.drain(..synced);
    }
}

impl Raft {
    /// Lets the timeouts adapt to slow disks and links. Servers should turn this on. The setting is
    /// not persisted, so call this after every [`boot`](Raft::boot).
    ///
    /// - While there is no leader, each term after the first doubles the election timeout, up to 32
    ///   times the configured one. Failed pre-votes do not. After a failed term, the lower ID wins
    ///   a tie between two pre-votes.
    /// - A leader whose write is older than `election_max` resigns only if the other voters have
    ///   committed it at least four times as fast, or after 32 times `election_max`.
    /// - A learner may become a voter after a slow catch-up round, if it has every committed entry.
    /// - [`peer_transmitting`](Raft::peer_transmitting) and [`resumed`](Raft::resumed) take effect.
    ///
    /// Both settings are safe, and nodes may mix them. A node without this setting can interrupt
    /// the slow elections of the others.
    pub fn set_adaptive_timeouts(&mut self, enabled: bool) {
        self.adaptive = Adaptive {
            enabled,
            ..Adaptive::default()
        };
        let timeout = self.election.due.since(self.election.set);
        self.adaptive
            .on_timer_reset(timeout.min(self.config.timing.election_max));
    }

    /// A hint that messages from or to a peer are delayed behind data that is still in transit, such
    /// as a large entry on a narrow link. If the peer is the leader, this restarts the election
    /// timer. On a leader, it counts as contact for check-quorum. It confirms no read and extends no
    /// lease.
    ///
    /// Report only progress on behalf of this Raft group. A leader that hangs is not replaced for as
    /// long as the hints continue. The hint needs [adaptive timeouts](Raft::set_adaptive_timeouts).
    pub fn peer_transmitting(&mut self, now: Time, peer: NodeId) {
        self.begin_input(now, Cause::Link(peer));
        if !self.adaptive.enabled {
            return;
        }
        match &mut self.state {
            State::Leader(leading) => {
                if let Some(progress) = leading.peers.get_mut(&peer) {
                    progress.last_reply_at = Some(self.now);
                }
            }
            State::Follower if self.leader == Some(peer) => self.reset_election_timer(),
            _ => {}
        }
    }

    /// Reports that this process has not run for `pause`, because it was stopped or got no CPU time.
    /// Call it before the other inputs that follow the pause.
    ///
    /// The node could not hear its peers meanwhile, so the timers that blame them or its disk are
    /// postponed. `now` must still include the pause, because it counts against a lease. The hint
    /// needs [adaptive timeouts](Raft::set_adaptive_timeouts).
    pub fn resumed(&mut self, now: Time, pause: Span) {
        self.begin_input(now, Cause::Timer(Timer::Election));
        if !self.adaptive.enabled {
            return;
        }
        let quorum_contact = self.quorum_contact();
        if let State::Leader(leading) = &mut self.state {
            leading.silence_counts_from = self.now.min(quorum_contact + pause);
            for batch in &mut self.adaptive.unsynced {
                batch.resign_at = batch.resign_at + pause;
            }
        } else {
            let delay = pause.min(self.now.since(self.election.set));
            self.election.set = self.election.set + delay;
            self.election.due = self.election.due + delay;
        }
    }

    /// Counts a new term, and extends the running election timer to the new timeout. Restarting the
    /// timer instead would let a candidate that cannot win block the others (pitfall E8).
    pub(crate) fn back_off(&mut self) {
        if !self.adaptive.enabled {
            return;
        }
        let terms = &mut self.adaptive.leaderless_terms;
        *terms = (*terms + 1).min(MAX_DOUBLINGS + 1);
        let timeout = self.adaptive.backed_off(self.adaptive.base_timeout);
        self.election.due = self.election.due.max(self.election.set + timeout);
    }

    /// Removes the back-off from the election timer that was just set, because a pre-vote follows.
    pub(crate) fn time_pre_vote(&mut self) {
        if !self.adaptive.enabled {
            return;
        }
        if matches!(self.state, State::PreCandidate(_)) {
            let terms = &mut self.adaptive.leaderless_terms;
            *terms = terms.saturating_sub(1);
        }
        self.election.due = self.election.set + self.adaptive.base_timeout;
    }

    /// After a failed term, ends this node's own pre-vote once it has granted one to a lower ID.
    /// Distant nodes often start their pre-votes within one message delay of each other. Both
    /// would win them, and split the vote again.
    pub(crate) fn avoid_another_split_vote(&mut self, candidate: NodeId) {
        if self.adaptive.leaderless_terms > 0 && candidate < self.id() {
            self.abandon_pre_vote(candidate);
        }
    }

    /// On a leader, notes when the newest entries were appended, which is when the followers are
    /// sent them.
    #[inline]
    pub(crate) fn track_unsynced(&mut self) {
        if !self.adaptive.enabled || !matches!(self.state, State::Leader(_)) {
            return;
        }
        let last = self.log.last().index;
        let newest = self.adaptive.unsynced.back();
        if last > newest.map_or(self.durability.index, |batch| batch.last) {
            let limit = self.adaptive.longest(self.config.timing.election_max);
            self.adaptive.unsynced.push_back(UnsyncedBatch {
                last,
                appended_at: self.now,
                resign_at: self.now + limit,
            });
        }
    }

    /// The commit index has risen above `from`. Any unsynced batch that it has passed is stored on a
    /// majority without this leader.
    pub(crate) fn compare_disks(&mut self, from: Index) {
        let unsynced = &mut self.adaptive.unsynced;
        let first = unsynced.partition_point(|batch| batch.last <= from);
        let mut earliest = Time::NEVER;
        let batches = unsynced.range_mut(first..);
        for batch in batches.take_while(|batch| batch.last <= self.commit_index) {
            let others_took = self.now.since(batch.appended_at);
            let limit = Span(others_took.0.saturating_mul(SLOW_DISK_RATIO));
            let outpaced_at = batch.appended_at + limit.max(self.config.timing.election_max);
            batch.resign_at = batch.resign_at.min(outpaced_at);
            earliest = earliest.min(batch.resign_at);
        }
        // The oldest batch may have been committed late only because a voter was away.
        if let Some(oldest) = unsynced.front_mut() {
            oldest.resign_at = oldest.resign_at.min(earliest);
        }
    }

    /// From when this leader's disk counts as much slower than those of the other voters, unless it
    /// has stored every entry.
    pub(crate) fn outpaced_at(&self) -> Option<Time> {
        Some(self.adaptive.unsynced.front()?.resign_at)
    }
}
