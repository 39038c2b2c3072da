//! Bounds the log lines that clients can cause by repeating a failure.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Each reason is logged at most once per address in this period.
const PERIOD: Duration = Duration::from_secs(60);

/// The maximum number of log lines per period.
const MAX_LINES: usize = 32;

/// What was logged in the current period.
#[derive(Default)]
pub struct RejectionLog {
    period_start: Option<Instant>,
    logged: BTreeSet<(IpAddr, String)>,
    suppressed: u64,
}

impl RejectionLog {
    /// Decides whether a rejection is logged. If so, returns how many were suppressed since the
    /// last line. Otherwise counts it as suppressed, and returns `None`.
    pub fn admit(&mut self, from: IpAddr, reason: &str, now: Instant) -> Option<u64> {
        if self
            .period_start
            .is_none_or(|period_start| now >= period_start + PERIOD)
        {
            self.period_start = Some(now);
            self.logged.clear();
        }
        if self.logged.len() < MAX_LINES && self.logged.insert((from, reason.to_string())) {
            return Some(std::mem::take(&mut self.suppressed));
        }
        self.suppressed += 1;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_is_deduplicated_and_rate_limited() {
        let mut log = RejectionLog::default();
        let now = Instant::now();
        let from = |last: u8| IpAddr::from([192, 0, 2, last]);
        // The first rejection from an address is logged, and its repeats are not. `admit` returns
        // how many rejections were suppressed since the last line.
        assert_eq!(log.admit(from(0), "expired", now), Some(0));
        assert!((0..100).all(|_| log.admit(from(0), "expired", now).is_none()));
        assert_eq!(log.admit(from(1), "expired", now), Some(100));
        // Of 254 further addresses, only as many are logged as the period has lines left.
        let logged = (2..=255).filter_map(|last| log.admit(from(last), "expired", now));
        assert_eq!(logged.count(), MAX_LINES - 2);
        // The next period's first line reports the 224 that were not.
        assert_eq!(log.admit(from(0), "expired", now + PERIOD), Some(224));
    }
}
