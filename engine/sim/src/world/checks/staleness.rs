//! Checks the age that a stale read reports: the read must reflect all operations that completed
//! longer ago than that.

use super::{Check, Checks};
use crate::base::setup::MILLION;
use std::collections::VecDeque;

/// Maximum number of samples.
const MAX_SAMPLES: usize = 512;

/// Samples of (time, highest index reflected by a completed operation), taken whenever the index
/// rises. When the list is full, every second sample of the older half is dropped. This weakens the
/// check for very old states but causes no false positives.
#[derive(Clone, Debug, Default)]
pub(super) struct CompletionTimes {
    samples: VecDeque<(u64, u64)>,
}

impl CompletionTimes {
    /// Records that all operations up to `index` have completed by `now`.
    pub fn record(&mut self, now: u64, index: u64) {
        self.samples.push_back((now, index));
        if self.samples.len() > MAX_SAMPLES {
            // Keep the whole newer half, and every second sample of the older half.
            let mut position = 0;
            self.samples.retain(|_| {
                position += 1;
                position > MAX_SAMPLES / 2 || position % 2 == 0
            });
        }
    }

    /// The highest index that had completed before `time`.
    fn highest_index_before(&self, time: u64) -> u64 {
        let earlier_count = self
            .samples
            .partition_point(|(sampled_at, _)| *sampled_at < time);
        let last_sample = earlier_count
            .checked_sub(1)
            .map(|position| self.samples[position]);
        last_sample.map_or(0, |(_, index)| index)
    }
}

impl Checks {
    /// Checks a stale read of the state at `applied`, which the node claims is at most `age`
    /// microseconds old. Clocks may run slow by up to `drift_ppm` parts per million.
    pub fn on_stale_read(&mut self, node: u64, applied: u64, age: Option<u64>, drift_ppm: u32) {
        let Some(age) = age else {
            return;
        };
        // The node measured the age on its own clock. Convert it to simulation time, assuming the
        // slowest allowed clock: at 10% drift, 900 ms may really be a second. The extra 4
        // microseconds cover the durations that the core rounds down; its `staleness` module has
        // the proof.
        let slowest_rate = u64::from(MILLION.saturating_sub(drift_ppm).max(1));
        let real_age = (age + 4)
            .saturating_mul(u64::from(MILLION))
            .div_ceil(slowest_rate);
        // The state must include every operation that had completed before this time.
        let cutoff = self.now.saturating_sub(real_age);
        let required_index = self.completion_times.highest_index_before(cutoff);
        if applied < required_index {
            let detail = format!(
                "S{node} says that its state is {age} microseconds old; it covers {applied}, and \
                 {required_index} was finished before {cutoff}"
            );
            self.fail(Check::FreshReads, detail);
        }
    }

    /// Marks all operations up to `index` as completed.
    pub(super) fn mark_completed(&mut self, index: u64) {
        if index > self.completed_index {
            self.completed_index = index;
            self.completion_times.record(self.now, index);
        }
    }
}
