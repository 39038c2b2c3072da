//! Locks and elections of etcd's API when clients hang up or run out of time. What calls that overlap
//! may do to each other is covered by the storm `service`.

pub mod client;

use crate::common::{Cluster, TIMEOUT, wait_until};
use client::{CAMPAIGN, Call, Contender, LOCK, OBSERVE, Transport, request};
use rustix::process::Signal;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;

const TRANSPORTS: [Transport; 3] = [Transport::Grpc, Transport::Gateway, Transport::WebSocket];

// Codes of gRPC.
const OK: u64 = 0;
const CANCELED: u64 = 1;
const UNKNOWN: u64 = 2;
const DEADLINE_EXCEEDED: u64 = 4;
const UNAVAILABLE: u64 = 14;

/// The holder, whose key was written once.
const HOLDER: (i64, u64) = (1, 1);

/// A cluster in which lease 1 holds the lock, and its nodes with the leader first.
async fn held(count: usize) -> (Cluster, Vec<u64>) {
    let cluster = Cluster::start(count, &[]);
    let mut nodes = cluster.ids();
    let leader = cluster.leader_of(&nodes).await;
    nodes.sort_by_key(|node| *node != leader);
    Contender(cluster.client(leader)).hold().await;
    (cluster, nodes)
}

async fn has_watches(cluster: &Cluster, count: u64) {
    wait_until(
        async || cluster.try_metric(1, "watches").await,
        |now| *now == Some(count),
    )
    .await;
}

/// While lease 1 holds the lock, waiters on every transport hang up or reach their deadline.
pub async fn waiters_give_up(client: &Contender) {
    for paths in [LOCK, CAMPAIGN] {
        for transport in TRANSPORTS {
            let call = client.begin(transport, paths, 2, "").await;
            client.sees(&[HOLDER, (2, 1)]).await;
            drop(call);
            client.sees(&[HOLDER]).await;
        }
        for transport in [Transport::Grpc, Transport::Gateway] {
            let hurried = client.sending("grpc-timeout", "200m");
            let call = hurried.begin(transport, paths, 2, "").await;
            assert_eq!(call.code().await, DEADLINE_EXCEEDED, "{transport:?}");
            client.sees(&[HOLDER]).await;
        }
    }
}

#[tokio::test]
async fn a_waiter_that_gives_up_leaves_the_queue_and_its_own_lease() {
    let (cluster, _) = held(1).await;
    let client = Contender(cluster.client(1));
    waiters_give_up(&client).await;
    let leases = async || client.post("lease/leases", json!({})).await["leases"].clone();
    let call = client.begin(Transport::Gateway, LOCK, 0, "").await;
    wait_until(
        async || client.queue().await.unwrap().len(),
        |keys| *keys == 2,
    )
    .await;
    drop(call);
    wait_until(leases, |all| all.as_array().unwrap().len() == 3).await;
}

#[tokio::test]
async fn observers_and_watches_end_with_their_clients() {
    let (cluster, _) = held(1).await;
    let client = Contender(cluster.client(1));
    for transport in TRANSPORTS {
        let call = client.begin(transport, OBSERVE, 0, "").await;
        has_watches(&cluster, 1).await;
        drop(call);
        has_watches(&cluster, 0).await;
    }
    let hurried = client.sending("grpc-timeout", "200m");
    let call = hurried.begin(Transport::Grpc, OBSERVE, 0, "").await;
    assert_eq!(call.code().await, DEADLINE_EXCEEDED);
    for (start, body) in [
        ("POST /v3/watch", r#"{"create_request":{"key":"YQ=="}}"#),
        ("GET /v1/watch?key=a", ""),
    ] {
        let mut socket = BufReader::new(client.http(start, body).await);
        has_watches(&cluster, 1).await;
        // With unread bytes, closing would reset the connection, which is easier to notice.
        read_until(&mut socket, "}").await;
        drop(socket);
        has_watches(&cluster, 0).await;
    }
}

async fn read_until(socket: &mut BufReader<tokio::net::TcpStream>, part: &str) {
    let mut text = String::new();
    while !text.contains(part) {
        let read = timeout(TIMEOUT, socket.read_line(&mut text)).await;
        assert_ne!(read.unwrap().unwrap(), 0, "no {part:?} in {text:?}");
    }
}

#[tokio::test]
async fn a_watch_of_the_http_api_goes_on_for_a_client_that_has_only_finished_sending() {
    let (cluster, _) = held(1).await;
    let client = Contender(cluster.client(1));
    let mut socket = BufReader::new(client.http("GET /v1/watch?prefix=cc/", "").await);
    socket.shutdown().await.unwrap();
    for _ in 0..2 {
        read_until(&mut socket, "\n:\n\n").await;
    }
    client.unlock(1).await;
    read_until(&mut socket, "delete").await;
}

#[tokio::test]
async fn calls_that_a_frozen_node_reads_after_their_client_has_gone_change_nothing() {
    let (cluster, nodes) = held(3).await;
    let [leader, frozen] = [0, 1].map(|at| Contender(cluster.client(nodes[at])));
    let own = leader.post(CAMPAIGN.1, request(1, "first")).await["leader"].clone();
    cluster.signal(nodes[1], Signal::STOP);
    let mut late = Vec::new();
    for (path, body) in [
        (CAMPAIGN.1, request(1, "old")),
        ("election/proclaim", json!({"leader": own, "value": "b2xk"})),
        ("election/resign", json!({"leader": own})),
        ("lock/unlock", json!({"key": own["key"]})),
    ] {
        let mut socket = frozen
            .http(&format!("POST /v3/{path}"), &body.to_string())
            .await;
        socket.shutdown().await.unwrap();
        late.push(Call::Http(socket));
    }
    leader.post(CAMPAIGN.1, request(1, "new")).await;
    cluster.signal(nodes[1], Signal::CONT);
    for call in late {
        assert_eq!(call.code().await, CANCELED);
    }
    assert_eq!(leader.queue().await.unwrap()[0].value, "new");
}

#[tokio::test]
async fn a_waiter_is_woken_by_the_key_ahead_and_by_its_own() {
    let (cluster, _) = held(1).await;
    let client = Contender(cluster.client(1));
    let second = client.begin(Transport::Grpc, LOCK, 2, "").await;
    client.sees(&[HOLDER, (2, 1)]).await;
    let third = client.begin(Transport::Gateway, LOCK, 3, "").await;
    has_watches(&cluster, 4).await;
    client.unlock(1).await;
    assert_eq!(second.code().await, OK);
    client.unlock(3).await;
    assert_eq!(third.code().await, UNKNOWN);
}

#[tokio::test]
async fn a_waiter_leaves_the_queue_when_its_node_stops_or_has_lost_the_leader() {
    let (cluster, nodes) = held(3).await;
    let [leader, follower] = [0, 1].map(|at| Contender(cluster.client(nodes[at])));
    let impatient = follower.sending("hasleader", "true");
    let call = impatient.begin(Transport::Grpc, LOCK, 2, "").await;
    let watches = async || cluster.try_metric(nodes[1], "watches").await;
    wait_until(watches, |count| *count > Some(0)).await;
    let signal_others = |signal| [0, 2].map(|at| cluster.signal(nodes[at], signal));
    signal_others(Signal::STOP);
    assert_eq!(call.code().await, UNAVAILABLE);
    signal_others(Signal::CONT);
    leader.sees(&[HOLDER]).await;

    let call = follower.begin(Transport::Gateway, LOCK, 2, "").await;
    leader.sees(&[HOLDER, (2, 1)]).await;
    cluster.signal(nodes[1], Signal::TERM);
    assert_eq!(call.code().await, UNAVAILABLE);
    leader.sees(&[HOLDER]).await;
}
