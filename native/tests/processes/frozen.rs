//! Requests that are under way to a leader which is frozen (SIGSTOP) or killed at that moment:
//! the rule of `api::group::retry`, over real processes.

use crate::common::{Cluster, TIMEOUT, problem};
use raftwerk_net::client::Response;
use raftwerk_wire::client::{HEADER_NODE, HEADER_SEQUENCE, HEADER_SESSION, ListPage};
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// How often fault and request are brought together before it counts as a failure that they
/// never met: on a machine that is busy enough, an election is over before the request is sent,
/// or takes longer than a request may.
const MEETINGS: usize = 8;

/// Long enough for a request to be under way, shorter than the limit of a request.
const TIMING: [&str; 6] = [
    "--heartbeat-ms",
    "100",
    "--election-ms-min",
    "1200",
    "--election-ms-max",
    "2000",
];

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

/// Freezes the leader, does something at another node, and lets the leader go on.
async fn with_frozen_leader<T>(cluster: &Cluster, what: impl AsyncFnOnce(u64) -> T) -> (u64, T) {
    let leader = cluster.leader().await;
    cluster.signal(leader, Signal::STOP);
    let done = what(leader % 3 + 1).await;
    cluster.signal(leader, Signal::CONT);
    (leader, done)
}

#[tokio::test]
async fn a_write_at_a_frozen_leader_is_unknown_as_soon_as_another_leads() {
    let cluster = Cluster::start(3, &TIMING);
    for _ in 0..MEETINGS {
        let (_, answer) =
            with_frozen_leader(&cluster, async |other| put(&cluster, other, "1", &[]).await).await;
        if answer.status == 200 {
            continue;
        }
        assert_eq!(answer.status, 504, "{answer:?}");
        let reported = problem(&answer);
        assert_eq!(reported.kind, "outcome_unknown");
        if reported.detail.contains("newer leader was elected") {
            agree(&cluster).await;
            return;
        }
    }
    panic!("a write was never under way when the leader was replaced");
}

#[tokio::test]
async fn what_does_no_harm_twice_is_answered_by_the_next_leader() {
    let cluster = Cluster::start(3, &TIMING);
    cluster.leader().await;
    let opened = cluster.client(1).post("/v1/sessions", "").await;
    let opened: raftwerk_wire::client::SessionOpened =
        serde_json::from_slice(&opened.body).unwrap();
    let session = opened.session.to_string();
    let (mut written, mut read, mut sequence) = (false, false, 0);
    for _ in 0..MEETINGS {
        sequence += 1;
        let headers = [
            (HEADER_SESSION, session.clone()),
            (HEADER_SEQUENCE, sequence.to_string()),
        ];
        let value = sequence.to_string();
        let (leader, answer) = with_frozen_leader(&cluster, async |other| {
            put(&cluster, other, &value, &headers).await
        })
        .await;
        assert!(matches!(answer.status.as_u16(), 200 | 504), "{answer:?}");
        written |= answer.status == 200 && answer.headers[HEADER_NODE] != leader.to_string();
        // Whatever was said: asked again, it is done once.
        cluster.leader().await;
        let again = put(&cluster, 2, &value, &headers).await;
        assert_eq!(again.status, 200, "{again:?}");
        let (_, answer) = with_frozen_leader(&cluster, async |other| {
            cluster.client(other).get("/v1/kv/x").await
        })
        .await;
        read |= answer.status == 200;
        if answer.status == 200 {
            assert_eq!(answer.body, value);
        }
        if written && read {
            break;
        }
    }
    assert!(written && read, "written: {written}, read: {read}");
    let page = agree(&cluster).await;
    assert_eq!(page.items[0].version, sequence, "every write counted once");
}

#[tokio::test]
async fn what_was_not_taken_is_tried_again_at_the_next_leader() {
    let mut cluster = Cluster::start(3, &TIMING);
    for round in 0..MEETINGS {
        let leader = cluster.leader().await;
        cluster.kill(leader);
        // Nobody listens there any more, so certainly nothing is sent.
        let value = round.to_string();
        let answer = put(&cluster, leader % 3 + 1, &value, &[]).await;
        cluster.restart(leader);
        if answer.status == 200 {
            assert_ne!(answer.headers[HEADER_NODE], leader.to_string());
            agree(&cluster).await;
            return;
        }
        let reported = problem(&answer);
        assert_eq!(
            (answer.status.as_u16(), reported.kind.as_str()),
            (503, "no_leader"),
            "{reported:?}"
        );
    }
    panic!("no write was ever taken by the next leader");
}

/// Waits until all nodes say the same about the store, and gives it.
async fn agree(cluster: &Cluster) -> ListPage {
    let end = Instant::now() + TIMEOUT;
    loop {
        cluster.leader().await;
        let mut pages = Vec::new();
        for id in cluster.ids() {
            let path = "/v1/kv?read=follower";
            let answer = cluster.client(id).get(path).await;
            pages.extend(serde_json::from_slice::<ListPage>(&answer.body).ok());
        }
        if pages.len() == 3 && pages.iter().all(|page| *page == pages[0]) {
            return pages.remove(0);
        }
        assert!(Instant::now() < end, "{pages:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
