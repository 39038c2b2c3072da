//! Fault injection. Writes must continue during any fault that leaves a quorum, and all nodes must
//! agree on a leader after each fault.

use super::torn;
use crate::common::members::{Learners, Voters, members, of_kind, wait_for_members};
use crate::common::{Cluster, Workload, sleep_up_to_ms, wait_for};
use raftwerk_core::rng::Rng;
use rustix::process::Signal;
use serde_json::{Value, json};

/// The number of writes that must be acknowledged during a fault, and again after it.
const WRITES: u64 = 25;

/// A fault, with the number of nodes that it affects.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Kill(usize),
    Pause(usize),
    Partition(usize),
    CutOutgoingLinks,
    /// Transfers leadership to the node.
    Transfer,
    /// Replaces the node with a new one, while briefly pausing another.
    Replace,
}

/// The nodes that a fault affects.
#[derive(Clone, Copy)]
pub enum Victims {
    IncludeLeader,
    FollowersOnly,
}

/// The faults in one round.
const ROUND: [(Fault, Victims); 13] = [
    (Fault::Kill(1), Victims::IncludeLeader),
    (Fault::Kill(2), Victims::FollowersOnly),
    (Fault::Kill(3), Victims::FollowersOnly),
    (Fault::Kill(3), Victims::IncludeLeader),
    (Fault::Kill(5), Victims::IncludeLeader),
    (Fault::Pause(1), Victims::IncludeLeader),
    (Fault::Pause(2), Victims::FollowersOnly),
    (Fault::Partition(1), Victims::FollowersOnly),
    (Fault::Partition(2), Victims::IncludeLeader),
    (Fault::CutOutgoingLinks, Victims::IncludeLeader),
    (Fault::Transfer, Victims::FollowersOnly),
    (Fault::Replace, Victims::FollowersOnly),
    (Fault::Replace, Victims::IncludeLeader),
];

fn shuffle<T>(items: &mut [T], random: &mut Rng) {
    for last in 1..items.len() {
        items.swap(last, random.below(last as u64 + 1) as usize);
    }
}

/// Each fault once, in a random order.
pub fn shuffled(random: &mut Rng) -> Vec<(Fault, Victims)> {
    let mut faults = ROUND.to_vec();
    shuffle(&mut faults, random);
    faults
}

/// Injects one fault at random nodes, then waits for the cluster to recover.
pub async fn inject(
    cluster: &mut Cluster,
    workload: &Workload,
    random: &mut Rng,
    (fault, victims): (Fault, Victims),
    has_ranges: bool,
) {
    let mut nodes = cluster.ids();
    let leader = cluster.leader_of(&nodes).await;
    shuffle(&mut nodes, random);
    // Faults hit the first nodes of the list, so the leader goes first or last.
    nodes.retain(|id| *id != leader);
    match victims {
        Victims::IncludeLeader => nodes.insert(0, leader),
        Victims::FollowersOnly => nodes.push(leader),
    }
    println!("{fault:?} from the front of {nodes:?}; node {leader} leads");
    apply_and_repair(cluster, workload, random, fault, &nodes, has_ranges).await;
    workload.wait_for_writes(WRITES).await;
    for id in cluster.ids() {
        cluster.process(id).ensure_running().unwrap();
    }
    cluster.leader().await;
}

/// Applies the fault to the first nodes in `nodes`, then repairs it.
async fn apply_and_repair(
    cluster: &mut Cluster,
    workload: &Workload,
    random: &mut Rng,
    fault: Fault,
    nodes: &[u64],
    has_ranges: bool,
) {
    let first = nodes[0];
    match fault {
        Fault::Kill(count) => {
            nodes[..count].iter().for_each(|id| cluster.kill(*id));
            sleep_up_to_ms(random, 120).await;
            // Writes can continue only if a majority is left.
            if 2 * count < nodes.len() {
                workload.wait_for_writes(WRITES).await;
            }
            for id in &nodes[..count] {
                // The first node also gets a torn WAL write, as after a power loss.
                let tear_first = *id == first;
                torn::restart(cluster, *id, tear_first, random).await;
            }
        }
        Fault::Pause(count) => {
            let signal = |signal| {
                nodes[..count]
                    .iter()
                    .for_each(|id| cluster.signal(*id, signal))
            };
            signal(Signal::STOP);
            workload.wait_for_writes(WRITES).await;
            signal(Signal::CONT);
        }
        Fault::Partition(count) => {
            let split = json!({"fault": "partition", "groups": nodes.split_at(count)});
            cut_links_temporarily(
                cluster,
                workload,
                nodes.iter().map(|id| (*id, split.clone())),
            )
            .await;
        }
        Fault::CutOutgoingLinks => {
            let link = |to| (first, json!({"fault": "cut", "from": first, "to": to}));
            cut_links_temporarily(cluster, workload, nodes[1..].iter().map(link)).await;
        }
        Fault::Transfer => {
            let to = json!({"to": first});
            let leads =
                async || post(cluster, nodes[1], "cluster/transfer", &to).await == Some(200);
            wait_for(&format!("node {first} leads"), leads).await;
        }
        Fault::Replace => replace(cluster, workload, random, nodes, has_ranges).await,
    }
}

/// Applies link faults, waits for writes to make progress, and heals the links.
async fn cut_links_temporarily(
    cluster: &Cluster,
    workload: &Workload,
    faults: impl Iterator<Item = (u64, Value)>,
) {
    for (id, fault) in faults {
        assert_eq!(post(cluster, id, "chaos", &fault).await, Some(204));
    }
    workload.wait_for_writes(WRITES).await;
    for id in cluster.ids() {
        let healed = post(cluster, id, "chaos", &json!({"fault": "heal"})).await;
        assert_eq!(healed, Some(204));
    }
}

/// Replaces the voter `nodes[0]` with a new node, while `nodes[1]` is briefly paused.
async fn replace(
    cluster: &mut Cluster,
    workload: &Workload,
    random: &mut Rng,
    nodes: &[u64],
    has_ranges: bool,
) {
    let old = nodes[0];
    let paused = nodes[1];
    let via = nodes[2];
    let mut voters = cluster.ids();
    let new = cluster.join(via);
    workload.set_endpoints(cluster);
    wait_for_members(cluster, via, Voters(&voters), Learners(&[new])).await;
    voters.retain(|id| *id != old);
    voters.push(new);
    // A retry fails if an earlier attempt succeeded unnoticed, so check the member list instead of
    // the response.
    let change = json!({"do": "replace", "id": old, "by": new});
    let drain = json!({"do": "drain", "node": old});
    let is_replaced = async || {
        if has_ranges {
            // A node cannot be removed until a drain has moved its range replicas elsewhere.
            post(cluster, via, "ranges", &drain).await;
        }
        post(cluster, via, "cluster/members", &change).await;
        let list = members(cluster, via).await.unwrap_or_default();
        of_kind(&list, "voter") == voters && list.members.len() == voters.len()
    };
    let pause_briefly = async {
        sleep_up_to_ms(random, 30).await;
        cluster.signal(paused, Signal::STOP);
        sleep_up_to_ms(random, 500).await;
        cluster.signal(paused, Signal::CONT);
    };
    tokio::join!(wait_for("a voter is replaced", is_replaced), pause_briefly);
    // Clients still contact the removed node, which must not serve them from its stale store.
    workload.wait_for_writes(WRITES).await;
    cluster.process(old).ensure_running().unwrap();
    cluster.kill(old);
    std::fs::remove_dir_all(cluster.data(old)).unwrap();
    cluster.removed.push(old);
    workload.set_endpoints(cluster);
}

/// Returns the response status, or `None` if the request failed.
async fn post(cluster: &Cluster, id: u64, route: &str, body: &Value) -> Option<u16> {
    let path = format!("/v1/{route}");
    let body = body.to_string();
    let response = cluster.client(id).try_post(&path, &body).await;
    Some(response.ok()?.status.as_u16())
}
