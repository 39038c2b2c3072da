//! Five nodes, started as in the README, go through random stops, kills, pauses and new disks while
//! every address receives writes. They must end as five voters that hold every acknowledged write.
//!
//! `RAFTWERK_SEED` is the first seed, `RAFTWERK_SEQUENCES` the number of seeds, and `RAFTWERK_JOBS`
//! how many run at once. `RAFTWERK_BINARY` tests another build.

mod operator;
mod plan;

use crate::common::{Client, Cluster, Workload};
use crate::env_number;
use crate::launcher::{Launcher, PROGRAM};
use futures_util::{StreamExt, stream};
use operator::Operator;
use std::sync::Arc;
use std::time::Duration;

/// This seed wipes the first node after its removal, and restarts a removed node without it.
const DEFAULT_SEED: u64 = 23;
const FLAGS: [&str; 2] = ["--autopilot-dead-ms=4s", "--disk-reserve=0"];
const WRITE_INTERVAL: Duration = Duration::from_millis(400);

#[tokio::test]
async fn cluster_neither_splits_nor_strands_a_node() {
    let first = env_number("RAFTWERK_SEED").unwrap_or(DEFAULT_SEED);
    let count = env_number("RAFTWERK_SEQUENCES").unwrap_or(2);
    let jobs = env_number("RAFTWERK_JOBS").unwrap_or(2);
    assert!(count > 0 && jobs > 0, "there is nothing to run");
    let results = stream::iter(0..count).map(async |offset| {
        let seed = first.wrapping_add(offset);
        // With its own runtime, a failed sequence ends its writers and lets the others finish.
        let has_failed = tokio::task::spawn_blocking(move || run(seed))
            .await
            .is_err();
        println!(
            "seed {seed} {}",
            if has_failed { "FAILED" } else { "passed" }
        );
        has_failed.then_some(seed)
    });
    let results: Vec<_> = results.buffer_unordered(jobs as usize).collect().await;
    let failed = Vec::from_iter(results.into_iter().flatten());
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}

#[tokio::main(flavor = "current_thread")]
async fn run(seed: u64) {
    let program = std::env::var("RAFTWERK_BINARY").unwrap_or(PROGRAM.to_string());
    let mut cluster = Cluster::from(Launcher::stopped(&program, plan::HOSTS as usize, &FLAGS));
    cluster.use_bootstrap();
    cluster.start_in_order().await;
    let workload = Workload::new(&cluster);
    let writers = Vec::from_iter(
        cluster
            .ids()
            .into_iter()
            .map(|host| tokio::spawn(write(Arc::clone(&workload), cluster.client(host), host))),
    );

    let mut operator = Operator::new(&mut cluster).await;
    for step in plan::steps(seed) {
        println!("seed {seed}: {step:?}");
        operator.perform(step).await;
    }
    operator.await_full_size().await;

    workload.stop();
    let mut acknowledged = Vec::new();
    for writer in writers {
        acknowledged.extend(writer.await.unwrap());
    }
    assert!(!acknowledged.is_empty(), "no write succeeded");
    for host in cluster.ids() {
        cluster.put_with_retry(host, "last", "1").await;
        let stored = cluster.all_keys(host).await;
        let lost = Vec::from_iter(acknowledged.iter().filter(|key| !stored.contains_key(*key)));
        assert!(lost.is_empty(), "host {host} lacks {lost:?}");
    }
    cluster.expect_cli("status --check --endpoint @1,@2,@3,@4,@5", "status: 0");
}

/// Returns the acknowledged keys. Each host has its own writer, so a paused one delays no other.
async fn write(workload: Arc<Workload>, client: Client, host: u64) -> Vec<String> {
    let mut acknowledged = Vec::new();
    while workload.is_running() {
        let key = format!("host{host}/{}", workload.unique_value());
        let response = client.try_put(&format!("/v1/kv/{key}"), "1").await;
        if response.is_ok_and(|response| response.status == 200) {
            acknowledged.push(key);
        }
        tokio::time::sleep(WRITE_INTERVAL).await;
    }
    acknowledged
}
