//! A small seeded random number generator (SplitMix64), for election timeouts and reproducible
//! tests.
//!
//! The host supplies the seed. The core has no other source of randomness.

/// A SplitMix64 generator. It is not cryptographically secure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Rng(u64);

impl Rng {
    /// Starts from a seed.
    pub fn new(seed: u64) -> Rng {
        Rng(seed)
    }

    /// Next 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.0)
    }

    /// A number below `bound`.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "an empty range has no number");
        self.bits() % bound
    }

    /// A number in `low..high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low))
    }
}

/// The SplitMix64 finalizer: each input bit affects all output bits.
pub fn mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recorded seeds depend on this sequence.
    #[test]
    fn matches_splitmix64() {
        let mut rng = Rng::new(1_234_567);
        let numbers = [(); 3].map(|()| rng.bits());
        let published = [
            6_457_827_717_110_365_317,
            3_203_168_211_198_807_973,
            9_817_491_932_198_370_423,
        ];
        assert_eq!(numbers, published);
    }

    /// `between` excludes its upper bound, as election timeouts require (paper 5.2).
    #[test]
    fn p5_2_between_stays_in_range() {
        let mut rng = Rng::new(1);
        let mut drawn = [(); 64].map(|()| rng.between(10, 13));
        drawn.sort_unstable();
        let mut drawn = drawn.to_vec();
        drawn.dedup();
        assert_eq!(drawn, [10, 11, 12]);
    }
}
