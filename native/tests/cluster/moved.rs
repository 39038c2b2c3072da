//! Nodes that come back at another address, and nodes that were started unlike the others.

use crate::common::Cluster;
use raftwerk_launcher::Port;
use raftwerk_wire::client::{MemberStatus, Status};

fn member(status: &Status, id: u64) -> &MemberStatus {
    let mut members = status.members.iter();
    members.find(|member| member.id == id).expect("a member")
}

/// A node is started again at another address. The others learn it by its greeting, also one that
/// is started later with flags that still name the old address, and reach it there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_may_come_back_at_another_address() {
    let mut cluster = Cluster::started(3).await;
    cluster.put_with_retry(1, "x", "1").await;
    let flags_of_one = cluster.options(1);
    let mut moved = cluster.options(2);
    cluster.stop(2).await;
    let port = Port::of_node();
    moved.listen.set_port(port.number);
    let url = format!("http://{}", moved.listen);
    moved.advertise = Some(url.clone());
    cluster.start_with(moved);
    cluster.urls[1].1.clone_from(&url);
    for id in [1, 3] {
        let there = |status: &Status| {
            let member = member(status, 2);
            member.connected && member.url == url
        };
        cluster.wait_for_status(id, "moved", there).await;
    }
    cluster.leader().await;
    assert_eq!(cluster.get(2, "x?read=follower").await.body, "1");

    cluster.stop(1).await;
    cluster.start_with(flags_of_one);
    let there = |status: &Status| member(status, 2).connected && member(status, 2).url == url;
    cluster.wait_for_status(1, "known there", there).await;
    cluster.put_with_retry(1, "x", "2").await;
    assert_eq!(cluster.get(2, "x?read=follower").await.body, "2");
}

/// The flags that must be the same for all are compared, and who differs is named.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_was_started_with_another_autopilot_is_named_until_it_is_alike() {
    let mut cluster = Cluster::new(3);
    for id in [1, 2] {
        let mut options = cluster.options(id);
        options.autopilot = Some(3);
        cluster.start_with(options);
    }
    cluster.start(3);
    cluster.leader().await;
    let named = |status: &Status, id| {
        let trouble = member(status, id).trouble.as_deref();
        trouble.is_some_and(|why| why.contains("--autopilot off, --lease-reads off, not"))
    };
    for id in [1, 2] {
        let status = cluster
            .wait_for_status(id, "named", |status| named(status, 3))
            .await;
        assert!(!named(&status, 3 - id), "{status:?}");
    }
    let differs = |id: u64| {
        move |status: &Status| {
            let trouble = member(status, id).trouble.as_deref();
            trouble.is_some_and(|why| why.contains("other flags than node 3"))
        }
    };
    cluster.wait_for_status(3, "named", differs(1)).await;
    cluster.stop(3).await;
    let mut alike = cluster.options(3);
    alike.autopilot = Some(3);
    cluster.start_with(alike);
    for id in [1, 2] {
        let alike = |status: &Status| member(status, 3).connected && !named(status, 3);
        let status = cluster.wait_for_status(id, "alike", alike).await;
        assert_eq!(member(&status, 3).trouble, None);
    }
}
