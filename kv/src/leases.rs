//! Leases: a key that was put under a lease is removed when the lease ends.
//!
//! The store knows which leases exist, how long they last and which keys they hold, but not when they
//! end: it has no clock. The hosts count their time, and that of the leader proposes
//! [`crate::Command::RevokeLeases`] when it is over. To keep a lease alive, a client asks the leader,
//! which starts counting again. The other hosts learn what they need from [`crate::LeaseNote`]s.

use crate::command::Payload;
use crate::limits::MAX_LEASE_SECONDS;
use crate::table::{Row, Table};

/// A lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lease {
    /// Its id; never 0.
    pub id: i64,
    /// How long it lasts after it was granted or kept alive.
    pub seconds: u64,
}

impl Lease {
    /// Whether a store can have granted it.
    pub fn is_possible(&self) -> bool {
        self.id != 0 && (1..=MAX_LEASE_SECONDS).contains(&self.seconds)
    }
}

/// A lease, or a key under it. A lease itself has an empty key, which no key can be, so it comes
/// before its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Held {
    id: (i64, Payload),
    /// Of a lease: how long it lasts.
    seconds: u64,
}

impl Row for Held {
    type Key = (i64, Payload);
    fn key(&self) -> &(i64, Payload) {
        &self.id
    }
}

/// All leases and their keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leases(Table<Held>);

impl Leases {
    pub fn new() -> Self {
        Self(Table::new())
    }

    pub fn iter(&self) -> impl Iterator<Item = Lease> {
        let leases = self.0.iter().filter(|held| held.id.1.is_empty());
        leases.map(|held| Lease {
            id: held.id.0,
            seconds: held.seconds,
        })
    }

    pub fn get(&self, id: i64) -> Option<Lease> {
        let found = self.0.get(&(id, Payload::default()))?;
        let seconds = found.seconds;
        Some(Lease { id, seconds })
    }

    pub fn insert(&mut self, lease: Lease) {
        self.0.insert(Held {
            id: (lease.id, Payload::default()),
            seconds: lease.seconds,
        });
    }

    pub fn remove(&mut self, id: i64) -> bool {
        self.0.remove(&(id, Payload::default())).is_some()
    }

    /// The keys under a lease, in ascending order.
    pub fn keys(&self, id: i64) -> impl ExactSizeIterator<Item = &Payload> {
        let first = self
            .0
            .rank(|(lease, key)| *lease < id || (*lease == id && key.is_empty()));
        let end = self.0.rank(|(lease, _)| *lease <= id);
        self.0.rows(first..end).map(|held| &held.id.1)
    }

    /// Moves a key from one lease to another; 0 is none.
    pub fn hold(&mut self, key: &Payload, before: i64, after: i64) {
        if before == after {
            return;
        }
        if before != 0 {
            self.0.remove(&(before, key.clone()));
        }
        if after != 0 {
            self.0.insert(Held {
                id: (after, key.clone()),
                seconds: 0,
            });
        }
    }

    /// Whether every key is under a lease that exists.
    pub fn is_consistent(&self) -> bool {
        let mut lease = None;
        self.0.iter().all(|held| {
            if held.id.1.is_empty() {
                lease = Some(held.id.0);
            }
            lease == Some(held.id.0)
        })
    }
}

/// A set of byte strings, in the same kind of table: every other kind would make the page larger.
pub(crate) struct KeySet(Table<Held>);

impl KeySet {
    pub fn new() -> Self {
        Self(Table::new())
    }

    /// False if it was there already.
    pub fn insert(&mut self, key: &Payload) -> bool {
        let id = (0, key.clone());
        self.0.insert(Held { id, seconds: 0 }).is_none()
    }

    /// How many are less.
    pub fn rank(&self, key: &Payload) -> u64 {
        self.0.rank(|(_, other)| other < key) as u64
    }
}
