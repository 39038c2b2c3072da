//! Admin requests at the leader: membership changes and leadership transfers.

use super::Replica;
use crate::host::{Accepted, Host};
use crate::members::{self, MembershipError};
use crate::request::{AdminOutcome, AdminRequest, AdminResult, Reply};
use crate::waiting::RequestState;
use raftwerk_core::trace::Role;
use raftwerk_core::{Index, Members, Outcome, Refusal, Span, Ticket, Time};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::ReplicaId;
use std::cmp::Reverse;

/// The longest delay of a transfer. Replacing a slow or stopping leader matters more than late expiry.
const MAX_TRANSFER_DELAY: Span = Span::millis(1_000);

/// A leadership transfer that waits until the leader can log its leases' remaining TTLs.
#[derive(Clone, Debug)]
pub(super) struct PendingTransfer<C> {
    pub caller: C,
    to: Option<ReplicaId>,
    /// The commit index at the time of the request.
    commit: Index,
    deadline: Time,
}

impl<C> Replica<C> {
    pub(super) fn handle_admin(
        &mut self,
        now: Time,
        request: AdminRequest,
        caller: C,
        host: &mut impl Host,
    ) {
        let AdminRequest::Transfer(to) = request else {
            return self.start_admin(now, request, caller, host);
        };
        if self.pending_transfer.is_some() {
            let rejection = AdminOutcome::Rejected(Refusal::Transferring);
            return self.reply(caller, Reply::Admin(rejection));
        }
        let commit = self.raft.view().commit();
        self.pending_transfer = Some(PendingTransfer {
            caller,
            to,
            commit,
            deadline: now + MAX_TRANSFER_DELAY,
        });
        self.tick_leases(now);
        self.resume_transfer(now, host);
    }

    /// Starts the pending leadership transfer once the leader can log the remaining TTLs of its
    /// leases, or once the transfer's deadline has passed. Without that entry, a successor that has
    /// just restarted would give every lease a full TTL again.
    ///
    /// The leader has to wait for two things. First, it knows the TTLs only after applying an entry
    /// of its own term. Second, it must apply what was committed when the transfer was requested,
    /// because the successor ignores TTLs that were measured at an index before its snapshot.
    pub(super) fn resume_transfer(&mut self, now: Time, host: &mut impl Host) {
        let ready = self.pending_transfer.take_if(|transfer| {
            let view = self.raft.view();
            let knows_ttls =
                self.leases.is_caught_up_leader(view.term().0) && transfer.commit <= self.applied;
            let needs_ttls = view.role() == Role::Leader && self.store.leases().next().is_some();
            knows_ttls || !needs_ttls || now >= transfer.deadline
        });
        if let Some(PendingTransfer { caller, to, .. }) = ready {
            self.checkpoint_ttls(now, host);
            self.start_admin(now, AdminRequest::Transfer(to), caller, host);
        }
    }

    fn start_admin(&mut self, now: Time, request: AdminRequest, caller: C, host: &mut impl Host) {
        match self.submit_admin(now, request, host) {
            Ok(kind) => {
                let ticket = self.on_accepted(kind, host);
                self.waiting.push(ticket, caller, RequestState::Admin);
            }
            Err(rejection) => self.reply(caller, Reply::Admin(rejection)),
        }
    }

    pub(super) fn end_admin(&mut self, ticket: Ticket, outcome: Outcome) {
        let admin_result = AdminResult {
            outcome,
            members: Box::new(self.current_members()),
            term: self.raft.view().term().0,
        };
        self.finish(ticket, Reply::Admin(AdminOutcome::Completed(admin_result)));
    }

    fn submit_admin(
        &mut self,
        now: Time,
        request: AdminRequest,
        host: &impl Host,
    ) -> Result<Accepted, AdminOutcome> {
        let ticket = self.next_ticket();
        let target = match request {
            AdminRequest::Transfer(to) => {
                let to = to.or_else(|| self.successor(now, host));
                let result = self.raft.transfer(now, ticket, to);
                result.map_err(AdminOutcome::Rejected)?;
                return Ok(Accepted::Transfer);
            }
            AdminRequest::Reconfigure(target) => *target,
            AdminRequest::Change(change) => {
                if let MemberChange::Demote { id } | MemberChange::Remove { id } = change {
                    // If an earlier change is waiting for node `id` to catch up and become a voter,
                    // cancel that change.
                    self.raft.call_off(now, ticket, id.main_replica());
                }
                let target = self.members_after(&change, host);
                target.map_err(|err| self.reject_change(err))?
            }
        };
        let result = self.raft.reconfigure(now, ticket, target);
        result.map_err(AdminOutcome::Rejected)?;
        Ok(Accepted::Change)
    }

    /// Only the leader's membership is authoritative, so a follower redirects instead.
    fn reject_change(&self, err: MembershipError) -> AdminOutcome {
        let view = self.raft.view();
        if view.role() == Role::Leader {
            return AdminOutcome::Invalid(err);
        }
        AdminOutcome::Rejected(Refusal::NotLeader {
            hint: view.leader(),
            term: view.term(),
        })
    }

    fn current_members(&self) -> Members {
        let membership = self.raft.view().membership();
        membership.map_or_else(Members::default, |membership| membership.members.clone())
    }

    /// The members after a change.
    fn members_after(
        &self,
        change: &MemberChange,
        host: &impl Host,
    ) -> Result<Members, MembershipError> {
        let current = self.current_members();
        members::apply_change(&current, change, |id| host.is_used(id))
    }

    /// The default target of a leadership transfer (thesis 3.10): the connected voter with the
    /// highest matchIndex. A node that has just stopped still looks alive to the core, but its
    /// connection is closed. `None` leaves the choice to the core.
    fn successor(&self, now: Time, host: &impl Host) -> Option<ReplicaId> {
        let view = self.raft.view();
        let members = &view.membership()?.members;
        let limit = view.config().timing.election_min;
        let candidates = view.peers().into_iter().filter(|peer| {
            let alive = peer.heard.is_some_and(|heard| now.since(heard) < limit);
            // A suspect peer is still recovering entries that it lost to corruption.
            let votes = members.voters.contains(&peer.id) && !peer.suspect;
            alive && votes && host.is_connected(peer.id)
        });
        candidates
            .max_by_key(|peer| (peer.matched, Reverse(peer.id)))
            .map(|peer| peer.id)
    }
}
