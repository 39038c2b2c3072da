//! `/v1/openapi.json`, the source of the route reference, matches what the server does.

use crate::common::Cluster;
use axum::http::Method;
use serde_json::Value;

/// This path exists only to return an "empty key" error.
const NO_ROUTE: &str = "/v1/kv/";

/// OpenAPI cannot describe WebSockets.
const WEBSOCKETS: [&str; 2] = ["/v1/observe", "/v1/peer"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_is_documented() {
    let cluster = Cluster::started(1).await;
    let send = async |method, path: &str| cluster.client(1).send(method, path, "").await;
    let spec = send(Method::GET, "/v1/openapi.json").await;
    let spec: Value = serde_json::from_slice(&spec.body).expect("JSON");
    let mut served = 0;
    for path in raftwerk_api::paths() {
        let path = path.replace("{*", "{");
        if path == NO_ROUTE {
            continue;
        }
        // An unsupported method makes the route list its methods in `Allow`.
        let rejected = send(Method::TRACE, &path).await;
        let methods = rejected.headers["allow"]
            .to_str()
            .expect("text")
            .to_string();
        for method in methods.split(',').filter(|method| *method != "HEAD") {
            if WEBSOCKETS.contains(&path.as_str()) {
                continue;
            }
            served += 1;
            let operation = &spec["paths"][&path][method.to_lowercase()];
            assert!(
                operation.is_object(),
                "native/api/src/http/openapi.rs lacks {method} {path}: add a line to OPERATIONS"
            );
        }
    }
    let documented = spec["paths"].as_object().expect("paths").values();
    let documented: usize = documented
        .filter_map(Value::as_object)
        .map(serde_json::Map::len)
        .sum();
    assert_eq!(
        served, documented,
        "native/api/src/http/openapi.rs has a route that is gone"
    );
}
