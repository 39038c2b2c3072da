//! Five real nodes under faults. This covers what the simulator leaves out: sockets, threads and files.
//!
//! First they are one group. Clients write, read and watch over HTTP and gRPC, and every answer is then
//! checked by its revision. In the second half, `ranges`, the same cluster is partitioned.
//!
//! `RAFTWERK_SEED` repeats the faults and the clients' choices of a run, but not its timing.
//! `RAFTWERK_SECONDS` is how long new faults begin, half of it for each half.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod check;
mod client;
#[path = "../common/mod.rs"]
mod common;
mod faults;
mod grpc;
mod http;
#[path = "../launcher/mod.rs"]
mod launcher;
mod ranges;
mod torn;
mod watch;

use crate::common::members::TIMING;
use crate::common::{Cluster, Workload, wait_for};
use check::{Action, Answer, Operation, Outcome};
use client::{Api, KEYS, Recorder};
use raftwerk_core::rng::Rng;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};
use watch::Watcher;

/// Clients of each API; each sends one request at a time.
const CLIENTS: usize = 5;
/// Each kind of answer must have come this often over each API.
const ENOUGH: usize = 5;
/// Nodes are killed while they take a snapshot, receive one, and trim their logs.
const FLAGS: [&str; 5] = [
    "--autopilot-stable-ms=500",
    "--snapshot-entries=60",
    "--snapshot-keep=10",
    "--lease-reads",
    "--enable-chaos",
];

fn setting(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|why| panic!("{name}: {why}")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_nodes_keep_their_promises_under_faults() {
    let seed = setting("RAFTWERK_SEED").unwrap_or_else(|| RandomState::new().hash_one(0));
    let half = Duration::from_secs(setting("RAFTWERK_SECONDS").unwrap_or(24)) / 2;
    println!("RAFTWERK_SEED={seed}");
    let mut random = Rng::new(seed);
    let mut cluster = Cluster::start(5, &[&TIMING[..], &FLAGS].concat());
    cluster.leader().await;
    one_group(&mut cluster, &mut random, half).await;
    ranges::run(&mut cluster, &mut random, half).await;
}

/// One history must explain every answer.
async fn one_group(cluster: &mut Cluster, random: &mut Rng, length: Duration) {
    let workload = Workload::new(cluster);
    let watchers = Api::BOTH.map(|api| Watcher::start(workload.worker(random.bits()), api));
    let clients = Vec::from_iter(Api::BOTH.repeat(CLIENTS).into_iter().map(|api| {
        let client = Recorder::new(workload.worker(random.bits()), api);
        (api, tokio::spawn(client.run()))
    }));

    let start = Instant::now();
    while start.elapsed() < length {
        for fault in faults::shuffled(random) {
            faults::inflict(cluster, &workload, random, fault, false).await;
        }
    }

    workload.stop();
    let mut operations = Vec::new();
    for (api, client) in clients {
        operations.extend(client.await.unwrap().into_iter().map(|one| (api, one)));
    }
    assert_enough(&operations);
    let mut operations = Vec::from_iter(operations.into_iter().map(|(_, one)| one));
    operations.extend(read_everything(cluster, &workload).await);

    // A write whose outcome is unknown may still follow, so the watches need not be equally long.
    let revision = cluster.digests().await[0].1;
    let mut histories = Vec::new();
    for watcher in watchers {
        histories.push(watcher.finish(revision).await);
    }
    for (http, grpc) in histories[0].iter().zip(&histories[1]) {
        assert_eq!(http.change, grpc.change, "the watches differ");
    }
    for history in &histories {
        check::check(history, &operations).unwrap_or_else(|why| panic!("{why}"));
    }
    let digests = cluster.digests().await;
    assert!(digests.iter().all(|one| *one == digests[0]), "{digests:?}");
    println!("{} requests, {revision} revisions", operations.len());
}

/// Reads each key from the store of each node, so that the check notices a write that one has lost.
async fn read_everything(cluster: &Cluster, workload: &Arc<Workload>) -> Vec<Operation> {
    let mut client = Recorder::new(workload.worker(0), Api::Grpc);
    for id in cluster.ids() {
        client.worker.client = cluster.client(id);
        for key in 0..KEYS {
            let answers = async || client.ask(key, Action::Get).await;
            wait_for(&format!("node {id} answers a read"), answers).await;
        }
    }
    client.operations
}

/// A run in which too little has happened proves nothing.
fn assert_enough(operations: &[(Api, Operation)]) {
    let kind = |one: &Operation| match (one.action, one.outcome) {
        (Action::Put(_), Outcome::Answered(_, _)) => "puts",
        (Action::Get, Outcome::Answered(_, _)) => "reads",
        (Action::Delete, Outcome::Answered(_, Answer::Changed(_))) => "deletions",
        (Action::PutIf { .. }, Outcome::Answered(_, Answer::Changed(_))) => "conditions that held",
        (Action::PutIf { .. }, Outcome::Answered(_, _)) => "conditions that failed",
        (_, Outcome::Unknown) => "unknown outcomes",
        _ => "others",
    };
    let kinds = [
        "puts",
        "reads",
        "deletions",
        "conditions that held",
        "conditions that failed",
        "unknown outcomes",
    ];
    for api in Api::BOTH {
        let of_api = || operations.iter().filter(|(used, _)| *used == api);
        let counts = kinds.map(|name| (name, of_api().filter(|one| kind(&one.1) == name).count()));
        println!("{api:?}: {counts:?}");
        let [answers @ .., (_, unknown)] = counts;
        let is_enough = unknown > 0 && answers.iter().all(|(_, count)| *count >= ENOUGH);
        assert!(is_enough, "too little has happened over {api:?}");
    }
}
