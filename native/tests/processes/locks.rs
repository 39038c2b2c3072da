//! The etcd lock and election APIs when clients disconnect or time out. Interleavings of concurrent
//! calls are covered by the simulator's `service` profile.

pub mod client;

use crate::common::{Cluster, TIMEOUT, wait_until};
use client::{CAMPAIGN, Call, Contender, LOCK, OBSERVE, Transport, request};
use rustix::process::Signal;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;

const TRANSPORTS: [Transport; 3] = [Transport::Grpc, Transport::Gateway, Transport::WebSocket];

// gRPC status codes.
const OK: u64 = 0;
const CANCELED: u64 = 1;
const UNKNOWN: u64 = 2;
const DEADLINE_EXCEEDED: u64 = 4;
const UNAVAILABLE: u64 = 14;

const NO_LEASE: u8 = 0;

/// The lock holder's queue entry: `(lease, key version)`.
const HOLDER: (i64, u64) = (1, 1);
/// The queue entry of a waiter with lease 2.
const WAITER: (i64, u64) = (2, 1);

/// Starts a cluster in which lease 1 holds the lock. Returns the node IDs with the leader first.
async fn cluster_with_held_lock(count: usize) -> (Cluster, Vec<u64>) {
    let cluster = Cluster::start(count, &[]);
    let mut nodes = cluster.ids();
    let leader = cluster.leader_of(&nodes).await;
    nodes.sort_by_key(|node| *node != leader);
    Contender(cluster.client(leader))
        .acquire_with_first_lease()
        .await;
    (cluster, nodes)
}

async fn wait_for_watches(cluster: &Cluster, count: u64) {
    wait_until(
        async || cluster.try_metric(1, "watches").await,
        |now| *now == Some(count),
    )
    .await;
}

/// While lease 1 holds the lock, waiters on every transport hang up or reach their deadline.
pub async fn waiters_give_up(client: &Contender) {
    let mut lease: u8 = 10;
    for paths in [LOCK, CAMPAIGN] {
        for transport in TRANSPORTS {
            // Wait with lease 2, and hang up. The waiter's key must leave the queue.
            let call = client.begin_with_lease(transport, paths, 2).await;
            client.wait_for_queue(&[HOLDER, WAITER]).await;
            drop(call);
            client.wait_for_queue(&[HOLDER]).await;
        }
        for transport in [Transport::Grpc, Transport::Gateway] {
            // On a busy host, the call's write may land after its deadline. A lease of its own, which
            // is then revoked, keeps that write from affecting the next call.
            lease += 1;
            client
                .post("lease/grant", json!({"ID": lease, "TTL": 600}))
                .await;
            let with_deadline = client.with_header("grpc-timeout", "200m");
            let call = with_deadline
                .begin_with_lease(transport, paths, lease)
                .await;
            assert_eq!(call.code().await, DEADLINE_EXCEEDED, "{transport:?}");
            client.wait_for_queue(&[HOLDER]).await;
            client.post("lease/revoke", json!({"ID": lease})).await;
        }
    }
}

#[tokio::test]
async fn cancelled_waiter_removes_its_key_and_implicit_lease() {
    let (cluster, _) = cluster_with_held_lock(1).await;
    let client = Contender(cluster.client(1));
    waiters_give_up(&client).await;
    let leases = async || client.post("lease/leases", json!({})).await["leases"].clone();
    // Without a lease, the server grants one. Afterward only the test's three leases may remain.
    let call = client
        .begin_with_lease(Transport::Gateway, LOCK, NO_LEASE)
        .await;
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
    let (cluster, _) = cluster_with_held_lock(1).await;
    let client = Contender(cluster.client(1));
    for transport in TRANSPORTS {
        let call = client.begin_with_lease(transport, OBSERVE, NO_LEASE).await;
        wait_for_watches(&cluster, 1).await;
        drop(call);
        wait_for_watches(&cluster, 0).await;
    }
    // In this header, `200m` means 200 milliseconds.
    let with_deadline = client.with_header("grpc-timeout", "200m");
    let call = with_deadline
        .begin_with_lease(Transport::Grpc, OBSERVE, NO_LEASE)
        .await;
    assert_eq!(call.code().await, DEADLINE_EXCEEDED);
    for (start, body) in [
        ("POST /v3/watch", r#"{"create_request":{"key":"YQ=="}}"#),
        ("GET /v1/watch?key=a", ""),
    ] {
        let mut socket = BufReader::new(client.http(start, body).await);
        wait_for_watches(&cluster, 1).await;
        // Drain the socket first. Closing with unread data would send a reset, which is easier to
        // detect.
        read_until(&mut socket, "}").await;
        drop(socket);
        wait_for_watches(&cluster, 0).await;
    }
}

async fn read_until(socket: &mut BufReader<tokio::net::TcpStream>, expected: &str) {
    let mut text = String::new();
    while !text.contains(expected) {
        let read = timeout(TIMEOUT, socket.read_line(&mut text)).await;
        assert_ne!(read.unwrap().unwrap(), 0, "no {expected:?} in {text:?}");
    }
}

#[tokio::test]
async fn http_watch_survives_half_close() {
    let (cluster, _) = cluster_with_held_lock(1).await;
    let client = Contender(cluster.client(1));
    let mut socket = BufReader::new(client.http("GET /v1/watch?prefix=cc/", "").await);
    socket.shutdown().await.unwrap();
    // Wait for two keep-alive comments of the event stream.
    for _ in 0..2 {
        read_until(&mut socket, "\n:\n\n").await;
    }
    client.unlock(1).await;
    read_until(&mut socket, "delete").await;
}

#[tokio::test]
async fn calls_of_disconnected_clients_have_no_effect() {
    let (cluster, nodes) = cluster_with_held_lock(3).await;
    let [at_leader, at_frozen] = [0, 1].map(|index| Contender(cluster.client(nodes[index])));
    // Lease 1 already holds the lock, so its campaign wins at once. `leader_key` identifies that
    // election win, and has nothing to do with the Raft leader.
    let leader_key = at_leader.post(CAMPAIGN.gateway, request(1, "first")).await["leader"].clone();
    // Queue calls at a frozen node and hang up. Each would set the election's value to `old`
    // (`b2xk` in base64) or delete its key. When the node resumes, it must not execute them.
    cluster.signal(nodes[1], Signal::STOP);
    let mut late = Vec::new();
    for (path, body) in [
        (CAMPAIGN.gateway, request(1, "old")),
        (
            "election/proclaim",
            json!({"leader": leader_key, "value": "b2xk"}),
        ),
        ("election/resign", json!({"leader": leader_key})),
        ("lock/unlock", json!({"key": leader_key["key"]})),
    ] {
        let mut socket = at_frozen
            .http(&format!("POST /v3/{path}"), &body.to_string())
            .await;
        socket.shutdown().await.unwrap();
        late.push(Call::Http(socket));
    }
    at_leader.post(CAMPAIGN.gateway, request(1, "new")).await;
    cluster.signal(nodes[1], Signal::CONT);
    for call in late {
        assert_eq!(call.code().await, CANCELED);
    }
    assert_eq!(at_leader.queue().await.unwrap()[0].value, "new");
}

#[tokio::test]
async fn waiter_wakes_when_predecessor_or_own_key_is_deleted() {
    let (cluster, _) = cluster_with_held_lock(1).await;
    let client = Contender(cluster.client(1));
    // Lease 1 holds the lock, and leases 2 and 3 queue for it. `unlock` deletes a lease's key.
    let second = client.begin_with_lease(Transport::Grpc, LOCK, 2).await;
    client.wait_for_queue(&[HOLDER, WAITER]).await;
    let third = client.begin_with_lease(Transport::Gateway, LOCK, 3).await;
    // Each of the two waiters watches its predecessor's key and its own.
    wait_for_watches(&cluster, 4).await;
    client.unlock(1).await;
    assert_eq!(second.code().await, OK);
    client.unlock(3).await;
    // The third waiter's own key was deleted, so its call fails.
    assert_eq!(third.code().await, UNKNOWN);
}

#[tokio::test]
async fn waiter_leaves_queue_on_shutdown_or_leader_loss() {
    let (cluster, nodes) = cluster_with_held_lock(3).await;
    // `nodes[0]` is the leader, and the waiter uses the follower `nodes[1]`.
    let [leader, follower] = [0, 1].map(|index| Contender(cluster.client(nodes[index])));
    let requiring_leader = follower.with_header("hasleader", "true");
    let call = requiring_leader
        .begin_with_lease(Transport::Grpc, LOCK, 2)
        .await;
    let watches = async || cluster.try_metric(nodes[1], "watches").await;
    wait_until(watches, |count| *count > Some(0)).await;
    // Freeze the leader and the other follower, so that the waiter's node loses its leader.
    let signal_others = |signal| [0, 2].map(|index| cluster.signal(nodes[index], signal));
    signal_others(Signal::STOP);
    assert_eq!(call.code().await, UNAVAILABLE);
    signal_others(Signal::CONT);
    leader.wait_for_queue(&[HOLDER]).await;

    let call = follower.begin_with_lease(Transport::Gateway, LOCK, 2).await;
    leader.wait_for_queue(&[HOLDER, WAITER]).await;
    cluster.signal(nodes[1], Signal::TERM);
    assert_eq!(call.code().await, UNAVAILABLE);
    leader.wait_for_queue(&[HOLDER]).await;
}
