//! Reads: the core names a read point, and the caller may read once the store has reached it.

use super::Replica;
use crate::host::{Accepted, Host};
use crate::request::{ReadError, ReadPermit, Reply, Subject};
use crate::waiting::RequestState;
use raftwerk_core::{Index, ReadPath, Refusal, Ticket, Time};

impl<C> Replica<C> {
    /// Whole seconds until a lease ends. Only valid with a permit for [`Subject::LeaseTimes`].
    #[must_use]
    pub fn seconds_left(&self, lease: i64, now: Time) -> u64 {
        self.leases.seconds_left(lease, now)
    }

    /// Drops waiting renewals and transfers whose callers are gone. The core does not hold these
    /// requests, so its limits and timeouts do not apply.
    pub(crate) fn drop_abandoned(&mut self, is_gone: impl Fn(&C) -> bool) {
        self.late_renewals.retain(|(caller, ..)| !is_gone(caller));
        self.pending_transfer.take_if(|it| is_gone(&it.caller));
    }

    /// Asks the core for a read point.
    pub(super) fn read(
        &mut self,
        now: Time,
        path: ReadPath,
        subject: Subject,
        caller: C,
        host: &mut impl Host,
    ) {
        let asked = self.check_not_paused(now);
        match asked.and_then(|()| self.raft.read(now, self.next_ticket(), path)) {
            Ok(()) => {
                let ticket = self.accepted(Accepted::Read, host);
                self.waiting
                    .push(ticket, caller, RequestState::Reading(subject));
            }
            Err(why) => self.refuse_read(caller, why),
        }
    }

    /// Permits a read that may be stale, but only once the store has caught up with what it held
    /// when this node was stopped. Before that, an existing key could be reported as missing.
    pub(super) fn read_stale(&mut self, now: Time, subject: Subject, caller: C) {
        let age = self.raft.staleness(now);
        // An age is known once everything is applied that a leader knew to be committed.
        self.starting &= age.is_none();
        if self.starting {
            return self.reply(caller, Reply::Read(Err(ReadError::Starting)));
        }
        let (index, lease) = (self.applied, None);
        self.permit(now, subject, ReadPermit { index, lease, age }, caller);
    }

    /// The core has named the read point.
    pub(super) fn confirm(&mut self, ticket: Ticket, index: Index, lease: Option<Time>) {
        if let Some(state) = self.waiting.state(ticket)
            && let RequestState::Reading(subject) = *state
        {
            *state = RequestState::Confirmed {
                subject,
                index,
                lease,
            };
            self.due_at(ticket, index);
        }
    }

    /// The store has reached the read point. If the leader's lease has ended meanwhile, that proves
    /// nothing (trap L6). It has ended for the core as well: asked again, a leader confirms with
    /// its peers that it still leads, and any other node refuses.
    pub(super) fn serve_read(
        &mut self,
        now: Time,
        subject: Subject,
        permit: ReadPermit,
        caller: C,
        host: &mut impl Host,
    ) {
        let expired = permit.lease.is_some_and(|end| now >= end);
        if !expired {
            self.permit(now, subject, permit, caller);
        } else if self.options.repeat_expired_reads {
            self.read(now, ReadPath::Lease, subject, caller, host);
        } else {
            self.refuse_read(caller, Refusal::LeaderLost);
        }
    }

    fn permit(&mut self, now: Time, subject: Subject, permit: ReadPermit, caller: C) {
        // The core serves a confirmed read even after this node has stepped down. The store is
        // good for that, but another leader counts the time of leases.
        if subject != Subject::Store && !self.leases.counts_for(self.raft.view().term().0) {
            return self.refuse_read(caller, Refusal::LeaderLost);
        }
        if let Subject::Renewal(id) = subject
            && let Some(lease) = self.store.lease(id)
            && !self.leases.renew(&lease, now)
        {
            // The commit that it waits for proves more than the leader's lease did.
            let lease = None;
            let permit = ReadPermit { lease, ..permit };
            return self.late_renewals.push((caller, id, permit));
        }
        self.reply(caller, Reply::Read(Ok(permit)));
    }

    /// A lease has ended only when its end is committed: if this node loses the lead first, the
    /// next leader may keep it. Renewals wait for one or the other, as they do for a note.
    pub(super) fn retry_late_renewals(&mut self, now: Time) {
        for (caller, id, permit) in std::mem::take(&mut self.late_renewals) {
            self.permit(now, Subject::Renewal(id), permit, caller);
        }
    }

    fn refuse_read(&mut self, caller: C, why: Refusal) {
        self.reply(caller, Reply::Read(Err(ReadError::Refused(why))));
    }
}
