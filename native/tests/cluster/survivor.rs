//! What a restarted node can serve from its own data while there is no leader.

use crate::common::{Cluster, problem, wait_for};

/// A lone restarted node serves stale reads up to its recorded applied index. A directory from the
/// first release lacks that record, so the node waits for a leader instead.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lone_restarted_node_serves_stale_reads() {
    let mut cluster = Cluster::started(3).await;
    for key in 1..=5 {
        let put = cluster.put(1, &format!("cfg/{key}"), b"v").await;
        assert_eq!(put.status, 200);
    }
    cluster
        .wait_for_status(1, "applied", |status| status.revision == 6)
        .await;
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    let list = "/v1/kv?prefix=cfg/&read=stale";
    cluster.start(1);
    let response = cluster.client(1).get(list).await;
    let items: serde_json::Value = serde_json::from_slice(&response.body).expect("JSON");
    assert_eq!(items["items"].as_array().map(Vec::len), Some(5), "{items}");
    assert_eq!(cluster.get(1, "cfg/3?read=stale").await.body, "v");
    assert_eq!(
        cluster.get(1, "cfg/9?read=stale").await.status,
        404,
        "the node should know that this key is missing"
    );

    cluster.stop(1).await;
    // Without this file, the node cannot tell which of its entries are committed.
    std::fs::remove_file(cluster.data(1).join("applied")).expect("the path should exist");
    cluster.start(1);
    for path in ["cfg/3?read=stale", "cfg/9?read=stale"] {
        let response = cluster.get(1, path).await;
        assert_eq!(
            (response.status.as_u16(), problem(&response).kind),
            (503, "starting".into())
        );
    }
    cluster.start(2);
    cluster.leader_of(&[1, 2]).await;
    cluster
        .wait_for_status(1, "applied", |status| status.revision == 6)
        .await;
    let is_readable = async || cluster.get(1, "cfg/3?read=stale").await.status == 200;
    wait_for("it serves stale reads", is_readable).await;
}
