//! A slow node or link does not slow down the rest of the cluster.

use crate::common::{Cluster, TIMEOUT};
use futures_util::future::join_all;
use rustix::process::Signal;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// The one-way latency of the slow link.
const DELAY: Duration = Duration::from_millis(80);

async fn put(cluster: &Cluster, id: u64, key: &str, value: &str) -> u16 {
    let path = format!("/v1/kv/{key}");
    let response = cluster.client(id).put(&path, value).await;
    response.status.as_u16()
}

/// When the transfer times out, the old leader applies the writes that were waiting.
#[tokio::test]
async fn writes_survive_a_failed_leadership_transfer() {
    let cluster = Cluster::start(3, &["--disk-reserve", "0"]);
    let leader = cluster.leader().await;
    let frozen = leader % 3 + 1;
    let other = (leader + 1) % 3 + 1;
    cluster.signal(frozen, Signal::STOP);
    let to = format!("{{\"to\":{frozen}}}");
    let transfer = cluster.client(leader).try_post("/v1/cluster/transfer", &to);
    let writes = async {
        // Give the transfer time to start.
        tokio::time::sleep(Duration::from_millis(100)).await;
        tokio::join!(
            put(&cluster, leader, "here", "1"),
            put(&cluster, other, "there", "2")
        )
    };
    let (transfer, written) = tokio::join!(transfer, writes);
    assert_eq!(
        transfer.unwrap().status,
        503,
        "the frozen node cannot take over"
    );
    assert_eq!(written, (200, 200));
    cluster.signal(frozen, Signal::CONT);
}

/// A command that waited for the frozen node would time out.
#[tokio::test]
async fn frozen_node_does_not_delay_commands() {
    let cluster = Cluster::start(3, &["--disk-reserve", "0"]);
    let leader = cluster.leader().await;
    let urls = cluster.ids().into_iter().map(|id| cluster.url(id));
    let endpoints = urls.collect::<Vec<_>>().join(",");
    let backup = cluster.data(1).with_extension("backup");
    let backup = backup.to_str().unwrap();
    for frozen in [leader % 3 + 1, (leader + 1) % 3 + 1, leader] {
        cluster.signal(frozen, Signal::STOP);
        for args in [
            &["put", "key", "value"][..],
            &["get", "key"],
            &["list"],
            &["backup", backup, "--force"],
            &["status"],
            &["health"],
            &["member", "list"],
        ] {
            let mut command = std::process::Command::new(cluster.program(1));
            command.args(args).args(["--timeout", "20"]);
            let finished = command.args(["--endpoint", &endpoints]).output().unwrap();
            assert!(finished.status.success(), "{args:?}: {finished:?}");
        }
        cluster.signal(frozen, Signal::CONT);
        cluster.leader().await;
    }
}

/// The follower gets one snapshot, and the leader retains the log after it until the transfer
/// completes.
#[tokio::test]
async fn a_follower_behind_a_slow_link_catches_up() {
    let timing = ["--election-ms-min", "1500", "--election-ms-max", "3000"];
    let flags = ["--disk-reserve", "0", "--snapshot-entries", "300"];
    let mut cluster = Cluster::new(3, &[flags, timing].concat());
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy_url = format!("http://{}", proxy.local_addr().unwrap());
    cluster.proxy_urls.insert(3, proxy_url);
    tokio::spawn(slow_proxy(
        proxy,
        cluster.url(3)["http://".len()..].to_string(),
    ));
    for id in cluster.ids() {
        cluster.restart(id);
    }
    cluster.leader().await;
    cluster.kill(3);
    let leader = cluster.leader_of(&[1, 2]).await;
    // The snapshot takes longer to transfer than 300 small writes, which would trigger the next
    // one.
    let large = "x".repeat(200_000);
    for key in 0..60 {
        assert_eq!(
            put(&cluster, leader, &format!("large-{key}"), &large).await,
            200
        );
    }
    while cluster.metric(leader, "snapshot_index").await < 300 {
        let batch = join_all((0..20).map(|_| put(&cluster, leader, "small", "x")));
        assert_eq!(batch.await, [200; 20]);
    }
    cluster.restart(3);
    let deadline = Instant::now() + TIMEOUT;
    // Keep writing until the follower has stayed close behind for 20 writes in a row.
    let mut caught_up_rounds = 0;
    let mut behind = 0;
    while caught_up_rounds < 20 {
        assert!(Instant::now() < deadline, "still {behind} entries behind");
        assert_eq!(put(&cluster, leader, "small", "x").await, 200);
        let commit = cluster.metric(leader, "commit_index").await;
        let applied = cluster.try_metric(3, "applied_index").await.unwrap_or(0);
        behind = commit - applied.min(commit);
        caught_up_rounds = if behind < 100 {
            caught_up_rounds + 1
        } else {
            0
        };
    }
    let installed = cluster.try_metric(3, "snapshots_installed_total").await;
    assert!(installed <= Some(2), "{installed:?} snapshots");
}

/// A TCP proxy that adds `DELAY` in each direction.
async fn slow_proxy(from: TcpListener, to: String) {
    while let Ok((client, _)) = from.accept().await {
        if let Ok(server) = TcpStream::connect(&to).await {
            let ((near_in, near_out), (far_in, far_out)) =
                (client.into_split(), server.into_split());
            tokio::spawn(delay(near_in, far_out));
            tokio::spawn(delay(far_in, near_out));
        }
    }
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (send, mut sent) = mpsc::channel(4_096);
    let reading = async move {
        let mut chunk = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut chunk).await {
            let due = Instant::now() + DELAY;
            if send.send((due, chunk[..count].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let writing = async move {
        while let Some((due, chunk)) = sent.recv().await {
            tokio::time::sleep_until(due.into()).await;
            if to.write_all(&chunk).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}
