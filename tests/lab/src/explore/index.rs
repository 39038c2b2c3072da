//! A set of 128-bit fingerprints that numbers them in insertion order.

use indexmap::IndexSet;
use raftwerk_core::StableHasher;
use std::hash::BuildHasherDefault;

/// Keys are stored as halves, because the alignment of `u128` would pad each entry by eight bytes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index(IndexSet<(u64, u64), BuildHasherDefault<StableHasher>>);

impl Index {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Looks up a key's number.
    pub fn find(&self, key: u128) -> Option<u32> {
        self.0
            .get_index_of(&halves(key))
            .map(|number| number as u32)
    }

    /// Inserts a key. Returns its number and whether it is new.
    pub fn insert(&mut self, key: u128) -> (u32, bool) {
        let (number, is_new) = self.0.insert_full(halves(key));
        let number = u32::try_from(number).expect("fewer than four billion keys");
        (number, is_new)
    }
}

fn halves(key: u128) -> (u64, u64) {
    ((key >> 64) as u64, key as u64)
}
