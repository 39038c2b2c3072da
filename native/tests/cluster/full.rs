//! Cluster behavior when a node runs out of disk space or memory, or a group reaches its quota.

use crate::common::{Cluster, number, problem, wait_for};

/// Only the leader rejects writes for lack of disk space; a follower with a full disk still
/// forwards them. An oversized reserve makes node 3's disk count as full.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn d7_a_follower_without_space_passes_writes_on() {
    let mut cluster = Cluster::started(3).await;
    cluster.stop(3).await;
    cluster.leader().await;
    let mut full = cluster.options(3);
    full.disk_reserve = Some(u64::MAX);
    // Keep node 3 from becoming the leader.
    full.election_ms_min = Some(30_000);
    full.election_ms_max = Some(60_000);
    cluster.start_with(full);
    cluster.leader().await;
    let is_low = async || cluster.metric(3, "disk_low").await == 1;
    wait_for("the disk is low", is_low).await;
    assert!(cluster.status(3).await.disk_full && !cluster.status(1).await.disk_full);
    let put = cluster.put(3, "key", b"value").await;
    assert_eq!(put.status, 200, "{:?}", put.body);
    assert_ne!(
        number(&put, "raftwerk-node"),
        3,
        "the leader should execute the write"
    );
    assert_eq!(cluster.get(3, "key").await.body, "value");
}

/// A follower must apply whatever the leader commits, so one node's memory limit applies to the
/// whole cluster.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_alarm_rejects_puts_but_allows_deletes() {
    let mut cluster = Cluster::started(3).await;
    cluster.stop(3).await;
    cluster.leader().await;
    let is_written = async || cluster.put(1, "key", b"value").await.status == 200;
    wait_for("a key is written", is_written).await;
    let mut full = cluster.options(3);
    full.api.bounds.memory_bytes = Some(1 << 20);
    cluster.start_with(full);
    let is_raised = async || cluster.metric(1, "alarms").await == 1;
    wait_for("the alarm is raised", is_raised).await;
    assert_eq!(cluster.metric(3, "memory_full").await, 1);
    assert!(cluster.status(3).await.memory_full && !cluster.status(1).await.memory_full);
    let rejected = cluster.put(1, "more", b"value").await;
    assert_eq!(rejected.status, 503);
    assert!(String::from_utf8_lossy(&rejected.body).contains("near its memory limit"));
    let deletes = async || {
        let deleted = cluster
            .client(1)
            .try_send(axum::http::Method::DELETE, "/v1/kv/key", "")
            .await;
        deleted.is_ok_and(|deleted| deleted.status == 200)
    };
    wait_for("a deletion is executed", deletes).await;
}

/// The range has three replicas on four nodes, so one node can only forward its writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_ranges_a_full_group_stops_only_its_own_writes() {
    let mut cluster = Cluster::new(4);
    for id in 1..=4 {
        let mut options = cluster.stable_options(id);
        options.api.bounds.quota_bytes = Some(64 << 10);
        cluster.start_with(options);
    }
    cluster.trigger_first_election(1).await;
    let add = r#"{"do":"add","name":"logs","from":"logs/","to":"logs0"}"#;
    assert_eq!(cluster.client(1).post("/v1/ranges", add).await.status, 200);
    let value = "x".repeat(40 << 10);
    for (name, prefix, other_key) in [("logs", "logs/", "flag"), ("main", "", "logs/small")] {
        cluster
            .put_with_retry(1, &format!("{prefix}1"), &value)
            .await;
        for id in 1..=4 {
            cluster
                .put_with_retry(id, &format!("{prefix}small"), "")
                .await;
            let rejected = problem(
                &cluster
                    .put(id, &format!("{prefix}2"), value.as_bytes())
                    .await,
            );
            assert_eq!(rejected.kind, "no_space");
            assert!(rejected.detail.starts_with(name) && rejected.detail.contains("raftwerk top"));
            assert_eq!(cluster.put(id, other_key, b"on").await.status, 200);
        }
        let mut problems = Vec::new();
        for id in 1..=4 {
            problems.extend(cluster.status(id).await.problems);
        }
        let reports = problems.iter().filter(|it| it.kind == "quota_exceeded");
        assert!(
            reports
                .filter_map(|it| it.range.as_deref())
                .any(|range| range == name),
            "{problems:?}"
        );
        assert_eq!(cluster.metric(1, "alarms").await, 0);
    }

    // Freeing space ends the problem, even if the group then grows to its former size.
    assert_eq!(cluster.client(1).delete("/v1/kv/logs/1").await.status, 200);
    assert_eq!(cluster.client(1).post("/v1/compact", "").await.status, 200);
    let larger = "x".repeat(50 << 10);
    assert_eq!(
        cluster.put(1, "logs/2", larger.as_bytes()).await.status,
        200
    );
    for id in 1..=4 {
        let problems = cluster.status(id).await.problems;
        assert!(
            problems
                .iter()
                .all(|it| it.range.as_deref() != Some("logs")),
            "{problems:?}"
        );
    }
}
