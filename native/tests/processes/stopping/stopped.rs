//! Graceful shutdown on SIGTERM, including leadership transfer (thesis 3.10).

use crate::common::members::STABLE_TIMING;
use crate::common::{Client, Cluster, TIMEOUT, Workload, wait_for};
use raftwerk_net::client::ClientError;
use rustix::process::Signal;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

/// How many times the leader is stopped.
const STOPS: u64 = 4;

/// Writes to one node. No write may end with an unknown outcome.
async fn write(url: String, workload: Arc<Workload>) {
    let client = Client::new(&url);
    while workload.is_running() {
        match client.try_put("/v1/kv/key", "value").await {
            Ok(response) if response.status == 200 => workload.acknowledge(),
            Ok(response) => {
                let text = String::from_utf8_lossy(&response.body);
                assert_eq!(response.status, 503, "{url}: {text}");
            }
            Err(ClientError::NotSent(_)) => tokio::time::sleep(Duration::from_millis(5)).await,
            Err(error) => panic!("{url}: {error:?}"),
        }
    }
}

/// Clients write to every node, including the one being stopped, while successive leaders shut
/// down.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_shutdown_leaves_no_write_unknown() {
    let flags = [STABLE_TIMING, ["--disk-reserve", "0"]].concat();
    let mut cluster = Cluster::start(3, &flags);
    let workload = Workload::new(&cluster);
    cluster.leader_of(&[1, 2, 3]).await;
    let writers: Vec<_> = (0..6)
        .map(|number| {
            let url = cluster.url(number % 3 + 1);
            tokio::spawn(write(url, Arc::clone(&workload)))
        })
        .collect();
    for stop in 1..=STOPS {
        let leader = cluster.leader_of(&[1, 2, 3]).await;
        workload.wait_for_writes(21).await;
        cluster.signal(leader, Signal::TERM);
        let last = cluster.last_log_line(leader).await;
        assert!(last.ends_with(": stopped"), "{last}");
        let logs = cluster.ids().into_iter().map(|id| cluster.log(id));
        let transfers = logs.map(|log| log.matches("transferred leadership").count() as u64);
        assert!(transfers.sum::<u64>() >= stop, "stop {stop}");
        cluster.restart(leader);
    }
    workload.stop();
    for writer in writers {
        writer.await.unwrap();
    }
}

/// Starts a write and sends half of its body after `100 Continue`.
fn begin_write(url: &str) -> TcpStream {
    let mut stream = TcpStream::connect(&url["http://".len()..]).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let head = "PUT /v1/kv/slow HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 4\r\n\
                Expect: 100-continue\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    let mut interim = [0; 25];
    stream.read_exact(&mut interim).unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"ha").unwrap();
    stream
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_drains_requests_unless_signaled_twice() {
    let mut cluster = Cluster::start(1, &["--disk-reserve", "0"]);
    cluster.leader_of(&[1]).await;
    let mut stream = begin_write(&cluster.url(1));
    cluster.signal(1, Signal::TERM);
    wait_for("the node logs the signal", async || {
        cluster.log(1).contains("received SIGTERM")
    })
    .await;
    stream.write_all(b"lf").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(
        response.to_lowercase().contains("connection: close"),
        "{response}"
    );
    assert!(cluster.last_log_line(1).await.ends_with(": stopped"));

    cluster.restart(1);
    cluster.leader_of(&[1]).await;
    let _never_finished = begin_write(&cluster.url(1));
    cluster.signal(1, Signal::INT);
    wait_for("the node logs the signal", async || {
        cluster.log(1).contains("received SIGINT")
    })
    .await;
    cluster.signal(1, Signal::TERM);
    let last = cluster.last_log_line(1).await;
    assert!(last.contains("exiting immediately"), "{last}");
}

/// PID 1 in a container ignores signals that it has no handler for, so a node must install its
/// handlers before it has joined a cluster.
#[tokio::test]
async fn node_can_be_stopped_during_startup() {
    let mut cluster = Cluster::start(1, &["--disk-reserve", "0"]);
    cluster.leader_of(&[1]).await;
    cluster.kill(1);
    let joining = cluster.join(1);
    let address = cluster.url(joining)["http://".len()..].to_string();
    wait_for("its socket", async || TcpStream::connect(&address).is_ok()).await;
    cluster.signal(joining, Signal::TERM);
    let (exit_code, _) = cluster.wait_for_exit(joining).await;
    assert_eq!(exit_code, Some(0));
    // Search the whole log, because the joining thread may write the last line.
    let log = cluster
        .data(joining)
        .with_file_name(format!("node-{joining}.log"));
    let log = std::fs::read_to_string(log).unwrap();
    assert!(log.contains("during startup"), "{log}");
}
