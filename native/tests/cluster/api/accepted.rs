//! Every route refuses the parameters, headers and bodies that it would ignore.

use crate::common::{Cluster, number, problem};
use axum::http::Method;
use serde_json::Value;
use std::collections::BTreeSet;

/// The place and the name of each parameter of a route, except those in its path.
fn inputs(operation: &Value) -> BTreeSet<(&str, &str)> {
    let all = operation["parameters"].as_array().expect("a list").iter();
    let named = all.filter_map(|one| one["in"].as_str().zip(one["name"].as_str()));
    named.filter(|(place, _)| *place != "path").collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_route_takes_what_belongs_to_another() {
    let cluster = Cluster::started(1).await;
    let described = cluster.client(1).get("/v1/openapi.json").await;
    let described: Value = serde_json::from_slice(&described.body).expect("JSON");
    let mut routes = Vec::new();
    for (path, methods) in described["paths"].as_object().expect("paths") {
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
    let mut all = BTreeSet::from([("query", "dry_run"), ("header", "Raftwerk-Sesion")]);
    all.extend(routes.iter().flat_map(|(.., operation)| inputs(operation)));
    assert!(routes.len() > 25 && all.len() > 20, "{all:?}");
    for (method, path, operation) in &routes {
        let refused = async |query: &str, headers: &[(&str, &str)], body: &str, part: &str| {
            let target = format!("{path}{query}");
            let sent = cluster.client(1).with_headers(headers).send(
                method.clone(),
                &target,
                body.as_bytes(),
            );
            let answer = sent.await;
            assert_eq!(answer.status, 400, "{method} {target} {headers:?}");
            let why = problem(&answer).detail;
            assert!(why.contains(part), "{method} {target} {headers:?}: {why}");
        };
        for (place, name) in all.difference(&inputs(operation)) {
            match (*place, *name) {
                ("query", _) => refused(&format!("?{name}=1"), &[], "", name).await,
                // What browsers add to a read, and what commands send with their probe.
                (_, "Last-Event-ID") => {}
                (_, "If-None-Match") if method == Method::GET => {}
                (_, "Raftwerk-Range") if path == "/v1/cluster" => {}
                _ => refused("", &[(name, "1")], "", &name.to_lowercase()).await,
            }
        }
        if operation["requestBody"].is_null() {
            refused("", &[], "if_revision=5", "not accept a body").await;
        }
    }
    let session = [("raftwerk-session", "1"), ("raftwerk-sequence", "1")];
    let put = cluster
        .client(1)
        .with_headers(&session)
        .post("/v3/kv/put", br#"{"key":"YQ=="}"#);
    assert_eq!(put.await.status, 400);
    let path = "/ranges/users/v3/maintenance/transfer-leadership";
    let moved = cluster.client(1).post(path, br#"{"targetID":1}"#).await;
    let why = String::from_utf8_lossy(&moved.body);
    assert!(
        moved.status.is_client_error() && why.contains("no range"),
        "{why}"
    );
    for (method, path, body) in [
        (Method::POST, "/v1/sessions", "{}"),
        (Method::GET, "/readyz?verbose", ""),
    ] {
        let answer = cluster.client(1).send(method, path, body.as_bytes()).await;
        assert!(answer.status.is_success(), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_node_that_a_request_names_is_the_one_that_acts() {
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
        let answer = cluster.client(1).send(method, path, body.as_bytes()).await;
        assert_eq!(problem(&answer).kind, kind, "{path}");
    }
}
