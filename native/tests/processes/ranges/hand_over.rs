//! Ranges are split, merged and removed, with the keys that they have.

use crate::common::{Cluster, problem, wait_for};
use axum::http::Method;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, SessionOpened};
use raftwerk_wire::ranges::RangesView;
use serde_json::json;

impl Cluster {
    /// Begins a change, and returns without waiting for its end.
    async fn begin(&self, node: u64, change: &str) -> RangesView {
        let answer = self.client(node).post("/v1/ranges", change).await;
        serde_json::from_slice(&answer.body).unwrap_or_else(|_| panic!("{:?}", problem(&answer)))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_keep_their_numbers_and_leases_and_their_clients_are_told() {
    let cluster = Cluster::start(1, &["--snapshot-entries=4"]);
    cluster.leader_of(&[1]).await;
    let run = |line: &str| cluster.run(1, line).unwrap();
    let refusal = |line: &str| cluster.run(1, line).unwrap_err();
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
    let once = async || {
        cluster
            .client(1)
            .with_headers(&session)
            .put("/v1/kv/n", "1")
            .await
    };
    assert_eq!(once().await.status, 200);
    let before = cluster.all_keys(1).await;

    assert!(run("range add all .. --dry-run").contains("Watches on these keys end"));
    let empty = run("range add none x..y --dry-run");
    assert!(empty.contains("no keys move") && empty.contains("new boundary"));
    assert!(empty.contains("snapshot save"));
    assert!(run("range add all ..").ends_with("keys 3\n"));
    let split = r#"{"do":"split","name":"all","at":"m","new":"all-2"}"#;
    cluster.begin(1, split).await;
    let file = cluster.data(9);
    let backup = format!("backup {} --force", file.display());
    cluster.until(1, |view| view.map.hand_over.is_none()).await;
    run(&backup);
    let saved = crate::common::backup::stores(&file);
    assert!(saved.iter().map(|(_, keys)| keys.len()).eq([1, 1, 2]));
    assert_eq!(cluster.all_keys(1).await, before);
    assert_eq!(problem(&once().await).kind, "stale_sequence");
    let next = [session[0].clone(), (HEADER_SEQUENCE, "2".to_string())];
    let next = cluster
        .client(1)
        .with_headers(&next)
        .put("/v1/kv/n", "2")
        .await;
    assert_eq!(problem(&next).range.unwrap(), "all-2");
    assert!(refusal("put m 2 --range all").contains("handed over"));
    assert!(refusal("get m --range main").contains("are in range all-2"));
    assert!(refusal("watch m --from 2").contains("compacted"));
    for (range, why) in [("all", "handed over"), ("main", "are in range all-2")] {
        let path = format!("/ranges/{range}/v3/kv/range");
        let etcd = cluster.client(1).post(&path, r#"{"key":"bQ=="}"#);
        assert!(String::from_utf8_lossy(&etcd.await.body).contains(why));
    }

    for (line, why) in [
        ("add more x..y", "overlaps"),
        ("split all x --new more", "must be inside"),
        ("merge all all", "must be adjacent"),
    ] {
        assert!(refusal(&format!("range {line} --dry-run")).contains(why));
    }
    assert!(run("range add all ..m --dry-run").contains("nothing changes"));
    assert!(!run("range split all-2 --dry-run").contains("snapshot save"));

    assert!(refusal("put b outside --range all-2").contains("are in range all,"));
    run("put /skydns/b outside --range all-2");
    assert!(refusal("range merge all-2 all").contains("/skydns/b"));
    run("del /skydns/b --range all-2");
    let snapshots = || std::fs::read_dir(cluster.data(1).join("ranges")).map_or(0, Iterator::count);
    wait_for("both ranges have snapshots", async || snapshots() == 2).await;
    run("range merge all all-2");
    run("range remove all-2");
    wait_for("their snapshots are deleted", async || snapshots() == 0).await;
    assert_eq!(cluster.all_keys(1).await, before);
    run(&format!("lease revoke {lease}"));
    assert_eq!(cluster.all_keys(1).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_aborts_a_migration_whose_source_is_lost() {
    let mut cluster = Cluster::start(5, &["--ranges=low=b..f", "--autopilot-dead-ms=600000"]);
    let view = cluster.until(1, |view| view.reports.len() == 1).await;
    cluster.run(1, "put c 1").unwrap();
    let replicas = &view.map.ranges[0].replicas;
    let (lost, node) = ([replicas[0].node, replicas[1].node], replicas[2].node);
    cluster.run(node, "get c --read follower").unwrap();
    lost.into_iter().for_each(|id| cluster.kill(id));
    let left = Vec::from_iter(cluster.ids().into_iter().filter(|id| !lost.contains(id)));
    cluster.leader_of(&left).await;

    cluster.begin(node, r#"{"do":"remove","name":"low"}"#).await;
    let error = cluster.run(node, "range add high m..").unwrap_err();
    assert!(error.contains("migrat"), "{error}");
    cluster
        .until(node, |view| view.advice(&view.map.ranges[0]).is_some())
        .await;
    cluster.recover(node, "low").unwrap();
    let view = cluster
        .until(node, |view| view.map.hand_over.is_none())
        .await;
    let mut reasons = view.map.decisions.iter();
    let why = reasons.rfind(|reason| reason.contains("aborted")).unwrap();
    assert!(why.contains("recovered"), "{why}");
    assert_eq!(cluster.run(node, "get c --range low").unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_of_etcd_wait_at_a_seal_and_go_on_or_learn_of_the_new_range() {
    let leases = [
        "lease grant 3600 --id 7",
        "lease grant 3600 --id 7 --range all",
    ];
    let cluster = Cluster::after(&["range add all ..", leases[0], leases[1]]).await;
    // Writes and reads the key `m` until the hand-over has ended. Returns the refusals.
    let refusals = async |change: &str| {
        let ask = async |what| {
            let (path, key) = (format!("/v3/kv/{what}"), json!({"key": "bQ=="}));
            cluster.json_in("all", Method::POST, &path, key).await
        };
        assert!(ask("put").await["header"].is_object());
        let (mut view, mut refusals) = (cluster.begin(1, change).await, Vec::new());
        loop {
            let answers: [_; 2] = tokio::join!(ask("put"), ask("range")).into();
            refusals.extend(
                answers
                    .iter()
                    .filter_map(|it| it["message"].as_str().map(String::from)),
            );
            assert!(answers[1]["count"] == "1" || answers[1]["message"].is_string());
            if view.map.hand_over.is_none() {
                return (refusals, view.map.ranges.len());
            }
            view = cluster.until(1, |_| true).await;
        }
    };
    // The two leases abort it after the seal.
    assert_eq!(
        refusals(r#"{"do":"remove","name":"all"}"#).await,
        (Vec::new(), 1)
    );
    let (refused, ranges) = refusals(r#"{"do":"split","name":"all","at":"m","new":"top"}"#).await;
    assert!(ranges == 2 && refused.len() >= 2);
    assert!(
        refused.iter().all(|why| why.contains("handed over")),
        "{refused:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiter_whose_key_is_handed_over_leaves_the_queue() {
    let cluster = Cluster::start(1, &[]);
    cluster.leader_of(&[1]).await;
    let lock = async || {
        let lease = cluster.run(1, "lease grant 3600").unwrap();
        let body = format!(r#"{{"name":"bQ==","lease":{}}}"#, lease.trim());
        let answer = cluster.client(1).try_post("/v3/lock/lock", &body);
        answer.await.is_ok_and(|answer| answer.status == 200)
    };
    let has_keys = async |count| cluster.all_keys(1).await.len() == count;
    assert!(lock().await);
    let split = async {
        wait_for("the second one waits", async || has_keys(2).await).await;
        cluster.run(1, "range add all ..").unwrap();
    };
    assert!(!tokio::join!(lock(), split).0);
    wait_for("its key is removed", async || has_keys(1).await).await;
}
