//! Routes keys to groups, and keeps `main` and the ranges disjoint.
//!
//! [`RangeMap::claiming_range`] and [`KeyRange::hides_keys_of`] are checked when `main` applies an entry,
//! because only the log order decides whether a write preceded a new range.

use super::{KeyRange, MAIN, RangeMap};
use crate::ids::GroupId;
use raftwerk_kv::{Keys, Payload, Range, Store};

/// These keys always belong to `main`, so that every node can answer DNS from its memory.
pub const DNS_PREFIX: &str = "/skydns/";

impl KeyRange {
    /// The range's key interval.
    #[must_use]
    pub fn keys(&self) -> Keys {
        interval(&self.from, &self.to)
    }

    /// The keys that have migrated out of the range, and that its store now rejects.
    #[must_use]
    pub fn fenced_keys(&self) -> Vec<Keys> {
        // A split gives away only the upper end: splitting `b..x` at "m" leaves `b..m`, with
        // `former_to` set to "x". An empty `to` means that the range has no upper bound.
        match &self.former_to {
            Some(end) if !self.to.is_empty() => range_keys(&self.to, end),
            _ => Vec::new(),
        }
    }

    /// Whether the default group, `main`, has keys within this range's bounds, which creating the
    /// range would hide. DNS keys do not count, because they always stay in `main`.
    #[must_use]
    pub fn hides_keys_of(&self, main: &Store) -> bool {
        let count = |keys| {
            let read = main.read(&Range {
                count_only: true,
                ..Range::of(keys)
            });
            read.map_or(0, |found| found.count)
        };
        let dns_key_count = self.keys().overlap(&dns()).map_or(0, count);
        count(self.keys()) > dns_key_count
    }
}

impl RangeMap {
    /// The range that owns a key, or `None` for `main`.
    #[must_use]
    pub fn range_of(&self, key: &[u8]) -> Option<&KeyRange> {
        let after = self
            .ranges
            .partition_point(|range| range.from.as_bytes() <= key);
        let range = self.ranges[..after].last()?;
        let inside = range.to.is_empty() || key < range.to.as_bytes();
        (inside && !key.starts_with(DNS_PREFIX.as_bytes())).then_some(range)
    }

    /// The ID of the Raft group that owns a key.
    #[must_use]
    pub fn group_of(&self, key: &[u8]) -> GroupId {
        self.range_of(key)
            .map_or(super::MAIN_GROUP, |range| range.group)
    }

    /// Some key that this group owns.
    #[must_use]
    pub fn key_of(&self, group: GroupId) -> Payload {
        let parts = self.group(group).map(|range| range.keys().without(&dns()));
        // `main` has no entry in the map, but it always owns the DNS keys.
        match parts.as_deref() {
            Some([part, ..]) => part.first().clone(),
            _ => DNS_PREFIX.as_bytes().into(),
        }
    }

    /// The names of the groups that own any of these keys: `main` first, then in key order.
    #[must_use]
    pub fn owners(&self, keys: &Keys) -> Vec<&str> {
        let (first, end) = match keys {
            Keys::One(key) => return vec![self.range_of(key).map_or(MAIN, |range| &range.name)],
            Keys::Between(first, end) => (first, Some(&end[..])),
            Keys::From(first) => (first, None),
        };
        // Walk the ranges in key order. The default group, `main`, owns the keys that no range
        // covers, and always owns the keys of DNS records.
        let mut owners = Vec::new();
        let mut main_owns_some = keys.overlap(&dns()).is_some();
        // Where the previous owner ends, or `None` if it has no upper bound.
        let mut covered_until = Some(&first[..]);
        for range in &self.ranges {
            let overlap = range.keys().overlap(keys);

            // Skip a range whose share of the keys is empty, or consists only of DNS keys.
            let is_only_dns = |share: &Keys| share.overlap(&dns()).as_ref() == Some(share);
            if overlap.is_some_and(|share| !is_only_dns(&share)) {
                // `main` owns any keys between the previous owner and this range.
                main_owns_some |= covered_until < Some(range.from.as_bytes());
                covered_until = Some(range.to.as_bytes()).filter(|to| !to.is_empty());
                owners.push(range.name.as_str());
            }
        }
        // `main` also owns any keys after the last owner.
        main_owns_some |=
            covered_until.is_some_and(|last_end| end.is_none_or(|end| last_end < end));
        if main_owns_some || owners.is_empty() {
            owners.insert(0, MAIN);
        }
        owners
    }

    /// The range that serves a request for these keys, or `None` for `main`.
    ///
    /// # Errors
    ///
    /// The names of two groups, if the keys span several.
    pub fn route(&self, keys: &[Keys]) -> Result<Option<&KeyRange>, (&str, &str)> {
        let mut owners = keys.iter().flat_map(|keys| self.owners(keys));
        let first = owners.next().unwrap_or(MAIN);
        match owners.find(|other| *other != first) {
            None => Ok(self.named(first)),
            Some(other) => Err((first, other)),
        }
    }

    /// A range that owns some of these keys, which `main` must then not serve.
    #[must_use]
    pub fn claiming_range(&self, keys: &[Keys]) -> Option<&str> {
        let mut owners = keys.iter().flat_map(|keys| self.owners(keys));
        owners.find(|owner| *owner != MAIN)
    }
}

/// The intervals of a range with these bounds, which exclude the DNS keys.
#[must_use]
pub fn range_keys(from: &str, to: &str) -> Vec<Keys> {
    interval(from, to).without(&dns())
}

fn dns() -> Keys {
    Keys::prefix(DNS_PREFIX.as_bytes())
}

/// The interval `from..to`. An empty `to` is unbounded.
fn interval(from: &str, to: &str) -> Keys {
    match to.as_bytes() {
        [] => Keys::From(from.as_bytes().into()),
        to => Keys::Between(from.as_bytes().into(), to.into()),
    }
}
