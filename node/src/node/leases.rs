//! Connects the groups that this node leads to the lease log in `main` (see `crate::leases`).

use super::calls::Owner;
use super::tasks::is_rejected_as;
use super::{Caller, Failure, MAIN, Node};
use crate::forward::End;
use crate::host::Host;
use raftwerk_core::{Span, Time};
use raftwerk_wire::problem::ErrorKind;

/// The pause between two expiry requests of a group, in which the first can take effect.
const EXPIRY_INTERVAL: Span = Span::millis(100);

impl<C: Caller> Node<C> {
    pub(super) fn advance_shared_leases(&mut self, now: Time, group: u32, host: &mut impl Host) {
        let main = self.group(MAIN);
        let Some(main) = main
            .replica
            .as_ref()
            .filter(|_| main.leader.leader.is_some())
        else {
            // Clients cannot renew now, so their leases get a full TTL when `main` is back.
            return self.replica_mut(group).leases.rewind_lease_log();
        };
        if let Some(log) = main.store().lease_log().cloned() {
            self.replica_mut(group).follow_lease_log(now, &log, host);
        }
        if now >= self.group(group).next_expiry
            && let Some(expiry) = self[group].leases.shared_expiry(self[group].store())
        {
            self.group(group).next_expiry = Time::NEVER;
            self.write(Owner::Expiry(group), MAIN, expiry);
        }
    }

    /// An expiry request has ended. If it succeeded, the lease log has its result.
    pub(super) fn expiry_ended(&mut self, now: Time, group: u32, error: Option<End<Box<Failure>>>) {
        let own = self.group(group);
        own.next_expiry = now + EXPIRY_INTERVAL;
        if let (Some(replica), Some(end)) = (&mut own.replica, error)
            && is_rejected_as(&end, ErrorKind::TooOld)
        {
            replica.leases.expire_locally();
        }
    }
}
