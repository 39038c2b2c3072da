//! The lease routes. Lease expiry is checked by the simulator's `service` profile.

use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::{Cluster, problem};
use axum::http::Method;
use futures_util::FutureExt;
use prost::Message;
use raftwerk_net::time_slice;
use std::sync::mpsc;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_forwards_grant_renew_and_revoke() {
    let cluster = Cluster::started(3).await;
    let follower = cluster.leader().await % 3 + 1;
    let send_request =
        async |method, path, body| cluster.client(follower).send(method, path, body).await;
    let lease = r#"{"lease":7,"seconds":900}"#;
    let granted = send_request(Method::POST, "/v1/leases", r#"{"seconds":900,"id":7}"#).await;
    assert!(
        granted.status == 201 && granted.body == lease,
        "{granted:?}"
    );
    let put = r#"{"then":[{"do":"put","key":"a","lease":7}]}"#;
    assert_eq!(send_request(Method::POST, "/v1/txn", put).await.status, 200);
    assert_eq!(
        send_request(Method::POST, "/v1/leases/7", "").await.body,
        lease
    );
    let details = send_request(Method::GET, "/v1/leases/7", "").await;
    let details: serde_json::Value = serde_json::from_slice(&details.body).expect("JSON");
    assert_eq!(details["granted_seconds"], 900, "{details}");
    assert_eq!(details["items"][0]["key"], "a", "{details}");
    assert!(
        send_request(Method::DELETE, "/v1/leases/7", "")
            .await
            .status
            .is_success()
    );
    assert_eq!(cluster.get(follower, "a").await.status, 404);
    for method in [Method::GET, Method::POST, Method::DELETE] {
        let late = send_request(method, "/v1/leases/7", "").await;
        assert_eq!(problem(&late).kind, "unknown_lease");
    }
}

/// Runs a sequence of requests, each with its expected status and a substring of its response.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leased_puts_support_conditions() {
    let cluster = Cluster::started(1).await;
    for id in [7, 8] {
        let body = format!(r#"{{"seconds":900,"id":{id}}}"#);
        cluster.client(1).post("/v1/leases", &body).await;
    }
    // Every put writes the value `x`. The first successful put creates revision 2, and
    // `lease=keep` leaves a key attached to its current lease.
    for (method, path, status, expected) in [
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
        let response = cluster
            .client(1)
            .send(method, &format!("/v1/{path}"), body)
            .await;
        let text = String::from_utf8_lossy(&response.body);
        assert!(
            response.status == status && text.contains(expected),
            "{path}: {text}"
        );
    }
}

/// Uses up all time slices, as a burst of other clients' watches does, until the result is dropped.
/// The burst's tasks keep their place in the queue, because their runtime stops running them.
fn occupy_time_slices() -> mpsc::Sender<()> {
    let (release, released) = mpsc::channel();
    let (occupy, occupied) = mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let mut burst = Vec::from_iter((0..10_000).map(|_| time_slice::wait().boxed()));
        runtime.block_on(async {
            assert!(burst.iter_mut().all(|wait| wait.now_or_never().is_none()));
            // Tasks start in order, so the whole burst has queued before this one ends.
            tokio::spawn(async {}).await.unwrap();
        });
        occupy.send(()).unwrap();
        let _ = released.recv();
    });
    occupied.recv().unwrap();
    release
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn grpc_renewal_overtakes_an_opening_watch() {
    let cluster = Cluster::started(1).await;
    let client = cluster.client(1);
    let granted = client.post("/v1/leases", r#"{"seconds":900,"id":7}"#).await;
    assert_eq!(granted.status, 201);

    let burst = occupy_time_slices();
    // Both calls share a connection, so the node receives the watch first.
    let mut watch = client
        .grpc("etcdserverpb.Watch/Watch", watch_key_request("a"))
        .await;
    let keep_alive = client.try_grpc("etcdserverpb.Lease/LeaseKeepAlive").await;
    let (mut requests, mut renewals) = keep_alive.unwrap();
    // A watch that needed no slice would open within these round trips through the event loop.
    for _ in 0..3 {
        requests
            .send(&pb::LeaseKeepAliveRequest { id: 7 }.encode_to_vec())
            .await;
        let renewed: pb::LeaseKeepAliveResponse = response(&mut renewals).await;
        assert_eq!(renewed.ttl, 900);
    }
    assert!(watch.next().now_or_never().is_none());

    drop(burst);
    let opened: pb::WatchResponse = response(&mut watch).await;
    assert!(opened.created && !opened.canceled, "{opened:?}");
}
