//! Formats counts and sizes for the console.

pub use raftwerk_wire::metrics::format_size;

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

/// A count with its noun, such as "1 key" or "2 keys".
#[must_use]
pub fn counted(count: u64, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{} {noun}{ending}", grouped(count))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_counts_and_sizes() {
        assert_eq!(grouped(1_002_030), "1,002,030");
        assert_eq!([counted(1, "key"), counted(0, "key")], ["1 key", "0 keys"]);
        let sizes = [0, 1_023, 1_536, 64 << 20, 5 << 40].map(format_size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.5 KiB", "64 MiB", "5.0 TiB"]);
    }
}
