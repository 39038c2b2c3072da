//! Event history: each node keeps its own, and the queried node collects all of them.

use crate::common::{Cluster, TIMEOUT, wait_for};
use futures_util::StreamExt;
use raftwerk_core::trace::Kind;
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::recording::ClusterRecording;
use serde_json::json;
use std::assert_matches;
use std::time::{Duration, Instant};

/// Fetches the event history from a node, as `(age, report)` pairs with the oldest first.
async fn history(cluster: &Cluster, node: u64, query: &str) -> Vec<(u64, Report)> {
    let path = format!("/v1/past{query}");
    let response = cluster.client(node).get(&path).await;
    assert_eq!(response.status, 200);
    let recording: ClusterRecording = serde_json::from_slice(&response.body).expect("a recording");
    let ages: Vec<u64> = recording.items.iter().map(|item| item.age).collect();
    assert!(ages.is_sorted_by(|a, b| a >= b), "oldest first: {ages:?}");
    let report = |item: SupervisorEvent| match item {
        SupervisorEvent::Node(report) => *report,
        other => panic!("{other:?}"),
    };
    let items = recording.items.into_iter();
    items.map(|entry| (entry.age, report(entry.item))).collect()
}

/// The `(node, term)` of every election won.
fn elections(history: &[(u64, Report)]) -> Vec<(u64, u64)> {
    let event = |(_, report): &(u64, Report)| match &report.kind {
        ReportKind::Event(event) if matches!(event.event.kind, Kind::BecameLeader { .. }) => {
            Some((report.node, event.event.term.0))
        }
        _ => None,
    };
    history.iter().filter_map(event).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_has_every_leader_without_subscribers() {
    let mut cluster = Cluster::started(3).await;
    let first = cluster.leader().await;
    for key in 0..50 {
        assert_eq!(cluster.put(first, &key.to_string(), b"1").await.status, 200);
    }
    // An empty store is at revision 1, so the 50 writes end at revision 51.
    for node in 1..=3 {
        cluster
            .wait_for_status(node, "applied", |status| status.revision == 51)
            .await;
    }
    let other = first % 3 + 1;
    let reported = history(&cluster, other, "").await;
    assert_eq!(
        elections(&reported).last().map(|(node, _)| *node),
        Some(first)
    );
    // Each node's history ends with a view (its Raft state) that includes all 50 writes.
    let states = |node| {
        let states = reported
            .iter()
            .filter(move |(_, report)| report.node == node);
        states.filter(|(_, report)| matches!(report.kind, ReportKind::View(_)))
    };
    for node in 1..=3 {
        let (_, last) = states(node).next_back().expect("a state");
        assert_matches!(&last.kind, ReportKind::View(view) if view.commit > 50);
    }
    // Per-write events are not kept.
    assert!(reported.len() < 200, "{}", reported.len());

    // Views are sampled periodically, so wait until one with this leader has been kept.
    let names_first_leader = |report: &Report| match &report.kind {
        ReportKind::View(view) => view.leader == Some(first),
        _ => false,
    };
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let local_history = history(&cluster, other, "?own").await;
        // `?own` selects this node's history only. It always includes the node's current view, so a
        // second view that names the leader must be a stored sample.
        if local_history
            .iter()
            .filter(|(_, report)| names_first_leader(report))
            .count()
            > 1
        {
            break;
        }
        assert!(
            Instant::now() < deadline,
            "the history has no sampled view that names the leader"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    // After a restart and a new election, the restarted node has lost its history, but the others
    // have not.
    cluster.stop(first).await;
    let second = cluster.leader().await;
    cluster.start(first);
    let reported = history(&cluster, other, "").await;
    assert!(
        elections(&reported).iter().any(|(node, _)| *node == second),
        "{:?}",
        elections(&reported)
    );
    let local_history = history(&cluster, first, "?own").await;
    assert!(local_history.iter().all(|(_, report)| report.node == first));
    assert_eq!(elections(&local_history), []);
    assert!(
        reported
            .iter()
            .any(|(_, report)| report.node != first && names_first_leader(report))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_node_is_omitted() {
    let mut cluster = Cluster::started(3).await;
    cluster.leader().await;
    cluster.stop(2).await;
    let reported = history(&cluster, 1, "").await;
    let has_reports = |node| reported.iter().any(|(_, report)| report.node == node);
    assert!(has_reports(1) && has_reports(3));
    assert!(!has_reports(2));
}

/// Querying a time window returns the messages of an election that no client was watching.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_window_has_the_messages_of_an_unwatched_election() {
    let cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    assert_eq!(cluster.put(leader, "key", b"secret").await.status, 200);
    let reports = history(&cluster, leader % 3 + 1, "?max_age_ms=600000").await;
    let was_received = |sender: &Report, sent: u64| {
        reports.iter().any(|(_, report)| {
            matches!(report.kind, ReportKind::Received { serial, from, boot }
                if (serial, from, boot) == (sent, sender.node, sender.boot))
        })
    };
    // For each kind of message, the history must have a send and the matching receipt. It records
    // no message fields.
    for kind in ["Vote", "VoteReply", "Append", "AppendReply"] {
        let is_delivered = reports.iter().any(|(_, report)| {
            matches!(&report.kind, ReportKind::Sent { serial, content, .. }
                if content.kind == kind && content.fields.is_empty() && was_received(report, *serial))
        });
        assert!(is_delivered, "{kind}");
    }
    // These time windows are invalid: no maximum, a minimum above the maximum, and not a number.
    for query in [
        "min_age_ms=1",
        "max_age_ms=1&min_age_ms=2",
        "max_age_ms=soon",
    ] {
        let path = format!("/v1/past?{query}");
        assert_eq!(cluster.client(leader).get(&path).await.status, 400);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn explicit_compaction_hides_earlier_values_from_observers() {
    let mut cluster = Cluster::started(3).await;
    let leader = cluster.leader().await;
    let client = cluster.client(leader);
    let shown = async |cluster: &Cluster, node| {
        format!(
            "{:?} {:?}",
            history(cluster, node, "").await,
            cluster.view(node).await
        )
    };
    assert_eq!(client.put("/v1/kv/password", "hunter2").await.status, 200);
    // Wait for a sampled view, in addition to each node's current one.
    wait_for("a recorded value", async || {
        let own = history(&cluster, leader, "?own").await;
        let has_value = |(_, report): &&(u64, Report)| format!("{report:?}").contains("hunter2");
        own.iter().filter(has_value).count() > 1
    })
    .await;
    for value in ["hunter2", "x, get hunter2", "current"] {
        let put = |key| json!({ "do": "put", "key": key, "value": value });
        let transaction = json!({ "then": [put("a"), put("b")] }).to_string();
        assert_eq!(client.post("/v1/txn", &transaction).await.status, 200);
    }
    assert_eq!(client.delete("/v1/kv/password").await.status, 200);
    assert_eq!(client.post("/v1/compact", "").await.status, 200);
    assert_eq!(client.put("/v1/kv/later", "visible").await.status, 200);
    let restarted = leader % 3 + 1;
    cluster.stop(restarted).await;
    cluster.start(restarted);
    for node in 1..=3 {
        cluster
            .wait_for_status(node, "applied", |status| status.revision == 7)
            .await;
        let shown = shown(&cluster, node).await;
        assert!(shown.contains("put password=…") && shown.contains("put later=visible"));
        assert!(shown.contains("put a=…, put b=…"), "{shown}");
        assert!(!shown.contains("hunter2"), "{shown}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_etcd_rejects_a_repeated_compaction_and_then_hides_nothing() {
    let cluster = Cluster::started(1).await;
    let node = cluster.leader().await;
    let client = cluster.client(node);
    let etcd = async |revision: u64| {
        let request = json!({ "revision": revision }).to_string();
        let response = client.post("/v3/kv/compaction", &request).await;
        String::from_utf8_lossy(&response.body).into_owned()
    };
    let log = async || format!("{:?}", cluster.view(node).await.log);
    for value in ["first", "second"] {
        assert_eq!(client.put("/v1/kv/k", value).await.status, 200);
    }
    assert!(
        etcd(9)
            .await
            .contains("mvcc: required revision is a future revision")
    );
    assert_eq!(client.post("/v1/compact?revision=9", "").await.status, 400);
    assert!(log().await.contains("put k=second"));
    assert!(etcd(2).await.contains(r#""revision":"3""#));
    assert!(!log().await.contains("put k=second"));

    assert_eq!(client.put("/v1/kv/k", "third").await.status, 200);
    assert!(
        etcd(2)
            .await
            .contains("mvcc: required revision has been compacted")
    );
    assert!(log().await.contains("put k=third"));
    for _ in 0..2 {
        assert_eq!(client.post("/v1/compact", "").await.status, 200);
    }
    assert!(!log().await.contains("put k=third"));
    // The history is already compacted, but no etcd client has requested that.
    assert!(etcd(4).await.contains(r#""revision":"4""#));
    assert!(etcd(4).await.contains("has been compacted"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_stream_hides_the_values_in_earlier_messages() {
    let cluster = Cluster::started(3).await;
    let client = cluster.client(cluster.leader().await);
    // Only an observed node lists the entries of its messages.
    let mut observer = client.websocket("/v1/observe").await;
    let hello = observer.next().await.unwrap().unwrap();
    let boot = serde_json::from_slice::<Report>(&hello.into_data())
        .unwrap()
        .boot;
    assert_eq!(client.put("/v1/kv/password", "hunter2").await.status, 200);
    assert_eq!(client.delete("/v1/kv/password").await.status, 200);
    assert_eq!(client.post("/v1/compact", "").await.status, 200);

    let path = format!("/v1/observe?boot={boot}&after=0");
    let mut resumed = client.websocket(&path).await;
    let find_message = async {
        loop {
            let text = resumed.next().await.unwrap().unwrap().to_string();
            assert!(!text.contains("hunter2"), "{text}");
            if text.contains(r#""sent""#) && text.contains("put password=…") {
                return;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, find_message).await.unwrap();
}
