//! Measures the time in which the event loop did not run, because the process was stopped or got no
//! CPU time. The replicas could not hear their peers meanwhile, and postpone their timers.
//!
//! The loop wakes regularly even when it is idle, so a much longer gap is a pause.

use raftwerk_core::{Span, Time, Timing};

/// Bounds the interval if the election timeout is very long.
const MAX_INTERVAL: Span = Span::millis(1_000);

/// The loop wakes this many times in the shortest election timeout.
const CHECKS_PER_TIMEOUT: u64 = 8;

pub(super) struct Pauses {
    interval: Span,
    last_running: Time,
    total: Span,
}

impl Pauses {
    pub fn new(now: Time, timing: &Timing) -> Pauses {
        Pauses {
            interval: Span(timing.election_min.0 / CHECKS_PER_TIMEOUT).min(MAX_INTERVAL),
            last_running: now,
            total: Span(0),
        }
    }

    /// Records that the loop is running, and returns the total length of all pauses so far.
    pub fn total_at(&mut self, now: Time) -> Span {
        let gap = now.since(self.last_running);
        self.last_running = now;
        // The loop may have slept through the first interval. That interval always counts, so the
        // timers still fire on a host that is permanently short of CPU time.
        if gap.0 > 2 * self.interval.0 {
            self.total.0 += gap.0 - self.interval.0;
        }
        self.total
    }

    /// Records that the loop is running, and returns when it must wake at the latest.
    pub fn next_check(&mut self, now: Time) -> Time {
        self.total_at(now);
        now + self.interval
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{ClusterId, Config, NodeId};

    #[test]
    fn only_gaps_far_beyond_the_planned_sleep_are_pauses() {
        let timing = Config::server(NodeId(1), ClusterId(1), 1).timing;
        let mut now = Time(0);
        let mut pauses = Pauses::new(now, &timing);
        for _ in 0..100 {
            now = pauses.next_check(now) + Span::millis(20);
        }
        assert_eq!(pauses.total_at(now), Span(0));
        let due = pauses.next_check(now);
        assert_eq!(pauses.total_at(due + Span::millis(800)), Span::millis(800));
    }
}
