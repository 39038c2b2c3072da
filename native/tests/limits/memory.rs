//! A node stays within its memory limit and its response budgets.

use crate::common::grpc::watch_key_request;
use crate::common::{Cluster, TIMEOUT, problem, wait_for};
use crate::launcher::PROGRAM;
use futures_util::stream::{FuturesUnordered, StreamExt};
use raftwerk_net::limits::QUEUE_WAIT;
use std::process::Command;
use std::time::Instant;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

/// The first bytes of every value that [`put_sized`] writes.
const START_OF_VALUE: &[u8] = b"vvv";

async fn put_sized(cluster: &Cluster, id: u64, key: &str, bytes: usize) {
    let path = format!("/v1/kv/{key}");
    let value = "v".repeat(bytes);
    let response = cluster.client(id).put(&path, &value).await;
    assert_eq!(response.status, 200, "{response:?}");
}

const NO_FLAGS: &[&str] = &[];

async fn with_ranges(flags: &[&str], names: &[&str]) -> Cluster {
    let cluster = Cluster::start(1, flags);
    cluster.leader_of(&[1]).await;
    for name in names {
        let mut add = Command::new(PROGRAM);
        add.args(["range", "add", name, &format!("{name}..{name}z")]);
        let output = add.args(["--endpoint", &cluster.url(1)]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    cluster
}

#[tokio::test]
async fn overwriting_keys_in_several_groups_never_fills_a_small_node() {
    let cluster = with_ranges(&["--memory-bytes", "144MiB"], &["b", "c"]).await;
    for key in ["a", "b", "c"].repeat(150) {
        put_sized(&cluster, 1, key, 200_000).await;
    }
}

#[tokio::test]
async fn follower_with_less_memory_shortens_history() {
    let mut cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    cluster.flags.push("--memory-bytes=144MiB".into());
    let small = cluster.join(1);
    cluster.leader_of(&[1, small]).await;
    for _ in 0..400 {
        put_sized(&cluster, small, "a", 200_000).await;
    }
}

/// The code of a debug build takes 30 MiB more than a release's, so this stands for 128 MiB.
#[tokio::test]
async fn a_paused_watcher_does_not_fill_a_small_node() {
    let cluster = with_ranges(&["--memory-bytes", "158MiB"], &[]).await;
    for key in 0..120 {
        put_sized(&cluster, 1, &format!("data/{key}"), 100_000).await;
    }
    let client = cluster.client(1);
    let _unread = client
        .grpc("etcdserverpb.Watch/Watch", watch_key_request("k"))
        .await;
    wait_for("the watch", async || {
        cluster.metric(1, "watches").await == 1
    })
    .await;
    for _ in 0..400 {
        put_sized(&cluster, 1, "k", 300_000).await;
    }
}

/// The allocator may keep the freed events resident, so only the size of the data tells.
#[tokio::test]
async fn memory_alarm_clears_once_a_paused_watcher_is_gone() {
    let cluster = with_ranges(&["--memory-bytes", "128MiB"], &[]).await;
    let client = cluster.client(1);
    let value = "v".repeat(200_000);
    let mut count = 0;
    let rejection = loop {
        let response = client.put(&format!("/v1/kv/k{count}"), &value).await;
        if response.status != 200 {
            break response;
        }
        count += 1;
    };
    assert_eq!(problem(&rejection).kind, "no_space");
    let mut unread = BufReader::new(client.tcp().await);
    let request = b"GET /v1/watch?prefix=k&from=1 HTTP/1.1\r\nHost: localhost\r\n\r\n";
    unread.write_all(request).await.unwrap();
    read_until(&mut unread, START_OF_VALUE).await;
    // Afterward only the watcher holds the values.
    let delete = r#"{"then":[{"do":"delete_prefix","prefix":"k"}]}"#;
    assert_eq!(client.post("/v1/txn", delete).await.status, 200);
    assert_eq!(client.post("/v1/compact", "").await.status, 200);
    drop(unread);
    wait_for("an accepted write", async || {
        client.put("/v1/kv/k", &value).await.status == 200
    })
    .await;
}

/// Sends the request on 300 connections that have small receive buffers.
async fn slow_clients(cluster: &Cluster, target: &str) -> Vec<BufReader<TcpStream>> {
    let address = cluster.url(1).replace("http://", "");
    let mut clients = Vec::new();
    let request = format!("GET {target} HTTP/1.1\r\nHost: {address}\r\n\r\n");
    for _ in 0..300 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4_096).unwrap();
        let mut client = socket.connect(address.parse().unwrap()).await.unwrap();
        client.write_all(request.as_bytes()).await.unwrap();
        clients.push(BufReader::new(client));
    }
    clients
}

async fn read_until(client: &mut BufReader<TcpStream>, ending: &[u8]) {
    let read = read_without_timeout(client, ending);
    timeout(TIMEOUT, read).await.unwrap();
}

async fn read_without_timeout(client: &mut BufReader<TcpStream>, ending: &[u8]) -> Vec<u8> {
    let mut text = Vec::new();
    while !text.ends_with(ending) {
        let read = client.read_until(ending[ending.len() - 1], &mut text);
        assert_ne!(read.await.unwrap(), 0);
    }
    text
}

/// Reads a response up to the start of its value. Returns false if the node rejects the request
/// instead, as it does after a long wait for memory.
async fn receives_value(client: &mut BufReader<TcpStream>) -> bool {
    let status_line = read_without_timeout(client, b"\r\n").await;
    if status_line.starts_with(b"HTTP/1.1 503") {
        return false;
    }
    assert_eq!(status_line, b"HTTP/1.1 200 OK\r\n");
    read_without_timeout(client, START_OF_VALUE).await;
    true
}

#[tokio::test]
async fn stalled_watchers_of_a_range_share_one_copy_of_an_event() {
    let cluster = with_ranges(NO_FLAGS, &["b"]).await;
    let mut clients = slow_clients(&cluster, "/v1/watch?key=b").await;
    for client in &mut clients {
        read_until(client, b"progress").await;
    }
    put_sized(&cluster, 1, "b", 1_000_000).await;
    for client in &mut clients {
        // A copy of the 1 MB event for each of the 300 clients would exceed 150 MiB.
        read_until(client, START_OF_VALUE).await;
        assert!(cluster.memory(1) < 150 << 20);
    }
}

#[tokio::test]
async fn reads_that_wait_for_response_memory_hold_no_copies() {
    for target in ["/v1/kv", "/v1/versions?key=b&whole"] {
        let cluster = with_ranges(NO_FLAGS, &["b"]).await;
        put_sized(&cluster, 1, "b", 1_000_000).await;
        let start = Instant::now();
        let mut clients = slow_clients(&cluster, target).await;
        // Wait for 55 responses. That is more than the node's response memory budget holds at once,
        // so the other requests have had to wait.
        let reads = clients.iter_mut().map(receives_value);
        let mut first = FuturesUnordered::from_iter(reads).take(55);
        let mut any_value = false;
        while let Some(has_value) = timeout(TIMEOUT, first.next()).await.unwrap() {
            any_value |= has_value;
            let has_waited = start.elapsed() >= QUEUE_WAIT;
            assert!(
                has_value || has_waited,
                "{target}: rejected without waiting"
            );
            assert!(cluster.memory(1) < 150 << 20, "{target}");
        }
        assert!(any_value, "{target}");
    }
}

#[tokio::test]
async fn proxied_responses_count_against_the_budget() {
    let cluster = Cluster::start(2, &[]);
    cluster.leader().await;
    put_sized(&cluster, 2, "b", 1_000_000).await;
    let mut clients = slow_clients(&cluster, "/v1/kv/b?node=2&read=follower").await;
    // Every request gets its value or an error.
    for client in &mut clients {
        read_until(client, b"\r\n\r\n").await;
        assert!(cluster.memory(1) < 200 << 20);
    }
}
