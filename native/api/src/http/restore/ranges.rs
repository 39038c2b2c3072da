//! Restores the ranges of a backup.
//!
//! Ranges are added before the import of `main` begins, because none can be added during it. Their
//! imports finish just before that of `main`, in the same request. Their keys are therefore never
//! visible before the users are active, and `main` keeps importing while any work remains.

use super::{encode_entry, propose};
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::{GroupRouter, Scope, old_map};
use crate::service::ranges::Ranges;
use crate::service::{Context, Internal, Operation};
use futures_util::future::try_join_all;
use raftwerk_disk::backup::SavedRange;
use raftwerk_kv::{ImportStep, Keys};
use raftwerk_net::problem::ApiError;

use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::RangeChange;

/// Checks that the cluster has no keys and no ranges outside the backup, then adds the missing
/// ranges.
///
/// Each store would itself reject a restore while it has keys, but the added ranges would remain.
pub async fn prepare(
    groups: &GroupRouter,
    ranges: &Ranges,
    saved: &[SavedRange],
) -> Result<(), ApiError> {
    let main = groups.main.linearizable_store().await?;
    let existing = groups.node.settings().ranges.ranges.clone();
    let mut is_restorable = main.keys() == 0;
    // Each existing range must be in the backup, and be empty. A recovered range that is waiting
    // for its keys also qualifies: its count is `None`, which is less than `Some(0)`.
    for range in &existing {
        is_restorable = is_restorable
            && saved.iter().any(|saved_range| saved_range.matches(range))
            && count_keys(&groups.for_range(range, /* forwarded */ false)).await? <= Some(0);
    }
    if !is_restorable && main.is_importing() {
        let message = "an interrupted restore left keys or other ranges behind. Nothing was done. \
                   Complete it with the original backup, restore to a new cluster, or run \
                   `raftwerk restore --abort` and then restore with --keys-only";
        return Err(ApiError::new(ErrorKind::NotPossible, message));
    }
    if !is_restorable {
        let message =
            "the cluster has keys, or ranges that are not in the backup. Nothing was done";
        return Err(ApiError::new(ErrorKind::NotEmpty, message));
    }
    if saved.len() > existing.len() && main.is_importing() {
        // No range can be added during the import that an interrupted restore has left behind.
        abort_in(&groups.main).await?;
    }
    for range in saved {
        // Automatic replica placement may change the range map at the same time. `request` retries
        // the operation after such a conflict.
        groups
            .request(&Internal(Scope::ByKeys), &AddRange(ranges, range))
            .await?;
    }
    Ok(())
}

/// Adds a range (shard) from a backup to the range map, unless it exists.
struct AddRange<'a>(&'a Ranges, &'a SavedRange);

impl Operation for AddRange<'_> {
    type Reply = ();

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let groups = cx.groups;
        let AddRange(ranges, saved) = self;
        let SavedRange { name, from, to, .. } = SavedRange::clone(saved);
        let change = RangeChange::Add { name, from, to };
        // If `main` has ever been written, add the range through a key migration, which preserves
        // its revisions. A new cluster (revision 1) has none to preserve, so the range is added
        // directly to the map below.
        if groups.main.linearizable_store().await?.revision() > 1 {
            ranges.change(change.clone()).await?;
            ranges.wait_briefly_for_migration().await;
        }
        let view = ranges.view().await?;
        // A key migration is still running. This error makes the router retry the operation.
        if view.map.migration.is_some() {
            return Err(old_map());
        }
        let impossible = |err| {
            ApiError::new(
                ErrorKind::NotPossible,
                format!("{err}. No keys were restored"),
            )
        };
        let mut next_map = view.map.clone();
        // `view.request` only computes how the map must change. It returns `None` if the range
        // already exists, for example because the migration above has added it.
        if let Some(decision) = view.request(&change).map_err(impossible)? {
            next_map.apply(&decision);
        }
        // `span` is the larger key interval that the range was once split from. The range rejects
        // the keys of that interval that are outside its bounds. Older backups have no `span`.
        for range in next_map
            .ranges
            .iter_mut()
            .filter(|range| saved.matches(range))
        {
            range.span = saved.span.clone().or(range.span.take());
        }
        if next_map == view.map {
            return Ok(());
        }
        next_map.generation = view.map.generation + 1;
        ranges.propose(next_map).await
    }
}

/// Prepares a range that was recreated after losing its quorum for the restore of its keys.
///
/// If keys were migrating into the range, the source group deletes them once the restore is done.
/// The client must therefore confirm that the restore includes those keys, by passing the
/// migration's ID as `included_migration`.
pub async fn prepare_range(
    groups: &GroupRouter,
    group: &GroupHandle,
    included_migration: Option<u64>,
) -> Result<(), ApiError> {
    groups.main.fetch_latest_settings().await?;
    let map = &groups.node.settings().ranges;
    let range = map.group(group.number()).ok_or_else(old_map)?;
    if let Some(state) = map.incoming_migration(range.group)
        && included_migration != Some(state.id)
    {
        let name = &range.name;
        let source = map.name_of(state.source);
        let message = format!(
            "keys are migrating from {source} to {name}, and this restore could lose them. \
             Nothing was done. If {name} is being recovered, run `raftwerk range recover {name} \
             --from FILE`, which includes those keys; otherwise try again after the migration"
        );
        return Err(ApiError::new(ErrorKind::NotPossible, message));
    }
    // The recreated range starts with an empty store. Tell that store which keys have migrated to
    // other groups, so that it rejects them.
    match map.after_recovery(range) {
        Some(command) => group.execute(command).await.map(drop),
        None => Ok(()),
    }
}

/// Finishes the imports of these ranges, each with its key count and revision.
pub async fn finish(groups: &GroupRouter, id: u64, ranges: &[SavedRange]) -> Result<(), ApiError> {
    let finished = ranges.iter().map(|range| async move {
        let group = groups
            .named(range.name.as_bytes(), /* forwarded */ false)
            .await?;
        let keys = range.keys;
        let revision = range.revision;
        let entry = encode_entry(id, ImportStep::Finish { keys, revision })?;
        propose(&group, RequestContext::NODE, &entry)
            .await
            .map(drop)
    });
    try_join_all(Vec::from_iter(finished)).await.map(drop)
}

/// Aborts the imports of all ranges that have no visible keys.
///
/// A range that was recreated after losing its quorum has no key count until it is restored. It is
/// skipped, because an abort would make it appear empty instead of unavailable.
pub async fn abort(groups: &GroupRouter) -> Result<(), ApiError> {
    groups.main.fetch_latest_settings().await?;
    for range in &groups.node.settings().ranges.ranges {
        let group = groups.for_range(range, /* forwarded */ false);
        if count_keys(&group).await? == Some(0) {
            abort_in(&group).await?;
        }
    }
    Ok(())
}

/// Aborts any import in `group`. An abort needs no import ID, so it passes 0.
async fn abort_in(group: &GroupHandle) -> Result<(), ApiError> {
    let entry = encode_entry(0, ImportStep::Abort)?;
    propose(group, RequestContext::NODE, &entry).await.map(drop)
}

/// A range's key count, or `None` if it was recreated after losing its quorum and is still waiting
/// for its keys.
pub async fn count_keys(group: &GroupHandle) -> Result<Option<u64>, ApiError> {
    match group.count_keys(Keys::all()).await {
        Ok(count) => Ok(Some(count)),
        Err(error) if error.kind() == ErrorKind::Restoring => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces the group of a range that has lost its quorum with a new one, which waits for a
/// restore.
pub struct Recover<'a>(pub &'a Ranges);

impl Operation for Recover<'_> {
    type Reply = ();

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let groups = cx.groups;
        let group = cx.group;
        let ranges = self.0;
        let impossible = |reason: &str| {
            let message = format!("{reason}. Nothing was changed");
            ApiError::new(ErrorKind::NotPossible, message)
        };
        groups.main.fetch_latest_settings().await?;
        let view = ranges.view().await?;
        let range = view.map.group(group.number());
        let range = range.ok_or_else(|| {
            impossible(
                "specify a range; to recover main, use `raftwerk \
                                                recover`",
            )
        })?;
        if !view.has_lost_majority(range) {
            return match count_keys(group).await? {
                // The range is already waiting for its keys, so this request is a retry.
                None => Ok(()),
                Some(_) => Err(impossible(&format!("range {} has a majority", range.name))),
            };
        }
        let next_map = view
            .recover(range)
            .map_err(|err| impossible(&err.to_string()))?;
        ranges.propose(next_map).await
    }
}
