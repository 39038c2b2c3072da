//! Each node reports what reduces fault tolerance, in its status and in its metrics.

use crate::common::{Cluster, wait_for};
use crate::members::change;
use raftwerk_wire::client::Status;

async fn wait_for_problem(cluster: &Cluster, id: u64, kind: &str, text: &str) {
    let is_reported = |status: &Status| {
        let mut problems = status.problems.iter();
        problems.any(|problem| problem.kind == kind && problem.message.contains(text))
    };
    cluster.wait_for_status(id, kind, is_reported).await;
    let is_counted = async || cluster.metric(id, "problems_degraded").await > 0;
    wait_for("the gauge counts it", is_counted).await;
}

async fn wait_until_healthy(cluster: &Cluster) {
    for id in cluster.ids() {
        let is_healthy = |status: &Status| status.problems.is_empty();
        cluster.wait_for_status(id, "healthy", is_healthy).await;
    }
}

async fn cut(cluster: &Cluster, from: u64, to: u64) {
    let fault = format!(r#"{{"fault":"cut","from":{from},"to":{to}}}"#);
    cluster.chaos(from, &fault).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_report_their_own_links() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let first = leader % 3 + 1;
    let second = first % 3 + 1;
    let unreachable = format!("cannot reach node {second}");
    cut(&cluster, first, second).await;
    wait_for_problem(&cluster, first, "peer_unreachable", &unreachable).await;
    cluster.chaos(first, r#"{"fault":"heal"}"#).await;
    wait_until_healthy(&cluster).await;
    cluster.stop(second).await;
    wait_for_problem(&cluster, first, "peer_unreachable", &unreachable).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_reports_a_follower_that_acknowledges_nothing() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    cut(&cluster, follower, leader).await;
    cluster.put_with_retry(leader, "a", "1").await;
    let lagging = format!("on node {follower} is over");
    wait_for_problem(&cluster, leader, "follower_lagging", &lagging).await;
    cluster.chaos(follower, r#"{"fault":"heal"}"#).await;
    wait_until_healthy(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_serves_etcd_clients_but_does_not_count_as_a_voter() {
    let cluster = Cluster::started(3).await;
    let learner = cluster.leader().await % 3 + 1;
    change(&cluster, 1, &format!(r#"{{"do":"demote","id":{learner}}}"#)).await;
    wait_for_problem(&cluster, learner, "too_few_voters", "two voters").await;
    let client = cluster.client(learner);
    wait_for("ready", async || client.get("/readyz").await.status == 200).await;
    for method in ["kv/put", "kv/range", "kv/deleterange"] {
        let path = format!("/v3/{method}");
        let response = client.post(&path, r#"{"key":"YQ=="}"#).await;
        assert_eq!(response.status, 200, "{method}: {response:?}");
    }
    change(
        &cluster,
        1,
        &format!(r#"{{"do":"promote","id":{learner}}}"#),
    )
    .await;
    wait_until_healthy(&cluster).await;
}
