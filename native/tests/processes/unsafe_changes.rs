//! Unsafe membership changes are rejected with a reason before anything changes.

use super::membership::change;
use crate::common::members::{Learners, STABLE_TIMING, TIMING, Voters, wait_for_members};
use crate::common::{Cluster, problem, wait_for};
use raftwerk_wire::client::Problem;
use raftwerk_wire::ids::NodeId;
use std::time::Duration;

/// Sends a change that must be rejected with 409, and returns the error.
async fn expect_rejection(cluster: &Cluster, id: u64, body: &str) -> Problem {
    let response = change(cluster, id, body).await;
    assert_eq!(response.status, 409, "{body}: {response:?}");
    problem(&response)
}

fn removal(id: u64) -> String {
    format!(r#"{{"do":"remove","id":{id},"force":false}}"#)
}

fn forced_removal(id: u64) -> String {
    format!(r#"{{"do":"remove","id":{id},"force":true}}"#)
}

#[tokio::test]
async fn removal_that_loses_quorum_is_rejected() {
    let mut cluster = Cluster::start(3, &STABLE_TIMING);
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    let dead = leader % 3 + 1;
    let healthy = (leader + 1) % 3 + 1;
    cluster.kill(dead);
    // This holds at any node, and whether or not the leader has noticed the failure yet.
    for (via, id) in [(leader, healthy), (healthy, healthy), (healthy, leader)] {
        for body in [removal(id), format!(r#"{{"do":"demote","id":{id}}}"#)] {
            let reported = expect_rejection(&cluster, via, &body).await;
            assert_eq!(reported.kind, "no_living_majority", "{reported:?}");
            let silent = format!("no response from node {dead}");
            assert!(reported.detail.contains(&silent), "{reported:?}");
        }
    }
    cluster.put_with_retry(healthy, "x", "1").await;
    wait_for_members(&cluster, leader, Voters(&[1, 2, 3]), Learners(&[])).await;

    // `force` overrides the check, even through a follower. Nothing commits until the dead node
    // returns.
    let path = "/v1/cluster/members";
    let force_change = forced_removal(healthy);
    let response = cluster.client(healthy).post(path, &force_change).await;
    let reported = problem(&response);
    assert_eq!(reported.kind, "outcome_unknown", "{reported:?}");
    assert!(reported.detail.contains("change") && !reported.detail.contains("write"));
    cluster.restart(dead);
    let mut left = [leader, dead];
    left.sort_unstable();
    wait_for_members(&cluster, leader, Voters(&left), Learners(&[])).await;
    cluster.put_with_retry(leader, "x", "2").await;
}

/// Concurrent changes are queued, and a learner that has just started can be promoted. No client
/// has to retry.
#[tokio::test]
async fn concurrent_changes_are_serialized() {
    let mut cluster = Cluster::start(3, &STABLE_TIMING);
    cluster.leader_of(&[1, 2, 3]).await;
    cluster.join(1);
    cluster.join(2);
    wait_for_members(&cluster, 1, Voters(&[1, 2, 3]), Learners(&[4, 5])).await;
    let change_without_retry = async |via: u64, body: String| {
        let path = "/v1/cluster/members";
        let response = cluster.client(via).post(path, &body).await;
        assert_eq!(response.status, 200, "{body}: {response:?}");
    };
    let promote = |id: u64| format!(r#"{{"do":"promote","id":{id}}}"#);
    let add = r#"{"do":"add","id":6,"url":"http://127.0.0.1:1"}"#.to_string();
    tokio::join!(
        change_without_retry(1, promote(4)),
        change_without_retry(2, promote(5)),
        change_without_retry(3, add)
    );
    wait_for_members(&cluster, 1, Voters(&[1, 2, 3, 4, 5]), Learners(&[6])).await;
}

#[tokio::test]
async fn promotion_of_unreachable_learner_is_rejected_or_cancelled() {
    let cluster = Cluster::start(3, &STABLE_TIMING);
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    let add = r#"{"do":"add","id":8,"url":"http://127.0.0.1:1"}"#;
    assert_eq!(
        change(&cluster, 1, add).await.status,
        200,
        "a learner can be added before it runs"
    );
    for id in 1..=3 {
        let list = wait_for_members(&cluster, id, Voters(&[1, 2, 3]), Learners(&[8])).await;
        let member = list
            .members
            .iter()
            .find(|member| member.id == NodeId(8))
            .unwrap();
        assert!(
            !member.connected && member.last_error.is_some(),
            "{member:?}"
        );
    }
    let promote = r#"{"do":"promote","id":8}"#;
    let reported = expect_rejection(&cluster, 2, promote).await;
    assert_eq!(reported.kind, "silent_member", "{reported:?}");
    // A forced promotion waits for the learner, and blocks other changes meanwhile.
    let force_change = async || {
        let path = "/v1/cluster/members";
        let body = r#"{"do":"promote","id":8,"force":true}"#;
        cluster.client(1).post(path, body).await
    };
    let others = async {
        let is_pending = async || cluster.view(leader).await.change.is_some();
        wait_for("the promotion is in progress", is_pending).await;
        let body = r#"{"do":"demote","id":3}"#;
        let response = cluster.client(2).post("/v1/cluster/members", body).await;
        assert_eq!(response.status, 409, "{response:?}");
        let reported = problem(&response);
        assert_eq!(reported.kind, "change_pending", "{reported:?}");
        for expected in ["node 8 becomes a voter", "node 8 is still"] {
            assert!(reported.detail.contains(expected), "{reported:?}");
        }
    };
    let (forced, ()) = tokio::join!(force_change(), others);
    assert!(!forced.status.is_success(), "{forced:?}");

    // Demoting the learner cancels its pending promotion.
    let cancel = async {
        loop {
            let changed = change(&cluster, 2, r#"{"do":"demote","id":8}"#).await;
            assert_eq!(changed.status, 200, "{changed:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let cancelled = tokio::select! {
        response = force_change() => response,
        () = cancel => unreachable!("the loop never ends"),
    };
    assert_eq!(problem(&cancelled).kind, "called_off", "{cancelled:?}");
    let changed = change(&cluster, 1, r#"{"do":"remove","id":8}"#).await;
    assert_eq!(changed.status, 200, "{changed:?}");
}

/// A wiped node has forgotten its votes, so its ID cannot be reused, whether or not it is still a
/// member.
#[tokio::test]
async fn used_id_cannot_rejoin() {
    let mut cluster = Cluster::start(1, &TIMING);
    cluster.leader_of(&[1]).await;
    let id = cluster.join(1);
    wait_for_members(&cluster, 1, Voters(&[1]), Learners(&[id])).await;
    wait_for_members(&cluster, id, Voters(&[1]), Learners(&[id])).await;
    // The node restarts with an empty directory twice: as a member, and after its removal.
    for (is_member, reason) in [
        (true, "its data directory was empty when it started"),
        (false, "id 2 belonged to a node that was removed"),
    ] {
        if is_member {
            cluster.kill(id);
        } else {
            let changed = change(&cluster, 1, &removal(id)).await;
            assert_eq!(changed.status, 200, "{changed:?}");
        }
        std::fs::remove_dir_all(cluster.data(id)).unwrap();
        cluster.restart(id);
        let (status, last_line) = cluster.wait_for_exit(id).await;
        assert_eq!(status, Some(1), "{last_line}");
        assert!(last_line.contains(reason), "{last_line}");
    }
}
