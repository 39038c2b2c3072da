//! etcd's JSON gateway.

use crate::common::{Cluster, TIMEOUT};
use hyper::Request;
use raftwerk_net::limits::HTTP2_REQUESTS_OF_CONNECTION;
use serde_json::{Deserializer, Value, json};
use tokio::time::timeout;

/// Open watch streams do not count against a connection's limit on concurrent requests.
#[tokio::test]
async fn one_connection_carries_many_watches() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let client = cluster.client(1).http2().await;
    let mut open = Vec::new();
    for _ in 0..=HTTP2_REQUESTS_OF_CONNECTION {
        let request = Request::post(cluster.url(1) + "/v3/watch")
            .body(())
            .unwrap();
        let mut client = client.clone().ready().await.unwrap();
        let (response, mut requests) = client.send_request(request, false).unwrap();
        let mut send = |json: &'static str| requests.send_data(json.into(), false).unwrap();
        send(r#"{"create_request":{"key":"aw=="}}"#);
        let mut responses = timeout(TIMEOUT, response)
            .await
            .unwrap()
            .unwrap()
            .into_body();
        send(r#"{"cancel_request":{}}"#);
        let mut text = String::new();
        while !text.contains("canceled") {
            let chunk = timeout(TIMEOUT, responses.data())
                .await
                .unwrap()
                .unwrap()
                .unwrap();
            responses
                .flow_control()
                .release_capacity(chunk.len())
                .unwrap();
            text += &String::from_utf8_lossy(&chunk);
        }
        open.push((requests, responses));
    }
    let metrics = cluster.client(1).get("/metrics").await;
    let metrics = String::from_utf8_lossy(&metrics.body);
    let started = metrics
        .lines()
        .find(|line| line.starts_with("grpc_server_started_total"));
    assert!(started.unwrap().ends_with(&format!(" {}", open.len())));
}

/// kubeadm reads the version from `/version`, and Go's client from `Status`.
#[tokio::test]
async fn version_is_3_7_unless_overridden() {
    for (flags, server, major_minor) in [
        (&[][..], "3.7.0", "3.7.0"),
        (&["--etcd-version=3.5.24"], "3.5.24", "3.5.0"),
    ] {
        let cluster = Cluster::start(1, flags);
        cluster.leader_of(&[1]).await;
        let response = cluster.client(1).get("/version").await;
        let version: Value = serde_json::from_slice(&response.body).unwrap();
        let expected = json!({"etcdserver": server, "etcdcluster": major_minor});
        assert_eq!(version, expected);
        let response = cluster.client(1).post("/v3/maintenance/status", "{}").await;
        let status: Value = serde_json::from_slice(&response.body).unwrap();
        assert_eq!(status["version"], server);
    }
}

#[tokio::test]
async fn maintenance_responses_have_the_fields_of_etcd_3_6() {
    let cluster = Cluster::start(1, &["--quota-bytes=50000000"]);
    cluster.leader_of(&[1]).await;
    for line in ["put a 1", "put a 2"] {
        cluster.run(1, line).unwrap();
    }
    for (method, request, field, expected) in [
        ("status", "{}", "/dbSizeQuota", json!("50000000")),
        ("status", "{}", "/downgradeInfo", json!({})),
        ("hashkv", "{}", "/hash_revision", json!("3")),
        ("hashkv", r#"{"revision":2}"#, "/hash_revision", json!("2")),
        ("snapshot", "{}", "/result/version", json!("3.5.0")),
    ] {
        let path = format!("/v3/maintenance/{method}");
        let response = cluster.client(1).post(&path, request).await;
        let mut messages = Deserializer::from_slice(&response.body).into_iter::<Value>();
        let first = messages.next().unwrap().unwrap();
        assert_eq!(first.pointer(field), Some(&expected), "{first}");
    }
}
