//! Takes repeated full backups. Each must be a point-in-time snapshot from after the command
//! started: every key appears once, in the right group, and no write appears without its
//! predecessors.

use super::caller::Caller;
use super::progress::WriterProgress;
use crate::client::number;
use crate::common::backup::stores;
use crate::common::{Cluster, sleep_up_to_ms};
use raftwerk_kv::KeyValue;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// The first backup that has ranges is restored, and then every nth.
const RESTORE_EVERY: usize = 10;

/// Takes and verifies backups until the workload stops. `keys` is the expected key count.
pub async fn take_and_verify(mut caller: Caller, keys: usize) {
    let shared = Arc::clone(&caller.shared);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let mut backups_with_ranges = 0;
    while shared.workload.is_running() {
        sleep_up_to_ms(&mut caller.worker.random, 1_000).await;
        caller.worker.fail_over().await;
        let before = shared.progress.last_acknowledged();
        let line = format!("backup {} --force --timeout=3", file.display());
        if !caller.command(&line).await.status.success() {
            shared.count("backups that failed");
            continue;
        }
        let saved = items(&file);
        assert_eq!(saved.len(), keys);
        for (writer, before) in shared.progress.writers.iter().zip(before) {
            assert_point_in_time(writer, &saved, before);
        }
        shared.count("backups");
        if saved.values().any(|(range, _)| !range.is_empty()) {
            if backups_with_ranges % RESTORE_EVERY == 0 {
                assert_eq!(restore(&mut caller, &file).await, saved);
                shared.count("restored backups");
            }
            backups_with_ranges += 1;
        }
    }
}

/// Maps each key in a backup to its range name (empty for `main`) and its value.
type Saved = BTreeMap<String, (String, KeyValue)>;

/// Reads a backup, and checks that each key is stored in the group that owns it.
fn items(file: &Path) -> Saved {
    let stores = stores(file);
    let mut saved = Saved::new();
    // The first store is `main`. Its header lists the ranges, whose stores follow in that order.
    let (main_preamble, _) = &stores[0];
    let ranges = &main_preamble.header.ranges;
    for (index, (_, items)) in stores.iter().enumerate() {
        let stored_in = index.checked_sub(1).map(|index| &ranges[index].name);
        for item in items {
            let key = String::from_utf8(item.key.to_vec()).unwrap();
            let owner = ranges
                .iter()
                .find(|saved_range| saved_range.from <= key && key < saved_range.to);
            assert_eq!(
                stored_in,
                owner.map(|saved_range| &saved_range.name),
                "the group of {key}"
            );
            saved.insert(key, (stored_in.cloned().unwrap_or_default(), item.clone()));
        }
    }
    saved
}

/// Checks that the backup shows the writer's keys as they were at one moment. `before` is the last
/// value that was acknowledged before the backup began, so that moment must not be earlier.
fn assert_point_in_time(writer: &WriterProgress, saved: &Saved, before: u64) {
    let values = writer.keys.iter().map(|key| {
        let (_range, item) = &saved[key];
        number(&item.value[..])
    });
    let values = Vec::from_iter(values);
    let highest = values.iter().copied().fold(before, u64::max);
    for (index, value) in values.iter().enumerate() {
        let keys = &writer.keys;
        // A writer puts consecutive numbers into its keys round-robin. With four keys and 9 as the
        // highest number, the keys must hold 8, 9, 6 and 7.
        let is_consistent = writer.index_of(*value) == index && value + keys.len() as u64 > highest;
        assert!(
            is_consistent,
            "a backup after {before} has {values:?} in {keys:?}"
        );
    }
}

/// Restores a backup to a new cluster and returns that cluster's contents.
async fn restore(caller: &mut Caller, file: &Path) -> Saved {
    let new = Cluster::start(1, &[]);
    new.leader_of(&[1]).await;
    caller.worker.client = new.client(1);
    for subcommand in ["restore", "backup --force"] {
        let line = format!("{subcommand} {} --timeout=60", file.display());
        assert!(caller.command(&line).await.status.success());
    }
    items(file)
}
