//! An operator task that keeps changing the ranges during faults. Commands may fail; successful
//! ones are counted.

use super::caller::Caller;
use super::{END, PREFIX};
use crate::common::{sleep_up_to_ms, wait_for};
use hyper::http::Method;
use raftwerk_wire::ranges::{MigrationPhase, RangeMap, RangesView};
use serde_json::json;
use std::sync::Arc;

/// The cycle of changes. Any that the range map does not allow is skipped. An abort that comes too
/// late leaves a completed migration.
const CHANGES: [&str; 6] = ["add", "split", "abort", "merge", "split", "remove"];
/// No more splits happen once there are this many ranges.
const MAX_RANGES: usize = 4;

pub async fn run(mut caller: Caller) {
    let shared = Arc::clone(&caller.shared);
    for (number, change) in CHANGES.into_iter().cycle().enumerate() {
        caller.worker.fail_over().await;
        let mut map = caller.view().await.map;
        while map.migration.is_some() && shared.workload.is_running() {
            caller.worker.fail_over().await;
            map = caller.view().await.map;
        }
        if !shared.workload.is_running() {
            return;
        }
        let new = format!("r{number}");
        if attempt(&mut caller, &map, change, &new).await == Some(true) {
            shared.count(change);
        }
        sleep_up_to_ms(&mut caller.worker.random, 200).await;
    }
}

/// Runs one kind of change on a random range. `new` is the name for a range that the change
/// creates. Returns whether the change succeeded, or `None` if the range map does not allow it.
async fn attempt(caller: &mut Caller, map: &RangeMap, change: &str, new: &str) -> Option<bool> {
    let random_range = caller.pick(&map.ranges).map(|range| &range.name);
    let line = match change {
        "add" => format!("add {new} {}", caller.pick(&gaps(map))?),
        "split" if map.ranges.len() >= MAX_RANGES => return None,
        "split" => format!("split {} --new {new}", random_range?),
        "remove" => format!("remove {}", random_range?),
        "merge" => {
            // Pick two adjacent ranges, and merge them in a random direction.
            let pairs = map.ranges.array_windows();
            let pairs = Vec::from_iter(pairs.filter(|[one, next]| one.to == next.from));
            let pair = caller.pick(&pairs)?;
            let side = caller.worker.random.below(2) as usize;
            format!("merge {} {}", pair[side].name, pair[1 - side].name)
        }
        // The only remaining change is "abort".
        _ => return abort(caller, map, random_range?, new).await,
    };
    let output = caller.command(&format!("range {line} --timeout=3")).await;
    Some(output.status.success())
}

/// The intervals between the ranges, which belong to `main`.
fn gaps(map: &RangeMap) -> Vec<String> {
    // A gap starts where a range ends, and ends where the next range starts.
    let starts = map.ranges.iter().map(|range| &*range.to);
    let ends = map.ranges.iter().map(|range| &*range.from);
    // The first gap starts at `PREFIX` and the last ends at `END`, the bounds of the test's keys.
    let gaps = [PREFIX].into_iter().chain(starts).zip(ends.chain([END]));
    let gaps = gaps.filter(|(from, to)| from < to);
    gaps.map(|(from, to)| format!("{from}..{to}")).collect()
}

/// Starts a migration from or to a range and returns shortly afterward. It uses HTTP because the
/// CLI would wait for completion.
async fn start_migration(caller: &mut Caller, map: &RangeMap, name: &str, new: &str) {
    let mut changes = vec![
        json!({"do": "split", "name": name, "new": new}),
        json!({"do": "remove", "name": name}),
    ];
    // If another range starts where this one ends, merging it into this one is also possible.
    let pairs = map.ranges.array_windows();
    for [_, next] in pairs.filter(|[one, next]| one.to == next.from && one.name == name) {
        changes.push(json!({"do": "merge", "name": next.name, "into": name}));
    }
    let change = caller.pick(&changes).unwrap().to_string();
    caller.retry(Method::POST, "/v1/ranges", &[], &change).await;
    sleep_up_to_ms(&mut caller.worker.random, 60).await;
}

/// Starts a key migration and aborts it. Returns whether the abort came in time.
async fn abort(caller: &mut Caller, map: &RangeMap, name: &str, new: &str) -> Option<bool> {
    start_migration(caller, map, name, new).await;
    let abort = json!({"do": "abort"}).to_string();
    let response = caller.retry(Method::POST, "/v1/ranges", &[], &abort).await;
    let view: RangesView = serde_json::from_slice(&response.body).ok()?;
    Some(view.map.migration?.phase == MigrationPhase::Aborting)
}

/// Removes all ranges, which migrates their keys back to `main`.
pub async fn remove_all(caller: &mut Caller) {
    let are_gone = async || {
        // A linearizable read makes the node catch up with the latest range map.
        let path = "/v1/kv?prefix=main/&read=follower";
        caller.retry(Method::GET, path, &[], "").await;
        let map = caller.view().await.map;
        if let (Some(range), None) = (map.ranges.first(), &map.migration) {
            let line = format!("range remove {}", range.name);
            caller.command(&line).await;
        }
        map.groups().next().is_none() && map.migration.is_none()
    };
    wait_for("all ranges are removed", are_gone).await;
}
