//! Summarizes request and event latencies.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

/// The count, rate and percentiles, with the same field names as `raftwerk bench --json`.
pub fn report(mut latencies: Vec<Duration>, elapsed: Duration) -> Result<Value> {
    ensure!(!latencies.is_empty(), "no request completed");
    latencies.sort_unstable();
    let count = latencies.len();
    let ms = |percent: usize| latencies[(count * percent).div_ceil(100) - 1].as_secs_f64() * 1e3;
    Ok(json!({
        "answered": count, "per_second": count as f64 / elapsed.as_secs_f64(),
        "p50_ms": ms(50), "p99_ms": ms(99), "max_ms": ms(100),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_the_nearest_rank() {
        let latencies = (1..=200).rev().map(Duration::from_secs).collect();
        let expected = json!({
            "answered": 200, "per_second": 50.0, "p50_ms": 100e3, "p99_ms": 198e3, "max_ms": 200e3,
        });
        assert_eq!(report(latencies, Duration::from_secs(4)).unwrap(), expected);
    }
}
