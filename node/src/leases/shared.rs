//! The deadlines of leases that several groups share. The leader of each group follows the [`LeaseLog`]
//! in its node's replica of `main`, and asks `main` to end a lease whose copy is overdue.
//!
//! The request names the last record that the deadlines account for. So it is safe even if it is delayed,
//! or if this node lags behind `main` or has lost its leadership.

use super::Deadlines;
use raftwerk_core::Time;
use raftwerk_kv::{Command, LeaseLog, LeaseStep, SharedLease, Store};
use std::collections::BTreeSet;

/// The most records read, or leases expired, at once.
const BATCH: usize = 4_096;

/// A leader's state for shared leases.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    /// The last record of the lease log that was read.
    seen: u64,
    /// Leases that wait for `main` to end them. They are not in the expiry order.
    pub overdue: BTreeSet<i64>,
    /// The next expiries bypass the lease log.
    expires_locally: bool,
}

impl Deadlines {
    /// Restarts the TTL of renewed leases. Returns the ended leases that the store still has.
    pub fn follow_lease_log(
        &mut self,
        log: &LeaseLog,
        store: &Store,
        now: Time,
    ) -> Vec<SharedLease> {
        let mut ended = Vec::new();
        if !self.counts_for(self.term) {
            return ended;
        }
        if self.leader.shared.seen < log.truncated() {
            self.leader.shared.seen = log.truncated();
            for lease in store.leases().filter(|lease| lease.copies.is_some()) {
                self.start(&lease, now);
            }
        }
        for record in log.after(self.leader.shared.seen).take(BATCH) {
            self.leader.shared.seen = record.sequence;
            let own = store.lease(record.lease.id);
            match own.filter(|lease| lease.shared() == Some(record.lease)) {
                Some(_) if record.has_ended => ended.push(record.lease),
                Some(lease) => self.start(&lease, now),
                None => {}
            }
        }
        ended
    }

    /// Reads the lease log from its start again. This can only extend a deadline.
    pub fn rewind_lease_log(&mut self) {
        self.leader.shared.seen = 0;
    }

    /// Removes the shared leases from `expired`, and keeps them for [`Deadlines::shared_expiry`].
    pub fn hold_shared(&mut self, expired: &mut Vec<i64>, store: &Store) {
        let progress = &mut self.leader.shared;
        if !std::mem::take(&mut progress.expires_locally) {
            let shared = expired.extract_if(.., |id| store.shared_lease(*id).is_some());
            progress.overdue.extend(shared);
        }
    }

    /// The command that asks `main` to end the overdue leases.
    pub fn shared_expiry(&self, store: &Store) -> Option<Command> {
        let Progress { seen, overdue, .. } = &self.leader.shared;
        let leases = overdue.iter().filter_map(|id| store.shared_lease(*id));
        (!overdue.is_empty()).then(|| Command::SharedLeases {
            step: LeaseStep::Expire { seen: *seen },
            leases: leases.take(BATCH).collect(),
        })
    }

    /// A member is too old for the lease log. Renewals then go to every copy, and each expires by itself.
    pub fn expire_locally(&mut self) {
        let overdue = std::mem::take(&mut self.leader.shared.overdue);
        self.leader.shared.expires_locally = !overdue.is_empty();
        self.again(overdue.into_iter().collect());
    }

    /// Puts an overdue lease back into the expiry order.
    pub(super) fn reschedule(&mut self, lease: i64) {
        if self.leader.shared.overdue.remove(&lease) {
            self.again(vec![lease]);
        }
    }
}
