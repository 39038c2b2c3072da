//! A key can be written in only one group, whichever group the client selects.

use crate::common::Cluster;
use axum::http::Method;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION};
use serde_json::json;

/// The two halves of a split reject each other's keys, also after a backup and restore.
#[tokio::test(flavor = "multi_thread")]
async fn split_siblings_reject_each_others_keys() {
    let old = Cluster::with_commands(&[
        "range add low b..t",
        "range split low m --new top",
        "range split main x --new last",
    ])
    .await;
    let file = old.scratch_file().display().to_string();
    old.run_all(&[&format!("backup {file}")]);
    let restore = format!("restore {file}");
    let restored_after_use = Cluster::with_commands(&["put a v", "del a", &restore]).await;
    let restored_when_new = Cluster::with_commands(&[&restore]).await;
    for cluster in [old, restored_when_new, restored_after_use] {
        // Each case is a range, a key that belongs to the other half of its split, and that key in
        // base64 for the etcd API.
        for (range, key, base64) in [
            ("low", "n", "bg=="),
            ("top", "c", "Yw=="),
            ("last", "a", "YQ=="),
        ] {
            let path = format!("/v1/kv/{key}");
            for method in [Method::PUT, Method::GET, Method::DELETE] {
                let range_header = [("raftwerk-range", range.to_string())];
                let response = cluster
                    .client(1)
                    .with_headers(&range_header)
                    .send(method, &path, "")
                    .await;
                assert_eq!(response.status, 409, "{key} in {range}");
            }
            for path in ["/v3/kv/put", "/v3/kv/range"] {
                let response = cluster
                    .json_in(range, Method::POST, path, json!({"key": base64}))
                    .await;
                assert!(response["code"].is_number(), "{response}");
            }
        }
        // A client that selects a range may store keys outside the range's bounds. `top` rejects
        // only the other half of `b..t`, the interval that was split, so it accepts `z`. Once that
        // half is merged into `top`, it accepts `c` too.
        cluster.run_all(&[
            "put z own --range top",
            "range merge low top",
            "put c v --range top",
        ]);
        assert_eq!(cluster.run(1, "get z --range top").unwrap(), "own");
    }
}

/// The range `b` gives the keys from `t` on to `c`, and is then merged into `a`. The range `a` must
/// reject those keys, as `b` did.
#[tokio::test(flavor = "multi_thread")]
async fn merged_range_rejects_keys_its_source_migrated() {
    let cluster = Cluster::with_commands(&[
        "range add a a..m",
        "range add b m..z",
        "range split b t --new c",
        "range merge b a",
    ])
    .await;
    let error = cluster.run(1, "put u hidden --range a").unwrap_err();
    assert!(error.contains("in range c"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_session_write_is_not_applied_later() {
    let cluster = Cluster::with_commands(&[]).await;
    let opened = cluster
        .json_in("main", Method::POST, "/v1/sessions", json!({}))
        .await;
    let put = async |sequence: u64| {
        let session_headers = [
            (HEADER_SESSION, opened["session"].to_string()),
            (HEADER_SEQUENCE, sequence.to_string()),
        ];
        cluster
            .client(1)
            .with_headers(&session_headers)
            .put("/v1/kv/n", "late")
            .await
            .status
    };
    // The session is in `main`, so its write is rejected while the range `top` owns the key `n`.
    cluster.run_all(&["range add top m.."]);
    assert_eq!(put(1).await, 409);
    // A delayed duplicate of that write must still fail after `n` has returned to `main`. The
    // session's next write succeeds.
    cluster.run_all(&["put n newer", "range remove top"]);
    assert_eq!(put(1).await, 409);
    assert_eq!(cluster.run(1, "get n").unwrap(), "newer");
    assert_eq!(put(2).await, 200);
}
