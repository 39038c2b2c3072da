//! Key migration when ranges are added, split, merged and removed.

use super::RangeCount;
use crate::common::{Cluster, problem, wait_for};
use axum::http::Method;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, SessionOpened};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::RangesView;
use serde_json::json;

impl Cluster {
    /// Starts a range change without waiting for it to complete.
    async fn start_range_change(&self, node: u64, change: &str) -> RangesView {
        let response = self.client(node).post("/v1/ranges", change).await;
        serde_json::from_slice(&response.body)
            .unwrap_or_else(|_| panic!("{:?}", problem(&response)))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn migration_preserves_revisions_and_leases() {
    let cluster = Cluster::start(1, &["--snapshot-entries=4"]);
    cluster.leader_of(&[1]).await;
    let run = |line: &str| cluster.run(1, line).unwrap();
    let run_failing = |line: &str| cluster.run(1, line).unwrap_err();
    let lease = run("lease grant 3600").trim().to_string();
    for key in ["a", "m"] {
        run(&format!("put {key} leased --lease {lease}"));
    }
    run("put /skydns/local/web {}");
    let opened = cluster.client(1).post("/v1/sessions", "").await;
    let opened: SessionOpened = serde_json::from_slice(&opened.body).unwrap();
    let session = [
        (HEADER_SESSION, opened.session.to_string()),
        (HEADER_SEQUENCE, "1".to_string()),
    ];
    let put_in_session = async || {
        cluster
            .client(1)
            .with_headers(&session)
            .put("/v1/kv/n", "1")
            .await
    };
    assert_eq!(put_in_session().await.status, 200);
    // The rest of the test migrates the keys several times, which must not change any of them.
    let before = cluster.all_keys(1).await;

    // A dry run lists what clients would notice, even for a range without keys.
    assert!(run("range add all .. --dry-run").contains("Watches on these keys end"));
    let notice = run("range add none x..y --dry-run");
    assert!(notice.contains("no keys move") && notice.contains("new boundary"));
    assert!(notice.contains("snapshot save"));
    // Migrate all three user keys to the range `all`, and split it at `m`.
    assert!(run("range add all ..").ends_with("keys 3\n"));
    let split = r#"{"do":"split","name":"all","at":"m","new":"all-2"}"#;
    cluster.start_range_change(1, split).await;
    let file = cluster.scratch_file();
    let backup = format!("backup {} --force", file.display());
    cluster
        .wait_for_ranges(1, |view| view.map.migration.is_none())
        .await;
    run(&backup);
    let saved = crate::common::backup::stores(&file);
    // `main` keeps the DNS record, `all` has the key `a`, and `all-2` has `m` and `n`.
    assert!(saved.iter().map(|(_, keys)| keys.len()).eq([1, 1, 2]));
    assert_eq!(cluster.all_keys(1).await, before);
    // The session stays in `main`, although the key `n` has migrated. A retry of its first write is
    // rejected, and its next write is redirected to the key's new range.
    assert_eq!(problem(&put_in_session().await).kind, "stale_sequence");
    let next = [session[0].clone(), (HEADER_SEQUENCE, "2".to_string())];
    let next = cluster
        .client(1)
        .with_headers(&next)
        .put("/v1/kv/n", "2")
        .await;
    assert_eq!(problem(&next).range.unwrap(), "all-2");
    // The former owners of `m` reject requests for it, and its history is gone. `bQ==` is `m`.
    assert!(run_failing("put m 2 --range all").contains("handed over"));
    assert!(run_failing("get m --range main").contains("are in range all-2"));
    assert!(run_failing("watch m --from 2").contains("compacted"));
    for (range, expected) in [("all", "handed over"), ("main", "are in range all-2")] {
        let path = format!("/ranges/{range}/v3/kv/range");
        let etcd = cluster.client(1).post(&path, r#"{"key":"bQ=="}"#);
        assert!(String::from_utf8_lossy(&etcd.await.body).contains(expected));
    }

    // A dry run rejects an invalid change, and recognizes one that is already in effect.
    for (line, expected) in [
        ("add more x..y", "overlaps"),
        ("split all x --new more", "must be inside"),
        ("merge all all", "must be adjacent"),
    ] {
        assert!(run_failing(&format!("range {line} --dry-run")).contains(expected));
    }
    assert!(run("range add all ..m --dry-run").contains("nothing changes"));
    assert!(!run("range split all-2 --dry-run").contains("snapshot save"));

    // A range rejects `b`, which another range owns, but accepts a DNS key outside its bounds. A
    // merge migrates only the keys within the bounds, so that key blocks the merge until it is
    // deleted.
    assert!(run_failing("put b outside --range all-2").contains("are in range all,"));
    run("put /skydns/b outside --range all-2");
    assert!(run_failing("range merge all-2 all").contains("/skydns/b"));
    run("del /skydns/b --range all-2");
    // Merging and removing the ranges brings the keys back unchanged, and deletes their files.
    let snapshot_dir_count =
        || std::fs::read_dir(cluster.data(1).join("ranges")).map_or(0, Iterator::count);
    wait_for("both ranges have snapshots", async || {
        snapshot_dir_count() == 2
    })
    .await;
    run("range merge all all-2");
    run("range remove all-2");
    wait_for("their snapshots are deleted", async || {
        snapshot_dir_count() == 0
    })
    .await;
    assert_eq!(cluster.all_keys(1).await, before);
    run(&format!("lease revoke {lease}"));
    assert_eq!(cluster.all_keys(1).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_aborts_a_migration_whose_source_is_lost() {
    let mut cluster = Cluster::start(5, &["--ranges=low=b..f", "--autopilot-dead-ms=600000"]);
    let view = cluster.wait_for_range_leaders(1, RangeCount(1)).await;
    cluster.run(1, "put c 1").unwrap();
    // Kill two of the range's three replicas, then start a migration out of it, which cannot
    // finish.
    let replicas = &view.map.ranges[0].replicas;
    let lost = [replicas[0].node, replicas[1].node];
    let node = replicas[2].node;
    cluster.run(node.0, "get c --read follower").unwrap();
    lost.into_iter().for_each(|id| cluster.kill(id.0));
    let surviving = Vec::from_iter(
        cluster
            .ids()
            .into_iter()
            .filter(|id| !lost.contains(&NodeId(*id))),
    );
    cluster.leader_of(&surviving).await;

    cluster
        .start_range_change(node.0, r#"{"do":"remove","name":"low"}"#)
        .await;
    // The stuck migration blocks other range changes.
    let error = cluster.run(node.0, "range add high m..").unwrap_err();
    assert!(error.contains("migrat"), "{error}");
    // `advice` returns a message once the node has detected that `low` needs an operator.
    cluster
        .wait_for_ranges(node.0, |view| view.advice(&view.map.ranges[0]).is_some())
        .await;
    cluster.recover_range(node.0, "low").unwrap();
    let view = cluster
        .wait_for_ranges(node.0, |view| view.map.migration.is_none())
        .await;
    // The range map logs its recent changes with their reasons.
    let mut reasons = view.map.decisions.iter();
    let message = reasons.rfind(|reason| reason.contains("aborted")).unwrap();
    assert!(message.contains("recovered"), "{message}");
    assert_eq!(cluster.run(node.0, "get c --range low").unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn etcd_requests_wait_while_source_is_sealed() {
    let leases = [
        "lease grant 3600 --id 7",
        "lease grant 3600 --id 7 --range all",
    ];
    let cluster = Cluster::with_commands(&["range add all ..", leases[0], leases[1]]).await;
    // Starts a change, then writes and reads the key `m` until the migration ends. Returns the
    // error messages and the final range count.
    let errors_during = async |change: &str| {
        let send_request = async |method_name| {
            let path = format!("/v3/kv/{method_name}");
            let key = json!({"key": "bQ=="});
            cluster.json_in("all", Method::POST, &path, key).await
        };
        assert!(send_request("put").await["header"].is_object());
        let mut view = cluster.start_range_change(1, change).await;
        let mut errors = Vec::new();
        loop {
            let replies: [_; 2] = tokio::join!(send_request("put"), send_request("range")).into();
            errors.extend(
                replies
                    .iter()
                    .filter_map(|reply| reply["message"].as_str().map(String::from)),
            );
            let [_, read_reply] = &replies;
            assert!(read_reply["count"] == "1" || read_reply["message"].is_string());
            if view.map.migration.is_none() {
                return (errors, view.map.ranges.len());
            }
            view = cluster.ranges_view(1).await;
        }
    };
    // A migration first seals its source: requests for the migrating keys wait from then on. The
    // removal of `all` is aborted after the seal, because `all` and `main` have different leases
    // with ID 7. The waiting requests must then succeed, and the range must remain.
    let (rejected, range_count) = errors_during(r#"{"do":"remove","name":"all"}"#).await;
    assert!(rejected.is_empty(), "{rejected:?}");
    assert_eq!(range_count, 1);
    // This migration completes, so the old range then rejects both requests for `m`.
    let (rejected, range_count) =
        errors_during(r#"{"do":"split","name":"all","at":"m","new":"top"}"#).await;
    assert!(range_count == 2 && rejected.len() >= 2);
    assert!(
        rejected.iter().all(|reason| reason.contains("handed over")),
        "{rejected:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn waiter_leaves_queue_when_its_key_migrates() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    // Requests the lock `m` (`bQ==`) with a new lease, and returns whether the call acquired it.
    let lock = async || {
        let lease = cluster.run(1, "lease grant 3600").unwrap();
        let body = format!(r#"{{"name":"bQ==","lease":{}}}"#, lease.trim());
        let response = cluster.client(1).try_post("/v3/lock/lock", &body);
        response.await.is_ok_and(|response| response.status == 200)
    };
    let has_keys = async |count| cluster.all_keys(1).await.len() == count;
    assert!(lock().await);
    // A second contender queues behind the holder. Migrating its key must end its call and remove
    // that key.
    let migrate = async {
        wait_for("the second contender is queued", async || has_keys(2).await).await;
        cluster.run(1, "range add all ..").unwrap();
    };
    let (is_acquired, ()) = tokio::join!(lock(), migrate);
    assert!(!is_acquired);
    wait_for("its key is removed", async || has_keys(1).await).await;
}
