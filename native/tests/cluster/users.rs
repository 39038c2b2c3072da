//! Users and roles over HTTP.

use crate::faults::metric;
use crate::rig::{Rig, problem};
use crate::wait::BOUND;
use axum::http::{HeaderMap, header::AUTHORIZATION};
use futures_util::StreamExt;
use raftwerk_net::client::stream::begin;
use raftwerk_net::client::{Limits, Response};
use serde_json::{Value, json};
use std::cell::Cell;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

/// root:pw and ada:pw.
const ROOT: &str = "Basic cm9vdDpwdw==";
const ADA: &str = "Basic YWRhOnB3";

/// Sends `METHOD PATH BODY`.
async fn ask(rig: &Rig, node: u64, user: &str, request: &str) -> Response {
    let mut words = request.splitn(3, ' ');
    let [method, path, body] = [(); 3].map(|()| words.next().unwrap_or_default());
    let (method, headers) = (method.parse().expect("a method"), [("authorization", user)]);
    rig.send(node, method, path, &headers, body.as_bytes())
        .await
        .expect("answers")
}

async fn done(rig: &Rig, node: u64, user: &str, request: &str) -> Value {
    let answer = ask(rig, node, user, request).await;
    assert!(answer.status.is_success(), "{request}: {answer:?}");
    serde_json::from_slice(&answer.body).unwrap_or_default()
}

/// Ada may use `a/`, and write `inbox`.
async fn enable(rig: &Rig, node: u64) {
    for change in [
        json!({"do": "add_user", "user": "root", "password": "pw"}),
        json!({"do": "grant", "user": "root", "role": "root"}),
        json!({"do": "enable"}),
        json!({"do": "add_user", "user": "ada", "password": "pw"}),
        json!({"do": "add_role", "role": "a"}),
        json!({"do": "permit", "role": "a", "right": "readwrite", "key": "a/", "prefix": true}),
        json!({"do": "permit", "role": "a", "right": "write", "key": "inbox"}),
        json!({"do": "grant", "user": "ada", "role": "a"}),
    ] {
        done(rig, node, ROOT, &format!("POST /v1/access {change}")).await;
    }
}

/// Three nodes. Returns their leader, and the followers.
async fn three() -> (Rig, [u64; 3]) {
    let rig = Rig::started(3).await;
    let leader = rig.leader().await;
    (rig, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_is_guarded_at_every_node() {
    let (rig, [leader, follower, _]) = three().await;
    enable(&rig, follower).await;
    let open = ["/v1/cluster", "/v1/openapi.json", "/v1/peer", "/v1/tokens"];
    for path in raftwerk_api::paths() {
        let status = ask(&rig, follower, "", &format!("GET {path}")).await.status;
        assert_eq!(
            status == 401,
            path.starts_with("/v1/") && !open.contains(&path),
            "{path}"
        );
    }
    let log_in = r#"POST /v1/tokens {"user":"ada","password":"pw"}"#;
    assert_eq!(
        ask(&rig, leader, "", &log_in.replace("pw", "no"))
            .await
            .status,
        401
    );
    let token = done(&rig, leader, "", log_in).await;
    let ada = format!("Bearer {}", token["token"].as_str().expect("a token"));
    done(
        &rig,
        leader,
        ROOT,
        r#"POST /v1/leases {"seconds":600,"id":7}"#,
    )
    .await;
    done(&rig, leader, ROOT, "PUT /v1/kv/b?lease=7").await;
    for node in [leader, follower] {
        for request in [
            "PUT /v1/kv/a/1?prev",
            "PUT /v1/kv/inbox",
            "GET /v1/kv?prefix=a/",
        ] {
            done(&rig, node, &ada, request).await;
        }
        for request in [
            "GET /v1/kv/b?read=stale",
            "GET /v1/kv/b?revision=2",
            "GET /v1/kv?prefix=a",
            "GET /v1/watch?prefix=",
            "DELETE /v1/kv/b",
            "PUT /v1/kv/inbox?prev",
            "PUT /v1/kv/inbox?if_value=guess",
            r#"POST /v1/txn {"if":[{"key":"b","version":1}]}"#,
            r#"POST /v1/txn {"else":[{"do":"txn","then":[{"do":"get","key":"b"}]}]}"#,
            "PUT /v1/kv/a/1?lease=7",
            "GET /v1/leases",
            "GET /v1/leases/7",
            "POST /v1/leases/7",
            "DELETE /v1/leases/7",
            "GET /v1/backup",
            "POST /v1/compact",
            "POST /v1/ranges/plan",
            "DELETE /v1/alarms",
            "POST /v1/restore?do=abort",
            "GET /v1/observe",
            "GET /v1/past",
            "POST /v1/chaos",
            "POST /v1/cluster/members",
            "POST /v1/access",
        ] {
            assert_eq!(
                problem(&ask(&rig, node, &ada, request).await).kind,
                "denied",
                "{request}"
            );
        }
    }
    done(
        &rig,
        follower,
        ROOT,
        r#"POST /v1/chaos?everywhere {"fault":"heal"}"#,
    )
    .await;
    let past = done(&rig, follower, ROOT, "GET /v1/past").await.to_string();
    assert!(past.contains("change settings") && !past.contains("salt"));
    assert_eq!(
        past.matches("\"protocol\"").count(),
        3,
        "all nodes have answered"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_belongs_to_its_user() {
    let (rig, [leader, follower, _]) = three().await;
    enable(&rig, leader).await;
    let session = done(&rig, follower, ROOT, "POST /v1/sessions").await["session"].to_string();
    let put = async |node, user| {
        let headers = [
            ("authorization", user),
            ("raftwerk-session", &*session),
            ("raftwerk-sequence", "1"),
        ];
        let sent = rig.send(node, axum::http::Method::PUT, "/v1/kv/a/1", &headers, b"");
        sent.await.expect("answers")
    };
    for node in [leader, follower] {
        assert_eq!(put(node, ROOT).await.body, r#"{"revision":2}"#);
        assert_eq!(problem(&put(node, ADA).await).kind, "unknown_session");
    }
    let close = format!("DELETE /v1/sessions/{session}");
    assert_eq!(ask(&rig, follower, ADA, &close).await.status, 404);
    done(&rig, follower, ROOT, &close).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_end_with_the_right() {
    let (rig, [leader, follower, _]) = three().await;
    enable(&rig, leader).await;
    let grant = r#"POST /v1/access {"do":"grant","user":"ada","role":"root"}"#;
    done(&rig, leader, ROOT, grant).await;
    let headers = HeaderMap::from_iter([(AUTHORIZATION, ADA.parse().expect("text"))]);
    let url = format!("{}/v1/watch?key=b", rig.url(follower));
    let watch = begin(
        &raftwerk_net::client::Client::default(),
        &url,
        headers.clone(),
        Limits::default(),
    )
    .await;
    let mut watch = watch.expect("answers").expect("accepts");
    let url = format!("{}/v1/observe?node={leader}", rig.url(follower)).replace("http", "ws");
    let mut request = url.into_client_request().expect("a URL");
    request.headers_mut().extend(headers);
    let (relayed, _) = tokio_tungstenite::connect_async(request)
        .await
        .expect("accepts");

    done(&rig, leader, ROOT, &grant.replace("grant", "revoke")).await;
    done(&rig, leader, ROOT, "PUT /v1/kv/b hidden").await;
    let mut events = String::new();
    while let Some(piece) = watch.next().await.expect("not broken") {
        events.push_str(&String::from_utf8_lossy(&piece));
        assert!(!events.contains("hidden"));
    }
    assert!(events.contains("denied"), "{events}");
    timeout(BOUND, relayed.count()).await.expect("it ends");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_missed_the_change_admits_nobody() {
    // However long the change takes, node 3 goes on believing in its leader.
    let mut rig = Rig::new(3);
    for (id, ms) in [(1, 1_500), (2, 1_500), (3, 30_000)] {
        let mut options = rig.options(id);
        (options.election_ms_min, options.election_ms_max) = (Some(ms), Some(2 * ms));
        rig.start_with(options).expect("it starts");
    }
    let leader = rig.leader().await;
    let behind = 3;
    done(&rig, behind, "", "PUT /v1/kv/b").await;
    let cut = json!({"fault": "cut", "from": leader, "to": behind});
    rig.chaos(leader, &cut.to_string()).await;
    enable(&rig, leader).await;
    let late = [
        "PUT /v1/kv/b late",
        "GET /v1/kv/b",
        "GET /v1/kv/b?read=follower",
        r#"POST /v3/kv/put {"key":"Yg=="}"#,
    ];
    let answered = Cell::new(0);
    let answers = futures_util::future::join_all(late.map(async |request| {
        let answer = ask(&rig, behind, "", request).await;
        answered.set(answered.get() + 1);
        answer
    }));
    // The node hears of the change only when it has admitted every request: each is answered, or waits
    // in its core.
    let heal = async {
        let all = late.len() as u64;
        while answered.get() + metric(&rig, behind, "raftwerk_open_requests").await < all {}
        done(&rig, leader, ROOT, r#"POST /v1/chaos {"fault":"heal"}"#).await
    };
    let (answers, _) = tokio::join!(answers, heal);
    let statuses = Vec::from_iter(answers.iter().map(|answer| answer.status.as_u16()));
    assert_eq!(statuses, [401, 401, 401, 400], "{answers:?}");
    assert_eq!(done(&rig, leader, ROOT, "GET /v1/kv").await["revision"], 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_starts_alone_is_still_guarded() {
    let (mut rig, [leader, second, third]) = three().await;
    enable(&rig, leader).await;
    for node in [second, third, leader] {
        rig.stop(node).await;
    }
    rig.start(leader).expect("it starts");
    rig.status(leader).await;
    assert_eq!(ask(&rig, leader, "", "GET /v1/past?own").await.status, 401);
    done(&rig, leader, ADA, "GET /v1/kv?prefix=a/&read=stale").await;

    // Now it cannot know which of its entries are committed.
    rig.stop(leader).await;
    std::fs::remove_file(rig.options(leader).data.join("applied")).expect("it is there");
    rig.start(leader).expect("it starts");
    assert_eq!(ask(&rig, leader, "", "GET /v1/past?own").await.status, 503);
}
