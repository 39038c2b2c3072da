//! A node's local clock, which runs at its own rate and may jump forward.
//!
//! The core never compares its time with another node's (paper 5.6 and thesis 6.4.1 need no
//! synchronized clocks). So each node has a local clock, and no node sees simulation time. The
//! clock is monotonic and keeps running while the node is frozen or down (pitfall L10). Devices
//! such as the disk use simulation time. The store needs no time, so there is no wall clock.
//!
//! All values are integers, and the inverse conversion is exact: [`Clock::when`] is the first
//! simulation time at which the clock reaches a value. So no timer fires early and then again.

use crate::queue::NEVER;
use crate::setup::MILLION;
use raftwerk_core::Time;

/// Maps simulation time to a node's local time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Clock {
    /// The simulation time and local time of the last adjustment.
    since: u64,
    shown: u64,
    /// Local microseconds per simulated second.
    rate: u32,
}

impl Default for Clock {
    fn default() -> Clock {
        Clock {
            since: 0,
            shown: 0,
            rate: MILLION,
        }
    }
}

impl Clock {
    /// Creates a clock that reads `shown` at simulation time zero.
    pub fn showing(shown: u64) -> Clock {
        Clock {
            shown,
            ..Clock::default()
        }
    }

    /// The local time at a simulation time.
    pub fn at(&self, world: u64) -> Time {
        let passed = world.saturating_sub(self.since);
        Time(self.shown.saturating_add(self.runs(passed)))
    }

    /// The first simulation time at which the clock reaches `shown`, barring further adjustments.
    /// Times before the last adjustment are extrapolated at the current rate.
    pub fn when(&self, shown: Time) -> u64 {
        if shown.0 == NEVER {
            return NEVER;
        }
        match shown.0.checked_sub(self.shown) {
            Some(ahead) => self.since.saturating_add(self.takes(ahead)),
            None => self.since.saturating_sub(self.takes(self.shown - shown.0)),
        }
    }

    /// Sets the `rate`, in local microseconds per simulated second.
    pub fn run_at(&mut self, world: u64, rate: u32) {
        self.touch(world);
        self.rate = rate;
    }

    pub fn drifts(&self) -> bool {
        self.rate != MILLION
    }

    /// Moves the clock forward.
    pub fn jump(&mut self, world: u64, by: u64) {
        self.touch(world);
        self.shown = self.shown.saturating_add(by);
    }

    fn touch(&mut self, world: u64) {
        (self.since, self.shown) = (world, self.at(world).0);
    }

    /// Converts a simulated duration to a local duration.
    fn runs(&self, passed: u64) -> u64 {
        if self.rate == MILLION {
            return passed;
        }
        let runs = u128::from(passed) * u128::from(self.rate) / u128::from(MILLION);
        u64::try_from(runs).unwrap_or(NEVER)
    }

    /// The shortest simulated duration in which the clock advances by `runs`.
    fn takes(&self, runs: u64) -> u64 {
        if self.rate == MILLION {
            return runs;
        }
        let takes = (u128::from(runs) * u128::from(MILLION)).div_ceil(u128::from(self.rate));
        u64::try_from(takes).unwrap_or(NEVER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_default_clock_shows_simulated_time() {
        let clock = Clock::default();
        assert_eq!(clock.at(12_345), Time(12_345));
        assert_eq!(clock.when(Time(12_345)), 12_345);
        assert_eq!(clock.when(Time::NEVER), NEVER);
    }

    #[test]
    fn it_runs_at_its_rate_and_jumps_forward() {
        let mut clock = Clock::default();
        clock.run_at(1_000, MILLION / 2);
        assert_eq!(clock.at(3_000), Time(2_000));
        assert_eq!(clock.when(Time(2_000)), 3_000);
        assert_eq!(clock.when(Time(500)), 0, "as if it had always run so");
        clock.jump(3_000, 10_000);
        clock.run_at(3_000, MILLION);
        assert_eq!(clock.at(3_001), Time(12_001));
    }

    proptest! {
        /// The round trip is exact: a timer fires neither early nor late.
        #[test]
        fn a_deadline_fires_as_early_as_possible(
            rate in 1..4 * MILLION, since in 0..1_u64 << 40, shown in 0..1_u64 << 40,
            ahead in 1..1_u64 << 40,
        ) {
            let clock = Clock { since, shown, rate };
            let due = Time(shown + ahead);
            let when = clock.when(due);
            prop_assert!(clock.at(when) >= due);
            prop_assert!(clock.at(when - 1) < due);
        }

        /// Changing the rate never moves the clock backwards.
        #[test]
        fn it_never_runs_backwards(steps in proptest::collection::vec((0..1_u64 << 32, 1..2 * MILLION), 1..20)) {
            let (mut clock, mut now, mut last) = (Clock::default(), 0, Time(0));
            for (passes, rate) in steps {
                now += passes;
                prop_assert!(clock.at(now) >= last);
                last = clock.at(now);
                clock.run_at(now, rate);
                prop_assert_eq!(clock.at(now), last);
            }
        }
    }
}
