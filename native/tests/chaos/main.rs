//! Runs five real nodes under faults, to cover what the simulator omits: sockets, threads and
//! files.
//!
//! In the first phase, clients write, read and watch one Raft group over HTTP and gRPC, and the
//! history is checked for linearizability. In the second phase (`ranges`), the same cluster is
//! sharded. `sequences` is a separate test, of a cluster that manages its own members.
//!
//! `RAFTWERK_SEED` reproduces a run's faults and client choices, but not its timing.
//! `RAFTWERK_SECONDS` sets how long faults are injected, split evenly between the phases.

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
mod sequences;
mod torn;
mod watch;

use crate::common::members::TIMING;
use crate::common::{Cluster, Workload, wait_for};
use check::{Action, Operation, Outcome, Reply};
use client::{Api, KEYS, Recorder};
use raftwerk_core::rng::Rng;
use std::sync::Arc;
use std::time::{Duration, Instant};
use watch::Watcher;

/// The number of clients per API. Each sends one request at a time.
const CLIENTS: usize = 5;
/// The minimum number of responses of each kind, per API.
const MIN_RESPONSES: usize = 5;
/// Frequent snapshots make kills coincide with snapshotting, snapshot transfer and log compaction.
const FLAGS: [&str; 5] = [
    "--autopilot-stable-ms=500",
    "--snapshot-entries=60",
    "--snapshot-keep=10",
    "--lease-reads",
    "--enable-chaos",
];

fn env_number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|err| panic!("{name}: {err}")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_nodes_keep_their_promises_under_faults() {
    let seed = env_number("RAFTWERK_SEED").unwrap_or(1);
    let phase_duration = Duration::from_secs(env_number("RAFTWERK_SECONDS").unwrap_or(24)) / 2;
    println!("RAFTWERK_SEED={seed}");
    let mut random = Rng::new(seed);
    let mut cluster = Cluster::start(5, &[&TIMING[..], &FLAGS].concat());
    cluster.leader().await;
    run_single_group(&mut cluster, &mut random, phase_duration).await;
    ranges::run(&mut cluster, &mut random, phase_duration).await;
}

/// The first phase: checks that a single Raft group is linearizable under faults.
async fn run_single_group(cluster: &mut Cluster, random: &mut Rng, duration: Duration) {
    let workload = Workload::new(cluster);
    let watchers = Api::BOTH.map(|api| Watcher::start(workload.worker(random.bits()), api));
    let clients = Vec::from_iter(Api::BOTH.repeat(CLIENTS).into_iter().map(|api| {
        let client = Recorder::new(workload.worker(random.bits()), api);
        (api, tokio::spawn(client.run()))
    }));

    let start = Instant::now();
    while start.elapsed() < duration {
        for fault in faults::shuffled(random) {
            let has_ranges = false;
            faults::inject(cluster, &workload, random, fault, has_ranges).await;
        }
    }

    workload.stop();
    let mut operations = Vec::new();
    for (api, client) in clients {
        operations.extend(
            client
                .await
                .unwrap()
                .into_iter()
                .map(|operation| (api, operation)),
        );
    }
    assert_enough(&operations);
    let mut operations = Vec::from_iter(operations.into_iter().map(|(_, operation)| operation));
    operations.extend(read_everything(cluster, &workload).await);

    // A write with an unknown outcome may still commit, so the two watches can differ in length.
    let revision = cluster.digests().await[0].revision;
    let mut histories = Vec::new();
    for watcher in watchers {
        histories.push(watcher.finish(revision).await);
    }
    for (http, grpc) in histories[0].iter().zip(&histories[1]) {
        assert_eq!(http.change, grpc.change, "the watches differ");
    }
    for history in &histories {
        check::check(history, &operations).unwrap_or_else(|err| panic!("{err}"));
    }
    let digests = cluster.digests().await;
    assert!(
        digests.iter().all(|digest| *digest == digests[0]),
        "{digests:?}"
    );
    println!("{} requests, {revision} revisions", operations.len());
}

/// Reads every key through every node, so that the checker detects a write that any node lost.
async fn read_everything(cluster: &Cluster, workload: &Arc<Workload>) -> Vec<Operation> {
    let seed = 0;
    let mut client = Recorder::new(workload.worker(seed), Api::Grpc);
    for id in cluster.ids() {
        client.worker.client = cluster.client(id);
        for key in 0..KEYS {
            let responds = async || client.execute(key, Action::Get).await;
            wait_for(&format!("node {id} serves a read"), responds).await;
        }
    }
    client.operations
}

/// Fails if the run exercised too few cases to be meaningful.
fn assert_enough(operations: &[(Api, Operation)]) {
    let kind = |operation: &Operation| match (operation.action, operation.outcome) {
        (Action::Put(_), Outcome::Completed(_, _)) => "puts",
        (Action::Get, Outcome::Completed(_, _)) => "reads",
        (Action::Delete, Outcome::Completed(_, Reply::Changed(_))) => "deletions",
        (Action::PutIf { .. }, Outcome::Completed(_, Reply::Changed(_))) => "conditions that held",
        (Action::PutIf { .. }, Outcome::Completed(_, _)) => "conditions that failed",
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
        let counts = kinds.map(|name| {
            (
                name,
                of_api()
                    .filter(|(_, operation)| kind(operation) == name)
                    .count(),
            )
        });
        println!("{api:?}: {counts:?}");
        // The last kind, unknown outcomes, needs to occur only once.
        let [responses @ .., (_, unknown)] = counts;
        let is_enough = unknown > 0 && responses.iter().all(|(_, count)| *count >= MIN_RESPONSES);
        assert!(
            is_enough,
            "too few kinds of response were observed over {api:?}"
        );
    }
}
