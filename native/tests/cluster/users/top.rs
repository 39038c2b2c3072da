//! The busiest clients and the largest folders.

use super::{ADA, ANONYMOUS, ROOT, enable_auth, send_as, send_ok, three_nodes};
use crate::common::{Cluster, wait_for, wait_until};
use raftwerk_wire::top::{ClientLoad, Top};
use serde_json::json;

async fn top(cluster: &Cluster, node: u64, query: &str) -> Top {
    let top = send_ok(cluster, node, ROOT, &format!("GET /v1/top?{query}")).await;
    serde_json::from_value(top).unwrap()
}

fn load_of(top: &Top, name: &str) -> ClientLoad {
    top.clients
        .iter()
        .find(|client| client.name() == name)
        .cloned()
        .unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_are_named_across_nodes_and_apis() {
    let (mut cluster, [first, second, third]) = three_nodes().await;
    // Without authentication, the client is an address. Both APIs write 500 bytes.
    for request in [
        format!("PUT /v1/kv/k {}", "x".repeat(499)),
        format!(
            r#"POST /v3/kv/put {{"key":"a2s=","value":"{}"}}"#,
            "eHh4".repeat(166)
        ),
    ] {
        wait_until(|| top(&cluster, third, ""), |top| top.clients.is_empty()).await;
        send_ok(&cluster, second, ANONYMOUS, &request).await;
        let top = wait_until(
            || top(&cluster, third, ""),
            |top| load_of(top, "127.0.0.1").written_bytes > 0,
        )
        .await;
        let load = load_of(&top, "127.0.0.1");
        assert_eq!((load.requests, load.written_bytes), (1, 100));
    }

    enable_auth(&cluster, first).await;
    let mut watches = Vec::new();
    for (node, key) in [(first, "a/1"), (second, "a/2"), (second, "a/2")] {
        let ada = cluster.client(node).with_headers(&[("authorization", ADA)]);
        watches.push(ada.watch(&format!("key={key}")).await);
    }
    assert_eq!(load_of(&top(&cluster, third, "").await, "ada").watches, 3);
    wait_for("ada's reads are counted", async || {
        send_ok(&cluster, second, ADA, "GET /v1/kv?prefix=a/").await;
        load_of(&top(&cluster, third, "").await, "ada").requests > 0
    })
    .await;
    let figures = send_ok(&cluster, third, ROOT, "GET /v1/figures").await;
    assert_eq!(figures["watched"], json!([["a/2", 2], ["a/1", 1]]));
    assert_eq!(
        send_as(&cluster, third, ADA, "GET /v1/top").await.status,
        403
    );

    // It works without a quorum, and says whom it has not counted.
    cluster.stop(first).await;
    cluster.stop(second).await;
    let alone = top(&cluster, third, "").await;
    assert_eq!((alone.missing_nodes.len(), alone.keys), (2, 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn folders_are_summed_over_ranges_and_hidden_from_partial_readers() {
    let (cluster, [leader, follower, _]) = three_nodes().await;
    let add = r#"POST /v1/ranges {"do":"add","name":"r","from":"a/m","to":"a/z"}"#;
    send_ok(&cluster, leader, ANONYMOUS, add).await;
    for (key, value) in [
        ("a/1", "1234567"),
        ("a/n/1", "12345678901234"),
        ("b/1", "1"),
        ("b/2", "1"),
    ] {
        cluster.put_with_retry(leader, key, value).await;
    }
    enable_auth(&cluster, leader).await;
    for change in [
        json!({"do": "permit", "role": "a", "right": "read", "key": "b/1"}),
        json!({"do": "limit_bytes", "prefix": "a/", "bytes": 99}),
    ] {
        send_ok(&cluster, leader, ROOT, &format!("POST /v1/access {change}")).await;
    }
    // A linearizable read brings the follower's replicas up to date.
    let page = send_ok(&cluster, follower, ADA, "GET /v1/browse?show=folders").await;
    let expected = json!([{"key": "a/", "keys": 2, "bytes": 29}, {"key": "b/", "keys": 1}]);
    assert_eq!((&page["items"], page.get("bytes")), (&expected, None));
    let inside = send_ok(
        &cluster,
        follower,
        ADA,
        "GET /v1/browse?show=folders&prefix=a/",
    )
    .await;
    assert_eq!(inside["bytes"], 29);

    let all = top(&cluster, follower, "limit=1").await;
    let expected =
        json!([{"name": "a/", "is_folder": true, "keys": 2, "bytes": 29, "byte_limit": 99}]);
    assert_eq!((json!(all.folders), all.keys, all.bytes), (expected, 4, 37));
    let inside = top(&cluster, follower, "prefix=a/").await.folders;
    let rows = Vec::from_iter(inside.iter().map(|it| (&*it.name, it.is_folder, it.bytes)));
    assert_eq!(rows, [("a/n/", true, 19), ("a/1", false, 10)]);
}
