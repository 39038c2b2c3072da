//! Finds the largest folders in all groups.

use super::group::{GroupHandle, Located, RequestContext, STALE_READ, Served};
use super::groups::GroupRouter;
use super::messages::ForwardedOperation;
use crate::limits::FOLDERS_TIMEOUT;
use futures_util::future::join_all;
use raftwerk_kv::{Folder, Payload, Store};
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::ranges::MAIN;
use raftwerk_wire::top::MAX_ROWS;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::timeout;

/// A group reports more folders than are listed, because a folder may have keys in several groups.
const FOLDERS_PER_GROUP: usize = 2 * MAX_ROWS;

/// The size of a prefix, and its largest entries.
#[derive(Default, Serialize, Deserialize)]
pub struct Folders {
    pub keys: u64,
    pub bytes: u64,
    /// Largest first.
    pub largest: Vec<Folder>,
}

/// Measures a prefix in one group, at any replica. It needs no leader.
pub async fn of_group(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    prefix: Payload,
) -> Result<Served<Folders>, ApiError> {
    let operation = ForwardedOperation::Folders(prefix.clone());
    let measure = move |store: Box<Store>| {
        let Folder { keys, bytes, .. } = store.folder(&prefix);
        let largest = store.largest_folders(&prefix, FOLDERS_PER_GROUP);
        Folders {
            keys,
            bytes,
            largest,
        }
    };
    match group.locate(origin, STALE_READ, &operation).await? {
        Located::Remote(found) => Ok(found),
        Located::Local(found) => background::run(move || found.map(measure)).await,
    }
}

/// Measures a prefix in all groups. Also returns the names of those that could not be read.
pub async fn of_cluster(
    groups: &GroupRouter,
    prefix: &[u8],
    limit: usize,
) -> (Folders, Vec<String>) {
    let mut all = vec![(MAIN.to_string(), Arc::clone(&groups.main))];
    for range in &groups.node.settings().ranges.ranges {
        all.push((
            range.name.clone(),
            groups.for_range(range, /* forwarded */ false),
        ));
    }
    let mut reads = Vec::new();
    for (_, group) in &all {
        reads.push(timeout(
            FOLDERS_TIMEOUT,
            of_group(group, RequestContext::NODE, prefix.into()),
        ));
    }
    let results = join_all(reads).await;
    let mut total = Folders::default();
    let mut missing = Vec::new();
    let mut sums = BTreeMap::<Payload, Folder>::new();
    for ((name, _), result) in all.into_iter().zip(results) {
        let Ok(Ok(Served { result: part, .. })) = result else {
            missing.push(name);
            continue;
        };
        total.keys += part.keys;
        total.bytes += part.bytes;
        for folder in part.largest {
            let add = |sum: &mut Folder| {
                sum.keys += folder.keys;
                sum.bytes += folder.bytes;
            };
            sums.entry(folder.name.clone())
                .and_modify(add)
                .or_insert(folder);
        }
    }
    total.largest = sums.into_values().collect();
    total.largest.sort_by_key(|folder| Reverse(folder.bytes));
    total.largest.truncate(limit);
    (total, missing)
}
