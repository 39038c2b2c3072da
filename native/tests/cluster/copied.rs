//! Copies of a data directory: one that runs beside the original, and an old one that is put back.

use super::damage::{contents, folder, until};
use super::rig::Rig;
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
    let mut rig = Rig::started(3).await;
    assert_eq!(rig.put(1, "x", b"1").await.status, 200);
    rig.stop(3).await;
    let mut options = rig.options(3);
    options.data = rig.path.join("copy");
    copy(&folder(&rig, 3), &options.data);
    rig.start(3).expect("it starts");
    rig.leader().await;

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
    assert_eq!(rig.get(3, "x?read=follower").await.body, "1");
}

/// What it had acknowledged since is gone there, and an operator has to hear that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_directory_that_is_put_back_is_noticed() {
    let mut rig = Rig::started(3).await;
    let leader = rig.leader().await;
    let old = leader % 3 + 1;
    rig.stop(old).await;
    let (data, kept) = (folder(&rig, old), rig.path.join("old"));
    copy(&data, &kept);
    rig.start(old).expect("it starts");
    rig.leader().await;
    // Without the third node, the leader can commit the write only by the acknowledgement of this one.
    let third = old % 3 + 1;
    rig.stop(third).await;
    assert_eq!(rig.put(leader, "x", b"1").await.status, 200);
    rig.start(third).expect("it starts");
    rig.leader().await;
    rig.stop(old).await;
    std::fs::remove_dir_all(&data).expect("it was there");
    std::fs::rename(&kept, &data).expect("it is put back");
    rig.start(old).expect("it starts");
    let noticed = |status: &Status| trouble(status, old).contains("it has lost entries");
    until(&rig, leader, "noticed", noticed).await;
}
