//! Client writes.
//!
//! A write is acknowledged when it is applied, not when it commits, because the result comes from
//! the store.

use super::Replica;
use crate::host::{Accepted, Host};
use crate::request::{Reply, WriteOutcome};
use crate::waiting::RequestState;
use raftwerk_core::trace::Role;
use raftwerk_core::{Outcome, Payload, Refusal, Ticket, Time};
use raftwerk_kv::{MIGRATED_VERSION, Request};

impl<C> Replica<C> {
    /// The settings revision, if this replica leads and has applied everything that is committed.
    ///
    /// This is ReadIndex (thesis 6.4) without the heartbeat round. It is enough to authorize a write:
    /// if a later leader has already committed newer settings, the write can never commit.
    pub(crate) fn current_settings(&self) -> Option<u64> {
        let view = self.raft.view();
        let is_current = view.role() == Role::Leader
            && self.applied == view.commit()
            && view.term_at(self.applied) == Some(view.term());
        self.settings
            .as_ref()
            .filter(|_| is_current)
            .map(|settings| settings.revision)
    }

    pub(super) fn write(&mut self, now: Time, command: Payload, caller: C, host: &mut impl Host) {
        match self.propose(now, command, host) {
            Ok(ticket) => self.waiting.push(ticket, caller, RequestState::Proposed),
            Err(rejection) => self.reply(caller, Reply::Write(rejection)),
        }
    }

    /// Checks a client's write, and appends it.
    fn propose(
        &mut self,
        now: Time,
        command: Payload,
        host: &mut impl Host,
    ) -> Result<Ticket, WriteOutcome> {
        if !Request::is_intact(&command) {
            return Err(WriteOutcome::Corrupt);
        }
        self.check_not_paused(now).map_err(WriteOutcome::Rejected)?;
        let view = self.raft.view();
        let is_leader = view.role() == Role::Leader;
        // A full disk rejects client writes, except for the renewals and ends of leases that
        // several groups share. A write that is forwarded to the leader needs no space on this node
        // yet.
        let will_be_forwarded = !is_leader && self.options.forwarding;
        if host.is_disk_full() && !will_be_forwarded && !Request::updates_shared_leases(&command) {
            return Err(WriteOutcome::NoSpace);
        }
        let command = self.with_current_format(command);
        let revoked = Request::revoked_leases(&command);
        // The write revokes an expired lease, whose expiry already waits until an earlier
        // revocation is applied. Accepting more revocations could postpone the expiry forever.
        if revoked
            .iter()
            .any(|lease| self.leases.is_expiry_blocked(*lease))
        {
            return Err(WriteOutcome::Rejected(Refusal::Overloaded));
        }
        let proposed = self.raft.propose(now, self.next_ticket(), command);
        proposed.map_err(WriteOutcome::Rejected)?;
        for lease in revoked {
            // The first `tick_leases` of a term resets the leader's lease state. Call it now, so
            // that it cannot discard the revocation that is recorded next.
            self.tick_leases(now);
            self.leases
                .on_revocation_proposed(lease, self.raft.view().last().index.0);
        }
        Ok(self.on_accepted(Accepted::Write, host))
    }

    /// Re-encodes a command in the current format, if the store is still in an older one.
    ///
    /// A store enables a format's features when it first applies a request in that format, so all
    /// replicas change at the same log index. Converting at load would make them diverge, because
    /// their snapshots are from different indexes.
    ///
    /// Nothing is negotiated. So raise this format only when the previous release reads the new one.
    pub(super) fn with_current_format(&self, command: Payload) -> Payload {
        if !self.options.raises_format || self.store.request_version() >= MIGRATED_VERSION {
            return command;
        }
        Request::upgrade_format(&command, MIGRATED_VERSION).map_or(command, Payload::from)
    }

    /// Proposes an internal entry that has no caller. Returns whether it was appended.
    pub(super) fn propose_internal(
        &mut self,
        now: Time,
        command: Vec<u8>,
        kind: Accepted,
        host: &mut impl Host,
    ) -> bool {
        let proposed = self.raft.propose(now, self.next_ticket(), command.into());
        if proposed.is_ok() {
            self.on_accepted(kind, host);
        }
        proposed.is_ok()
    }

    /// Handles the core's outcome of a write or admin request.
    pub(super) fn on_settled(&mut self, ticket: Ticket, outcome: Outcome) {
        match (self.waiting.state(ticket), outcome) {
            // Internal entries have no caller.
            (None, _) => {}
            (Some(RequestState::Admin), _) => self.end_admin(ticket, outcome),
            (Some(state), Outcome::Committed(id)) => {
                *state = RequestState::Committed(id);
                self.committed.push_back((id.index, ticket));
                self.complete_at(ticket, id.index);
            }
            (Some(_), Outcome::Lost) => self.finish(ticket, Reply::Write(WriteOutcome::Lost)),
            (Some(_), _) => self.finish(ticket, Reply::Write(WriteOutcome::Unknown)),
        }
    }
}
