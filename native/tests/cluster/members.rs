//! Nodes that were removed: they stay away, say so, and are forgotten (thesis 4.2.2).

use super::founding::{serves_nobody, until_out};
use crate::common::{Cluster, problem, wait_until};
use raftwerk_net::client::Response;
use raftwerk_server::options::ClusterInfo;
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::client::{Problem, Status};
use std::collections::BTreeMap;

/// Four places; three nodes are the first members, and the fourth is to join them.
async fn three_of_four() -> Cluster {
    let mut cluster = Cluster::new(4);
    for id in 1..=3 {
        cluster.start_with(first(&cluster, id));
    }
    cluster.leader_of(&[1, 2, 3]).await;
    cluster
}

/// What one of the first three is started with.
fn first(cluster: &Cluster, id: u64) -> NodeOptions {
    let mut options = cluster.stable_options(id);
    options.initial_cluster.pop();
    options
}

/// What node 4 is started with, each time.
fn joining(cluster: &Cluster) -> NodeOptions {
    let mut options = cluster.options(4);
    options.initial_cluster.clear();
    options.join = vec![cluster.url(1).to_string(), cluster.url(2).to_string()];
    options.advertise = Some(cluster.url(4).to_string());
    options.cluster_info = Some(ClusterInfo {
        founders: vec![1, 2, 3],
        urls: cluster.urls[..3].to_vec(),
    });
    options
}

/// Asks for a change of members until it is done.
pub async fn change(cluster: &Cluster, id: u64, body: &str) -> Response {
    let send = || cluster.client(id).post("/v1/cluster/members", body);
    wait_until(send, |response| response.status == 200).await
}

async fn until(cluster: &Cluster, id: u64, accept: impl Fn(&Status) -> bool) -> Status {
    cluster.wait_for_status(id, "membership", accept).await
}

fn names(status: &Status, id: u64) -> bool {
    status.members.iter().any(|member| member.id == id)
}

/// Where a node keeps that others are reached.
fn addresses(cluster: &Cluster, id: u64) -> BTreeMap<u64, String> {
    let path = cluster.path.join(format!("node-{id}/addresses.json"));
    let text = std::fs::read(path).unwrap_or_else(|_| b"{}".to_vec());
    serde_json::from_slice(&text).expect("addresses")
}

/// Waits until nobody of the first three keeps an address of node 4.
async fn until_forgotten(cluster: &Cluster) {
    let known = async || [1, 2, 3].map(|id| addresses(cluster, id));
    wait_until(known, |all| all.iter().all(|one| !one.contains_key(&4))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_stays_away_for_good() {
    let mut cluster = three_of_four().await;
    cluster.start_with(joining(&cluster));
    until(&cluster, 4, |status| names(status, 4)).await;
    // Unless node 1 leads, it may learn of node 4 later than node 4 itself.
    until(&cluster, 1, |_| addresses(&cluster, 1).contains_key(&4)).await;
    let remove = || cluster.client(1).delete("/v1/cluster/members/4");
    wait_until(remove, |response| response.status == 200).await;
    let status = until(&cluster, 4, |status| status.removed).await;
    assert!(!names(&status, 4), "{status:?}");
    until_forgotten(&cluster).await;
    until_out(&cluster, 4, "was removed").await;
    serves_nobody(&cluster, 4, "removed", "start a new node").await;

    // Started as ever, it does not ask to be taken in.
    cluster.stop(4).await;
    cluster.start_with(joining(&cluster));
    assert!(cluster.status(4).await.removed, "from the start");
    until_out(&cluster, 4, "was removed").await;
    serves_nobody(&cluster, 4, "removed", "start a new node").await;
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    change(&cluster, 2, r#"{"do":"demote","id":3}"#).await;
    let status = cluster.status(1).await;
    assert!(!names(&status, 4) && cluster.status(4).await.removed);

    // Its id is used, whoever leads and however often that one was started since.
    for restarted in [1, 2, 3] {
        cluster.stop(restarted).await;
        cluster.start_with(first(&cluster, restarted));
        cluster.leader_of(&[1, 2, 3]).await;
        let add = format!(r#"{{"do":"add","id":4,"url":"{}"}}"#, cluster.url(4));
        let path = "/v1/cluster/members";
        let refused = cluster.client(3).post(path, add.as_bytes()).await;
        assert_eq!(refused.status, 409, "{refused:?}");
        let reported: Problem = serde_json::from_slice(&refused.body).expect("a problem");
        assert_eq!(reported.kind, "id_used", "{reported:?}");
    }
}

/// A node that missed both its coming and its going knows it from the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_joins_learns_which_ids_were_used() {
    let mut cluster = three_of_four().await;
    for change_of_nine in [
        r#"{"do":"add","id":9,"url":"http://127.0.0.1:1"}"#,
        r#"{"do":"remove","id":9}"#,
    ] {
        change(&cluster, 1, change_of_nine).await;
    }
    // The log of a new node begins with a snapshot.
    for value in 0..40 {
        assert_eq!(
            cluster
                .put(1, "x", format!("{value}").as_bytes())
                .await
                .status,
            200
        );
    }
    cluster.start_with(joining(&cluster));
    let knows = |status: &Status| status.used_ids == [[1, 4], [9, 9]];
    until(&cluster, 4, knows).await;
}

/// It is told of its removal when it is back, long after the others have forgotten it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_down_when_it_was_removed_is_notified_when_it_is_back() {
    let mut cluster = Cluster::started(4).await;
    cluster.stop(4).await;
    change(&cluster, 1, r#"{"do":"remove","id":4}"#).await;
    until_forgotten(&cluster).await;
    cluster.start(4);
    until(&cluster, 4, |status| status.removed).await;
    until_forgotten(&cluster).await;
    cluster.leader_of(&[1, 2, 3]).await;
}

/// More ids come and go than a node knows others at a time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_are_gone_take_nobodys_place() {
    let cluster = Cluster::started(1).await;
    for id in 2..=80 {
        change(
            &cluster,
            1,
            &format!(r#"{{"do":"add","id":{id},"url":"http://127.0.0.1:1"}}"#),
        )
        .await;
        change(&cluster, 1, &format!(r#"{{"do":"remove","id":{id}}}"#)).await;
    }
    wait_until(async || addresses(&cluster, 1), BTreeMap::is_empty).await;
}

fn addition(id: u64, port: u16) -> String {
    format!(r#"{{"do":"add","id":{id},"url":"http://127.0.0.1:{port}"}}"#)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_conflicting_additions_one_is_rejected() {
    let cluster = Cluster::started(3).await;
    for (additions, kind) in [
        ([(4, 1), (4, 2)], "id_in_use"),
        ([(5, 3), (6, 3)], "url_in_use"),
    ] {
        let add = |at: usize| {
            let body = addition(additions[at].0, additions[at].1);
            cluster
                .client(at as u64 + 1)
                .post("/v1/cluster/members", &body)
        };
        let responses: [Response; 2] = tokio::join!(add(0), add(1)).into();
        let winner = usize::from(responses[0].status != 200);
        assert_eq!(responses[winner].status, 200, "{responses:?}");
        assert_eq!(problem(&responses[1 - winner]).kind, kind);
        let (id, port) = additions[winner];
        let url = format!("http://127.0.0.1:{port}");
        for node in cluster.ids() {
            let lists =
                |status: &Status| status.members.iter().any(|it| it.id == id && it.url == url);
            until(&cluster, node, lists).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_missed_an_addition_knows_its_url() {
    let mut cluster = Cluster::started(1).await;
    change(&cluster, 1, &addition(2, 1)).await;
    cluster.stop(1).await;
    // Only the replicated state is left.
    let _ = std::fs::remove_file(cluster.data(1).join("addresses.json"));
    cluster.start(1);
    cluster.leader().await;
    let other = cluster
        .client(1)
        .post("/v1/cluster/members", &addition(2, 2));
    assert_eq!(problem(&other.await).kind, "id_in_use");
    assert_eq!(cluster.status(1).await.members[1].url, "http://127.0.0.1:1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_etcd_additions_get_different_ids() {
    let cluster = Cluster::started(1).await;
    let add = |port: u16| {
        let body = format!(r#"{{"peerURLs":["http://127.0.0.1:{port}"]}}"#);
        cluster.client(1).post("/v3/cluster/member/add", &body)
    };
    let (first, second) = tokio::join!(add(1), add(2));
    assert!(
        first.status == 200 && second.status == 200,
        "{first:?} {second:?}"
    );
    assert_eq!(cluster.status(1).await.members.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn additions_that_wait_for_an_election_do_not_share_a_url() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let followers = [leader % 3 + 1, (leader + 1) % 3 + 1];
    cluster.stop(leader).await;
    let add = |at: usize| {
        let (client, body) = (cluster.client(followers[at]), addition(4 + at as u64, 1));
        async move {
            let is_final = |response: &Response| {
                response.status == 200 || problem(response).kind == "url_in_use"
            };
            let send = || client.post("/v1/cluster/members", &body);
            wait_until(send, is_final).await.status.as_u16()
        }
    };
    let mut statuses: [u16; 2] = tokio::join!(add(0), add(1)).into();
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 409]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_concurrent_etcd_additions_of_one_url_one_is_rejected() {
    let cluster = Cluster::started(1).await;
    let add = |is_learner: bool| {
        let body = format!(r#"{{"peerURLs":["http://127.0.0.1:1"],"isLearner":{is_learner}}}"#);
        cluster.client(1).post("/v3/cluster/member/add", &body)
    };
    let (first, second) = tokio::join!(add(true), add(false));
    assert!(
        (first.status == 200) != (second.status == 200),
        "{first:?} {second:?}"
    );
    assert_eq!(cluster.status(1).await.members.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_expect_a_new_learner_is_not_ready_while_a_voter_is_down() {
    let mut cluster = three_of_four().await;
    cluster.stop(3).await;
    let mut options = joining(&cluster);
    options.placement.expect = Some(3);
    cluster.start_with(options);
    cluster.leader_of(&[1, 2, 4]).await;
    let client = cluster.client(4);
    let names_voter = |response: &Response| {
        assert_ne!(response.status, 200);
        problem(response).detail.contains("voter 3 is unreachable")
    };
    wait_until(|| client.get("/readyz"), names_voter).await;
    cluster.start_with(first(&cluster, 3));
    wait_until(|| client.get("/readyz"), |response| response.status == 200).await;
}
