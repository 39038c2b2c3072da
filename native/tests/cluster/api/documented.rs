//! `/v1/openapi.json`, the source of the route reference, matches what the server does.

use crate::common::Cluster;
use axum::http::Method;
use serde_json::Value;
use std::collections::BTreeSet;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn documented_methods_are_the_served_ones() {
    let cluster = Cluster::started(1).await;
    let send = async |method, path: &str| cluster.client(1).send(method, path, "").await;
    let spec = send(Method::GET, "/v1/openapi.json").await;
    let spec: Value = serde_json::from_slice(&spec.body).expect("JSON");
    for (path, operations) in spec["paths"].as_object().expect("paths") {
        // An unsupported method makes the route list its methods in `Allow`.
        let rejected = send(Method::TRACE, path).await;
        let allowed = rejected.headers["allow"]
            .to_str()
            .expect("text")
            .to_lowercase();
        let served = BTreeSet::from_iter(allowed.split(',').filter(|method| *method != "head"));
        let documented = operations.as_object().expect("methods").keys();
        assert_eq!(served, documented.map(String::as_str).collect(), "{path}");
    }
}
