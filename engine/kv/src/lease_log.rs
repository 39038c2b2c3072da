//! Shared leases: the lease log orders the renewals and the end of leases that span several stores.
//!
//! A key migration copies leases into another store. Only the lease log in the `main` group decides
//! whether such a lease is alive. The leader of each group with a copy follows that log in its own
//! node's replica of `main`. A renewal therefore does not have to reach the copies, and a copy that
//! a migration delivers late cannot revive the lease.
//!
//! ```text
//! client --- Renew, Revoke ---> main: lease log <--- Expire { seen } ---+
//!                                     |                                 |
//!                                     v                                 | TTL elapsed
//!                         leader of each group with a copy -------------+
//!                           renewed: restart the TTL
//!                           ended:   Release (delete the copy and its keys)
//! ```
//!
//! # Example
//!
//! 1. A client renews lease 7. The log appends record 1, which group 2's leader reads.
//! 2. The client renews again (record 2), but that leader's replica of `main` lags. Its deadline
//!    passes, and it proposes `Expire { seen: 1 }`. This fails, because record 2 is newer.
//! 3. The leader reads record 2 and restarts the TTL.
//! 4. The client stops renewing. `Expire { seen: 2 }` succeeds and appends record 3, which ends the
//!    lease. Every group then releases its copy.
//!
//! # Invariants
//!
//! 1. An ended lease is never renewed while the log has its record.
//! 2. An expiry fails if its proposer has missed a renewal. This also holds after truncation: the
//!    log keeps the latest record of up to [`crate::MAX_LEASE_RECORDS`] leases.
//! 3. A copy is released only by ID and mark, so an unrelated lease with the same ID is safe.
//!
//! Deadlines and permissions are not stored here. In `raftwerk-node`, `leases::shared` tracks the
//! deadlines, and `access::tickets` orders an attachment against a concurrent revocation, so that a
//! user cannot delete another group's keys without permission.
//!
//! # Tests
//!
//! In `tests/store`: `an_ended_lease_is_never_renewed` (1),
//! `an_expiry_that_has_missed_a_renewal_fails` and `a_truncated_renewal_still_prevents_an_expiry`
//! (2), and `from_format_7_on_a_shared_lease_is_only_released_by_its_mark` (3).

use crate::result::CommandResult;
use crate::store::{RevisionChanges, Store};
use crate::table::{Row, Table};

/// Identifies a lease that a key migration has copied to several stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SharedLease {
    /// The lease ID.
    pub id: i64,
    /// A number that is the same in all copies. It tells them from unrelated leases with the same
    /// ID.
    pub mark: u64,
}

/// An operation on shared leases. All but `Release` append to the lease log, and return a
/// [`CommandResult::Compared`] that succeeds if every lease was updated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum LeaseStep {
    /// Log a renewal, unless the lease has ended.
    Renew,
    /// Log the end of a lease, unless it was renewed after `seen`.
    Expire {
        /// The sequence number of the last record that the proposer had read from the lease log.
        seen: u64,
    },
    /// Log the end of a lease.
    Revoke,
    /// Delete this store's copy of an ended lease, with its keys. Returns [`CommandResult::LeasesRevoked`].
    Release,
}

/// The latest event of a shared lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseRecord {
    /// Position in the lease log, starting at 1.
    pub sequence: u64,
    /// The lease.
    pub lease: SharedLease,
    /// Whether the lease ended. Otherwise it was renewed.
    pub has_ended: bool,
}

/// The renewals and ends of the leases that several stores share. It is part of the store's state,
/// and separate from the Raft log. It keeps only the latest record of each lease. Clones are cheap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseLog {
    /// The highest sequence number that was dropped, because the log was full or was cleared.
    truncated: u64,
    /// The records by sequence number.
    records: Table<LeaseRecord>,
    /// The same records by lease.
    by_lease: Table<ByLease>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct ByLease(LeaseRecord);

impl Row for LeaseRecord {
    type Key = u64;
    fn key(&self) -> &u64 {
        &self.sequence
    }
}

impl Row for ByLease {
    type Key = SharedLease;
    fn key(&self) -> &SharedLease {
        &self.0.lease
    }
}

impl Default for LeaseLog {
    fn default() -> LeaseLog {
        LeaseLog::starting_after(0)
    }
}

impl LeaseLog {
    pub(crate) fn starting_after(truncated: u64) -> LeaseLog {
        LeaseLog {
            truncated,
            records: Table::new(),
            by_lease: Table::new(),
        }
    }

    /// Records up to this sequence number were dropped. A reader that has missed them must assume
    /// that every lease was renewed.
    pub fn truncated(&self) -> u64 {
        self.truncated
    }

    /// The records after a sequence number, oldest first.
    pub fn after(&self, seen: u64) -> impl ExactSizeIterator<Item = &LeaseRecord> {
        let first = self.records.rank(|sequence| *sequence <= seen);
        self.records.rows(first..self.records.len())
    }

    /// All records, oldest first.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &LeaseRecord> {
        self.records.iter()
    }

    /// Whether the log records the expiry or revocation of a lease.
    pub fn has_ended(&self, lease: SharedLease) -> bool {
        self.by_lease.get(&lease).is_some_and(|row| row.0.has_ended)
    }

    pub(crate) fn last_sequence(&self) -> u64 {
        self.records
            .last()
            .map_or(self.truncated, |record| record.sequence)
    }

    /// Appends a record, which replaces any earlier record of the same lease.
    pub(crate) fn append(&mut self, record: LeaseRecord) {
        if let Some(ByLease(replaced)) = self.by_lease.insert(ByLease(record)) {
            self.records.remove(&replaced.sequence);
        }
        self.records.insert(record);
    }

    /// Drops the oldest record if there are more than `capacity`.
    fn truncate(&mut self, capacity: usize) {
        if self.records.len() > capacity {
            let oldest = self.records.remove_at(0);
            self.by_lease.remove(&oldest.lease);
            self.truncated = oldest.sequence;
        }
    }

    /// Records a renewal, expiry or revocation, and returns whether it was accepted. Nothing is
    /// accepted for a lease that has ended.
    ///
    /// A node proposes an expiry based on the records up to `seen`. If the lease has a later
    /// renewal, that node has missed it, so the expiry is rejected.
    fn update(&mut self, lease: SharedLease, step: LeaseStep) -> bool {
        // The sequence number of the last renewal. A lease without a record may have been renewed
        // in the part of the log that was dropped.
        let renewed = match self.by_lease.get(&lease) {
            Some(ByLease(record)) if record.has_ended => return false,
            Some(ByLease(record)) => record.sequence,
            None => self.truncated,
        };
        if matches!(step, LeaseStep::Expire { seen } if seen < renewed) {
            return false;
        }
        self.append(LeaseRecord {
            sequence: self.last_sequence() + 1,
            lease,
            has_ended: step != LeaseStep::Renew,
        });
        true
    }
}

impl Store {
    /// The lease log. `None` until the first request of format 7.
    pub fn lease_log(&self) -> Option<&LeaseLog> {
        self.lease_log.as_ref()
    }

    /// The identity of this store's lease with an ID, if the lease exists and is shared.
    pub fn shared_lease(&self, id: i64) -> Option<SharedLease> {
        self.lease(id)?.shared()
    }

    /// Applies a step to leases that several stores share. `Release` deletes this store's copies of
    /// them. Every other step only records a renewal or an end in the lease log.
    pub(crate) fn update_shared_leases(
        &mut self,
        batch: &mut RevisionChanges,
        step: LeaseStep,
        mut leases: Vec<SharedLease>,
    ) -> CommandResult {
        if step == LeaseStep::Release {
            // The ID may since have been reused for an unrelated lease, which must stay.
            leases.retain(|lease| self.shared_lease(lease.id) == Some(*lease));
            return self.revoke(batch, &Vec::from_iter(leases.iter().map(|lease| lease.id)));
        }
        let log = self.lease_log.get_or_insert_default();
        let mut succeeded = true;
        for lease in leases {
            succeeded &= log.update(lease, step);
            log.truncate(self.capacities.lease_records);
        }
        // Like a compare-and-set, the command reports only whether every update succeeded.
        CommandResult::Compared {
            succeeded,
            revision: self.revision,
            current: None,
        }
    }
}
