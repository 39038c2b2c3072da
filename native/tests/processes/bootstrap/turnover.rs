//! What removed members and ranges leave behind in the files of a node.

use super::{FAST_REPLACEMENT, SUCCESS, start, three_voters};
use crate::common::members::{Learners, Voters, wait_for_members};
use crate::common::{Cluster, number, wait_for};
use raftwerk_wire::client::HEADER_REVISION;
use raftwerk_wire::ranges::HEADER_RANGE;
use serde_json::{Value, json};
use std::fs;

/// Releases up to 0.9.0 evicted the permanent nodes from a full table.
#[tokio::test]
async fn table_full_of_removed_members_regains_the_members() {
    let cluster = Cluster::reserve_addresses(3);
    drop(three_voters(&cluster, "").await);
    let path = cluster.directory().join("n1/locations.json");
    let read = || serde_json::from_slice::<Value>(&fs::read(&path).unwrap()).unwrap();
    let removed = json!({"disk": 1, "url": cluster.url(3), "start": 1, "since": 1});
    let mut locations = read();
    locations["peers"] = (100..164)
        .map(|id| (id.to_string(), removed.clone()))
        .collect();
    fs::write(&path, locations.to_string()).unwrap();
    let _nodes = [1, 2, 3].map(|n| start(&cluster, n, ""));
    wait_for("node 1 knows where its peers run", async || {
        let peers = &read()["peers"];
        peers["2"].is_object() && peers["3"].is_object()
    })
    .await;
    assert_eq!(read()["peers"].as_object().unwrap().len(), 64);
}

#[tokio::test]
async fn rejoined_node_rotates_the_backups_of_its_earlier_id() {
    let cluster = Cluster::reserve_addresses(4);
    let _voters = three_voters(&cluster, FAST_REPLACEMENT).await;
    let flags = "--backup-dir backups --backup-interval 1 --backup-keep 1";
    let has_backup_of = |node: &str| {
        let files = fs::read_dir(cluster.directory().join("backups")).into_iter();
        let mut names = files.flatten().flatten().map(|file| file.file_name());
        names.any(|name| {
            let name = name.to_string_lossy();
            name.contains(node) && name.ends_with(".backup")
        })
    };
    let learner = start(&cluster, 4, flags);
    wait_for("node 4 has a backup", async || has_backup_of("-node4-")).await;
    drop(learner);
    wait_for_members(&cluster, 1, Voters(&[1, 2, 3]), Learners(&[])).await;
    let _rejoined = start(&cluster, 4, flags);
    wait_for("only node 5 has a backup", async || {
        has_backup_of("-node5-") && !has_backup_of("-node4-")
    })
    .await;
}

#[tokio::test]
async fn removed_range_leaves_the_applied_file() {
    let cluster = Cluster::reserve_addresses(1);
    let node = start(&cluster, 1, "");
    let path = cluster.directory().join("n1/applied");
    let read = || fs::read_to_string(&path).unwrap_or_default();
    cluster.expect_change("range add jobs j..k --endpoint @1", SUCCESS);
    cluster.expect_cli("put job 1 --endpoint @1", SUCCESS);
    wait_for("the range has a record", async || {
        read().contains("replica")
    })
    .await;
    let with_range = read();
    cluster.expect_change("range remove jobs --endpoint @1", SUCCESS);
    wait_for("the record is gone", async || !read().contains("group")).await;
    // Releases up to 0.9.0 kept the record.
    drop(node);
    fs::write(&path, with_range).unwrap();
    let _node = start(&cluster, 1, "");
    wait_for("it is gone again", async || !read().contains("group")).await;
    cluster.expect_cli("get job --endpoint @1", "1");
}

/// Each new range prunes the range handles, and each compaction the compaction records.
#[tokio::test]
async fn permanent_range_outlasts_removed_ones() {
    let cluster = Cluster::reserve_addresses(1);
    let _node = start(&cluster, 1, "");
    cluster.expect_change("range add users u..v --endpoint @1", SUCCESS);
    cluster.expect_cli("put user 1 --endpoint @1", SUCCESS);
    let compact = async |range: &str, key: &str| {
        let client = cluster.client(1).with_headers(&[(HEADER_RANGE, range)]);
        let revision = number(&cluster.get(1, key).await, HEADER_REVISION);
        let body = json!({"revision": revision}).to_string();
        client.post("/v3/kv/compaction", &body).await.status
    };
    assert_eq!(compact("users", "user").await, 200);
    for name in ["jobs1", "jobs2", "jobs3"] {
        cluster.expect_change(&format!("range add {name} j..k --endpoint @1"), SUCCESS);
        cluster.expect_cli("put job 1 --endpoint @1", SUCCESS);
        assert_eq!(compact(name, "job").await, 200);
        cluster.expect_change(&format!("range remove {name} --endpoint @1"), SUCCESS);
    }
    // Only its record makes the etcd API reject a repeated compaction.
    assert_eq!(compact("users", "user").await, 400);
}
