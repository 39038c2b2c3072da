//! A hasher whose output is the same on every platform and in every release.
//!
//! The standard hashers may change between Rust releases, and `usize` is 32 bits in the browser.
//! This one is FNV-1a over 64-bit words, with a final mix.

use std::hash::Hasher;

/// A platform-independent hasher for comparing protocol states. It does not resist deliberate
/// collisions.
///
/// It skips values that depend only on timing: [`Time`](crate::Time), [`Span`](crate::Span),
/// [`AgeToken`](crate::AgeToken) and [`Standing`](crate::Standing). They hash through
/// [`Hasher::write_i128`], and other hashers include them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StableHasher(u64);

const PRIME: u64 = 0x0000_0100_0000_01b3;

/// A marker for values that `StableHasher` must skip. `Hasher` has no other way to pass one, so a
/// timing value is written as an `i128` with this marker as its upper half. It spells "RWTIMING".
const TIMING_TAG: i128 = 0x5257_5449_4d49_4e47;

/// Hashes a value that depends only on timing. Ordinary hashers include it, so it works as a
/// `HashMap` key. [`StableHasher`] recognizes the tag and skips it.
pub(crate) fn hash_timing(value: u64, hasher: &mut impl Hasher) {
    hasher.write_i128((TIMING_TAG << 64) | i128::from(value));
}

impl StableHasher {
    /// Starts from the FNV offset.
    #[must_use]
    pub fn new() -> StableHasher {
        StableHasher(0xcbf2_9ce4_8422_2325)
    }

    fn word(&mut self, word: u64) {
        // The rotation lets high bits of a word reach low bits of the state.
        self.0 = (self.0 ^ word).wrapping_mul(PRIME).rotate_left(29);
    }
}

impl Default for StableHasher {
    fn default() -> StableHasher {
        StableHasher::new()
    }
}

impl Hasher for StableHasher {
    fn finish(&self) -> u64 {
        // The first steps of MurmurHash3's finalizer, which spread each bit over the result.
        let mut mixed = self.0 ^ (self.0 >> 33);
        mixed = mixed.wrapping_mul(0xff51_afd7_ed55_8ccd);
        mixed ^ (mixed >> 33)
    }

    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        for word in words {
            self.word(u64::from_le_bytes(*word));
        }
        if !rest.is_empty() {
            let mut word = [0; 8];
            word[..rest.len()].copy_from_slice(rest);
            self.word(u64::from_le_bytes(word));
        }
        self.word(bytes.len() as u64);
    }

    fn write_u8(&mut self, n: u8) {
        self.word(u64::from(n));
    }
    fn write_u16(&mut self, n: u16) {
        self.word(u64::from(n));
    }
    fn write_u32(&mut self, n: u32) {
        self.word(u64::from(n));
    }
    fn write_u64(&mut self, n: u64) {
        self.word(n);
    }
    fn write_u128(&mut self, n: u128) {
        self.word(n as u64);
        self.word((n >> 64) as u64);
    }
    fn write_usize(&mut self, n: usize) {
        self.word(n as u64);
    }
    fn write_i8(&mut self, n: i8) {
        self.word(n as u64);
    }
    fn write_i16(&mut self, n: i16) {
        self.word(n as u64);
    }
    fn write_i32(&mut self, n: i32) {
        self.word(n as u64);
    }
    fn write_i64(&mut self, n: i64) {
        self.word(n as u64);
    }
    fn write_i128(&mut self, n: i128) {
        // Skip timestamps and durations, which `hash_timing` marks with this tag.
        if n >> 64 != TIMING_TAG {
            self.write_u128(n as u128);
        }
    }
    fn write_isize(&mut self, n: isize) {
        self.word(n as i64 as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hash::Hash;

    #[test]
    fn hash_depends_on_values_not_integer_width() {
        let hash = |value: &dyn Fn(&mut StableHasher)| {
            let mut hasher = StableHasher::new();
            value(&mut hasher);
            hasher.finish()
        };
        assert_eq!(hash(&|h| 7usize.hash(h)), hash(&|h| 7u64.hash(h)));
        assert_ne!(hash(&|h| 7u64.hash(h)), hash(&|h| 8u64.hash(h)));
        assert_ne!(hash(&|h| [1u8, 2].hash(h)), hash(&|h| [1u8, 2, 0].hash(h)));
        assert_ne!(hash(&|h| [1u8, 2].hash(h)), hash(&|h| [1u8, 3].hash(h)));
    }

    #[test]
    fn only_the_stable_hasher_ignores_timing() {
        use crate::{AgeToken, Index, Proof, Span, Standing, Time};
        use std::hash::DefaultHasher;

        fn hash<H: Hasher + Default>(value: impl Hash) -> u64 {
            let mut hasher = H::default();
            value.hash(&mut hasher);
            hasher.finish()
        }
        // `make` builds a value from a timing number. The standard hasher must tell such values
        // apart, and `StableHasher` must hash them as if they were absent.
        fn check<T: Hash>(make: impl Fn(u64) -> T) {
            assert_ne!(
                hash::<DefaultHasher>(make(1)),
                hash::<DefaultHasher>(make(2))
            );
            assert_eq!(
                hash::<StableHasher>(make(u64::MAX)),
                hash::<StableHasher>(())
            );
        }
        check(Time);
        check(Span);
        check(AgeToken);
        check(|index| {
            Standing(Some(Box::new(Proof {
                heard: AgeToken(0),
                before: Span(0),
                covers: Index(index),
            })))
        });
        assert_eq!(hash::<StableHasher>(7i128), hash::<StableHasher>(7u128));
    }

    /// Digests are compared between machines, and with those of older versions.
    #[test]
    fn hashes_are_pinned() {
        let mut hasher = StableHasher::new();
        let values: [fn(&mut StableHasher); 12] = [
            |h| h.write_u8(7),
            |h| h.write_u16(7),
            |h| h.write_u32(7),
            |h| h.write_u64(7),
            |h| h.write_usize(7),
            |h| h.write_i8(7),
            |h| h.write_i16(7),
            |h| h.write_i32(7),
            |h| h.write_i64(7),
            |h| h.write_isize(7),
            |h| h.write_u64(u64::MAX),
            |h| h.write_u128(7 << 64),
        ];
        for (at, value) in values.iter().enumerate() {
            let mut single = StableHasher::new();
            value(&mut single);
            // The first ten write the value 7, whose hash must not depend on the integer type.
            if at < 10 {
                assert_eq!(single.finish(), 0x52e8_5eeb_5a37_2794, "{at}");
            }
            value(&mut hasher);
        }
        assert_eq!(hasher.finish(), 0x7031_9a6e_ee4d_b133);
    }
}
