//! Connects the groups that this node leads to the lease log in `main` (see `crate::leases`).

use super::calls::CallOwner;
use super::tasks::is_rejected_as;
use super::{AttemptError, Caller, MAIN, Node};
use crate::forward::RequestError;
use crate::host::Host;
use raftwerk_core::{Span, Time};
use raftwerk_wire::problem::ErrorKind;

/// The pause between two expiry requests of a group, in which the first can take effect.
const EXPIRY_INTERVAL: Span = Span::millis(100);

impl<C: Caller> Node<C> {
    /// Applies the lease log to a group's shared leases, and asks `main` to end the overdue ones.
    pub(super) fn advance_shared_leases(&mut self, now: Time, group: u32, host: &mut impl Host) {
        // Shared leases are renewed through `main`, so none may expire while it has no leader.
        let main = self.group(MAIN);
        let replica = main
            .replica
            .as_ref()
            .filter(|_| main.leader.leader.is_some());
        let Some(outage_end) = replica.and_then(|main| main.leases.availability.since(now)) else {
            // Clients cannot renew now, so their leases get a full TTL when `main` is back.
            self.cancel_expiry(now, group);
            return self.replica_mut(group).leases.rewind_lease_log();
        };
        self.replica_mut(group).extend_shared_leases(outage_end);
        if let Some(log) = self[MAIN].store().lease_log().cloned() {
            self.replica_mut(group).follow_lease_log(now, &log, host);
        }
        // Ask `main` to end the overdue leases. `Time::NEVER` marks that request as in progress.
        if now >= self.group(group).next_expiry
            && let Some(expiry) = self[group].leases.shared_expiry(self[group].store())
        {
            self.group(group).next_expiry = Time::NEVER;
            self.write(CallOwner::Expiry(group), MAIN, expiry);
        }
    }

    /// Keeps an expiry request from being retried at the next leader of `main`.
    fn cancel_expiry(&mut self, now: Time, group: u32) {
        let is_expiry = |owner: &CallOwner<C>| matches!(owner, CallOwner::Expiry(expiring) if *expiring == group);
        if self.group(group).next_expiry == Time::NEVER && self.calls.cancel(is_expiry) {
            self.group(group).next_expiry = now;
        }
    }

    /// An expiry request has ended. If it succeeded, the lease log has its result.
    pub(super) fn expiry_ended(
        &mut self,
        now: Time,
        group: u32,
        error: Option<RequestError<Box<AttemptError>>>,
    ) {
        // A `TooOld` rejection means that some member did not support the lease log, so this group
        // has to expire its leases itself. Ignore the rejection if `main` has a lease log by now:
        // clients may already have renewed their leases there.
        let main = self.group(MAIN).replica.as_ref();
        let lacks_log = main.is_some_and(|main| main.store().lease_log().is_none());
        let state = self.group(group);
        state.next_expiry = now + EXPIRY_INTERVAL;
        if let (Some(replica), Some(err)) = (&mut state.replica, error)
            && lacks_log
            && is_rejected_as(&err, ErrorKind::TooOld)
        {
            replica.leases.expire_locally();
        }
    }
}
