//! Changing the members (paper 6; thesis 4; traps M1 to M13, R4, R14).
//!
//! The caller names a whole membership, and this file finds the steps to it. New voters first get
//! the log as learners, in rounds, until they keep up (thesis 4.2.1). If at most one voter comes or
//! goes, one entry then names the target (4.1). Otherwise a joint entry comes first, and any leader
//! that finds it committed appends the entry that leaves it (4.3). One such entry is on its way at
//! a time, and none before the leader has committed an entry of its own term (the bug of 2015).
//!
//! All steps but the first are taken while draining, based on what the log says, so it does not
//! matter which leader began the change (trap M9). Guarantees: the ticket ends exactly once. A
//! leader that is removed leads on until that is committed, without counting itself, and then
//! transfers leadership (M6). `removal` notifies removed nodes (M7).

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
    /// The ticket of the caller; `None`: the autopilot.
    pub ticket: Option<Ticket>,
    pub target: Members,
    pub stage: Stage,
}

/// How far a change is.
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
    /// Changes the members to `target`: voters and learners. The ticket ends exactly once, in
    /// `Settled`: committed (with the entry that names the target), aborted (a new voter did not
    /// keep up, or leadership was lost before the voters changed; it may then be a learner), or
    /// unknown. A target that is in force already is committed without doing anything.
    ///
    /// # Errors
    /// Not leader, leadership being transferred, a target that is not valid, no entry of this term
    /// committed yet, another change on its way, fenced: nothing was done and the ticket is free.
    pub fn reconfigure(
        &mut self,
        now: Time,
        ticket: Ticket,
        target: Members,
    ) -> Result<(), Refusal> {
        self.enter(now, Cause::Client(ticket));
        let target = target.checked().map_err(Refusal::BadMembers);
        match self.may_change_members() {
            // What is wrong with the target is reported before what is in its way for now.
            Err(why @ (Refusal::NotReady | Refusal::ChangePending)) => {
                Err(target.err().unwrap_or(why))
            }
            Err(why) => Err(why),
            Ok(()) => self.change_members(Some(ticket), target?),
        }
    }

    /// Gives up a change that waits for `node` to catch up, because that node shall not become a
    /// voter. Once the new voters are in the log it is too late, and this has no effect. `by` is
    /// the caller's ticket.
    pub fn call_off(&mut self, now: Time, by: Ticket, node: NodeId) {
        self.enter(now, Cause::Client(by));
        if let State::Leader(leading) = &self.state
            && let Some(change) = &leading.change
            && let Stage::CatchingUp(rounds) = &change.stage
            && rounds.contains_key(&node)
        {
            self.abort_change(Abort::CalledOff(node));
        }
    }

    /// Whether a change of members may begin now.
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
        if !self.opened(leading) {
            return Err(Refusal::NotReady);
        }
        let (joint, index) = self.membership().map_or((false, Index(0)), |current| {
            (current.members.is_joint(), current.index())
        });
        if leading.change.is_some() || joint || !self.settled_at(index) {
            return Err(Refusal::ChangePending);
        }
        Ok(())
    }

    /// Begins a change, which must be allowed now.
    pub(crate) fn change_members(
        &mut self,
        ticket: Option<Ticket>,
        target: Members,
    ) -> Result<(), Refusal> {
        let current = self.membership().cloned().unwrap_or_default();
        let voters = current.members.voters.iter();
        let is_new = |node: &NodeId| !voters.clone().any(|voter| voter == node);
        let new_voters: Vec<NodeId> = target.voters.iter().copied().filter(is_new).collect();
        self.trace(|_| Kind::ChangeStarted {
            ticket,
            target: target.clone(),
            new_voters: new_voters.clone(),
        });
        self.begin_change(ticket, target, &current, &new_voters)
    }

    fn begin_change(
        &mut self,
        ticket: Option<Ticket>,
        target: Members,
        current: &Membership,
        new_voters: &[NodeId],
    ) -> Result<(), Refusal> {
        let (id, current) = (current.id, &current.members);
        let stage = if target == *current {
            Stage::Final(id)
        } else {
            let mut first = current.clone();
            let joining = new_voters.iter().filter(|node| !current.contains(**node));
            first.learners.extend(joining);
            first.learners.sort_unstable();
            if first != *current {
                let appended = self.append_members(first, Step::Learners);
                appended.ok_or(Refusal::Fenced)?;
            }
            let round = CatchUp {
                round: 1,
                goal: self.log.last().index,
                since: self.now,
                done: false,
            };
            Stage::CatchingUp(new_voters.iter().map(|node| (*node, round)).collect())
        };
        let change = Change {
            ticket,
            target,
            stage,
        };
        if let State::Leader(leading) = &mut self.state
            && let Some(previous) = leading.change.replace(change)
        {
            self.leave_change(previous);
        }
        Ok(())
    }

    /// Takes the next step that the log allows. Called while draining.
    pub(crate) fn advance_membership_change(&mut self) {
        let State::Leader(leading) = &self.state else {
            return;
        };
        if !leading.removed_peers.is_empty() {
            self.release_removed_peers();
        }
        self.follow_catch_up();
        let (State::Leader(leading), Some(membership)) = (&self.state, self.membership()) else {
            return;
        };
        // One entry at a time, none before an entry of this term is committed, none after
        // TimeoutNow.
        let sent = leading.transfer.is_some_and(|transfer| transfer.sent);
        if !self.settled_at(membership.index()) || !self.opened(leading) || sent {
            return;
        }
        if membership.members.is_joint() {
            let after = membership.members.after_joint();
            return self.append_step(after, Step::Leave);
        }
        if leading.transfer.is_some() {
            return;
        }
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

    /// Whether an entry of this term is committed. If not, the change of an older leader may still
    /// win, and its majorities need not meet those of ours (the bug of 2015, trap M1).
    fn opened(&self, leading: &LeaderState) -> bool {
        self.commit >= leading.noop
    }

    /// Whether a membership is committed, so that the next one may come: each is at most one
    /// step from the last that is (paper 6).
    fn settled_at(&self, at: Index) -> bool {
        at <= self.commit
    }

    /// A leader that is not a voter any more transfers leadership, or steps down if it cannot (trap
    /// M6).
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

    /// Appends a membership, which is in force at once (thesis 4.1, trap M2). `None`: there is no
    /// position left.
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
        self.note_membership(false);
        let (own, now) = (self.id(), self.now);
        if let State::Leader(leading) = &mut self.state {
            leading.uncommitted += size;
            leading.since = now;
            leading.take_members(&members, own, id);
        }
        // With one voter less, those that have the log may already be a majority.
        self.advance_commit();
        Some(id)
    }

    /// The change is given up; this node still leads.
    pub(crate) fn abort_change(&mut self, why: Abort) {
        if let State::Leader(leading) = &mut self.state
            && let Some(change) = leading.change.take()
        {
            let ended = change.ticket.map(|ticket| (ticket, Outcome::Aborted(why)));
            self.settled.extend(ended);
            self.trace(|_| Kind::ChangeAborted { why });
        }
    }

    /// Leadership is lost. Before the voters changed, nothing comes of the change; after that, the
    /// next leader decides.
    pub(crate) fn leave_change(&mut self, change: Change) {
        let why = Abort::LeadershipLost;
        let outcome = match change.stage {
            Stage::CatchingUp(_) => Outcome::Aborted(why),
            Stage::Joint | Stage::Final(_) => Outcome::Unknown,
        };
        self.settled
            .extend(change.ticket.map(|ticket| (ticket, outcome)));
        if outcome != Outcome::Unknown {
            self.trace(|_| Kind::ChangeAborted { why });
        }
    }
}

impl LeaderState {
    /// Opens a lane to every new peer, and notes which peers are removed. A peer that comes back
    /// gets a new lane, so that nothing from before counts for it (trap R4).
    fn take_members(&mut self, members: &Members, own: NodeId, id: LogId) {
        let lane = Lane::first(id.term, id.index);
        for node in members.all().into_iter().filter(|node| *node != own) {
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
