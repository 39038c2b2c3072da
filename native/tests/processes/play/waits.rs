//! Proxied requests whose node stops responding.

use super::supervisor::{Supervisor, pid};
use crate::launcher::{wait_for_unread, wait_until_stopped};
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION};
use rustix::process::{Signal, kill_process};
use std::assert_matches;

#[tokio::test(flavor = "multi_thread")]
async fn write_without_response_is_unknown() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 1);
    play.cli_ok(&["put", "a", "1"]);
    // Stop the node without the supervisor's knowledge, so that it still gets the request.
    let node = play.pids().await[0];
    kill_process(pid(node), Signal::STOP).unwrap();
    wait_until_stopped(pid(node));
    let (put, read) = std::thread::scope(|threads| {
        let put = threads.spawn(|| play.cli(&["put", "a", "2", "--json"]));
        let read = threads.spawn(|| play.cli(&["get", "a"]));
        (put.join().unwrap(), read.join().unwrap())
    });
    kill_process(pid(node), Signal::CONT).unwrap();
    assert_eq!(put.status.code(), Some(2), "{put:?}");
    let reply: serde_json::Value = serde_json::from_slice(&put.stdout).unwrap();
    assert_eq!(reply["outcome"], "unknown");
    assert!(
        reply["detail"].as_str().unwrap().contains("may or may not"),
        "{reply}"
    );
    assert_eq!(
        read.status.code(),
        Some(2),
        "it is unknown whether the key exists: {read:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn request_to_frozen_node_ends_early() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 3);
    play.cli_ok(&["put", "a", "1"]);
    let processes = play.processes().await;
    let process = |node| processes.iter().find(|view| view.node == node).unwrap();

    // Stop the leader directly, so that the supervisor still forwards a put to it. The supervisor
    // must give up on that put with 504 once another leader is elected. Repeat the experiment if the
    // election finished before the put was sent, or took too long.
    let mut min_term = 0;
    let mut attempts = 0;
    let (leader, term) = loop {
        let (leader, term) = play.wait_for_leader_from_term(min_term).await;
        let stopped = pid(process(leader).pid.unwrap());
        kill_process(stopped, Signal::STOP).unwrap();
        wait_until_stopped(stopped);
        let put = play.client().put("/v1/kv/a", "2").await;
        let reply = String::from_utf8_lossy(&put.body).into_owned();
        assert_matches!(put.status.as_u16(), 200 | 504, "{put:?}");
        if put.status == 504 && reply.contains("another leader") {
            break (leader, term);
        }
        kill_process(stopped, Signal::CONT).unwrap();
        min_term = term + 1;
        attempts += 1;
        assert!(attempts < 8, "the last response: {reply}");
    };

    // The old leader is still stopped. Send it a put, and freeze it through the supervisor once the
    // put is waiting in its socket. The put is recognized by its size, since peers send far less.
    let path = format!("/v1/kv/a?node={leader}");
    let value = "3".repeat(30_000);
    let (put, ()) = tokio::join!(play.client().put(&path, &value), async {
        let connections = 1;
        wait_for_unread(&process(leader).url, connections, value.len()).await;
        play.fault("freeze", leader).await;
    });
    let reply = String::from_utf8_lossy(&put.body).into_owned();
    assert!(put.status == 504 && reply.contains("was frozen"), "{put:?}");

    // Once it is known to be frozen, nothing is sent to it.
    let put = play.client().put(&path, "4").await;
    let reply = String::from_utf8_lossy(&put.body).into_owned();
    assert!(put.status == 503 && reply.contains("is frozen"), "{put:?}");
    play.fault("thaw", leader).await;
    play.wait_for_leader_from_term(term + 1).await;
}

/// The first attempt is stuck at a stopped leader, and the next leader rejects the anonymous retry.
/// That says nothing about the first attempt, so the client must get 504.
#[tokio::test(flavor = "multi_thread")]
async fn a_denied_retry_leaves_the_outcome_unknown() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 3);
    play.cli_ok(&["access", "add-user", "root", "secret"]);
    play.cli_ok(&["access", "grant", "root", "root"]);
    let mut processes = play.processes().await;
    play.cli_ok(&["access", "enable"]);
    let (leader, _) = play.wait_for_leader_from_term(1).await;
    // Put the leader at index 0, and the followers at 1 and 2.
    processes.sort_by_key(|process| process.node != leader);
    let signal = |index: usize, signal| {
        kill_process(pid(processes[index].pid.unwrap()), signal).unwrap();
    };

    // The followers cannot replace the leader until the request has reached it.
    (0..3).for_each(|index| signal(index, Signal::STOP));
    for process in &processes {
        wait_until_stopped(pid(process.pid.unwrap()));
    }
    let session = [HEADER_SESSION, HEADER_SEQUENCE].map(|name| (name, "1".to_string()));
    let client = play.client().with_headers(&session);
    let value = "1".repeat(30_000);
    let (put, ()) = tokio::join!(client.put("/v1/kv/a", &value), async {
        let connections = 1;
        wait_for_unread(&processes[0].url, connections, value.len()).await;
        (1..3).for_each(|index| signal(index, Signal::CONT));
    });
    signal(0, Signal::CONT);
    assert_eq!(put.status, 504, "{put:?}");
}
