//! What a run of `raftwerk bench` has measured.

use crate::cli::output::{Failure, Output};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

/// The requests so far. Times count from the beginning of the run.
#[derive(Default)]
pub struct Tally {
    /// Answers by their latency in microseconds, cut to its first 8 bits.
    latencies: BTreeMap<u64, u64>,
    last_answer: Duration,
    longest_gap: Duration,
    errors: u64,
    first_error: Option<String>,
}

impl Tally {
    pub fn answered(&mut self, due: Duration, now: Duration) {
        let micros = (now - due).as_micros().max(1) as u64;
        let cut = micros.ilog2().saturating_sub(7);
        *self.latencies.entry(micros >> cut << cut).or_default() += 1;
        self.longest_gap = self.longest_gap.max(now - self.last_answer);
        self.last_answer = now;
    }

    pub fn failed(&mut self, why: impl ToString) {
        self.errors += 1;
        self.first_error.get_or_insert_with(|| why.to_string());
    }

    pub fn report(self, took: Duration) -> Result<Output, Failure> {
        let (answered, errors): (u64, _) = (self.latencies.values().sum(), self.errors);
        let failures = self
            .first_error
            .map(|why| format!("{errors} requests failed; first error: {why}"));
        if answered == 0 {
            return Err(Failure::unknown(failures.unwrap_or_default()));
        }
        let [p50, p99, most] = [50, 99, 100].map(|percent| {
            let mut below = 0;
            let found = self.latencies.iter().find(|(_, count)| {
                below += **count;
                100 * below >= percent * answered
            });
            found.map_or(0.0, |(micros, _)| *micros as f64 / 1e3)
        });
        let rate = answered as f64 / took.as_secs_f64();
        let gap = self.longest_gap.max(took - self.last_answer).as_micros() as f64 / 1e3;
        let json = json!({
            "answered": answered, "errors": errors, "per_second": rate,
            "p50_ms": p50, "p99_ms": p99, "max_ms": most, "longest_gap_ms": gap,
        });
        let mut text = format!(
            "{answered} requests answered, {rate:.0} a second\n\
             latency: p50 {p50:.2} ms, p99 {p99:.2} ms, at most {most:.2} ms\n\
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
    fn a_silence_at_the_end_is_a_gap_too() {
        let mut tally = Tally::default();
        (1..=200).for_each(|micros| tally.answered(Duration::ZERO, Duration::from_micros(micros)));
        tally.failed("no leader");
        let expected = json!({
            "answered": 200, "errors": 1, "per_second": 100.0,
            "p50_ms": 0.1, "p99_ms": 0.198, "max_ms": 0.2, "longest_gap_ms": 1999.8,
        });
        assert_eq!(tally.report(Duration::from_secs(2)).unwrap().json, expected);
    }
}
