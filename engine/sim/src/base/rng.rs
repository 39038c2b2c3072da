//! Random numbers: one seed, a separate stream for each purpose and owner.
//!
//! A stream is SplitMix64, started from a mix of (seed, purpose, owner). Each purpose has its own
//! stream, so adding a fault or a client does not shift any draw of another kind, and a seed keeps
//! nearly the same meaning while the simulator grows. All values are integers.

use raftwerk_core::rng::{Rng, mix};

/// The purpose of a stream. The discriminant is mixed into the seed, so it must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Drawing a setup.
    Setup = 1,
    /// Seeds for the cores' generators, one per incarnation.
    Boot = 2,
    /// Message delays.
    Delay = 3,
    /// Whether a message is lost.
    Loss = 4,
    /// Whether a message is duplicated.
    Duplicate = 5,
    /// Whether a message is delayed for reordering, and for how long.
    Reorder = 6,
    /// Fsync latency.
    Disk = 7,
    /// Fault timing and selection.
    Faults = 8,
    /// Client operations.
    Workload = 9,
    /// Pauses between client operations.
    Pause = 10,
    /// Which unsynced writes survive a crash.
    Tear = 11,
    /// Apply latency.
    Apply = 12,
    /// When a host is busy, and in which order it then processes its inputs.
    Busy = 13,
    /// The timing, targets and durations of disk stalls.
    Stall = 14,
    /// Requests to leaders: transfers and membership changes.
    Churn = 15,
    /// Whether a stray message from another cluster arrives.
    ForeignMessage = 16,
    /// The timing and targets of write errors.
    DiskFailure = 17,
    /// The changes that a test profile of `raftwerk-lab` makes to a random setup.
    Profile = 18,
    /// Snapshot latency.
    Snapshot = 19,
    /// Clock rates.
    Clock = 20,
    /// Bursts of restarts and leadership transfers.
    Burst = 21,
    /// The timing and targets of full disks.
    Full = 22,
    /// When the operator acts to replace a wiped node.
    Wipe = 23,
    /// Disk corruption.
    Corruption = 24,
    /// The timing and targets of link clogs.
    Clog = 25,
    /// Cross-group events in a sharded cluster.
    Ranges = 26,
    /// Delays and losses of packets between processes.
    Peers = 27,
    /// The steps of a random walk in the state space explorer.
    Walk = 40,
    /// The keys and nodes that a client watches, and when it reads.
    Watch = 41,
}

/// The random numbers of one owner for one purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Stream(Rng);

impl Stream {
    /// The stream for a purpose and an owner (a node, a client, or 0 for the world).
    #[must_use]
    pub fn new(seed: u64, purpose: Purpose, owner: u64) -> Stream {
        // `mix` scrambles bits. The arbitrary constant keeps an owner from being scrambled to the
        // same value as the purpose with the same number.
        let owner = mix(owner.wrapping_add(0x5851_f42d_4c95_7f2d));
        let seed = mix(mix(seed) ^ mix(purpose as u64).wrapping_add(owner));
        Stream(Rng::new(seed))
    }

    /// Next 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0.bits()
    }

    /// A number below `bound`, which must not be 0. The bias is below one in 2^32 for any bound
    /// the simulator uses.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "the bound must be positive");
        // Read the random bits as a fraction of 2^64, and scale it by `bound`.
        ((u128::from(self.bits()) * u128::from(bound)) >> 64) as u64
    }

    /// A number in `low..high`; `low` when the range is empty.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low).max(1))
    }

    /// A number in `low..=high`.
    pub fn within(&mut self, low: u64, high: u64) -> u64 {
        self.between(low, high.saturating_add(1))
    }

    /// True with this probability. Draws nothing if it is 0.
    pub fn chance(&mut self, per_million: u32) -> bool {
        per_million > 0 && self.below(1_000_000) < u64::from(per_million)
    }

    /// Picks an index by weight; `None` if all weights are 0.
    pub fn weighted(&mut self, weights: &[u32]) -> Option<usize> {
        let total: u64 = weights.iter().map(|weight| u64::from(*weight)).sum();
        if total == 0 {
            return None;
        }
        let mut remaining = self.below(total);
        for (index, weight) in weights.iter().enumerate() {
            if remaining < u64::from(*weight) {
                return Some(index);
            }
            remaining -= u64::from(*weight);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_differ_by_seed_purpose_and_owner() {
        let first = |seed, purpose, owner| Stream::new(seed, purpose, owner).bits();
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..4 {
            for purpose in [Purpose::Delay, Purpose::Loss, Purpose::Disk] {
                for owner in 0..10 {
                    assert!(seen.insert(first(seed, purpose, owner)));
                }
            }
        }
    }

    #[test]
    fn ranges_include_both_ends() {
        let mut stream = Stream::new(1, Purpose::Setup, 0);
        let drawn: Vec<u64> = (0..200).map(|_| stream.within(3, 6)).collect();
        assert!(drawn.iter().all(|n| (3..=6).contains(n)));
        assert!((3..=6).all(|n| drawn.contains(&n)));
        assert_eq!(stream.between(5, 5), 5);
    }

    #[test]
    fn zero_weights_are_never_drawn() {
        let mut stream = Stream::new(1, Purpose::Faults, 0);
        assert_eq!(stream.weighted(&[0, 0]), None);
        assert!((0..100).all(|_| stream.weighted(&[0, 3, 0]) == Some(1)));
        assert!(!stream.chance(0));
        assert!(stream.chance(1_000_000));
    }

    /// Pinned: another generator would change the meaning of every published seed.
    #[test]
    fn generator_output_is_pinned() {
        let mut stream = Stream::new(7, Purpose::Delay, 3);
        assert_eq!([stream.bits(), stream.bits()], PINNED);
    }

    const PINNED: [u64; 2] = [9_787_421_481_458_913_049, 12_095_472_099_331_648_047];
}
