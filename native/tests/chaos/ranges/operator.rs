//! The operator, who keeps changing the ranges whatever the faults do. A command may fail, but one that
//! succeeds counts.

use super::caller::Caller;
use super::{END, PREFIX};
use crate::common::{random_delay, wait_for};
use hyper::http::Method;
use raftwerk_wire::ranges::{Phase, RangeMap, RangesView};
use serde_json::json;
use std::sync::Arc;

/// The changes in their order; one that the map does not allow is left out. A split that is aborted too
/// late is one more split.
const CHANGES: [&str; 6] = ["add", "split", "abort", "merge", "split", "remove"];
/// With so many ranges, none is split.
const MOST: usize = 4;

pub async fn run(mut caller: Caller) {
    let scene = Arc::clone(&caller.scene);
    for (number, change) in CHANGES.into_iter().cycle().enumerate() {
        caller.worker.fail_over().await;
        let mut map = caller.view().await.map;
        while map.hand_over.is_some() && scene.workload.is_running() {
            caller.worker.fail_over().await;
            map = caller.view().await.map;
        }
        if !scene.workload.is_running() {
            return;
        }
        let new = format!("r{number}");
        if attempt(&mut caller, &map, change, &new).await == Some(true) {
            scene.count(change);
        }
        random_delay(&mut caller.worker.random, 200).await;
    }
}

/// Whether the change was made; `None` if the map does not allow it.
async fn attempt(caller: &mut Caller, map: &RangeMap, change: &str, new: &str) -> Option<bool> {
    let any = caller.any(&map.ranges).map(|range| &range.name);
    let line = match change {
        "add" => format!("add {new} {}", caller.any(&gaps(map))?),
        "split" if map.ranges.len() >= MOST => return None,
        "split" => format!("split {} --new {new}", any?),
        "remove" => format!("remove {}", any?),
        "merge" => {
            let pairs = map.ranges.windows(2);
            let pairs = Vec::from_iter(pairs.filter(|pair| pair[0].to == pair[1].from));
            let (pair, side) = (caller.any(&pairs)?, caller.worker.random.below(2) as usize);
            format!("merge {} {}", pair[side].name, pair[1 - side].name)
        }
        _ => return abort(caller, map, any?, new).await,
    };
    let output = caller.command(&format!("range {line} --timeout=3")).await;
    Some(output.status.success())
}

/// The intervals that `main` has between the ranges.
fn gaps(map: &RangeMap) -> Vec<String> {
    let starts = map.ranges.iter().map(|range| &*range.to);
    let ends = map.ranges.iter().map(|range| &*range.from);
    let gaps = [PREFIX].into_iter().chain(starts).zip(ends.chain([END]));
    let gaps = gaps.filter(|(from, to)| from < to);
    gaps.map(|(from, to)| format!("{from}..{to}")).collect()
}

/// Asks for a hand-over from or to a range, and returns a moment later. The commands would be too slow for that.
async fn begin(caller: &mut Caller, map: &RangeMap, name: &str, new: &str) {
    let mut changes = vec![
        json!({"do": "split", "name": name, "new": new}),
        json!({"do": "remove", "name": name}),
    ];
    let pairs = map.ranges.windows(2);
    for pair in pairs.filter(|pair| pair[0].to == pair[1].from && pair[0].name == name) {
        changes.push(json!({"do": "merge", "name": pair[1].name, "into": name}));
    }
    let change = caller.any(&changes).unwrap().to_string();
    caller.retry(Method::POST, "/v1/ranges", &[], &change).await;
    random_delay(&mut caller.worker.random, 60).await;
}

/// Begins a hand-over, and aborts it.
async fn abort(caller: &mut Caller, map: &RangeMap, name: &str, new: &str) -> Option<bool> {
    begin(caller, map, name, new).await;
    let abort = json!({"do": "abort"}).to_string();
    let answer = caller.retry(Method::POST, "/v1/ranges", &[], &abort).await;
    let view: RangesView = serde_json::from_slice(&answer.body).ok()?;
    Some(view.map.hand_over?.phase == Phase::Aborting)
}

/// Gives all keys back to `main`.
pub async fn remove_all(caller: &mut Caller) {
    let are_gone = async || {
        // A node may not have heard of the last change before it has answered a read.
        let path = "/v1/kv?prefix=main/&read=follower";
        caller.retry(Method::GET, path, &[], "").await;
        let map = caller.view().await.map;
        if let (Some(range), None) = (map.ranges.first(), &map.hand_over) {
            let line = format!("range remove {}", range.name);
            caller.command(&line).await;
        }
        map.groups().next().is_none() && map.hand_over.is_none()
    };
    wait_for("all ranges are removed", are_gone).await;
}
