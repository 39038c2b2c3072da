//! Limits a node's watches by its memory, so that they cannot raise the NOSPACE alarm.
//!
//! Each watch reserves an estimate of its size. Every measurement of resident memory then sets how
//! much all watches may reserve until the next one.

use parking_lot::Mutex;
use raftwerk_channels::memory::FULL_PERCENT;
use raftwerk_kv::Keys;
use raftwerk_net::limits::WATCHES;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The memory of a watch, without its keys.
const WATCH_BYTES: u64 = 1_792;

/// The memory of a stream and its connection. The stream's first watch is charged for it.
pub const STREAM_BYTES: u64 = 24 << 10;

/// Watches may use this percentage of the memory limit even if data takes the rest, unless that
/// would make the node full. A twelfth of it is always available.
const GUARANTEED_PERCENT: u64 = 3;

/// Beyond that, they may grow until resident memory reaches this percentage. The node warns at 70,
/// and is full at 80.
const GROWTH_PERCENT: u64 = 75;

/// The allocator keeps the memory of closed watches resident, and reuses it. So as many watches as
/// were once open may return, until resident memory reaches this percentage.
const RETURN_PERCENT: u64 = 78;

/// How long a refusal counts as a health problem.
const PROBLEM_TIME: Duration = Duration::from_secs(60);

/// The memory of all watches on a node.
#[derive(Default)]
pub struct WatchMemory(Mutex<Usage>);

#[derive(Default)]
struct Usage {
    count: usize,
    bytes: u64,
    peak_bytes: u64,
    /// `None` if free memory is unknown. The count is then limited to [`WATCHES`].
    max_bytes: Option<u64>,
    refused_at: Option<Instant>,
}

/// The memory of one watch, which is released on drop.
pub struct WatchReservation {
    memory: Arc<WatchMemory>,
    bytes: u64,
}

impl WatchMemory {
    /// Reserves memory for a watch of `keys`, and `stream_bytes` more.
    ///
    /// # Errors
    /// The watch does not fit. The error is the number of open watches.
    pub fn reserve(
        self: &Arc<Self>,
        keys: &Keys,
        stream_bytes: u64,
    ) -> Result<WatchReservation, usize> {
        let key_bytes = match keys {
            // The index of idle watches stores the end of the key's interval too.
            Keys::One(key) => 2 * key.len(),
            Keys::Between(first, end) => first.len() + end.len(),
            Keys::From(first) => first.len(),
        };
        let bytes = WATCH_BYTES + key_bytes as u64 + stream_bytes;
        let mut usage = self.0.lock();
        let fits = match usage.max_bytes {
            Some(max_bytes) => usage.bytes + bytes <= max_bytes,
            None => usage.count < WATCHES,
        };
        if !fits {
            usage.refused_at = Some(Instant::now());
            return Err(usage.count);
        }
        usage.count += 1;
        usage.bytes += bytes;
        usage.peak_bytes = usage.peak_bytes.max(usage.bytes);
        let memory = Arc::clone(self);
        Ok(WatchReservation { memory, bytes })
    }

    /// Records a measurement of the node's resident memory.
    pub fn on_measured(&self, resident: u64, limit: u64) {
        let share = |percent: u64| limit / 100 * percent;
        let mut usage = self.0.lock();
        let up_to = |percent: u64| usage.bytes + share(percent).saturating_sub(resident);
        let returning = up_to(RETURN_PERCENT).min(usage.peak_bytes);
        let max_bytes = up_to(GROWTH_PERCENT).max(returning);
        let mut guaranteed = share(GUARANTEED_PERCENT);
        if resident < share(FULL_PERCENT) {
            guaranteed = up_to(FULL_PERCENT - 1).clamp(guaranteed / 12, guaranteed);
        }
        usage.max_bytes = Some(max_bytes.max(guaranteed));
    }

    /// Whether a watch was refused in the last minute.
    pub fn has_refused_recently(&self) -> bool {
        let refused_at = self.0.lock().refused_at;
        refused_at.is_some_and(|at| at.elapsed() < PROBLEM_TIME)
    }
}

impl Drop for WatchReservation {
    fn drop(&mut self) {
        let mut usage = self.memory.0.lock();
        usage.count -= 1;
        usage.bytes -= self.bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One percent of this limit holds a thousand watches of all keys.
    const LIMIT: u64 = 100 * 1_000 * WATCH_BYTES;

    fn fill(memory: &Arc<WatchMemory>) -> Vec<WatchReservation> {
        std::iter::from_fn(|| memory.reserve(&Keys::all(), 0).ok()).collect()
    }

    fn measure(memory: &WatchMemory, percent: u64) {
        memory.on_measured(LIMIT / 100 * percent, LIMIT);
    }

    #[test]
    fn unknown_memory_keeps_the_fixed_limit() {
        let memory = Arc::<WatchMemory>::default();
        assert!(!memory.has_refused_recently());
        assert_eq!(fill(&memory).len(), WATCHES);
        assert!(memory.has_refused_recently());
    }

    #[test]
    fn closed_watches_may_return_although_their_memory_stays_resident() {
        let memory = Arc::default();
        measure(&memory, 25);
        let mut open = fill(&memory);
        assert_eq!(open.len(), 50_000);
        measure(&memory, 75);
        assert!(fill(&memory).is_empty());

        open.truncate(40_000);
        for _ in 0..5 {
            measure(&memory, 75);
            open.extend(fill(&memory));
        }
        assert_eq!(open.len(), 50_000);

        // This time, data takes the freed memory.
        open.truncate(40_000);
        measure(&memory, 78);
        assert!(fill(&memory).is_empty());
    }

    #[test]
    fn node_that_is_full_of_data_still_serves_watches() {
        let memory = Arc::default();
        for (percent, count) in [(76, 3_000), (78, 1_000), (79, 250)] {
            measure(&memory, percent);
            assert_eq!(fill(&memory).len(), count);
        }
        measure(&memory, 85);
        assert_eq!(fill(&memory).len(), 3_000);
        let long_key = Keys::One(vec![0; 16 << 10].into());
        let long = Vec::from_iter(std::iter::from_fn(|| memory.reserve(&long_key, 0).ok()));
        assert_eq!(long.len(), 155);
    }
}
