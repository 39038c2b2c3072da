//! Browsing, search and key versions span ranges, and show only the keys that the user can read.

use super::NodeCount;
use crate::common::Cluster;
use serde_json::{Value, json};

/// Basic credentials for root:pw and ada:pw.
const ROOT: &str = "Basic cm9vdDpwdw==";
const ADA: &str = "Basic YWRhOnB3";

/// Fetches all pages, and formats each entry as `name=count` or `name=value`, followed by the total
/// key count.
async fn browse(cluster: &Cluster, node: u64, user: &str, query: &str) -> String {
    let mut summary = String::new();
    let mut next = String::new();
    loop {
        let path = format!("/v1/browse?limit=2&next={next}&{query}");
        let headers = [("authorization", user.to_string())];
        let response = cluster.client(node).with_headers(&headers).get(&path).await;
        let page: Value = serde_json::from_slice(&response.body).unwrap();
        for item in page["items"].as_array().unwrap_or_else(|| panic!("{page}")) {
            let detail = item.get("keys").unwrap_or(&item["value"]);
            summary += &format!("{}={detail} ", item["key"]).replace('"', "");
        }
        match page["next"].as_str() {
            Some(cursor) => next = cursor.to_string(),
            None => return format!("{summary}of {}", page["keys"]),
        }
    }
}

#[tokio::test]
async fn browse_spans_ranges_and_respects_permissions() {
    let (cluster, _) = Cluster::sharded().await;
    cluster.run(1, "range add half u/m..v").unwrap();
    cluster.wait_until_settled(1, NodeCount(5)).await;
    for key in [
        "a", "b/1", "b/2", "b/gone", "m/ada", "u/ada", "u/bob", "u/zed",
    ] {
        cluster.run(1, &format!("put {key} v")).unwrap();
    }
    cluster.run(1, "del b/gone").unwrap();
    // This key is stored in `low` but lies outside that range's bounds, so browsing must omit it.
    cluster.run(1, "put x/ada hidden --range low").unwrap();
    let versions = async |node, user: &str, key: &str| {
        let path = format!("/v1/versions?key={key}");
        let headers = [("authorization", user.to_string())];
        let response = cluster.client(node).with_headers(&headers).get(&path).await;
        serde_json::from_slice::<Value>(&response.body).unwrap()
    };
    // An expected summary lists `key=value` for a key and `prefix/=count` for a directory, and ends
    // with the total number of keys.
    for node in cluster.ids() {
        for (query, expected) in [
            ("show=folders", "a=v b/=2 m/=1 u/=3 of 7"),
            ("show=folders&prefix=b/", "b/1=v b/2=v of 2"),
            ("contains=ADA", "m/ada=v u/ada=v of 7"),
            ("show=deleted", "b/gone=v of 1"),
        ] {
            assert_eq!(
                browse(&cluster, node, "", query).await,
                expected,
                "node {node}"
            );
        }
        let gone = versions(node, "", "b/gone").await;
        assert!(gone["items"][0]["deleted"].is_u64() && gone["items"][1]["value"] == "v");
    }

    let permit = |right, key| json!({"do": "permit", "role": "a", "right": right, "key": key, "prefix": true});
    for change in [
        json!({"do": "add_user", "user": "root", "password": "pw"}),
        json!({"do": "grant", "user": "root", "role": "root"}),
        json!({"do": "add_user", "user": "ada", "password": "pw"}),
        json!({"do": "add_role", "role": "a"}),
        json!({"do": "permit", "role": "a", "right": "read", "key": "b/1"}),
        permit("read", "u/z"),
        permit("read", "u/a"),
        permit("readwrite", "u/ad"),
        permit("write", "m/"),
        json!({"do": "grant", "user": "ada", "role": "a"}),
        json!({"do": "enable"}),
    ] {
        let body = change.to_string();
        let response = cluster.client(1).post("/v1/access", &body).await;
        assert!(response.status.is_success(), "{change}");
    }
    for node in cluster.ids() {
        // Ada may read only `b/1` and the prefixes `u/a` and `u/z`.
        // Make sure that the node knows that authentication is enabled. It enforces that from the
        // next request.
        browse(&cluster, node, ROOT, "").await;
        for (query, expected) in [
            ("show=folders", "b/=1 u/=2 of 3"),
            ("contains=v&values", "b/1=v u/ada=v u/zed=v of 3"),
            ("show=deleted", "of 0"),
        ] {
            assert_eq!(
                browse(&cluster, node, ADA, query).await,
                expected,
                "node {node}"
            );
        }
        assert_eq!(versions(node, ADA, "b/gone").await["status"], 403);
        assert_eq!(versions(node, ADA, "b/1").await["items"][0]["value"], "v");
    }
}
