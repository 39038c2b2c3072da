//! The rows or children of one node of a table, and the search among them.
//!
//! The bytes of each key lie somewhere else in memory, so a binary search would wait for the memory at
//! every step. The node therefore keeps a *hint* of each key: its first four bytes after those that all
//! keys of the node share. Hints have the order of their keys, and mostly leave one key to compare.
//! The node also has a copy of the shared prefix, so a search usually reads no key until the leaf.

use super::Row;
use crate::command::Payload;
use std::borrow::Borrow;
use std::ops::{Deref, DerefMut, Range};

/// Most rows in a leaf, and most children of any other node.
pub(super) const WIDTH: usize = 32;

/// How much of the shared prefix a node stores inline. With this, a node fills a 224-byte allocation.
const INLINE_PREFIX_BYTES: usize = 40;

/// What rows are found by.
pub(crate) trait Key: Ord {
    /// Its bytes, if keys of this type have the order of their bytes.
    fn bytes(&self) -> Option<&[u8]> {
        None
    }

    /// A copy for an inner node, which can outlive the row and must not keep its value alive.
    fn separator(&self) -> Self
    where
        Self: Clone,
    {
        self.clone()
    }
}

impl Key for u64 {}
impl Key for i64 {}
impl Key for crate::SharedLease {}

impl<A: Key + Clone, B: Key + Clone> Key for (A, B) {
    fn separator(&self) -> Self {
        (self.0.separator(), self.1.separator())
    }
}

impl Key for [u8] {
    fn bytes(&self) -> Option<&[u8]> {
        Some(self)
    }
}

impl Key for Payload {
    fn separator(&self) -> Self {
        self.detached()
    }

    fn bytes(&self) -> Option<&[u8]> {
        Some(self)
    }
}

/// Parts in ascending order of their keys. A part that is changed in place must keep its key.
#[derive(Clone)]
pub(super) struct Parts<T> {
    parts: Vec<T>,
    /// At least this many bytes at the beginning are the same in all keys.
    shared: usize,
    /// The start of those bytes.
    prefix: [u8; INLINE_PREFIX_BYTES],
    hints: [u32; WIDTH],
}

impl<T: Row> Parts<T> {
    pub fn new(parts: Vec<T>) -> Self {
        let mut new = Self {
            parts,
            shared: 0,
            prefix: [0; INLINE_PREFIX_BYTES],
            hints: [0; WIDTH],
        };
        new.renew_hints();
        new
    }

    /// The place of a key, or where it would be inserted.
    pub fn place<Q: Key + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        T::Key: Borrow<Q>,
    {
        // The tables of the past have no hints, and mostly grow at their end.
        let is_last = |last: &T| key.bytes().is_none() && last.key().borrow() < key;
        if self.last().is_some_and(is_last) {
            return Err(self.len());
        }
        let hinted = key.bytes().and_then(|key| self.candidates(key));
        let Range { start, end } = hinted.unwrap_or(0..self.len());
        let found = self[start..end].binary_search_by(|part| part.key().borrow().cmp(key));
        found.map(|at| start + at).map_err(|at| start + at)
    }

    /// The places that have the hint of this key; `None` if it does not begin like the keys here.
    fn candidates(&self, key: &[u8]) -> Option<Range<usize>> {
        let (hints, own) = (&self.hints[..self.len()], hint(key, self.shared));
        let start = hints.partition_point(|other| *other < own);
        let equal = hints[start..].iter().take_while(|other| **other == own);
        let end = start + equal.count();
        let prefix = match self.prefix.get(..self.shared) {
            Some(inline) => inline,
            // Every key has the prefix. This one is the most likely to be needed next.
            None => &self.get(end.saturating_sub(1))?.key().bytes()?[..self.shared],
        };
        (!self.is_empty() && key.starts_with(prefix)).then_some(start..end)
    }

    /// Adds a part. If the node is full, its upper parts are returned. Parts that arrive in ascending
    /// order fill each node completely.
    pub fn add(&mut self, place: usize, part: T) -> Option<Self> {
        if self.len() < WIDTH {
            self.insert(place, part);
            return None;
        }
        let middle = if place == WIDTH { WIDTH } else { WIDTH / 2 };
        let parts = self.parts.split_off(middle);
        let mut upper = Self { parts, ..*self };
        upper.hints.copy_within(middle.., 0);
        self.extend_prefix();
        upper.extend_prefix();
        match place.checked_sub(middle) {
            Some(place) => upper.insert(place, part),
            None => self.insert(place, part),
        }
        self.parts.shrink_to_fit();
        Some(upper)
    }

    /// Adds a part for which there is room.
    pub fn insert(&mut self, place: usize, part: T) {
        let length = self.len();
        // Doubling would leave a third of a large table empty.
        if length == self.parts.capacity() && place < length {
            self.parts.reserve_exact(4);
        }
        let key = part.key().bytes();
        let fitting = key.filter(|key| self.candidates(key).is_some());
        let own = fitting.map(|key| hint(key, self.shared));
        self.parts.insert(place, part);
        let Some(own) = own else {
            return self.renew_hints();
        };
        self.hints.copy_within(place..length, place + 1);
        self.hints[place] = own;
    }

    pub fn remove(&mut self, place: usize) -> T {
        self.hints.copy_within(place + 1.., place);
        self.parts.remove(place)
    }

    /// Adds parts with higher keys, for which there is room.
    pub fn append(&mut self, more: Self) {
        self.parts.extend(more.parts);
        self.renew_hints();
    }

    /// Renewing the hints reads every key, so a split does it only if the shared prefix may have grown.
    fn extend_prefix(&mut self) {
        if let [first, .., last] = self.hints[..self.len()]
            && first >> 24 == last >> 24
        {
            self.renew_hints();
        }
    }

    fn renew_hints(&mut self) {
        let mut keys = self.parts.iter().map(|part| part.key().bytes());
        let Some(first) = keys.clone().next().flatten() else {
            return;
        };
        let last = keys.clone().next_back().flatten().unwrap_or(first);
        self.shared = first.iter().zip(last).take_while(|(a, b)| a == b).count();
        let inline = self.shared.min(INLINE_PREFIX_BYTES);
        self.prefix[..inline].copy_from_slice(&first[..inline]);
        for own in &mut self.hints {
            *own = keys
                .next()
                .flatten()
                .map_or(0, |key| hint(key, self.shared));
        }
    }
}

/// The four bytes from `shared` on, with zeros after the end of the key.
fn hint(key: &[u8], shared: usize) -> u32 {
    let byte = |at| key.get(shared + at).copied().unwrap_or(0);
    u32::from_be_bytes([byte(0), byte(1), byte(2), byte(3)])
}

impl<T> Deref for Parts<T> {
    type Target = [T];
    fn deref(&self) -> &[T] {
        &self.parts
    }
}

impl<T> DerefMut for Parts<T> {
    fn deref_mut(&mut self) -> &mut [T] {
        &mut self.parts
    }
}
