//! Copies of a data directory: one that runs beside the original, and an old one that is put back.

use super::damage::contents;
use crate::common::Cluster;
use raftwerk_net::client::{Client, Limits};
use raftwerk_server::Node;
use raftwerk_wire::client::Status;
use std::path::Path;
use std::time::{Duration, Instant};

/// Not by `cp`: until it has started, a child process holds the locks and sockets of all tests' nodes.
fn copy(from: &Path, to: &Path) {
    for (path, bytes) in contents(from) {
        let path = to.join(path.strip_prefix(from).expect("it is below"));
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("writable");
        std::fs::write(path, bytes).expect("writable");
    }
}

fn trouble(status: &Status, id: u64) -> &str {
    let mut members = status.members.iter();
    let member = members.find(|member| member.id == id).expect("a member");
    member.trouble.as_deref().unwrap_or_default()
}

/// Both would acknowledge writes, and each would lack what the other has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_that_runs_beside_the_original_is_refused() {
    let mut cluster = Cluster::started(3).await;
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    cluster.stop(3).await;
    let mut options = cluster.options(3);
    options.data = cluster.path.join("copy");
    copy(&cluster.data(3), &options.data);
    cluster.start(3);
    cluster.leader().await;

    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    options.listen = listener.local_addr().expect("bound");
    let url = format!("http://{}/v1/cluster", options.listen);
    options.advertise = Some(format!("http://{}", options.listen));
    let copy = Node::start(options, listener).expect("it starts");
    let (client, end) = (Client::default(), Instant::now() + Duration::from_secs(60));
    loop {
        let (get, limits) = (axum::http::Method::GET, Limits::default());
        let answer = client.request(get, &url, Default::default(), "", limits);
        let answer = answer.await.expect("an answer");
        let said: Status = serde_json::from_slice(&answer.body).expect("a status");
        let refused = |id| trouble(&said, id).contains("is already connected");
        if refused(1) && refused(2) {
            assert_eq!(said.leader, None);
            break;
        }
        assert!(Instant::now() < end, "{said:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    copy.stop().await;
    assert_eq!(cluster.get(3, "x?read=follower").await.body, "1");
}

/// What it had acknowledged since is gone there, and an operator has to hear that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_directory_that_is_put_back_is_noticed() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let old = leader % 3 + 1;
    cluster.stop(old).await;
    let (data, kept) = (cluster.data(old), cluster.path.join("old"));
    copy(&data, &kept);
    cluster.start(old);
    cluster.leader().await;
    // Without the third node, the leader can commit the write only by the acknowledgement of this one.
    let third = old % 3 + 1;
    cluster.stop(third).await;
    assert_eq!(cluster.put(leader, "x", b"1").await.status, 200);
    cluster.start(third);
    cluster.leader().await;
    cluster.stop(old).await;
    std::fs::remove_dir_all(&data).expect("it was there");
    std::fs::rename(&kept, &data).expect("it is put back");
    cluster.start(old);
    let noticed = |status: &Status| trouble(status, old).contains("it has lost entries");
    cluster.wait_for_status(leader, "noticed", noticed).await;
}
