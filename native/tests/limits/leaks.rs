//! Short-lived calls and connections return everything that they took, however they end.

use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::{Client, Cluster, TIMEOUT, wait_until};
use futures_util::{StreamExt, stream};
use prost::Message;
use raftwerk_api::etcd::proto::v3lockpb::{
    LockRequest, LockResponse, UnlockRequest, UnlockResponse,
};
use raftwerk_net::client::channel::{Requests, Responses};
use raftwerk_net::open_files::SocketLimits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Each round has a watch, a keep-alive stream, a lock and a connection.
const ROUNDS: usize = 25_000;
const CONCURRENT_ROUNDS: usize = 64;
const FILES: usize = 1_024;
const LEASE: i64 = 1;
const OTHER_LEASE: i64 = 2;

/// Metrics that are zero on a node without clients.
const GAUGES: [&str; 6] = [
    "raftwerk_lock_calls",
    "raftwerk_open_requests",
    "raftwerk_request_memory_bytes",
    "raftwerk_response_memory_bytes",
    "raftwerk_store_keys",
    "raftwerk_watches",
];

/// Closes the sending side, and expects the node to end the call.
async fn half_close(requests: Requests, mut responses: Responses, last: Option<&[u8]>) {
    requests.finish(last);
    while timeout(TIMEOUT, responses.next())
        .await
        .unwrap()
        .unwrap()
        .is_some()
    {}
}

async fn watch(client: &Client, is_graceful: bool) {
    let (mut requests, mut responses) = client.try_grpc("etcdserverpb.Watch/Watch").await.unwrap();
    requests.send(&watch_key_request("a").encode_to_vec()).await;
    assert!(!response::<pb::WatchResponse>(&mut responses).await.canceled);
    if is_graceful {
        let request_union = Some(pb::watch_request::RequestUnion::CancelRequest(
            Default::default(),
        ));
        let cancel = pb::WatchRequest { request_union }.encode_to_vec();
        half_close(requests, responses, Some(&cancel)).await;
    }
}

async fn keep_alive(client: &Client, is_graceful: bool) {
    let call = client.try_grpc("etcdserverpb.Lease/LeaseKeepAlive");
    let (mut requests, mut responses) = call.await.unwrap();
    requests
        .send(&pb::LeaseKeepAliveRequest { id: LEASE }.encode_to_vec())
        .await;
    assert!(
        response::<pb::LeaseKeepAliveResponse>(&mut responses)
            .await
            .ttl
            > 0
    );
    if is_graceful {
        half_close(requests, responses, None).await;
    }
}

/// Takes and releases a lock. Now and then, a second client waits for it and gives up.
async fn lock(client: &Client, round: usize) {
    let request = |lease| {
        let name = round.to_string().into();
        client.grpc("v3lockpb.Lock/Lock", LockRequest { name, lease })
    };
    let LockResponse { key, .. } = response(&mut request(LEASE).await).await;
    if round.is_multiple_of(16) {
        let _waiter = request(OTHER_LEASE).await;
        let path = format!("/v1/kv/{round}/{OTHER_LEASE}");
        wait_until(|| client.get(&path), |found| found.status == 200).await;
    }
    let mut unlock = client
        .grpc("v3lockpb.Lock/Unlock", UnlockRequest { key })
        .await;
    response::<UnlockResponse>(&mut unlock).await;
}

async fn send(client: &Client, target: &str, length: usize, body: &str) -> TcpStream {
    let mut socket = client.tcp().await;
    let request =
        format!("{target} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {length}\r\n\r\n{body}");
    socket.write_all(request.as_bytes()).await.unwrap();
    socket
}

async fn expect_success(client: &Client, target: &str, body: &str) -> TcpStream {
    let mut socket = send(client, target, body.len(), body).await;
    let mut status = [0; 12];
    timeout(TIMEOUT, socket.read_exact(&mut status))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(str::from_utf8(&status), Ok("HTTP/1.1 200"), "{target}");
    socket
}

async fn gateway_watch(client: &Client) -> TcpStream {
    expect_success(
        client,
        "POST /v3/watch",
        r#"{"create_request":{"key":"YQ=="}}"#,
    )
    .await
}

/// Opens a connection, and closes it at one of several stages.
async fn connect(client: &Client, round: usize) {
    match round % 6 {
        0 => drop(client.tcp().await),
        1 => drop(send(client, "PUT /v1/kv/a", 30_000, "unfinished").await),
        2 => drop(expect_success(client, "GET /version", "").await),
        3 => drop(expect_success(client, "GET /v1/watch?key=a", "").await),
        4 => drop(client.websocket("/v3/watch").await),
        _ => drop(gateway_watch(client).await),
    }
}

/// Adds up all series of a metric.
fn total(metrics: &str, name: &str) -> u64 {
    let series = metrics
        .lines()
        .filter_map(|line| line.strip_prefix(name)?.strip_prefix('{'));
    let values = series.map(|rest| rest.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap());
    values.reduce(|sum, value| sum + value).expect(name)
}

/// The gauges that are not zero.
async fn in_use(client: &Client) -> Vec<(&'static str, u64)> {
    let metrics = client.get("/metrics").await.body;
    let total = |name| total(str::from_utf8(&metrics).unwrap(), name);
    let calls = total("grpc_server_started_total").abs_diff(total("grpc_server_handled_total"));
    let gauges = GAUGES.into_iter().map(|name| (name, total(name)));
    gauges
        .chain([("calls", calls)])
        .filter(|(_, value)| *value > 0)
        .collect()
}

#[tokio::test]
async fn short_lived_clients_leak_nothing() {
    let mut cluster = Cluster::new(1, &[]);
    cluster.limit_files(&format!("-n {FILES}"));
    cluster.restart(1);
    cluster.leader().await;
    let files_before = cluster.open_files(1);
    let client = Client::new(&cluster.url(1));
    for id in [LEASE, OTHER_LEASE] {
        let grant = pb::LeaseGrantRequest { id, ttl: 86_400 };
        let mut granted = client.grpc("etcdserverpb.Lease/LeaseGrant", grant).await;
        response::<pb::LeaseGrantResponse>(&mut granted).await;
    }
    let run = async |round: usize| {
        watch(&client, round.is_multiple_of(2)).await;
        keep_alive(&client, round.is_multiple_of(2)).await;
        lock(&client, round).await;
        connect(&client, round).await;
    };
    stream::iter(0..ROUNDS)
        .for_each_concurrent(CONCURRENT_ROUNDS, run)
        .await;
    wait_until(|| in_use(&client), Vec::is_empty).await;
    drop(client);
    let files = || async { cluster.open_files(1) };
    wait_until(files, |count| *count <= files_before).await;

    // Connection permits have no gauge, so take all that watches may have.
    let client = cluster.client(1);
    let mut watches = Vec::new();
    for _ in 0..SocketLimits::for_file_limit(FILES).watches() {
        watches.push(gateway_watch(&client).await);
    }
    assert_eq!(client.get("/v1/watch?key=a").await.status, 503);
    assert_eq!(client.put("/v1/kv/a", "").await.status, 200);
}
