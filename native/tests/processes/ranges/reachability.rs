//! A node serves a range while links fail and replicas move, and its probes tell when it cannot.

use super::{NodeCount, SHARDED_FLAGS, non_replica_node};
use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::{Cluster, TIMEOUT, number, wait_for, wait_until};
use prost::Message;
use serde_json::json;
use tokio::time::timeout;

/// Five nodes with the range `low`. Returns the nodes of its replicas, leader first, and another
/// node. The second replica's node leads `main`.
async fn start() -> (Cluster, [u64; 3], u64) {
    let flags = ["--enable-chaos", "--election-ms-min=1500"];
    let cluster = Cluster::start(5, &[SHARDED_FLAGS, flags].concat());
    cluster.leader().await;
    cluster.run(1, "range add low b..f").unwrap();
    let view = cluster.wait_until_settled(1, NodeCount(5)).await;
    let replicas = &view.map.named("low").unwrap().replicas;
    let nodes = [0, 1, 2].map(|index| replicas[index].node.0);
    for (node, group) in [(nodes[0], "low"), (nodes[1], "main")] {
        // The outcome is unknown if node 1 learns of the new leader before the old one responds.
        let line = format!("transfer {node} --range {group}");
        let is_transferred = async || cluster.run(1, &line).is_ok();
        wait_for("leadership is transferred", is_transferred).await;
    }
    (cluster, nodes, non_replica_node(&view, "low"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_take_another_replica_while_the_link_to_the_leader_is_down() {
    let (cluster, [leader, via, follower], outsider) = start().await;
    let client = |node| {
        cluster
            .client(node)
            .with_headers(&[("raftwerk-range", "low")])
    };
    let watcher = client(follower);
    let mut watch = watcher
        .grpc("etcdserverpb.Watch/Watch", watch_key_request("c"))
        .await;
    response::<pb::WatchResponse>(&mut watch).await;
    for node in [follower, outsider] {
        for (from, to) in [(leader, node), (node, leader)] {
            let cut = json!({"fault": "cut", "from": from, "to": to});
            cluster.chaos(from, &cut.to_string()).await;
        }
        cluster.expect_log(node, &format!("reaching range low through node {via}"));
        let client = client(node);
        let mut watch = client
            .grpc("etcdserverpb.Watch/Watch", watch_key_request("c"))
            .await;
        response::<pb::WatchResponse>(&mut watch).await;
        // A large response takes another connection.
        let value = node.to_string().repeat(200_000);
        let put = client.put("/v1/kv/c", &value).await;
        assert_eq!(put.status, 200, "{put:?}");
        assert_eq!(number(&put, "raftwerk-node"), leader);
        assert_eq!(
            response::<pb::WatchResponse>(&mut watch).await.events.len(),
            1
        );
        for query in ["", "?read=follower", "?read=quorum", "?read=stale"] {
            let found = client.get(&format!("/v1/kv/c{query}")).await;
            assert!(found.body == value, "{query}: {}", found.status);
        }
        cluster.expect_cli(
            &format!("backup {node}.backup --endpoint @{node}"),
            "status: 0",
        );
    }
    // The watch at the cut-off replica ends, so that its client reconnects.
    assert!(timeout(TIMEOUT, watch.next()).await.unwrap().is_err());

    for node in cluster.ids() {
        cluster.chaos(node, r#"{"fault":"heal"}"#).await;
    }
    wait_until(
        || watcher.get("/v1/kv/c?read=follower"),
        |found| found.status == 200 && number(found, "raftwerk-node") == follower,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_its_own_port_is_unhealthy_while_a_range_is_unavailable() {
    let (mut cluster, view) = Cluster::sharded().await;
    let replicas = &view.map.named("low").unwrap().replicas;
    let nodes = [replicas[0].node.0, non_replica_node(&view, "low")];
    let ports = nodes.map(|_| raftwerk_launcher::Port::for_node());
    let url = |index: usize| format!("http://127.0.0.1:{}", ports[index].number);
    for (index, node) in nodes.into_iter().enumerate() {
        let flags = cluster.flags.clone();
        cluster.kill(node);
        cluster.flags.extend([
            format!("--etcd-listen={}", url(index)),
            format!("--etcd-range={}=low", ports[index].number),
        ]);
        cluster.restart(node);
        cluster.flags = flags;
        for probe in ["health", "readyz"] {
            cluster.expect_curl(&format!("{}/{probe}", url(index)), "200 OK");
        }
    }
    for replica in &replicas[1..] {
        cluster.kill(replica.node.0);
    }
    for (index, node) in nodes.into_iter().enumerate() {
        for probe in ["health", "readyz"] {
            cluster.expect_curl(&format!("{}/{probe}", url(index)), "cannot serve range low");
            cluster.expect_curl(&format!("@{node}/{probe}"), "200 OK");
        }
        cluster.expect_curl(&format!("{}/livez", url(index)), "200 OK");
    }
}

/// A client could not open another stream with its old password.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keep_alive_streams_survive_a_password_change_and_a_move() {
    let (cluster, [leader, ..], outsider) = start().await;
    let lease = cluster.run(1, "lease grant 600 --range low").unwrap();
    let id = lease.trim().parse().unwrap();
    for change in [
        "add-user root pw",
        "grant root root",
        "add-user ada pw",
        "enable",
    ] {
        cluster.run(1, &format!("access {change}")).unwrap();
    }
    let login = r#"{"user":"ada","password":"pw"}"#;
    let login = cluster.client(1).post("/v1/tokens", login).await;
    let login: serde_json::Value = serde_json::from_slice(&login.body).unwrap();
    let headers = [
        ("raftwerk-range", "low"),
        ("token", login["token"].as_str().unwrap()),
    ];
    let clients = [leader, outsider].map(|node| cluster.client(node).with_headers(&headers));
    let mut streams = Vec::new();
    for client in &clients {
        streams.push(
            client
                .try_grpc("etcdserverpb.Lease/LeaseKeepAlive")
                .await
                .unwrap(),
        );
    }
    let mut renew = async || {
        for (requests, responses) in &mut streams {
            requests
                .send(&pb::LeaseKeepAliveRequest { id }.encode_to_vec())
                .await;
            assert_eq!(
                response::<pb::LeaseKeepAliveResponse>(responses).await.ttl,
                600
            );
        }
    };
    renew().await;
    for change in [
        "access set-password ada new",
        &format!("range move low {leader} {outsider}"),
    ] {
        cluster.run(1, &format!("{change} --user root:pw")).unwrap();
    }
    wait_for("the replica has stopped", async || {
        renew().await;
        cluster.range_metric(leader, "low", "role").await.is_none()
    })
    .await;
    renew().await;
}
