//! Logs the progress of slow startup phases. A phase that takes less than a second logs nothing.

use parking_lot::Mutex;
use raftwerk_disk::Progress;
use std::time::{Duration, Instant};
use tracing::{Span, info};

const INTERVAL: Duration = Duration::from_secs(1);

/// Creates a progress logger for a phase that starts now, with its counter at `first`.
pub fn logged(phase: &'static str, first: u64, unit: &'static str) -> Progress {
    let started = Instant::now();
    let throttle = Mutex::new(Throttle::default());
    // Another thread may do the work.
    let span = Span::current();
    Progress::new(move |done, total| {
        let [done, total] = [done, total].map(|count| count.saturating_sub(first));
        let mut throttle = throttle.lock();
        let elapsed = started.elapsed();
        if let Some(percent) = throttle.percent(elapsed, done, total) {
            info!(parent: &span, "{phase}: {percent}% of {total} {unit} after {elapsed:.1?}");
        }
    })
}

#[derive(Default)]
struct Throttle {
    last_logged: Duration,
}

impl Throttle {
    /// The percentage to log now: once per interval, and at the end of a slow phase.
    fn percent(&mut self, elapsed: Duration, done: u64, total: u64) -> Option<u64> {
        // The final report is logged whenever the whole phase took at least one interval.
        let since = if done < total {
            self.last_logged
        } else {
            Duration::ZERO
        };
        if elapsed < since + INTERVAL {
            return None;
        }
        self.last_logged = elapsed;
        (done.min(total) * 100).checked_div(total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_slow_phases_at_most_once_per_second() {
        // The percentages that are logged for a phase of ten steps, each taking `step_ms`.
        let logged = |step_ms: u64| {
            let mut throttle = Throttle::default();
            let report = |done| throttle.percent(Duration::from_millis(done * step_ms), done, 10);
            Vec::from_iter((1..=10).filter_map(report))
        };
        assert!(logged(90).is_empty());
        assert_eq!(logged(250), [40, 80, 100]);
    }
}
