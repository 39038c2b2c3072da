//! Requests that wait for a node that does not go on.

use super::supervisor::{Supervisor, pid};
use crate::launcher::wait_for_unread;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION};
use rustix::process::{Signal, kill_process};

#[tokio::test(flavor = "multi_thread")]
async fn a_write_without_an_answer_is_reported_as_unknown() {
    let place = tempfile::tempdir().unwrap();
    let play = Supervisor::start(place.path(), 1);
    play.cli_ok(&["put", "a", "1"]);
    // Stopped behind the back of the supervisor, which therefore sends the request there.
    let node = play.pids().await[0];
    kill_process(pid(node), Signal::STOP).unwrap();
    let (put, read) = std::thread::scope(|threads| {
        let put = threads.spawn(|| play.cli(&["put", "a", "2", "--json"]));
        let read = threads.spawn(|| play.cli(&["get", "a"]));
        (put.join().unwrap(), read.join().unwrap())
    });
    kill_process(pid(node), Signal::CONT).unwrap();
    assert_eq!(put.status.code(), Some(2), "{put:?}");
    let said: serde_json::Value = serde_json::from_slice(&put.stdout).unwrap();
    assert_eq!(said["outcome"], "unknown");
    assert!(
        said["detail"].as_str().unwrap().contains("may or may not"),
        "{said}"
    );
    assert_eq!(
        read.status.code(),
        Some(2),
        "nobody knows whether the key is there: {read:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stands_still_is_not_waited_for() {
    let place = tempfile::tempdir().unwrap();
    let play = Supervisor::start(place.path(), 3);
    play.cli_ok(&["put", "a", "1"]);
    let (processes, _) = play.observe(1).await;
    let process = |node| processes.iter().find(|one| one.node == node).unwrap();

    // Stopped behind the back of the supervisor, which hears of it from the next leader. Tried
    // again when an election was over before the request was sent, or took too long.
    let (mut leader, mut term, mut meetings) = (0, 0, 0);
    loop {
        (leader, term) = play.leader(3, term + u64::from(leader > 0)).await;
        let stopped = pid(process(leader).pid.unwrap());
        kill_process(stopped, Signal::STOP).unwrap();
        let put = play.client().put("/v1/kv/a", "2").await;
        let said = String::from_utf8_lossy(&put.body).into_owned();
        assert!(matches!(put.status.as_u16(), 200 | 504), "{put:?}");
        if put.status == 504 && said.contains("another leader") {
            break;
        }
        kill_process(stopped, Signal::CONT).unwrap();
        meetings += 1;
        assert!(meetings < 8, "the last answer: {said}");
    }

    // Frozen from the page while a request waits for exactly this node. The request is known by its
    // length: other nodes send far less.
    let (path, value) = (format!("/v1/kv/a?node={leader}"), "3".repeat(30_000));
    let (put, ()) = tokio::join!(play.client().put(&path, &value), async {
        wait_for_unread(&process(leader).url, 1, value.len()).await;
        play.fault("freeze", leader).await;
    });
    let said = String::from_utf8_lossy(&put.body).into_owned();
    assert!(put.status == 504 && said.contains("was frozen"), "{put:?}");

    // Once it is known to be frozen, nothing is sent to it.
    let put = play.client().put(&path, "4").await;
    let said = String::from_utf8_lossy(&put.body).into_owned();
    assert!(put.status == 503 && said.contains("is frozen"), "{put:?}");
    play.fault("thaw", leader).await;
    play.leader(3, term + 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denied_retry_leaves_the_outcome_unknown() {
    let place = tempfile::tempdir().unwrap();
    let play = Supervisor::start(place.path(), 3);
    play.cli_ok(&["access", "add-user", "root", "secret"]);
    play.cli_ok(&["access", "grant", "root", "root"]);
    play.cli_ok(&["access", "enable"]);
    let (mut processes, _) = play.observe(1).await;
    let (leader, _) = play.leader(3, 1).await;
    processes.sort_by_key(|process| process.node != leader);
    let signal = |index: usize, signal| {
        kill_process(pid(processes[index].pid.unwrap()), signal).unwrap();
    };

    // The followers cannot replace the leader until the request has reached it.
    (0..3).for_each(|index| signal(index, Signal::STOP));
    let session = [HEADER_SESSION, HEADER_SEQUENCE].map(|name| (name, "1".to_string()));
    let client = play.client().with_headers(&session);
    let value = "1".repeat(30_000);
    let (put, ()) = tokio::join!(client.put("/v1/kv/a", &value), async {
        wait_for_unread(&processes[0].url, 1, value.len()).await;
        (1..3).for_each(|index| signal(index, Signal::CONT));
    });
    signal(0, Signal::CONT);
    assert_eq!(put.status, 504, "{put:?}");
}
