//! Adaptive timeouts, with which a slow cluster keeps a leader.
//!
//! Raft needs `broadcastTime ≪ electionTimeout` (paper 5.6), and the broadcast time includes fsyncs.
//! With fixed timeouts, a cluster that violates this never finishes an election. Two rules relax
//! the requirement, without delaying the detection of a dead leader:
//!
//! 1. **Elections back off.** The first term without a leader has the configured timeout, and each
//!    further term doubles it. Nodes count terms instead of their own attempts, so they back off
//!    together. A pre-vote needs no disk, so it keeps the configured timeout. One that gets no
//!    result undoes a doubling, because a missing majority is no sign of slowness. A candidate
//!    repeats its unanswered requests, so that a voter that returns need not wait for the next term.
//! 2. **A leader resigns for a slow disk only if the others are faster.** The proof is a commit of
//!    an entry that the leader has not stored yet. Without it, a successor would usually be no
//!    better. But a leader that reaches too few voters gets no proof, so it also resigns once
//!    its disk has completed no write for eight election timeouts, or longer if it was slow before.
//!
//! For example, if every fsync takes 1.2 s, a vote takes 2.4 s: one fsync on the candidate, and then
//! one on the voter. Terms with timeouts of 0.5 to 1 s and of 1 to 2 s fail, and the third (2 to 4 s)
//! or fourth elects a leader. Its followers commit in 1.2 s, so it may wait 4.8 s for its own disk.
//!
//! A leadership transfer has only one term in which to elect its target. So the nodes allow for their
//! latest fsync latency at once, instead of backing off.
//!
//! The host can also report two causes of silence that are not failures: a message that is still
//! in transit, and a pause of its own process.
//!
//! All of this only postpones elections, or repeats or drops a message, which is always safe. Leases,
//! promises not to vote and ReadIndex rounds do not depend on it.

use crate::message::{Body, Message};
use crate::raft::Raft;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::{Cause, Timer, TransferReason};
use crate::types::{Index, NodeId};
use std::collections::VecDeque;

/// The election timeout grows to at most 32 times the configured one.
const MAX_DOUBLINGS: u32 = 5;

/// A leader resigns once its disk has taken this many times as long as the others did. Equal disks
/// give a ratio of up to two, because a write may have to wait for the previous one.
const SLOW_DISK_RATIO: u64 = 4;

/// A disk counts as hung once it has completed no write for this many maximum election timeouts.
const HUNG_DISK_TIMEOUTS: u64 = 8;

/// A candidate repeats its unanswered requests at this interval, in maximum election timeouts. The
/// first three terms of a back-off are shorter.
const RESEND_TIMEOUTS: u64 = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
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
    /// While there are unsynced entries, when the disk counts as hung unless it completes a write.
    hung_at: Time,
    /// How long the latest completed write took.
    sync_latency: Span,
    /// On a candidate, when it repeats its unanswered requests.
    resend_at: Time,
    /// The running election timer is extended by this much when it expires.
    grace: Span,
}

/// Entries that a leader has appended at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct UnsyncedBatch {
    last: Index,
    appended_at: Time,
    /// Never, until the other voters commit it.
    resign_at: Time,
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
            self.grace = Span(0);
        }
    }

    /// Ends the back-off, because this node leads or has heard from a leader.
    pub fn on_leader_known(&mut self) {
        self.leaderless_terms = 0;
    }

    pub fn on_leadership_lost(&mut self) {
        self.unsynced.clear();
    }
}

impl Raft {
    /// Lets the timeouts adapt to slow disks and links. Servers should turn this on. The setting is
    /// not persisted, so call this after every [`boot`](Raft::boot).
    ///
    /// - While there is no leader, each term after the first doubles the election timeout, up to 32
    ///   times the configured one. After a failed term, the lower ID wins a tie between two
    ///   pre-votes. A pre-vote itself keeps the configured timeout, so round trips must fit into that.
    /// - A candidate repeats RequestVote to a voter that has not replied, when that voter requests a
    ///   pre-vote, and every four times `election_max`.
    /// - A leader whose write is older than `election_max` resigns only if the other voters have
    ///   committed it at least four times as fast, or if its disk completes no write for eight times
    ///   `election_max`. That limit rises to four times the previous write's latency, and at most to
    ///   32 times `election_max`.
    /// - On slow disks, a leadership transfer may exceed `transfer_limit` while its target responds,
    ///   by four times the leader's fsync latency, and at most eight times `election_max`.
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
        self.durability.on_resumed(pause);
        let quorum_contact = self.quorum_contact();
        if let State::Leader(leading) = &mut self.state {
            leading.silence_counts_from = self.now.min(quorum_contact + pause);
            for batch in &mut self.adaptive.unsynced {
                batch.resign_at = batch.resign_at + pause;
            }
            self.adaptive.hung_at = self.adaptive.hung_at + pause;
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

    /// Starts a candidate's timer for repeating its requests.
    pub(crate) fn schedule_resend(&mut self) {
        if self.adaptive.enabled {
            let interval = Span(RESEND_TIMEOUTS * self.config.timing.election_max.0);
            self.adaptive.resend_at = self.now + interval;
        }
    }

    pub(crate) fn resend_due(&self) -> Time {
        match self.state {
            State::Candidate { .. } if self.adaptive.enabled => self.adaptive.resend_at,
            _ => Time::NEVER,
        }
    }

    /// Reaches the voters that have returned while they back off too, and so send no pre-vote.
    pub(crate) fn resend_votes_if_due(&mut self) {
        if self.now >= self.resend_due() {
            self.schedule_resend();
            for voter in self.other_voters() {
                self.resend_vote(voter);
            }
        }
    }

    /// Repeats RequestVote to a voter that has not replied within an election timeout. It may have
    /// been away, and the next term may be 32 timeouts ahead.
    pub(crate) fn resend_vote(&mut self, voter: NodeId) {
        // With lease reads, a voter rejects requests for a while after it starts or votes.
        let may_reconsider = |granted: &bool| !granted && self.config.switches.lease_reads;
        // The candidate's own vote is counted once it is durable, and the requests are out.
        if let State::Candidate {
            votes,
            transfer,
            asked_at,
        } = &self.state
            && self.adaptive.enabled
            && votes.contains_key(&self.id())
            && votes.get(&voter).is_none_or(may_reconsider)
            && self.now.since(*asked_at) >= self.config.timing.election_max
            && self.members().is_voter(voter)
        {
            let transfer = *transfer;
            let last = self.log.last();
            self.send(voter, Body::Vote { last, transfer });
        }
    }

    fn hung_disk_timeout(&self) -> Span {
        Span(HUNG_DISK_TIMEOUTS * self.config.timing.election_max.0)
    }

    /// A disk that is known to be slow gets longer, because one write can take several fsyncs, as
    /// when it starts a new file.
    fn restart_hung_timer(&mut self) {
        let fsyncs = Span(self.adaptive.sync_latency.0.saturating_mul(SLOW_DISK_RATIO));
        let longest = self.adaptive.longest(self.config.timing.election_max);
        self.adaptive.hung_at = self.now + fsyncs.clamp(self.hung_disk_timeout(), longest);
    }

    /// The extra time that a leadership transfer needs if all disks are as slow as this node's. It
    /// is zero if the fsyncs fit into the election timeout.
    pub(crate) fn transfer_allowance(&self) -> Span {
        let fsyncs = Span(self.adaptive.sync_latency.0.saturating_mul(SLOW_DISK_RATIO));
        if fsyncs <= self.config.timing.election_min {
            return Span(0);
        }
        fsyncs.min(self.hung_disk_timeout())
    }

    /// Gives a leadership transfer's election time to finish. Call this after resetting the timer.
    /// The target cannot know how slow the voters are, and its longer timeout blocks nobody. A voter must
    /// still notice quickly if the target fails.
    pub(crate) fn allow_for_transfer(&mut self) {
        self.adaptive.grace = match self.state {
            State::Candidate { .. } if self.adaptive.enabled => self.hung_disk_timeout(),
            _ => self.transfer_allowance(),
        };
    }

    /// Extends the expired election timer if it has a grace period. Returns whether it is still due.
    pub(crate) fn is_due_after_grace(&mut self) -> bool {
        self.election.due = self.election.due + std::mem::take(&mut self.adaptive.grace);
        self.now >= self.election.due
    }

    /// The deadline of a running transfer, with the allowance for slow disks. A silent target gets
    /// none, and neither does a leader whose own disk has stalled.
    pub(crate) fn extended_transfer_deadline(&self) -> Option<Time> {
        let State::Leader(leading) = &self.state else {
            return None;
        };
        let transfer = leading.transfer?;
        let timing = self.config.timing;
        let last_reply = leading.peers.get(&transfer.to)?.last_reply_at?;
        let limit = transfer.deadline.set + timing.transfer_limit + self.transfer_allowance();
        let is_eligible =
            transfer.why != TransferReason::DiskStalled && self.transfer_allowance() > Span(0);
        is_eligible.then(|| limit.min(last_reply + timing.election_min))
    }

    /// On slow disks, a transfer's target rejects heartbeats long before its term is durable and it
    /// requests votes. A leader that stepped down then would let the other followers time out first.
    /// So it takes such a rejection only as a sign of life. Returns whether it did.
    pub(crate) fn absorb_target_rejection(&mut self, message: &Message) -> bool {
        let is_slow = self.extended_transfer_deadline().is_some();
        if let State::Leader(leading) = &mut self.state
            && is_slow
            && let Some(transfer) = leading.transfer
            && transfer.sent_timeout_now
            && message.from == transfer.to
            && Some(message.term) == self.hard_state.term.next()
            && let Some(target) = leading.peers.get_mut(&transfer.to)
        {
            target.last_reply_at = Some(self.now);
            return true;
        }
        false
    }

    /// A write has completed after `latency`. Forgets the batches that are on disk.
    #[inline]
    pub(crate) fn track_synced(&mut self, latency: Span) {
        if !self.adaptive.enabled {
            return;
        }
        self.adaptive.sync_latency = latency;
        self.restart_hung_timer();
        let unsynced = &mut self.adaptive.unsynced;
        let synced = unsynced.partition_point(|batch| batch.last <= self.durability.index);
        unsynced.drain(..synced);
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
            if newest.is_none() {
                self.restart_hung_timer();
            }
            self.adaptive.unsynced.push_back(UnsyncedBatch {
                last,
                appended_at: self.now,
                resign_at: Time::NEVER,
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

    /// From when this leader's disk counts as hung, or as much slower than those of the other voters,
    /// unless it has stored every entry.
    pub(crate) fn outpaced_at(&self) -> Option<Time> {
        let oldest = self.adaptive.unsynced.front()?;
        Some(oldest.resign_at.min(self.adaptive.hung_at))
    }

    /// Whether this leader's oldest unsynced entry is not committed either. A transfer would wait
    /// for that commit in vain.
    pub(crate) fn is_blocking_commits(&self) -> bool {
        let oldest = self.adaptive.unsynced.front();
        oldest.is_some_and(|oldest| oldest.resign_at == Time::NEVER)
    }
}
