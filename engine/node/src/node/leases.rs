//! Connects the groups that this node leads to the lease log in `main` (see `crate::leases`).

use super::calls::CallOwner;
use super::{Caller, MAIN, Node};
use crate::host::Host;
use raftwerk_core::{Span, Time};
use raftwerk_wire::ids::GroupId;

/// The pause between two expiry requests of a group, in which the first can take effect.
const EXPIRY_INTERVAL: Span = Span::millis(100);

impl<C: Caller> Node<C> {
    /// Maintains the leases that `group` shares with other groups. Clients renew and revoke those
    /// in `main`, which records that in its lease log. This applies the new records, and asks
    /// `main` to end the leases whose deadline has passed.
    pub(super) fn advance_shared_leases(
        &mut self,
        now: Time,
        group: GroupId,
        host: &mut impl Host,
    ) {
        let main = self.group(MAIN);
        let main_has_leader = main.leadership.leader.is_some();
        let main_replica = main.replica.as_ref().filter(|_| main_has_leader);
        let outage_end =
            main_replica.and_then(|main| main.leases.availability.last_outage_end(now));
        let Some(outage_end) = outage_end else {
            // `main` is unavailable, so clients cannot renew, and no shared lease may expire. The
            // rewind makes this group give each of them a full TTL when `main` is back.
            self.cancel_expiry(now, group);
            return self.replica_mut(group).leases.rewind_lease_log();
        };
        self.replica_mut(group).extend_shared_leases(outage_end);
        if let Some(log) = self[MAIN].store().lease_log().cloned() {
            self.replica_mut(group).follow_lease_log(now, &log, host);
        }
        // `Time::NEVER` blocks further requests until `expiry_ended` is called.
        if now >= self.group(group).next_expiry
            && let Some(expiry) = self[group].leases.shared_expiry(self[group].store())
        {
            self.group(group).next_expiry = Time::NEVER;
            self.write(CallOwner::Expiry(group), MAIN, expiry);
        }
    }

    /// Cancels the group's request to end its overdue leases, if one is in progress. It would
    /// otherwise be retried at the next leader of `main`, before clients had a chance to renew.
    fn cancel_expiry(&mut self, now: Time, group: GroupId) {
        let is_expiry = |owner: &CallOwner<C>| matches!(owner, CallOwner::Expiry(expiring) if *expiring == group);
        let is_in_progress = self.group(group).next_expiry == Time::NEVER;
        if is_in_progress && self.calls.cancel(is_expiry) {
            self.group(group).next_expiry = now;
        }
    }

    /// Handles the end of a group's request to expire shared leases. The outcome does not matter:
    /// the group reads the ended leases from the lease log, and asks again for the others.
    pub(super) fn expiry_ended(&mut self, now: Time, group: GroupId) {
        self.group(group).next_expiry = now + EXPIRY_INTERVAL;
    }
}
