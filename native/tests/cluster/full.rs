//! A disk or a memory that runs full, in a cluster.

use crate::common::{Cluster, number, wait_for};

/// A full disk is the leader's reason to refuse a write, and nobody else's: a follower passes it on
/// (trap D7). This one wants more in reserve than its disk has, so it is full to it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn d7_a_follower_without_space_passes_writes_on() {
    let mut cluster = Cluster::started(3).await;
    cluster.stop(3).await;
    cluster.leader().await;
    let mut full = cluster.options(3);
    full.disk_reserve = Some(u64::MAX);
    // Nor does it come to lead.
    (full.election_ms_min, full.election_ms_max) = (Some(30_000), Some(60_000));
    cluster.start_with(full);
    cluster.leader().await;
    let is_low = async || cluster.metric(3, "disk_low").await == 1;
    wait_for("the disk is low", is_low).await;
    assert!(cluster.status(3).await.disk_full && !cluster.status(1).await.disk_full);
    let put = cluster.put(3, "key", b"value").await;
    assert_eq!(put.status, 200, "{:?}", put.body);
    assert_ne!(number(&put, "raftwerk-node"), 3, "who leads did it");
    assert_eq!(cluster.get(3, "key").await.body, "value");
}

/// A follower applies whatever its leader commits, so the whole cluster has to refuse data.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_memory_makes_all_refuse_data_but_not_deletions() {
    let mut cluster = Cluster::started(3).await;
    cluster.stop(3).await;
    cluster.leader().await;
    let is_written = async || cluster.put(1, "key", b"value").await.status == 200;
    wait_for("a key is written", is_written).await;
    let mut full = cluster.options(3);
    full.bounds.memory_bytes = Some(1 << 20);
    cluster.start_with(full);
    let is_raised = async || cluster.metric(1, "alarms").await == 1;
    wait_for("the alarm is raised", is_raised).await;
    assert_eq!(cluster.metric(3, "memory_full").await, 1);
    assert!(cluster.status(3).await.memory_full && !cluster.status(1).await.memory_full);
    let refused = cluster.put(1, "more", b"value").await;
    assert_eq!(refused.status, 503);
    assert!(String::from_utf8_lossy(&refused.body).contains("near its memory limit"));
    let deletes = async || {
        let deleted = cluster
            .client(1)
            .try_send(axum::http::Method::DELETE, "/v1/kv/key", "")
            .await;
        deleted.is_ok_and(|deleted| deleted.status == 200)
    };
    wait_for("a deletion is executed", deletes).await;
}
