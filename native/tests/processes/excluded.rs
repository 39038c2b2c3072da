//! A node that will not serve again lets its gRPC clients go, and keeps serving its status.

use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::members::STABLE_TIMING;
use crate::common::{Client, Cluster, TIMEOUT, wait_for};
use crate::membership::change;
use prost::Message;
use raftwerk_api::etcd::proto::v3lockpb::{LockRequest, LockResponse};
use raftwerk_launcher::Process;
use raftwerk_net::client::channel::CallError;
use raftwerk_net::grpc::Code;
use raftwerk_wire::client::Status;
use std::assert_matches;
use std::process::Command;
use tokio::time::timeout;

/// Whether a new connection to the node completes a gRPC call, even with an error.
async fn serves_grpc(cluster: &Cluster, id: u64) -> bool {
    let client = Client::new(&cluster.url(id));
    let Ok((requests, mut responses)) = client.try_grpc("etcdserverpb.Maintenance/Status").await
    else {
        return false;
    };
    requests.finish(Some(&[]));
    !matches!(responses.next().await, Err(CallError::Unknown(_)))
}

#[tokio::test]
async fn removed_member_ends_its_streams_and_refuses_grpc() {
    let cluster = Cluster::start(3, &STABLE_TIMING);
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    let client = cluster.client(follower);
    let granted = client
        .post("/v3/lease/grant", r#"{"ID":7,"TTL":600}"#)
        .await;
    assert_eq!(granted.status, 200);
    let mut watch = client
        .grpc("etcdserverpb.Watch/Watch", watch_key_request("a"))
        .await;
    response::<pb::WatchResponse>(&mut watch).await;
    let keep_alive = client.try_grpc("etcdserverpb.Lease/LeaseKeepAlive");
    let (mut renewals, mut renewed) = keep_alive.await.unwrap();
    renewals
        .send(&pb::LeaseKeepAliveRequest { id: 7 }.encode_to_vec())
        .await;
    response::<pb::LeaseKeepAliveResponse>(&mut renewed).await;
    let lock = |lease| {
        let name = "lock".into();
        client.grpc("v3lockpb.Lock/Lock", LockRequest { name, lease })
    };
    response::<LockResponse>(&mut lock(0).await).await;
    let waiter = lock(7).await;
    wait_for("the waiter", async || {
        cluster.metric(follower, "watches").await == 3
    })
    .await;
    assert!(serves_grpc(&cluster, follower).await);

    let removal = format!(r#"{{"do":"remove","id":{follower}}}"#);
    assert_eq!(change(&cluster, leader, &removal).await.status, 200);
    for mut stream in [watch, renewed, waiter] {
        let end = timeout(TIMEOUT, stream.next()).await.unwrap();
        assert_matches!(end, Err(CallError::Status(status)) if status.code == Code::Unavailable);
    }
    assert!(!serves_grpc(&cluster, follower).await);
    // A node that waited for a request would also respond to this one.
    let probe = cluster.curl(&format!("--http2-prior-knowledge @{follower}/healthz"));
    assert!(probe.starts_with("curl: "), "{probe}");
    assert!(cluster.status(follower).await.removed);
    assert_eq!(client.get("/healthz").await.status, 200);
    // etcdctl chooses among its endpoints at random.
    let endpoints = [follower, leader].map(|id| cluster.url(id)).join(",");
    for _ in 0..10 {
        let mut put = Command::new("etcdctl");
        let put = put
            .args(["--endpoints", &endpoints, "put", "a", "b"])
            .env("NO_PROXY", "*");
        let output = put.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

#[tokio::test]
async fn wiped_node_refuses_grpc_but_a_waiting_one_does_not() {
    let mut cluster = Cluster::new(3, &STABLE_TIMING);
    cluster.restart(1);
    wait_for("gRPC", async || serves_grpc(&cluster, 1).await).await;
    cluster.restart(2);
    cluster.restart(3);
    cluster.leader().await;
    cluster.put_with_retry(3, "a", "b").await;

    cluster.kill(3);
    std::fs::remove_dir_all(cluster.data(3)).unwrap();
    cluster.restart(3);
    wait_for("the exclusion", async || {
        let status = cluster.client(3).try_json::<Status>("/v1/cluster").await;
        let reason = status.and_then(|status| status.exclusion);
        reason.is_some_and(|reason| reason.contains("was empty"))
    })
    .await;
    assert!(!serves_grpc(&cluster, 3).await);
}

#[test]
fn removed_member_offers_only_http1_over_tls() {
    let cluster = Cluster::reserve_addresses(3);
    let node = |n| {
        let flags = "--tls-dir tls --initial-cluster 1=@1,2=@2,3=@3";
        cluster.launch_node(n, &format!("--listen https://@{n} {flags}"))
    };
    let _nodes = [1, 2, 3].map(node);
    let probe = "--cacert tls/ca.pem -w HTTP/%{http_version}:%{http_code} https://@2/healthz";
    cluster.expect_curl(probe, "HTTP/2:200");
    let cli = "--cacert tls/ca.pem --endpoint https://@1";
    cluster.expect_curl(
        "--cacert tls/ca.pem https://@2/readyz -w %{http_code}",
        "200",
    );
    cluster.expect_change(&format!("member remove 2 {cli}"), "status: 0");
    cluster.expect_curl(probe, "HTTP/1.1:200");
    let mut etcdctl = cluster.command_line(
        "etcdctl",
        "--cacert tls/ca.pem --endpoints https://@2 get a",
    );
    etcdctl.env("NO_PROXY", "*");
    let _client = Process::start(etcdctl, &cluster.scratch_file()).unwrap();
    cluster.expect_log(2, "this node is excluded from its cluster");
}
