//! Requests in flight to a leader that is frozen (SIGSTOP) or killed. This tests the retry rule of
//! `api::group::retry` with real processes.

use crate::common::{Cluster, TIMEOUT, problem};
use raftwerk_net::client::Response;
use raftwerk_wire::client::{HEADER_NODE, HEADER_SEQUENCE, HEADER_SESSION, ListPage};
use rustix::process::Signal;
use std::assert_matches;
use std::time::{Duration, Instant};

/// How many times to try to make a request overlap the fault. On a busy machine, the election can
/// finish before the request is sent, or outlast its timeout.
const MAX_ATTEMPTS: usize = 8;

/// Election timeouts that are long enough to get a request in flight, but shorter than the request
/// timeout.
const TIMING: [&str; 6] = [
    "--heartbeat-ms",
    "100",
    "--election-ms-min",
    "1200",
    "--election-ms-max",
    "2000",
];

/// The headers of a write outside a session.
const NO_SESSION: &[(&str, String)] = &[];

async fn put(
    cluster: &Cluster,
    id: u64,
    value: &str,
    headers: &[(&'static str, String)],
) -> Response {
    cluster
        .client(id)
        .with_headers(headers)
        .put("/v1/kv/x", value)
        .await
}

/// Freezes the leader, runs `action` with another node's ID, and resumes the leader.
async fn with_frozen_leader<T>(cluster: &Cluster, action: impl AsyncFnOnce(u64) -> T) -> (u64, T) {
    let leader = cluster.leader().await;
    cluster.signal(leader, Signal::STOP);
    let result = action(leader % 3 + 1).await;
    cluster.signal(leader, Signal::CONT);
    (leader, result)
}

#[tokio::test]
async fn write_to_frozen_leader_is_unknown_after_election() {
    let cluster = Cluster::start(3, &TIMING);
    for _ in 0..MAX_ATTEMPTS {
        let (_, response) = with_frozen_leader(&cluster, async |other| {
            put(&cluster, other, "1", NO_SESSION).await
        })
        .await;
        if response.status == 200 {
            continue;
        }
        assert_eq!(response.status, 504, "{response:?}");
        let reported = problem(&response);
        assert_eq!(reported.kind, "outcome_unknown");
        if reported.detail.contains("newer leader was elected") {
            wait_for_convergence(&cluster).await;
            return;
        }
    }
    panic!("no write was in flight when the leader was replaced");
}

#[tokio::test]
async fn idempotent_requests_fail_over_to_next_leader() {
    let cluster = Cluster::start(3, &TIMING);
    cluster.leader().await;
    let opened = cluster.client(1).post("/v1/sessions", "").await;
    let opened: raftwerk_wire::client::SessionOpened =
        serde_json::from_slice(&opened.body).unwrap();
    let session = opened.session.to_string();
    // These record whether a write and a read have each succeeded while the leader was frozen.
    let mut written = false;
    let mut read = false;
    let mut sequence = 0;
    for _ in 0..MAX_ATTEMPTS {
        sequence += 1;
        let headers = [
            (HEADER_SESSION, session.clone()),
            (HEADER_SEQUENCE, sequence.to_string()),
        ];
        let value = sequence.to_string();
        let (leader, response) = with_frozen_leader(&cluster, async |other| {
            put(&cluster, other, &value, &headers).await
        })
        .await;
        assert_matches!(response.status.as_u16(), 200 | 504, "{response:?}");
        // The write has failed over if a node other than the frozen leader executed it.
        written |= response.status == 200 && response.headers[HEADER_NODE] != leader.to_string();
        // Whatever the first outcome was, a retry in the session applies the write exactly once.
        cluster.leader().await;
        let again = put(&cluster, 2, &value, &headers).await;
        assert_eq!(again.status, 200, "{again:?}");
        let (_, response) = with_frozen_leader(&cluster, async |other| {
            cluster.client(other).get("/v1/kv/x").await
        })
        .await;
        read |= response.status == 200;
        if response.status == 200 {
            assert_eq!(response.body, value);
        }
        if written && read {
            break;
        }
    }
    assert!(written && read, "written: {written}, read: {read}");
    let page = wait_for_convergence(&cluster).await;
    assert_eq!(
        page.items[0].version, sequence,
        "each write should be applied exactly once"
    );
}

#[tokio::test]
async fn unsent_write_is_retried_at_next_leader() {
    let mut cluster = Cluster::start(3, &TIMING);
    for round in 0..MAX_ATTEMPTS {
        let leader = cluster.leader().await;
        cluster.kill(leader);
        // The old leader's port is closed, so the write is definitely not sent to it.
        let value = round.to_string();
        let response = put(&cluster, leader % 3 + 1, &value, NO_SESSION).await;
        cluster.restart(leader);
        if response.status == 200 {
            assert_ne!(response.headers[HEADER_NODE], leader.to_string());
            wait_for_convergence(&cluster).await;
            return;
        }
        let reported = problem(&response);
        assert_eq!(
            (response.status.as_u16(), reported.kind.as_str()),
            (503, "no_leader"),
            "{reported:?}"
        );
    }
    panic!("no write was accepted by the next leader");
}

/// Waits until all nodes list the same keys, and returns that list.
async fn wait_for_convergence(cluster: &Cluster) -> ListPage {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        cluster.leader().await;
        let mut pages = Vec::new();
        for id in cluster.ids() {
            let path = "/v1/kv?read=follower";
            let response = cluster.client(id).get(path).await;
            pages.extend(serde_json::from_slice::<ListPage>(&response.body).ok());
        }
        if pages.len() == 3 && pages.iter().all(|page| *page == pages[0]) {
            return pages.remove(0);
        }
        assert!(Instant::now() < deadline, "{pages:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn leader_without_a_majority_logs_why_it_resigns() {
    let cluster = Cluster::start(3, &["--disk-reserve", "0"]);
    let leader = cluster.leader().await;
    for id in cluster.ids().into_iter().filter(|id| *id != leader) {
        cluster.signal(id, Signal::STOP);
    }
    cluster.expect_log(leader, "resigned as leader: no majority has responded");
}
