//! Range operations leave the history of other keys alone.

use crate::common::Cluster;
use rustix::process::Signal;
use serde_json::Value;

/// Writes two versions of a key, and returns the revision of the first.
fn write_twice(cluster: &Cluster, key: &str) -> u64 {
    let written = cluster
        .run(1, &format!("put {key} earlier --json"))
        .unwrap();
    cluster.run_all(&[&format!("put {key} later")]);
    let written: Value = serde_json::from_str(&written).unwrap();
    written["revision"].as_u64().unwrap()
}

/// Reads and watches a key at a past revision. 200 means that it is kept, 410 that it is compacted.
async fn assert_history(cluster: &Cluster, key: &str, revision: u64, status: u16) {
    let read = format!("/v1/kv/{key}?revision={revision}");
    let watch = format!("/v1/watch?key={key}&from={revision}&follow=false");
    for path in [read, watch] {
        let response =
            crate::contract::send_with_retry(&cluster.url(1), "GET", &path, &[], "").await;
        let body = String::from_utf8_lossy(&response.body);
        assert_eq!(response.status, status, "{path}: {body}");
        assert_eq!(body.contains("earlier"), status == 200, "{path}: {body}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unmoved_keys_keep_their_history() {
    for flags in [&[][..], &["--snapshot-entries=2"]] {
        let mut cluster = Cluster::start(1, flags);
        cluster.leader_of(&[1]).await;
        let in_main = write_twice(&cluster, "a");
        cluster.run_all(&["range add low b..t"]);
        let in_range = write_twice(&cluster, "c");
        for change in [
            "split low m --new high",
            "merge high low",
            "split low m --new top",
            "remove top",
        ] {
            let moved = write_twice(&cluster, "n");
            cluster.run_all(&[&format!("range {change}")]);
            cluster.signal(1, Signal::TERM);
            cluster.wait_for_exit(1).await;
            cluster.restart(1);
            cluster.leader_of(&[1]).await;
            assert_history(&cluster, "a", in_main, 200).await;
            assert_history(&cluster, "c", in_range, 200).await;
            assert_history(&cluster, "n", moved, 410).await;
        }
    }
}
