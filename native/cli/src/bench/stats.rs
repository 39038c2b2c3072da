//! Latency and error statistics for `raftwerk bench`.

use crate::base::output::{Failure, Output};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

/// Statistics for one run. Times are relative to its start.
#[derive(Default)]
pub struct Stats {
    /// A histogram of latencies in microseconds, truncated to 8 significant bits.
    latencies: BTreeMap<u64, u64>,
    last_response: Duration,
    longest_gap: Duration,
    errors: u64,
    first_error: Option<String>,
}

impl Stats {
    /// Records a successful request that was scheduled for `due` and completed at `now`.
    pub fn record_success(&mut self, due: Duration, now: Duration) {
        let micros = (now - due).as_micros().max(1) as u64;
        // Keep the 8 most significant bits, which bounds the histogram's size and its error to 1%.
        let dropped_bits = micros.ilog2().saturating_sub(7);
        let bucket = micros >> dropped_bits << dropped_bits;
        *self.latencies.entry(bucket).or_default() += 1;
        self.longest_gap = self.longest_gap.max(now - self.last_response);
        self.last_response = now;
    }

    pub fn record_error(&mut self, message: impl ToString) {
        self.errors += 1;
        self.first_error.get_or_insert_with(|| message.to_string());
    }

    /// Summarizes throughput and latency. Fails if no request succeeded.
    pub fn report(self, elapsed: Duration) -> Result<Output, Failure> {
        let succeeded: u64 = self.latencies.values().sum();
        let errors = self.errors;
        let failures = self
            .first_error
            .map(|reason| format!("{errors} requests failed; first error: {reason}"));
        if succeeded == 0 {
            return Err(Failure::outcome_unknown(failures.unwrap_or_default()));
        }
        // Each percentile is the first bucket at which the cumulative count reaches it.
        let [p50, p99, max_ms] = [50, 99, 100].map(|percent| {
            let mut cumulative = 0;
            let found = self.latencies.iter().find(|(_, count)| {
                cumulative += **count;
                100 * cumulative >= percent * succeeded
            });
            found.map_or(0.0, |(micros, _)| *micros as f64 / 1e3)
        });
        let rate = succeeded as f64 / elapsed.as_secs_f64();
        // An outage that lasts until the end of the run counts too.
        let gap = self
            .longest_gap
            .max(elapsed - self.last_response)
            .as_micros() as f64
            / 1e3;
        let json = json!({
            "answered": succeeded, "errors": errors, "per_second": rate,
            "p50_ms": p50, "p99_ms": p99, "max_ms": max_ms, "longest_gap_ms": gap,
        });
        let mut text = format!(
            "{succeeded} requests answered, {rate:.0} a second\n\
             latency: p50 {p50:.2} ms, p99 {p99:.2} ms, at most {max_ms:.2} ms\n\
             longest time without an answer: {gap:.0} ms"
        );
        text.extend(failures.map(|line| format!("\n{line}")));
        Ok(Output::line(json, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_gap_includes_the_end_of_the_run() {
        // 200 requests start at time 0 and take 1 to 200 microseconds. The run then lasts for the
        // rest of 2 seconds without a response.
        let mut stats = Stats::default();
        (1..=200)
            .for_each(|micros| stats.record_success(Duration::ZERO, Duration::from_micros(micros)));
        stats.record_error("no leader");
        let expected = json!({
            "answered": 200, "errors": 1, "per_second": 100.0,
            "p50_ms": 0.1, "p99_ms": 0.198, "max_ms": 0.2, "longest_gap_ms": 1999.8,
        });
        assert_eq!(stats.report(Duration::from_secs(2)).unwrap().json, expected);
    }
}
