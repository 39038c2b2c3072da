//! The console's metrics: aggregated over all nodes, and subject to permissions.

use crate::common::{Cluster, wait_until};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::metrics::{ClusterMetrics, LEASE_KEYS, MAX_LISTED};

/// `root:secret`, and `ada:secret`.
const ROOT: (&str, &str) = ("authorization", "Basic cm9vdDpzZWNyZXQ=");
const ADA: (&str, &str) = ("authorization", "Basic YWRhOnNlY3JldA==");

const ANONYMOUS: &[(&str, &str)] = &[];

/// Polls a node for the cluster's metrics until they satisfy `accept`.
async fn wait_for_metrics(
    cluster: &Cluster,
    node: u64,
    headers: &[(&str, &str)],
    accept: impl Fn(&ClusterMetrics) -> bool,
) -> ClusterMetrics {
    let client = cluster.client(node).with_headers(headers);
    let probe =
        async || serde_json::from_slice::<ClusterMetrics>(&client.get("/v1/figures").await.body);
    let metrics = wait_until(probe, |metrics| metrics.as_ref().is_ok_and(&accept));
    metrics.await.expect("accepted")
}

async fn post(cluster: &Cluster, node: u64, path: &str, body: &str) {
    let response = cluster.client(node).post(path, body.as_bytes()).await;
    assert!(response.status.is_success(), "{:?}", response.body);
}

fn requests(metrics: &ClusterMetrics) -> u64 {
    metrics.seconds.iter().map(|second| second.requests).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_counted_once() {
    let mut cluster = Cluster::started(3).await;
    let first = cluster.leader().await;
    let other = first % 3 + 1;
    for key in 0..10 {
        assert_eq!(
            cluster.put(first, &format!("a{key}"), b"1").await.status,
            200
        );
        assert_eq!(cluster.get(other, &format!("a{key}")).await.status, 200);
    }
    post(
        &cluster,
        first,
        "/v3/kv/put",
        r#"{"key":"Yg==","value":"Yg=="}"#,
    )
    .await;
    // Ten puts, ten forwarded gets and one etcd put.
    let metrics = wait_for_metrics(&cluster, other, ANONYMOUS, |metrics| {
        requests(metrics) >= 21
    })
    .await;
    let last = metrics.seconds.last().expect("a second").at;
    // By the next second, a duplicate would have been counted.
    let is_later = |metrics: &ClusterMetrics| {
        metrics
            .seconds
            .last()
            .is_some_and(|second| second.at > last)
    };
    let metrics = wait_for_metrics(&cluster, other, ANONYMOUS, is_later).await;
    assert_eq!(requests(&metrics), 21);
    let main = &metrics.ranges[0];
    assert_eq!(main.keys, 11);
    assert!(main.leader > 0, "the group should have a leader");
    // Some one-second sample must include both request and fsync latencies.
    let has_latencies = |second: &raftwerk_wire::metrics::MetricsSample| {
        let (mean_request_latency, _) = second.latency;
        let (_, max_fsync_latency) = second.sync;
        mean_request_latency > 0 && max_fsync_latency > 0
    };
    assert!(metrics.seconds.iter().any(has_latencies), "{metrics:?}");
    let has_median_latency = |second: &raftwerk_wire::metrics::MetricsSample| {
        let (median, _) = second.latency_percentiles;
        median > 0
    };
    assert!(metrics.seconds.iter().any(has_median_latency));
    // One of the three voters can fail without stopping writes.
    assert_eq!(metrics.spare_voters, Some(1));
    for (node, (NodeId(id), url)) in metrics.nodes.iter().zip(&cluster.urls) {
        assert_eq!((node.id, &node.url), (*id, url));
        assert!(node.disk_used > 0 && node.disk_free > 0, "{node:?}");
    }

    // Without the first node's counts, only the ten gets that the other node received remain.
    cluster.stop(first).await;
    // A node that does not respond is listed with an empty version.
    let lacks_first =
        |metrics: &ClusterMetrics| metrics.nodes[first as usize - 1].version.is_empty();
    assert_eq!(
        requests(&wait_for_metrics(&cluster, other, ANONYMOUS, lacks_first).await),
        10
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_are_bounded_and_root_only() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let other = leader % 3 + 1;
    // Exceed both limits: the number of leases that the metrics list, and the keys listed per
    // lease.
    for id in 1..=MAX_LISTED + 2 {
        let lease = format!(r#"{{"seconds":600,"id":{id}}}"#);
        post(&cluster, leader, "/v1/leases", &lease).await;
    }
    for key in 0..=LEASE_KEYS {
        let path = format!("alive/{key}?lease=1");
        assert_eq!(cluster.put(leader, &path, b"1").await.status, 200);
    }
    for change in [
        r#"{"do":"add_user","user":"ada","password":"secret"}"#,
        r#"{"do":"add_user","user":"root","password":"secret"}"#,
        r#"{"do":"grant","user":"root","role":"root"}"#,
        r#"{"do":"enable"}"#,
    ] {
        post(&cluster, leader, "/v1/access", change).await;
    }
    let is_complete = |metrics: &ClusterMetrics| metrics.users_enabled && metrics.lease_count > 0;
    let metrics = wait_for_metrics(&cluster, other, &[ROOT], is_complete).await;
    assert_eq!(
        (metrics.lease_count, metrics.leases.len()),
        (MAX_LISTED as u64 + 2, MAX_LISTED)
    );
    let first = &metrics.leases[0];
    assert_eq!(
        (first.count, first.keys.len()),
        (LEASE_KEYS as u64 + 1, LEASE_KEYS)
    );
    assert_eq!(metrics.users[1], ("root".to_string(), "root".to_string()));

    for (headers, status) in [(&[][..], 401), (&[ADA], 403)] {
        let response = cluster
            .client(leader)
            .with_headers(headers)
            .get("/v1/figures");
        assert_eq!(response.await.status, status);
        // Only nodes may use the route from which they collect each other's metrics.
        let response = cluster
            .client(leader)
            .with_headers(headers)
            .get("/v1/cluster/figures");
        assert_eq!(response.await.status, 403);
    }
}
