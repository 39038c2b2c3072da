//! The deadlines of leases that several groups share. The leader of each group follows the [`LeaseLog`]
//! in its node's replica of `main`, and asks `main` to end a lease whose copy is overdue.
//!
//! The request names the last record that the deadlines account for. So it is safe even if it is delayed,
//! or if this node lags behind `main` or has lost its leadership.
//!
//! Clients cannot renew while `main` has no leader, so every copy gets a full TTL after such an outage.

use super::{LeaseDeadlines, MAX_LEASES_PER_STEP};
use raftwerk_core::{Span, Time};
use raftwerk_kv::{Command, LeaseLog, LeaseStep, SharedLease, Store};
use std::collections::BTreeSet;

/// The most records read, or leases expired, at once.
const MAX_BATCH: usize = 4_096;

/// Tracks a group's outages: gaps in leader contact that exceed the election timeout.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Availability {
    /// An outage begins at this time, unless there is leader contact first. The first update counts
    /// as contact.
    outage_starts_at: Option<Time>,
    last_outage_end: Time,
}

impl Availability {
    /// `contact` is when this member last heard a leader or, as the leader, a quorum.
    pub fn update(&mut self, now: Time, contact: Option<Time>, election_timeout: Span) {
        let outage_starts_at = self.outage_starts_at.get_or_insert(now + election_timeout);
        if let Some(contact) = contact {
            if contact > *outage_starts_at {
                self.last_outage_end = contact;
            }
            *outage_starts_at = (contact + election_timeout).max(*outage_starts_at);
        }
    }

    /// When the last outage ended, or `None` during an outage.
    pub fn last_outage_end(self, now: Time) -> Option<Time> {
        (self.outage_starts_at? >= now).then_some(self.last_outage_end)
    }
}

/// A leader's state for shared leases, which have keys in several groups. Clients renew and revoke
/// them in the group `main`, which records that in its *lease log* (a table in its store).
#[derive(Clone, Debug, Default)]
pub(super) struct SharedLeaseState {
    /// The sequence number of the last lease log record that this leader has read.
    last_read_sequence: u64,
    /// The end of the last outage of `main` that the deadlines account for.
    outage_end: Time,
    pub extension: Option<Extension>,
    /// Leases whose deadline has passed, and that wait for `main` to end them. They have left the
    /// expiry queue.
    pub overdue: BTreeSet<i64>,
}

/// An unfinished pass that extends each shared lease to a full TTL. None may expire meanwhile.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extension {
    last_visited: Option<i64>,
    /// The start of that TTL, on the lease clock.
    start: u64,
}

impl LeaseDeadlines {
    /// Extends each shared lease to a full TTL after `outage_end`, the time at which `main` got a
    /// leader again, because clients could not renew before then. Followers skip this, so each new
    /// leader of this group does it again.
    pub fn extend_after_outage(&mut self, outage_end: Time, store: &Store) {
        if !self.leads_applied_term() || outage_end <= self.leader.shared.outage_end {
            return;
        }
        self.leader.shared.outage_end = outage_end;
        self.extend_from(outage_end, store);
    }

    fn extend_from(&mut self, start: Time, store: &Store) {
        let extension = &mut self.leader.shared.extension;
        let unfinished_start = extension.map_or(0, |unfinished| unfinished.start);
        *extension = Some(Extension {
            last_visited: None,
            start: self.clock.at(start).max(unfinished_start),
        });
        self.continue_extension(store);
    }

    pub(super) fn continue_extension(&mut self, store: &Store) {
        let Some(mut extension) = self.leader.shared.extension else {
            return;
        };
        let mut leases = store.leases_after(extension.last_visited);
        for lease in leases.by_ref().take(MAX_LEASES_PER_STEP) {
            extension.last_visited = Some(lease.id);
            if lease.copies.is_none() {
                continue;
            }
            let ttl = lease.seconds.saturating_mul(1_000_000);
            let extended_deadline = extension.start.saturating_add(ttl);
            if self
                .deadlines
                .get(&lease.id)
                .is_some_and(|local| *local < extended_deadline)
            {
                self.requeue_if_overdue(lease.id);
                self.set_deadline(lease.id, extended_deadline);
            }
        }
        self.leader.shared.extension = leases.next().map(|_| extension);
    }

    /// Reads the new records of the lease log: a table in the store of `main` with the renewals and
    /// ends of the leases that several groups share. Restarts the TTL of each renewed lease.
    /// Returns the ended leases of which this group still has a copy, which the caller must delete.
    pub fn follow_lease_log(
        &mut self,
        log: &LeaseLog,
        store: &Store,
        now: Time,
    ) -> Vec<SharedLease> {
        let mut ended = Vec::new();
        if !self.leads_applied_term() || self.tracking.is_some() {
            return ended;
        }
        // The log has dropped records that this leader never read. Any of them may have been a
        // renewal, so restart every shared lease.
        if self.leader.shared.last_read_sequence < log.truncated() {
            self.leader.shared.last_read_sequence = log.truncated();
            self.extend_from(now, store);
        }
        for record in log
            .after(self.leader.shared.last_read_sequence)
            .take(MAX_BATCH)
        {
            self.leader.shared.last_read_sequence = record.sequence;
            let local = store.lease(record.lease.id);
            // Ignore an unrelated local lease with the same ID. `shared()` returns the ID together
            // with a mark that all copies of one lease have in common.
            match local.filter(|lease| lease.shared() == Some(record.lease)) {
                Some(_) if record.has_ended => ended.push(record.lease),
                Some(lease) => self.restart_ttl(&lease, now),
                None => {}
            }
        }
        ended
    }

    /// Makes the leader read the lease log from its start again, and repeat `extend_after_outage`.
    /// This is always safe, because it never moves a deadline earlier.
    pub fn rewind_lease_log(&mut self) {
        self.leader.shared.outage_end = Time(0);
        self.leader.shared.last_read_sequence = 0;
    }

    /// Moves the shared leases from `expired` to the `overdue` set, because only `main` may end them.
    pub fn defer_shared_to_main(&mut self, expired: &mut Vec<i64>, store: &Store) {
        let shared = expired.extract_if(.., |id| store.shared_lease(*id).is_some());
        self.leader.shared.overdue.extend(shared);
    }

    /// The command that asks `main` to end the shared leases whose deadline has passed here. It
    /// says how far this leader has read the renewals (`seen`), so that `main` can keep a lease
    /// that was renewed later.
    pub fn shared_expiry(&self, store: &Store) -> Option<Command> {
        let SharedLeaseState {
            last_read_sequence,
            overdue,
            extension,
            ..
        } = &self.leader.shared;
        let leases = overdue.iter().filter_map(|id| store.shared_lease(*id));
        (!overdue.is_empty() && extension.is_none()).then(|| Command::SharedLeases {
            step: LeaseStep::Expire {
                seen: *last_read_sequence,
            },
            leases: leases.take(MAX_BATCH).collect(),
        })
    }

    /// If this shared lease is waiting for `main` to end it, puts it back into the expiry queue.
    pub(super) fn requeue_if_overdue(&mut self, lease: i64) {
        if self.leader.shared.overdue.remove(&lease) {
            self.requeue(vec![lease]);
        }
    }
}
