//! Leases: a key that was put under a lease is removed when the lease ends.
//!
//! The store knows which leases exist, how long they last and which keys they hold, but not when they
//! end: it has no clock. The hosts count their time, and that of the leader proposes
//! [`crate::Command::RevokeLeases`] when it is over. To keep a lease alive, a client asks the leader,
//! which starts counting again. The other hosts learn what they need from [`crate::LeaseNote`]s.
//!
//! A hand-over of keys gives another store a copy of their lease. [`Copies`] says where those are,
//! and the [`crate::LeaseLog`] decides when they end.

use crate::command::Payload;
use crate::lease_log::SharedLease;
use crate::limits::MAX_LEASE_SECONDS;
use crate::range::Keys;
use crate::table::{Row, Table};
use std::sync::Arc;

/// A lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lease {
    /// Its id; never 0.
    pub id: i64,
    /// How long it lasts after it was granted or kept alive.
    pub seconds: u64,
    /// `None` until a hand-over copies it.
    pub copies: Option<Arc<Copies>>,
}

/// What a lease knows about its copies in other stores.
///
/// It names stores by keys, because those mean the same after any merge, recovery or restore.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Copies {
    /// The same in all copies. It tells them from other leases that happen to have their id.
    pub mark: u64,
    /// In ascending order. The store that answers for such a key has a copy, which may know of further
    /// ones. The keys need not exist. To keep this true, a hand-over of an anchor copies the lease, too.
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

    /// Whether a store can have it.
    pub fn is_possible(&self) -> bool {
        self.id != 0
            && (1..=MAX_LEASE_SECONDS).contains(&self.seconds)
            && self.anchors().is_sorted_by(|one, next| one < next)
    }

    /// See [`Copies::mark`].
    pub fn mark(&self) -> Option<u64> {
        self.copies.as_ref().map(|copies| copies.mark)
    }

    /// Its identity in the lease log, if a key migration has copied it.
    pub fn shared(&self) -> Option<SharedLease> {
        self.mark().map(|mark| SharedLease { id: self.id, mark })
    }

    /// See [`Copies::anchors`].
    pub fn anchors(&self) -> &[Payload] {
        self.copies.as_ref().map_or(&[], |copies| &copies.anchors)
    }

    /// Whether one of its anchors is among these keys.
    pub fn is_anchored_in(&self, parts: &[Keys]) -> bool {
        let is_inside = |key: &Payload| parts.iter().any(|part| part.contains(key));
        self.anchors().iter().any(is_inside)
    }

    /// An upper bound of its length in an entry or a backup.
    pub fn bytes(&self) -> u64 {
        let anchors = self.anchors().iter().map(|key| key.len() as u64 + 4);
        anchors.sum::<u64>() + 40
    }

    /// Learns what a copy knows, and gets its mark if it was saved before it had one. A lease with another
    /// mark is no copy, and changes nothing.
    pub fn link(&mut self, copy: &Lease) {
        if let Some(Copies { mark, anchors }) = copy.copies.as_deref()
            && self.mark().is_none_or(|own| own == *mark)
        {
            anchors.iter().for_each(|key| self.anchor(*mark, key));
        }
    }

    /// Adds an anchor. It gets `mark` unless it has one.
    pub(crate) fn anchor(&mut self, mark: u64, key: &Payload) {
        let anchors = Vec::new();
        let copies = self
            .copies
            .get_or_insert(Arc::new(Copies { mark, anchors }));
        if let Err(at) = copies.anchors.binary_search(key) {
            Arc::make_mut(copies).anchors.insert(at, key.clone());
        }
    }
}

/// A lease, or a key under it. A lease itself has an empty key, which no key can be, so it comes
/// before its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Held {
    id: (i64, Payload),
    /// Of a lease: how long it lasts.
    seconds: u64,
    copies: Option<Arc<Copies>>,
}

impl Held {
    fn of_key(lease: i64, key: &Payload) -> Held {
        Held {
            id: (lease, key.detached()),
            seconds: 0,
            copies: None,
        }
    }

    fn lease(&self) -> Lease {
        Lease {
            id: self.id.0,
            seconds: self.seconds,
            copies: self.copies.clone(),
        }
    }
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
        self.after(None)
    }

    /// The leases with a higher ID.
    pub fn after(&self, id: Option<i64>) -> impl Iterator<Item = Lease> {
        let first = self.0.rank(|(lease, _)| Some(*lease) <= id);
        let rows = self.0.rows(first..self.0.len());
        rows.filter(|held| held.id.1.is_empty()).map(Held::lease)
    }

    /// How many leases there are, and keys under them.
    pub fn rows(&self) -> usize {
        self.0.len()
    }

    pub fn get(&self, id: i64) -> Option<Lease> {
        self.0.get(&(id, Payload::default())).map(Held::lease)
    }

    pub fn insert(&mut self, lease: Lease) {
        self.0.insert(Held {
            id: (lease.id, Payload::default()),
            seconds: lease.seconds,
            copies: lease.copies,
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

    /// The first key under a lease that is not below `from`.
    pub fn key_from(&self, id: i64, from: &[u8]) -> Option<&Payload> {
        // The lease itself has the empty key.
        let from = (id, from.max(&[0]));
        let place = self.0.rank(|(lease, key)| (*lease, &key[..]) < from);
        let (lease, key) = &self.0.at(place)?.id;
        (*lease == id).then_some(key)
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
            self.0.insert(Held::of_key(after, key));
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
