//! Members learn where the others are, whatever each was told at its start.

use super::joined::{TIMING, change, of_kind, put, until};
use super::rig::{BOUND, Fleet, until_unread};
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// Node 1 is the first member, 2 and 3 have joined and vote.
async fn grown() -> Fleet {
    let mut fleet = Fleet::start(1, &TIMING);
    fleet.leader_of(&[1]).await;
    // It is held until both have asked, so that neither learns of the other from its answer.
    fleet.signal(1, Signal::STOP);
    fleet.join(1);
    fleet.join(1);
    until_unread(&fleet.url(1), 2, 1).await;
    fleet.signal(1, Signal::CONT);
    until(&fleet, 1, &[1], &[2, 3]).await;
    for id in [2, 3] {
        let promote = format!(r#"{{"do":"promote","id":{id}}}"#);
        let done = change(&fleet, 1, &promote).await;
        assert_eq!(done.status, 200, "{done:?}");
    }
    fleet
}

/// Waits until a node has a connection to another.
async fn until_connected(fleet: &Fleet, id: u64, other: u64) {
    let end = Instant::now() + BOUND;
    loop {
        let said = fleet.status(id).await.unwrap_or_default();
        let member = said.members.iter().find(|member| member.id == other);
        if member.is_some_and(|member| member.connected && member.url == fleet.url(other)) {
            return;
        }
        assert!(Instant::now() < end, "node {id} says {member:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn two_that_joined_at_the_same_moment_go_on_without_the_first() {
    let mut fleet = grown().await;
    until_connected(&fleet, 2, 3).await;
    until_connected(&fleet, 3, 2).await;
    fleet.kill(1);
    fleet.leader_of(&[2, 3]).await;
    put(&fleet, 2, "x", "1").await;
}

/// Everybody knows old addresses only. What all are told is the same list of new ones, and the first
/// one there is down.
#[tokio::test]
async fn all_that_move_at_once_find_together() {
    let mut fleet = grown().await;
    put(&fleet, 1, "x", "1").await;
    for id in 1..=3 {
        fleet.kill(id);
        fleet.move_away(id);
    }
    let all: Vec<String> = fleet.ids().iter().map(|id| fleet.url(*id)).collect();
    (fleet.first, fleet.through) = (0, all.join(","));
    for id in [2, 3] {
        fleet.restart(id);
    }
    let leader = fleet.leader_of(&[2, 3]).await;
    put(&fleet, leader, "x", "2").await;
    fleet.restart(1);
    fleet.leader_of(&[1, 2, 3]).await;
    for (id, other) in [(1, 2), (1, 3), (2, 3), (3, 2)] {
        until_connected(&fleet, id, other).await;
    }
}

/// A member without a connection is not called connected, by any node.
#[tokio::test]
async fn connected_is_said_of_connections_only() {
    let fleet = Fleet::start(2, &TIMING);
    fleet.leader_of(&[1, 2]).await;
    let add = r#"{"do":"add","id":8,"url":"http://127.0.0.1:1"}"#;
    assert_eq!(change(&fleet, 1, add).await.status, 200);
    for id in [1, 2] {
        let list = until(&fleet, id, &[1, 2], &[8]).await;
        assert_eq!(of_kind(&list, "learner"), [8]);
        let member = list.members.iter().find(|member| member.id == 8).unwrap();
        assert!(!member.connected && member.trouble.is_some(), "{member:?}");
    }
}
