//! `restore`: restores a whole backup to an empty cluster (`full`), or on request writes its keys and
//! values into any cluster (`merge`).
//!
//! Nothing is written until the whole file has been verified. Keys that required authentication
//! become public only if the user accepts that (`protection`).

pub mod full;
mod layout;
pub mod leases;
mod merge;
pub mod protection;

use crate::base::encoding;
use crate::base::output::{Failure, Output};
use crate::client::ClientFlags;
use crate::client::backup_file::BackupFile;
use crate::client::endpoints::Endpoints;
use crate::client::ranges::{fetch_ranges, with_range};
use crate::stores::range;
use clap::Args;
use full::{NextRevision, Restore};
use protection::Exposure;
use raftwerk_disk::recover::LeaseCopies;
use raftwerk_wire::ranges::{MAIN, MAX_RANGES, RangeMap};
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

pub const HELP: &str = "\
Examples:
  raftwerk restore monday.backup
  raftwerk restore monday.backup --below restored/
  raftwerk restore etcd-snapshot.db --continue-revisions

The file is verified before anything is written. If the restore is interrupted, run it again.

A full restore needs a cluster without keys. It includes ranges, keys with their revisions, leases,
users, passwords and roles. The cluster keeps its own ranges unless they conflict with the backup's. It
appears empty and rejects writes until the restore completes. The revision then jumps forward, so
watchers must list their keys again. With --range, the same applies to one range other than main.

--keys-only, --below and --overwrite merge the backup into a cluster that has keys. A merge writes only
keys and values, with new revisions, and skips keys that have a lease in the backup or the cluster. If
keys that required authentication would become public, --keys-only or --allow-public is required. The
same applies to a backup that does not record whether they did.";

const CONSENT_FLAGS: &str =
    "--keys-only, or with --allow-public to keep revisions and leases if possible";

const MERGE_ADVICE: &str = "To merge only the keys and values, without leases and users, add \
                            --keys-only, --overwrite or --below PREFIX";

/// Flags of `raftwerk restore`.
#[derive(Debug, Args)]
pub struct RestoreFlags {
    /// File from `raftwerk backup` or `etcdctl snapshot save`, or `-` for standard input.
    #[arg(required_unless_present = "abort")]
    file: Option<PathBuf>,
    /// Merge, and prepend this prefix to every key.
    #[arg(long, value_name = "PREFIX", allow_hyphen_values = true)]
    below: Option<OsString>,
    /// Decode --below as base64.
    #[arg(long, requires = "below")]
    base64: bool,
    /// Merge if the cluster has keys, and replace those that have a different value.
    #[arg(long)]
    overwrite: bool,
    /// Merge only keys and values, even if the cluster is empty or the keys would become public.
    #[arg(long)]
    keys_only: bool,
    /// Accept that keys which required authentication become public.
    #[arg(long, conflicts_with = "abort")]
    allow_public: bool,
    /// Continue from the backup's revision so that watches can resume. Safe only if the old cluster
    /// accepted no writes after the backup; otherwise clients silently miss changes.
    #[arg(long, conflicts_with_all = ["below", "keys_only", "overwrite", "range"])]
    continue_revisions: bool,
    /// Continue at this revision instead of one derived from the clock. It must exceed every revision
    /// that clients have seen. Lua clients need revisions below 10^14.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(..1 << 53))]
    #[arg(conflicts_with_all = ["below", "keys_only", "overwrite", "range", "continue_revisions", "abort"])]
    revision: Option<u64>,
    /// Abort an interrupted restore so that the cluster accepts writes again.
    #[arg(long, conflicts_with_all = ["file", "below", "keys_only", "overwrite", "range", "continue_revisions"])]
    abort: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// `restore FILE`.
pub async fn restore(endpoints: &Endpoints, flags: &RestoreFlags) -> Result<Output, Failure> {
    let Some(path) = &flags.file else {
        return full::abort(endpoints).await;
    };
    let prefix = flags.below.as_deref().unwrap_or_default();
    if flags.overwrite && flags.below.is_some() && prefix.is_empty() {
        let message = "--below is empty, so --overwrite would replace the original keys. Nothing was \
                   changed; omit --below if this is intended";
        return Err(Failure::new("usage", message));
    }
    let prefix: Arc<[u8]> = encoding::bytes(prefix, flags.base64)?.into();
    // Verify the file before contacting the cluster, so that corruption is reported immediately.
    let file = BackupFile::open(path).map_err(|failure| Failure {
        detail: format!("{}. Nothing was changed", failure.detail),
        ..failure
    })?;
    // Find out whether the backup's keys would become readable without authentication.
    let exposure = Exposure::of(endpoints, &file).await?;
    let wants_keys_only = flags.keys_only || !prefix.is_empty();
    // A backup has one store (a set of keys and leases) per Raft group, and `--range` selects one.
    // If the backup has no store for that range, its first store can only be merged.
    let matching_store = match flags.client_flags.range.as_deref() {
        None => Some(&file),
        Some(name) => match store_for(&file, name)? {
            None if !wants_keys_only && !flags.overwrite => {
                // A mistyped range is the more likely cause, and any request reports it.
                full::first_key(endpoints).await?;
                return Err(no_full_restore_of(name, &file, exposure));
            }
            store => store,
        },
    };
    // Only a full restore of a whole cluster brings back the backup's users. After any other
    // restore, keys that required authentication may be public, which needs the user's consent.
    let leaves_authentication_unchanged =
        wants_keys_only || flags.client_flags.range.is_some() || !file.enables_authentication();
    if leaves_authentication_unchanged {
        let is_accepted = flags.keys_only || flags.allow_public;
        exposure.check(is_accepted, CONSENT_FLAGS)?;
    }
    let file = matching_store.unwrap_or(&file);
    let mut output = if matching_store.is_some() && !wants_keys_only {
        full_or_merge(endpoints, file, flags, exposure).await?
    } else {
        merge::merge(
            &targets(endpoints, file, flags).await?,
            &prefix,
            flags.overwrite,
        )
        .await?
    };
    let header = &file.preamble.header;
    output.json["revision"] = header.revision.into();
    output.json["cluster"] = header.cluster.clone().into();
    output.json["omitted_entries"] = header.omitted_entries.into();
    let notes = Vec::from_iter(output.note.into_iter().chain(file.warnings()));
    output.note = (!notes.is_empty()).then(|| notes.join("\n"));
    Ok(output)
}

/// Selects the store for `--range name` from a backup, which has one store per Raft group. If no
/// store has that name, `None` tells the caller to use the backup's first store. That is allowed if
/// `name` is `main`, whose store comes first and has no name, or if the backup has only one store.
fn store_for<'a>(file: &'a BackupFile, name: &str) -> Result<Option<&'a BackupFile>, Failure> {
    match file.of_range(name) {
        Some(store) => Ok(Some(store)),
        None if name == MAIN || file.ranges.is_empty() => Ok(None),
        None => {
            let message = format!(
                "{} has no range {name}; `raftwerk inspect` lists its ranges. Nothing was changed",
                file.name
            );
            Err(Failure::new("backup", message))
        }
    }
}

/// The error for a `--range` that can only get a merge, because the backup has no store of that name.
fn no_full_restore_of(range: &str, file: &BackupFile, exposure: Exposure) -> Failure {
    let obstacle = match range {
        MAIN => "main can be restored in full only with its whole cluster".to_string(),
        _ => format!("{} is not a backup of range {range}", file.name),
    };
    let message = format!(
        "{obstacle}. Nothing was changed\nFor a full restore, use an empty cluster and omit --range\n{}",
        merge_advice(exposure)
    );
    Failure::new("not_possible", message)
}

/// Says how to request a merge. `--keys-only` also accepts public keys, so that must be said too.
fn merge_advice(exposure: Exposure) -> String {
    let risk = match exposure {
        Exposure::Unchanged => "",
        Exposure::Public => ". Enable authentication first, or keys that required it become public",
        Exposure::Unknown => {
            ". The keys would be public, because this cluster has authentication disabled"
        }
    };
    format!("{MERGE_ADVICE}{risk}")
}

/// Pairs each store of a backup with the endpoints to which its keys are written.
///
/// Normally the endpoints select no range, and the cluster routes each key by the ranges' bounds.
/// But a range can also hold keys outside its bounds, which routing would send elsewhere. So if the
/// cluster has the same range as the backup, and no prefix is added, the endpoints select that range.
async fn targets<'a>(
    endpoints: &Endpoints,
    file: &'a BackupFile,
    flags: &RestoreFlags,
) -> Result<Vec<(Endpoints, &'a BackupFile)>, Failure> {
    let mut targets = vec![(endpoints.clone(), file)];
    if flags.client_flags.range.is_some() || file.ranges.is_empty() {
        return Ok(targets);
    }
    let cluster_ranges = fetch_ranges(endpoints).await?.map.ranges;
    let has_no_prefix = flags.below.as_ref().is_none_or(|below| below.is_empty());
    for (saved, store) in file.preamble.header.ranges.iter().zip(&file.ranges) {
        if has_no_prefix && cluster_ranges.iter().any(|range| saved.matches(range)) {
            targets.push((with_range(endpoints, &saved.name)?, store));
        } else {
            targets.push((endpoints.clone(), store));
        }
    }
    Ok(targets)
}

/// Restores the whole backup. If the cluster is not empty, it fails, or merges with `--overwrite`.
async fn full_or_merge(
    endpoints: &Endpoints,
    file: &BackupFile,
    flags: &RestoreFlags,
    exposure: Exposure,
) -> Result<Output, Failure> {
    let highest = file.preamble.header.highest_revision();
    let start = match flags.revision {
        Some(chosen) if chosen <= highest => {
            let message = format!(
                "--revision must exceed the backup's revision, {highest}. Nothing was changed"
            );
            return Err(Failure::new("usage", message));
        }
        Some(chosen) => NextRevision::Chosen(chosen),
        None if flags.continue_revisions => NextRevision::Seamless,
        None => NextRevision::Clock,
    };
    if let Some((restore, file)) = begin(endpoints, file, flags).await? {
        return restore.complete(&file, start).await;
    }
    if !flags.overwrite {
        return Err(not_empty(endpoints, flags, exposure).await?);
    }
    // A merge does not bring back the backup's users.
    if flags.client_flags.range.is_none() && file.enables_authentication() {
        let remedy = "--keys-only. Only an empty cluster gets the backup's users";
        exposure.check(flags.allow_public, remedy)?;
    }
    let targets = targets(endpoints, file, flags).await?;
    let no_prefix: Arc<[u8]> = Arc::default();
    merge::merge(&targets, &no_prefix, flags.overwrite).await
}

/// The error for a cluster that has rejected a full restore. It names a key that is in the way.
async fn not_empty(
    endpoints: &Endpoints,
    flags: &RestoreFlags,
    exposure: Exposure,
) -> Result<Failure, Failure> {
    let map = fetch_ranges(&endpoints.in_range(None)).await?.map;
    let selected = flags.client_flags.range.as_deref();
    let found = match selected {
        Some(name) => full::first_key(endpoints).await?.map(|key| (name, key)),
        None => layout::any_key(endpoints, &map).await?,
    };
    let Some((group, key)) = found else {
        let message = "keys were being written or migrated, which prevents a full restore. Nothing \
                       was changed. Stop all clients, and try again";
        return Ok(Failure::new("not_empty", message));
    };
    let owner = match map.ranges.is_empty() {
        true => "the cluster".to_string(),
        false if group == MAIN => "the cluster's main group".to_string(),
        false => format!("range {group}"),
    };
    let empty_target = match selected {
        Some(_) => "delete the range's keys",
        None => "use an empty cluster",
    };
    let mut message = format!(
        "{owner} already has keys, such as \"{}\". Nothing was changed\n\
         For a full restore, stop all clients and {empty_target}",
        encoding::escape_bytes(key.as_bytes())
    );
    // A merge cannot choose its revisions.
    if flags.revision.is_none() && !flags.continue_revisions {
        message += &format!("\n{}", merge_advice(exposure));
    }
    Ok(Failure::new("not_empty", message))
}

/// Begins a full restore, unless the cluster is not empty. Also returns the backup, adapted to the
/// cluster's ranges and leases.
async fn begin(
    endpoints: &Endpoints,
    file: &BackupFile,
    flags: &RestoreFlags,
) -> Result<Option<(Restore, BackupFile)>, Failure> {
    let attempt = async |file: BackupFile| {
        let started = Restore::begin(endpoints, &file, /* migration_id */ None).await?;
        Ok::<_, Failure>(started.map(|restore| (restore, file)))
    };
    if let Some(name) = &flags.client_flags.range {
        return attempt(with_shared_leases(endpoints, file, name).await?).await;
    }
    let mut map = fetch_ranges(endpoints).await?.map;
    // A new cluster may still be creating the ranges of its `--ranges` flag. A range that appears
    // after `map` was read makes the attempt fail, although there are no keys. In that case, retry
    // with the new map for as long as the set of ranges keeps changing.
    for _ in 0..MAX_RANGES {
        let started = attempt(layout::adapt(endpoints, file, &map).await?).await?;
        if started.is_some() || full::first_key(endpoints).await?.is_some() {
            return Ok(started);
        }
        let earlier_map = std::mem::replace(&mut map, range::wait_for_migration(endpoints).await?);
        if layout_fingerprint(&earlier_map) == layout_fingerprint(&map) {
            break;
        }
    }
    Ok(None)
}

/// A fingerprint of the range map that changes whenever a range is added or removed, but not when
/// replicas move.
fn layout_fingerprint(map: &RangeMap) -> (usize, u64, bool) {
    (
        map.ranges.len(),
        map.migration_count,
        map.migration.is_some(),
    )
}

/// Prepares the backup for a restore of the single range `name`, which replaces that range's leases.
///
/// A *shared* lease has keys in several Raft groups, and a copy in each group. The copies refer to
/// each other, so that a renewal or revocation reaches all of them. The restore must not break those
/// references. So this adds the range's current shared leases to the backup, and makes the backup's
/// leases refer to their copies in the other groups.
async fn with_shared_leases(
    endpoints: &Endpoints,
    file: &BackupFile,
    name: &str,
) -> Result<BackupFile, Failure> {
    let mut file = file.clone();
    let view = fetch_ranges(&endpoints.in_range(None)).await?;
    if let Some(range) = view.map.named(name) {
        // After an interrupted `range recover`, the range is empty and has no leases to keep.
        if !view.awaits_keys(range) {
            file.preamble
                .leases
                .extend(leases::shared_in(endpoints, name).await);
        }
        let leases_of = async |group| leases::shared_in(endpoints, view.map.name_of(group)).await;
        let copies = LeaseCopies::collect(&view, range.group, leases_of).await;
        file.preamble.leases = copies.relink(&view.map, range.group, file.preamble.leases);
    }
    Ok(file)
}
