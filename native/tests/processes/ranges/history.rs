//! Range operations leave the history of other keys alone.

use crate::common::Cluster;
use rustix::process::Signal;
use serde_json::Value;

// The HTTP status of a request for a past revision.
const KEPT: u16 = 200;
const COMPACTED: u16 = 410;

/// Writes two versions of a key, and returns the revision of the first.
fn write_twice(cluster: &Cluster, key: &str) -> u64 {
    let written = cluster
        .run(1, &format!("put {key} earlier --json"))
        .unwrap();
    cluster.run_all(&[&format!("put {key} later")]);
    let written: Value = serde_json::from_str(&written).unwrap();
    written["revision"].as_u64().unwrap()
}

/// Reads and watches a key at a past revision, and expects `status` for both.
async fn assert_history(cluster: &Cluster, key: &str, revision: u64, status: u16) {
    let read = format!("/v1/kv/{key}?revision={revision}");
    let watch = format!("/v1/watch?key={key}&from={revision}&follow=false");
    for path in [read, watch] {
        let response =
            crate::contract::send_with_retry(&cluster.url(1), "GET", &path, &[], "").await;
        let body = String::from_utf8_lossy(&response.body);
        assert_eq!(response.status, status, "{path}: {body}");
        assert_eq!(body.contains("earlier"), status == KEPT, "{path}: {body}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unmoved_keys_keep_their_history() {
    // With the second set of flags, the restarts below load a snapshot instead of only the log.
    for flags in [&[][..], &["--snapshot-entries=2"]] {
        let mut cluster = Cluster::start(1, flags);
        cluster.leader_of(&[1]).await;
        let revision_of_a = write_twice(&cluster, "a");
        cluster.run_all(&["range add low b..t"]);
        let revision_of_c = write_twice(&cluster, "c");
        // Each change migrates `n` to another Raft group, which loses its history. `a` stays in
        // `main` and `c` stays in `low`, so their history must survive the change and a restart.
        for change in [
            "split low m --new high",
            "merge high low",
            "split low m --new top",
            "remove top",
        ] {
            let revision_of_n = write_twice(&cluster, "n");
            cluster.run_all(&[&format!("range {change}")]);
            cluster.signal(1, Signal::TERM);
            cluster.wait_for_exit(1).await;
            cluster.restart(1);
            cluster.leader_of(&[1]).await;
            assert_history(&cluster, "a", revision_of_a, KEPT).await;
            assert_history(&cluster, "c", revision_of_c, KEPT).await;
            assert_history(&cluster, "n", revision_of_n, COMPACTED).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unstarted_learner_does_not_block_a_migration() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let revision = write_twice(&cluster, "a");
    let absent = Cluster::reserve_addresses(1);
    cluster.run_all(&[&format!("member add 2 {}", absent.url(1))]);
    cluster.run_all(&["put c 1", "range add low b..t", "get c --range low"]);
    assert_history(&cluster, "a", revision, KEPT).await;
}
