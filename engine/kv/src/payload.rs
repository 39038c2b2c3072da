//! Immutable shared bytes, used for keys and values.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Deref, Range};
use std::sync::Arc;

/// A key or a value. It is cheap to clone, and compares, hashes and serializes like `[u8]`.
///
/// A key that was read from a store shares its allocation with the value. Use
/// [`detached`](Self::detached) to keep only the key for a long time.
#[derive(Clone, Default)]
pub struct Payload {
    buffer: Arc<[u8]>,
    range: Range<u32>,
}

impl Payload {
    pub(crate) fn slice(buffer: Arc<[u8]>, range: Range<usize>) -> Self {
        let offset = |at| u32::try_from(at).expect("keys and values are far below 4 GiB");
        let range = offset(range.start)..offset(range.end);
        Self { buffer, range }
    }

    /// The allocation, and the part of it that this payload covers.
    #[inline]
    pub(crate) fn buffer_and_range(&self) -> (&Arc<[u8]>, Range<usize>) {
        let Range { start, end } = self.range;
        (&self.buffer, start as usize..end as usize)
    }

    /// The same bytes in an allocation that holds nothing else.
    #[must_use]
    pub fn detached(&self) -> Self {
        if self.len() == self.buffer.len() {
            self.clone()
        } else {
            self[..].into()
        }
    }
}

impl<T: Into<Arc<[u8]>>> From<T> for Payload {
    fn from(bytes: T) -> Self {
        let buffer: Arc<[u8]> = bytes.into();
        let whole = 0..buffer.len();
        Self::slice(buffer, whole)
    }
}

impl FromIterator<u8> for Payload {
    fn from_iter<I: IntoIterator<Item = u8>>(bytes: I) -> Self {
        Arc::<[u8]>::from_iter(bytes).into()
    }
}

impl Deref for Payload {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        let (buffer, range) = self.buffer_and_range();
        &buffer[range]
    }
}

impl Borrow<[u8]> for Payload {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl AsRef<[u8]> for Payload {
    #[inline]
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl Ord for Payload {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self[..].cmp(other)
    }
}

impl PartialOrd for Payload {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Payload {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self[..] == other[..]
    }
}

impl Eq for Payload {}

impl Hash for Payload {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self[..].hash(hasher);
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self[..].fmt(f)
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for Payload {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self[..].serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Payload {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Arc::<[u8]>::deserialize(deserializer).map(Self::from)
    }
}
