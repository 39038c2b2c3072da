//! Keeps outdated state from authorizing a request.
//!
//! A permission check has two inputs, and a node's copy of either may lag:
//!
//! | input               | stored in         | made current by                                        |
//! |---------------------|-------------------|--------------------------------------------------------|
//! | users and roles     | `main`            | a linearizable read of `main` (see `reads`)            |
//! | the keys of a lease | the lease's group | the leader, which checks in log order ([`LeaseGuard`]) |
//!
//! A lease has no owner, so only a user who may write all of its keys can revoke it, renew it or attach
//! a key. Suppose that Bob revokes lease 7 while the leader's log ends like this:
//!
//! ```text
//!   index    40             41                       42
//!   entry    grant lease 7  put "alice" with lease 7  (Bob's revocation)
//!            ^ applied      ^ last
//! ```
//!
//! The store shows no key yet. But entry 42 can commit only after entry 41, so the leader also checks
//! the keys that its unapplied entries attach, and does not propose the revocation. This has the same
//! result as a check when the entry is applied, without putting users into the log of a range.
//!
//! `tickets` extends this to a lease with keys in several groups. The simulator's `permissions` profile
//! checks all of these rules.

mod reads;
mod tickets;

pub use reads::{KnownSettings, ServedRead, enabling_revision, permissions_changed};
pub use tickets::{LeaseTicket, TicketStep};

use crate::access::Caller;
use crate::settings::Settings;
use raftwerk_core::{EntryBody, Index, Raft, Term, Time};
use raftwerk_kv::{
    Command, ImportStep, LeaseStep, MigrationStep, Operation, Payload, Request, Store, Transaction,
};
use raftwerk_wire::access::{AccessError, PermissionType};
use std::collections::VecDeque;
use std::sync::Arc;
use tickets::Reservations;

/// The leases that a command may revoke or attach keys to, in ascending order.
#[must_use]
pub fn leases_of(command: &Command) -> Vec<i64> {
    let mut leases = match command {
        Command::RevokeLeases { leases } => leases.clone(),
        Command::Transaction(transaction) => {
            Vec::from_iter(leased_puts(transaction).iter().map(|(lease, _)| *lease))
        }
        _ => Vec::new(),
    };
    leases.sort_unstable();
    leases.dedup();
    leases
}

/// The lease and key of each put that names a lease, in both branches.
fn leased_puts(transaction: &Transaction) -> Vec<(i64, &Payload)> {
    let mut puts = Vec::new();
    for operation in transaction.success.iter().chain(&transaction.failure) {
        match operation {
            Operation::Put(put) => {
                let lease = put.lease.filter(|lease| *lease != 0);
                puts.extend(lease.map(|lease| (lease, &put.key)));
            }
            Operation::Transaction(inner) => puts.extend(leased_puts(inner)),
            Operation::Range(_) | Operation::Delete { .. } => {}
        }
    }
    puts
}

/// A condition on a write or leader read: its caller may write every key of these leases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseGuard {
    /// The sender of the request.
    pub caller: Caller,
    /// The leases that it changes.
    pub leases: Vec<i64>,
    /// The users and roles for a range to check against. `main` uses the settings in its own store.
    pub settings: Arc<Settings>,
    /// Set if other groups may have copies of the leases, whose keys are checked in separate steps.
    pub ticket: Option<LeaseTicket>,
}

impl LeaseGuard {
    /// Checks the condition against one store.
    ///
    /// # Errors
    /// The caller is not a user, or may not write one of the keys.
    pub fn check(&self, settings: &Settings, store: &Store) -> Result<(), AccessError> {
        let permissions = settings.access.permissions(&self.caller)?;
        let mut leases = self.leases.iter();
        leases.try_for_each(|lease| permissions.change_lease(*lease, store))
    }
}

/// A summary of the leader's unapplied entries, as far as they may change who is allowed to modify
/// a lease ([`LeaseGuard`]). Each entry is decoded at most once, and only if a guarded request
/// arrives before the entry is applied.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingChanges {
    /// The term of the last scan. In another term, the log may have different entries.
    term: Term,
    last_scanned_index: Index,
    /// The index, lease and key of each possible attachment, in log order.
    attachments: VecDeque<(Index, i64, Payload)>,
    /// The last entry that may invalidate every guard, because it replaces the settings or all
    /// leases, copies leases to another group, or ends a shared lease.
    last_invalidating_entry: Index,
    reservations: Reservations,
}

impl PendingChanges {
    /// Whether the leader may accept a guarded request: its caller may write every key of the
    /// leases that it changes, both in `store` (which is at index `applied`) and after all
    /// unapplied entries. If so, this also performs the request's step in the reservation protocol
    /// ([`LeaseTicket`]).
    ///
    /// A result of false does not prove that the caller lacks a permission: the unapplied entry
    /// that conflicts with the guard may fail, or may never commit.
    pub fn allow(
        &mut self,
        now: Time,
        guard: &LeaseGuard,
        settings: &Settings,
        raft: &Raft,
        (store, applied): (&Store, Index),
    ) -> bool {
        // While a snapshot is being installed, the entries between the store and the start of the
        // log are missing, so their effect on the leases is unknown.
        if applied < raft.view().base().index || guard.check(settings, store).is_err() {
            return false;
        }
        self.scan(raft, applied);
        let Ok(permissions) = settings.access.permissions(&guard.caller) else {
            return false;
        };
        // No unapplied entry may change the permissions or leases that were just checked, or attach
        // a key that the caller cannot write to one of the leases.
        let mut attachments = self.attachments.iter();
        let is_satisfied = self.last_invalidating_entry <= applied
            && attachments.all(|(_, lease, key)| {
                !guard.leases.contains(lease) || permissions.key(PermissionType::Write, key).is_ok()
            });
        let term = raft.view().term().0;
        // If other groups have keys of the same lease, the request has a `ticket` for its step in
        // the reservation protocol (see `tickets`). `admit` performs that step, and fails if a
        // check has to wait for a conflicting request, or a write has lost its reservation to one.
        is_satisfied
            && guard.ticket.as_ref().is_none_or(|ticket| {
                let mut leases = guard.leases.iter();
                leases.all(|lease| {
                    self.reservations
                        .admit(now, ticket, *lease, term, store, &settings.access)
                })
            })
    }

    /// Forgets the entries that were applied, and records those appended since the last scan.
    fn scan(&mut self, raft: &Raft, applied: Index) {
        let term = raft.view().term();
        let last = raft.view().last().index;
        if term != self.term {
            *self = PendingChanges {
                term,
                ..PendingChanges::default()
            };
        }
        let obsolete = self
            .attachments
            .partition_point(|(index, ..)| *index <= applied);
        self.attachments.drain(..obsolete);
        let first = self.last_scanned_index.max(applied).next();
        self.last_scanned_index = last;
        if first > last {
            return;
        }
        for entry in raft.entries(first, last) {
            if let EntryBody::Command(bytes) = &entry.body
                && let Ok(request) = Request::decode(bytes)
            {
                self.record(entry.id.index, &request.command);
            }
        }
    }

    /// Records the keys that the entry at `index` may attach to leases, or that the entry
    /// invalidates every guard.
    fn record(&mut self, index: Index, command: &Command) {
        let attached = match command {
            Command::Transaction(transaction) => leased_puts(transaction),
            Command::Migration {
                step: MigrationStep::Add { items, .. },
                ..
            } => {
                let leased = items.iter().filter(|item| item.lease != 0);
                leased.map(|item| (item.lease, &item.key)).collect()
            }
            Command::SetSettings { .. }
            | Command::Migration {
                step: MigrationStep::Seal { .. },
                ..
            }
            | Command::SharedLeases {
                step: LeaseStep::Revoke,
                ..
            }
            | Command::Import {
                step: ImportStep::Finish { .. },
                ..
            } => {
                self.last_invalidating_entry = index;
                return;
            }
            _ => return,
        };
        for (lease, key) in attached {
            self.attachments.push_back((index, lease, key.clone()));
        }
    }
}
