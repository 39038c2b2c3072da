//! Every route rejects the parameters, headers and bodies that it would otherwise ignore.

use crate::common::{Cluster, number, problem};
use axum::http::Method;
use serde_json::Value;
use std::collections::BTreeSet;

/// The location and name of each non-path parameter of an OpenAPI operation.
fn inputs(operation: &Value) -> BTreeSet<(&str, &str)> {
    let all = operation["parameters"].as_array().expect("a list").iter();
    let named =
        all.filter_map(|parameter| parameter["in"].as_str().zip(parameter["name"].as_str()));
    named.filter(|(location, _)| *location != "path").collect()
}

/// Sends every route each parameter and header that only other routes accept, and expects 400.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routes_reject_inputs_of_other_routes() {
    let cluster = Cluster::started(1).await;
    let spec = cluster.client(1).get("/v1/openapi.json").await;
    let spec: Value = serde_json::from_slice(&spec.body).expect("JSON");
    let mut routes = Vec::new();
    for (path, methods) in spec["paths"].as_object().expect("paths") {
        for (method, operation) in methods.as_object().expect("methods") {
            let method: Method = method.to_uppercase().parse().expect("a method");
            routes.push((
                method,
                path.replace("{key}", "k").replace("{id}", "7"),
                operation,
            ));
        }
    }
    routes.retain(|(_, path, _)| path.starts_with("/v1/"));
    // All inputs of all routes, plus an unknown parameter and a misspelled header.
    let mut all = BTreeSet::from([("query", "dry_run"), ("header", "Raftwerk-Sesion")]);
    all.extend(routes.iter().flat_map(|(.., operation)| inputs(operation)));
    assert!(routes.len() > 25 && all.len() > 20, "{all:?}");
    for (method, path, operation) in &routes {
        let assert_rejected =
            async |query: &str, headers: &[(&str, &str)], body: &str, expected: &str| {
                let target = format!("{path}{query}");
                let sent = cluster.client(1).with_headers(headers).send(
                    method.clone(),
                    &target,
                    body.as_bytes(),
                );
                let response = sent.await;
                assert_eq!(response.status, 400, "{method} {target} {headers:?}");
                let message = problem(&response).detail;
                assert!(
                    message.contains(expected),
                    "{method} {target} {headers:?}: {message}"
                );
            };
        for (location, name) in all.difference(&inputs(operation)) {
            match (*location, *name) {
                ("query", _) => assert_rejected(&format!("?{name}=1"), &[], "", name).await,
                // Exceptions: headers that browsers add to reads, and that the CLI sends with its
                // probe.
                (_, "Last-Event-ID") => {}
                (_, "If-None-Match") if method == Method::GET => {}
                (_, "Raftwerk-Range") if path == "/v1/cluster" => {}
                _ => assert_rejected("", &[(name, "1")], "", &name.to_lowercase()).await,
            }
        }
        if operation["requestBody"].is_null() {
            assert_rejected("", &[], "if_revision=5", "not accept a body").await;
        }
    }
    // The etcd gateway must not silently ignore a session or a range either.
    let session = [("raftwerk-session", "1"), ("raftwerk-sequence", "1")];
    let put = cluster
        .client(1)
        .with_headers(&session)
        .post("/v3/kv/put", br#"{"key":"YQ=="}"#);
    assert_eq!(put.await.status, 400);
    let path = "/ranges/users/v3/maintenance/transfer-leadership";
    let moved = cluster.client(1).post(path, br#"{"targetID":1}"#).await;
    let message = String::from_utf8_lossy(&moved.body);
    assert!(
        moved.status.is_client_error() && message.contains("no range"),
        "{message}"
    );
    // An empty JSON object counts as no body, and the readiness probe accepts `verbose`.
    for (method, path, body) in [
        (Method::POST, "/v1/sessions", "{}"),
        (Method::GET, "/readyz?verbose", ""),
    ] {
        let response = cluster.client(1).send(method, path, body.as_bytes()).await;
        assert!(response.status.is_success(), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_parameter_selects_the_serving_node() {
    let cluster = Cluster::started(2).await;
    for node in [1, 2] {
        let target = format!("k{node}?node={node}&if_revision=0");
        assert_eq!(cluster.put(1, &target, b"v").await.status, 200);
        assert_eq!(cluster.put(1, &target, b"w").await.status, 412);
        let read = cluster
            .get(1, &format!("k{node}?read=follower&node={node}"))
            .await;
        assert_eq!(
            (number(&read, "raftwerk-node"), &read.body[..]),
            (node, &b"v"[..])
        );
    }
    for (method, path, body, kind) in [
        (Method::GET, "/v1/kv/k1?node=9", "", "no_such_node"),
        (Method::GET, "/v1/cluster?node=2", "", "wrong_node"),
        (
            Method::POST,
            "/v1/chaos",
            r#"{"fault":"cut","from":2,"to":1}"#,
            "wrong_node",
        ),
    ] {
        let response = cluster.client(1).send(method, path, body.as_bytes()).await;
        assert_eq!(problem(&response).kind, kind, "{path}");
    }
}
