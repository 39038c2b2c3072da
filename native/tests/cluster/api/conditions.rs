//! Conditional request headers are either enforced or rejected, never ignored.

use crate::common::{Cluster, problem};
use axum::http::Method;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditional_headers_are_enforced_or_rejected() {
    let cluster = Cluster::started(3).await;
    assert_eq!(cluster.put(1, "x", b"first").await.status, 200);
    let mut revision = 2;
    // The two followers forward the request.
    for node in [1, 2, 3] {
        let send = async |method: Method, headers: &[(&str, &str)]| {
            let body = if method == Method::PUT { "second" } else { "" };
            cluster
                .client(node)
                .with_headers(headers)
                .send(method, "/v1/kv/x", body.as_bytes())
                .await
        };
        // A key's ETag is its revision. Failed conditions get 412, and unsupported ones 400.
        let tag = format!("\"{revision}\"");
        let stale_tag = format!("\"{}\"", revision - 1);
        for (header, value, status) in [
            ("if-match", stale_tag.as_str(), 412),
            ("if-match", "\"nope\"", 412),
            ("if-match", "\"0\"", 412),
            ("if-none-match", "*", 412),
            ("if-match", "*", 400),
            ("if-match", &format!("{tag}, {stale_tag}"), 400),
            ("if-none-match", &stale_tag, 400),
            ("if-unmodified-since", "Sat, 29 Oct 1994 19:43:31 GMT", 400),
            ("if", "([\"1\"])", 400),
            ("content-range", "bytes 0-0/5", 400),
        ] {
            for method in [Method::PUT, Method::DELETE] {
                let response = send(method.clone(), &[(header, value)]).await;
                assert_eq!(response.status, status, "{method} {header}: {value}");
                problem(&response);
            }
        }
        let read = send(Method::GET, &[]).await;
        assert_ne!(read.body, "second", "nothing was written");
        assert_eq!(read.headers["etag"], tag.as_str());
        let cached = send(Method::GET, &[("if-none-match", &tag)]).await;
        assert_eq!((cached.status.as_u16(), cached.body.len()), (304, 0));
        assert_eq!(
            send(Method::GET, &[("if-match", &stale_tag)]).await.status,
            412
        );

        assert_eq!(send(Method::PUT, &[("if-match", &tag)]).await.status, 200);
        assert_eq!(send(Method::PUT, &[("if-match", &tag)]).await.status, 412);
        let tag = format!("\"{}\"", revision + 1);
        assert_eq!(
            send(Method::DELETE, &[("if-match", &tag)]).await.status,
            200
        );
        assert_eq!(
            send(Method::DELETE, &[("if-match", &tag)]).await.status,
            412
        );
        let created = cluster
            .client(node)
            .with_headers(&[("if-none-match", "*")])
            .put("/v1/kv/x", b"new");
        assert_eq!(created.await.status, 200);
        // This round made three writes: a put, a delete and another put.
        revision += 3;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_key_routes_reject_conditional_headers() {
    let cluster = Cluster::started(1).await;
    for path in [
        "/v1/sessions",
        "/v1/cluster/transfer",
        "/v1/cluster/members",
    ] {
        let response = cluster
            .client(1)
            .with_headers(&[("if-match", "\"1\"")])
            .post(path, b"{}");
        assert_eq!(problem(&response.await).kind, "bad_condition");
    }
}
