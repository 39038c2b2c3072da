//! Each node reports what reduces fault tolerance, in its status and in its metrics.

use crate::common::{Cluster, wait_for};
use crate::members::change;
use raftwerk_wire::client::Status;
use std::time::{Duration, Instant};

/// Waits until a node reports a problem of this kind, in its status and in its metrics.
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
async fn leader_reports_unresponsive_follower() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    cut(&cluster, follower, leader).await;
    cluster.put_with_retry(leader, "a", "1").await;
    let lagging = format!("node {follower} is over");
    wait_for_problem(&cluster, leader, "follower_lagging", &lagging).await;
    cluster.chaos(follower, r#"{"fault":"heal"}"#).await;
    wait_until_healthy(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_behind_a_cut_link_is_not_reported_as_lagging() {
    let cluster = Cluster::started(5).await;
    let leader = cluster.leader().await;
    let cut_off = leader % 5 + 1;
    let silent = cut_off % 5 + 1;
    // The leader cannot send to `cut_off`. It can send to `silent`, but gets no replies.
    cut(&cluster, leader, cut_off).await;
    cut(&cluster, silent, leader).await;
    cluster.put_with_retry(leader, "a", "1").await;
    // Neither follower acknowledges the write, so both become overdue at the same time. The leader
    // must report only `silent` as lagging, and `cut_off` as unreachable instead.
    let names_only_silent = |status: &Status| {
        let is_lagging = |node: u64| {
            let text = format!("node {node} is over");
            let mut problems = status.problems.iter();
            problems.any(|problem| problem.message.contains(&text))
        };
        is_lagging(silent) && !is_lagging(cut_off)
    };
    cluster
        .wait_for_status(leader, "one lagging follower", names_only_silent)
        .await;
    let unreachable = format!("cannot reach node {cut_off}");
    wait_for_problem(&cluster, leader, "peer_unreachable", &unreachable).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn learner_serves_clients_but_is_not_a_voter() {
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_voter_is_too_few_unless_it_is_the_only_member() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let others = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let apply = async |action: &str, id: u64| {
        change(
            &cluster,
            leader,
            &format!(r#"{{"do":"{action}","id":{id}}}"#),
        )
        .await;
    };
    for id in others {
        apply("demote", id).await;
    }
    wait_for_problem(&cluster, leader, "too_few_voters", "one voter").await;
    for id in others {
        apply("remove", id).await;
    }
    let is_healthy = |status: &Status| status.problems.is_empty();
    cluster.wait_for_status(leader, "healthy", is_healthy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_that_had_three_members_needs_three_voters() {
    let cluster = Cluster::started(2).await;
    wait_until_healthy(&cluster).await;
    change(
        &cluster,
        1,
        r#"{"do":"add","id":3,"url":"http://127.0.0.1:1"}"#,
    )
    .await;
    change(&cluster, 1, r#"{"do":"remove","id":3}"#).await;
    let is_removed = |status: &Status| status.members.len() == 2;
    cluster.wait_for_status(1, "removal", is_removed).await;
    wait_for_problem(&cluster, 1, "too_few_voters", "two voters").await;
}

/// Restarts node 1 with a directory in place of the file with which it tests its disk. Returns that path.
async fn break_disk_probe(cluster: &mut Cluster) -> std::path::PathBuf {
    cluster.stop(1).await;
    let probe = cluster.data(1).join(".disk-probe");
    let _ = std::fs::remove_file(&probe);
    std::fs::create_dir(&probe).unwrap();
    cluster.start(1);
    wait_for_problem(cluster, 1, "disk_stalled", "a test write").await;
    probe
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_disk_probe_fails_readiness_not_liveness() {
    let mut cluster = Cluster::started(1).await;
    let probe = break_disk_probe(&mut cluster).await;
    for (path, status) in [
        ("/readyz", 503),
        ("/health", 503),
        ("/health?serializable=true", 200),
        ("/healthz", 200),
    ] {
        assert_eq!(cluster.client(1).get(path).await.status, status, "{path}");
    }
    std::fs::remove_dir(&probe).unwrap();
    wait_until_healthy(&cluster).await;
    assert!(probe.is_file());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_health_request_tests_a_quiet_disk() {
    let mut cluster = Cluster::started(1).await;
    let probe = cluster.data(1).join(".disk-probe");
    for path in ["/readyz", "/v1/cluster"] {
        cluster.stop(1).await;
        let _ = std::fs::remove_file(&probe);
        let _ = std::fs::remove_dir(&probe);
        cluster.start(1);
        let routing = cluster.client(1).with_headers(&[("prefer", "wait=0")]);
        let responds = async || routing.try_json::<Status>("/v1/cluster").await.is_some();
        wait_for("the node has started", responds).await;
        // A watched node would write its file within this time.
        let quiet_until = Instant::now() + Duration::from_secs(8);
        let has_been_quiet = async || responds().await && Instant::now() >= quiet_until;
        wait_for("the node has been idle", has_been_quiet).await;
        std::fs::create_dir(&probe).expect("no test write has created the file");
        let response = cluster.client(1).get(path).await;
        let body = String::from_utf8_lossy(&response.body);
        assert!(body.contains("a test write"), "{path}: {body}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readiness_blames_the_disk_before_the_missing_leader() {
    let mut cluster = Cluster::started(2).await;
    cluster.stop(2).await;
    break_disk_probe(&mut cluster).await;
    let response = cluster.client(1).get("/readyz").await;
    let body = String::from_utf8_lossy(&response.body);
    assert!(body.contains("Check its disk"), "{body}");
}
