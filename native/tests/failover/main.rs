//! Three real processes keep their data through a leader crash and a restart. These are the process
//! tests that plain `cargo test` runs, so they must need nothing but the `raftwerk` binary.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

#[path = "../common/mod.rs"]
mod common;
#[path = "../launcher/mod.rs"]
mod launcher;

use common::{Cluster, Writers};
use launcher::PROGRAM;
use std::process::Command;

/// The writes that must be acknowledged in each phase of a test.
const WRITES: u64 = 50;

/// Runs a CLI command against all nodes, including those that are down, and returns its output.
fn cli(cluster: &Cluster, args: &[&str]) -> String {
    let urls = Vec::from_iter(cluster.ids().into_iter().map(|id| cluster.url(id)));
    let mut command = Command::new(PROGRAM);
    command.args(args).args(["--timeout", "60"]);
    command.env("RAFTWERK_ENDPOINT", urls.join(","));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_survive_a_leader_crash_under_load() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.leader().await;
    let writers = Writers::start(&cluster);
    writers.wait_for_writes(WRITES).await;

    let leader = cluster.leader().await;
    cluster.kill(leader);
    let survivors = Vec::from_iter((1..=3).filter(|id| *id != leader));
    cluster.leader_of(&survivors).await;
    writers.wait_for_writes(WRITES).await;

    cluster.restart(leader);
    writers.wait_for_writes(WRITES).await;
    writers.finish(&cluster).await;
}

#[tokio::test]
async fn key_survives_leader_crash_and_full_restart() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.leader().await;
    cluster.put_with_retry(1, "city", "Basel").await;

    let leader = cluster.leader().await;
    cluster.kill(leader);
    assert_eq!(cli(&cluster, &["get", "city"]).trim_end(), "Basel");

    for id in (1..=3).filter(|id| *id != leader) {
        cluster.kill(id);
    }
    for id in 1..=3 {
        cluster.restart(id);
    }
    assert_eq!(cli(&cluster, &["get", "city"]).trim_end(), "Basel");
}
