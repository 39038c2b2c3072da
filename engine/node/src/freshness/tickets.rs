//! Orders the permission checks of a lease that several groups share.
//!
//! A [`LeaseGuard`](super::LeaseGuard) covers one log, but a shared lease has keys in several. A
//! request that attaches a key or revokes the lease still takes effect with one entry in one
//! *deciding* group: the key's group, or `main` for a revocation. It uses optimistic concurrency
//! control for the others:
//!
//! 1. **Reserve** the lease at the deciding group's leader.
//! 2. **Check** the guard at the leader of each copy, and of `main`. This cancels the conflicting
//!    reservations there.
//! 3. **Write** the entry. The leader rejects it if the reservation is gone, and the request starts again.
//!
//! Suppose that Bob revokes a lease while Alice attaches a key in range `r`:
//!
//! ```text
//!   Bob     reserve in main --> check r    --> write in main
//!   Alice   reserve in r    --> check main --> write in r
//! ```
//!
//! One of them reserves first, say Alice. Bob's check of `r` then either finds her entry in the log and
//! denies him, or cancels her reservation. If Bob reserves first, Alice's check finds that the lease has
//! ended, or cancels his reservation. So they cannot both write without seeing each other.
//!
//! Two requests conflict only if one attaches a key that the other's user may not write. So that they
//! do not cancel each other forever, one has priority, and the other's check waits for it.
//!
//! Reservations live in the leader's memory. Losing one only causes a retry.

use super::leased_puts;
use crate::access::{Access, Caller, Permissions};
use crate::eviction::evict_oldest;
use raftwerk_core::{Span, Time};
use raftwerk_kv::{Command, Payload, Store};
use raftwerk_wire::access::PermissionType;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Abandoned reservations accumulate, so a leader drops the oldest quarter when it has this many.
const MAX_RESERVATIONS: usize = 16_384;

/// The most memory that the keys in a ticket may take.
const MAX_KEY_BYTES: usize = 4 << 10;

/// How long a reservation keeps its priority. Its request may have failed, so it must not delay
/// others for long.
const PRIORITY_TIME: Span = Span::millis(1_000);

/// A check cancels a reservation of this age without comparing permissions, which bounds its work.
const ABANDONED_AFTER: Span = Span::millis(30_000);

/// Identifies one attempt to change a shared lease, and its current step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseTicket {
    /// Unique to the attempt.
    pub id: u64,
    /// The sender of the request.
    pub user: Caller,
    /// The keys that the request may attach. `None` stands for any key that its user may write: the
    /// list is too large.
    pub keys: Option<Vec<Payload>>,
    /// What the guarded request does.
    pub step: TicketStep,
}

/// A step in changing a shared lease: reserve the lease in the group that gets the write, check the
/// caller's permissions in each group that has a copy, and then write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TicketStep {
    /// A leader read that reserves the lease.
    Reserve,
    /// A leader read that cancels conflicting reservations.
    Check,
    /// A write that attaches keys. Only the leases that are shared need a reservation.
    Attach {
        /// The term of the reservations.
        term: u64,
    },
    /// A write to the lease log that ends the lease.
    Revoke {
        /// The term of the reservation.
        term: u64,
    },
}

impl LeaseTicket {
    /// The first step of an attempt to execute `command`.
    #[must_use]
    pub fn new(id: u64, user: Caller, command: &Command) -> LeaseTicket {
        let puts = match command {
            Command::Transaction(transaction) => leased_puts(transaction),
            _ => Vec::new(),
        };
        let keys = puts.iter().map(|(_, key)| &key[..]);
        let sizes = keys.clone().map(|key| size_of::<Payload>() + key.len());
        let fits = sizes.sum::<usize>() <= MAX_KEY_BYTES;
        LeaseTicket {
            id,
            user,
            keys: fits.then(|| keys.map(Payload::from).collect()),
            step: TicketStep::Reserve,
        }
    }

    /// Whether this ticket's user may still change the lease once `other` has attached its keys.
    fn is_allowed_after(&self, other: &LeaseTicket, access: &Access) -> bool {
        if self.user == other.user {
            return true;
        }
        match (access.permissions(&self.user), &other.keys) {
            (Err(_), _) => false,
            (Ok(Permissions::All), _) => true,
            (Ok(own), Some(keys)) => keys
                .iter()
                .all(|key| own.key(PermissionType::Write, key).is_ok()),
            (Ok(Permissions::Only(_, own)), None) => matches!(
                access.permissions(&other.user),
                Ok(Permissions::Only(_, theirs)) if theirs == own
            ),
        }
    }

    /// The same attempt at another step.
    #[must_use]
    pub fn with_step(&self, step: TicketStep) -> LeaseTicket {
        LeaseTicket {
            step,
            ..self.clone()
        }
    }

    /// Whether this step needs a reservation of `lease`, in the group that has `store`.
    #[must_use]
    pub fn needs_reservation(&self, lease: i64, store: &Store) -> bool {
        match self.step {
            TicketStep::Reserve | TicketStep::Check => false,
            TicketStep::Attach { .. } => store.shared_lease(lease).is_some(),
            TicketStep::Revoke { .. } => true,
        }
    }
}

/// The reservations that a leader has accepted in its term.
#[derive(Clone, Debug, Default)]
pub(super) struct Reservations {
    /// The ticket and time of each reservation, by (lease ID, attempt ID). A canceled reservation
    /// stays without its ticket, so that a delayed duplicate of its request cannot restore it.
    tickets: BTreeMap<(i64, u64), (Option<LeaseTicket>, Time)>,
}

impl Reservations {
    /// Performs the ticket's step for one lease: reserves the lease, cancels conflicting
    /// reservations, or consumes the reservation for a write. Returns false if a check has to wait,
    /// or if a write needs a reservation and has none.
    pub fn admit(
        &mut self,
        now: Time,
        ticket: &LeaseTicket,
        lease: i64,
        leader_term: u64,
        store: &Store,
        access: &Access,
    ) -> bool {
        match ticket.step {
            TicketStep::Reserve => {
                self.reserve(now, ticket, lease);
                true
            }
            TicketStep::Check => self.cancel_conflicts(now, ticket, lease, access),
            TicketStep::Attach { term } | TicketStep::Revoke { term } => {
                let reservation = self.tickets.remove(&(lease, ticket.id));
                let is_reserved = matches!(reservation, Some((Some(_), _))) && term == leader_term;
                is_reserved || !ticket.needs_reservation(lease, store)
            }
        }
    }

    fn reserve(&mut self, now: Time, ticket: &LeaseTicket, lease: i64) {
        evict_oldest(&mut self.tickets, MAX_RESERVATIONS, |(_, since)| *since);
        let entry = self.tickets.entry((lease, ticket.id));
        entry.or_insert_with(|| (Some(ticket.clone()), now));
    }

    /// Cancels the reservations that conflict with `ticket`. Returns false if one has priority.
    fn cancel_conflicts(
        &mut self,
        now: Time,
        ticket: &LeaseTicket,
        lease: i64,
        access: &Access,
    ) -> bool {
        for (_, (reservation, since)) in self.tickets.range_mut((lease, 0)..=(lease, u64::MAX)) {
            reservation.take_if(|_| now >= *since + ABANDONED_AFTER);
            let Some(holder) = reservation else {
                continue;
            };
            // The request that locks the other user out has priority. That user could otherwise
            // starve it with a series of requests, each of which succeeds.
            let holder_has_priority = match (
                holder.is_allowed_after(ticket, access),
                ticket.is_allowed_after(holder, access),
            ) {
                (true, true) => continue,
                (true, false) => true,
                (false, true) => false,
                (false, false) => holder.id < ticket.id,
            };
            if holder_has_priority && now < *since + PRIORITY_TIME {
                return false;
            }
            *reservation = None;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Change, Permission};
    use raftwerk_kv::{Operation, Put, Transaction};

    const LEASE: i64 = 7;

    /// Ada and Amy may write the keys from `a` to `m`, and Zoe those from `m` to `z`.
    fn access() -> Access {
        let mut access = Access::default();
        access.enabled = true;
        for (name, key, end) in [("ada", "a", "n"), ("amy", "a", "n"), ("zoe", "m", "zz")] {
            let permission = Permission {
                key: key.into(),
                end: end.into(),
                right: PermissionType::Write,
            };
            for change in [
                Change::AddUser(name.into(), None),
                Change::AddRole(name.into()),
                Change::GrantRole(name.into(), name.into()),
                Change::GrantPermission(name.into(), permission),
            ] {
                access.change(change).unwrap();
            }
        }
        access
    }

    fn attach(id: u64, name: &str, key: &str) -> LeaseTicket {
        let put = Put {
            lease: Some(LEASE),
            ..Put::new(key, "")
        };
        let command = Command::Transaction(Transaction {
            success: vec![Operation::Put(put)],
            ..Transaction::default()
        });
        LeaseTicket::new(
            id,
            Caller::with_password(name.into(), access().users[name].since),
            &command,
        )
    }

    /// Returns whether the check passes, and whether the holder keeps its reservation.
    fn check(holder: &LeaseTicket, checker: &LeaseTicket, after: Span) -> (bool, bool) {
        let mut reservations = Reservations::default();
        reservations.reserve(Time(0), holder, LEASE);
        let passes = reservations.cancel_conflicts(Time(0) + after, checker, LEASE, &access());
        (
            passes,
            reservations.tickets[&(LEASE, holder.id)].0.is_some(),
        )
    }

    #[test]
    fn users_who_may_write_each_others_keys_do_not_conflict() {
        let large = "a".repeat(MAX_KEY_BYTES);
        for (one, other) in [
            (attach(1, "ada", "m1"), attach(2, "zoe", "m2")),
            (attach(1, "ada", &large), attach(2, "amy", &large)),
        ] {
            assert_eq!(check(&one, &other, Span(0)), (true, true));
            assert_eq!(check(&other, &one, Span(0)), (true, true));
        }
    }

    #[test]
    fn a_conflict_has_one_winner_until_its_priority_ends() {
        let large = "m".repeat(MAX_KEY_BYTES);
        for (winner, loser) in [
            (attach(2, "ada", "a"), attach(1, "zoe", "m")),
            (attach(1, "ada", "a"), attach(2, "zoe", "z")),
            (attach(2, "ada", &large), attach(1, "zoe", "m")),
        ] {
            assert_eq!(check(&loser, &winner, Span(0)), (true, false));
            assert_eq!(check(&winner, &loser, Span(0)), (false, true));
            assert_eq!(check(&winner, &loser, PRIORITY_TIME), (true, false));
        }
    }

    #[test]
    fn full_table_drops_abandoned_reservations_before_running_and_canceled_ones() {
        let store = Store::new();
        let access = access();
        let mut reservations = Reservations::default();
        let mut admit = |now, lease, ticket: &LeaseTicket, step| {
            reservations.admit(now, &ticket.with_step(step), lease, 1, &store, &access)
        };
        let mut abandoned = attach(0, "ada", "a");
        let half = MAX_RESERVATIONS as u64 / 2;
        for id in 10..10 + half {
            abandoned.id = id;
            assert!(admit(Time(0), LEASE + 1, &abandoned, TicketStep::Reserve));
        }
        let now = Time(0) + ABANDONED_AFTER;
        let running = attach(1, "ada", "a");
        let canceled = attach(2, "zoe", "z");
        assert!(admit(now, LEASE, &running, TicketStep::Reserve));
        assert!(admit(now, LEASE, &canceled, TicketStep::Reserve));
        assert!(admit(now, LEASE, &running, TicketStep::Check));
        // The table overflows twice.
        for id in 10 + half..3 * half {
            abandoned.id = id;
            assert!(admit(now, LEASE + 1, &abandoned, TicketStep::Reserve));
        }

        let revoke = TicketStep::Revoke { term: 1 };
        assert!(admit(now, LEASE, &running, revoke));
        // A delayed duplicate does not restore the canceled reservation.
        assert!(admit(now, LEASE, &canceled, TicketStep::Reserve));
        assert!(!admit(now, LEASE, &canceled, revoke));
        assert!(reservations.tickets.len() <= MAX_RESERVATIONS);
    }
}
