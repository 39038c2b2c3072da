//! `GET /v1/watch`: what it sends, where it resumes, and when it ends.

use crate::common::{Cluster, TIMEOUT, problem, wait_for};
use raftwerk_net::client::Response;
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_net::client::stream::ResponseStream;
use raftwerk_wire::watch::{WatchChange, WatchUpdate};
use serde_json::{Value, json};
use std::assert_matches;
use std::collections::VecDeque;
use std::time::Instant;

/// An open watch.
struct Watch {
    stream: ResponseStream,
    reader: EventReader,
    /// Events that are parsed but not yet returned.
    pending: VecDeque<WatchEvent>,
}

impl Watch {
    async fn open(cluster: &Cluster, node: u64, query: &str) -> Watch {
        let mut stream = cluster.client(node).watch(query).await;
        stream.set_idle_timeout(TIMEOUT);
        Watch {
            stream,
            reader: EventReader::default(),
            pending: VecDeque::new(),
        }
    }

    /// Returns the next update that matches `wanted`, or the error kind that ended the stream.
    async fn find(&mut self, wanted: fn(&WatchUpdate) -> bool) -> Result<WatchUpdate, String> {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            match self.pending.pop_front() {
                Some(WatchEvent::Update(update)) if wanted(&update) => return Ok(update),
                Some(WatchEvent::Update(_)) => {}
                Some(WatchEvent::End(problem)) => {
                    assert_matches!(self.stream.next().await, Ok(None));
                    return Err(problem.kind);
                }
                None => {
                    let chunk = self
                        .stream
                        .next()
                        .await
                        .map_err(|_| "broken")?
                        .expect("more");
                    self.pending
                        .extend(self.reader.feed(&chunk).expect("events"));
                }
            }
        }
        panic!("timed out waiting for the update");
    }

    /// The revision of the next update that has changes.
    async fn revision(&mut self) -> Result<u64, String> {
        let update = self.find(|update| !update.changes.is_empty()).await;
        update.map(|update| update.revision)
    }
}

/// Requests past events only, so that the response ends.
async fn replay(cluster: &Cluster, query: &str, headers: &[(&str, &str)]) -> Response {
    let path = format!("/v1/watch?follow=false&{query}");
    cluster.client(1).with_headers(headers).get(&path).await
}

async fn txn(cluster: &Cluster, steps: Value) {
    let body = json!({ "then": steps }).to_string();
    let done = cluster.client(1).post("/v1/txn", body.as_bytes());
    assert_eq!(done.await.status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn query_parameters_filter_events() {
    let cluster = Cluster::started(1).await;
    for key in ["a", "a%FF", "b"] {
        cluster.put(1, key, b"1\n\n").await;
    }
    txn(&cluster, json!([{"do": "delete_prefix", "prefix": "a"}])).await;
    // The three puts created revisions 2 to 4, and the delete created revision 5. Each case is a
    // query, a `Last-Event-ID` header and the expected event IDs, which are revisions. The first
    // and last IDs belong to progress events, which carry no change and report where the stream
    // starts and ends. So "1 2 5 5" means: start after 1, the put at 2, the delete at 5, end at 5.
    // A watch from now (no `from`, or 0) or from a future revision reports only its start.
    for (query, last, ids) in [
        ("prefix=", None, "5"),
        ("prefix=&from=0", None, "5"),
        ("prefix=&from=9", None, "8"),
        ("prefix=&from=1", None, "0 2 3 4 5 5"),
        ("prefix=&from=1", Some("3"), "3 4 5 5"),
        ("key=a&from=2", None, "1 2 5 5"),
        ("prefix=a&from=2&only=put", None, "1 2 3 5"),
        ("prefix=a&from=2&only=delete", None, "1 5 5"),
    ] {
        let last = last.map(|id| ("last-event-id", id));
        let response = replay(&cluster, query, last.as_slice()).await;
        assert_eq!(response.headers["content-type"], "text/event-stream");
        let text = String::from_utf8_lossy(&response.body);
        let found = text.lines().filter_map(|line| line.strip_prefix("id: "));
        assert!(found.eq(ids.split(' ')), "{query}: {text}");
    }
    let mut watch = Watch::open(&cluster, 1, "prefix=a&from=5&prev").await;
    let update = json!(watch.find(|update| update.revision == 5).await.unwrap());
    assert_eq!(update["changes"][0]["previous"]["value"], "1\n\n");
    // The second key, `a` followed by 0xFF, is not valid UTF-8.
    assert_eq!(update["changes"][1]["key_base64"], "Yf8=");

    for query in [
        "",
        "key=a&prefix=a",
        "key=a&from=-1",
        "key=a&only=x",
        "key=a&read=leader",
    ] {
        assert_eq!(
            problem(&replay(&cluster, query, &[]).await).kind,
            "bad_parameter"
        );
    }
    for query in [
        "key=",
        &format!("prefix={}", "x".repeat(raftwerk_kv::MAX_KEY_BYTES + 1)),
    ] {
        assert_eq!(problem(&replay(&cluster, query, &[]).await).kind, "bad_key");
    }
    let rejected = replay(&cluster, "key=a", &[("last-event-id", "x")]).await;
    assert_eq!(problem(&rejected).kind, "bad_parameter");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_revision_is_one_event_and_shutdown_ends_stream() {
    let mut cluster = Cluster::started(1).await;
    cluster.put(1, "before", b"").await;
    let mut watch = Watch::open(&cluster, 1, "prefix=").await;
    let keys = (0..100).rev().map(|key| key.to_string());
    let put = |key| json!({"do": "put", "key": key, "value": "x".repeat(3_000)});
    txn(&cluster, keys.clone().map(put).collect()).await;
    let update = watch.find(|update| !update.changes.is_empty()).await;
    assert!(
        keys.eq(update
            .unwrap()
            .changes
            .into_iter()
            .map(|change| match change {
                WatchChange::Put { item, .. } => item.key,
                WatchChange::Delete { .. } => panic!("nothing was deleted"),
            }))
    );
    cluster.stop(1).await;
    assert_eq!(watch.revision().await, Err("stopping".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compaction_fails_a_slow_watcher_without_a_gap() {
    let mut cluster = Cluster::new(1);
    let mut options = cluster.options(1);
    options.api.bounds.history_bytes = Some(4 << 20);
    cluster.start_with(options);
    cluster.leader().await;
    let mut slow = Watch::open(&cluster, 1, "key=large").await;
    let mut quiet = Watch::open(&cluster, 1, "key=quiet").await;
    // Escaping makes each event 6 MiB, so the socket buffers hold only a few.
    for _ in 0..76 {
        assert_eq!(cluster.put(1, "large", &vec![0; 1 << 20]).await.status, 200);
    }
    // The first put created revision 2. The watch must deliver every revision until it fails.
    let mut next = 2;
    let message = loop {
        match slow.revision().await {
            Ok(revision) => assert_eq!(revision, next),
            Err(message) => break message,
        }
        next += 1;
    };
    // On a slow machine the node has already disconnected the reader.
    assert!(message == "compacted" || message == "broken", "{message}");
    let resumed = replay(&cluster, &format!("key=large&from={next}"), &[]).await;
    assert_eq!(
        (resumed.status.as_u16(), problem(&resumed).kind),
        (410, "compacted".into())
    );
    // A watch without events of its own keeps up through progress updates, and survives.
    // The 76 writes created revisions 2 to 77.
    let progress = quiet.find(|update| update.revision == 77).await;
    assert_eq!(progress.unwrap().changes, []);
    cluster.put(1, "quiet", b"").await;
    assert_eq!(quiet.revision().await, Ok(78));
}

/// A partitioned follower ends normal watches. A stale watch stays open, and has no gaps after the
/// follower catches up by snapshot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_watch_survives_partition_and_snapshot() {
    let mut cluster = Cluster::new(3);
    for id in 1..=3 {
        let mut options = cluster.stable_options(id);
        options.snapshot_entries = Some(10);
        options.snapshot_keep = Some(0);
        cluster.start_with(options);
    }
    let leader = cluster.trigger_first_election(1).await;
    let follower = leader % 3 + 1;
    let mut fresh = Watch::open(&cluster, follower, "key=a").await;
    cluster.put(leader, "a", b"").await;
    assert_eq!(fresh.revision().await, Ok(2));
    let mut stale = Watch::open(&cluster, follower, "key=a&read=stale").await;
    let cut = json!({"fault": "partition", "groups": [[follower], [leader, follower % 3 + 1]]});
    for id in 1..=3 {
        cluster.chaos(id, &cut.to_string()).await;
    }
    assert_eq!(fresh.revision().await, Err("no_leader".into()));
    let deadline = Instant::now() + TIMEOUT;
    // Write until the leader has discarded the entries that the follower lacks.
    while cluster.metric(leader, "snapshots_taken_total").await < 2 {
        assert!(Instant::now() < deadline, "the leader takes no snapshots");
        cluster.put(leader, "a", b"").await;
    }
    for id in 1..=3 {
        cluster.chaos(id, r#"{"fault":"heal"}"#).await;
    }
    for revision in 3..=cluster.status(leader).await.revision {
        assert_eq!(stale.revision().await, Ok(revision));
    }
    let is_installed = async || cluster.metric(follower, "snapshots_installed_total").await > 0;
    wait_for("the follower installs a snapshot", is_installed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_source_keeps_reconnecting_without_a_quorum() {
    let mut cluster = Cluster::started(2).await;
    cluster.leader().await;
    cluster.stop(2).await;
    let path = "/v1/watch?key=a&follow=false";
    wait_for("an outage", async || {
        cluster.client(1).get(path).await.status == 503
    })
    .await;
    let headers = [
        ("accept", "text/event-stream"),
        ("origin", "http://localhost:1"),
    ];
    let response = cluster.client(1).with_headers(&headers).get(path).await;
    assert_eq!(response.status, 200);
    let events = EventReader::default().feed(&response.body).expect("events");
    assert_matches!(&events[..], [WatchEvent::End(problem)] if problem.kind == "no_leader");
    // That page is not in `--console-urls`, so its browser hides the response.
    let metrics = cluster.client(1).get("/metrics").await;
    let metrics = String::from_utf8_lossy(&metrics.body);
    let blocked = metrics
        .lines()
        .find(|line| line.contains(r#"limit="origin""#));
    assert!(!blocked.expect("the counter").ends_with(" 0"));
}
