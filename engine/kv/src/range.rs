//! Range reads, with the names and semantics of etcd v3.

use std::fmt;
use std::ops::RangeInclusive;

use crate::command::{CommandError, Payload, check_key, display_bytes};
use crate::limits::MAX_KEY_BYTES;
use crate::result::KeyValue;

/// An interval of keys, in the order of their bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Keys {
    /// One key.
    One(Payload),
    /// A half-open interval, which is empty unless the end is above the start.
    Between(Payload, Payload),
    /// This key and all above it.
    From(Payload),
}

/// A read request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Range {
    /// The keys.
    pub keys: Keys,
    /// The revision to read at, or 0 for the current one.
    pub revision: u64,
    /// The maximum number of keys, or 0 for no limit. Applied after filtering and sorting.
    pub limit: u64,
    /// Only keys that were last changed in these revisions.
    pub modified: RangeInclusive<u64>,
    /// Only keys that were created in these revisions.
    pub created: RangeInclusive<u64>,
    /// The sort field. Ties are in ascending key order.
    pub order: Order,
    /// Sort in descending order.
    pub descending: bool,
    /// Leave the values empty.
    pub keys_only: bool,
    /// Return only the count.
    pub count_only: bool,
}

/// The field to sort by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Order {
    /// The key itself.
    Key,
    /// The number of writes since it was created.
    Version,
    /// The revision that created it.
    CreateRevision,
    /// The revision that last changed it.
    ModRevision,
    /// Its value.
    Value,
}

/// The result of a read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct RangeResult {
    /// The keys.
    pub items: Vec<KeyValue>,
    /// Whether the limit excluded further keys.
    pub more: bool,
    /// The number of keys in the interval, ignoring the limit and filters.
    pub count: u64,
}

impl Keys {
    /// All keys.
    pub fn all() -> Keys {
        Keys::From(Payload::default())
    }

    /// All keys that begin with this prefix.
    pub fn prefix(prefix: &[u8]) -> Keys {
        // The interval ends at the prefix with its last byte incremented: `ab` gives `ac`. A
        // trailing 0xff cannot be incremented, so drop it first.
        let mut end = prefix.to_vec();
        while end.pop_if(|last| *last == u8::MAX).is_some() {}
        match end.last_mut() {
            None => Keys::From(prefix.into()),
            Some(last) => {
                *last += 1;
                Keys::Between(prefix.into(), end.into())
            }
        }
    }

    /// The part of the interval that lies after `key`, or all of it if `key` is `None`.
    #[must_use]
    pub fn after(self, key: Option<&[u8]>) -> Keys {
        let Some(key) = key.filter(|key| !self.begins_after(key)) else {
            return self;
        };
        // Appending a zero byte gives the smallest key after `key`.
        let next = [key, &[0]].concat().into();
        match self {
            // `only` is at or before `key`, so this interval is deliberately empty.
            Keys::One(only) => Keys::Between(next, only),
            Keys::Between(_, end) => Keys::Between(next, end),
            Keys::From(_) => Keys::From(next),
        }
    }

    /// The keys that are in both intervals, if there are any.
    #[must_use]
    pub fn overlap(&self, other: &Keys) -> Option<Keys> {
        let (first, end) = match (self, other) {
            (Keys::One(key), rest) | (rest, Keys::One(key)) => {
                return rest.contains(key).then(|| Keys::One(key.clone()));
            }
            (Keys::From(a), Keys::From(b)) => return Some(Keys::From(a.max(b).clone())),
            (Keys::From(a), Keys::Between(b, end)) | (Keys::Between(b, end), Keys::From(a)) => {
                (a.max(b), end)
            }
            (Keys::Between(a, a_end), Keys::Between(b, b_end)) => (a.max(b), a_end.min(b_end)),
        };
        (first < end).then(|| Keys::Between(first.clone(), end.clone()))
    }

    /// What remains of this interval if `other` is cut out of it: at most two intervals.
    #[must_use]
    pub fn without(&self, other: &Keys) -> Vec<Keys> {
        let (other_first, above_other) = match other {
            Keys::One(key) => (key, Some(Keys::all().after(Some(key)))),
            Keys::Between(first, end) => (first, Some(Keys::From(end.clone()))),
            Keys::From(first) => (first, None),
        };
        let below_other = Keys::Between(Payload::default(), other_first.clone());
        let mut parts = Vec::new();
        parts.extend(self.overlap(&below_other));
        parts.extend(above_other.and_then(|above| self.overlap(&above)));
        parts
    }

    /// The inclusive lower bound.
    pub fn first(&self) -> &Payload {
        let (Keys::One(first) | Keys::Between(first, _) | Keys::From(first)) = self;
        first
    }

    /// Whether the interval contains a key.
    pub fn contains(&self, key: &[u8]) -> bool {
        !self.begins_after(key) && !self.ends_before(key)
    }

    /// Whether the interval lies entirely above `key`.
    pub(crate) fn begins_after(&self, key: &[u8]) -> bool {
        *key < **self.first()
    }

    /// Whether the interval lies entirely below `key`.
    pub(crate) fn ends_before(&self, key: &[u8]) -> bool {
        match self {
            Keys::One(only) => *key > **only,
            Keys::Between(_, end) => *key >= **end,
            Keys::From(_) => false,
        }
    }

    /// The combined length of the bounds.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Keys::One(key) | Keys::From(key) => key.len(),
            Keys::Between(first, end) => first.len() + end.len(),
        }
    }

    /// The length of the longer bound.
    pub(crate) fn longest_key(&self) -> usize {
        match self {
            Keys::One(key) | Keys::From(key) => key.len(),
            Keys::Between(first, end) => first.len().max(end.len()),
        }
    }

    /// Validates the bounds.
    ///
    /// # Errors
    ///
    /// A bound is too long, or a single key is empty.
    pub fn validate(&self) -> Result<(), CommandError> {
        let bound = |key: &Payload| match key.len() {
            bytes if bytes > MAX_KEY_BYTES => Err(CommandError::KeyTooLong { bytes }),
            _ => Ok(()),
        };
        match self {
            Keys::One(key) => check_key(key),
            Keys::Between(first, end) => bound(first).and(bound(end)),
            Keys::From(first) => bound(first),
        }
    }
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Keys::One(key) => write!(f, "{}", display_bytes(key)),
            Keys::Between(first, end) => {
                write!(f, "{}..{}", display_bytes(first), display_bytes(end))
            }
            Keys::From(first) => write!(f, "{}..", display_bytes(first)),
        }
    }
}

impl Range {
    /// An unfiltered read at the current revision, in ascending key order.
    pub fn of(keys: Keys) -> Range {
        Range {
            keys,
            revision: 0,
            limit: 0,
            modified: 0..=u64::MAX,
            created: 0..=u64::MAX,
            order: Order::Key,
            descending: false,
            keys_only: false,
            count_only: false,
        }
    }

    /// Whether the read names a revision, instead of asking for the current one.
    pub(crate) fn is_historical(&self) -> bool {
        self.revision > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As in etcd, a prefix covers exactly the keys that start with it, even if it ends in 0xff.
    #[test]
    fn a_prefix_ends_below_its_successor() {
        for (prefix, inside, outside) in [
            (&b"a"[..], &b"a\xff\xff"[..], &b"b"[..]),
            (b"a\xff", b"a\xff\0", b"b"),
            (b"a/", b"a/1", b"a0"),
        ] {
            let keys = Keys::prefix(prefix);
            assert!(keys.contains(prefix) && keys.contains(inside));
            assert!(!keys.contains(outside) && !keys.contains(&prefix[..prefix.len() - 1]));
        }
        assert_eq!(Keys::prefix(b"\xff\xff"), Keys::From((*b"\xff\xff").into()));
        assert_eq!(Keys::prefix(b""), Keys::all());
    }

    #[test]
    fn after_excludes_keys_up_to_its_argument() {
        let after = |key: &[u8]| Keys::prefix(b"b").after(Some(key));
        assert_eq!(after(b"a"), Keys::prefix(b"b"));
        assert!(!after(b"b1").contains(b"b1") && after(b"b1").contains(b"b1\0"));
        assert!(!after(b"c").contains(b"c\0") && !after(b"b1").contains(b"c"));
        let only = Keys::One((*b"b").into());
        assert_eq!(only.clone().after(None), only);
        assert!(!only.after(Some(b"b")).contains(b"b"));
    }
}
