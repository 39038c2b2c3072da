//! A lease ends by itself, and its keys with it.

use crate::rig::{Rig, problem};
use axum::http::Method;
use raftwerk_native::client::Response;
use std::time::{Duration, Instant};

async fn send(rig: &Rig, node: u64, method: Method, path: &str, body: &str) -> Response {
    let sent = rig.send(node, method, path, &[], body.as_bytes());
    sent.await.expect("answers")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_lasts_while_it_is_kept_alive() {
    let rig = Rig::started(3).await;
    let granted = send(
        &rig,
        1,
        Method::POST,
        "/v1/leases",
        r#"{"seconds":2,"id":7}"#,
    )
    .await;
    assert_eq!(
        (granted.status.as_u16(), &granted.body[..]),
        (201, &br#"{"lease":7,"seconds":2}"#[..])
    );
    let put = r#"{"then":[{"do":"put","key":"a","lease":7},{"do":"put","key":"b","lease":7}]}"#;
    assert_eq!(
        send(&rig, 2, Method::POST, "/v1/txn", put).await.status,
        200
    );
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(4) {
        // Any node passes it on to the leader.
        let kept = send(&rig, 3, Method::POST, "/v1/leases/7", "").await;
        assert_eq!(kept.status, 200, "{:?}", kept.body);
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    assert_eq!(rig.get(1, "a").await.status, 200);
    let kept = Instant::now();
    while rig.get(1, "a").await.status == 200 {
        assert!(kept.elapsed() < Duration::from_secs(20), "it does not end");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(
        kept.elapsed() > Duration::from_secs(1),
        "it ended too early"
    );
    assert_eq!(rig.get(1, "b").await.status, 404);
    for method in [Method::POST, Method::DELETE] {
        let late = send(&rig, 2, method, "/v1/leases/7", "").await;
        assert_eq!(problem(&late).kind, "unknown_lease");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_put_under_a_lease_has_conditions_and_the_lease_shows_its_key() {
    let rig = Rig::started(1).await;
    for id in [7, 8] {
        let body = format!(r#"{{"seconds":900,"id":{id}}}"#);
        send(&rig, 1, Method::POST, "/v1/leases", &body).await;
    }
    for (method, path, status, part) in [
        (Method::PUT, "kv/a?lease=9", 409, "lease"),
        (
            Method::PUT,
            "kv/a?lease=7&if_revision=0",
            200,
            r#"{"revision":2}"#,
        ),
        (
            Method::PUT,
            "kv/a?lease=7&if_revision=0",
            412,
            r#""revision":2"#,
        ),
        (
            Method::PUT,
            "kv/a?lease=7&if_value=y",
            412,
            r#""revision":2"#,
        ),
        (
            Method::PUT,
            "kv/a?lease=7&if_value=x",
            200,
            r#"{"revision":3}"#,
        ),
        (Method::PUT, "kv/a?lease=8&prev", 200, r#""value":"x""#),
        (Method::DELETE, "kv/a?lease=8", 400, "bad_parameter"),
        (
            Method::GET,
            "leases/7",
            200,
            r#""granted_seconds":900,"items":[]"#,
        ),
        (Method::GET, "leases/8", 200, r#"[{"key":"a""#),
        (Method::GET, "leases/9", 404, "unknown_lease"),
        (Method::GET, "leases", 200, r#"[{"lease":7"#),
        (Method::GET, "leases?after=7", 200, r#"[{"lease":8"#),
        (Method::GET, "leases?after=x", 400, "bad_lease"),
    ] {
        let answer = send(&rig, 1, method, &format!("/v1/{path}"), "x").await;
        let text = String::from_utf8_lossy(&answer.body);
        assert!(
            answer.status == status && text.contains(part),
            "{path}: {text}"
        );
    }
}
