//! Copied data directories: a clone that runs alongside the original, and an outdated copy that is
//! restored.

use super::corruption::contents;
use crate::common::Cluster;
use raftwerk_net::client::{Client, Limits};
use raftwerk_server::RunningNode;
use raftwerk_wire::client::Status;
use raftwerk_wire::ids::NodeId;
use std::path::Path;
use std::time::{Duration, Instant};

/// Copies a directory in-process. A forked `cp` would briefly inherit the locks and sockets of all
/// tests' nodes.
fn copy(from: &Path, to: &Path) {
    for (path, bytes) in contents(from) {
        let path = to.join(
            path.strip_prefix(from)
                .expect("the path should be inside the source"),
        );
        std::fs::create_dir_all(path.parent().expect("a parent directory"))
            .expect("the path should be writable");
        std::fs::write(path, bytes).expect("the path should be writable");
    }
}

fn last_error(status: &Status, id: u64) -> &str {
    let mut members = status.members.iter();
    let member = members
        .find(|member| member.id == NodeId(id))
        .expect("a member");
    member.last_error.as_deref().unwrap_or_default()
}

/// Peers reject a clone, because two nodes with one ID would acknowledge different writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clone_of_a_running_node_is_rejected() {
    assert_clone_is_rejected(Advertises::OwnUrl, "another copy").await;
    assert_clone_is_rejected(Advertises::OriginalUrl, "is already connected").await;
}

enum Advertises {
    OwnUrl,
    OriginalUrl,
}

async fn assert_clone_is_rejected(advertises: Advertises, reason: &str) {
    let mut cluster = Cluster::started(3).await;
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    cluster.stop(3).await;
    let mut options = cluster.options(3);
    options.data = cluster.path.join("copy");
    copy(&cluster.data(3), &options.data);
    cluster.start_with(cluster.stable_options(3));
    cluster.leader().await;
    cluster.wait_until_connected().await;

    // Start the copy as a second node 3 on another port. Both peers must reject it.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    options.listen = listener.local_addr().expect("bound");
    let url = format!("http://{}/v1/cluster", options.listen);
    options.advertise = Some(match advertises {
        Advertises::OwnUrl => format!("http://{}", options.listen),
        Advertises::OriginalUrl => cluster.url(3).to_string(),
    });
    let copy = RunningNode::start(options, listener).expect("it starts");
    let client = Client::default();
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let get = axum::http::Method::GET;
        let limits = Limits::default();
        let response = client.request(get, &url, Default::default(), "", limits);
        let response = response.await.expect("a response");
        let status_of_clone: Status = serde_json::from_slice(&response.body).expect("a status");
        let rejected = |id| last_error(&status_of_clone, id).contains(reason);
        if rejected(1) && rejected(2) {
            assert_eq!(status_of_clone.leader, None);
            break;
        }
        assert!(Instant::now() < deadline, "{status_of_clone:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    copy.stop().await.expect("its files are complete");
    assert_eq!(cluster.get(3, "x?read=follower").await.body, "1");
}

/// The node has lost entries that it acknowledged, which must be reported to the operator.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolled_back_data_directory_is_detected() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let old = leader % 3 + 1;
    cluster.stop(old).await;
    let data = cluster.data(old);
    let outdated = cluster.path.join("old");
    copy(&data, &outdated);
    cluster.start_with(cluster.stable_options(old));
    cluster.leader().await;
    // With the third node down, the write can commit only if this node acknowledges it.
    let third = old % 3 + 1;
    cluster.stop(third).await;
    assert_eq!(cluster.put(leader, "x", b"1").await.status, 200);
    cluster.start_with(cluster.stable_options(third));
    cluster.leader().await;
    cluster.stop(old).await;
    std::fs::remove_dir_all(&data).expect("the path should exist");
    std::fs::rename(&outdated, &data).expect("it is put back");
    cluster.start_with(cluster.stable_options(old));
    let noticed = |status: &Status| last_error(status, old).contains("it has lost entries");
    cluster.wait_for_status(leader, "noticed", noticed).await;
}
