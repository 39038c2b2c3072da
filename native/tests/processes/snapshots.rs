//! Snapshots on real nodes (Raft paper, section 7): the log stays bounded, and a follower that is
//! too far behind receives a snapshot.

use crate::common::members::TIMING;
use crate::common::{Cluster, wait_until};
use futures_util::future::join_all;
use raftwerk_disk::wal::RESERVE;
use rustix::process::Signal;
use std::path::{Path, PathBuf};
use std::time::Duration;

const FLAGS: [&str; 2] = ["--snapshot-entries=100", "--snapshot-keep=10"];

const VALUE_BYTES: usize = 8 << 10;
const CONCURRENT_WRITES: u64 = 25;

/// Writes these numbered keys through a node, retrying each until it is acknowledged.
async fn fill(cluster: &Cluster, id: u64, keys: std::ops::Range<u64>) {
    for start in keys.clone().step_by(CONCURRENT_WRITES as usize) {
        let batch = start..keys.end.min(start + CONCURRENT_WRITES);
        join_all(batch.map(async |key| {
            cluster
                .put_with_retry(id, &format!("key{key}"), &value(key))
                .await
        }))
        .await;
    }
}

/// The value of a key. It never changes, so overwrites grow the log but not the state.
fn value(key: u64) -> String {
    format!("{key} {}", "v".repeat(VALUE_BYTES))
}

/// Waits until a metric has an accepted value.
async fn wait_for_metric(cluster: &Cluster, id: u64, name: &str, accept: impl Fn(u64) -> bool) {
    let probe = async || (id, name, cluster.try_metric(id, name).await);
    wait_until(probe, |(.., value)| value.is_some_and(&accept)).await;
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).unwrap();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// The total size of a directory's files, excluding the disk reserve. Files may be deleted
/// concurrently.
fn bytes_in(dir: &Path) -> u64 {
    let logs = files(dir)
        .into_iter()
        .filter(|file| !file.ends_with(RESERVE));
    let sizes = logs.filter_map(|file| file.metadata().ok());
    sizes.map(|meta| meta.len()).sum()
}

/// Waits until a node's log is within its bound. It is trimmed only when a snapshot is complete, which
/// happens in the background.
async fn wait_for_small_log(cluster: &Cluster, id: u64) {
    let probe = async || (id, bytes_in(&cluster.data(id).join("log")));
    wait_until(probe, |(_, bytes)| *bytes <= 8 << 20).await;
}

/// Reads a key from the node's local store.
async fn read_local(cluster: &Cluster, id: u64, key: u64) -> String {
    let path = format!("/v1/kv/key{key}?read=stale");
    let response = cluster.client(id).get(&path).await;
    String::from_utf8(response.body.to_vec()).unwrap()
}

/// Sends the first write of a session, and returns its revision.
async fn write_in_session(cluster: &Cluster, id: u64, session: u64) -> u64 {
    let client = cluster.client(id).with_session(session, 1);
    let send = || client.try_put("/v1/kv/once", "done");
    let response = wait_until(send, |sent| {
        sent.as_ref().is_ok_and(|reply| reply.status == 200)
    });
    crate::common::number(&response.await.unwrap(), "raftwerk-revision")
}

#[tokio::test]
async fn intact_snapshot_is_not_rewritten_after_an_install_or_a_restart() {
    let mut cluster = Cluster::start(1, &FLAGS);
    cluster.leader_of(&[1]).await;
    // Enough for one snapshot, and far too few for a second.
    fill(&cluster, 1, 0..125).await;
    wait_for_metric(&cluster, 1, "snapshot_index", |index| index > 0).await;
    let joined = cluster.join(1);
    wait_for_metric(&cluster, joined, "snapshots_installed_total", |count| {
        count > 0
    })
    .await;
    let dir = cluster.data(joined).join("snapshots");
    let modified = |file: &PathBuf| file.metadata().unwrap().modified().unwrap();
    let installed = Vec::from_iter(files(&dir).iter().map(modified));
    for is_restart in [false, true] {
        if is_restart {
            cluster.restart(joined);
        }
        wait_for_metric(&cluster, joined, "applied_index", |index| index > 125).await;
        // A graceful shutdown checks the files, and waits for any rewrite.
        cluster.signal(joined, Signal::TERM);
        cluster.last_log_line(joined).await;
        assert_eq!(Vec::from_iter(files(&dir).iter().map(modified)), installed);
    }
}

/// One of three nodes misses many snapshots and is repeatedly killed while receiving one. Then a
/// fourth node joins. All must end with the same state, including sessions, and bounded logs.
#[tokio::test]
async fn lagging_and_new_nodes_catch_up_by_snapshot() {
    let mut cluster = Cluster::start(3, &[&TIMING[..], &FLAGS].concat());
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    let lagging = leader % 3 + 1;
    let other = (leader + 1) % 3 + 1;
    fill(&cluster, leader, 0..30).await;
    // At these short election timeouts, a busy host may change the leader during any request.
    let client = cluster.client(leader);
    let session = wait_until(|| client.try_open_session(), Option::is_some)
        .await
        .unwrap();
    let revision = write_in_session(&cluster, leader, session).await;
    cluster.kill(lagging);
    // About 14 MiB of writes to 600 keys.
    for _ in 0..3 {
        fill(&cluster, other, 0..600).await;
        wait_for_small_log(&cluster, leader).await;
    }
    // Kill the follower after varying delays, to interrupt its snapshot transfer at different
    // points.
    for round in 0..8u64 {
        cluster.restart(lagging);
        tokio::time::sleep(Duration::from_millis(40 + 37 * round)).await;
        cluster.kill(lagging);
        fill(&cluster, other, 600 + 10 * round..610 + 10 * round).await;
    }
    cluster.restart(lagging);
    // The lagging node left after about 30 entries and missed over 1,800, so its snapshot must now
    // be far ahead. It may have installed that snapshot just now or before one of the kills.
    wait_for_metric(&cluster, lagging, "snapshot_index", |index| index > 1_000).await;
    let joined = cluster.join(other);
    wait_for_metric(&cluster, joined, "snapshots_installed_total", |count| {
        count > 0
    })
    .await;
    fill(&cluster, other, 700..750).await;

    let all = cluster.digests().await;
    assert_eq!(all.len(), 4);
    assert!(all.iter().all(|digest| *digest == all[0]), "{all:?}");
    for id in [lagging, joined] {
        for key in [0, 29, 599, 605, 679, 749] {
            assert_eq!(read_local(&cluster, id, key).await, value(key), "node {id}");
        }
        // The session survives in the snapshot, so a retry at any node returns the original
        // revision.
        assert_eq!(write_in_session(&cluster, id, session).await, revision);
        wait_for_small_log(&cluster, id).await;
    }
    for id in cluster.ids() {
        let snapshots = files(&cluster.data(id).join("snapshots"));
        assert!(snapshots.len() <= 3, "{snapshots:?}");
    }
}
