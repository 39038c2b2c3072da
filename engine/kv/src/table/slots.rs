//! The sorted rows or children of one B+ tree node.
//!
//! Key bytes are on the heap, so a plain binary search would take a cache miss per step. The node
//! therefore stores the keys' shared prefix, and a *hint* for each key: its next four bytes. Hints
//! sort like their keys and usually leave one candidate, so a search rarely reads a key before the
//! leaf.

use super::Row;
use crate::command::Payload;
use std::borrow::Borrow;
use std::hint::black_box;
use std::ops::{Deref, DerefMut, Range};

/// The maximum number of rows or children in a node.
pub(super) const WIDTH: usize = 32;

/// A node stores this many bytes of the prefix that all its keys share. With this size, a node
/// exactly fills a 224-byte allocation.
const INLINE_PREFIX_BYTES: usize = 40;

/// A table key.
pub(crate) trait Key: Ord {
    /// The key's bytes, if this type sorts bytewise.
    fn bytes(&self) -> Option<&[u8]> {
        None
    }

    /// A copy of the key for an inner node. A row's key may share its allocation with the value,
    /// which an inner node must not keep alive after the row is gone.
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

/// Slots in ascending key order. Mutating a slot must not change its key.
#[derive(Clone)]
pub(super) struct Slots<T> {
    slots: Vec<T>,
    /// A lower bound on the length of the keys' shared prefix.
    prefix_len: usize,
    /// The first bytes of the shared prefix.
    prefix: [u8; INLINE_PREFIX_BYTES],
    /// For each slot, the four key bytes after the shared prefix. A search compares these hints
    /// first, so that it rarely has to read a key from the heap.
    hints: [u32; WIDTH],
}

impl<T: Row> Slots<T> {
    pub fn new(slots: Vec<T>) -> Self {
        let mut new = Self {
            slots,
            prefix_len: 0,
            prefix: [0; INLINE_PREFIX_BYTES],
            hints: [0; WIDTH],
        };
        new.rebuild_hints();
        new
    }

    /// The index of a key, or where it would be inserted.
    pub fn search<Q: Key + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        T::Key: Borrow<Q>,
    {
        // Fast path for appending. It helps tables whose keys are not byte strings, such as the
        // history, because they mostly grow at the end.
        let is_byte_string = key.bytes().is_some();
        let is_below_key = |last: &T| last.key().borrow() < key;
        if !is_byte_string && self.last().is_some_and(is_below_key) {
            return Err(self.len());
        }
        // Narrow the search with the hints if possible. Otherwise search all slots.
        let hinted = key.bytes().and_then(|key| self.candidates(key));
        let Range { start, end } = hinted.unwrap_or(0..self.len());
        let found = self[start..end].binary_search_by(|slot| slot.key().borrow().cmp(key));
        found.map(|at| start + at).map_err(|at| start + at)
    }

    /// The slots that may hold `key`: those with the same hint, which is the four bytes after the
    /// prefix that all keys of this node share. Returns `None` if `key` lacks that prefix.
    fn candidates(&self, key: &[u8]) -> Option<Range<usize>> {
        let hints = &self.hints[..self.len()];
        let key_hint = hint(key, self.prefix_len);
        let start = hints.partition_point(|other| *other < key_hint);
        let equal = hints[start..]
            .iter()
            .take_while(|other| **other == key_hint);
        let end = start + equal.count();
        // The hints say nothing about `key` unless it has the shared prefix, so check that.
        let prefix = match self.prefix.get(..self.prefix_len) {
            Some(inline) => inline,
            // The prefix is too long to store inline, so read it from a key. Any key would do, but
            // the search probably reads the last candidate next anyway.
            None => &self.get(end.saturating_sub(1))?.key().bytes()?[..self.prefix_len],
        };
        (!self.is_empty() && key.starts_with(prefix)).then_some(start..end)
    }

    /// Reads from each cache line that [`Slots::candidates`] uses.
    pub fn prefetch_hints(&self) {
        let hints = self.hints[0] ^ self.hints[WIDTH / 2] ^ self.hints[WIDTH - 1];
        black_box(self.len() ^ usize::from(self.prefix[0]) ^ hints as usize);
    }

    /// Reads every other slot, which reaches each cache line that an insert may move.
    pub fn prefetch_slots(&self) {
        for slot in self.iter().step_by(2) {
            black_box(slot.key().bytes().map(<[u8]>::len));
        }
    }

    /// Inserts a slot. If the node is full, splits it and returns the upper part.
    pub fn insert_or_split(&mut self, index: usize, slot: T) -> Option<Self> {
        if self.len() < WIDTH {
            self.insert(index, slot);
            return None;
        }
        // When appending, leave this node full and start an empty one. Otherwise ascending inserts
        // would leave every node half empty.
        let middle = if index == WIDTH { WIDTH } else { WIDTH / 2 };
        let slots = self.slots.split_off(middle);
        let mut upper = Self { slots, ..*self };
        upper.hints.copy_within(middle.., 0);
        self.extend_prefix();
        upper.extend_prefix();
        match index.checked_sub(middle) {
            Some(index) => upper.insert(index, slot),
            None => self.insert(index, slot),
        }
        self.slots.shrink_to_fit();
        Some(upper)
    }

    /// Inserts a slot into a node that is not full.
    pub fn insert(&mut self, index: usize, slot: T) {
        let length = self.len();
        // For an insert in the middle, grow by four slots at a time. The default doubling of a
        // `Vec` would leave a third of a large table unused. An append may double, because
        // ascending inserts go on to fill the node.
        if length == self.slots.capacity() && index < length {
            self.slots.reserve_exact(4);
        }
        // `None` if the keys are not byte strings.
        let key = slot.key().bytes();
        // A hint is the four bytes that follow the prefix that all keys of this node share.
        // `candidates` returns `None` if the new key lacks that prefix. The shared prefix then gets
        // shorter, and all hints have to be rebuilt.
        let key_with_prefix = key.filter(|key| self.candidates(key).is_some());
        let key_hint = key_with_prefix.map(|key| hint(key, self.prefix_len));
        self.slots.insert(index, slot);
        let Some(key_hint) = key_hint else {
            return self.rebuild_hints();
        };
        self.hints.copy_within(index..length, index + 1);
        self.hints[index] = key_hint;
    }

    pub fn remove(&mut self, index: usize) -> T {
        self.hints.copy_within(index + 1.., index);
        self.slots.remove(index)
    }

    /// Appends slots with higher keys. They must fit.
    pub fn append(&mut self, more: Self) {
        self.slots.extend(more.slots);
        self.rebuild_hints();
    }

    /// After a split, the keys of each part may share a longer prefix. Rebuilding the hints reads
    /// every key, so this does it only if the prefix may have grown.
    fn extend_prefix(&mut self) {
        // The prefix can grow only if all hints have the same first byte, which is the top byte of
        // the `u32`. Hints are sorted, so comparing the first and the last is enough.
        if let [first, .., last] = self.hints[..self.len()]
            && first >> 24 == last >> 24
        {
            self.rebuild_hints();
        }
    }

    /// Recomputes the prefix that all keys share, and each key's hint: its next four bytes, which
    /// a search compares first. Does nothing if the keys are not byte strings.
    fn rebuild_hints(&mut self) {
        let mut keys = self.slots.iter().map(|slot| slot.key().bytes());
        let Some(first) = keys.clone().next().flatten() else {
            return;
        };
        // The keys are sorted, so all of them have the prefix that the first and the last share.
        let last = keys.clone().next_back().flatten().unwrap_or(first);
        self.prefix_len = first.iter().zip(last).take_while(|(a, b)| a == b).count();
        let inline = self.prefix_len.min(INLINE_PREFIX_BYTES);
        self.prefix[..inline].copy_from_slice(&first[..inline]);
        for key_hint in &mut self.hints {
            *key_hint = keys
                .next()
                .flatten()
                .map_or(0, |key| hint(key, self.prefix_len));
        }
    }
}

/// The four bytes from `prefix_len` on, with zeros after the end of the key.
fn hint(key: &[u8], prefix_len: usize) -> u32 {
    let byte = |at| key.get(prefix_len + at).copied().unwrap_or(0);
    u32::from_be_bytes([byte(0), byte(1), byte(2), byte(3)])
}

impl<T> Deref for Slots<T> {
    type Target = [T];
    fn deref(&self) -> &[T] {
        &self.slots
    }
}

impl<T> DerefMut for Slots<T> {
    fn deref_mut(&mut self) -> &mut [T] {
        &mut self.slots
    }
}
