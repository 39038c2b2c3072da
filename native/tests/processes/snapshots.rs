//! Snapshots in real servers (paper 7): logs stay bounded, and a node that is too far behind for the log
//! is sent one.

use crate::common::members::TIMING;
use crate::common::{Cluster, wait_until};
use futures_util::future::join_all;
use raftwerk_disk::wal::RESERVE;
use std::path::{Path, PathBuf};
use std::time::Duration;

const FLAGS: [&str; 2] = ["--snapshot-entries=100", "--snapshot-keep=10"];

/// Bytes of each value.
const VALUE: usize = 8 << 10;
/// Writes at the same time.
const WIDE: u64 = 25;

/// Writes keys `from..to` through a node, each until it is acknowledged.
async fn fill(cluster: &Cluster, id: u64, from: u64, to: u64) {
    for start in (from..to).step_by(WIDE as usize) {
        let some = start..to.min(start + WIDE);
        join_all(some.map(async |key| {
            cluster
                .put_with_retry(id, &format!("key{key}"), &value(key))
                .await
        }))
        .await;
    }
}

/// Keys are written over, so that the state stays small where the log would not.
fn value(key: u64) -> String {
    format!("{key} {}", "v".repeat(VALUE))
}

/// Waits until a metric has an accepted value.
async fn until(cluster: &Cluster, id: u64, name: &str, fits: impl Fn(u64) -> bool) {
    let probe = async || (id, name, cluster.try_metric(id, name).await);
    wait_until(probe, |(.., value)| value.is_some_and(&fits)).await;
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// Bytes of all files but the reserve. One may go while they are counted.
fn bytes_in(folder: &Path) -> u64 {
    let logs = files(folder).into_iter().filter(|p| !p.ends_with(RESERVE));
    let sizes = logs.filter_map(|p| p.metadata().ok());
    sizes.map(|meta| meta.len()).sum()
}

/// What a node itself has, whoever leads.
async fn read_here(cluster: &Cluster, id: u64, key: u64) -> String {
    let path = format!("/v1/kv/key{key}?read=stale");
    let answer = cluster.client(id).get(&path).await;
    String::from_utf8(answer.body.to_vec()).unwrap()
}

/// Sends the first write of a session, and returns its revision.
async fn in_session(cluster: &Cluster, id: u64, session: u64) -> u64 {
    let client = cluster.client(id).with_session(session, 1);
    let send = || client.try_put("/v1/kv/once", "done");
    let response = wait_until(send, |sent| sent.as_ref().is_ok_and(|it| it.status == 200));
    crate::common::number(&response.await.unwrap(), "raftwerk-revision")
}

/// Three servers, one away for many snapshots and killed again and again while it is sent one; then
/// a new one. In the end all have the same state, sessions included, and logs of bounded length.
#[tokio::test]
async fn whoever_is_too_far_behind_is_sent_a_snapshot() {
    let mut cluster = Cluster::start(3, &[&TIMING[..], &FLAGS].concat());
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    let (away, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    fill(&cluster, leader, 0, 30).await;
    let session = cluster.client(leader).try_open_session().await.unwrap();
    let revision = in_session(&cluster, leader, session).await;
    cluster.kill(away);
    // 16 MiB of writes, to keys of which 600 are left.
    for round in 0..3 {
        fill(&cluster, other, 0, 600).await;
        let log = bytes_in(&cluster.data(leader).join("log"));
        assert!(log <= 8 << 20, "round {round}: a log of {log} bytes");
    }
    for round in 0..8u64 {
        cluster.restart(away);
        tokio::time::sleep(Duration::from_millis(40 + 37 * round)).await;
        cluster.kill(away);
        fill(&cluster, other, 600 + 10 * round, 610 + 10 * round).await;
    }
    cluster.restart(away);
    // Whether it was just sent one or had got it in an earlier life.
    until(&cluster, away, "snapshot_index", |index| index > 1_000).await;
    let joined = cluster.join(other);
    until(&cluster, joined, "snapshots_installed_total", |count| {
        count > 0
    })
    .await;
    fill(&cluster, other, 700, 750).await;

    let all = cluster.digests().await;
    assert_eq!(all.len(), 4);
    assert!(all.iter().all(|one| *one == all[0]), "{all:?}");
    for id in [away, joined] {
        for key in [0, 29, 599, 605, 679, 749] {
            assert_eq!(read_here(&cluster, id, key).await, value(key), "node {id}");
        }
        // Asked again, the session's write is not done again, whoever is asked.
        assert_eq!(in_session(&cluster, id, session).await, revision);
        let log = bytes_in(&cluster.data(id).join("log"));
        assert!(log <= 8 << 20, "node {id} has a log of {log} bytes");
    }
    for id in cluster.ids() {
        let snapshots = files(&cluster.data(id).join("snapshots"));
        assert!(snapshots.len() <= 3, "{snapshots:?}");
    }
}
