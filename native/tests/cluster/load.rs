//! Load makes requests wait, and a client that reads slowly hurts no other.

use crate::common::grpc::{pb, response, watch_request};
use crate::common::{Client, Cluster, TIMEOUT, wait_for};
use axum::http::Request;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use futures_util::future::{join_all, select_all};
use futures_util::{FutureExt, SinkExt, StreamExt};
use h2::client::{ResponseFuture, SendRequest};
use raftwerk_api::etcd::proto::v3electionpb::CampaignRequest;
use raftwerk_api::limits::REQUEST;
use raftwerk_net::client::channel::Responses;
use raftwerk_wire::client::ListPage;
use serde_json::{Value, json};
use std::pin::pin;
use std::time::Duration;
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

/// Together they are more than a leader keeps uncommitted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_of_writes_at_leader_and_follower_is_written() {
    let cluster = Cluster::started(2).await;
    let nodes = [1, 2].map(|id| cluster.client(id));
    let puts = (0..240).map(|key| nodes[key % 2].put_sized(format!("key-{key}"), 100_000));
    let headers = join_all(puts).await.into_iter().flat_map(|put| put.header);
    assert_eq!(headers.map(|header| header.revision).max(), Some(241));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_wait_for_room_in_the_log_for_longer_than_an_attempt_takes() {
    let mut cluster = Cluster::new(2);
    for id in [1, 2] {
        let mut options = cluster.options(id);
        (options.election_ms_min, options.election_ms_max) = (Some(50_000), Some(60_000));
        cluster.start_with(options);
    }
    // An election fails until both nodes take part, and node 2 must not win a later one.
    wait_for("node 1 leads", async || {
        cluster.chaos(1, r#"{"fault":"time_out","node":1}"#).await;
        timeout(Duration::from_secs(1), cluster.leader()).await == Ok(1)
    })
    .await;
    let nodes = [1, 2].map(|id| cluster.client(id));
    nodes[1].put_sized("first".into(), 1).await;

    // The leader commits nothing, and small writes fill the 16 MiB that it keeps uncommitted.
    cluster.chaos(1, r#"{"fault":"cut","from":1,"to":2}"#).await;
    let last_index = async || cluster.metric(1, "log_last_index").await;
    let full = last_index().await + 1_036;
    let _fillers = join_all((0..1_036).map(|_| nodes[0].begin_put("filler".into(), 16_000))).await;
    wait_for("the log is full", async || last_index().await >= full).await;

    let late = [0, 1].map(async |at| {
        let mut responses = nodes[at].begin_put(format!("late-{at}"), 250_000).await;
        responses.next().await.map(drop)
    });
    let mut any = pin!(select_all(late.map(Box::pin)));
    let ended = timeout(REQUEST + REQUEST / 10, &mut any).await;
    assert!(ended.is_err(), "{:?}", ended.map(|(how, ..)| how));
    cluster.chaos(1, r#"{"fault":"heal"}"#).await;
    for key in ["late-0", "late-1"] {
        wait_for(key, async || cluster.get(1, key).await.status == 200).await;
    }
}

/// The lists together are longer than the memory for all answers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_that_are_not_read_keep_nobody_waiting() {
    let cluster = Cluster::started(1).await;
    let (slow, polite) = (cluster.client(1), cluster.client(1));
    for key in 0..8 {
        polite.put_sized(format!("key-{key}"), 500_000).await;
    }
    let all = pb::RangeRequest {
        key: "key-".into(),
        range_end: "key.".into(),
        ..Default::default()
    };
    let lists = join_all((0..20).map(|_| slow.grpc("etcdserverpb.KV/Range", all.clone()))).await;
    let previous = polite.put_sized("key-0".into(), 500_000).await.prev_kv;
    assert_eq!(previous.unwrap().value.len(), 500_000);
    assert_eq!(cluster.get(1, "key-1").await.body.len(), 500_000);

    let ask = br#"{"key":"a2V5LTI="}"#;
    let answer = cluster.client(1).post("/v3/kv/range", ask).await;
    let answer: Value = serde_json::from_slice(&answer.body).unwrap();
    assert!(answer["kvs"][0]["value"] == BASE64_STANDARD.encode(vec![7; 500_000]));
    let page = cluster.client(1).get("/v1/kv?limit=1").await;
    let page: ListPage = serde_json::from_slice(&page.body).unwrap();
    assert!(page.more && page.items[0].value.len() == 500_000);

    for mut list in lists {
        assert_eq!(response::<pb::RangeResponse>(&mut list).await.kvs.len(), 8);
    }
}

/// One connection to node 1, with HTTP/2 and nothing above it.
struct Http2(SendRequest<Bytes>, String);

impl Http2 {
    async fn to(cluster: &Cluster) -> Http2 {
        Http2(cluster.client(1).http2().await, cluster.url(1).into())
    }

    async fn post(
        &self,
        path: &str,
        form: &str,
        body: &'static [u8],
        is_whole: bool,
    ) -> ResponseFuture {
        let head = Request::post(format!("{}{path}", self.1)).header("content-type", form);
        let head = head.header("content-length", body.len());
        let mut sender = self.0.clone().ready().await.expect("it takes a request");
        let begun = sender.send_request(head.body(()).expect("a head"), false);
        let (response, mut request) = begun.expect("it begins");
        request
            .send_data(body.into(), is_whole)
            .expect("it is sent");
        response
    }

    /// When this returns, the node has begun all earlier requests.
    async fn write(&self) {
        let put = br#"{"then":[{"do":"put","key":"a","value":"b"}]}"#;
        let response = self.post("/v1/txn", "application/json", put, true).await;
        let response = timeout(TIMEOUT, response).await.expect("it ends");
        assert_eq!(response.expect("it answers").status(), 200);
    }
}

/// They announce far more than the memory for all bodies, and would have their turns for several minutes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_uploads_of_one_connection_keep_no_other_waiting() {
    let cluster = Cluster::started(1).await;
    let (rude, mut stalled) = (Http2::to(&cluster).await, Vec::new());
    for _ in 0..1_000 {
        let (path, prefix) = ("/etcdserverpb.KV/Put", &[0, 0, 0x18, 0, 0]);
        stalled.push(rude.post(path, "application/grpc", prefix, false).await);
    }
    rude.write().await;
    cluster.client(1).put_sized("key".into(), 500_000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_has_waited_needs_the_rights_of_its_turn() {
    let cluster = Cluster::started(1).await;
    let change = async |change: Value| {
        let body = change.to_string();
        let answer = cluster.client(1).post("/v1/access", body.as_bytes());
        assert_eq!(answer.await.status, 204);
    };
    change(json!({"do": "add_user", "user": "root", "password": "pw"})).await;
    change(json!({"do": "grant", "user": "root", "role": "root"})).await;
    let (connection, mut stalled, json) =
        (Http2::to(&cluster).await, Vec::new(), "application/json");
    // Three times as many as a connection may have in progress.
    for _ in 0..768 {
        stalled.push(connection.post("/v1/txn", json, b"{}", false).await);
    }
    let add = br#"{"do":"add","name":"a","from":"a","to":"b"}"#;
    let waiting = connection.post("/v1/ranges", json, add, true).await;
    // This one needs no turn, so its answer shows that the others have arrived.
    let later = connection.post("/v3/lease/leases", json, b"{}", true).await;
    assert_eq!(later.await.expect("it answers").status(), 200);
    change(json!({"do": "enable"})).await;
    drop(stalled);
    let answer = timeout(TIMEOUT, waiting).await.expect("it ends");
    assert_eq!(answer.expect("it answers").status(), 401);
}

/// They are as many as the HTTP requests that a node has in progress.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_of_the_gateway_that_wait_keep_no_request_out() {
    let (cluster, mut waiting) = (Cluster::started(1).await, Vec::new());
    for _ in 0..2 {
        let connection = Http2::to(&cluster).await;
        for _ in 0..512 {
            // Like a lock that is taken, a stream without watches has no first response.
            waiting.push(
                connection
                    .post("/v3/watch", "application/json", b"{}", true)
                    .await,
            );
        }
        connection.write().await;
    }
    assert!(select_all(waiting).now_or_never().is_none());
}

/// Their requests together are longer than the memory for bodies of this size.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn campaigns_that_wait_free_the_memory_of_their_requests() {
    let cluster = Cluster::started(1).await;
    let node = cluster.client(1);
    let campaign = |lease| {
        let (name, value) = ("name".into(), vec![7; 250_000].into());
        let request = CampaignRequest { name, lease, value };
        node.grpc("v3electionpb.Election/Campaign", request)
    };
    let _campaigns = join_all((0..70).map(|_| campaign(0))).await;
    let has_keys = async |count| cluster.metric(1, "store_keys").await == count;
    wait_for("all are in the queue", async || has_keys(70).await).await;

    let grant = br#"{"ID":7,"TTL":600}"#;
    let granted = cluster.client(1).post("/v3/lease/grant", grant).await;
    assert_eq!(granted.status, 200);
    let mut first = campaign(7).await;
    wait_for("it is in the queue", async || has_keys(71).await).await;
    let _second = campaign(7).await;
    let ended = timeout(TIMEOUT, first.next()).await.unwrap().unwrap_err();
    assert!(ended.to_string().contains("replaced the value"), "{ended}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_response_of_a_watch_has_few_events_or_ends_with_one_long_revision() {
    let cluster = Cluster::started(1).await;
    for batch in 0..30 {
        let put = |key| json!({"do": "put", "key": format!("key-{batch}-{key}"), "value": ""});
        let body = json!({"then": Vec::from_iter((0..20).map(put))}).to_string();
        let done = cluster.client(1).post("/v1/txn", body.as_bytes()).await;
        assert_eq!(done.status, 200);
    }
    let node = cluster.client(1);
    let (key, range_end) = ("key-", "key.");
    let delete = pb::DeleteRangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        prev_kv: true,
    };
    let mut deleted = node.grpc("etcdserverpb.KV/DeleteRange", delete).await;
    let deleted: pb::DeleteRangeResponse = response(&mut deleted).await;
    assert_eq!(deleted.prev_kvs.len(), 600);
    node.put_sized("key-last".into(), 1).await;

    let request = watch_request(key, range_end, 2);
    let mut watch = node.grpc("etcdserverpb.Watch/Watch", request).await;
    for events in [0, 80, 80, 80, 80, 80, 80, 80, 40 + 600, 1] {
        let next: pb::WatchResponse = response(&mut watch).await;
        assert_eq!(next.events.len(), events);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_with_too_many_reads_or_too_long_a_response_is_refused_before_it_is_executed() {
    use pb::request_op::Request::{RequestPut, RequestRange};
    let cluster = Cluster::started(2).await;
    let follower = cluster.client(3 - cluster.leader().await);
    let put = |key: String| {
        let key = key.into();
        RequestPut(pb::PutRequest {
            key,
            ..Default::default()
        })
    };
    let list = |key: &'static str, range_end: &'static str| {
        let (key, range_end) = (key.into(), range_end.into());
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
        let ended = timeout(TIMEOUT, responses.next()).await.unwrap();
        ended.map(drop).map_err(|error| format!("{error:?}"))
    };
    for batch in 0..9 {
        txn((0..128).map(|key| put(format!("a{batch}-{key}"))).collect())
            .await
            .unwrap();
    }
    for key in 0..3 {
        follower.put_sized(format!("b{key}"), 1_000_000).await;
    }
    // A read waits until the follower has applied all that.
    txn(vec![list("c", "d")]).await.unwrap();
    for (read, why) in [
        (list("a", "b"), "would read 146304"),
        (list("b", "c"), "the response would be"),
    ] {
        let mut all = vec![read; 128];
        all[0] = put("refused".into());
        let error = txn(all).await.unwrap_err();
        assert!(error.contains(why), "{error}");
    }
    assert_eq!(cluster.get(1, "refused").await.status, 404);
    txn(vec![put("taken".into()), list("a", "b")])
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_websocket_has_short_frames_and_takes_long_messages_only_with_values() {
    let cluster = Cluster::started(1).await;
    let value = BASE64_STANDARD.encode(vec![7; 200_000]);
    let ask = async |path: &str, request: Value| {
        let url = format!("{}/v3/{path}", cluster.url(1).replace("http", "ws"));
        let config = WebSocketConfig::default().max_frame_size(Some(64 << 10));
        let opened = tokio_tungstenite::connect_async_with_config(url, Some(config), false);
        let (mut socket, _) = opened.await.unwrap();
        // A node that refuses a message may hang up before it is sent.
        let _ = socket.send(request.to_string().into()).await;
        match timeout(TIMEOUT, socket.next()).await.unwrap() {
            Some(Ok(SocketMessage::Text(text))) => serde_json::from_str::<Value>(&text).ok(),
            _ => None,
        }
    };
    let put = ask("kv/put", json!({"key": "YQ==", "value": value})).await;
    assert_eq!(put.unwrap()["header"]["revision"], "2");
    let found = ask("kv/range", json!({"key": "YQ=="})).await;
    assert!(found.unwrap()["kvs"][0]["value"] == value);
    assert_eq!(ask("kv/range", json!({"key": value})).await, None);
}
