//! Parsers for flags that take a duration or a size. A bare number has the unit of its flag.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Why a flag's value is not a valid duration or size.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    /// The text is a duration, but not a whole number of the named unit.
    #[error("it must be a whole number of {0}")]
    Fraction(&'static str),
    /// The text is neither a duration nor a whole number of the named unit.
    #[error("expected a whole number of {0}, or a duration such as 30s or 1h30m")]
    InvalidDuration(&'static str),
    /// The text is not a size.
    #[error("expected a number of bytes, or a size such as 64MiB or 2GB")]
    InvalidSize,
    /// The value is outside the flag's bounds.
    #[error("{0} is not in {1:?}")]
    OutOfRange(u64, RangeInclusive<u64>),
}

/// Milliseconds, such as `250` or `5s`.
///
/// # Errors
/// Describes the expected format.
pub fn millis(text: &str) -> Result<u64, UnitError> {
    count(text, Duration::from_millis(1), "milliseconds")
}

/// Seconds, such as `90` or `1m30s`.
///
/// # Errors
/// Describes the expected format.
pub fn seconds(text: &str) -> Result<u64, UnitError> {
    count(text, Duration::from_secs(1), "seconds")
}

/// Bytes, such as `1024`, `2GB` (powers of 1,000) or `2GiB` (powers of 1,024).
///
/// # Errors
/// Describes the expected format.
pub fn bytes(text: &str) -> Result<u64, UnitError> {
    // The library would round a fraction of a byte.
    let has_unit = text.ends_with(char::is_alphabetic);
    let size = text.parse().ok();
    size.or_else(|| parse_size::parse_size(text).ok().filter(|_| has_unit))
        .ok_or(UnitError::InvalidSize)
}

/// Wraps one of these parsers with a range check.
pub fn within<T: TryFrom<u64>>(
    parse: fn(&str) -> Result<u64, UnitError>,
    bounds: RangeInclusive<u64>,
) -> impl Fn(&str) -> Result<T, UnitError> + Clone {
    move |text| {
        let number = parse(text)?;
        let fitting = T::try_from(number)
            .ok()
            .filter(|_| bounds.contains(&number));
        fitting.ok_or_else(|| UnitError::OutOfRange(number, bounds.clone()))
    }
}

/// Parses a duration as a whole number of `unit`. A bare number is already in that unit.
fn count(text: &str, unit: Duration, name: &'static str) -> Result<u64, UnitError> {
    if let Ok(count) = text.parse() {
        return Ok(count);
    }
    let duration = humantime::parse_duration(text).map_err(|_| UnitError::InvalidDuration(name))?;
    if duration.as_nanos() % unit.as_nanos() != 0 {
        return Err(UnitError::Fraction(name));
    }
    u64::try_from(duration.as_nanos() / unit.as_nanos())
        .map_err(|_| UnitError::InvalidDuration(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_numbers_use_the_flags_unit_and_nothing_is_rounded() {
        assert_eq!(
            ["250", "5s", "1.5s"].map(millis),
            [250, 5_000, 1_500].map(Ok)
        );
        assert_eq!(["90", "1m30s", "2000ms"].map(seconds), [90, 90, 2].map(Ok));
        assert_eq!(
            ["7", "2GB", "2 GiB"].map(bytes),
            [7, 2_000_000_000, 2 << 30].map(Ok)
        );
        for invalid in ["", "-1", "1.5", "500ms", "2GB", "99999999999999999999"] {
            assert!(
                seconds(invalid)
                    .unwrap_err()
                    .to_string()
                    .contains("seconds"),
                "{invalid}"
            );
        }
        for invalid in ["", "-1", "1.5", "5s", "99EB"] {
            assert!(bytes(invalid).is_err(), "{invalid}");
        }
        let bounded = within::<u8>(seconds, 1..=60);
        assert_eq!(bounded("1m"), Ok(60));
        assert!(bounded("61").is_err() && bounded("0s").is_err());
    }
}
