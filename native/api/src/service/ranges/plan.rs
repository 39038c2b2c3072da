//! Validates a range change against the data that it would move.

use super::Ranges;
use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::messages::ForwardedOperation;
use raftwerk_kv::{Keys, Range, Store};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::metrics::{format_size, pluralize};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{Migration, MigrationSize, RangeChange, range_keys, subtract};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The current keys of a group, inside and outside some intervals.
#[derive(Default, Serialize, Deserialize)]
pub struct Usage {
    inside: Amount,
    outside: Amount,
    /// The quota of the node that measured them.
    quota: Option<u64>,
}

#[derive(Default, Serialize, Deserialize)]
struct Amount {
    keys: u64,
    bytes: u64,
    first_key: Option<String>,
}

impl Amount {
    fn of(store: &Store, parts: Vec<Keys>) -> Amount {
        let mut amount = Amount::default();
        for part in parts {
            if amount.first_key.is_none() {
                let first = store.read(&Range {
                    limit: 1,
                    ..Range::of(part.clone())
                });
                let first = first.ok().and_then(|mut found| found.items.pop());
                amount.first_key = first.map(|item| String::from_utf8_lossy(&item.key).into());
            }
            for length in store.lengths_read(&Range::of(part)) {
                amount.keys += 1;
                amount.bytes += length as u64;
            }
        }
        amount
    }
}

/// Measures a group's keys inside and outside `intervals`, on one of its replicas.
pub async fn usage(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    intervals: Vec<Keys>,
) -> Result<Served<Usage>, ApiError> {
    let operation = ForwardedOperation::Usage(intervals.clone());
    let quota = group.node.quota_bytes;
    let measure = move |store: &Store| Usage {
        outside: Amount::of(store, subtract(&[Keys::all()], &intervals)),
        inside: Amount::of(store, intervals),
        quota,
    };
    group.compute(origin, &operation, measure).await
}

/// The migration that a change would start.
pub async fn plan(ranges: &Ranges, change: &RangeChange) -> Result<Option<Migration>, ApiError> {
    ranges.groups.main.fetch_latest_settings().await?;
    let Some(mut migration) = ranges.view().await?.plan(change).map_err(impossible)? else {
        return Ok(None);
    };
    migration.size = Some(checked_size(ranges, &migration).await?);
    Ok(Some(migration))
}

/// Measures the keys that a migration would move. For a merge, fails if it would lose keys or
/// exceed the quota.
async fn checked_size(ranges: &Ranges, migration: &Migration) -> Result<MigrationSize, ApiError> {
    let source = usage_of(ranges, &migration.source, migration).await?;
    let mut target = Usage::default();
    if migration.is_merge() {
        target = usage_of(ranges, &migration.target, migration).await?;
        // Apply the lower of two quotas: that of the node that measured the target, and this
        // node's.
        target.quota = target
            .quota
            .into_iter()
            .chain(ranges.node.quota_bytes)
            .min();
        check_merge(migration, &source, &target).map_err(impossible)?;
    }
    Ok(MigrationSize {
        keys: source.inside.keys,
        bytes: source.inside.bytes,
        target_bytes: target.outside.bytes + source.inside.bytes,
    })
}

async fn usage_of(ranges: &Ranges, name: &str, migration: &Migration) -> Result<Usage, ApiError> {
    let group = ranges
        .groups
        .named(name.as_bytes(), /* forwarded */ false)
        .await?;
    let parts = range_keys(&migration.from, &migration.to);
    Ok(usage(&group, RequestContext::NODE, parts).await?.result)
}

/// Why the stored data prevents a merge.
#[derive(Debug)]
enum MergeError {
    KeysOutsideBounds {
        range: String,
        example: String,
        count: u64,
    },
    OverQuota {
        range: String,
        bytes: u64,
        quota: u64,
    },
}

impl fmt::Display for MergeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MergeError::KeysOutsideBounds {
                range,
                example,
                count,
            } => write!(
                f,
                "{range} has keys outside its bounds, such as {example:?}, and the merge would \
                 lose {}; review them with `raftwerk list --range {range}`",
                pluralize(*count, "key")
            ),
            MergeError::OverQuota {
                range,
                bytes,
                quota,
            } => write!(
                f,
                "{range} would hold {} with a quota of {}, so it would reject new data; \
                 delete keys or raise --quota-bytes first",
                format_size(*bytes),
                format_size(*quota)
            ),
        }
    }
}

fn check_merge(migration: &Migration, source: &Usage, target: &Usage) -> Result<(), MergeError> {
    // A merge would lose the source's keys outside the migrated interval, and the target's keys
    // inside it.
    for (name, lost) in [
        (&migration.source, &source.outside),
        (&migration.target, &target.inside),
    ] {
        if let Some(key) = &lost.first_key {
            return Err(MergeError::KeysOutsideBounds {
                range: name.clone(),
                example: key.clone(),
                count: lost.keys,
            });
        }
    }
    let merged_bytes = target.outside.bytes + source.inside.bytes;
    match target.quota {
        // A merge that adds no keys is allowed even if the target is already over its quota.
        Some(quota) if merged_bytes >= quota && source.inside.keys > 0 => {
            Err(MergeError::OverQuota {
                range: migration.target.clone(),
                bytes: merged_bytes,
                quota,
            })
        }
        _ => Ok(()),
    }
}

fn impossible(message: impl fmt::Display) -> ApiError {
    ApiError::new(
        ErrorKind::NotPossible,
        format!("{message}. Nothing was changed"),
    )
}
