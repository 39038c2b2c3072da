//! One slow part does not slow the rest.

use crate::common::{Cluster, TIMEOUT};
use futures_util::future::join_all;
use rustix::process::Signal;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// What a slow link adds in each direction.
const DELAY: Duration = Duration::from_millis(80);

async fn put(cluster: &Cluster, id: u64, key: &str, value: &str) -> u16 {
    let path = format!("/v1/kv/{key}");
    let answer = cluster.client(id).put(&path, value).await;
    answer.status.as_u16()
}

/// The transfer is given up, and the same leader takes writes again.
#[tokio::test]
async fn a_write_outlasts_a_transfer_that_fails() {
    let cluster = Cluster::start(3, &["--disk-reserve", "0"]);
    let leader = cluster.leader().await;
    let (frozen, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.signal(frozen, Signal::STOP);
    let to = format!("{{\"to\":{frozen}}}");
    let transfer = cluster.client(leader).try_post("/v1/cluster/transfer", &to);
    let writes = async {
        // The transfer is under way a moment after it is asked for.
        tokio::time::sleep(Duration::from_millis(100)).await;
        tokio::join!(
            put(&cluster, leader, "here", "1"),
            put(&cluster, other, "there", "2")
        )
    };
    let (transfer, written) = tokio::join!(transfer, writes);
    assert_eq!(transfer.unwrap().status, 503, "nobody takes over");
    assert_eq!(written, (200, 200));
    cluster.signal(frozen, Signal::CONT);
}

/// A command that waited for the node that hangs would use up its whole time, and fail.
#[tokio::test]
async fn a_node_that_hangs_costs_a_command_a_moment() {
    let cluster = Cluster::start(3, &["--disk-reserve", "0"]);
    let leader = cluster.leader().await;
    let urls = cluster.ids().into_iter().map(|id| cluster.url(id));
    let endpoints = urls.collect::<Vec<_>>().join(",");
    let backup = cluster.data(1).with_extension("backup");
    let backup = backup.to_str().unwrap();
    for frozen in [leader % 3 + 1, (leader + 1) % 3 + 1, leader] {
        cluster.signal(frozen, Signal::STOP);
        for words in [
            &["put", "key", "value"][..],
            &["get", "key"],
            &["list"],
            &["backup", backup, "--force"],
            &["status"],
            &["health"],
            &["member", "list"],
        ] {
            let mut command = std::process::Command::new(cluster.program(1));
            command.args(words).args(["--timeout", "20"]);
            let ended = command.args(["--endpoint", &endpoints]).output().unwrap();
            assert!(ended.status.success(), "{words:?}: {ended:?}");
        }
        cluster.signal(frozen, Signal::CONT);
        cluster.leader().await;
    }
}

/// It is sent a snapshot once, and the log behind it is kept until it has arrived.
#[tokio::test]
async fn a_follower_behind_a_slow_link_catches_up() {
    let timing = ["--election-ms-min", "1500", "--election-ms-max", "3000"];
    let flags = ["--disk-reserve", "0", "--snapshot-entries", "300"];
    let mut cluster = Cluster::new(3, &[flags, timing].concat());
    let far = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let seen = format!("http://{}", far.local_addr().unwrap());
    cluster.behind.insert(3, seen);
    tokio::spawn(late(far, cluster.url(3)["http://".len()..].to_string()));
    for id in cluster.ids() {
        cluster.restart(id);
    }
    cluster.leader().await;
    cluster.kill(3);
    let leader = cluster.leader_of(&[1, 2]).await;
    // More than the link carries while 300 small entries are written.
    let large = "x".repeat(200_000);
    for key in 0..60 {
        assert_eq!(
            put(&cluster, leader, &format!("large-{key}"), &large).await,
            200
        );
    }
    while cluster.metric(leader, "snapshot_index").await < 300 {
        let some = join_all((0..20).map(|_| put(&cluster, leader, "small", "x")));
        assert_eq!(some.await, [200; 20]);
    }
    cluster.restart(3);
    let end = Instant::now() + TIMEOUT;
    let (mut near, mut behind) = (0, 0);
    while near < 20 {
        assert!(Instant::now() < end, "still {behind} entries behind");
        assert_eq!(put(&cluster, leader, "small", "x").await, 200);
        let commit = cluster.metric(leader, "commit_index").await;
        let applied = cluster.try_metric(3, "applied_index").await.unwrap_or(0);
        behind = commit - applied.min(commit);
        near = if behind < 100 { near + 1 } else { 0 };
    }
    let installed = cluster.try_metric(3, "snapshots_installed_total").await;
    assert!(installed <= Some(2), "{installed:?} snapshots");
}

/// Passes connections on over a link that delays everything.
async fn late(from: TcpListener, to: String) {
    while let Ok((near, _)) = from.accept().await {
        if let Ok(far) = TcpStream::connect(&to).await {
            let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
            tokio::spawn(delay(near_in, far_out));
            tokio::spawn(delay(far_in, near_out));
        }
    }
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (send, mut sent) = mpsc::channel(4_096);
    let reading = async move {
        let mut piece = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut piece).await {
            let due = Instant::now() + DELAY;
            if send.send((due, piece[..count].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let writing = async move {
        while let Some((due, piece)) = sent.recv().await {
            tokio::time::sleep_until(due.into()).await;
            if to.write_all(&piece).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}
