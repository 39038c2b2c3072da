//! Leadership transfer (thesis 3.10).
//!
//! The leader stops accepting proposals and brings the target up to date. It waits until its last
//! entry is committed and durable, so that its clients get their responses, and then sends
//! TimeoutNow once. The target skips the pre-vote, and marks its RequestVote so that voters accept
//! it despite the live leader.
//!
//! A transfer ends within `Timing::transfer_limit`, to which `adaptive` adds time for slow disks.
//! If it is aborted, its TimeoutNow may still be in the network, and the target must not obey it.
//! The target detects a stale TimeoutNow in two ways. The message names the leader's last entry, and
//! the leader appends more entries only after the transfer has ended. The message also names the
//! replication session, and the leader starts a new session when it aborts.

use crate::io::{Abort, Outcome, Refusal};
use crate::message::Body;
use crate::raft::Raft;
use crate::state::{Deadline, State};
use crate::time::Time;
use crate::trace::{
    Cause, ElectionReason, FollowerReason, IgnoreReason, Kind, Timer, TransferReason,
};
use crate::types::{Lane, LogId, NodeId, Ticket};
use std::cmp::Reverse;

/// A leader's running transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Transfer {
    /// The caller's ticket, or `None` if the leader started the transfer itself.
    pub ticket: Option<Ticket>,
    /// The next leader.
    pub to: NodeId,
    /// Whether a client asked for it, or the leader is removed or has a stalled disk.
    pub why: TransferReason,
    /// When it began and when it is aborted.
    pub deadline: Deadline,
    /// Whether TimeoutNow has been sent. From then on, the leader appends no entries.
    pub sent_timeout_now: bool,
}

/// A transfer for which this node has stepped down. Its ticket is settled once the new leader is
/// known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AwaitedSuccessor {
    pub ticket: Ticket,
    pub to: NodeId,
    pub due: Time,
}

impl Raft {
    /// Transfers leadership to `to`, or by default to the most up-to-date live voter. It ends in
    /// exactly one `Settled` output: [`Outcome::HandedOver`] once the target is known to lead, or
    /// [`Outcome::Aborted`].
    ///
    /// # Errors
    /// Returns `NotLeader`, `Transferring`, `UnknownMember`, `NotVoter`, `Suspect`, `NoTarget` or
    /// `Fenced`. Nothing was changed, and the ticket can be reused.
    pub fn transfer(
        &mut self,
        now: Time,
        ticket: Ticket,
        to: Option<NodeId>,
    ) -> Result<(), Refusal> {
        self.begin_input(now, Cause::Client(ticket));
        if self.fenced.is_some() {
            return Err(Refusal::Fenced);
        }
        if !matches!(self.state, State::Leader(_)) {
            return Err(self.not_leader());
        }
        if self.transferring().is_some() {
            return Err(Refusal::Transferring);
        }
        let members = self.members();
        let to = match to {
            Some(to) if to == self.id() => {
                self.settled.push_back((ticket, Outcome::HandedOver(to)));
                return Ok(());
            }
            Some(to) if !members.contains(to) => return Err(Refusal::UnknownMember),
            Some(to) if !members.is_voter(to) => return Err(Refusal::NotVoter),
            Some(to) if self.is_peer_suspect(to) => return Err(Refusal::Suspect),
            Some(to) => to,
            None => self.best_successor().ok_or(Refusal::NoTarget)?,
        };
        self.start_transfer(Some(ticket), to, TransferReason::Asked);
        Ok(())
    }

    /// The running transfer of a leader.
    pub(crate) fn transferring(&self) -> Option<&Transfer> {
        match &self.state {
            State::Leader(leading) => leading.transfer.as_ref(),
            _ => None,
        }
    }

    /// The live voter with the highest `matchIndex`, excluding outgoing voters.
    pub(crate) fn best_successor(&self) -> Option<NodeId> {
        let State::Leader(leading) = &self.state else {
            return None;
        };
        let members = self.members();
        let now = self.now;
        let limit = self.config.timing.election_min;
        let is_recent = |heard: Option<Time>| heard.is_some_and(|heard| now.since(heard) < limit);
        let live = leading.peers.iter().filter(|(id, peer)| {
            members.voters.binary_search(id).is_ok()
                && is_recent(peer.last_reply_at)
                && !self.is_peer_suspect(**id)
        });
        // The lowest ID breaks a tie.
        live.max_by_key(|(id, peer)| (peer.match_index, Reverse(**id)))
            .map(|(id, _)| *id)
    }

    /// Starts a transfer. The leader rejects proposals from now on, and `advance_transfer`
    /// continues.
    pub(crate) fn start_transfer(
        &mut self,
        ticket: Option<Ticket>,
        to: NodeId,
        reason: TransferReason,
    ) {
        let now = self.now;
        let span = self.config.timing.transfer_limit;
        let last = self.log.last().index;
        let State::Leader(leading) = &mut self.state else {
            unreachable!("only a leader transfers leadership");
        };
        leading.transfer = Some(Transfer {
            ticket,
            to,
            why: reason,
            deadline: Deadline {
                set: now,
                due: now + span,
            },
            sent_timeout_now: false,
        });
        let matched = leading.peers.get(&to).map(|peer| peer.match_index);
        self.trace(|_| Kind::TransferStarted {
            to,
            why: reason,
            matched: matched.unwrap_or_default(),
            last,
        });
    }

    /// Sends TimeoutNow once the target is up to date, or aborts if it can no longer lead.
    pub(crate) fn advance_transfer(&mut self) {
        let Some(Transfer {
            to,
            why,
            sent_timeout_now,
            ..
        }) = self.transferring().copied()
        else {
            return;
        };
        if !self.members().is_voter(to) {
            return self.abort_transfer(Abort::TargetGone);
        }
        if self.is_peer_suspect(to) {
            return self.abort_transfer(Abort::TargetSuspect);
        }
        let last = self.log.last();
        let commit = self.commit_index;
        // Wait until the leader can apply its whole log, so that its clients get their responses
        // first. Skip that wait if its own stalled disk is the reason for the transfer.
        let must_apply_first = why != TransferReason::DiskStalled && self.applicable() < last.index;
        let State::Leader(leading) = &self.state else {
            return;
        };
        let Some(peer) = leading.peers.get(&to).filter(|_| !sent_timeout_now) else {
            return;
        };
        let ready = peer.match_index >= last.index && commit >= last.index && !must_apply_first;
        if !ready {
            return;
        }
        let lane = peer.lane;
        self.surrender_lease(to, last.index);
        if let State::Leader(leading) = &mut self.state
            && let Some(transfer) = &mut leading.transfer
        {
            transfer.sent_timeout_now = true;
        }
        self.send(to, Body::TimeoutNow { last, lane });
        self.trace(|_| Kind::SentTimeoutNow { to, last });
    }

    /// Aborts a transfer that has timed out. A removed or stalled leader then steps down.
    pub(crate) fn transfer_if_due(&mut self) {
        let Some(Transfer { why, deadline, .. }) = self.transferring().copied() else {
            return;
        };
        if self.now < deadline.due {
            return;
        }
        if let Some(due) = self.extended_transfer_deadline()
            && self.now < due
            && let State::Leader(leading) = &mut self.state
            && let Some(transfer) = &mut leading.transfer
        {
            transfer.deadline.due = due;
            return;
        }
        self.cause = Cause::Timer(Timer::Transfer);
        self.abort_transfer(Abort::TimeLimit);
        match why {
            TransferReason::Asked => {}
            TransferReason::DiskStalled => self.step_down_stalled(),
            TransferReason::Removed => self.step_down_removed(),
        }
    }

    /// Aborts the transfer while this node is still the leader.
    fn abort_transfer(&mut self, reason: Abort) {
        let first = self.log.first();
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        let Some(transfer) = leading.transfer.take() else {
            return;
        };
        if transfer.sent_timeout_now
            && let Some(peer) = leading.peers.get_mut(&transfer.to)
        {
            // Start a new replication session (lane), so that the target can recognize a delayed
            // TimeoutNow as stale. Its `matchIndex` stays valid.
            peer.lane.generation += 1;
            peer.start_probing(peer.match_index.next(), first);
        }
        self.end_transfer(transfer, reason);
    }

    /// Traces an aborted transfer, and queues its outcome for the caller, if there is one.
    fn end_transfer(&mut self, transfer: Transfer, reason: Abort) {
        let to = transfer.to;
        self.trace(|_| Kind::TransferAborted { to, why: reason });
        let ended = transfer
            .ticket
            .map(|ticket| (ticket, Outcome::Aborted(reason)));
        self.settled.extend(ended);
    }

    /// Handles the loss of leadership during a transfer. If TimeoutNow has been sent, the target is
    /// probably campaigning, so the result is reported only once the next leader is known.
    pub(crate) fn interrupt_transfer(&mut self, transfer: Transfer) {
        let Transfer { to, deadline, .. } = transfer;
        if !transfer.sent_timeout_now {
            return self.end_transfer(transfer, Abort::LeadershipLost);
        }
        let due = deadline.due.max(self.now + self.transfer_allowance());
        self.awaited_successor = transfer
            .ticket
            .map(|ticket| AwaitedSuccessor { ticket, to, due });
    }

    /// Settles a transfer once the new leader is known, or the time limit has passed.
    pub(crate) fn finish_awaiting_successor(&mut self) {
        let Some(awaited) = self.awaited_successor else {
            return;
        };
        let outcome = match self.leader {
            Some(leader) if leader == awaited.to => Outcome::HandedOver(leader),
            // No new leader is known yet, so keep waiting.
            None if self.now < awaited.due && self.fenced.is_none() => return,
            _ => Outcome::Aborted(Abort::LeadershipLost),
        };
        self.awaited_successor = None;
        self.settled.push_back((awaited.ticket, outcome));
    }

    /// When a running transfer, or the wait for the new leader, is aborted.
    pub(crate) fn transfer_due(&self) -> Time {
        let running = self.transferring().map(|transfer| transfer.deadline.due);
        let awaited = self.awaited_successor.map(|awaited| awaited.due);
        running.or(awaited).unwrap_or(Time::NEVER)
    }

    /// Handles TimeoutNow, with which the leader asks this node to start an election at once.
    ///
    /// The request may be left over from an aborted transfer. The leader starts a new replication
    /// session (`lane`) when it aborts, so a request from an older session is ignored. A request
    /// from a newer session is valid, because it can overtake that session's first AppendEntries.
    pub(crate) fn on_timeout_now(&mut self, from: NodeId, last: LogId, lane: Lane) {
        let mine = self.log.last();
        let refusal = if self.leader != Some(from) {
            Some(IgnoreReason::TooLate)
        } else if lane < self.ack.lane {
            Some(IgnoreReason::StaleLane)
        } else if mine != last {
            Some(IgnoreReason::LogDiffers { theirs: last, mine })
        } else if self.is_suspect() {
            Some(IgnoreReason::Suspect)
        } else if !self.may_campaign() {
            Some(IgnoreReason::MayNotCampaign)
        } else {
            None
        };
        if let Some(reason) = refusal {
            return self.ignore(from, reason);
        }
        self.forget_leader();
        self.start_election(ElectionReason::TimeoutNow);
    }

    /// Gives up leadership if the disk has stalled. The followers could keep committing, but this
    /// node could not respond to clients, and its memory would grow.
    pub(crate) fn resign_if_disk_stalled(&mut self) {
        let stalled = self
            .stalled_leader_deadline()
            .is_some_and(|due| self.now >= due);
        // This node may just have stepped down, because its transfer timed out.
        let leads = matches!(self.state, State::Leader(_));
        if !stalled || !leads || self.transferring().is_some() {
            return;
        }
        match self.best_successor() {
            Some(_) if self.is_blocking_commits() => self.step_down_stalled(),
            Some(to) => self.start_transfer(None, to, TransferReason::DiskStalled),
            None => self.step_down_stalled(),
        }
    }

    /// Steps down if the disk is still stalled. It may have recovered during the transfer.
    fn step_down_stalled(&mut self) {
        if self
            .stalled_leader_deadline()
            .is_some_and(|due| self.now >= due)
        {
            let issued_at = self.durability.oldest_write_issued_at().unwrap_or(self.now);
            let waited = self.now.since(issued_at);
            let term = self.hard_state.term;
            self.become_follower(term, None, FollowerReason::DiskStalled { waited });
        }
    }
}
