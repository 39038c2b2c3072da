//! A hash set of 128-bit keys that numbers them in insertion order.
//!
//! It uses open addressing. Each slot holds a key's number and some of its bits, so that most non-matching
//! slots are skipped without loading the key. A key takes about 32 bytes. Keys are fingerprints, so their
//! bits are uniformly distributed.

/// Keys and their numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    keys: Vec<u128>,
    /// The length is a power of two, and the load factor is at most 3/4.
    slots: Vec<Slot>,
}

/// A position in the hash table.
#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// The key's number plus one, so that zero can mark a free slot.
    number_plus_one: u32,
    /// The key's top bits, which rule out most other keys without loading this one.
    tag: u32,
}

impl Slot {
    fn occupied(number: u32, key: u128) -> Slot {
        Slot {
            number_plus_one: number + 1,
            tag: tag(key),
        }
    }

    /// The number of the key in this slot, or `None` if the slot is free.
    fn number(self) -> Option<u32> {
        self.number_plus_one.checked_sub(1)
    }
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
        self.slots[self.probe(key)].number()
    }

    /// Inserts a key. Returns its number and whether it is new.
    pub fn insert(&mut self, key: u128) -> (u32, bool) {
        let is_three_quarters_full = 4 * self.keys.len() >= 3 * self.slots.len();
        if is_three_quarters_full {
            self.grow();
        }
        let position = self.probe(key);
        if let Some(found) = self.slots[position].number() {
            return (found, false);
        }
        let number = u32::try_from(self.keys.len()).expect("fewer than four billion keys");
        self.keys.push(key);
        self.slots[position] = Slot::occupied(number, key);
        (number, true)
    }

    /// Returns the position of the slot that holds the key, or of the free slot where it belongs. The
    /// search starts at the position given by the key's low bits.
    fn probe(&self, key: u128) -> usize {
        let mask = self.slots.len() - 1;
        let mut position = key as usize & mask;
        loop {
            let slot = self.slots[position];
            let Some(number) = slot.number() else {
                return position;
            };
            if slot.tag == tag(key) && self.keys[number as usize] == key {
                return position;
            }
            position = (position + 1) & mask;
        }
    }

    fn grow(&mut self) {
        let length = (2 * self.slots.len()).max(64);
        // Free the old table first, to lower the peak memory use.
        self.slots = Vec::new();
        self.slots = vec![Slot::default(); length];
        for number in 0..self.keys.len() {
            let key = self.keys[number];
            let position = self.probe(key);
            self.slots[position] = Slot::occupied(number as u32, key);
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
            let (number, is_new) = index.insert(key(n));
            assert!(number == n as u32 && is_new);
        }
        for n in 0..1_000 {
            let (number, is_new) = index.insert(key(n));
            assert!(number == n as u32 && !is_new);
            assert_eq!(index.find(key(n)), Some(n as u32));
        }
        assert_eq!((index.len(), index.find(key(1_000))), (1_000, None));
    }
}
