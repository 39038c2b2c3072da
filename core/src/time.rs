//! Time, which the host passes in as microseconds since an epoch of its choice.
//!
//! The core has no clock, and never compares its timestamps with those of another node.
//! [`StableHasher`](crate::StableHasher) skips both types, so nodes that differ only in their
//! deadlines have the same digest.

use crate::hash::hash_timing;
use std::hash::{Hash, Hasher};
use std::ops::{Add, Sub};

/// A monotonic timestamp, in microseconds since an epoch of the host's choice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Time(pub u64);

/// A length of time in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Span(pub u64);

impl Time {
    /// A deadline that never expires.
    pub const NEVER: Time = Time(u64::MAX);

    /// Time since `earlier`; zero when that is in the future.
    #[must_use]
    pub fn since(self, earlier: Time) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }
}

impl Span {
    /// A span of whole milliseconds.
    #[must_use]
    pub const fn millis(ms: u64) -> Span {
        Span(ms * 1_000)
    }
}

impl Add<Span> for Time {
    type Output = Time;
    fn add(self, span: Span) -> Time {
        Time(self.0.saturating_add(span.0))
    }
}

impl Sub<Span> for Time {
    type Output = Time;
    fn sub(self, span: Span) -> Time {
        Time(self.0.saturating_sub(span.0))
    }
}

impl Hash for Time {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hash_timing(self.0, hasher);
    }
}

impl Hash for Span {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hash_timing(self.0, hasher);
    }
}
