//! Cluster bootstrap. A node with an empty data directory must not start a second cluster next to
//! the one whose data it lost. These tests cover connections, files and responses; the simulator's
//! `joining` profile covers the rules.

use super::corruption::{NO_REPLY_FROM_SEED, options_to_join_via, options_with_initial_members};
use crate::common::{Cluster, problem, wait_until};
use crate::launcher::with_stable_leader;
use axum::http::Method;
use raftwerk_server::options::ClusterInfo;
use raftwerk_wire::ids::NodeId;
use std::time::{Duration, Instant};

/// Waits until both nodes have sent several pre-votes, and asserts that neither replied. A single
/// reply would have formed a quorum.
async fn assert_pre_votes_ignored(cluster: &Cluster, nodes: [u64; 2]) {
    let sent = |id, kind| cluster.messages_sent(id, kind);
    let deadline = Instant::now() + Duration::from_secs(60);
    for id in nodes {
        let before = sent(id, "PreVote").await;
        while sent(id, "PreVote").await < before + 3 {
            assert_eq!(cluster.status(id).await.term, 0, "node {id} got a vote");
            assert!(Instant::now() < deadline, "node {id} sent no pre-votes");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    for id in nodes {
        assert_eq!(sent(id, "PreVoteReply").await, 0, "node {id} answered");
        assert_eq!(cluster.status(id).await.term, 0);
    }
}

/// Fires a node's election timer and asserts that no election starts.
async fn assert_no_election(cluster: &Cluster, id: u64) {
    let time_out = format!(r#"{{"fault":"time_out","node":{id}}}"#);
    cluster.chaos(id, &time_out).await;
    // The event loop handles this request after the timeout.
    let status = cluster.status(id).await;
    let state = (status.role.as_str(), status.term, status.leader);
    assert_eq!(state, ("follower", 0, None), "{status:?}");
}

/// Waits until a node rejects reads with a 503 whose detail contains `expected`.
pub async fn wait_until_reads_are_rejected(cluster: &Cluster, id: u64, expected: &str) {
    let read = || cluster.get(id, "x?read=stale");
    wait_until(read, |response| {
        response.status == 503 && problem(response).detail.contains(expected)
    })
    .await;
}

/// Asserts that a node rejects every kind of request with this error kind and a detail that
/// contains `expected`.
pub async fn assert_rejects_all_requests(cluster: &Cluster, id: u64, kind: &str, expected: &str) {
    let change = r#"{"do":"promote","id":2}"#;
    let requests = [
        (Method::GET, "/v1/kv/precious", ""),
        (Method::GET, "/v1/kv/precious?read=stale", ""),
        (Method::GET, "/v1/kv/precious?read=follower", ""),
        (Method::GET, "/v1/kv/precious?read=quorum", ""),
        (Method::GET, "/v1/kv?read=stale", ""),
        (Method::PUT, "/v1/kv/precious", ""),
        (Method::DELETE, "/v1/kv/precious", ""),
        (Method::POST, "/v1/sessions", ""),
        (Method::POST, "/v1/cluster/transfer", ""),
        (Method::POST, "/v1/cluster/members", change),
        (Method::DELETE, "/v1/cluster/members/2", ""),
    ];
    for (method, path, body) in requests {
        let response = cluster.client(id).send(method, path, body.as_bytes()).await;
        assert_eq!(response.status, 503, "{path}");
        let message = problem(&response);
        assert_eq!(message.kind, kind, "{path}: {}", message.detail);
        assert!(message.detail.contains(expected), "{}", message.detail);
    }
    // The status also reports why the node is excluded from its cluster.
    let exclusion = cluster.status(id).await.exclusion;
    assert!(exclusion.is_some_and(|message| message.contains(expected)));
}

async fn wipe(cluster: &mut Cluster, id: u64) {
    cluster.stop(id).await;
    std::fs::remove_dir_all(cluster.data(id)).expect("the path should exist");
}

/// Two of three nodes lose their data and restart with their usual flags, with the third node up
/// and down. They must never report an existing key as missing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_majority_does_not_bootstrap_again() {
    let mut cluster = Cluster::started(3).await;
    assert_eq!(cluster.put(1, "precious", b"data").await.status, 200);
    cluster
        .wait_for_status(1, "applied", |status| status.revision == 2)
        .await;
    for id in [2, 3] {
        wipe(&mut cluster, id).await;
    }
    // Node 1 remembers the IDs of their previous data directories, which the error words as "node 1
    // met it". So the wiped nodes stay excluded, also after a restart.
    for _ in 0..2 {
        for id in [2, 3] {
            cluster.start(id);
        }
        for id in [2, 3] {
            wait_until_reads_are_rejected(&cluster, id, "node 1 met it").await;
        }
        for id in [2, 3] {
            assert_no_election(&cluster, id).await;
            assert_rejects_all_requests(&cluster, id, "empty_disk", "node 1").await;
        }
        for id in [2, 3] {
            cluster.stop(id).await;
        }
    }
    assert_eq!(cluster.get(1, "precious?read=stale").await.body, "data");

    // They remember the data loss even when node 1 is not there to report it.
    cluster.stop(1).await;
    for id in [2, 3] {
        cluster.start(id);
    }
    for id in [2, 3] {
        wait_until_reads_are_rejected(&cluster, id, "node 1 met it").await;
        wipe(&mut cluster, id).await;
    }
    for id in [2, 3] {
        cluster.start(id);
    }
    // Wiped again, they have no such record, but bootstrap waits for all initial members.
    assert_pre_votes_ignored(&cluster, [2, 3]).await;
    for id in [2, 3] {
        wait_until_reads_are_rejected(&cluster, id, "waits for node 1:").await;
        assert_rejects_all_requests(&cluster, id, "waiting_for_members", "node 1").await;
    }
    cluster.start(1);
    for id in [2, 3] {
        wait_until_reads_are_rejected(&cluster, id, "node 1 met it").await;
    }
}

/// Returns a cluster of three voters with one key. Node 1 bootstrapped it, and the others joined.
async fn grown_cluster() -> Cluster {
    let mut cluster = Cluster::new(3);
    let first = options_with_initial_members(&cluster, 1, &[1]);
    cluster.start_with(with_stable_leader(first));
    cluster.leader_of(&[1]).await;
    for id in [2, 3] {
        let cluster_info = ClusterInfo {
            initial_members: vec![NodeId(1)],
            urls: cluster.urls[..id as usize - 1].to_vec(),
        };
        let seed = 1;
        let options = options_to_join_via(&cluster, id, seed, Some(cluster_info));
        cluster.start_with(with_stable_leader(options));
        let promote = format!("{{\"do\":\"promote\",\"id\":{id}}}");
        super::members::change(&cluster, 1, &promote).await;
    }
    assert_eq!(cluster.put(1, "precious", b"data").await.status, 200);
    cluster
}

/// The wiped node does not know the later members, so they must connect and report its old disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_sole_initial_member_does_not_bootstrap_again() {
    let mut cluster = grown_cluster().await;
    wipe(&mut cluster, 1).await;
    cluster.start_with(options_with_initial_members(&cluster, 1, &[1]));
    // Nodes 2 and 3 know node 1 by the ID of its old data directory. When they report that, node 1
    // stops serving requests, and records the data loss in `forgot.json`.
    wait_until_reads_are_rejected(&cluster, 1, "met it with other data").await;
    assert_rejects_all_requests(&cluster, 1, "empty_disk", "remove this node").await;
    let members = cluster.client(1).get("/v1/cluster/members");
    assert_eq!(members.await.status, 503);
    cluster.leader_of(&[2, 3]).await;
    assert_eq!(cluster.get(2, "precious").await.body, "data");
}

/// The only initial member is wiped while the others are down, so it bootstraps again. It stops when
/// they return, also after a restart, unless an operator overrides that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_cluster_stops_when_the_original_returns() {
    let mut cluster = grown_cluster().await;
    for id in [2, 3] {
        cluster.stop(id).await;
    }
    wipe(&mut cluster, 1).await;
    // Node 1 bootstraps a second cluster, which accepts writes before and after a restart.
    for _ in 0..2 {
        cluster.start_with(options_with_initial_members(&cluster, 1, &[1]));
        cluster.leader_of(&[1]).await;
        assert_eq!(cluster.put(1, "second", b"1").await.status, 200);
        cluster.stop(1).await;
    }
    cluster.start_with(options_with_initial_members(&cluster, 1, &[1]));
    cluster.leader_of(&[1]).await;
    // The original members return, and report that node 1 used to have another data directory.
    for id in [2, 3] {
        let seed = 1;
        let rejoining = options_to_join_via(&cluster, id, seed, NO_REPLY_FROM_SEED);
        cluster.start_with(rejoining);
    }
    wait_until_reads_are_rejected(&cluster, 1, "met it with other data").await;
    assert_rejects_all_requests(&cluster, 1, "empty_disk", "remove this node").await;
    let members = cluster.client(1).get("/v1/cluster/members");
    assert_eq!(members.await.status, 503);
    assert_eq!(cluster.status(1).await.leader, None);
    let health = cluster.client(1).get("/healthz").await;
    assert_eq!(health.status, 200);
    cluster.leader_of(&[2, 3]).await;
    assert_eq!(cluster.get(2, "precious").await.body, "data");

    for id in 1..=3 {
        cluster.stop(id).await;
    }
    // `forgot.json` records the data loss. Deleting it is the operator's override.
    std::fs::remove_file(cluster.data(1).join("forgot.json")).expect("the path should exist");
    cluster.start_with(options_with_initial_members(&cluster, 1, &[1]));
    cluster.leader_of(&[1]).await;
    assert_eq!(cluster.get(1, "second").await.body, "1");
}

/// The wiped nodes are configured to bootstrap without the node that knows their old disks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_nodes_cannot_bootstrap_with_new_member_list() {
    let mut cluster = Cluster::started(3).await;
    for id in [2, 3] {
        wipe(&mut cluster, id).await;
    }
    for id in [2, 3] {
        cluster.start_with(options_with_initial_members(&cluster, id, &[2, 3]));
    }
    for id in [2, 3] {
        // Node 1 still connects, and reports that it knew this node with another data directory.
        wait_until_reads_are_rejected(&cluster, id, "node 1 met it").await;
    }
}

/// Node 2 tries to join through node 1, which is not running. Node 2 must respond with 503 rather
/// than with an empty member list.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_list_is_unavailable_before_joining() {
    let mut cluster = Cluster::new(2);
    let cluster_info = ClusterInfo {
        initial_members: vec![NodeId(1)],
        urls: cluster.urls[..1].to_vec(),
    };
    let seed = 1;
    let second = options_to_join_via(&cluster, 2, seed, Some(cluster_info));
    cluster.start_with(second);
    let path = "/v1/cluster/members";
    let response = cluster.client(2).get(path).await;
    assert_eq!(response.status, 503);
    assert_eq!(problem(&response).kind, "starting");
}

/// Bootstrap needs all initial members, in any order. Until the last one arrives, a node may
/// restart with an empty directory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_waits_for_all_initial_members() {
    let mut cluster = Cluster::new(3);
    for id in [1, 2] {
        cluster.start(id);
    }
    for id in [1, 2] {
        wait_until_reads_are_rejected(&cluster, id, "waits for node 3:").await;
    }
    // A feature level says which formats a node's binary supports, and the status has the lowest
    // level of its members. Node 3 has never connected, so its level is unknown and must not count.
    let node_status = cluster.status(1).await;
    let [connected, _, never_connected] = &node_status.members[..] else {
        panic!("{node_status:?}");
    };
    let unknown_level = 0;
    assert_eq!(node_status.level, connected.level, "{node_status:?}");
    assert_eq!(never_connected.level, unknown_level, "{node_status:?}");
    let last_error = never_connected.last_error.as_deref().unwrap_or_default();
    assert!(last_error.starts_with("never connected"), "{last_error}");
    assert_pre_votes_ignored(&cluster, [1, 2]).await;
    assert_rejects_all_requests(&cluster, 1, "waiting_for_members", "node 3").await;
    wipe(&mut cluster, 2).await;
    for id in [2, 3] {
        cluster.start(id);
    }
    cluster.leader().await;
    // At these short election timeouts, a busy host may change the leader during the write.
    cluster.put_with_retry(2, "x", "1").await;

    // Deliberately wiping all nodes while they are stopped creates a new cluster.
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    for id in 1..=3 {
        std::fs::remove_dir_all(cluster.data(id)).expect("the path should exist");
        cluster.start(id);
    }
    cluster.leader().await;
    assert_eq!(cluster.get(1, "x").await.status, 404);
}
