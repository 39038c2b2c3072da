//! Membership changes (paper 6; thesis 4).
//!
//! The caller passes the target membership, and the leader derives the steps:
//!
//! 1. New voters join as learners and catch up (thesis 4.2.1).
//! 2. If at most one voter changes, a single entry switches to the target (thesis 4.1).
//! 3. Otherwise a joint entry comes first. Any leader that sees it committed appends the final
//!    entry (thesis 4.3).
//!
//! At most one membership entry is uncommitted at a time. A leader appends none before it has
//! committed an entry in its own term, which fixes the single-server change bug found in 2015.
//!
//! A leader that removes itself keeps leading, without counting itself, until the removal is
//! committed. It then transfers leadership. `removal` notifies removed nodes.

use crate::catch_up::CatchUp;
use crate::io::{Abort, Fence, Outcome, Refusal};
use crate::membership::{Members, Membership};
use crate::progress::Progress;
use crate::raft::Raft;
use crate::removal::RemovedPeer;
use crate::state::{LeaderState, State};
use crate::time::Time;
use crate::trace::{Cause, FollowerReason, Kind, Step, TransferReason};
use crate::types::{Entry, EntryBody, Index, Lane, LogId, NodeId, Ticket};
use std::collections::BTreeMap;

/// A change that a client asked for, or that the autopilot decided on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Change {
    /// The caller's ticket, or `None` for the autopilot.
    pub ticket: Option<Ticket>,
    pub target: Members,
    pub stage: Stage,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stage {
    /// New voters receive the log.
    CatchingUp(BTreeMap<NodeId, CatchUp>),
    /// The joint entry is in the log.
    Joint,
    /// The entry that names the target is in the log.
    Final(LogId),
}

impl Raft {
    /// Starts a [membership change](crate#membership-changes) to `target`, which lists all voters
    /// and learners. It ends in exactly one `Settled` output:
    ///
    /// - `Committed`: the target is in effect, possibly because it already was.
    /// - `Aborted`: a new voter did not catch up, or leadership was lost before the voters changed.
    ///   New nodes may remain as learners.
    /// - `Unknown`: leadership was lost later, and the next leader may complete the change.
    ///
    /// # Errors
    /// Returns `NotLeader`, `Transferring`, `BadMembers`, `NotReady`, `ChangePending` or `Fenced`.
    /// Nothing was changed, and the ticket can be reused.
    pub fn reconfigure(
        &mut self,
        now: Time,
        ticket: Ticket,
        target: Members,
    ) -> Result<(), Refusal> {
        self.begin_input(now, Cause::Client(ticket));
        let target = target.checked().map_err(Refusal::BadMembers);
        match self.may_change_members() {
            // Report an invalid target rather than a temporary error, since a retry cannot help.
            Err(refusal @ (Refusal::NotReady | Refusal::ChangePending)) => {
                Err(target.err().unwrap_or(refusal))
            }
            Err(refusal) => Err(refusal),
            Ok(()) => self.change_members(Some(ticket), target?),
        }
    }

    /// Cancels a membership change that is waiting for `node` to catch up. It has no effect once
    /// the new voters are in the log. `by` identifies the caller in the trace.
    pub fn call_off(&mut self, now: Time, by: Ticket, node: NodeId) {
        self.begin_input(now, Cause::Client(by));
        if let State::Leader(leading) = &self.state
            && let Some(change) = &leading.change
            && let Stage::CatchingUp(rounds) = &change.stage
            && rounds.contains_key(&node)
        {
            self.abort_change(Abort::CalledOff(node));
        }
    }

    /// Whether a membership change may begin now.
    pub(crate) fn may_change_members(&self) -> Result<(), Refusal> {
        if self.fenced.is_some() {
            return Err(Refusal::Fenced);
        }
        let State::Leader(leading) = &self.state else {
            return Err(self.not_leader());
        };
        if leading.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        if !self.has_committed_in_term(leading) {
            return Err(Refusal::NotReady);
        }
        // Only one change runs at a time, so the latest membership must be committed and not joint.
        let (joint, index) = self.membership().map_or((false, Index(0)), |current| {
            (current.members.is_joint(), current.index())
        });
        if leading.change.is_some() || joint || !self.is_committed(index) {
            return Err(Refusal::ChangePending);
        }
        Ok(())
    }

    /// Starts a change. The caller must have checked `may_change_members`.
    pub(crate) fn change_members(
        &mut self,
        ticket: Option<Ticket>,
        target: Members,
    ) -> Result<(), Refusal> {
        let current = self.membership().cloned().unwrap_or_default();
        let is_new = |node: &NodeId| !current.members.voters.contains(node);
        let new_voters: Vec<NodeId> = target.voters.iter().copied().filter(is_new).collect();
        self.trace(|_| Kind::ChangeStarted {
            ticket,
            target: target.clone(),
            new_voters: new_voters.clone(),
        });
        self.begin_change(ticket, target, &current, &new_voters)
    }

    /// Adds the new voters as learners and starts their catch-up, unless `target` is already in
    /// effect.
    fn begin_change(
        &mut self,
        ticket: Option<Ticket>,
        target: Members,
        current: &Membership,
        new_voters: &[NodeId],
    ) -> Result<(), Refusal> {
        let id = current.id;
        let current = &current.members;
        // If nothing changes, the current membership's entry serves as the change's final entry.
        let stage = if target == *current {
            Stage::Final(id)
        } else {
            // The first step appends a membership in which the new voters are learners. That entry
            // is unnecessary if all of them are learners already.
            let mut first = current.clone();
            let joining = new_voters.iter().filter(|node| !current.contains(**node));
            first.learners.extend(joining);
            first.learners.sort_unstable();
            if first != *current {
                let appended = self.append_members(first, Step::Learners);
                appended.ok_or(Refusal::Fenced)?;
            }
            let round = CatchUp {
                number: 1,
                goal: self.log.last().index,
                started_at: self.now,
                done: false,
            };
            Stage::CatchingUp(new_voters.iter().map(|node| (*node, round)).collect())
        };
        let change = Change {
            ticket,
            target,
            stage,
        };
        // `may_change_members` rules out a previous change, except in mutation tests that disable
        // that check. The previous change's caller then still gets an outcome.
        if let State::Leader(leading) = &mut self.state
            && let Some(previous) = leading.change.replace(change)
        {
            self.settle_interrupted_change(previous);
        }
        Ok(())
    }

    /// Advances the membership change. The next step depends only on the log, so any leader can
    /// finish a joint change.
    pub(crate) fn advance_membership_change(&mut self) {
        let State::Leader(leading) = &self.state else {
            return;
        };
        if !leading.removed_peers.is_empty() {
            self.release_removed_peers();
        }
        self.advance_catch_up();
        let (State::Leader(leading), Some(membership)) = (&self.state, self.membership()) else {
            return;
        };
        // Take the next step only once the latest membership and an entry of this term are
        // committed. Also append nothing after a leadership transfer has sent TimeoutNow. The
        // transfer target campaigns only if its log still ends at the entry named in that message.
        let sent_timeout_now = leading
            .transfer
            .is_some_and(|transfer| transfer.sent_timeout_now);
        if !self.is_committed(membership.index())
            || !self.has_committed_in_term(leading)
            || sent_timeout_now
        {
            return;
        }
        // The joint membership is committed, so move on to the new voters alone.
        if membership.members.is_joint() {
            let after = membership.members.after_joint();
            return self.append_step(after, Step::Leave);
        }
        if leading.transfer.is_some() {
            return;
        }

        // Once every new voter has caught up, move toward the target, directly or through joint
        // consensus.
        if let Some(change) = &leading.change
            && let Stage::CatchingUp(rounds) = &change.stage
            && rounds.values().all(|round| round.done)
        {
            let next = membership.members.toward(&change.target);
            let step = if next.is_joint() {
                Step::Joint
            } else {
                Step::Direct
            };
            return self.append_step(next, step);
        }
        if !membership.members.is_voter(self.id()) {
            self.retire_removed();
        }
    }

    /// Whether an entry of this term is committed. Until then, an earlier leader's uncommitted
    /// change could still win, and its quorums need not overlap with ours.
    fn has_committed_in_term(&self, leading: &LeaderState) -> bool {
        self.commit_index >= leading.noop
    }

    /// Whether the membership entry at this index is committed, which allows the next change (paper
    /// 6).
    fn is_committed(&self, at: Index) -> bool {
        at <= self.commit_index
    }

    /// A leader that is not a voter any more transfers leadership, or steps down if it cannot.
    fn retire_removed(&mut self) {
        match self.best_successor() {
            Some(to) => self.start_transfer(None, to, TransferReason::Removed),
            None => self.step_down_removed(),
        }
    }

    pub(crate) fn step_down_removed(&mut self) {
        let term = self.hard_state.term;
        self.become_follower(term, None, FollowerReason::Removed);
    }

    /// Appends the next membership of a change, and records the stage that the change has reached.
    fn append_step(&mut self, members: Members, step: Step) {
        let joint = members.is_joint();
        let appended = self.append_members(members, step);
        if let State::Leader(leading) = &mut self.state
            && let Some(id) = appended
            && let Some(change) = &mut leading.change
        {
            change.stage = if joint {
                Stage::Joint
            } else {
                Stage::Final(id)
            };
        }
    }

    /// Appends a membership, which takes effect immediately (thesis 4.1). Returns `None` if the
    /// index overflows.
    fn append_members(&mut self, members: Members, step: Step) -> Option<LogId> {
        let Some(index) = self.log.last().index.following() else {
            self.fence(Fence::Overflow);
            return None;
        };
        let term = self.hard_state.term;
        let id = LogId { term, index };
        self.trace(|_| Kind::AppendedMembership { id, step });
        let entry = Entry {
            id,
            body: EntryBody::Membership(members.clone().into()),
        };
        let size = entry.size();
        self.log.push(entry);
        let rolled_back = false;
        self.note_membership(rolled_back);
        let own_id = self.id();
        let now = self.now;
        if let State::Leader(leading) = &mut self.state {
            leading.uncommitted_bytes += size;
            // New peers get a full timeout before check-quorum counts them as unreachable.
            leading.silence_counts_from = now;
            leading.update_peers(&members, own_id, id);
        }
        // With fewer voters, more entries may already have a quorum.
        self.advance_commit();
        Some(id)
    }

    /// Aborts the membership change while this node is still the leader.
    pub(crate) fn abort_change(&mut self, reason: Abort) {
        if let State::Leader(leading) = &mut self.state
            && let Some(change) = leading.change.take()
        {
            let ended = change
                .ticket
                .map(|ticket| (ticket, Outcome::Aborted(reason)));
            self.settled.extend(ended);
            self.trace(|_| Kind::ChangeAborted { why: reason });
        }
    }

    /// Reports the change's outcome on loss of leadership. If the new voters are already in the
    /// log, the next leader may still complete the change, so the outcome is unknown.
    pub(crate) fn settle_interrupted_change(&mut self, change: Change) {
        let reason = Abort::LeadershipLost;
        let outcome = match change.stage {
            Stage::CatchingUp(_) => Outcome::Aborted(reason),
            Stage::Joint | Stage::Final(_) => Outcome::Unknown,
        };
        self.settled
            .extend(change.ticket.map(|ticket| (ticket, outcome)));
        if outcome != Outcome::Unknown {
            self.trace(|_| Kind::ChangeAborted { why: reason });
        }
    }
}

impl LeaderState {
    /// Starts replicating to new members, and marks removed ones. A peer that is added again gets a
    /// new replication session (`lane`), so its old replies do not count. `id` is the membership's
    /// log entry.
    fn update_peers(&mut self, members: &Members, own_id: NodeId, id: LogId) {
        let lane = Lane::first(id.term, id.index);
        for node in members.all().into_iter().filter(|node| *node != own_id) {
            let was_removed = self.removed_peers.remove(&node).is_some();
            if was_removed || !self.peers.contains_key(&node) {
                self.peers.insert(node, Progress::new(lane, id.index));
            }
        }
        for node in self.peers.keys() {
            if !members.contains(*node) {
                let removed_peer = self.removed_peers.entry(*node);
                removed_peer.or_insert(RemovedPeer::new(id.index));
            }
        }
    }
}
