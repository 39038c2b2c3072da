//! A lease ends by itself, and its keys with it.

use crate::rig::{Rig, problem};
use axum::http::Method;
use raftwerk_net::client::Response;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// The time of a short lease.
const TIME: Duration = Duration::from_secs(2);

/// Waits are counted in pauses, so that a stall of the machine does not use them up.
const PAUSE: Duration = Duration::from_millis(50);
const TRIES: u32 = 400;

async fn send(rig: &Rig, node: u64, method: Method, path: &str, body: &str) -> Response {
    let sent = rig.send(node, method, path, &[], body.as_bytes());
    sent.await.expect("answers")
}

/// Repeats a request while the cluster cannot answer it: a stall of the machine causes elections.
async fn answer(rig: &Rig, node: u64, method: Method, path: &str, body: &str) -> Response {
    for _ in 0..TRIES {
        match rig
            .send(node, method.clone(), path, &[], body.as_bytes())
            .await
        {
            Ok(answer) if !answer.status.is_server_error() => return answer,
            _ => sleep(PAUSE).await,
        }
    }
    panic!("no answer to {method} {path}");
}

/// Grants a lease with two keys, and keeps it alive for twice its time. Returns when the last renewal
/// was sent. `None`: the machine has stalled, so the lease has rightly ended or was granted twice.
async fn keep_alive(rig: &Rig, id: u32) -> Option<Instant> {
    let mut renewed = Instant::now();
    let new = format!(r#"{{"seconds":2,"id":{id}}}"#);
    let granted = answer(rig, 1, Method::POST, "/v1/leases", &new).await;
    if granted.status == 409 {
        return None;
    }
    assert_eq!(granted.status, 201);
    assert_eq!(granted.body, format!(r#"{{"lease":{id},"seconds":2}}"#));
    let put = |key| format!(r#"{{"do":"put","key":"{key}","lease":{id}}}"#);
    let puts = format!(r#"{{"then":[{},{}]}}"#, put("a"), put("b"));
    let (path, start) = (format!("/v1/leases/{id}"), Instant::now());
    let mut last = answer(rig, 2, Method::POST, "/v1/txn", &puts).await;
    while last.status == 200 && renewed < start + 2 * TIME {
        sleep(6 * PAUSE).await;
        let sent = Instant::now();
        // Any node passes it on to the leader.
        last = answer(rig, 3, Method::POST, &path, "").await;
        if last.status == 200 {
            renewed = sent;
            last = answer(rig, 1, Method::GET, "/v1/kv/a", "").await;
        }
    }
    assert!(
        last.status == 200 || renewed.elapsed() >= TIME,
        "it ended too early: {last:?}"
    );
    (last.status == 200).then_some(renewed)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_lasts_while_it_is_kept_alive() {
    let rig = Rig::started(3).await;
    let mut id = 1;
    let renewed = loop {
        if let Some(renewed) = keep_alive(&rig, id).await {
            break renewed;
        }
        assert!(id < 20, "no lease outlasts its first time");
        id += 1;
    };
    let mut tries = 0..TRIES;
    while answer(&rig, 1, Method::GET, "/v1/kv/a", "").await.status == 200 {
        assert!(tries.next().is_some(), "it does not end");
        sleep(PAUSE).await;
    }
    assert!(renewed.elapsed() >= TIME, "it ended too early");
    let other = answer(&rig, 1, Method::GET, "/v1/kv/b", "").await;
    assert_eq!(other.status, 404);
    for method in [Method::POST, Method::DELETE] {
        let late = answer(&rig, 2, method, &format!("/v1/leases/{id}"), "").await;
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
        (
            Method::PUT,
            "kv/a?lease=keep&if_revision=3",
            412,
            "revision 4",
        ),
        (Method::PUT, "kv/a?lease=keep&if_revision=4", 200, "5"),
        (Method::PUT, "kv/a?lease=keep&prev", 200, r#""lease":8"#),
        (Method::GET, "kv?prefix=a", 200, r#""version":5,"lease":8}"#),
        (Method::PUT, "kv/b?lease=keep", 409, "not_possible"),
        (
            Method::PUT,
            "kv/b?lease=keep&if_revision=4",
            412,
            "not exist",
        ),
        (Method::DELETE, "kv/a?lease=keep", 400, "bad_parameter"),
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
        let body = if method == Method::PUT { "x" } else { "" };
        let answer = send(&rig, 1, method, &format!("/v1/{path}"), body).await;
        let text = String::from_utf8_lossy(&answer.body);
        assert!(
            answer.status == status && text.contains(part),
            "{path}: {text}"
        );
    }
}
