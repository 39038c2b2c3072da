//! Users and roles over HTTP.

mod changes;
mod enabling;
mod lagging;
mod limits;
mod rotation;
mod routes;
mod shared_leases;
mod size_limit;
mod top;

use crate::common::grpc::{pb, response};
use crate::common::{Cluster, TIMEOUT, problem, wait_for};
use axum::http::{HeaderMap, header::AUTHORIZATION};
use futures_util::StreamExt;
use raftwerk_net::client::Response;
use raftwerk_wire::routes::{Ports, Route};
use serde_json::{Value, json};
use std::cell::Cell;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

/// Basic credentials for root:pw and ada:pw.
const ROOT: &str = "Basic cm9vdDpwdw==";
const ADA: &str = "Basic YWRhOnB3";
/// An empty `Authorization` header.
const ANONYMOUS: &str = "";

/// Sends a request, written as `METHOD PATH BODY`, with `user` as its `Authorization` header.
async fn send_as(cluster: &Cluster, node: u64, user: &str, request: &str) -> Response {
    let mut parts = request.splitn(3, ' ');
    let [method, path, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let method = method.parse().expect("a method");
    let headers = [("authorization", user)];
    cluster
        .client(node)
        .with_headers(&headers)
        .send(method, path, body.as_bytes())
        .await
}

/// Sends a request that must succeed, and returns its JSON body.
async fn send_ok(cluster: &Cluster, node: u64, user: &str, request: &str) -> Value {
    let response = send_as(cluster, node, user, request).await;
    assert!(response.status.is_success(), "{request}: {response:?}");
    serde_json::from_slice(&response.body).unwrap_or_default()
}

/// Enables authentication. Ada can read and write the prefix `a/`, and write the key `inbox`.
async fn enable_auth(cluster: &Cluster, node: u64) {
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
        send_ok(cluster, node, ROOT, &format!("POST /v1/access {change}")).await;
    }
}

/// Starts three nodes. Returns their IDs with the leader first.
async fn three_nodes() -> (Cluster, [u64; 3]) {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    (cluster, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
}

/// Starts three nodes. Returns the leader, and a follower whose long election timeout keeps it
/// following that leader while it is cut off.
async fn with_long_follower_timeout() -> (Cluster, u64, u64) {
    let mut cluster = Cluster::new(3);
    for (id, timeout_ms) in [(1, 1_500), (2, 1_500), (3, 30_000)] {
        let mut options = cluster.options(id);
        options.election_ms_min = Some(timeout_ms);
        options.election_ms_max = Some(2 * timeout_ms);
        cluster.start_with(options);
    }
    let leader = cluster.trigger_first_election(1).await;
    (cluster, leader, 3)
}

/// Waits until each of `count` requests has either completed or is waiting in a node's Raft core.
async fn wait_until_admitted(cluster: &Cluster, node: u64, count: u64, completed: &Cell<u64>) {
    wait_for("the node has admitted all requests", async || {
        completed.get() + cluster.metric(node, "open_requests").await >= count
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_requires_permission_at_every_node() {
    let (cluster, [leader, follower, _]) = three_nodes().await;
    enable_auth(&cluster, follower).await;
    // Only these API routes work without credentials.
    let open = [
        "/v1/cluster",
        "/v1/openapi.json",
        "/v1/cluster/console",
        "/v1/tokens",
    ];
    // The routes between nodes take a proof instead of a password.
    let is_checked = |route: &&Route| !matches!(route.policy().ports, Ports::Nodes | Ports::Entry);
    for path in Route::ALL
        .iter()
        .filter(is_checked)
        .map(|route| route.path())
    {
        let status = send_as(
            &cluster,
            follower,
            ANONYMOUS,
            &format!("GET {}", path.replace(['{', '*', '}'], "")),
        )
        .await
        .status;
        assert_eq!(
            status == 401,
            (path == "/" || path.starts_with("/v1/")) && !open.contains(&path),
            "{path}"
        );
    }
    // Ada gets a token only with the right password.
    let log_in = r#"POST /v1/tokens {"user":"ada","password":"pw"}"#;
    assert_eq!(
        send_as(&cluster, leader, ANONYMOUS, &log_in.replace("pw", "no"))
            .await
            .status,
        401
    );
    let token = send_ok(&cluster, leader, ANONYMOUS, log_in).await;
    let ada = format!("Bearer {}", token["token"].as_str().expect("a token"));
    send_ok(
        &cluster,
        leader,
        ROOT,
        r#"POST /v1/leases {"seconds":600,"id":7}"#,
    )
    .await;
    send_ok(&cluster, leader, ROOT, "PUT /v1/kv/b?lease=7").await;
    // Ada's role allows the first three requests, and none of the rest.
    for node in [leader, follower] {
        for request in [
            "PUT /v1/kv/a/1?prev",
            "PUT /v1/kv/inbox",
            "GET /v1/kv?prefix=a/",
        ] {
            send_ok(&cluster, node, &ada, request).await;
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
                problem(&send_as(&cluster, node, &ada, request).await).kind,
                "denied",
                "{request}"
            );
        }
    }
    send_ok(
        &cluster,
        follower,
        ROOT,
        r#"POST /v1/chaos?everywhere {"fault":"heal"}"#,
    )
    .await;
    // The event history shows changes to users without their password hashes.
    let past = send_ok(&cluster, follower, ROOT, "GET /v1/past")
        .await
        .to_string();
    assert!(past.contains("change settings") && !past.contains("salt"));
    // Each node's history starts with a handshake, which has the field `protocol`.
    assert_eq!(
        past.matches("\"protocol\"").count(),
        3,
        "the history should include all three nodes"
    );
}

/// A browser loads images with its cached password, and without a CORS check.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_origins_can_embed_neither_a_value_nor_its_absence() {
    let cluster = Cluster::started(1).await;
    cluster.put_with_retry(1, "logo", "image").await;
    for path in ["/v1/kv/logo", "/v1/kv/missing"] {
        let headers = cluster.client(1).get(path).await.headers;
        assert_eq!(headers["cross-origin-resource-policy"], "same-origin");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_belongs_to_its_user() {
    let (cluster, [leader, follower, _]) = three_nodes().await;
    enable_auth(&cluster, leader).await;
    let session =
        send_ok(&cluster, follower, ROOT, "POST /v1/sessions").await["session"].to_string();
    let put = async |node, user| {
        let headers = [
            ("authorization", user),
            ("raftwerk-session", &*session),
            ("raftwerk-sequence", "1"),
        ];
        cluster
            .client(node)
            .with_headers(&headers)
            .put("/v1/kv/a/1", "")
            .await
    };
    for node in [leader, follower] {
        assert_eq!(put(node, ROOT).await.body, r#"{"revision":2}"#);
        assert_eq!(problem(&put(node, ADA).await).kind, "unknown_session");
    }
    let close = format!("DELETE /v1/sessions/{session}");
    assert_eq!(send_as(&cluster, follower, ADA, &close).await.status, 404);
    send_ok(&cluster, follower, ROOT, &close).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_end_when_permission_is_revoked() {
    let (cluster, [leader, follower, _]) = three_nodes().await;
    enable_auth(&cluster, leader).await;
    let grant = r#"POST /v1/access {"do":"grant","user":"ada","role":"root"}"#;
    send_ok(&cluster, leader, ROOT, grant).await;
    let headers = HeaderMap::from_iter([(AUTHORIZATION, ADA.parse().expect("text"))]);
    let client = cluster
        .client(follower)
        .with_headers(&[("authorization", ADA)]);
    let mut watch = client.watch("key=b").await;
    let url = format!("{}/v1/observe?node={leader}", cluster.url(follower)).replace("http", "ws");
    let mut request = url.into_client_request().expect("a URL");
    request.headers_mut().extend(headers);
    let (relayed, _) = tokio_tungstenite::connect_async(request)
        .await
        .expect("accepts");

    send_ok(&cluster, leader, ROOT, &grant.replace("grant", "revoke")).await;
    send_ok(&cluster, leader, ROOT, "PUT /v1/kv/b hidden").await;
    let mut events = String::new();
    while let Some(chunk) = watch.next().await.expect("not broken") {
        events.push_str(&String::from_utf8_lossy(&chunk));
        assert!(!events.contains("hidden"));
    }
    assert!(events.contains("denied"), "{events}");
    timeout(TIMEOUT, relayed.count()).await.expect("it ends");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_node_rejects_anonymous_requests() {
    let (cluster, leader, lagging) = with_long_follower_timeout().await;
    send_ok(&cluster, lagging, ANONYMOUS, "PUT /v1/kv/b").await;
    // Enable authentication while the lagging node is cut off from the leader.
    let cut = json!({"fault": "cut", "from": leader, "to": lagging});
    cluster.chaos(leader, &cut.to_string()).await;
    enable_auth(&cluster, leader).await;
    let late = [
        "PUT /v1/kv/b late",
        "GET /v1/kv/b",
        "GET /v1/kv/b?read=follower",
        r#"POST /v3/kv/put {"key":"Yg=="}"#,
    ];
    let completed = Cell::new(0);
    let responses = futures_util::future::join_all(late.map(async |request| {
        let response = send_as(&cluster, lagging, ANONYMOUS, request).await;
        completed.set(completed.get() + 1);
        response
    }));
    let heal = async {
        wait_until_admitted(&cluster, lagging, late.len() as u64, &completed).await;
        send_ok(&cluster, leader, ROOT, r#"POST /v1/chaos {"fault":"heal"}"#).await
    };
    let (responses, _) = tokio::join!(responses, heal);
    let statuses = Vec::from_iter(responses.iter().map(|response| response.status.as_u16()));
    // The etcd API reports a missing user as 400.
    assert_eq!(statuses, [401, 401, 401, 400], "{responses:?}");
    // The store is still at the revision of the first write, so no rejected write was applied.
    assert_eq!(
        send_ok(&cluster, leader, ROOT, "GET /v1/kv").await["revision"],
        2
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_quorum_still_authenticates() {
    let (mut cluster, [leader, second, third]) = three_nodes().await;
    enable_auth(&cluster, leader).await;
    for node in [second, third, leader] {
        cluster.stop(node).await;
    }
    cluster.start(leader);
    cluster.status(leader).await;
    // `/v1/past?own` returns the node's own event history, which needs no quorum.
    assert_eq!(
        send_as(&cluster, leader, ANONYMOUS, "GET /v1/past?own")
            .await
            .status,
        401
    );
    send_ok(&cluster, leader, ADA, "GET /v1/kv?prefix=a/&read=stale").await;

    // Without this file, the node cannot tell which of its entries are committed. It then does not
    // know whether authentication is enabled, so it must respond with 503.
    cluster.stop(leader).await;
    std::fs::remove_file(cluster.options(leader).data.join("applied"))
        .expect("the file should exist");
    cluster.start(leader);
    assert_eq!(
        send_as(&cluster, leader, ANONYMOUS, "GET /v1/past?own")
            .await
            .status,
        503
    );
}

/// A put and a get of `a/1`, over both APIs.
const KEY_REQUESTS: [&str; 4] = [
    "PUT /v1/kv/a/1",
    "GET /v1/kv/a/1",
    r#"POST /v3/kv/put {"key":"YS8x"}"#,
    r#"POST /v3/kv/range {"key":"YS8x"}"#,
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn authorization_needs_no_extra_read() {
    const REQUESTS: u64 = 40;
    let (cluster, [leader, follower, _]) = three_nodes().await;
    enable_auth(&cluster, follower).await;
    let reads = async || {
        cluster.metric(leader, "reads_total").await + cluster.metric(follower, "reads_total").await
    };
    for node in [leader, follower] {
        // A get needs one linearizable read of its own, and a put needs none.
        for (request, expected_reads) in KEY_REQUESTS.into_iter().zip([0, 1, 0, 1]) {
            let before = reads().await;
            for _ in 0..REQUESTS {
                send_ok(&cluster, node, ADA, request).await;
            }
            // The first login and background tasks also read.
            let extra = reads().await - before - expected_reads * REQUESTS;
            assert!(extra <= 5, "{request}: {extra} extra reads");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_follower_honors_current_permissions() {
    let (cluster, leader, lagging) = with_cached_login().await;
    send_ok(
        &cluster,
        leader,
        ROOT,
        r#"POST /v1/leases {"seconds":600,"id":7}"#,
    )
    .await;
    let revoke = r#"POST /v1/access {"do":"revoke","user":"ada","role":"a"}"#;
    let grant = revoke.replace("revoke", "grant");
    // This invalidates the login that the follower has cached, but not the credentials.
    let same_password = r#"POST /v1/access {"do":"set_password","user":"ada","password":"pw"}"#;
    let with_lease = [
        "PUT /v1/kv/a/1?lease=7",
        r#"POST /v3/kv/put {"key":"YS8x","lease":7}"#,
    ];
    // A serializable etcd read is served from the local store. `YS8x` is `a/1` in base64.
    let serializable =
        [r#"POST /v3/kv/txn {"success":[{"request_range":{"key":"YS8x","serializable":true}}]}"#];
    let plain = [&KEY_REQUESTS[..], &serializable[..]].concat();
    // Each case is a change, Ada's requests, and their expected status. The follower is cut off
    // while the leader commits the change, and must still authorize the requests by the new state.
    for (change, requests, status) in [
        (revoke, &plain[..], 403),
        (grant.as_str(), &plain[..], 200),
        (same_password, &plain[..], 200),
        // Root attaches a key that Ada may not write, so she may no longer use the lease.
        ("PUT /v1/kv/b?lease=7", &with_lease[..], 403),
    ] {
        let cut = json!({"fault": "cut", "from": leader, "to": lagging});
        send_ok(&cluster, leader, ROOT, &format!("POST /v1/chaos {cut}")).await;
        send_ok(&cluster, leader, ROOT, change).await;
        let completed = Cell::new(0);
        let statuses =
            futures_util::future::join_all(requests.iter().copied().map(async |request| {
                let response = send_as(&cluster, lagging, ADA, request).await;
                completed.set(completed.get() + 1);
                response.status.as_u16()
            }));
        // Heal only after every request has been checked against the old settings.
        let heal = async {
            wait_until_admitted(&cluster, lagging, requests.len() as u64, &completed).await;
            send_ok(&cluster, leader, ROOT, r#"POST /v1/chaos {"fault":"heal"}"#).await
        };
        let (statuses, _) = tokio::join!(statuses, heal);
        assert_eq!(statuses, vec![status; requests.len()], "{change}");
    }
}

/// Returns a cluster with authentication, its leader, and a follower that has cached Ada's login.
async fn with_cached_login() -> (Cluster, u64, u64) {
    let (cluster, leader, lagging) = with_long_follower_timeout().await;
    enable_auth(&cluster, leader).await;
    send_ok(&cluster, lagging, ADA, KEY_REQUESTS[0]).await;
    (cluster, leader, lagging)
}

/// A paged read completes although the follower's cached login becomes invalid while it starts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn range_stream_survives_stale_login_cache() {
    let (cluster, leader, lagging) = with_cached_login().await;
    // More than one page of the stream.
    let batches = 101;
    let batch_size = 100_usize;
    let root = cluster
        .client(leader)
        .with_headers(&[("authorization", ROOT)]);
    for batch in 0..batches {
        let put = |index| pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
                key: format!("a/x{batch}-{index}").into(),
                ..Default::default()
            })),
        };
        let txn = pb::TxnRequest {
            success: (0..batch_size).map(put).collect(),
            ..Default::default()
        };
        response::<pb::TxnResponse>(&mut root.grpc("etcdserverpb.KV/Txn", txn).await).await;
    }
    let cut = json!({"fault": "cut", "from": leader, "to": lagging});
    send_ok(&cluster, leader, ROOT, &format!("POST /v1/chaos {cut}")).await;
    let same_password = r#"POST /v1/access {"do":"set_password","user":"ada","password":"pw"}"#;
    send_ok(&cluster, leader, ROOT, same_password).await;

    let ada = cluster
        .client(lagging)
        .with_headers(&[("authorization", ADA)]);
    let all = pb::RangeRequest {
        key: "a/x".into(),
        range_end: "a/y".into(),
        ..Default::default()
    };
    let mut stream = ada.grpc("etcdserverpb.KV/RangeStream", all).await;
    let request_count = 1;
    let none_completed = Cell::new(0);
    wait_until_admitted(&cluster, lagging, request_count, &none_completed).await;
    send_ok(&cluster, leader, ROOT, r#"POST /v1/chaos {"fault":"heal"}"#).await;
    let mut keys = 0;
    while keys < batches * batch_size {
        let part: pb::RangeStreamResponse = response(&mut stream).await;
        keys += part.range_response.unwrap().kvs.len();
    }
    assert_eq!(keys, batches * batch_size);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_token_needs_a_login_and_works_only_from_member_pages() {
    let (cluster, [leader, follower, _]) = three_nodes().await;
    enable_auth(&cluster, leader).await;
    let probe = "GET /v1/cluster/console";
    for user in [ANONYMOUS, "Bearer wrong"] {
        let info = send_ok(&cluster, leader, user, probe).await;
        assert!(
            info["cluster"].is_string() && info["login"].is_null(),
            "{info}"
        );
    }
    let info = send_ok(&cluster, leader, ADA, probe).await;
    let token = info["login"]["token"]["token"].as_str().expect("a token");
    let member = cluster.url(leader);
    for (origin, key, status) in [
        (member, "a/1", 200),
        (member, "b", 403),
        ("http://localhost:1", "a/1", 403),
    ] {
        let headers = [("authorization", token), ("origin", origin)];
        let client = cluster.client(follower).with_headers(&headers);
        let method = "PUT".parse().expect("a method");
        let response = client
            .send(method, &format!("/v1/kv/{key}"), b"1".as_slice())
            .await;
        assert_eq!(response.status, status, "{origin} {key}");
        assert_eq!(
            response.headers.contains_key("access-control-allow-origin"),
            origin == member
        );
    }
}
