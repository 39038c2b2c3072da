//! A slow node or link is not taken for dead, and does not slow down the rest of the cluster.

use crate::common::grpc::{pb, response};
use crate::common::{Cluster, TIMEOUT, wait_for};
use futures_util::future::join_all;
use prost::Message;
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::Severity;
use rustix::process::Signal;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// What a proxy does to the data in each direction.
#[derive(Clone, Copy, Default)]
struct Link {
    latency: Duration,
    /// The time to transmit one byte.
    byte_time: Duration,
}

/// Long enough that a busy host causes no election.
const TIMING: [&str; 2] = ["--election-ms-min=1500", "--election-ms-max=2000"];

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
    let distant = Link {
        latency: Duration::from_millis(80),
        ..Link::default()
    };
    add_proxy(&mut cluster, 3, distant).await;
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

/// The entry takes four seconds to reach a follower, and the heartbeats wait behind it.
#[tokio::test]
async fn large_value_on_a_narrow_link_causes_no_election() {
    let mut cluster = Cluster::new(3, &[["--disk-reserve", "0"], TIMING].concat());
    let narrow = Link {
        byte_time: Duration::from_micros(5),
        ..Link::default()
    };
    for id in cluster.ids() {
        add_proxy(&mut cluster, id, narrow).await;
    }
    for id in cluster.ids() {
        cluster.restart(id);
    }
    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.term;
    // On a busy host, the request may time out before the entry commits.
    put(&cluster, leader, "large", &"x".repeat(800_000)).await;
    cluster.put_with_retry(leader, "small", "x").await;
    assert_eq!(cluster.status(leader).await.term, term);
    assert_eq!(cluster.get(leader, "large").await.body.len(), 800_000);
}

#[tokio::test]
async fn slow_link_is_a_warning() {
    let mut cluster = Cluster::new(2, &[["--disk-reserve", "0"], TIMING].concat());
    let distant = Link {
        latency: Duration::from_millis(600),
        ..Link::default()
    };
    add_proxy(&mut cluster, 2, distant).await;
    for id in cluster.ids() {
        cluster.restart(id);
    }
    let is_warned = |status: &Status| {
        let mut problems = status.problems.iter();
        problems.any(|problem| problem.kind == "link_slow" && problem.severity == Severity::Warning)
    };
    cluster.leader().await;
    cluster.wait_for_status(1, "a warning", is_warned).await;
    wait_for("a log line", async || {
        let log = cluster.process(1).output();
        log.contains("its round trips to node 2 take about ")
    })
    .await;
}

/// Until the long election timeout ends, a frozen follower looks like one whose disk hangs.
#[tokio::test]
async fn leader_that_cannot_commit_is_critical() {
    let timing = ["--election-ms-min=20000", "--election-ms-max=21000"];
    let mut cluster = Cluster::start(3, &[["--disk-reserve", "0"], timing].concat());
    let leader = cluster.leader().await;
    let dead = leader % 3 + 1;
    let frozen = dead % 3 + 1;
    cluster.put_with_retry(leader, "a", "1").await;
    cluster.kill(dead);
    cluster.signal(frozen, Signal::STOP);
    assert_eq!(put(&cluster, leader, "a", "2").await, 504);
    let names_causes = |status: &Status| {
        status.problems.iter().any(|problem| {
            let names = |cause: String| problem.message.contains(&cause);
            problem.kind == "writes_failing"
                && names(format!("node {dead} is unreachable"))
                && names(format!("node {frozen} acknowledges no entries"))
        })
    };
    cluster
        .wait_for_status(leader, "causes", names_causes)
        .await;
    let critical = async || cluster.metric(leader, "problems_critical").await;
    wait_for("a critical problem", async || critical().await == 1).await;
    cluster.signal(frozen, Signal::CONT);
    wait_for("writes commit again", async || critical().await == 0).await;
}

#[tokio::test]
async fn pause_of_all_nodes_costs_neither_the_leader_nor_a_lease() {
    let cluster = Cluster::start(3, &[["--disk-reserve", "0"], TIMING].concat());
    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.term;
    let client = cluster.client(leader);
    let granted = client.post("/v3/lease/grant", r#"{"ID":7,"TTL":5}"#).await;
    assert_eq!(granted.status, 200);
    let signal_all = |signal| {
        cluster
            .ids()
            .into_iter()
            .for_each(|id| cluster.signal(id, signal))
    };
    signal_all(Signal::STOP);
    tokio::time::sleep(Duration::from_secs(6)).await;
    signal_all(Signal::CONT);
    // `eA==` is "x".
    let attached = client
        .post("/v3/kv/put", r#"{"key":"eA==","lease":7}"#)
        .await;
    assert_eq!(attached.status, 200, "{attached:?}");
    assert_eq!(cluster.status(leader).await.term, term);
}

/// With 64 renewals per round trip, the last of these would wait for over a minute.
#[tokio::test]
async fn one_stream_renews_thousands_of_leases_per_round_trip() {
    let mut cluster = Cluster::new(2, &[["--disk-reserve", "0"], TIMING].concat());
    let distant = Link {
        latency: Duration::from_millis(250),
        ..Link::default()
    };
    for id in cluster.ids() {
        add_proxy(&mut cluster, id, distant).await;
    }
    for id in cluster.ids() {
        cluster.restart(id);
    }
    let client = cluster.client(cluster.leader().await);
    let granted = client
        .post("/v3/lease/grant", r#"{"ID":7,"TTL":600}"#)
        .await;
    assert_eq!(granted.status, 200);
    let keep_alive = client.try_grpc("etcdserverpb.Lease/LeaseKeepAlive");
    let (mut requests, mut responses) = keep_alive.await.unwrap();
    let renewal = pb::LeaseKeepAliveRequest { id: 7 }.encode_to_vec();
    let send = async {
        for _ in 0..10_000 {
            requests.send(&renewal).await;
        }
    };
    let receive = async {
        for _ in 0..10_000 {
            let renewed: pb::LeaseKeepAliveResponse = response(&mut responses).await;
            assert_eq!(renewed.ttl, 600);
        }
    };
    let renewals = tokio::time::timeout(TIMEOUT, futures_util::future::join(send, receive));
    renewals.await.unwrap();
}

/// Makes the other nodes reach node `id` through a TCP proxy.
async fn add_proxy(cluster: &mut Cluster, id: u64, link: Link) {
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy_url = format!("http://{}", proxy.local_addr().unwrap());
    cluster.proxy_urls.insert(id, proxy_url);
    let node = cluster.url(id)["http://".len()..].to_string();
    tokio::spawn(slow_proxy(proxy, node, link));
}

async fn slow_proxy(from: TcpListener, to: String, link: Link) {
    while let Ok((client, _)) = from.accept().await {
        if let Ok(server) = TcpStream::connect(&to).await {
            let ((near_in, near_out), (far_in, far_out)) =
                (client.into_split(), server.into_split());
            tokio::spawn(delay(near_in, far_out, link));
            tokio::spawn(delay(far_in, near_out, link));
        }
    }
}

async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, link: Link) {
    let (send, mut sent) = mpsc::channel(4_096);
    let reading = async move {
        let mut chunk = vec![0; 1 << 16];
        let mut transmitted_at = Instant::now();
        while let Ok(count @ 1..) = from.read(&mut chunk).await {
            transmitted_at = transmitted_at.max(Instant::now()) + link.byte_time * count as u32;
            let due = transmitted_at + link.latency;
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
