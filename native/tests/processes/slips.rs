//! Changes of the members that an operator did not mean: refused with the reason, before anything
//! is changed.

use super::joined::change;
use crate::common::members::{TIMING, until};
use crate::common::{Cluster, TIMEOUT, problem};
use raftwerk_wire::client::Problem;
use std::time::{Duration, Instant};

/// Asks once for what must be refused.
async fn refused(cluster: &Cluster, id: u64, body: &str) -> Problem {
    let answer = change(cluster, id, body).await;
    assert_eq!(answer.status, 409, "{body}: {answer:?}");
    problem(&answer)
}

fn remove(id: u64, force: bool) -> String {
    format!(r#"{{"do":"remove","id":{id},"force":{force}}}"#)
}

#[tokio::test]
async fn a_healthy_member_is_not_removed_while_another_is_dead() {
    let mut cluster = Cluster::start(3, &TIMING);
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    let (dead, healthy) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.kill(dead);
    // Whoever is asked, and whether or not the leader has noticed the death yet.
    for (asked, id) in [(leader, healthy), (healthy, healthy), (healthy, leader)] {
        for body in [remove(id, false), format!(r#"{{"do":"demote","id":{id}}}"#)] {
            let reported = refused(&cluster, asked, &body).await;
            assert_eq!(reported.kind, "no_living_majority", "{reported:?}");
            let silent = format!("no response from node {dead}");
            assert!(reported.detail.contains(&silent), "{reported:?}");
        }
    }
    cluster.put_with_retry(healthy, "x", "1").await;
    until(&cluster, leader, &[1, 2, 3], &[]).await;

    // Whoever insists gets it, here from a follower: nothing can be written until the dead one is back.
    let path = "/v1/cluster/members";
    let insist = remove(healthy, true);
    let answer = cluster.client(healthy).post(path, &insist).await;
    let reported = problem(&answer);
    assert_eq!(reported.kind, "outcome_unknown", "{reported:?}");
    assert!(reported.detail.contains("change") && !reported.detail.contains("write"));
    cluster.restart(dead);
    let mut left = [leader, dead];
    left.sort_unstable();
    until(&cluster, leader, &left, &[]).await;
    cluster.put_with_retry(leader, "x", "2").await;
}

/// Changes that come at the same time are made one after the other, and a learner that has just been
/// started may be made a voter: nobody has to ask twice.
#[tokio::test]
async fn changes_at_the_same_time_wait_for_each_other() {
    let mut cluster = Cluster::start(3, &TIMING);
    cluster.leader_of(&[1, 2, 3]).await;
    cluster.join(1);
    cluster.join(2);
    until(&cluster, 1, &[1, 2, 3], &[4, 5]).await;
    let once = async |asked: u64, body: String| {
        let path = "/v1/cluster/members";
        let answer = cluster.client(asked).post(path, &body).await;
        assert_eq!(answer.status, 200, "{body}: {answer:?}");
    };
    let promote = |id: u64| format!(r#"{{"do":"promote","id":{id}}}"#);
    let add = r#"{"do":"add","id":6,"url":"http://127.0.0.1:1"}"#.to_string();
    tokio::join!(once(1, promote(4)), once(2, promote(5)), once(3, add));
    until(&cluster, 1, &[1, 2, 3, 4, 5], &[6]).await;
}

#[tokio::test]
async fn a_change_that_cannot_succeed_is_refused_or_called_off() {
    let cluster = Cluster::start(3, &TIMING);
    cluster.leader_of(&[1, 2, 3]).await;
    let add = r#"{"do":"add","id":8,"url":"http://127.0.0.1:1"}"#;
    assert_eq!(
        change(&cluster, 1, add).await.status,
        200,
        "nobody runs there"
    );
    for id in 1..=3 {
        let list = until(&cluster, id, &[1, 2, 3], &[8]).await;
        let member = list.members.iter().find(|member| member.id == 8).unwrap();
        assert!(!member.connected && member.trouble.is_some(), "{member:?}");
    }
    let promote = r#"{"do":"promote","id":8}"#;
    let reported = refused(&cluster, 2, promote).await;
    assert_eq!(reported.kind, "silent_member", "{reported:?}");
    let insist = async || {
        let path = "/v1/cluster/members";
        let body = r#"{"do":"promote","id":8,"force":true}"#;
        cluster.client(1).post(path, body).await
    };
    let others = async {
        let end = Instant::now() + TIMEOUT;
        let path = "/v1/cluster/members";
        loop {
            let body = r#"{"do":"demote","id":3}"#;
            let answer = cluster.client(2).post(path, body).await;
            if answer.status == 409 {
                let reported = problem(&answer);
                assert_eq!(reported.kind, "change_pending", "{reported:?}");
                for what in ["node 8 becomes a voter", "node 8 is still"] {
                    assert!(reported.detail.contains(what), "{reported:?}");
                }
                break;
            }
            // It came before the other change.
            assert!(Instant::now() < end, "{answer:?}");
            change(&cluster, 2, r#"{"do":"promote","id":3}"#).await;
        }
    };
    let (insisted, ()) = tokio::join!(insist(), others);
    assert!(!insisted.status.is_success(), "{insisted:?}");

    let call_off = async {
        loop {
            let done = change(&cluster, 2, r#"{"do":"demote","id":8}"#).await;
            assert_eq!(done.status, 200, "{done:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let called_off = tokio::select! {
        answer = insist() => answer,
        () = call_off => unreachable!("it goes on until then"),
    };
    assert_eq!(problem(&called_off).kind, "called_off", "{called_off:?}");
    let done = change(&cluster, 1, r#"{"do":"remove","id":8}"#).await;
    assert_eq!(done.status, 200, "{done:?}");
}

/// Whose directory was emptied has forgotten its votes; its id is no use to it, as a member or later.
#[tokio::test]
async fn nobody_joins_under_an_id_that_was_used() {
    let mut cluster = Cluster::start(1, &TIMING);
    cluster.leader_of(&[1]).await;
    let id = cluster.join(1);
    until(&cluster, 1, &[1], &[id]).await;
    until(&cluster, id, &[1], &[id]).await;
    for (is_member, reason) in [
        (true, "its data directory was empty when it started"),
        (false, "id 2 belonged to a node that was removed"),
    ] {
        if is_member {
            cluster.kill(id);
        } else {
            let done = change(&cluster, 1, &remove(id, false)).await;
            assert_eq!(done.status, 200, "{done:?}");
        }
        std::fs::remove_dir_all(cluster.data(id)).unwrap();
        cluster.restart(id);
        let (status, said) = cluster.wait_for_exit(id).await;
        assert_eq!(status, Some(1), "{said}");
        assert!(said.contains(reason), "{said}");
    }
}
