//! SIGTERM: the orderly end of a node (thesis 3.10).

use crate::rig::{BOUND, Fleet, ask, wait_for};
use hyper::http::Method;
use raftwerk_net::client::{Client, ClientError};
use rustix::process::Signal;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

/// How often the leader is stopped.
const STOPS: u64 = 4;

/// What a node has logged in all its lives.
fn log(fleet: &Fleet, id: u64) -> String {
    std::fs::read_to_string(fleet.data(id).with_extension("log")).unwrap()
}

/// Writes at one node until it is enough; every write must end as done or as certainly not done.
async fn write(url: String, enough: Arc<AtomicBool>, done: Arc<AtomicU64>) {
    let client = Client::default();
    while !enough.load(SeqCst) {
        match ask(&client, &url, Method::PUT, "/v1/kv/key", &[], "value").await {
            Ok(answer) if answer.status == 200 => drop(done.fetch_add(1, SeqCst)),
            Ok(answer) => {
                let text = String::from_utf8_lossy(&answer.body);
                assert_eq!(answer.status, 503, "{url}: {text}");
            }
            Err(ClientError::NotSent(_)) => tokio::time::sleep(Duration::from_millis(5)).await,
            Err(error) => panic!("{url}: {error:?}"),
        }
    }
}

/// Clients write at every node, also at the one that is stopped, while the leader ends again and
/// again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_leader_hands_over_and_no_write_ends_unknown() {
    let mut fleet = Fleet::start(3, &["--disk-reserve", "0"]);
    let (enough, done) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
    fleet.leader_of(&[1, 2, 3]).await;
    let writers: Vec<_> = (0..6)
        .map(|number| {
            let url = fleet.url(number % 3 + 1);
            tokio::spawn(write(url, Arc::clone(&enough), Arc::clone(&done)))
        })
        .collect();
    for stop in 1..=STOPS {
        let leader = fleet.leader_of(&[1, 2, 3]).await;
        let so_far = done.load(SeqCst);
        wait_for("writes", async || done.load(SeqCst) > so_far + 20).await;
        fleet.signal(leader, Signal::TERM);
        let last = fleet.last_words(leader).await;
        assert!(last.ends_with(": stopped"), "{last}");
        let logs = fleet.ids().into_iter().map(|id| log(&fleet, id));
        let handed = logs.map(|log| log.matches("transferred leadership").count() as u64);
        assert!(handed.sum::<u64>() >= stop, "stop {stop}");
        fleet.restart(leader);
    }
    enough.store(true, SeqCst);
    for writer in writers {
        writer.await.unwrap();
    }
}

/// Sends the head of a write, and half of its body when the node has asked for it.
fn begin_write(url: &str) -> TcpStream {
    let mut stream = TcpStream::connect(&url["http://".len()..]).unwrap();
    stream.set_read_timeout(Some(BOUND)).unwrap();
    let head = "PUT /v1/kv/slow HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 4\r\n\
                Expect: 100-continue\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    let mut go_on = [0; 25];
    stream.read_exact(&mut go_on).unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    stream.write_all(b"ha").unwrap();
    stream
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_under_way_is_finished_and_a_second_signal_does_not_wait() {
    let mut fleet = Fleet::start(1, &["--disk-reserve", "0"]);
    fleet.leader_of(&[1]).await;
    let mut stream = begin_write(&fleet.url(1));
    fleet.signal(1, Signal::TERM);
    wait_for("its first words", async || {
        log(&fleet, 1).contains("received SIGTERM")
    })
    .await;
    stream.write_all(b"lf").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    assert!(
        answer.to_lowercase().contains("connection: close"),
        "{answer}"
    );
    assert!(fleet.last_words(1).await.ends_with(": stopped"));

    fleet.restart(1);
    fleet.leader_of(&[1]).await;
    let _never_finished = begin_write(&fleet.url(1));
    fleet.signal(1, Signal::INT);
    wait_for("its first words", async || {
        log(&fleet, 1).contains("received SIGINT")
    })
    .await;
    fleet.signal(1, Signal::TERM);
    let last = fleet.last_words(1).await;
    assert!(last.contains("exiting immediately"), "{last}");
}

/// The first process of a container gets no signal that it does not catch: one that only waits for
/// its cluster catches them, too.
#[tokio::test]
async fn a_node_that_has_not_started_yet_can_be_stopped() {
    let mut fleet = Fleet::start(1, &["--disk-reserve", "0"]);
    fleet.leader_of(&[1]).await;
    fleet.kill(1);
    let joining = fleet.join(1);
    let address = fleet.url(joining)["http://".len()..].to_string();
    wait_for("its socket", async || TcpStream::connect(&address).is_ok()).await;
    fleet.signal(joining, Signal::TERM);
    assert_eq!(fleet.end_of(joining).await.0, Some(0));
    // The line about its attempt to join comes from another thread, and may be the last one.
    let log = fleet
        .data(joining)
        .with_file_name(format!("node-{joining}.log"));
    let log = std::fs::read_to_string(log).unwrap();
    assert!(log.contains("during startup"), "{log}");
}
