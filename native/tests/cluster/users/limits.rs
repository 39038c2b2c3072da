//! Byte limits of prefixes, watch limits of roles, and the end of watches that lose access.

use super::{ADA, ANONYMOUS, ROOT, enable_auth, send_as, send_ok, three_nodes};
use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::{Client, Cluster, problem, wait_for, wait_until};
use futures_util::future::join_all;
use raftwerk_api::etcd::proto::v3electionpb::{LeaderRequest, LeaderResponse};
use raftwerk_api::etcd::proto::v3lockpb::LockRequest;
use raftwerk_net::client::channel::Responses;
use serde_json::{Value, json};

async fn change(cluster: &Cluster, node: u64, change: Value) {
    send_ok(cluster, node, ROOT, &format!("POST /v1/access {change}")).await;
}

/// The count of all nodes in this process.
fn rejections(limit: &str) -> u64 {
    let mut counts = raftwerk_net::rejections::counts();
    counts.find(|(label, _)| *label == limit).unwrap().1
}

async fn etcd_client(cluster: &Cluster, node: u64, user: &str) -> Client {
    let login = format!(
        "POST /v1/tokens {}",
        json!({"user": user, "password": "pw"})
    );
    let token = send_ok(cluster, node, ANONYMOUS, &login).await;
    cluster
        .client(node)
        .with_headers(&[("token", token["token"].as_str().unwrap())])
}

/// Returns the stream and its first response.
async fn etcd_watch(client: &Client, key: &'static str) -> (Responses, pb::WatchResponse) {
    let mut responses = client
        .grpc("etcdserverpb.Watch/Watch", watch_key_request(key))
        .await;
    let first = response(&mut responses).await;
    (responses, first)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn byte_limit_stops_only_growth_through_every_api_and_after_a_restart() {
    let (mut cluster, nodes) = three_nodes().await;
    let [leader, follower, other] = nodes;
    send_ok(&cluster, leader, ANONYMOUS, "PUT /v1/kv/a/1 0123456789").await;
    // A member that is down does not prevent a limit.
    cluster.stop(other).await;
    change(
        &cluster,
        follower,
        json!({"do": "limit_bytes", "prefix": "a/", "bytes": 13}),
    )
    .await;
    for node in [leader, follower] {
        for request in [
            "PUT /v1/kv/a/2 x",
            "PUT /v1/kv/a/2?if_revision=0 x",
            r#"POST /v1/txn {"then":[{"do":"put","key":"a/2","value":""}]}"#,
            r#"POST /v3/kv/put {"key":"YS8y"}"#,
            r#"POST /v3/kv/txn {"success":[{"requestPut":{"key":"YS8y"}}]}"#,
            r#"POST /v3/lock/lock {"name":"YQ=="}"#,
        ] {
            let response = send_as(&cluster, node, ANONYMOUS, request).await;
            let body = String::from_utf8_lossy(&response.body);
            assert!(body.contains("is limited to 13 bytes"), "{request}: {body}");
        }
        for request in [
            "PUT /v1/kv/a/1 9876543210",
            "PUT /v1/kv/ab a neighbor",
            r#"POST /v1/leases {"seconds":60}"#,
            "GET /v1/kv/a/1",
        ] {
            send_ok(&cluster, node, ANONYMOUS, request).await;
        }
    }
    assert_eq!(cluster.metric(leader, "alarms").await, 0);
    assert!(rejections("prefix_bytes") >= 12);

    for node in nodes {
        cluster.stop(node).await;
    }
    for node in nodes {
        cluster.start_with(cluster.stable_options(node));
    }
    cluster.trigger_first_election(leader).await;
    assert_eq!(
        problem(&cluster.put(other, "a/2", b"x").await).kind,
        "over_limit"
    );
    for request in ["DELETE /v1/kv/a/1", "PUT /v1/kv/a/2 x"] {
        send_ok(&cluster, other, ANONYMOUS, request).await;
    }
    change(
        &cluster,
        other,
        json!({"do": "unlimit_bytes", "prefix": "a/"}),
    )
    .await;
    send_ok(&cluster, other, ANONYMOUS, "PUT /v1/kv/a/1 0123456789").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn byte_limit_is_restored_from_a_backup_without_users() {
    let source = Cluster::started(1).await;
    change(
        &source,
        1,
        json!({"do": "limit_bytes", "prefix": "a/", "bytes": 0}),
    )
    .await;
    let backup = source.client(1).get("/v1/backup").await.body;
    for has_users in [false, true] {
        let target = Cluster::started(1).await;
        change(&target, 1, json!({"do": "add_role", "role": "kept"})).await;
        if has_users {
            enable_auth(&target, 1).await;
        }
        let root = target.client(1).with_headers(&[("authorization", ROOT)]);
        for step in ["begin", "finish&keys=0&revision=9"] {
            let response = root
                .post(&format!("/v1/restore?id=1&do={step}"), &backup)
                .await;
            assert_eq!(response.status, 204, "{response:?}");
        }
        assert_eq!(
            problem(&root.put("/v1/kv/a/1", "").await).kind,
            "over_limit"
        );
        let list = send_ok(&target, 1, ROOT, "GET /v1/access").await;
        assert_eq!(list["roles"]["kept"], json!([]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_limit_counts_all_apis_per_user_and_node() {
    let (cluster, [leader, follower, _]) = three_nodes().await;
    enable_auth(&cluster, leader).await;
    change(
        &cluster,
        leader,
        json!({"do": "limit_watches", "role": "a", "watches": 2}),
    )
    .await;
    let http = |node| cluster.client(node).with_headers(&[("authorization", ADA)]);
    let etcd = etcd_client(&cluster, follower, "ada").await;
    let first = http(follower).watch("key=a/1").await;
    let (_second, created) = etcd_watch(&etcd, "a/1").await;
    assert!(!created.canceled);

    let (_, refused) = etcd_watch(&etcd, "a/1").await;
    assert!(
        refused.canceled && refused.cancel_reason.contains("limit of 2 watches"),
        "{refused:?}"
    );
    let refused = http(follower)
        .try_watch("key=a/1")
        .await
        .unwrap()
        .err()
        .unwrap();
    assert_eq!(problem(&refused).kind, "over_limit");
    assert!(rejections("user_watches") >= 2);
    let reopened = [("authorization", ADA), ("raftwerk-reopened", "1")];
    let refused = cluster
        .client(follower)
        .with_headers(&reopened)
        .try_watch("key=a/1")
        .await;
    assert_eq!(refused.unwrap().err().unwrap().status, 400);
    let _at_another_node = http(leader).watch("key=a/1").await;
    let root = etcd_client(&cluster, follower, "root").await;
    assert!(!etcd_watch(&root, "a/1").await.1.canceled);

    drop(first);
    wait_for("the closed watch no longer counts", async || {
        !etcd_watch(&etcd, "a/1").await.1.canceled
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_watches_end_with_their_permission_and_others_continue() {
    let (cluster, [leader, follower, _]) = three_nodes().await;
    enable_auth(&cluster, leader).await;
    change(
        &cluster,
        leader,
        json!({"do": "permit", "role": "a", "right": "read", "key": "b"}),
    )
    .await;
    send_ok(&cluster, leader, ROOT, "PUT /v1/kv/a/vote/1").await;
    let ada = etcd_client(&cluster, follower, "ada").await;
    let root = etcd_client(&cluster, follower, "root").await;
    let (mut of_a, _) = etcd_watch(&ada, "a/1").await;
    let (mut of_b, _) = etcd_watch(&ada, "b").await;
    let (mut of_root, _) = etcd_watch(&root, "b").await;
    let election = LeaderRequest {
        name: "a/vote".into(),
    };
    let mut observer = ada.grpc("v3electionpb.Election/Observe", election).await;
    response::<LeaderResponse>(&mut observer).await;
    let watches = || cluster.metric(follower, "watches");
    wait_until(watches, |count| *count == 4).await;

    change(
        &cluster,
        leader,
        json!({"do": "forbid", "role": "a", "key": "b"}),
    )
    .await;
    assert!(response::<pb::WatchResponse>(&mut of_b).await.canceled);
    wait_until(watches, |count| *count == 3).await;
    change(
        &cluster,
        leader,
        json!({"do": "delete_user", "user": "ada"}),
    )
    .await;
    assert!(response::<pb::WatchResponse>(&mut of_a).await.canceled);
    wait_until(watches, |count| *count == 1).await;
    assert!(observer.next().await.is_err());
    send_ok(&cluster, leader, ROOT, "PUT /v1/kv/b").await;
    assert_eq!(
        response::<pb::WatchResponse>(&mut of_root)
            .await
            .events
            .len(),
        1
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn observer_outlives_a_lower_limit_which_holds_after_a_restart() {
    let mut cluster = Cluster::started(1).await;
    enable_auth(&cluster, 1).await;
    send_ok(&cluster, 1, ROOT, "PUT /v1/kv/a/vote/1").await;
    let ada = etcd_client(&cluster, 1, "ada").await;
    let election = LeaderRequest {
        name: "a/vote".into(),
    };
    let mut observer = ada.grpc("v3electionpb.Election/Observe", election).await;
    response::<LeaderResponse>(&mut observer).await;
    wait_for("the observer is counted", async || {
        watches_of_ada(&cluster).await == 1
    })
    .await;
    change(
        &cluster,
        1,
        json!({"do": "limit_watches", "role": "a", "watches": 0}),
    )
    .await;
    for value in ["1", "2", "3"] {
        send_ok(&cluster, 1, ROOT, &format!("PUT /v1/kv/a/vote/1 {value}")).await;
        let leader = response::<LeaderResponse>(&mut observer).await;
        assert_eq!(leader.kv.unwrap().value, value.as_bytes());
    }
    drop(observer);

    cluster.stop(1).await;
    cluster.start_with(cluster.options(1));
    cluster.leader().await;
    let refused = send_as(&cluster, 1, ADA, "GET /v1/watch?key=a/1&follow=false").await;
    assert_eq!(problem(&refused).kind, "over_limit");
}

async fn watches_of_ada(cluster: &Cluster) -> u64 {
    let top = send_ok(cluster, 1, ROOT, "GET /v1/top").await;
    let mut clients = top["clients"].as_array().unwrap().iter();
    let ada = clients.find(|client| client["user"] == "ada");
    ada.map_or(0, |ada| ada["watches"].as_u64().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_lock_calls_and_http_watches_count_and_end_with_their_user() {
    let cluster = Cluster::started(1).await;
    enable_auth(&cluster, 1).await;
    change(
        &cluster,
        1,
        json!({"do": "limit_watches", "role": "a", "watches": 2}),
    )
    .await;
    send_ok(&cluster, 1, ROOT, "PUT /v1/kv/a/lock/holder").await;
    let http = cluster.client(1).with_headers(&[("authorization", ADA)]);
    let mut watch = http.watch("key=a/1").await;
    let ada = etcd_client(&cluster, 1, "ada").await;
    let lock = async |name: &'static str| {
        let request = LockRequest {
            name: name.into(),
            lease: 0,
        };
        ada.grpc("v3lockpb.Lock/Lock", request).await.next().await
    };
    let (waiter, ()) = tokio::join!(lock("a/lock"), async {
        wait_for("the call waits", async || {
            watches_of_ada(&cluster).await == 2
        })
        .await;
        let refused = format!("{:?}", lock("a/lock").await);
        assert!(refused.contains("limit of 2 watches"), "{refused}");
        assert!(lock("a/free").await.is_ok());
        change(&cluster, 1, json!({"do": "delete_user", "user": "ada"})).await;
    });
    assert!(waiter.is_err());
    let mut events = Vec::new();
    while let Some(chunk) = watch.next().await.unwrap() {
        events.extend(chunk);
    }
    assert!(String::from_utf8_lossy(&events).contains("event: end"));
    wait_for("only the holder's key is left", async || {
        let keys = send_ok(&cluster, 1, ROOT, "GET /v1/top?prefix=a/lock/").await;
        keys["keys"] == 1
    })
    .await;
}

/// The range has three replicas on four nodes, so one node can only forward its writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn byte_limit_holds_in_a_range_against_racing_renames_through_every_node() {
    let mut cluster = Cluster::new(4);
    for id in 1..=4 {
        cluster.start_with(cluster.stable_options(id));
    }
    cluster.trigger_first_election(1).await;
    let add = r#"POST /v1/ranges {"do":"add","name":"q","from":"q/","to":"q0"}"#;
    send_ok(&cluster, 1, ANONYMOUS, add).await;
    for id in 1..=4 {
        cluster.put_with_retry(id, &format!("q/old{id}"), "v").await;
    }
    let limit = r#"POST /v1/access {"do":"limit_bytes","prefix":"q/","bytes":0}"#;
    send_ok(&cluster, 1, ANONYMOUS, limit).await;
    // The range's leader must have the new settings.
    for id in 1..=4 {
        send_ok(&cluster, id, ANONYMOUS, "GET /v1/access").await;
    }
    let rename = async |id: u64, from: u64| {
        let delete = json!({"do": "delete", "key": format!("q/old{from}")});
        let put = json!({"do": "put", "key": format!("q/to{id}{from}"), "value": "v"});
        let request = format!("POST /v1/txn {}", json!({"then": [delete, put]}));
        send_as(&cluster, id, ANONYMOUS, &request)
            .await
            .status
            .as_u16()
    };
    let mut statuses = join_all((1..=4).map(|id| rename(id, 1))).await;
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 409, 409, 409]);
    assert_eq!(
        join_all((2..=4).map(|from| rename(2, from))).await,
        [200; 3]
    );
    for id in 1..=4 {
        assert_eq!(
            problem(&cluster.put(id, "q/more", b"").await).kind,
            "over_limit"
        );
    }
}
