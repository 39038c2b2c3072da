//! A hash set of 128-bit keys that numbers them in insertion order.
//!
//! It uses open addressing. Each slot holds a key's number and some of its bits, so that most non-matching
//! slots are skipped without loading the key. A key takes about 32 bytes. Keys are fingerprints, so their
//! bits are uniformly distributed.

/// Keys and their numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    keys: Vec<u128>,
    /// Each slot holds a key's number plus one (zero if the slot is free) and the key's highest bits. The
    /// length is a power of two, and the load factor is at most 3/4.
    slots: Vec<(u32, u32)>,
}

impl Index {
    /// The number of keys.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Looks up a key's number.
    pub fn find(&self, key: u128) -> Option<u32> {
        if self.slots.is_empty() {
            return None;
        }
        // A slot holds the key's number plus one, so that zero can mark a free slot.
        self.slots[self.slot(key)].0.checked_sub(1)
    }

    /// Inserts a key. Returns its number and whether it is new.
    pub fn insert(&mut self, key: u128) -> (u32, bool) {
        let is_three_quarters_full = 4 * self.keys.len() >= 3 * self.slots.len();
        if is_three_quarters_full {
            self.grow();
        }
        let slot = self.slot(key);
        if let Some(found) = self.slots[slot].0.checked_sub(1) {
            return (found, false);
        }
        let number = u32::try_from(self.keys.len()).expect("fewer than four billion keys");
        self.keys.push(key);
        self.slots[slot] = (number + 1, tag(key));
        (number, true)
    }

    /// The slot that holds the key, or the free one where it belongs.
    fn slot(&self, key: u128) -> usize {
        let mask = self.slots.len() - 1;
        let mut slot = key as usize & mask;
        loop {
            let (number, bits) = self.slots[slot];
            let occupant = number.checked_sub(1);
            let Some(number) = occupant else {
                return slot;
            };
            if bits == tag(key) && self.keys[number as usize] == key {
                return slot;
            }
            slot = (slot + 1) & mask;
        }
    }

    fn grow(&mut self) {
        let length = (2 * self.slots.len()).max(64);
        // Free the old table first, to lower the peak memory use.
        self.slots = Vec::new();
        self.slots = vec![(0, 0); length];
        for number in 0..self.keys.len() {
            let key = self.keys[number];
            let slot = self.slot(key);
            self.slots[slot] = (number as u32 + 1, tag(key));
        }
    }
}

/// The key's top 32 bits.
fn tag(key: u128) -> u32 {
    (key >> 96) as u32
}

#[cfg(test)]
mod tests {
    use super::Index;

    #[test]
    fn numbers_are_stable_across_growth() {
        let mut index = Index::default();
        // The keys share four start slots (the low bits), and groups of four share a tag (the top
        // 32 bits), so that lookups must resolve collisions.
        let key = |n: u128| n << 94 | (n & 3);
        for n in 0..1_000 {
            assert_eq!(index.insert(key(n)), (n as u32, true));
        }
        for n in 0..1_000 {
            assert_eq!(index.insert(key(n)), (n as u32, false));
            assert_eq!(index.find(key(n)), Some(n as u32));
        }
        assert_eq!((index.len(), index.find(key(1_000))), (1_000, None));
    }
}
