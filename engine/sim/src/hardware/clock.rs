//! A node's local clock, which runs at its own rate and may jump forward.
//!
//! The core never compares its time with another node's (paper 5.6 and thesis 6.4.1 need no
//! synchronized clocks). So each node has a local clock, and no node sees simulation time. The
//! clock is monotonic and keeps running while the node is frozen or down (pitfall L10). Devices
//! such as the disk use simulation time. The store needs no time, so there is no wall clock.
//!
//! All values are integers, and the inverse conversion is exact: [`Clock::when`] is the first
//! simulation time at which the clock reaches a value. So no timer fires early and then again.

use crate::base::queue::NEVER;
use crate::base::setup::MILLION;
use raftwerk_core::Time;

/// Maps simulation time to a node's local time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Clock {
    /// The simulation time and local time of the last adjustment.
    since: u64,
    local: u64,
    /// Local microseconds per simulated second.
    rate: u32,
}

impl Default for Clock {
    fn default() -> Clock {
        Clock {
            since: 0,
            local: 0,
            rate: MILLION,
        }
    }
}

impl Clock {
    /// Creates a clock that reads `local` at simulation time zero.
    pub fn starting_at(local: u64) -> Clock {
        Clock {
            local,
            ..Clock::default()
        }
    }

    /// The local time at a simulation time.
    pub fn at(&self, now: u64) -> Time {
        let elapsed = now.saturating_sub(self.since);
        Time(self.local.saturating_add(self.local_duration(elapsed)))
    }

    /// The first simulation time at which the clock reaches `local`, barring further adjustments.
    /// Times before the last adjustment are extrapolated at the current rate.
    pub fn when(&self, local: Time) -> u64 {
        if local.0 == NEVER {
            return NEVER;
        }
        match local.0.checked_sub(self.local) {
            Some(ahead) => self.since.saturating_add(self.simulated_duration(ahead)),
            None => self
                .since
                .saturating_sub(self.simulated_duration(self.local - local.0)),
        }
    }

    /// Sets the `rate`, in local microseconds per simulated second.
    pub fn set_rate(&mut self, now: u64, rate: u32) {
        self.rebase(now);
        self.rate = rate;
    }

    pub fn drifts(&self) -> bool {
        self.rate != MILLION
    }

    /// Moves the clock forward.
    pub fn jump(&mut self, now: u64, by: u64) {
        self.rebase(now);
        self.local = self.local.saturating_add(by);
    }

    /// Moves the reference point to `now`, so that an adjustment affects only later times.
    fn rebase(&mut self, now: u64) {
        self.local = self.at(now).0;
        self.since = now;
    }

    /// Converts a simulated duration to a local duration.
    fn local_duration(&self, elapsed: u64) -> u64 {
        if self.rate == MILLION {
            return elapsed;
        }
        let local = u128::from(elapsed) * u128::from(self.rate) / u128::from(MILLION);
        u64::try_from(local).unwrap_or(NEVER)
    }

    /// The shortest simulated duration in which the clock advances by `local`.
    fn simulated_duration(&self, local: u64) -> u64 {
        if self.rate == MILLION {
            return local;
        }
        let simulated = (u128::from(local) * u128::from(MILLION)).div_ceil(u128::from(self.rate));
        u64::try_from(simulated).unwrap_or(NEVER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn default_clock_follows_simulation_time() {
        let clock = Clock::default();
        assert_eq!(clock.at(12_345), Time(12_345));
        assert_eq!(clock.when(Time(12_345)), 12_345);
        assert_eq!(clock.when(Time::NEVER), NEVER);
    }

    #[test]
    fn clock_follows_rate_and_jumps() {
        let mut clock = Clock::default();
        // From time 1,000 the clock runs at half speed, so at time 3,000 it reads 2,000.
        clock.set_rate(1_000, MILLION / 2);
        assert_eq!(clock.at(3_000), Time(2_000));
        assert_eq!(clock.when(Time(2_000)), 3_000);
        assert_eq!(
            clock.when(Time(500)),
            0,
            "earlier times use the current rate"
        );
        // At time 3,000 it jumps ahead by 10,000, and returns to normal speed.
        clock.jump(3_000, 10_000);
        clock.set_rate(3_000, MILLION);
        assert_eq!(clock.at(3_001), Time(12_001));
    }

    proptest! {
        /// The round trip is exact: a timer fires neither early nor late.
        #[test]
        fn deadline_conversion_is_exact(
            rate in 1..4 * MILLION, since in 0..1_u64 << 40, local in 0..1_u64 << 40,
            ahead in 1..1_u64 << 40,
        ) {
            let clock = Clock { since, local, rate };
            let due = Time(local + ahead);
            let when = clock.when(due);
            prop_assert!(clock.at(when) >= due);
            prop_assert!(clock.at(when - 1) < due);
        }

        /// Changing the rate never moves the clock backwards.
        #[test]
        fn clock_is_monotonic(steps in proptest::collection::vec((0..1_u64 << 32, 1..2 * MILLION), 1..20)) {
            let mut clock = Clock::default();
            let mut now = 0;
            let mut last = Time(0);
            for (elapsed, rate) in steps {
                now += elapsed;
                prop_assert!(clock.at(now) >= last);
                last = clock.at(now);
                clock.set_rate(now, rate);
                prop_assert_eq!(clock.at(now), last);
            }
        }
    }
}
