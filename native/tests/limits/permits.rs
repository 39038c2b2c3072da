//! Clients cannot exhaust the connections, file descriptors or memory that the cluster needs.
//!
//! The nodes run with a low open-file limit, so that a few clients are enough to reach it.

use crate::common::grpc::{pb, response, watch_key_request};
use crate::common::{Cluster, TIMEOUT, problem, wait_for};
use futures_util::future::join_all;
use hyper::http::Request;
use raftwerk_net::client::channel::{Channel, ChannelOptions};
use raftwerk_net::client::{Client, Limits};
use raftwerk_net::limits::{BUDGET_MEDIUM, INBOUND_BYTES};
use raftwerk_wire::peer_url::PeerUrl;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

/// The open-file limit, which allows 100 client connections and 25 others.
const FILES: usize = 200;

/// A request whose body never arrives.
const UPLOAD: &str = "PUT /v1/kv/slow HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n";

const PROBE: &str = "GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n";

/// Starts nodes with this open-file limit, and leaves no client connections open.
async fn start_with_file_limit(count: usize, files: usize) -> Cluster {
    start_with_ulimit(count, format!("-n {files}")).await
}

/// Like [`start_with_file_limit`], with the limit given as arguments to `ulimit`.
async fn start_with_ulimit(count: usize, files: String) -> Cluster {
    // Long election timeouts keep the load from causing an election.
    let timing = ["--election-ms-min", "2000", "--election-ms-max", "4000"];
    let mut cluster = Cluster::new(count, &[&timing[..], &["--disk-reserve", "0"]].concat());
    cluster.limit_files(&files);
    for id in cluster.ids() {
        cluster.restart(id);
    }
    cluster.leader().await;
    cluster.close_idle_connections();
    cluster
}

/// Opens `count` connections that send `request` and then stay idle.
async fn open_idle_connections(
    cluster: &Cluster,
    id: u64,
    count: usize,
    request: &str,
) -> Vec<TcpStream> {
    let url = cluster.url(id);
    let mut held = Vec::new();
    for _ in 0..count {
        let mut stream = TcpStream::connect(&url["http://".len()..]).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        held.push(stream);
    }
    held
}

async fn get(cluster: &Cluster, id: u64, path: &str) -> u16 {
    let response = cluster.client(id).get(path).await;
    response.status.as_u16()
}

#[tokio::test]
async fn idle_connections_do_not_block_clients() {
    let mut cluster = start_with_file_limit(3, FILES).await;
    // Each connection needs one of a node's limited permits. Leak far more connections than there
    // are permits, some of them after a request.
    let mut held = Vec::new();
    for id in cluster.ids() {
        let no_request = "";
        held.push(open_idle_connections(&cluster, id, 100, no_request).await);
        held.push(open_idle_connections(&cluster, id, 60, PROBE).await);
    }
    for id in cluster.ids() {
        for path in ["/healthz", "/metrics", "/v1/cluster"] {
            assert_eq!(get(&cluster, id, path).await, 200, "{path} of node {id}");
        }
    }
    // A restarted peer can still connect.
    cluster.kill(1);
    cluster.restart(1);
    cluster.leader().await;
    for id in cluster.ids() {
        cluster.put_with_retry(id, "key", "value").await;
    }
}

#[tokio::test]
async fn overload_rejects_clients_but_not_probes() {
    let cluster = start_with_file_limit(1, FILES).await;
    // Far more uploads than there are permits, including the reserved ones.
    let held = open_idle_connections(&cluster, 1, FILES, UPLOAD).await;
    let rejected = cluster.client(1).get("/v1/kv/key").await;
    assert_eq!(
        (rejected.status.as_u16(), &*problem(&rejected).kind),
        (503, "overloaded")
    );
    assert_eq!(rejected.headers["retry-after"], "1");
    assert_eq!(get(&cluster, 1, "/healthz").await, 200);
    drop(held);
    cluster.put_with_retry(1, "key", "value").await;
}

/// Each client connection needs a permit, and this test opens as many connections as there are
/// permits. A connection with a gRPC stream can move to a separate allowance, which has room for one
/// at this file limit. That frees one permit, so the node can still accept another client.
#[tokio::test]
async fn a_connection_with_a_grpc_stream_frees_its_permit() {
    let cluster = start_with_file_limit(1, FILES).await;
    let url = PeerUrl::parse(&cluster.url(1)).unwrap();
    let options = ChannelOptions {
        limits: Limits::default(),
        window_bytes: 1 << 16,
        pings: false,
    };
    let mut held = Vec::new();
    for _ in 0..FILES / 2 {
        let channel = Channel::new(Client::default(), options);
        let head = Request::post("http://node/etcdserverpb.Lease/LeaseKeepAlive");
        let (mut requests, mut responses) =
            channel.call(&url, head.body(()).unwrap()).await.unwrap();
        requests.send(&[]).await;
        responses.next().await.unwrap();
        held.push((channel, requests, responses));
    }
    // The key does not exist, so 404 shows that the node still serves requests.
    assert_eq!(get(&cluster, 1, "/v1/kv/key").await, 404);
}

#[tokio::test]
async fn low_file_limit_fails_startup() {
    let mut cluster = Cluster::new(1, &[]);
    cluster.limit_files("-n 40");
    cluster.restart(1);
    let last_line = cluster.last_log_line(1).await;
    assert!(
        last_line.contains("limit of 40") && last_line.contains("ulimit -n"),
        "{last_line}"
    );
}

#[tokio::test]
async fn soft_file_limit_is_raised() {
    let cluster = start_with_ulimit(1, "-Sn 128".to_string()).await;
    // Twice as many connections as the soft limit would permit.
    let _held = open_idle_connections(&cluster, 1, 128, UPLOAD).await;
    // The key does not exist, so 404 shows that the node still serves requests.
    assert_eq!(get(&cluster, 1, "/v1/kv/key").await, 404);
}

#[tokio::test]
async fn many_clients_write_through_all_nodes() {
    let cluster = start_with_file_limit(3, 1_024).await;
    let value = "x".repeat(20_000);
    let cluster = &cluster;
    let value = &value;
    let written = join_all((0..256).map(|client| async move {
        let id = client % 3 + 1;
        let path = format!("/v1/kv/key-{client}");
        cluster.client(id).try_put(&path, value).await
    }));
    for response in written.await {
        let response = response.unwrap();
        assert_eq!(response.status, 200, "{response:?}");
    }
}

/// A response with the previous value needs memory at the leader and at the forwarding follower. If
/// either lacks it, the write must be rejected as overloaded, and not end with an unknown outcome.
#[tokio::test]
async fn concurrent_prev_writes_via_follower_have_known_outcomes() {
    let cluster = start_with_file_limit(3, 1_024).await;
    let leader = cluster.leader().await;
    let cluster = &cluster;
    let follower = leader % 3 + 1;
    let value = &"x".repeat(20_000);
    let replace = || {
        let replaced = (0..100).map(|client| async move {
            let path = format!("/v1/kv/key-{client}?prev=true");
            cluster.client(follower).put(&path, value).await
        });
        join_all(replaced)
    };
    // The first round creates the keys, so that each write of the second has a previous value.
    replace().await;
    for response in replace().await {
        match response.status.as_u16() {
            200 => assert!(response.body.len() > value.len()),
            _ => assert_eq!(problem(&response).kind, "overloaded", "{response:?}"),
        }
    }
}

/// The maximum size of a list page.
const MAX_PAGE_BYTES: usize = 4 << 20;

/// Lists all keys. The node closes the connection after its response, even if that is a short error.
const LIST: &[u8] = b"GET /v1/kv HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";

#[tokio::test]
async fn stalled_readers_use_bounded_memory() {
    let cluster = start_with_file_limit(1, 1_024).await;
    let value = "x".repeat(MAX_PAGE_BYTES / 4 - 1_000);
    for key in 0..4 {
        let path = format!("/v1/kv/{key}");
        let written = cluster.client(1).put(&path, &value).await;
        assert_eq!(written.status, 200);
    }
    let before = cluster.memory(1);
    let address = cluster.url(1)["http://".len()..].parse().unwrap();
    let mut slow = Vec::new();
    for _ in 0..40 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4_096).unwrap();
        let mut stream = socket.connect(address).await.unwrap();
        stream.write_all(LIST).await.unwrap();
        slow.push(stream);
    }
    // Once its first bytes have arrived, a response holds all the memory that it needs.
    let mut peak = 0;
    for stream in &slow {
        timeout(TIMEOUT, stream.readable()).await.unwrap().unwrap();
        peak = peak.max(cluster.memory(1));
    }
    // A client that reads still gets its page. A low-priority thread encodes it, which on a busy host
    // takes longer than the test client's timeout.
    let mut reader = cluster.client(1).tcp().await;
    reader.write_all(LIST).await.unwrap();
    let mut page = Vec::new();
    let read = timeout(TIMEOUT, reader.read_to_end(&mut page)).await;
    read.expect("the reading client gets its page").unwrap();
    assert!(page.starts_with(b"HTTP/1.1 200") && page.len() > 4 * value.len());
    peak = peak.max(cluster.memory(1));
    // A 4 MiB page for each of the 40 stalled clients would take 160 MiB.
    assert!(peak < before + (130 << 20), "{before} bytes before, {peak}");
}

#[tokio::test]
async fn stalled_uploads_do_not_block_writes() {
    let cluster = start_with_file_limit(1, 1_024).await;
    let stalled_upload =
        "PUT /v1/kv/slow HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000\r\n\r\n";
    let _held = open_idle_connections(&cluster, 1, 200, stalled_upload).await;
    let value = "x".repeat(1_000_000);
    let written = cluster.client(1).put("/v1/kv/key", &value).await;
    assert_eq!(written.status, 200);
}

#[tokio::test]
async fn watches_on_one_connection_need_no_files() {
    let cluster = start_with_file_limit(1, FILES).await;
    let client = cluster.client(1);
    let mut watches = Vec::new();
    for _ in 0..2 * FILES {
        let mut watch = client
            .grpc("etcdserverpb.Watch/Watch", watch_key_request("a"))
            .await;
        assert!(!response::<pb::WatchResponse>(&mut watch).await.canceled);
        watches.push(watch);
    }
}

#[tokio::test]
async fn stalled_clients_make_way_at_the_connection_limit() {
    for request in [
        UPLOAD,
        "GET /v1/kv/large HTTP/1.1\r\nhost: localhost\r\n\r\n",
    ] {
        let mut cluster = start_with_file_limit(1, FILES).await;
        cluster
            .put_with_retry(1, "large", &"x".repeat(1_000_000))
            .await;
        cluster.close_idle_connections();
        let _held = open_idle_connections(&cluster, 1, FILES, request).await;
        let is_served = async || get(&cluster, 1, "/v1/kv/missing").await == 404;
        wait_for("a new client is served", is_served).await;
    }
}

/// The connection stands for a proxy, which answers pings while some of its clients have paused.
#[tokio::test]
async fn paused_uploads_make_way_on_a_working_connection() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let mut connection = cluster.client(1).http2().await;
    let mut upload = |sent_bytes: usize| {
        let request = axum::http::Request::put(format!("{}/v1/kv/k", cluster.url(1)));
        let request = request.header("content-length", BUDGET_MEDIUM).body(());
        let (response, mut body) = connection.send_request(request.unwrap(), false).unwrap();
        let is_complete = sent_bytes == BUDGET_MEDIUM;
        body.send_data(vec![7; sent_bytes].into(), is_complete)
            .unwrap();
        (response, body)
    };
    // A connection may use half of the quarter that is reserved for messages of this size.
    let share_bytes = INBOUND_BYTES / 8;
    let _paused = Vec::from_iter((0..share_bytes / BUDGET_MEDIUM).map(|_| upload(1)));
    let reserved = async || cluster.metric(1, "request_memory_bytes").await as usize;
    wait_for("the share to be used up", async || {
        reserved().await == share_bytes
    })
    .await;
    let (response, _body) = upload(BUDGET_MEDIUM);
    let response = tokio::time::timeout(crate::common::TIMEOUT, response).await;
    assert_eq!(response.unwrap().unwrap().status(), 200);
}
