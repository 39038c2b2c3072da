//! Which nodes may begin a cluster, and what a node says that takes no part in one: an empty directory
//! must not become a second cluster beside the one that it forgot (trap D9). These tests are about
//! connections, files and answers; the simulator's `joining` profile covers the rules.

use super::damage::{joining, options};
use crate::common::{Cluster, problem, wait_until};
use axum::http::Method;
use raftwerk_server::options::ClusterInfo;
use std::time::{Duration, Instant};

/// Waits until each of two nodes has asked the other for its vote several times. One answer would have
/// made a majority.
async fn ignore_each_other(cluster: &Cluster, nodes: [u64; 2]) {
    let sent = |id, kind| cluster.messages_sent(id, kind);
    let end = Instant::now() + Duration::from_secs(60);
    for id in nodes {
        let before = sent(id, "PreVote").await;
        while sent(id, "PreVote").await < before + 3 {
            assert_eq!(cluster.status(id).await.term, 0, "node {id} got a vote");
            assert!(Instant::now() < end, "node {id} asks for no votes");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    for id in nodes {
        assert_eq!(sent(id, "PreVoteReply").await, 0, "node {id} answered");
        assert_eq!(cluster.status(id).await.term, 0);
    }
}

/// Fires the election timer of a node, which must not begin an election then.
async fn does_not_campaign(cluster: &Cluster, id: u64) {
    let time_out = format!(r#"{{"fault":"time_out","node":{id}}}"#);
    cluster.chaos(id, &time_out).await;
    // The event loop answers this after the timer has fired.
    let status = cluster.status(id).await;
    let state = (status.role.as_str(), status.term, status.leader);
    assert_eq!(state, ("follower", 0, None), "{status:?}");
}

/// Waits until a node says why it takes no part.
pub async fn until_out(cluster: &Cluster, id: u64, words: &str) {
    let read = || cluster.get(id, "x?read=stale");
    wait_until(read, |response| {
        response.status == 503 && problem(response).detail.contains(words)
    })
    .await;
}

/// Every kind of request is refused for this reason, which names what to look at.
pub async fn serves_nobody(cluster: &Cluster, id: u64, kind: &str, words: &str) {
    let change = r#"{"do":"promote","id":2}"#;
    let requests = [
        (Method::GET, "/v1/kv/precious", ""),
        (Method::GET, "/v1/kv/precious?read=stale", ""),
        (Method::GET, "/v1/kv/precious?read=follower", ""),
        (Method::GET, "/v1/kv/precious?read=quorum", ""),
        (Method::GET, "/v1/kv?read=stale", ""),
        (Method::PUT, "/v1/kv/precious", ""),
        (Method::DELETE, "/v1/kv/precious", ""),
        (Method::POST, "/v1/sessions", ""),
        (Method::POST, "/v1/cluster/transfer", ""),
        (Method::POST, "/v1/cluster/members", change),
        (Method::DELETE, "/v1/cluster/members/2", ""),
    ];
    for (method, path, body) in requests {
        let answer = cluster.client(id).send(method, path, body.as_bytes()).await;
        assert_eq!(answer.status, 503, "{path}");
        let why = problem(&answer);
        assert_eq!(why.kind, kind, "{path}: {}", why.detail);
        assert!(why.detail.contains(words), "{}", why.detail);
    }
    let outside = cluster.status(id).await.outside;
    assert!(outside.is_some_and(|why| why.contains(words)));
}

async fn empty(cluster: &mut Cluster, id: u64) {
    cluster.stop(id).await;
    std::fs::remove_dir_all(cluster.data(id)).expect("it was there");
}

/// Two of three lose their directories and are started as ever, while the third runs, while it is
/// down, and again. Nobody is told that there is no such key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_majority_of_emptied_disks_founds_no_second_cluster() {
    let mut cluster = Cluster::started(3).await;
    assert_eq!(cluster.put(1, "precious", b"data").await.status, 200);
    cluster
        .wait_for_status(1, "applied", |status| status.revision == 2)
        .await;
    for id in [2, 3] {
        empty(&mut cluster, id).await;
    }
    for _ in 0..2 {
        for id in [2, 3] {
            cluster.start(id);
        }
        for id in [2, 3] {
            until_out(&cluster, id, "node 1 met it").await;
        }
        for id in [2, 3] {
            does_not_campaign(&cluster, id).await;
            serves_nobody(&cluster, id, "empty_disk", "node 1").await;
        }
        for id in [2, 3] {
            cluster.stop(id).await;
        }
    }
    assert_eq!(cluster.get(1, "precious?read=stale").await.body, "data");

    // They know it also when nobody is there to say it.
    cluster.stop(1).await;
    for id in [2, 3] {
        cluster.start(id);
    }
    for id in [2, 3] {
        until_out(&cluster, id, "node 1 met it").await;
        empty(&mut cluster, id).await;
    }
    for id in [2, 3] {
        cluster.start(id);
    }
    ignore_each_other(&cluster, [2, 3]).await;
    for id in [2, 3] {
        until_out(&cluster, id, "waits for node 1:").await;
        serves_nobody(&cluster, id, "waiting_for_members", "node 1").await;
    }
    cluster.start(1);
    for id in [2, 3] {
        until_out(&cluster, id, "node 1 met it").await;
    }
}

/// Three voters and a key. Node 1 is the only first member, and the others have joined it.
async fn grown() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.start_with(options(&cluster, 1, &[1]));
    cluster.leader_of(&[1]).await;
    for id in [2, 3] {
        let cluster_info = ClusterInfo {
            founders: vec![1],
            urls: cluster.urls[..id as usize - 1].to_vec(),
        };
        let options = joining(&cluster, id, &[1], Some(cluster_info));
        cluster.start_with(options);
        let promote = format!("{{\"do\":\"promote\",\"id\":{id}}}");
        super::members::change(&cluster, 1, &promote).await;
    }
    assert_eq!(cluster.put(1, "precious", b"data").await.status, 200);
    cluster
}

/// The wiped node does not know the later members, so they must connect and report its old disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_only_first_member_with_an_emptied_disk_founds_no_second_cluster() {
    let mut cluster = grown().await;
    empty(&mut cluster, 1).await;
    cluster.start_with(options(&cluster, 1, &[1]));
    until_out(&cluster, 1, "met it with other data").await;
    serves_nobody(&cluster, 1, "empty_disk", "forgot.json").await;
    let members = cluster.client(1).get("/v1/cluster/members");
    assert_eq!(members.await.status, 503);
    cluster.leader_of(&[2, 3]).await;
    assert_eq!(cluster.get(2, "precious").await.body, "data");
}

/// The only initial member is wiped while the others are down, so it bootstraps again. It stops when
/// they return, also after a restart, unless an operator overrides that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_cluster_ends_when_the_first_one_is_back() {
    let mut cluster = grown().await;
    for id in [2, 3] {
        cluster.stop(id).await;
    }
    empty(&mut cluster, 1).await;
    for _ in 0..2 {
        cluster.start_with(options(&cluster, 1, &[1]));
        cluster.leader_of(&[1]).await;
        assert_eq!(cluster.put(1, "second", b"1").await.status, 200);
        cluster.stop(1).await;
    }
    cluster.start_with(options(&cluster, 1, &[1]));
    cluster.leader_of(&[1]).await;
    for id in [2, 3] {
        let again = joining(&cluster, id, &[1], None);
        cluster.start_with(again);
    }
    until_out(&cluster, 1, "met it with other data").await;
    serves_nobody(&cluster, 1, "empty_disk", "forgot.json").await;
    let members = cluster.client(1).get("/v1/cluster/members");
    assert_eq!(members.await.status, 503);
    assert_eq!(cluster.status(1).await.leader, None);
    let health = cluster.client(1).get("/healthz").await;
    assert_eq!(health.status, 200);
    cluster.leader_of(&[2, 3]).await;
    assert_eq!(cluster.get(2, "precious").await.body, "data");

    for id in 1..=3 {
        cluster.stop(id).await;
    }
    std::fs::remove_file(cluster.data(1).join("forgot.json")).expect("it was there");
    cluster.start_with(options(&cluster, 1, &[1]));
    cluster.leader_of(&[1]).await;
    assert_eq!(cluster.get(1, "second").await.body, "1");
}

/// They are told to begin without the node that knows them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn emptied_disks_with_other_first_members_found_no_second_cluster() {
    let mut cluster = Cluster::started(3).await;
    for id in [2, 3] {
        empty(&mut cluster, id).await;
    }
    for id in [2, 3] {
        cluster.start_with(options(&cluster, id, &[2, 3]));
    }
    for id in [2, 3] {
        until_out(&cluster, id, "node 1 met it").await;
    }
}

/// "No members" would be wrong.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_does_not_know_the_members_says_so() {
    let mut cluster = Cluster::new(2);
    let cluster_info = ClusterInfo {
        founders: vec![1],
        urls: cluster.urls[..1].to_vec(),
    };
    let second = joining(&cluster, 2, &[1], Some(cluster_info));
    cluster.start_with(second);
    let path = "/v1/cluster/members";
    let answer = cluster.client(2).get(path).await;
    assert_eq!(answer.status, 503);
    assert_eq!(problem(&answer).kind, "starting");
}

/// The first start needs all first members, at whatever time each comes, and may be repeated with an
/// empty directory as long as one was missing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_begins_when_all_first_members_have_met() {
    let mut cluster = Cluster::new(3);
    for id in [1, 2] {
        cluster.start(id);
    }
    for id in [1, 2] {
        until_out(&cluster, id, "waits for node 3:").await;
    }
    // Who was never met does not need an upgrade.
    let said = cluster.status(1).await;
    let [one, _, three] = &said.members[..] else {
        panic!("{said:?}");
    };
    assert_eq!((said.level, three.level), (one.level, 0), "{said:?}");
    let trouble = three.trouble.as_deref().unwrap_or_default();
    assert!(trouble.starts_with("never connected"), "{trouble}");
    ignore_each_other(&cluster, [1, 2]).await;
    serves_nobody(&cluster, 1, "waiting_for_members", "node 3").await;
    empty(&mut cluster, 2).await;
    for id in [2, 3] {
        cluster.start(id);
    }
    cluster.leader().await;
    assert_eq!(cluster.put(2, "x", b"1").await.status, 200);

    // All are emptied on purpose, one after the other: a new cluster.
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    for id in 1..=3 {
        std::fs::remove_dir_all(cluster.data(id)).expect("it was there");
        cluster.start(id);
    }
    cluster.leader().await;
    assert_eq!(cluster.get(1, "x").await.status, 404);
}
