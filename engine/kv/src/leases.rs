//! Leases and their attached keys, which are deleted when the lease ends.
//!
//! The store knows each lease's TTL but not its deadline, because it has no clock. The hosts track
//! deadlines: the leader restarts the TTL on each renewal, and proposes
//! [`crate::Command::RevokeLeases`] on expiry. Followers learn about renewals from
//! [`crate::LeaseCheckpoint`]s.
//!
//! A key migration copies the lease to the target store. [`Copies`] locates the copies, and the
//! [`crate::LeaseLog`] decides when they end.

use crate::command::Payload;
use crate::lease_log::SharedLease;
use crate::limits::MAX_LEASE_SECONDS;
use crate::range::Keys;
use crate::table::{Row, Table};
use std::sync::Arc;

/// The lease ID of a key that has no lease.
pub(crate) const NO_LEASE: i64 = 0;

/// A lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lease {
    /// Its ID; never 0.
    pub id: i64,
    /// Its TTL.
    pub seconds: u64,
    /// Set once a key migration has copied the lease to another store.
    pub copies: Option<Arc<Copies>>,
}

/// Identifies and locates the copies of a shared lease. When a key with a lease migrates to another
/// store, the lease is copied there, and both stores then share it.
///
/// The other stores are named by keys that they serve, and not by group IDs, because a key can
/// still be routed after a merge, recovery or restore.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Copies {
    /// A number that is chosen when the lease is first copied, and is the same in all copies. It
    /// tells them from unrelated leases that have the same ID in other stores.
    pub mark: u64,
    /// The addresses of the copies, as sorted keys. For example, `["a", "m"]` means that the store
    /// that serves `a` has a copy, and so does the store that serves `m`. The keys need not exist,
    /// and another copy may list more. A migration that moves one of these keys copies the lease
    /// along.
    pub anchors: Vec<Payload>,
}

impl Lease {
    /// A lease without copies.
    pub const fn new(id: i64, seconds: u64) -> Lease {
        Lease {
            id,
            seconds,
            copies: None,
        }
    }

    /// Whether the ID and TTL are in range and the anchors are sorted.
    pub fn is_valid(&self) -> bool {
        self.id != NO_LEASE
            && (1..=MAX_LEASE_SECONDS).contains(&self.seconds)
            && self.anchors().is_sorted_by(|key, next| key < next)
    }

    /// The number that all copies of this lease have in common, or `None` if it was never copied.
    pub fn mark(&self) -> Option<u64> {
        self.copies.as_ref().map(|copies| copies.mark)
    }

    /// Identifies this lease across stores, or `None` if it was never copied.
    pub fn shared(&self) -> Option<SharedLease> {
        self.mark().map(|mark| SharedLease { id: self.id, mark })
    }

    /// The keys whose stores have a copy of this lease. Empty if it was never copied.
    pub fn anchors(&self) -> &[Payload] {
        self.copies.as_ref().map_or(&[], |copies| &copies.anchors)
    }

    /// Whether these intervals contain one of the lease's anchors. An anchor is a key that serves
    /// as an address: the store that serves the key has a copy of the lease.
    pub fn is_anchored_in(&self, intervals: &[Keys]) -> bool {
        let is_inside = |key: &Payload| intervals.iter().any(|interval| interval.contains(key));
        self.anchors().iter().any(is_inside)
    }

    /// An upper bound of its length in an entry or a backup.
    pub fn bytes(&self) -> u64 {
        // Each anchor has a four-byte length, and the fixed fields take at most 40 bytes.
        let anchors = self.anchors().iter().map(|key| key.len() as u64 + 4);
        anchors.sum::<u64>() + 40
    }

    /// Links this lease with `copy`, the same lease in another store, by taking its mark and adding
    /// its anchors. Does nothing if this lease has another mark, because the two are then
    /// unrelated.
    pub fn link(&mut self, copy: &Lease) {
        if let Some(Copies { mark, anchors }) = copy.copies.as_deref()
            && self.mark().is_none_or(|existing| existing == *mark)
        {
            anchors.iter().for_each(|key| self.add_anchor(*mark, key));
        }
    }

    /// Records that the store that serves `key` has a copy of this lease. If the lease had no
    /// copies so far, `mark` becomes the number that identifies them.
    pub(crate) fn add_anchor(&mut self, mark: u64, key: &Payload) {
        let anchors = Vec::new();
        let copies = self
            .copies
            .get_or_insert(Arc::new(Copies { mark, anchors }));
        if let Err(at) = copies.anchors.binary_search(key) {
            Arc::make_mut(copies).anchors.insert(at, key.clone());
        }
    }
}

/// A row of the lease table, sorted by (lease ID, key). Each lease has one row with the empty key,
/// which is not a valid key and sorts first, followed by one row per attached key.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LeaseRow {
    id: (i64, Payload),
    /// The TTL. This field and `copies` are used only in a lease's own row.
    seconds: u64,
    copies: Option<Arc<Copies>>,
}

impl LeaseRow {
    fn of_key(lease: i64, key: &Payload) -> LeaseRow {
        LeaseRow {
            id: (lease, key.detached()),
            seconds: 0,
            copies: None,
        }
    }

    /// Whether this is the lease's own row, and not that of an attached key.
    fn is_lease(&self) -> bool {
        self.attached_key().is_empty()
    }

    fn lease_id(&self) -> i64 {
        let (lease_id, _) = &self.id;
        *lease_id
    }

    fn attached_key(&self) -> &Payload {
        let (_, key) = &self.id;
        key
    }

    fn lease(&self) -> Lease {
        Lease {
            id: self.lease_id(),
            seconds: self.seconds,
            copies: self.copies.clone(),
        }
    }
}

impl Row for LeaseRow {
    type Key = (i64, Payload);
    fn key(&self) -> &(i64, Payload) {
        &self.id
    }
}

/// All leases and their attached keys, in one table sorted by (lease ID, key). The row with the
/// empty key describes the lease itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leases {
    table: Table<LeaseRow>,
}

impl Leases {
    pub fn new() -> Self {
        Self {
            table: Table::new(),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = Lease> {
        self.after(None)
    }

    /// The leases with an ID above `id`, or all leases if it is `None`.
    pub fn after(&self, id: Option<i64>) -> impl Iterator<Item = Lease> {
        let first = self.table.rank(|(lease, _)| Some(*lease) <= id);
        let rows = self.table.rows(first..self.table.len());
        rows.filter(|row| row.is_lease()).map(LeaseRow::lease)
    }

    /// The number of leases plus attached keys.
    pub fn rows(&self) -> usize {
        self.table.len()
    }

    pub fn get(&self, id: i64) -> Option<Lease> {
        self.table
            .get(&(id, Payload::default()))
            .map(LeaseRow::lease)
    }

    pub fn insert(&mut self, lease: Lease) {
        self.table.insert(LeaseRow {
            id: (lease.id, Payload::default()),
            seconds: lease.seconds,
            copies: lease.copies,
        });
    }

    /// Removes a lease, and returns whether it existed. The caller must detach its keys.
    pub fn remove(&mut self, id: i64) -> bool {
        self.table.remove(&(id, Payload::default())).is_some()
    }

    /// The keys under a lease, in ascending order.
    pub fn keys(&self, id: i64) -> impl ExactSizeIterator<Item = &Payload> {
        let first = self
            .table
            .rank(|(lease, key)| *lease < id || (*lease == id && key.is_empty()));
        let end = self.table.rank(|(lease, _)| *lease <= id);
        self.table.rows(first..end).map(LeaseRow::attached_key)
    }

    /// The lowest key at or above `from` that is attached to a lease.
    pub fn key_from(&self, id: i64, from: &[u8]) -> Option<&Payload> {
        // The row with the empty key describes the lease itself. Skip it by starting at the
        // smallest valid key, a single zero byte.
        let from = (id, from.max(&[0]));
        let index = self.table.rank(|(lease, key)| (*lease, &key[..]) < from);
        let (lease, key) = &self.table.at(index)?.id;
        (*lease == id).then_some(key)
    }

    /// Moves a key from lease `before` to lease `after`. Either may be [`NO_LEASE`].
    pub fn reattach(&mut self, key: &Payload, before: i64, after: i64) {
        if before == after {
            return;
        }
        if before != NO_LEASE {
            self.table.remove(&(before, key.clone()));
        }
        if after != NO_LEASE {
            self.table.insert(LeaseRow::of_key(after, key));
        }
    }

    /// Whether every key is under a lease that exists.
    pub fn is_consistent(&self) -> bool {
        // A lease's own row comes directly before the rows of its keys.
        let mut lease = None;
        self.table.iter().all(|row| {
            if row.is_lease() {
                lease = Some(row.lease_id());
            }
            lease == Some(row.lease_id())
        })
    }
}
