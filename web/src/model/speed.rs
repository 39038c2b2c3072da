//! Playback speed: a logarithmic scale from 1:2000 to 4:1, simulated time to real time.

/// The slowest slider position. Position 0 is 1:40, and every three steps double the speed.
pub const SLOWEST: i32 = -17;
/// The fastest slider position, 4:1.
pub const FASTEST: i32 = 22;

/// The ratio of simulated to real time at a slider position.
#[must_use]
pub fn rate(position: i32) -> f64 {
    (2.0_f64.powf(f64::from(position) / 3.0) / 40.0).clamp(1.0 / 2_000.0, 4.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_covers_the_documented_range() {
        assert!((rate(0) - 1.0 / 40.0).abs() < 1e-12);
        assert!((rate(SLOWEST) - 1.0 / 2_000.0).abs() < 2e-5);
        assert!((rate(FASTEST) - 4.0).abs() < 0.1);
        assert!(rate(i32::MIN) >= 1.0 / 2_000.0 && rate(i32::MAX) <= 4.0);
    }
}
