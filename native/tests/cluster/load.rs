//! Backpressure: overload delays requests, and a slow client does not affect others.

use crate::common::grpc::{pb, response, watch_request};
use crate::common::{Client, Cluster, TIMEOUT, wait_for};
use axum::http::Request;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use futures_util::future::{join_all, select_all};
use futures_util::{FutureExt, SinkExt, StreamExt};
use h2::client::{ResponseFuture, SendRequest};
use raftwerk_api::etcd::proto::v3electionpb::CampaignRequest;
use raftwerk_api::limits::REQUEST_TIMEOUT;
use raftwerk_net::client::channel::Responses;
use raftwerk_wire::client::ListPage;
use serde_json::{Value, json};
use std::pin::pin;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message as SocketMessage;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;

impl Client {
    /// Sends a gRPC put with a value of `bytes` bytes, without waiting for the response.
    async fn begin_put(&self, key: String, bytes: usize) -> Responses {
        let request = pb::PutRequest {
            key: key.into(),
            value: vec![7; bytes].into(),
            prev_kv: true,
            ..Default::default()
        };
        self.grpc("etcdserverpb.KV/Put", request).await
    }

    async fn put_sized(&self, key: String, bytes: usize) -> pb::PutResponse {
        response(&mut self.begin_put(key, bytes).await).await
    }
}

/// Together, the writes exceed the leader's limit on uncommitted bytes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn write_burst_succeeds_at_leader_and_follower() {
    let cluster = Cluster::started(2).await;
    let nodes = [1, 2].map(|id| cluster.client(id));
    let puts = (0..240).map(|key| nodes[key % 2].put_sized(format!("key-{key}"), 100_000));
    let headers = join_all(puts).await.into_iter().flat_map(|put| put.header);
    // An empty store is at revision 1, and each of the 240 puts adds one.
    assert_eq!(headers.map(|header| header.revision).max(), Some(241));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_outwait_request_timeout_when_log_is_full() {
    let mut cluster = Cluster::new(2);
    for id in [1, 2] {
        let mut options = cluster.options(id);
        options.election_ms_min = Some(50_000);
        options.election_ms_max = Some(60_000);
        cluster.start_with(options);
    }
    cluster.elect(1).await;
    let nodes = [1, 2].map(|id| cluster.client(id));
    nodes[1].put_sized("first".into(), 1).await;

    // Stop commits, and fill the leader's 16 MiB limit on uncommitted entries with small writes.
    cluster.chaos(1, r#"{"fault":"cut","from":1,"to":2}"#).await;
    let last_index = async || cluster.metric(1, "log_last_index").await;
    // These values of 16,000 bytes leave too little room for the 250,000-byte writes below.
    let filler_count = 1_036;
    let index_when_full = last_index().await + filler_count;
    let _fillers =
        join_all((0..filler_count).map(|_| nodes[0].begin_put("filler".into(), 16_000))).await;
    wait_for("the log is full", async || {
        last_index().await >= index_when_full
    })
    .await;

    // One more write to each node must keep waiting, even beyond the request timeout.
    let late = [0, 1].map(async |index| {
        let mut responses = nodes[index]
            .begin_put(format!("late-{index}"), 250_000)
            .await;
        responses.next().await.map(drop)
    });
    let mut any = pin!(select_all(late.map(Box::pin)));
    let result = timeout(REQUEST_TIMEOUT + REQUEST_TIMEOUT / 10, &mut any).await;
    assert!(result.is_err(), "{:?}", result.map(|(outcome, ..)| outcome));
    cluster.chaos(1, r#"{"fault":"heal"}"#).await;
    for key in ["late-0", "late-1"] {
        wait_for(key, async || cluster.get(1, key).await.status == 200).await;
    }
}

/// Together, the unread responses exceed the response memory budget.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_lists_do_not_block_other_clients() {
    let cluster = Cluster::started(1).await;
    let slow = cluster.client(1);
    let fast = cluster.client(1);
    for key in 0..8 {
        fast.put_sized(format!("key-{key}"), 500_000).await;
    }
    let all = pb::RangeRequest {
        key: "key-".into(),
        range_end: "key.".into(),
        ..Default::default()
    };
    let lists = join_all((0..20).map(|_| slow.grpc("etcdserverpb.KV/Range", all.clone()))).await;
    let previous = fast.put_sized("key-0".into(), 500_000).await.prev_kv;
    assert_eq!(previous.unwrap().value.len(), 500_000);
    assert_eq!(cluster.get(1, "key-1").await.body.len(), 500_000);

    // The gateway request reads `key-2`, which `put_sized` has filled with the byte 7.
    let request = br#"{"key":"a2V5LTI="}"#;
    let reply = cluster.client(1).post("/v3/kv/range", request).await;
    let reply: Value = serde_json::from_slice(&reply.body).unwrap();
    assert!(reply["kvs"][0]["value"] == BASE64_STANDARD.encode(vec![7; 500_000]));
    let page = cluster.client(1).get("/v1/kv?limit=1").await;
    let page: ListPage = serde_json::from_slice(&page.body).unwrap();
    assert!(page.more && page.items[0].value.len() == 500_000);

    for mut list in lists {
        assert_eq!(response::<pb::RangeResponse>(&mut list).await.kvs.len(), 8);
    }
}

// The values of `end_of_stream` in `Http2::post`.
const COMPLETE_BODY: bool = true;
const STALLED_BODY: bool = false;

/// A raw HTTP/2 connection to node 1, and its URL.
struct Http2 {
    sender: SendRequest<Bytes>,
    url: String,
}

impl Http2 {
    async fn to(cluster: &Cluster) -> Http2 {
        Http2 {
            sender: cluster.client(1).http2().await,
            url: cluster.url(1).into(),
        }
    }

    /// Sends a request. Unless `end_of_stream` is set, its body stays incomplete.
    async fn post(
        &self,
        path: &str,
        content_type: &str,
        body: &'static [u8],
        end_of_stream: bool,
    ) -> ResponseFuture {
        let head =
            Request::post(format!("{}{path}", self.url)).header("content-type", content_type);
        let head = head.header("content-length", body.len());
        let mut sender = self
            .sender
            .clone()
            .ready()
            .await
            .expect("the connection should be ready");
        let sent_head = sender.send_request(head.body(()).expect("a head"), false);
        let (response, mut request) = sent_head.expect("the headers should be sent");
        request
            .send_data(body.into(), end_of_stream)
            .expect("it is sent");
        response
    }

    /// Completes a write. This is a barrier: the node has then started all earlier requests on the
    /// connection.
    async fn write(&self) {
        let put = br#"{"then":[{"do":"put","key":"a","value":"b"}]}"#;
        let response = self
            .post("/v1/txn", "application/json", put, COMPLETE_BODY)
            .await;
        let response = timeout(TIMEOUT, response).await.expect("timed out");
        assert_eq!(response.expect("the request should succeed").status(), 200);
    }
}

/// The declared body sizes far exceed the request memory budget, so serving them in order would
/// take minutes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_uploads_do_not_block_other_connections() {
    let cluster = Cluster::started(1).await;
    let stalling = Http2::to(&cluster).await;
    let mut stalled = Vec::new();
    for _ in 0..1_000 {
        let path = "/etcdserverpb.KV/Put";
        // A gRPC frame header that announces a 1.5 MiB message, which never follows.
        let prefix = &[0, 0, 0x18, 0, 0];
        stalled.push(
            stalling
                .post(path, "application/grpc", prefix, STALLED_BODY)
                .await,
        );
    }
    stalling.write().await;
    cluster.client(1).put_sized("key".into(), 500_000).await;
}

/// An anonymous request that is still queued when authentication is enabled must be rejected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_request_is_authorized_when_it_runs() {
    let cluster = Cluster::started(1).await;
    let change = async |change: Value| {
        let body = change.to_string();
        let response = cluster.client(1).post("/v1/access", body.as_bytes());
        assert_eq!(response.await.status, 204);
    };
    change(json!({"do": "add_user", "user": "root", "password": "pw"})).await;
    change(json!({"do": "grant", "user": "root", "role": "root"})).await;
    let connection = Http2::to(&cluster).await;
    let mut stalled = Vec::new();
    let json = "application/json";
    // A connection may run 256 requests at once. Stall three times as many, so that the anonymous
    // request below has to queue.
    for _ in 0..768 {
        stalled.push(connection.post("/v1/txn", json, b"{}", STALLED_BODY).await);
    }
    let add = br#"{"do":"add","name":"a","from":"a","to":"b"}"#;
    let waiting = connection
        .post("/v1/ranges", json, add, COMPLETE_BODY)
        .await;
    // Calls to `/v3` have their own limit and skip that queue. This call is sent last, so its
    // response shows that the node has received all the others.
    let later = connection
        .post("/v3/lease/leases", json, b"{}", COMPLETE_BODY)
        .await;
    assert_eq!(
        later.await.expect("the request should succeed").status(),
        200
    );
    change(json!({"do": "enable"})).await;
    // Canceling the stalled requests lets the queued one run.
    drop(stalled);
    let response = timeout(TIMEOUT, waiting).await.expect("timed out");
    assert_eq!(response.expect("the request should succeed").status(), 401);
}

/// The number of waiting calls equals the node's limit of concurrent HTTP requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_gateway_calls_do_not_block_requests() {
    let cluster = Cluster::started(1).await;
    let mut waiting = Vec::new();
    for _ in 0..2 {
        let connection = Http2::to(&cluster).await;
        for _ in 0..512 {
            // Like a contended lock, the observer of an election without candidates gets no response.
            waiting.push(
                connection
                    .post(
                        "/v3/election/observe",
                        "application/json",
                        b"{}",
                        COMPLETE_BODY,
                    )
                    .await,
            );
        }
        connection.write().await;
    }
    assert!(select_all(waiting).now_or_never().is_none());
}

/// Together, the requests exceed the memory budget for bodies of this size.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_campaigns_release_request_memory() {
    let cluster = Cluster::started(1).await;
    let node = cluster.client(1);
    let campaign = |lease| {
        let name = "name".into();
        let value = vec![7; 250_000].into();
        let request = CampaignRequest { name, lease, value };
        node.grpc("v3electionpb.Election/Campaign", request)
    };
    // With lease 0, the server grants a new lease for each campaign.
    let _campaigns = join_all((0..70).map(|_| campaign(0))).await;
    let has_keys = async |count| cluster.metric(1, "store_keys").await == count;
    wait_for("all campaigns are queued", async || has_keys(70).await).await;

    // A second campaign with the same lease still gets through, and replaces the first.
    let grant = br#"{"ID":7,"TTL":600}"#;
    let granted = cluster.client(1).post("/v3/lease/grant", grant).await;
    assert_eq!(granted.status, 200);
    let mut first = campaign(7).await;
    wait_for("the first campaign with lease 7 is queued", async || {
        has_keys(71).await
    })
    .await;
    let _second = campaign(7).await;
    let result = timeout(TIMEOUT, first.next()).await.unwrap().unwrap_err();
    assert!(
        result.to_string().contains("replaced the value"),
        "{result}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_responses_are_batched_by_revision() {
    let cluster = Cluster::started(1).await;
    for batch in 0..30 {
        let put = |key| json!({"do": "put", "key": format!("key-{batch}-{key}"), "value": ""});
        let body = json!({"then": Vec::from_iter((0..20).map(put))}).to_string();
        let done = cluster.client(1).post("/v1/txn", body.as_bytes()).await;
        assert_eq!(done.status, 200);
    }
    let node = cluster.client(1);
    let key = "key-";
    // `.` is the byte after `-`, so this interval has all keys with the prefix `key-`.
    let range_end = "key.";
    let delete = pb::DeleteRangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        prev_kv: true,
    };
    let mut deleted = node.grpc("etcdserverpb.KV/DeleteRange", delete).await;
    let deleted: pb::DeleteRangeResponse = response(&mut deleted).await;
    assert_eq!(deleted.prev_kvs.len(), 600);
    node.put_sized("key-last".into(), 1).await;

    let first_txn_revision = 2;
    let request = watch_request(key, range_end, first_txn_revision);
    let mut watch = node.grpc("etcdserverpb.Watch/Watch", request).await;
    // The first response confirms the watch and has no events. Each later one takes whole revisions
    // until it has at least 64 events, which is four of the 30 transactions. The last two
    // transactions share a response with the delete of 600 keys, and the final put comes alone.
    for events in [0, 80, 80, 80, 80, 80, 80, 80, 40 + 600, 1] {
        let next: pb::WatchResponse = response(&mut watch).await;
        assert_eq!(next.events.len(), events);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_txn_is_rejected_before_execution() {
    use pb::request_op::Request::{RequestPut, RequestRange};
    let cluster = Cluster::started(2).await;
    // The IDs are 1 and 2, so this selects the node that does not lead.
    let follower = cluster.client(3 - cluster.leader().await);
    let put = |key: String| {
        let key = key.into();
        RequestPut(pb::PutRequest {
            key,
            ..Default::default()
        })
    };
    let list = |key: &'static str, range_end: &'static str| {
        let key = key.into();
        let range_end = range_end.into();
        RequestRange(pb::RangeRequest {
            key,
            range_end,
            ..Default::default()
        })
    };
    let txn = async |all: Vec<pb::request_op::Request>| {
        let success = all
            .into_iter()
            .map(Some)
            .map(|request| pb::RequestOp { request });
        let request = pb::TxnRequest {
            success: success.collect(),
            ..Default::default()
        };
        let mut responses = follower.grpc("etcdserverpb.KV/Txn", request).await;
        let result = timeout(TIMEOUT, responses.next()).await.unwrap();
        result.map(drop).map_err(|error| format!("{error:?}"))
    };
    // Store many small keys under `a`, and a few large values under `b`.
    for batch in 0..9 {
        txn((0..128).map(|key| put(format!("a{batch}-{key}"))).collect())
            .await
            .unwrap();
    }
    for key in 0..3 {
        follower.put_sized(format!("b{key}"), 1_000_000).await;
    }
    // This read waits until the follower has applied those writes.
    txn(vec![list("c", "d")]).await.unwrap();
    // Each transaction has one put and 127 copies of a read. Reading the 1,152 keys under `a` 127
    // times exceeds the limit on keys. The values under `b` exceed the limit on response bytes.
    for (read, expected) in [
        (list("a", "b"), "would read 146304"),
        (list("b", "c"), "the response would be"),
    ] {
        // The put comes before the reads, and must still not be applied.
        let mut all = vec![read; 128];
        all[0] = put("refused".into());
        let error = txn(all).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(cluster.get(1, "refused").await.status, 404);
    txn(vec![put("taken".into()), list("a", "b")])
        .await
        .unwrap();
}

/// A large value can be written and read through frames of 64 KiB, but an oversized read request
/// closes the connection.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn websocket_limits_frame_and_message_sizes() {
    let cluster = Cluster::started(1).await;
    let value = BASE64_STANDARD.encode(vec![7; 200_000]);
    let call = async |path: &str, request: Value| {
        let url = format!("{}/v3/{path}", cluster.url(1).replace("http", "ws"));
        let config = WebSocketConfig::default().max_frame_size(Some(64 << 10));
        let opened = tokio_tungstenite::connect_async_with_config(url, Some(config), false);
        let (mut socket, _) = opened.await.unwrap();
        // A node that rejects a message may close the connection before the send completes.
        let _ = socket.send(request.to_string().into()).await;
        match timeout(TIMEOUT, socket.next()).await.unwrap() {
            Some(Ok(SocketMessage::Text(text))) => serde_json::from_str::<Value>(&text).ok(),
            _ => None,
        }
    };
    let put = call("kv/put", json!({"key": "YQ==", "value": value})).await;
    assert_eq!(put.unwrap()["header"]["revision"], "2");
    let found = call("kv/range", json!({"key": "YQ=="})).await;
    assert!(found.unwrap()["kvs"][0]["value"] == value);
    assert_eq!(call("kv/range", json!({"key": value})).await, None);
}
