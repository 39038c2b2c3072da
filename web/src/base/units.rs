//! Formats counts, sizes and times.

pub use raftwerk_wire::metrics::format_size;

use crate::base::text::t;

/// The placeholder for an unknown value.
pub const DASH: &str = "\u{2013}";

/// A number with commas between its thousands.
#[must_use]
pub fn grouped(count: u64) -> String {
    match count {
        0..1_000 => count.to_string(),
        _ => format!("{},{:03}", grouped(count / 1_000), count % 1_000),
    }
}

/// Formats microseconds as milliseconds, with one decimal unless that is 0.
#[must_use]
pub fn format_millis(micros: u64) -> String {
    let whole = grouped(micros / 1_000);
    match micros % 1_000 / 100 {
        0 => format!("{whole} ms"),
        tenths => format!("{whole}.{tenths} ms"),
    }
}

/// Formats a duration in milliseconds or seconds.
#[must_use]
pub fn format_duration(micros: u64) -> String {
    match micros {
        0..10_000 => format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100),
        10_000..1_000_000 => format!("{} ms", micros / 1_000),
        1_000_000..100_000_000 => {
            let tenths = (micros + 50_000) / 100_000;
            format!("{}.{} s", tenths / 10, tenths % 10)
        }
        _ => format!("{} s", micros / 1_000_000),
    }
}

/// Formats a simulated time as seconds with three decimals.
#[must_use]
pub fn format_time(micros: u64) -> String {
    format!("{}.{:03} s", micros / 1_000_000, micros % 1_000_000 / 1_000)
}

/// Formats the age of a live event.
#[must_use]
pub fn ago(now: u64, then: u64) -> String {
    t!("live.ago", time = format_coarse(now.saturating_sub(then)))
}

/// Formats a duration with low precision.
#[must_use]
pub fn format_coarse(micros: u64) -> String {
    match micros {
        0..10_000_000 => format!("{}.{} s", micros / 1_000_000, micros % 1_000_000 / 100_000),
        10_000_000..120_000_000 => format!("{} s", micros / 1_000_000),
        _ => format!("{} min", micros / 60_000_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_counts_and_sizes() {
        assert_eq!(grouped(1_002_030), "1,002,030");
        let sizes = [0, 1_023, 1_536, 64 << 20, 5 << 40].map(format_size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.5 KiB", "64 MiB", "5.0 TiB"]);
    }

    #[test]
    fn time_formats() {
        assert_eq!(format_duration(1_250), "1.2 ms");
        assert_eq!(format_duration(128_400), "128 ms");
        assert_eq!(format_duration(1_096_000), "1.1 s");
        assert_eq!(format_duration(1_249_000), "1.2 s");
        assert_eq!(format_time(1_284_900), "1.284 s");
        assert_eq!(ago(900_000, 700_000), "0.2 s ago");
        assert_eq!(format_coarse(300_000_000), "5 min");
    }
}
