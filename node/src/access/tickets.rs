//! Orders the permission checks of a lease that several groups share.
//!
//! A [`LeaseGuard`](super::LeaseGuard) covers one log, but a shared lease has keys in several. A
//! request that attaches a key or revokes the lease still takes effect with one entry in one
//! *deciding* group: the key's group, or `main` for a revocation. It uses optimistic concurrency
//! control for the others:
//!
//! 1. **Reserve** the lease at the deciding group's leader.
//! 2. **Check** the guard at the leader of each copy, and of `main`. This cancels the reservations that
//!    other users hold there.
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
//! Reservations live in the leader's memory and block nobody. Losing one only causes a retry.

use super::Caller;
use raftwerk_kv::Store;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Abandoned reservations accumulate, so a leader drops them all when it has this many.
const MAX_RESERVATIONS: usize = 16_384;

/// Identifies one attempt to change a shared lease, and its current step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseTicket {
    /// Unique to the attempt.
    pub id: u64,
    /// Requests of one user have the same permissions, so they do not cancel each other.
    pub user: Caller,
    /// What the guarded request does.
    pub step: TicketStep,
}

/// A step in changing a shared lease: reserve the lease in the group that gets the write, check the
/// caller's permissions in each group that has a copy, and then write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TicketStep {
    /// A leader read that reserves the lease.
    Reserve,
    /// A leader read that cancels other users' reservations.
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
    /// The user of each reservation, by (lease ID, attempt ID). A canceled reservation stays as
    /// `None`, so that a delayed duplicate of its request cannot restore it.
    users: BTreeMap<(i64, u64), Option<Caller>>,
}

impl Reservations {
    /// Performs the ticket's step for one lease: reserves the lease, cancels the reservations of
    /// other users, or consumes the reservation for a write. Returns false if a write needs a
    /// reservation and has none.
    pub fn admit(
        &mut self,
        ticket: &LeaseTicket,
        lease: i64,
        leader_term: u64,
        store: &Store,
    ) -> bool {
        match ticket.step {
            TicketStep::Reserve => self.reserve(ticket, lease),
            TicketStep::Check => self.cancel_others(ticket, lease),
            TicketStep::Attach { term } | TicketStep::Revoke { term } => {
                let user = self.users.remove(&(lease, ticket.id)).flatten();
                let is_reserved = user.is_some() && term == leader_term;
                return is_reserved || !ticket.needs_reservation(lease, store);
            }
        }
        true
    }

    fn reserve(&mut self, ticket: &LeaseTicket, lease: i64) {
        // Abandoned reservations pile up. Dropping all is safe, because it only causes retries.
        if self.users.len() >= MAX_RESERVATIONS {
            self.users.clear();
        }
        let entry = self.users.entry((lease, ticket.id));
        entry.or_insert_with(|| Some(ticket.user.clone()));
    }

    /// Sets the reservations that other users have for `lease` to `None` (canceled).
    fn cancel_others(&mut self, ticket: &LeaseTicket, lease: i64) {
        for (_, user) in self.users.range_mut((lease, 0)..=(lease, u64::MAX)) {
            user.take_if(|user| *user != ticket.user);
        }
    }
}
