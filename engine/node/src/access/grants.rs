//! What a set of roles permits, merged into sorted intervals so that a check is a binary search.

use super::Permission;
use raftwerk_kv::{Keys, Payload};
use raftwerk_wire::access::PermissionType;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex};

#[derive(Debug, PartialEq, Eq)]
struct Interval {
    first: Vec<u8>,
    /// The first key after the interval, or `None` if it is unbounded.
    end: Option<Vec<u8>>,
}

/// The keys that some roles may read, and those that they may write. No two intervals of a list touch.
#[derive(Debug, PartialEq, Eq)]
pub struct Grants {
    read: Vec<Interval>,
    write: Vec<Interval>,
}

impl Grants {
    pub(super) fn of<'a>(permissions: impl IntoIterator<Item = &'a Permission>) -> Grants {
        let mut sorted = Vec::from_iter(permissions);
        sorted.sort_by_key(|permission| &permission.key);
        Grants {
            read: merge(&sorted, PermissionType::Read),
            write: merge(&sorted, PermissionType::Write),
        }
    }

    /// The first key at or after `from` that lacks this permission, if any does.
    pub(super) fn first_denied<'a>(
        &'a self,
        right: PermissionType,
        from: &'a [u8],
    ) -> Option<&'a [u8]> {
        // The smallest valid key is a single zero byte.
        let from = from.max(&[0]);
        let search = |intervals: &'a [Interval]| {
            let begun = intervals.partition_point(|interval| interval.first[..] <= *from);
            match intervals[..begun].last() {
                Some(interval) => Some(interval.end.as_deref()?.max(from)),
                None => Some(from),
            }
        };
        match right {
            PermissionType::Read => search(&self.read),
            PermissionType::Write => search(&self.write),
            PermissionType::ReadWrite => [search(&self.read), search(&self.write)]
                .into_iter()
                .flatten()
                .min(),
        }
    }

    /// The parts of `keys` that may be read, in order.
    pub(super) fn readable(&self, keys: &Keys) -> Vec<Keys> {
        let first = &keys.first()[..];
        let before = |interval: &Interval| interval.end.as_deref().is_some_and(|end| end <= first);
        let overlap = |interval: &Interval| {
            let first = Payload::from(&interval.first[..]);
            match &interval.end {
                Some(end) => Keys::Between(first, end[..].into()).overlap(keys),
                None => Keys::From(first).overlap(keys),
            }
        };
        let rest = &self.read[self.read.partition_point(before)..];
        rest.iter().map_while(overlap).collect()
    }
}

fn merge(sorted: &[&Permission], right: PermissionType) -> Vec<Interval> {
    let mut merged = Vec::<Interval>::new();
    for permission in sorted {
        // As in etcd, an empty end covers one key, and a single zero byte is unbounded.
        let end = match permission.end[..] {
            [] => Some([&permission.key[..], &[0]].concat()),
            [0] => None,
            _ => Some(permission.end.clone()),
        };
        let is_empty = end.as_ref().is_some_and(|end| *end <= permission.key);
        if is_empty || ![right, PermissionType::ReadWrite].contains(&permission.right) {
            continue;
        }
        match merged.last_mut() {
            Some(Interval { end: None, .. }) => break,
            Some(Interval { end: last_end, .. }) if last_end.as_ref() >= Some(&permission.key) => {
                if end.is_none() || end > *last_end {
                    *last_end = end;
                }
            }
            _ => merged.push(Interval {
                first: permission.key.clone(),
                end,
            }),
        }
    }
    merged
}

/// The [`Grants`] of each set of roles that has been checked. It is local state: a clone starts empty,
/// and it takes no part in comparisons.
#[derive(Default)]
pub(super) struct GrantCache(Mutex<BTreeMap<BTreeSet<String>, Arc<Grants>>>);

impl GrantCache {
    pub fn get(
        &self,
        names: &BTreeSet<String>,
        roles: &BTreeMap<String, Vec<Permission>>,
    ) -> Arc<Grants> {
        let mut cache = self.0.lock().expect("merging does not panic");
        if let Some(grants) = cache.get(names) {
            return Arc::clone(grants);
        }
        let permissions = names.iter().filter_map(|name| roles.get(name)).flatten();
        let grants = Arc::new(Grants::of(permissions));
        cache.insert(names.clone(), Arc::clone(&grants));
        grants
    }
}

impl Clone for GrantCache {
    fn clone(&self) -> GrantCache {
        GrantCache::default()
    }
}

impl PartialEq for GrantCache {
    fn eq(&self, _: &GrantCache) -> bool {
        true
    }
}

impl Eq for GrantCache {}

impl fmt::Debug for GrantCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(cache)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const RIGHTS: [PermissionType; 3] = [
        PermissionType::Read,
        PermissionType::Write,
        PermissionType::ReadWrite,
    ];

    /// The definition: walks through all permissions in key order.
    fn scan(permissions: &[Permission], right: PermissionType, from: &[u8]) -> Option<Vec<u8>> {
        if right == PermissionType::ReadWrite {
            let each = RIGHTS[..2]
                .iter()
                .filter_map(|right| scan(permissions, *right, from));
            return each.min();
        }
        let mut cursor = from.max(&[0]).to_vec();
        for permission in permissions {
            if permission.key <= cursor
                && [right, PermissionType::ReadWrite].contains(&permission.right)
            {
                cursor = cursor.max(match permission.end[..] {
                    [] => [&permission.key[..], &[0]].concat(),
                    [0] => return None,
                    _ => permission.end.clone(),
                });
            }
        }
        Some(cursor)
    }

    /// Few short keys, so that intervals often touch, overlap, or are empty.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(0..4u8, 0..3)
    }

    proptest! {
        #[test]
        fn search_agrees_with_a_scan(
            mut granted in prop::collection::vec((key(), key(), 0..3usize), 0..8),
            (first, end) in (key(), key()),
            probes in prop::collection::vec(key(), 16),
        ) {
            granted.sort();
            let permission = |(key, end, right): (_, _, usize)| Permission { key, end, right: RIGHTS[right] };
            let permissions = Vec::from_iter(granted.into_iter().map(permission));
            let grants = Grants::of(permissions.iter().rev());
            let asked = Keys::Between(first[..].into(), end[..].into());
            let readable = grants.readable(&asked);
            for key in probes.iter().filter(|key| !key.is_empty()) {
                for right in RIGHTS {
                    let found = grants.first_denied(right, key).map(<[u8]>::to_vec);
                    prop_assert_eq!(found, scan(&permissions, right, key));
                }
                let may_read = scan(&permissions, PermissionType::Read, key).as_ref() != Some(key);
                let parts = readable.iter().filter(|part| part.contains(key)).count();
                prop_assert_eq!(parts, usize::from(may_read && asked.contains(key)));
            }
        }
    }
}
