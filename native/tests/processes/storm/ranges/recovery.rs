//! Two nodes of a range are killed, and the operator recovers every range that was on both. Then they
//! return with their old replicas.
//!
//! A recovery may lose only writes that its survivor lacks. So just before, each survivor answers a
//! linearizable read: from then on it has all that was acknowledged before.
//!
//! Every second time, a hand-over begins between the two deaths. No step of it is committed without the
//! survivors then, so they cannot have missed one, and the same check holds.

use super::caller::{Caller, naming};
use super::{PREFIX, operator};
use crate::common::{Cluster, wait_for};
use crate::storm::{faults, torn};
use raftwerk_wire::ranges::{KeyRange, Phase, REPLICAS, RangeMap, RangesView};
use std::sync::Arc;

/// What is about to be lost.
struct Loss {
    nodes: [u64; 2],
    map: RangeMap,
    /// How far the writers were before the survivors were asked.
    safe: Vec<u64>,
}

pub async fn lose_a_range(cluster: &mut Cluster, caller: &mut Caller) {
    let (scene, mut found) = (Arc::clone(&caller.scene), None);
    let is_ready = async || {
        let _turn = scene.turn.lock().await;
        found = prepare(cluster, caller).await;
        if let Some(loss) = &found {
            strike(cluster, caller, loss).await;
        }
        found.is_some()
    };
    wait_for("a range is at rest", is_ready).await;
    let loss = found.unwrap();

    let mut left = cluster.ids();
    left.retain(|node| !loss.nodes.contains(node));
    cluster.leader_of(&left).await;
    let node = *caller.any(&left).unwrap();
    let are_back = async || {
        let Some(view) = view(cluster, node).await else {
            return false;
        };
        let lost = Vec::from_iter(view.map.groups().filter(|it| is_on(it, loss.nodes)));
        for range in lost.iter().filter(|range| view.advice(range).is_some()) {
            caller.worker.client = cluster.client(node);
            follow_advice(caller, &view.map, range, &loss.safe).await;
        }
        lost.is_empty()
    };
    wait_for("the ranges are recovered", are_back).await;
    for node in loss.nodes {
        torn::restart(cluster, node, false, &mut caller.worker.random).await;
    }
}

/// Kills the two nodes.
async fn strike(cluster: &mut Cluster, caller: &mut Caller, loss: &Loss) {
    let mut ranges = loss.map.ranges.iter();
    let name = &ranges.find(|it| is_on(it, loss.nodes)).unwrap().name;
    println!("Nodes {:?} of {name} are lost", loss.nodes);
    cluster.kill(loss.nodes[0]);
    if caller.worker.random.below(2) == 0 {
        // Otherwise the hand-over would mostly be waiting for its first leader.
        caller.list(PREFIX).await;
        let new = format!("g{}", loss.map.next_group());
        operator::begin(caller, &loss.map, name, &new).await;
    }
    cluster.kill(loss.nodes[1]);
}

/// One attempt. The source of a hand-over is refused until its target works.
async fn follow_advice(caller: &mut Caller, map: &RangeMap, range: &KeyRange, safe: &[u64]) {
    let state = map.hand_over.as_ref();
    if state.is_some_and(|state| state.is_spare(range.group)) {
        caller.command("range abort --timeout=3").await;
        return;
    }
    caller.scene.ledger.put_at_risk(range, safe);
    let folder = tempfile::tempdir().unwrap();
    let (name, place) = (&range.name, folder.path().display());
    let line = format!("range recover {name} --yes --save-to {place} --timeout=60");
    let status = caller.command(&line).await.status;
    assert_ne!(status.code(), Some(2), "the recovery was interrupted");
    if status.success() {
        caller.scene.count("recoveries");
        if let Some(state) = state.filter(|it| [it.source, it.target].contains(&range.group)) {
            caller.scene.count(match state.phase {
                Phase::Switched => "recoveries after the switch of a hand-over",
                Phase::Copying | Phase::Aborting => "recoveries before the switch of a hand-over",
            });
        }
    }
}

/// Chooses the nodes, and asks the survivors. `None`: the map is changing.
async fn prepare(cluster: &Cluster, caller: &mut Caller) -> Option<Loss> {
    let map = map_at_rest(cluster).await?;
    let replicas = &caller.any(&map.ranges)?.replicas;
    let mut nodes = Vec::from_iter(replicas.iter().map(|replica| replica.node));
    faults::shuffle(&mut nodes, &mut caller.worker.random);
    let (nodes, safe) = ([nodes[0], nodes[1]], caller.scene.ledger.done());
    for range in map.ranges.iter().filter(|range| is_on(range, nodes)) {
        let survivor = range.replicas.iter().find(|it| !nodes.contains(&it.node))?;
        let (path, named) = ("/v1/kv?limit=1&read=follower", naming(&range.name));
        let answer = cluster
            .client(survivor.node)
            .with_headers(&named)
            .try_get(path);
        answer.await.ok().filter(|answer| answer.status == 200)?;
    }
    (map_at_rest(cluster).await? == map).then_some(Loss { nodes, map, safe })
}

/// The map, if all nodes have it, and neither keys nor replicas move.
async fn map_at_rest(cluster: &Cluster) -> Option<RangeMap> {
    let mut maps = Vec::new();
    for node in cluster.ids() {
        maps.push(view(cluster, node).await?.map);
    }
    let map = maps.pop()?;
    let rests = |range: &KeyRange| range.moving == 0 && range.replicas.len() == REPLICAS;
    let is_at_rest = map.hand_over.is_none() && map.ranges.iter().all(rests);
    (is_at_rest && maps.iter().all(|other| *other == map)).then_some(map)
}

async fn view(cluster: &Cluster, node: u64) -> Option<RangesView> {
    let answer = cluster.client(node).try_get("/v1/ranges").await;
    serde_json::from_slice(&answer.ok()?.body).ok()
}

fn is_on(range: &KeyRange, nodes: [u64; 2]) -> bool {
    nodes.iter().all(|node| range.on(*node).is_some())
}
