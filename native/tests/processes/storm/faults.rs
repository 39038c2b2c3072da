//! The faults of a storm. While one leaves a majority, writes must go on; after each, all nodes must
//! follow one leader again.

use super::client::Shared;
use super::torn;
use crate::joined::{members, of_kind, until};
use crate::load::pause;
use crate::rig::{Fleet, wait_for};
use hyper::http::Method;
use raftwerk_core::rng::Rng;
use rustix::process::Signal;
use serde_json::{Value, json};

/// Writes that are acknowledged during a fault, and again after it.
const WRITES: u64 = 25;

/// A fault, and how many nodes it hits.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Kill(usize),
    Pause(usize),
    Partition(usize),
    /// The node hears the others, but they do not hear it.
    Mute,
    /// The node becomes the leader.
    Transfer,
    /// A new node replaces it, while another one is paused for a moment.
    Replace,
}

/// The faults of a round, and whether the leader is among the nodes that each hits.
const ROUND: [(Fault, bool); 13] = [
    (Fault::Kill(1), true),
    (Fault::Kill(2), false),
    (Fault::Kill(3), false),
    (Fault::Kill(3), true),
    (Fault::Kill(5), true),
    (Fault::Pause(1), true),
    (Fault::Pause(2), false),
    (Fault::Partition(1), false),
    (Fault::Partition(2), true),
    (Fault::Mute, true),
    (Fault::Transfer, false),
    (Fault::Replace, false),
    (Fault::Replace, true),
];

pub fn shuffle<T>(items: &mut [T], random: &mut Rng) {
    for last in 1..items.len() {
        items.swap(last, random.below(last as u64 + 1) as usize);
    }
}

/// Each fault once, in a random order.
pub fn shuffled(random: &mut Rng) -> Vec<(Fault, bool)> {
    let mut faults = ROUND.to_vec();
    shuffle(&mut faults, random);
    faults
}

/// One fault of a round, at random nodes.
pub async fn inflict(fleet: &mut Fleet, shared: &Shared, random: &mut Rng, which: (Fault, bool)) {
    let ((fault, hits_leader), mut nodes) = (which, fleet.ids());
    let leader = fleet.leader_of(&nodes).await;
    shuffle(&mut nodes, random);
    nodes.sort_by_key(|id| (*id == leader) != hits_leader);
    println!("{fault:?} from the front of {nodes:?}; node {leader} leads");
    strike(fleet, shared, random, fault, &nodes).await;
    shared.go_on(WRITES).await;
    for id in fleet.ids() {
        fleet.process(id).must_run().unwrap();
    }
    fleet.leader_of(&fleet.ids()).await;
}

/// Hits the first of `nodes`, and ends the fault.
async fn strike(fleet: &mut Fleet, shared: &Shared, random: &mut Rng, fault: Fault, nodes: &[u64]) {
    let first = nodes[0];
    match fault {
        Fault::Kill(count) => {
            nodes[..count].iter().for_each(|id| fleet.kill(*id));
            pause(random, 120).await;
            if 2 * count < nodes.len() {
                shared.go_on(WRITES).await;
            }
            for id in &nodes[..count] {
                torn::restart(fleet, *id, *id == first, random).await;
            }
        }
        Fault::Pause(count) => {
            let signal = |signal| {
                nodes[..count]
                    .iter()
                    .for_each(|id| fleet.signal(*id, signal))
            };
            signal(Signal::STOP);
            shared.go_on(WRITES).await;
            signal(Signal::CONT);
        }
        Fault::Partition(count) => {
            let split = json!({"fault": "partition", "groups": nodes.split_at(count)});
            cut(fleet, shared, nodes.iter().map(|id| (*id, split.clone()))).await;
        }
        Fault::Mute => {
            let link = |to| (first, json!({"fault": "cut", "from": first, "to": to}));
            cut(fleet, shared, nodes[1..].iter().map(link)).await;
        }
        Fault::Transfer => {
            let to = json!({"to": first});
            let leads = async || post(fleet, nodes[1], "cluster/transfer", &to).await == Some(200);
            wait_for(&format!("node {first} leads"), leads).await;
        }
        Fault::Replace => replace(fleet, shared, random, nodes).await,
    }
}

/// Asks nodes for faults of their links, and heals those when writes have gone on.
async fn cut(fleet: &Fleet, shared: &Shared, faults: impl Iterator<Item = (u64, Value)>) {
    for (id, fault) in faults {
        assert_eq!(post(fleet, id, "chaos", &fault).await, Some(204));
    }
    shared.go_on(WRITES).await;
    for id in fleet.ids() {
        let healed = post(fleet, id, "chaos", &json!({"fault": "heal"})).await;
        assert_eq!(healed, Some(204));
    }
}

async fn replace(fleet: &mut Fleet, shared: &Shared, random: &mut Rng, nodes: &[u64]) {
    let (old, paused, asked) = (nodes[0], nodes[1], nodes[2]);
    let mut voters = fleet.ids();
    let new = fleet.join(asked);
    shared.use_nodes(fleet);
    until(fleet, asked, &voters, &[new]).await;
    voters.retain(|id| *id != old);
    voters.push(new);
    // An attempt whose outcome is unknown makes the next one fail, so only the members count.
    let change = json!({"do": "replace", "id": old, "by": new});
    let drain = json!({"do": "drain", "node": old});
    let is_replaced = async || {
        if shared.has_ranges {
            post(fleet, asked, "ranges", &drain).await;
        }
        post(fleet, asked, "cluster/members", &change).await;
        let list = members(fleet, asked).await.unwrap_or_default();
        of_kind(&list, "voter") == voters && list.members.len() == voters.len()
    };
    let disturb = async {
        pause(random, 30).await;
        fleet.signal(paused, Signal::STOP);
        pause(random, 500).await;
        fleet.signal(paused, Signal::CONT);
    };
    tokio::join!(wait_for("a voter is replaced", is_replaced), disturb);
    // Clients still ask the removed node, which must not answer from its old store.
    shared.go_on(WRITES).await;
    fleet.process(old).must_run().unwrap();
    fleet.kill(old);
    std::fs::remove_dir_all(fleet.data(old)).unwrap();
    fleet.gone.push(old);
    shared.use_nodes(fleet);
}

/// The status of the answer, if there is one.
async fn post(fleet: &Fleet, id: u64, route: &str, body: &Value) -> Option<u16> {
    let (path, body) = (format!("/v1/{route}"), body.to_string());
    let answer = fleet.send(id, Method::POST, &path, &[], &body).await;
    Some(answer.ok()?.status.as_u16())
}
