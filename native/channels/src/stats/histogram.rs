//! A latency histogram that can be summed across nodes, which percentiles cannot.
//!
//! Each power of two has four buckets, so a percentile is accurate to about 12%.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Enough for more than an hour, in microseconds.
const BUCKETS: u8 = 128;

/// Counts durations from any thread.
#[derive(Debug)]
pub(super) struct Histogram([AtomicU64; BUCKETS as usize]);

impl Default for Histogram {
    fn default() -> Histogram {
        Histogram([const { AtomicU64::new(0) }; BUCKETS as usize])
    }
}

impl Histogram {
    pub fn add(&self, micros: u64) {
        // The calculation below needs at least three bits, and the buckets end at 32 bits.
        let micros = micros.clamp(4, u32::MAX.into());
        // Each range from one power of two to the next is split into four equal buckets. The
        // highest set bit selects the range, and the next two bits the bucket. For example, 64 to
        // 127 has buckets that start at 64, 80, 96 and 112.
        let power = micros.ilog2();
        let quarter = (micros >> (power - 2)) & 3;
        self.0[4 * power as usize + quarter as usize].fetch_add(1, Relaxed);
    }

    /// Returns the counts and resets them.
    pub fn take(&self) -> Buckets {
        let counts = (0..BUCKETS).zip(self.0.iter().map(|count| count.swap(0, Relaxed)));
        Buckets(counts.filter(|(_, count)| *count > 0).collect())
    }
}

/// The count of each bucket that is not empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Buckets(BTreeMap<u8, u64>);

impl Buckets {
    pub(super) fn plus(mut self, other: &Buckets) -> Buckets {
        for (bucket, count) in other.0.range(..BUCKETS) {
            let sum = self.0.entry(*bucket).or_default();
            *sum = sum.saturating_add(*count);
        }
        self
    }

    /// The middle of the bucket that contains a percentile, or 0 if nothing was counted.
    pub(super) fn percentile(&self, percent: u64) -> u64 {
        let total = super::total(self.0.values().copied());
        let mut remaining = total.saturating_mul(percent).div_ceil(100);
        for (bucket, count) in self.0.range(..BUCKETS) {
            if *count >= remaining {
                // `bucket / 4` is the exponent of a power of two, and `bucket % 4` selects one of
                // its four buckets. Their middles are 9/8, 11/8, 13/8 and 15/8 of that power.
                let eighths = 9 + 2 * u64::from(bucket % 4);
                return (eighths << (bucket / 4)) / 8;
            }
            remaining -= count;
        }
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_cover_all_nodes() {
        let fast = Histogram::default();
        let slow = Histogram::default();
        (0..98).for_each(|_| fast.add(1_000));
        (0..2).for_each(|_| slow.add(80_000));
        let sum = fast.take().plus(&slow.take());
        // A percentile is the middle of its bucket: 896 to 1,024, and 65,536 to 81,920.
        assert_eq!((sum.percentile(50), sum.percentile(99)), (960, 73_728));
        // `take` has emptied the histogram.
        assert_eq!(fast.take().percentile(50), 0);
    }
}
