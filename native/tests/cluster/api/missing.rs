//! A missing, empty or misspelled field never widens the effect of a request.

use crate::common::Cluster;

/// Invalid requests: the path, the body and a substring of the expected error.
#[rustfmt::skip]
const INVALID_REQUESTS: &[(&str, &str, &str)] = &[
    ("/v1/txn", r#"{"then":[{"do":"delete_prefix"}]}"#, "needs a prefix"),
    ("/v1/txn", r#"{"then":[["delete_prefix"]]}"#, "needs a prefix"),
    ("/v1/txn", r#"{"else":[{"do":"txn","then":[{"do":"delete_prefix"}]}]}"#, "needs a prefix"),
    ("/v1/txn", r#"{"then":[{"do":"delete_prefix","prefix":null,"prefix_base64":null}]}"#, "needs a prefix"),
    ("/v1/txn", r#"{"then":[{"do":"delete_prefix","prefix":"x","prefix_base64":""}]}"#, "is empty"),
    ("/v1/txn", r#"{"then":[{"do":"delete_prefix","key":"x"}]}"#, "unknown field"),
    ("/v1/txn", r#"{"then":[{"do":"delete"}]}"#, "key is empty"),
    ("/v1/txn", r#"{"then":[{"do":"list","limit":0}]}"#, "at least 1"),
    ("/v1/txn", r#"{"if":[{"version":0}],"then":[{"do":"delete","key":"a"}]}"#, "key is empty"),
    ("/v1/txn", r#"{"if":null,"then":[{"do":"delete","key":"a"}]}"#, "null"),
    ("/v1/txn", r#"{"then":[{"do":"txn","iff":[],"then":[{"do":"delete","key":"a"}]}]}"#, "unknown field"),
    ("/v1/txn", "[]", "an object"),
    ("/v1/access", r#"{"do":"permit","role":"r","right":"write","prefix":true}"#, "missing field"),
    ("/v1/access", r#"{"do":"permit","role":"r","right":"write","key":""}"#, "key is empty"),
    ("/v1/access", r#"{"do":"add_user","user":"u","password":""}"#, "password is empty"),
    ("/v1/access", r#"{"do":"set_password","user":"u","password":""}"#, "password is empty"),
    ("/v1/tokens", r#"{"user":"u","password":"p","seconds":1}"#, "unknown field"),
    ("/v1/cluster/members", r#"{"do":"remove","id":7,"dry_run":true}"#, "unknown field"),
    ("/v1/cluster/transfer", "[]", "an object"),
    ("/v1/ranges", r#"{"do":"add","name":"r","from":"x"}"#, "missing field"),
    ("/v1/chaos", r#"{"fault":"heal","node":2}"#, "unknown field"),
    ("/v1/chaos", r#"{"fault":"partition","groups":[]}"#, "at least one"),
    ("/v1/chaos?everywhere=", r#"{"fault":"heal"}"#, "true or false"),
    ("/v3/kv/deleterange", r#"{"range_end":"AA=="}"#, "key is not provided"),
    ("/v3/auth/role/grant", r#"{"name":"r","perm":{"range_end":"AA=="}}"#, "invalid auth management"),
    ("/v3/auth/role/grant", r#"{"name":"r","perm":{"key":"Yg==","range_end":"YQ=="}}"#, "invalid auth management"),
    ("/v3/auth/role/grant", r#"{"name":"r","perm":{"key":"YQ==","range_end":"YQ=="}}"#, "invalid auth management"),
    ("/v3/kv/txn", r#"{"note":1,"compare":[{"key":"YQ==","result":"GRATER"}]}"#, "GRATER"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_explicit_empty_prefix_means_every_key() {
    let cluster = Cluster::started(1).await;
    let post = async |path, body: &str| cluster.client(1).post(path, body.as_bytes()).await;
    // etcd ignores unknown fields.
    let put = r#"{"note":1,"success":[{"requestPut":{"key":"YQ==","note":1}}]}"#;
    assert_eq!(post("/v3/kv/txn", put).await.status, 200);
    for (path, body, expected) in INVALID_REQUESTS {
        let response = post(path, body).await;
        let message = String::from_utf8_lossy(&response.body);
        assert!(
            response.status == 400 && message.contains(expected),
            "{body}: {message}"
        );
    }
    let forced = cluster.client(1).delete("/v1/cluster/members/7?force=");
    assert_eq!(forced.await.status, 400);
    assert_eq!(cluster.get(1, "a").await.status, 200);
    post(
        "/v1/txn",
        r#"{"then":[{"do":"delete_prefix","prefix":""}]}"#,
    )
    .await;
    assert_eq!(cluster.get(1, "a").await.status, 404);
}
