//! Clients cannot take what the cluster needs: connections, open files, memory.
//!
//! The nodes may open few files, so that few clients are many.

use crate::common::{Cluster, TIMEOUT, problem, wait_for};
use futures_util::future::join_all;
use hyper::http::Request;
use raftwerk_net::client::channel::{Channel, ChannelOptions};
use raftwerk_net::client::{Client, Limits};
use raftwerk_wire::peer_url::PeerUrl;
use std::time::Instant;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};

/// Open files of a node: 100 clients have a permit, and 25 further connections.
const FILES: usize = 200;

/// A request whose body does not come.
const UPLOAD: &str = "PUT /v1/kv/slow HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n";

const PROBE: &str = "GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n";

/// Nodes that may open so many files, and no connection to them.
async fn start(count: usize, files: usize) -> Cluster {
    start_with(count, format!("-n {files}")).await
}

async fn start_with(count: usize, files: String) -> Cluster {
    // A machine that is busy with all of this is no reason to elect another leader.
    let timing = ["--election-ms-min", "2000", "--election-ms-max", "4000"];
    let mut cluster = Cluster::new(count, &[&timing[..], &["--disk-reserve", "0"]].concat());
    cluster.files = Some(files);
    for id in cluster.ids() {
        cluster.restart(id);
    }
    cluster.leader().await;
    cluster.close_idle_connections();
    cluster
}

/// Connections that say this and then nothing.
async fn hold(cluster: &Cluster, id: u64, count: usize, words: &str) -> Vec<TcpStream> {
    let url = cluster.url(id);
    let mut held = Vec::new();
    for _ in 0..count {
        let mut stream = TcpStream::connect(&url["http://".len()..]).await.unwrap();
        stream.write_all(words.as_bytes()).await.unwrap();
        held.push(stream);
    }
    held
}

async fn get(cluster: &Cluster, id: u64, path: &str) -> u16 {
    let answer = cluster.client(id).get(path).await;
    answer.status.as_u16()
}

#[tokio::test]
async fn idle_connections_shut_nobody_out() {
    let mut cluster = start(3, FILES).await;
    // The leak: many more than there are permits, some after a request.
    let mut held = Vec::new();
    for id in cluster.ids() {
        held.push(hold(&cluster, id, 100, "").await);
        held.push(hold(&cluster, id, 60, PROBE).await);
    }
    for id in cluster.ids() {
        for path in ["/healthz", "/metrics", "/v1/cluster"] {
            assert_eq!(get(&cluster, id, path).await, 200, "{path} of node {id}");
        }
    }
    // A peer finds a permit, too.
    cluster.kill(1);
    cluster.restart(1);
    cluster.leader().await;
    for id in cluster.ids() {
        cluster.put_with_retry(id, "key", "value").await;
    }
}

#[tokio::test]
async fn busy_clients_leave_room_for_probes_and_are_refused_when_there_is_none() {
    let cluster = start(1, FILES).await;
    // Many more than there are permits, those that are kept included.
    let held = hold(&cluster, 1, FILES, UPLOAD).await;
    let refused = cluster.client(1).get("/v1/kv/key").await;
    assert_eq!(
        (refused.status.as_u16(), &*problem(&refused).kind),
        (503, "overloaded")
    );
    assert_eq!(refused.headers["retry-after"], "1");
    assert_eq!(get(&cluster, 1, "/healthz").await, 200);
    drop(held);
    cluster.put_with_retry(1, "key", "value").await;
}

/// These files leave one permit for a stream.
#[tokio::test]
async fn a_connection_with_a_grpc_stream_frees_its_permit() {
    let cluster = start(1, FILES).await;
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
    assert_eq!(get(&cluster, 1, "/v1/kv/key").await, 404);
}

#[tokio::test]
async fn a_node_that_may_open_too_few_files_says_so() {
    let mut cluster = Cluster::new(1, &[]);
    cluster.files = Some("-n 40".to_string());
    cluster.restart(1);
    let said = cluster.last_log_line(1).await;
    assert!(
        said.contains("limit of 40") && said.contains("ulimit -n"),
        "{said}"
    );
}

#[tokio::test]
async fn a_soft_limit_of_files_is_raised() {
    let cluster = start_with(1, "-Sn 128".to_string()).await;
    // Twice as many as there would be permits.
    let _held = hold(&cluster, 1, 128, UPLOAD).await;
    assert_eq!(get(&cluster, 1, "/v1/kv/key").await, 404);
}

#[tokio::test]
async fn many_clients_write_through_all_nodes() {
    let cluster = start(3, 1_024).await;
    let value = "x".repeat(20_000);
    let (cluster, value) = (&cluster, &value);
    let written = join_all((0..256).map(|client| async move {
        let (id, path) = (client % 3 + 1, format!("/v1/kv/key-{client}"));
        cluster.client(id).try_put(&path, value).await
    }));
    for answer in written.await {
        let answer = answer.unwrap();
        assert_eq!(answer.status, 200, "{answer:?}");
    }
}

/// Answers with the value before take memory. Writes that have it at one node only must not end as
/// unknown.
#[tokio::test]
async fn many_clients_get_the_values_that_they_replace_through_a_follower() {
    let cluster = start(3, 1_024).await;
    let leader = cluster.leader().await;
    let (cluster, follower, value) = (&cluster, leader % 3 + 1, &"x".repeat(20_000));
    let replace = || {
        let replaced = (0..100).map(|client| async move {
            let path = format!("/v1/kv/key-{client}?prev=true");
            cluster.client(follower).put(&path, value).await
        });
        join_all(replaced)
    };
    replace().await;
    for answer in replace().await {
        match answer.status.as_u16() {
            200 => assert!(answer.body.len() > value.len()),
            _ => assert_eq!(problem(&answer).kind, "overloaded", "{answer:?}"),
        }
    }
}

/// Bytes of a page that takes as much as a page may.
const PAGE: usize = 4 << 20;

#[tokio::test]
async fn clients_that_do_not_read_take_little_memory_and_no_time() {
    let cluster = start(1, 1_024).await;
    let value = "x".repeat(PAGE / 4 - 1_000);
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
        // On a slow machine some get a short refusal instead of the page. Without the last line they
        // would then stay connected, as clients that may ask again.
        let asked = b"GET /v1/kv HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
        stream.write_all(asked).await.unwrap();
        slow.push(stream);
    }
    // One that reads gets its page, although the others still wait for theirs.
    let (end, mut most) = (Instant::now() + TIMEOUT, 0);
    let page = async || cluster.client(1).try_get("/v1/kv").await;
    while !page().await.is_ok_and(|answer| answer.status == 200) {
        assert!(Instant::now() < end, "no page for those who read");
        most = most.max(cluster.memory(1));
    }
    most = most.max(cluster.memory(1));
    assert!(most < before + (130 << 20), "{before} bytes before, {most}");
    // The others lose their connections.
    let closed = async || cluster.open_files(1) < slow.len();
    wait_for("clients that do not read are disconnected", closed).await;
}

#[tokio::test]
async fn clients_that_do_not_send_keep_nobody_from_writing() {
    let cluster = start(1, 1_024).await;
    let promise = "PUT /v1/kv/slow HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000\r\n\r\n";
    let _held = hold(&cluster, 1, 200, promise).await;
    let value = "x".repeat(1_000_000);
    let written = cluster.client(1).put("/v1/kv/key", &value).await;
    assert_eq!(written.status, 200);
}
