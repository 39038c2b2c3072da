//! Which nodes may begin a cluster, and what a node says that takes no part in one: an empty directory
//! must not become a second cluster beside the one that it forgot (trap D9). These tests are about
//! connections, files and answers; the rules have a storm (`lab/src/joining.rs`).

use super::damage::{folder, joining, options, until};
use super::faults::metric;
use super::rig::{Rig, problem};
use axum::http::Method;
use raftwerk_server::options::ClusterInfo;
use std::time::{Duration, Instant};

/// Waits until each of two nodes has asked the other for its vote several times. One answer would have
/// made a majority.
async fn ignore_each_other(rig: &Rig, nodes: [u64; 2]) {
    let sent = async |id: u64, kind: &str| {
        let name = format!(r#"raftwerk_messages_sent_total{{node="{id}",kind="{kind}"}}"#);
        metric(rig, id, &name).await
    };
    let end = Instant::now() + Duration::from_secs(60);
    for id in nodes {
        let before = sent(id, "PreVote").await;
        while sent(id, "PreVote").await < before + 3 {
            assert_eq!(rig.status(id).await.term, 0, "node {id} got a vote");
            assert!(Instant::now() < end, "node {id} asks for no votes");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    for id in nodes {
        assert_eq!(sent(id, "PreVoteReply").await, 0, "node {id} answered");
        assert_eq!(rig.status(id).await.term, 0);
    }
}

/// Fires the election timer of a node, which must not begin an election then.
async fn does_not_campaign(rig: &Rig, id: u64) {
    let time_out = format!(r#"{{"fault":"time_out","node":{id}}}"#);
    rig.chaos(id, &time_out).await;
    // The event loop answers this after the timer has fired.
    let status = rig.status(id).await;
    let state = (status.role.as_str(), status.term, status.leader);
    assert_eq!(state, ("follower", 0, None), "{status:?}");
}

/// Waits until a node says why it takes no part.
async fn until_out(rig: &Rig, id: u64, words: &str) {
    let end = Instant::now() + Duration::from_secs(60);
    loop {
        let answer = rig.get(id, "x?read=stale").await;
        if answer.status == 503 && problem(&answer).detail.contains(words) {
            return;
        }
        assert!(Instant::now() < end, "{words}: {answer:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Every kind of request is refused for this reason, which names what to look at.
async fn serves_nobody(rig: &Rig, id: u64, kind: &str, words: &str) {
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
        let answer = rig.send(id, method, path, &[], body.as_bytes()).await;
        let answer = answer.expect("answers");
        assert_eq!(answer.status, 503, "{path}");
        let why = problem(&answer);
        assert_eq!(why.kind, kind, "{path}: {}", why.detail);
        assert!(why.detail.contains(words), "{}", why.detail);
    }
    let outside = rig.status(id).await.outside;
    assert!(outside.is_some_and(|why| why.contains(words)));
}

async fn empty(rig: &mut Rig, id: u64) {
    rig.stop(id).await;
    std::fs::remove_dir_all(folder(rig, id)).expect("it was there");
}

/// Two of three lose their directories and are started as ever, while the third runs, while it is
/// down, and again. Nobody is told that there is no such key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_majority_of_emptied_disks_founds_no_second_cluster() {
    let mut rig = Rig::started(3).await;
    assert_eq!(rig.put(1, "precious", b"data").await.status, 200);
    until(&rig, 1, "applied", |status| status.revision == 2).await;
    for id in [2, 3] {
        empty(&mut rig, id).await;
    }
    for _ in 0..2 {
        for id in [2, 3] {
            rig.start(id).expect("it starts");
        }
        for id in [2, 3] {
            until_out(&rig, id, "node 1 met it").await;
        }
        for id in [2, 3] {
            does_not_campaign(&rig, id).await;
            serves_nobody(&rig, id, "empty_disk", "node 1").await;
        }
        for id in [2, 3] {
            rig.stop(id).await;
        }
    }
    assert_eq!(rig.get(1, "precious?read=stale").await.body, "data");

    // They know it also when nobody is there to say it.
    rig.stop(1).await;
    for id in [2, 3] {
        rig.start(id).expect("it starts");
    }
    for id in [2, 3] {
        until_out(&rig, id, "node 1 met it").await;
        empty(&mut rig, id).await;
    }
    for id in [2, 3] {
        rig.start(id).expect("it starts");
    }
    ignore_each_other(&rig, [2, 3]).await;
    for id in [2, 3] {
        until_out(&rig, id, "waits for node 1:").await;
        serves_nobody(&rig, id, "waiting_for_members", "node 1").await;
    }
    rig.start(1).expect("it starts");
    for id in [2, 3] {
        until_out(&rig, id, "node 1 met it").await;
    }
}

/// Three voters and a key. Node 1 is the only first member, and the others have joined it.
async fn grown() -> Rig {
    let mut rig = Rig::new(3);
    rig.start_with(options(&rig, 1, &[1])).expect("it starts");
    rig.leader_of(&[1]).await;
    for id in [2, 3] {
        let cluster_info = ClusterInfo {
            founders: vec![1],
            urls: rig.urls[..id as usize - 1].to_vec(),
        };
        let options = joining(&rig, id, &[1], Some(cluster_info));
        rig.start_with(options).expect("it starts");
        let promote = format!("{{\"do\":\"promote\",\"id\":{id}}}");
        let end = Instant::now() + Duration::from_secs(60);
        loop {
            let path = "/v1/cluster/members";
            let done = rig.send(1, Method::POST, path, &[], promote.as_bytes());
            let done = done.await.expect("answers");
            if done.status == 200 {
                break;
            }
            assert!(Instant::now() < end, "{done:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    assert_eq!(rig.put(1, "precious", b"data").await.status, 200);
    rig
}

/// The others are no first members, so it does not know them: they say that they know it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_only_first_member_with_an_emptied_disk_founds_no_second_cluster() {
    let mut rig = grown().await;
    empty(&mut rig, 1).await;
    rig.start_with(options(&rig, 1, &[1])).expect("it starts");
    until_out(&rig, 1, "met it with other data").await;
    serves_nobody(&rig, 1, "empty_disk", "forgot.json").await;
    let members = rig.send(1, Method::GET, "/v1/cluster/members", &[], b"");
    assert_eq!(members.await.expect("answers").status, 503);
    rig.leader_of(&[2, 3]).await;
    assert_eq!(rig.get(2, "precious").await.body, "data");
}

/// Nobody is there to say it, so it begins. It stops when the others are back, also in a later life,
/// and an operator can decide for it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_cluster_ends_when_the_first_one_is_back() {
    let mut rig = grown().await;
    for id in [2, 3] {
        rig.stop(id).await;
    }
    empty(&mut rig, 1).await;
    for _ in 0..2 {
        rig.start_with(options(&rig, 1, &[1])).expect("it starts");
        rig.leader_of(&[1]).await;
        assert_eq!(rig.put(1, "second", b"1").await.status, 200);
        rig.stop(1).await;
    }
    rig.start_with(options(&rig, 1, &[1])).expect("it starts");
    rig.leader_of(&[1]).await;
    for id in [2, 3] {
        let again = joining(&rig, id, &[1], None);
        rig.start_with(again).expect("it starts");
    }
    until_out(&rig, 1, "met it with other data").await;
    serves_nobody(&rig, 1, "empty_disk", "forgot.json").await;
    assert_eq!(rig.status(1).await.leader, None);
    let health = rig.send(1, Method::GET, "/healthz", &[], b"").await;
    assert_eq!(health.expect("answers").status, 200);
    rig.leader_of(&[2, 3]).await;
    assert_eq!(rig.get(2, "precious").await.body, "data");

    for id in 1..=3 {
        rig.stop(id).await;
    }
    std::fs::remove_file(folder(&rig, 1).join("forgot.json")).expect("it was there");
    rig.start_with(options(&rig, 1, &[1])).expect("it starts");
    rig.leader_of(&[1]).await;
    assert_eq!(rig.get(1, "second").await.body, "1");
}

/// They are told to begin without the node that knows them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn emptied_disks_with_other_first_members_found_no_second_cluster() {
    let mut rig = Rig::started(3).await;
    for id in [2, 3] {
        empty(&mut rig, id).await;
    }
    for id in [2, 3] {
        rig.start_with(options(&rig, id, &[2, 3]))
            .expect("it starts");
    }
    for id in [2, 3] {
        until_out(&rig, id, "node 1 met it").await;
    }
}

/// "No members" would be wrong.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_does_not_know_the_members_says_so() {
    let mut rig = Rig::new(2);
    let cluster_info = ClusterInfo {
        founders: vec![1],
        urls: rig.urls[..1].to_vec(),
    };
    let second = joining(&rig, 2, &[1], Some(cluster_info));
    rig.start_with(second).expect("it starts");
    let path = "/v1/cluster/members";
    let answer = rig.send(2, Method::GET, path, &[], b"").await;
    let answer = answer.expect("answers");
    assert_eq!(answer.status, 503);
    assert_eq!(problem(&answer).kind, "starting");
}

/// The first start needs all first members, at whatever time each comes, and may be repeated with an
/// empty directory as long as one was missing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_begins_when_all_first_members_have_met() {
    let mut rig = Rig::new(3);
    for id in [1, 2] {
        rig.start(id).expect("it starts");
    }
    for id in [1, 2] {
        until_out(&rig, id, "waits for node 3:").await;
    }
    // Who was never met does not need an upgrade.
    let said = rig.status(1).await;
    let [one, _, three] = &said.members[..] else {
        panic!("{said:?}");
    };
    assert_eq!((said.level, three.level), (one.level, 0), "{said:?}");
    let trouble = three.trouble.as_deref().unwrap_or_default();
    assert!(trouble.starts_with("never connected"), "{trouble}");
    ignore_each_other(&rig, [1, 2]).await;
    serves_nobody(&rig, 1, "waiting_for_members", "node 3").await;
    empty(&mut rig, 2).await;
    for id in [2, 3] {
        rig.start(id).expect("it starts");
    }
    rig.leader().await;
    assert_eq!(rig.put(2, "x", b"1").await.status, 200);

    // All are emptied on purpose, one after the other: a new cluster.
    for id in 1..=3 {
        rig.stop(id).await;
    }
    for id in 1..=3 {
        std::fs::remove_dir_all(folder(&rig, id)).expect("it was there");
        rig.start(id).expect("it starts");
    }
    rig.leader().await;
    assert_eq!(rig.get(1, "x").await.status, 404);
}

/// A node that was removed says that, not "try again shortly".
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_says_that_it_was_removed() {
    let mut rig = Rig::started(3).await;
    let leader = rig.leader().await;
    let removed = leader % 3 + 1;
    let path = format!("/v1/cluster/members/{removed}");
    let done = rig.send(leader, Method::DELETE, &path, &[], b"").await;
    assert_eq!(done.expect("answers").status, 200);
    for _ in 0..2 {
        until_out(&rig, removed, "was removed").await;
        serves_nobody(&rig, removed, "removed", "start a new node").await;
        rig.stop(removed).await;
        rig.start(removed).expect("it starts");
    }
}
