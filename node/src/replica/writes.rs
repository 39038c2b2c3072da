//! Writes: those of callers, and the leader's own, which end leases.
//!
//! A write is answered when the store has applied its entry. That it is committed is not enough,
//! since the answer is the store's.

use super::Replica;
use crate::host::{Accepted, Host};
use crate::request::{Reply, WriteOutcome};
use crate::waiting::Stage;
use raftwerk_core::trace::Role;
use raftwerk_core::{Outcome, Payload, Ticket, Time};
use raftwerk_kv::{Command, Request};

impl<C> Replica<C> {
    pub(super) fn write(&mut self, now: Time, command: Payload, caller: C, host: &mut impl Host) {
        match self.propose(now, command, host) {
            Ok(ticket) => self.waiting.push(ticket, caller, Stage::Proposed),
            Err(refusal) => self.reply(caller, Reply::Write(refusal)),
        }
    }

    fn propose(
        &mut self,
        now: Time,
        command: Payload,
        host: &mut impl Host,
    ) -> Result<Ticket, WriteOutcome> {
        if !Request::is_intact(&command) {
            return Err(WriteOutcome::Damaged);
        }
        let view = self.raft.view();
        let leads = view.role() == Role::Leader;
        // Only writes of clients are refused: messages of peers, and whatever frees space, go on
        // (trap D7).
        if host.is_disk_full() && (leads || !self.options.forwarding) {
            return Err(WriteOutcome::NoSpace);
        }
        let command = match view.membership() {
            Some(in_force) if leads => host
                .in_common_form(command, &in_force.members, &self.store)
                .map_err(WriteOutcome::TooOld)?,
            _ => command,
        };
        let proposed = self.raft.propose(now, self.next_ticket(), command);
        proposed.map_err(WriteOutcome::Refused)?;
        Ok(self.accepted(Accepted::Write, host))
    }

    /// The core has ended a write or an admin request.
    pub(super) fn settle(&mut self, ticket: Ticket, outcome: Outcome) {
        match (self.waiting.stage(ticket), outcome) {
            // Nobody waits for the end of leases.
            (None, _) => {}
            (Some(Stage::Admin), _) => self.end_admin(ticket, outcome),
            (Some(stage), Outcome::Committed(id)) => {
                *stage = Stage::Committed(id);
                self.committed.push_back((id.index, ticket));
                self.due_at(ticket, id.index);
            }
            (Some(_), Outcome::Lost) => self.finish(ticket, Reply::Write(WriteOutcome::Lost)),
            (Some(_), _) => self.finish(ticket, Reply::Write(WriteOutcome::Unknown)),
        }
    }

    /// Begins to count the time of leases at a new leader, and stops at an old one.
    pub(super) fn count_leases_if_leading(&mut self, now: Time) {
        let view = self.raft.view();
        let term = (view.role() == Role::Leader).then_some(view.term().0);
        self.leases.lead(term, &self.store, now);
    }

    /// At the leader: puts the end of leases whose time is over into the log. If that entry is
    /// lost, another node leads, and counts again.
    pub(super) fn end_leases(&mut self, now: Time, host: &mut impl Host) {
        self.count_leases_if_leading(now);
        let mut leases = self.leases.over(now);
        // The id of a revoked lease may be on its way to being granted again.
        leases.retain(|lease| self.store.lease(*lease).is_some());
        if leases.is_empty() {
            return;
        }
        let revoke = Command::RevokeLeases {
            leases: leases.clone(),
        };
        let command = Request::from(revoke).encode().into();
        if self.raft.propose(now, self.next_ticket(), command).is_ok() {
            self.accepted(Accepted::LeaseExpiry, host);
        } else {
            self.leases.again(leases, now);
        }
    }
}
