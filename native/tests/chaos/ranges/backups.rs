//! Backups of the whole cluster, one after the other. Each must be one moment after its command began:
//! it has every key once, in the right group, and no value of a writer without the ones before.

use super::caller::Caller;
use super::ledger::Chain;
use crate::client::number;
use crate::common::backup::stores;
use crate::common::{Cluster, random_delay};
use raftwerk_kv::KeyValue;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// The first backup with ranges is restored, and then one in so many.
const RESTORE_EVERY: usize = 10;

/// `keys` is how many the cluster has.
pub async fn take(mut caller: Caller, keys: usize) {
    let (scene, folder) = (Arc::clone(&caller.scene), tempfile::tempdir().unwrap());
    let (file, mut with_ranges) = (folder.path().join("backup"), 0);
    while scene.workload.is_running() {
        random_delay(&mut caller.worker.random, 1_000).await;
        caller.worker.fail_over().await;
        let before = scene.ledger.done();
        let line = format!("backup {} --force --timeout=3", file.display());
        if !caller.command(&line).await.status.success() {
            scene.count("backups that failed");
            continue;
        }
        let saved = items(&file);
        assert_eq!(saved.len(), keys);
        for (chain, before) in scene.ledger.chains.iter().zip(before) {
            assert_one_moment(chain, &saved, before);
        }
        scene.count("backups");
        if saved.values().any(|(range, _)| !range.is_empty()) {
            if with_ranges % RESTORE_EVERY == 0 {
                assert_eq!(restore(&mut caller, &file).await, saved);
                scene.count("restored backups");
            }
            with_ranges += 1;
        }
    }
}

/// The keys of a backup, each with its range; that is empty for `main`.
type Saved = BTreeMap<String, (String, KeyValue)>;

fn items(file: &Path) -> Saved {
    let (stores, mut saved) = (stores(file), Saved::new());
    let ranges = &stores[0].0.head.ranges;
    for (index, (_, items)) in stores.iter().enumerate() {
        let own = index.checked_sub(1).map(|index| &ranges[index].name);
        for item in items {
            let key = String::from_utf8(item.key.to_vec()).unwrap();
            let owner = ranges.iter().find(|it| it.from <= key && key < it.to);
            assert_eq!(own, owner.map(|it| &it.name), "the group of {key}");
            saved.insert(key, (own.cloned().unwrap_or_default(), item.clone()));
        }
    }
    saved
}

fn assert_one_moment(chain: &Chain, saved: &Saved, before: u64) {
    let values = chain.keys.iter().map(|key| number(&saved[key].1.value[..]));
    let values = Vec::from_iter(values);
    let done = values.iter().copied().fold(before, u64::max);
    for (index, value) in values.iter().enumerate() {
        let keys = &chain.keys;
        let fits = chain.index_of(*value) == index && value + keys.len() as u64 > done;
        assert!(fits, "a backup after {before} has {values:?} in {keys:?}");
    }
}

/// Restores a file to a new cluster, and returns what that has then.
async fn restore(caller: &mut Caller, file: &Path) -> Saved {
    let new = Cluster::start(1, &[]);
    new.leader_of(&[1]).await;
    caller.worker.client = new.client(1);
    for verb in ["restore", "backup --force"] {
        let line = format!("{verb} {} --timeout=60", file.display());
        assert!(caller.command(&line).await.status.success());
    }
    items(file)
}
