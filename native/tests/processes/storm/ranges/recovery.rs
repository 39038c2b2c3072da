//! Two nodes of a range are killed, and the operator recovers every range that was on both. Then they
//! return with their old replicas.
//!
//! A recovery may lose only writes that its survivor lacks. So just before, each survivor answers a
//! linearizable read: from then on it has all that was acknowledged before.

use super::caller::{Caller, naming};
use crate::rig::{Fleet, wait_for};
use crate::storm::{faults, torn};
use hyper::http::Method;
use raftwerk_wire::ranges::{KeyRange, REPLICAS, RangeMap, RangesView};
use std::sync::Arc;

/// What is about to be lost.
struct Loss {
    nodes: [u64; 2],
    ranges: Vec<KeyRange>,
    /// How far the writers were before the survivors were asked.
    safe: Vec<u64>,
}

pub async fn lose_a_range(fleet: &mut Fleet, caller: &mut Caller) {
    let (scene, mut found) = (Arc::clone(&caller.scene), None);
    // A survivor that has missed a hand-over may lack keys of any age, so none is in progress. One may
    // begin as soon as the nodes are dead.
    let is_ready = async || {
        let _turn = scene.turn.lock().await;
        found = prepare(fleet, caller).await;
        let nodes = found.iter().flat_map(|loss| loss.nodes);
        nodes.for_each(|node| fleet.kill(node));
        found.is_some()
    };
    wait_for("a range is at rest", is_ready).await;
    let loss = found.unwrap();
    let names = Vec::from_iter(loss.ranges.iter().map(|range| &range.name));
    println!("Nodes {:?} of {names:?} are lost", loss.nodes);

    let mut left = fleet.ids();
    left.retain(|node| !loss.nodes.contains(node));
    fleet.leader_of(&left).await;
    let folder = tempfile::tempdir().unwrap();
    for range in &loss.ranges {
        let (node, name) = (*caller.any(&left).unwrap(), &range.name);
        let place = folder.path().display();
        let line = format!("range recover {name} --yes --save-to {place} --timeout=60");
        let is_back = async || {
            let Some(view) = view(fleet, node).await else {
                return false;
            };
            // A move may have ended in the last moment.
            let Some(now) = view.map.named(name).filter(|now| is_on(now, loss.nodes)) else {
                return true;
            };
            if view.advice(now).is_none() {
                return false;
            }
            scene.ledger.put_at_risk(range, &loss.safe);
            caller.url = fleet.url(node);
            let status = caller.command(&line).await.status;
            assert_ne!(status.code(), Some(2), "the recovery was interrupted");
            if status.success() {
                scene.count("recoveries");
            }
            status.success()
        };
        wait_for(&format!("range {name} is recovered"), is_back).await;
    }
    for node in loss.nodes {
        torn::restart(fleet, node, false, &mut caller.random).await;
    }
}

/// Chooses the nodes, and asks the survivors. `None`: the map is changing.
async fn prepare(fleet: &Fleet, caller: &mut Caller) -> Option<Loss> {
    let map = map_at_rest(fleet).await?;
    let replicas = &caller.any(&map.ranges)?.replicas;
    let mut nodes = Vec::from_iter(replicas.iter().map(|replica| replica.node));
    faults::shuffle(&mut nodes, &mut caller.random);
    let (nodes, safe) = ([nodes[0], nodes[1]], caller.scene.ledger.done());
    let mut ranges = map.ranges.clone();
    ranges.retain(|range| is_on(range, nodes));
    for range in &ranges {
        let survivor = range.replicas.iter().find(|it| !nodes.contains(&it.node))?;
        let (path, named) = ("/v1/kv?limit=1&read=follower", naming(&range.name));
        let answer = fleet.send(survivor.node, Method::GET, path, &named, "");
        answer.await.ok().filter(|answer| answer.status == 200)?;
    }
    let loss = Loss {
        nodes,
        ranges,
        safe,
    };
    (map_at_rest(fleet).await? == map).then_some(loss)
}

/// The map, if all nodes have it, and neither keys nor replicas move.
async fn map_at_rest(fleet: &Fleet) -> Option<RangeMap> {
    let mut maps = Vec::new();
    for node in fleet.ids() {
        maps.push(view(fleet, node).await?.map);
    }
    let map = maps.pop()?;
    let rests = |range: &KeyRange| range.moving == 0 && range.replicas.len() == REPLICAS;
    let is_at_rest = map.hand_over.is_none() && map.ranges.iter().all(rests);
    (is_at_rest && maps.iter().all(|other| *other == map)).then_some(map)
}

async fn view(fleet: &Fleet, node: u64) -> Option<RangesView> {
    let answer = fleet.send(node, Method::GET, "/v1/ranges", &[], "").await;
    serde_json::from_slice(&answer.ok()?.body).ok()
}

fn is_on(range: &KeyRange, nodes: [u64; 2]) -> bool {
    nodes.iter().all(|node| range.on(*node).is_some())
}
