//! Adapts a full restore to an empty cluster that has ranges which the backup lacks.
//!
//! Such a range stays, and gets its keys from the backup's `main`, with copies of their leases, as if they
//! had migrated. If it conflicts with a range of the backup, it is removed: two groups number their leases
//! independently, so their keys cannot always be combined.

use super::full::{first_key, unfinished_restore_id};
use crate::base::output::{Failure, print_stderr};
use crate::client::backup_file::BackupFile;
use crate::client::endpoints::Endpoints;
use crate::client::ranges::with_range;
use crate::stores::range;
use raftwerk_disk::backup::{BackupError, BackupHeader, Preamble, SavedRange};
use raftwerk_kv::{Copies, Keys, Lease};
use raftwerk_wire::ranges::{KeyRange, MAIN, MAX_RANGES, RangeMap};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Makes the backup and the cluster agree on their ranges (shards), and returns the adapted backup.
///
/// The cluster may have ranges that the backup lacks. For each such range, the backup gets a new
/// store with the keys in the range's bounds. If the range conflicts with the backup's ranges, it is
/// removed from the cluster instead. A cluster that has keys of its own is left alone.
pub async fn adapt(
    endpoints: &Endpoints,
    file: &BackupFile,
    map: &RangeMap,
) -> Result<BackupFile, Failure> {
    let saved = &file.preamble.header.ranges;
    let mut additional = map.ranges.clone();
    additional.retain(|range| !saved.iter().any(|saved_range| saved_range.matches(range)));
    if additional.is_empty() {
        return Ok(file.clone());
    }
    // A cluster with keys cannot get a full restore, unless the keys come from an interrupted
    // restore. The rerun must then divide the backup in the same way as the first run.
    let is_empty = any_key(endpoints, map).await?.is_none();
    if !is_empty && unfinished_restore_id(endpoints).await?.is_none() {
        return Ok(file.clone());
    }
    // Keep each additional range that fits next to the backup's ranges. The others are removed, but
    // only from a cluster without keys.
    let mut kept = RangeMap::default();
    for range in additional {
        if saved.len() + kept.ranges.len() < MAX_RANGES && !conflicts(&range, saved) {
            kept.ranges.push(range);
        } else if is_empty {
            let name = &range.name;
            print_stderr(&format!(
                "removing the empty range {name}, which conflicts with the backup's ranges"
            ));
            range::remove(endpoints, name).await?;
        }
    }
    if kept.ranges.is_empty() {
        return Ok(file.clone());
    }
    partition(file, &kept)
        .map_err(|error| Failure::new("backup", format!("{}: {error}", file.name)))
}

/// A key of the cluster and the name of its group, unless all groups are empty.
pub async fn any_key<'a>(
    endpoints: &Endpoints,
    map: &'a RangeMap,
) -> Result<Option<(&'a str, String)>, Failure> {
    let ranges = map.ranges.iter().map(|range| range.name.as_str());
    for name in std::iter::once(MAIN).chain(ranges) {
        if let Some(key) = first_key(&with_range(endpoints, name)?).await? {
            return Ok(Some((name, key)));
        }
    }
    Ok(None)
}

/// Whether a range shares its name or any keys with one of the backup's ranges.
fn conflicts(range: &KeyRange, saved: &[SavedRange]) -> bool {
    saved.iter().any(|saved| {
        let first = saved.from.as_bytes().into();
        let keys = match saved.to.as_bytes() {
            [] => Keys::From(first),
            end => Keys::Between(first, end.into()),
        };
        saved.name == range.name || keys.overlap(&range.keys()).is_some()
    })
}

/// Moves the keys that belong to the ranges in `map` out of the backup's `main`, and copies each
/// lease to every store that uses it.
fn partition(file: &BackupFile, map: &RangeMap) -> Result<BackupFile, BackupError> {
    // There is one store per Raft group: first the default group, `main`, and then the ranges.
    const MAIN_STORE: usize = 0;
    let groups = Vec::from_iter(
        std::iter::once(raftwerk_wire::ranges::MAIN_GROUP)
            .chain(map.ranges.iter().map(|entry| entry.group)),
    );
    let store_of = |key: &[u8]| {
        let group = map.group_of(key);
        groups
            .iter()
            .position(|entry| *entry == group)
            .unwrap_or(MAIN_STORE)
    };
    let mut preambles = vec![Preamble::default(); groups.len()];
    // Count each store's keys, and collect the `(lease, store)` pairs that have a key.
    let mut leases_in_stores = BTreeSet::new();
    let mut reader = file.read()?;
    while let Some(item) = reader.next_key()? {
        let store = store_of(&item.key);
        preambles[store].header.keys += 1;
        leases_in_stores.insert((item.lease, store));
    }
    let header = &file.preamble.header;
    // A key can only be attached to a lease in its own store, so a lease may need several copies.
    // The copies find each other through *anchors*: keys that only serve as addresses. The store
    // that owns an anchor must have a copy. So a lease goes to each store that has one of its keys
    // or owns one of its anchors, and it also stays in `main`.
    for lease in &file.preamble.leases {
        let with_keys = leases_in_stores.range((lease.id, 0)..=(lease.id, usize::MAX));
        let mut lease_stores = BTreeSet::from_iter(with_keys.map(|(_, store)| *store));
        lease_stores.extend(lease.anchors().iter().map(|key| store_of(key)));
        lease_stores.insert(MAIN_STORE);
        let mut lease = lease.clone();
        // If several stores get a copy, the lease records one *anchor* for each: a key that this store
        // owns. A renewal or revocation is routed by these keys, and so reaches all copies.
        if lease_stores.len() > 1 {
            let anchors =
                Vec::from_iter(lease_stores.iter().map(|store| map.key_of(groups[*store])));
            // Unrelated leases in different stores can have the same ID, so copies also share a
            // second ID, the *mark*. A new mark is not random, because a rerun of the restore must
            // choose the same one.
            let header_hash = header.restore_id(/* random */ 0);
            let mark = lease.mark().unwrap_or(header_hash);
            // `link` takes the mark and the anchors from its argument, and keeps existing anchors.
            lease.link(&Lease {
                copies: Some(Arc::new(Copies { mark, anchors })),
                ..lease.clone()
            });
        }
        for store in lease_stores {
            preambles[store].leases.push(lease.clone());
        }
    }
    // Write the headers of the new range stores and of the reduced `main`.
    let mut added_ranges = Vec::new();
    for (store, range) in preambles[1..].iter_mut().zip(&map.ranges) {
        store.header.range.clone_from(&range.name);
        store.header.revision = header.revision;
        added_ranges.push(SavedRange {
            // `span` is the interval that a range was split from. The backup does not record one
            // for the added ranges.
            span: None,
            ..SavedRange::new(map, range, header.revision, store.header.keys)
        });
    }
    preambles[MAIN_STORE].users.clone_from(&file.preamble.users);
    preambles[MAIN_STORE].header = BackupHeader {
        keys: preambles[MAIN_STORE].header.keys,
        ranges: Vec::new(),
        ..header.clone()
    };
    // Distribute the keys, and then list the new stores after the ranges that the backup had.
    let mut new_stores = file.split(&preambles, store_of)?;
    let mut main = new_stores.remove(MAIN_STORE);
    main.preamble.header.ranges = [header.ranges.clone(), added_ranges].concat();
    main.ranges = [file.ranges.clone(), new_stores].concat();
    Ok(main)
}
