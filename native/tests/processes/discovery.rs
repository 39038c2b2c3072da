//! Members discover each other's addresses, whatever addresses they were started with.

use super::membership::change;
use crate::common::members::{Learners, TIMING, Voters, wait_for_members};
use crate::common::{Cluster, TIMEOUT};
use crate::launcher::wait_for_unread;
use crate::node_key::wait_for_keys;
use raftwerk_wire::ids::NodeId;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// Starts a cluster that node 1 bootstrapped and nodes 2 and 3 joined as voters.
async fn grown_cluster() -> Cluster {
    let mut cluster = Cluster::start(1, &TIMING);
    cluster.leader_of(&[1]).await;
    // Freeze node 1 until both join requests are queued, so that neither response mentions the
    // other node.
    cluster.signal(1, Signal::STOP);
    cluster.join(1);
    cluster.join(1);
    let connections = 2;
    let min_unread_bytes = 1;
    wait_for_unread(&cluster.url(1), connections, min_unread_bytes).await;
    cluster.signal(1, Signal::CONT);
    wait_for_members(&cluster, 1, Voters(&[1]), Learners(&[2, 3])).await;
    for id in [2, 3] {
        let promote = format!(r#"{{"do":"promote","id":{id}}}"#);
        let changed = change(&cluster, 1, &promote).await;
        assert_eq!(changed.status, 200, "{changed:?}");
    }
    cluster
}

/// Waits until a node has a connection to another.
async fn until_connected(cluster: &Cluster, id: u64, other: u64) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let node_status = cluster.try_status(id).await.unwrap_or_default();
        let member = node_status
            .members
            .iter()
            .find(|member| member.id == NodeId(other));
        if member.is_some_and(|member| member.connected && member.url == cluster.url(other)) {
            return;
        }
        assert!(Instant::now() < deadline, "node {id} reports {member:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn concurrent_joiners_discover_each_other() {
    let mut cluster = grown_cluster().await;
    until_connected(&cluster, 2, 3).await;
    until_connected(&cluster, 3, 2).await;
    cluster.kill(1);
    cluster.leader_of(&[2, 3]).await;
    cluster.put_with_retry(2, "x", "1").await;
}

/// All nodes move to new addresses and restart with the same `--join` list, whose first entry is
/// down.
#[tokio::test]
async fn cluster_reforms_after_all_addresses_change() {
    let mut cluster = grown_cluster().await;
    cluster.put_with_retry(1, "x", "1").await;
    for id in 1..=3 {
        wait_for_keys(&cluster.data(id), 3).await;
    }
    for id in 1..=3 {
        cluster.kill(id);
        cluster.change_port(id);
    }
    let all: Vec<String> = cluster.ids().iter().map(|id| cluster.url(*id)).collect();
    // Without initial members, the launcher starts every node with `--join`.
    cluster.initial_members = 0;
    cluster.join_urls = all.join(",");
    for id in [2, 3] {
        cluster.restart(id);
    }
    let leader = cluster.leader_of(&[2, 3]).await;
    cluster.put_with_retry(leader, "x", "2").await;
    cluster.restart(1);
    cluster.leader_of(&[1, 2, 3]).await;
    for (id, other) in [(1, 2), (1, 3), (2, 3), (3, 2)] {
        until_connected(&cluster, id, other).await;
    }
}
