//! The node's monotonic clock, in microseconds. It keeps counting while the host is suspended.
//!
//! The wall clock can jump, so only log lines use it. Linux's `CLOCK_MONOTONIC` stops during
//! suspend: a leader resuming after an hour would consider its lease valid and serve stale data.
//! `CLOCK_BOOTTIME` counts that hour, as the monotonic clock does on other systems.

use raftwerk_core::Time;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

const CLOCK: ClockId = cfg_select! {
    target_os = "linux" => ClockId::Boottime,
    _ => ClockId::Monotonic,
};

/// The current time.
#[must_use]
pub fn now() -> Time {
    let time = clock_gettime(CLOCK);
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    let nanos = u64::try_from(time.tv_nsec).unwrap_or(0);
    Time(
        seconds
            .saturating_mul(1_000_000)
            .saturating_add(nanos / 1_000),
    )
}

/// Ticks at once, and then at each multiple of `period`. Periodic checks that use this wake an idle node
/// together.
#[must_use]
pub fn shared_ticks(period: Duration) -> Interval {
    let first = Instant::now() - Duration::from_micros(now().0 % period.as_micros() as u64);
    let mut ticks = interval_at(first, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_advances_in_microseconds() {
        let before = now();
        std::thread::sleep(std::time::Duration::from_millis(5));
        let elapsed = now().since(before).0;
        assert!((5_000..5_000_000).contains(&elapsed), "{elapsed}");
    }
}
