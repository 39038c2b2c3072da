//! Member removal and addition. A removed node stays out, reports that, and is forgotten (thesis
//! 4.2.2).

use super::bootstrap::{assert_rejects_all_requests, wait_until_reads_are_rejected};
use crate::common::{Cluster, problem, wait_until};
use raftwerk_net::client::Response;
use raftwerk_server::options::ClusterInfo;
use raftwerk_server::options::NodeOptions;
use raftwerk_wire::client::{Problem, Status};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;

/// Reserves four nodes and starts the three initial members.
async fn three_nodes_and_a_free_address() -> Cluster {
    let mut cluster = Cluster::new(4);
    for id in 1..=3 {
        cluster.start_with(initial_options(&cluster, id));
    }
    cluster.leader_of(&[1, 2, 3]).await;
    cluster
}

/// The options of an initial member.
fn initial_options(cluster: &Cluster, id: u64) -> NodeOptions {
    let mut options = cluster.stable_options(id);
    // The list has all four reserved nodes, but node 4 is not an initial member.
    options.initial_cluster.pop();
    options
}

/// The options of node 4, which joins.
fn options_of_joining_node(cluster: &Cluster) -> NodeOptions {
    let mut options = cluster.options(4);
    options.initial_cluster.clear();
    options.join = vec![cluster.url(1).to_string(), cluster.url(2).to_string()];
    options.advertise = Some(cluster.url(4).to_string());
    options.cluster_info = Some(ClusterInfo {
        initial_members: vec![NodeId(1), NodeId(2), NodeId(3)],
        urls: cluster.urls[..3].to_vec(),
    });
    options
}

/// Retries a membership change until it succeeds.
pub async fn change(cluster: &Cluster, id: u64, body: &str) -> Response {
    let send = || cluster.client(id).post("/v1/cluster/members", body);
    wait_until(send, |response| response.status == 200).await
}

async fn wait_for_membership(
    cluster: &Cluster,
    id: u64,
    accept: impl Fn(&Status) -> bool,
) -> Status {
    cluster.wait_for_status(id, "membership", accept).await
}

fn lists_member(status: &Status, id: u64) -> bool {
    status.members.iter().any(|member| member.id == NodeId(id))
}

/// The peer addresses that a node has stored.
fn addresses(cluster: &Cluster, id: u64) -> BTreeMap<u64, String> {
    let path = cluster.path.join(format!("node-{id}/addresses.json"));
    let text = std::fs::read(path).unwrap_or_else(|_| b"{}".to_vec());
    serde_json::from_slice(&text).expect("addresses")
}

/// Waits until no initial member stores an address for node 4.
async fn wait_until_peers_forget_node_4(cluster: &Cluster) {
    let known = async || [1, 2, 3].map(|id| addresses(cluster, id));
    wait_until(known, |all| {
        all.iter().all(|stored| !stored.contains_key(&4))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_cannot_rejoin() {
    let mut cluster = three_nodes_and_a_free_address().await;
    cluster.start_with(options_of_joining_node(&cluster));
    wait_for_membership(&cluster, 4, |status| lists_member(status, 4)).await;
    // Unless node 1 leads, it may learn of node 4 later than node 4 itself.
    wait_for_membership(&cluster, 1, |_| addresses(&cluster, 1).contains_key(&4)).await;
    let remove = || cluster.client(1).delete("/v1/cluster/members/4");
    wait_until(remove, |response| response.status == 200).await;
    let status = wait_for_membership(&cluster, 4, |status| status.removed).await;
    assert!(!lists_member(&status, 4), "{status:?}");
    wait_until_peers_forget_node_4(&cluster).await;
    wait_until_reads_are_rejected(&cluster, 4, "was removed").await;
    assert_rejects_all_requests(&cluster, 4, "removed", "start a new node").await;

    // Restarted with its usual flags, it does not try to rejoin.
    cluster.stop(4).await;
    cluster.start_with(options_of_joining_node(&cluster));
    assert!(cluster.status(4).await.removed, "from the start");
    wait_until_reads_are_rejected(&cluster, 4, "was removed").await;
    assert_rejects_all_requests(&cluster, 4, "removed", "start a new node").await;
    assert_eq!(cluster.put(1, "x", b"1").await.status, 200);
    change(&cluster, 2, r#"{"do":"demote","id":3}"#).await;
    let status = cluster.status(1).await;
    assert!(!lists_member(&status, 4) && cluster.status(4).await.removed);

    // Its ID stays used, across leader changes and restarts.
    for restarted in [1, 2, 3] {
        cluster.stop(restarted).await;
        cluster.start_with(initial_options(&cluster, restarted));
        cluster.leader_of(&[1, 2, 3]).await;
        let add = format!(r#"{{"do":"add","id":4,"url":"{}"}}"#, cluster.url(4));
        let path = "/v1/cluster/members";
        let rejected = cluster.client(3).post(path, add.as_bytes()).await;
        assert_eq!(rejected.status, 409, "{rejected:?}");
        let reported: Problem = serde_json::from_slice(&rejected.body).expect("a problem");
        assert_eq!(reported.kind, "id_used", "{reported:?}");
    }
}

/// Node 9 is added and removed before node 4 joins. Node 4 must still learn that ID 9 is used.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_node_learns_used_ids() {
    let mut cluster = three_nodes_and_a_free_address().await;
    for change_of_nine in [
        r#"{"do":"add","id":9,"url":"http://127.0.0.1:1"}"#,
        r#"{"do":"remove","id":9}"#,
    ] {
        change(&cluster, 1, change_of_nine).await;
    }
    // Follow those changes with ordinary writes, so that node 4 has more to catch up on.
    for value in 0..40 {
        assert_eq!(
            cluster
                .put(1, "x", format!("{value}").as_bytes())
                .await
                .status,
            200
        );
    }
    cluster.start_with(options_of_joining_node(&cluster));
    // Used IDs are listed as inclusive intervals.
    let knows_used_ids = |status: &Status| status.used_ids == [[1, 4], [9, 9]];
    wait_for_membership(&cluster, 4, knows_used_ids).await;
}

/// The node learns of its removal when it returns, even after its peers have forgotten its address.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_removed_while_down_is_notified() {
    let mut cluster = Cluster::started(4).await;
    cluster.stop(4).await;
    change(&cluster, 1, r#"{"do":"remove","id":4}"#).await;
    wait_until_peers_forget_node_4(&cluster).await;
    cluster.start(4);
    wait_for_membership(&cluster, 4, |status| status.removed).await;
    wait_until_peers_forget_node_4(&cluster).await;
    cluster.leader_of(&[1, 2, 3]).await;
}

/// Adds and removes more IDs than fit in a node's peer table.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_nodes_free_their_peer_slots() {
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

/// The request that adds node `id` with a URL on this local port.
fn add_node_at_port(id: u64, port: u16) -> String {
    format!(r#"{{"do":"add","id":{id},"url":"http://127.0.0.1:{port}"}}"#)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_conflicting_additions_one_is_rejected() {
    let cluster = Cluster::started(3).await;
    // Each addition is `(ID, port)`. The pairs conflict in their ID and in their URL.
    for (additions, kind) in [
        ([(4, 1), (4, 2)], "id_in_use"),
        ([(5, 3), (6, 3)], "url_in_use"),
    ] {
        let add = |index: usize| {
            let (id, port) = additions[index];
            let body = add_node_at_port(id, port);
            cluster
                .client(index as u64 + 1)
                .post("/v1/cluster/members", &body)
        };
        let responses: [Response; 2] = tokio::join!(add(0), add(1)).into();
        let winner = if responses[0].status == 200 { 0 } else { 1 };
        assert_eq!(responses[winner].status, 200, "{responses:?}");
        assert_eq!(problem(&responses[1 - winner]).kind, kind);
        let (id, port) = additions[winner];
        let url = format!("http://127.0.0.1:{port}");
        for node in cluster.ids() {
            let lists = |status: &Status| {
                status
                    .members
                    .iter()
                    .any(|listed| listed.id == NodeId(id) && listed.url == url)
            };
            wait_for_membership(&cluster, node, lists).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_missed_an_addition_knows_its_url() {
    let mut cluster = Cluster::started(1).await;
    change(&cluster, 1, &add_node_at_port(2, 1)).await;
    cluster.stop(1).await;
    // Delete the node's own record of addresses, so that only the replicated state has the URL of
    // node 2. Adding node 2 again with another port must then fail.
    let _ = std::fs::remove_file(cluster.data(1).join("addresses.json"));
    cluster.start(1);
    cluster.leader().await;
    let other = cluster
        .client(1)
        .post("/v1/cluster/members", &add_node_at_port(2, 2));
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
    let (left, right) = tokio::join!(add(1), add(2));
    assert!(
        left.status == 200 && right.status == 200,
        "{left:?} {right:?}"
    );
    assert_eq!(cluster.status(1).await.members.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn additions_that_wait_for_an_election_do_not_share_a_url() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let followers = [leader % 3 + 1, (leader + 1) % 3 + 1];
    cluster.stop(leader).await;
    // The two followers add nodes 4 and 5, both with port 1.
    let add = |index: usize| {
        let client = cluster.client(followers[index]);
        let body = add_node_at_port(4 + index as u64, 1);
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
    let (left, right) = tokio::join!(add(true), add(false));
    assert!(
        (left.status == 200) != (right.status == 200),
        "{left:?} {right:?}"
    );
    assert_eq!(cluster.status(1).await.members.len(), 2);
}

/// With `--expect`, a learner that starts while a voter is unreachable fails its readiness probe,
/// until it is promoted or the voter returns.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_expect_a_new_learner_is_not_ready_while_a_voter_is_down() {
    let mut cluster = three_nodes_and_a_free_address().await;
    cluster.stop(3).await;
    let mut options = options_of_joining_node(&cluster);
    options.placement.expect = Some(3);
    cluster.start_with(options);
    cluster.leader_of(&[1, 2, 4]).await;
    let client = cluster.client(4);
    let names_voter = |response: &Response| {
        assert_ne!(response.status, 200);
        problem(response).detail.contains("voter 3 is unreachable")
    };
    wait_until(|| client.get("/readyz"), names_voter).await;
    cluster.start_with(initial_options(&cluster, 3));
    wait_until(|| client.get("/readyz"), |response| response.status == 200).await;
}
