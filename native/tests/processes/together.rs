//! Members learn where the others are, whatever each was told at its start.

use super::joined::change;
use crate::common::members::{TIMING, until};
use crate::common::{Cluster, TIMEOUT};
use crate::launcher::wait_for_unread;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// Node 1 is the first member, 2 and 3 have joined and vote.
async fn grown() -> Cluster {
    let mut cluster = Cluster::start(1, &TIMING);
    cluster.leader_of(&[1]).await;
    // It is held until both have asked, so that neither learns of the other from its answer.
    cluster.signal(1, Signal::STOP);
    cluster.join(1);
    cluster.join(1);
    wait_for_unread(&cluster.url(1), 2, 1).await;
    cluster.signal(1, Signal::CONT);
    until(&cluster, 1, &[1], &[2, 3]).await;
    for id in [2, 3] {
        let promote = format!(r#"{{"do":"promote","id":{id}}}"#);
        let done = change(&cluster, 1, &promote).await;
        assert_eq!(done.status, 200, "{done:?}");
    }
    cluster
}

/// Waits until a node has a connection to another.
async fn until_connected(cluster: &Cluster, id: u64, other: u64) {
    let end = Instant::now() + TIMEOUT;
    loop {
        let said = cluster.try_status(id).await.unwrap_or_default();
        let member = said.members.iter().find(|member| member.id == other);
        if member.is_some_and(|member| member.connected && member.url == cluster.url(other)) {
            return;
        }
        assert!(Instant::now() < end, "node {id} says {member:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn two_that_joined_at_the_same_moment_go_on_without_the_first() {
    let mut cluster = grown().await;
    until_connected(&cluster, 2, 3).await;
    until_connected(&cluster, 3, 2).await;
    cluster.kill(1);
    cluster.leader_of(&[2, 3]).await;
    cluster.put_with_retry(2, "x", "1").await;
}

/// Everybody knows old addresses only. What all are told is the same list of new ones, and the first
/// one there is down.
#[tokio::test]
async fn all_that_move_at_once_find_together() {
    let mut cluster = grown().await;
    cluster.put_with_retry(1, "x", "1").await;
    for id in 1..=3 {
        cluster.kill(id);
        cluster.move_away(id);
    }
    let all: Vec<String> = cluster.ids().iter().map(|id| cluster.url(*id)).collect();
    (cluster.first, cluster.through) = (0, all.join(","));
    for id in [2, 3] {
        cluster.restart(id);
    }
    let leader = cluster.leader_of(&[2, 3]).await;
    cluster.put_with_retry(leader, "x", "2").await;
    cluster.restart(1);
    cluster.leader_of(&[1, 2, 3]).await;
    for (id, other) in [(1, 2), (1, 3), (2, 3), (3, 2)] {
        until_connected(&cluster, id, other).await;
    }
}
