//! Linearizable and stale reads. The core provides a read index, and the caller may read once it is
//! applied.

use super::Replica;
use crate::host::{Accepted, Host};
use crate::leases::MAX_LEASES_PER_STEP;
use crate::request::{ReadError, ReadPermit, ReadSubject, Reply};
use crate::waiting::RequestState;
use raftwerk_core::{Index, ReadPath, Refusal, Span, Ticket, Time};

/// After an election, the renewals of all leases may wait for one slow commit. Retrying them in
/// every loop iteration would be costly. Each retry restarts the TTL, which is far longer than this.
const RENEWAL_RETRY_INTERVAL: Span = Span::millis(50);

impl<C> Replica<C> {
    /// A lease's remaining TTL in seconds. Only valid with a permit for [`ReadSubject::LeaseTtls`].
    #[must_use]
    pub fn seconds_left(&self, lease: i64, now: Time) -> u64 {
        self.leases.seconds_left(lease, &self.store, now)
    }

    /// Drops waiting renewals and transfers whose callers are gone. The core does not hold these
    /// requests, so its limits and timeouts do not apply.
    pub(crate) fn drop_abandoned(&mut self, is_gone: impl Fn(&C) -> bool) {
        // Retries move the others to the front.
        let first = ..self.waiting_renewals.len().min(MAX_LEASES_PER_STEP);
        let is_abandoned = |(caller, ..): &mut (C, _, _)| is_gone(caller);
        self.waiting_renewals
            .extract_if(first, is_abandoned)
            .for_each(drop);
        self.pending_transfer
            .take_if(|transfer| is_gone(&transfer.caller));
    }

    /// Requests a read index from the core.
    pub(super) fn read(
        &mut self,
        now: Time,
        path: ReadPath,
        subject: ReadSubject,
        caller: C,
        host: &mut impl Host,
    ) {
        let check = self.check_not_paused(now);
        match check.and_then(|()| self.raft.read(now, self.next_ticket(), path)) {
            Ok(()) => {
                let ticket = self.on_accepted(Accepted::Read, host);
                self.waiting
                    .push(ticket, caller, RequestState::Reading(subject));
            }
            Err(err) => self.reject_read(caller, err),
        }
    }

    /// Permits a stale read, once the store has caught up with its state before the restart. Until
    /// then, an existing key could be reported as missing.
    pub(super) fn read_stale(&mut self, now: Time, subject: ReadSubject, caller: C) {
        let age = self.raft.staleness(now);
        // The core knows the store's age only once the store has applied everything that a leader
        // reported as committed. A known age therefore ends the startup phase.
        self.starting &= age.is_none();
        if self.starting {
            return self.reply(caller, Reply::Read(Err(ReadError::Starting)));
        }
        let index = self.applied;
        let lease = None;
        self.finish_read(now, subject, ReadPermit { index, lease, age }, caller);
    }

    /// Handles the read index that the core has confirmed for a request. The read is served once
    /// `index` is applied. `lease` is the end of the leader lease, if the read relies on it.
    pub(super) fn on_read_confirmed(&mut self, ticket: Ticket, index: Index, lease: Option<Time>) {
        if let Some(state) = self.waiting.state(ticket)
            && let RequestState::Reading(subject) = *state
        {
            *state = RequestState::Confirmed {
                subject,
                index,
                lease,
            };
            self.complete_at(ticket, index);
        }
    }

    /// Serves a read whose index is applied. If the leader lease has expired meanwhile, the read is
    /// no longer safe. On a retry, the core confirms leadership with its peers, or rejects the
    /// read.
    pub(super) fn serve_read(
        &mut self,
        now: Time,
        subject: ReadSubject,
        permit: ReadPermit,
        caller: C,
        host: &mut impl Host,
    ) {
        let expired = permit.lease.is_some_and(|end| now >= end);
        if !expired {
            self.finish_read(now, subject, permit, caller);
        } else if self.options.repeat_expired_reads {
            self.read(now, ReadPath::Lease, subject, caller, host);
        } else {
            self.reject_read(caller, Refusal::LeaderLost);
        }
    }

    /// Replies to a read with its permit. If the read renews a lease, this renews the lease first.
    fn finish_read(&mut self, now: Time, subject: ReadSubject, permit: ReadPermit, caller: C) {
        // The core completes a confirmed read even after this node has stepped down. That is safe
        // for a read of the store. But only the current leader may renew a lease or report its TTL.
        if subject != ReadSubject::Store
            && !self.leases.is_caught_up_leader(self.raft.view().term().0)
        {
            return self.reject_read(caller, Refusal::LeaderLost);
        }
        if let ReadSubject::Renewal(id) = subject
            && let Some(lease) = self.store.lease(id)
            && !self.leases.renew(&lease, now)
        {
            // The renewal has to wait until another entry commits. That commit proves that this
            // node still leads, so the permit no longer depends on the leader lease (Raft's read
            // optimization, which is unrelated to the client's lease).
            let lease = None;
            let permit = ReadPermit { lease, ..permit };
            return self.waiting_renewals.push((caller, id, permit));
        }
        self.reply(caller, Reply::Read(Ok(permit)));
    }

    /// Retries the renewals that wait for a commit or a leader change. If a lease's expiry is only
    /// proposed, the client is not yet told that the lease has ended, because a new leader may drop
    /// that entry and keep the lease.
    pub(super) fn retry_waiting_renewals(&mut self, now: Time) {
        let (retried_at, changed_at) = self.renewals_retried;
        let is_due = !self.leases.is_caught_up_leader(self.raft.view().term().0)
            || changed_at != self.leases.changed_at
            || now.since(retried_at) >= RENEWAL_RETRY_INTERVAL;
        let waiting = self.waiting_renewals.len();
        if is_due && self.renewals_to_retry == 0 {
            self.renewals_retried = (now, self.leases.changed_at);
            self.renewals_to_retry = waiting;
        }
        let remaining = self.renewals_to_retry.min(waiting);
        let step = remaining.min(MAX_LEASES_PER_STEP);
        self.renewals_to_retry = remaining - step;
        for (caller, id, permit) in Vec::from_iter(self.waiting_renewals.drain(..step)) {
            self.finish_read(now, ReadSubject::Renewal(id), permit, caller);
        }
    }

    fn reject_read(&mut self, caller: C, err: Refusal) {
        self.reply(caller, Reply::Read(Err(ReadError::Rejected(err))));
    }
}
