//! Ranges are split, merged and removed, with the keys that they have.

use crate::load::{Writers, everything};
use crate::rig::{Fleet, problem};
use axum::http::Method;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, SessionOpened};
use raftwerk_wire::ranges::{Phase, RangesView};
use serde_json::json;

impl Fleet {
    /// Begins a change, and returns without waiting for its end.
    async fn begin(&self, node: u64, change: &str) -> RangesView {
        let answer = self.send(node, Method::POST, "/v1/ranges", &[], change);
        let answer = answer.await.unwrap();
        serde_json::from_slice(&answer.body).unwrap_or_else(|_| panic!("{:?}", problem(&answer)))
    }
}

/// The writers have the keys from `w1/` to `w3/`.
#[tokio::test(flavor = "multi_thread")]
async fn no_write_is_lost_while_ranges_come_and_go_and_a_node_dies() {
    let mut fleet = Fleet::start(4, &["--snapshot-entries=50"]);
    fleet.leader_of(&fleet.ids()).await;
    let writers = Writers::start(&fleet);
    writers.go_on(60).await;
    for line in ["range add one w..x", "range split one --new two"] {
        fleet.run(1, line).unwrap();
        writers.go_on(30).await;
    }

    let view = fleet.until(1, |view| view.reports.len() == 2).await;
    let two = view.map.named("two").unwrap();
    let source = two
        .node_of(view.report(two.group).unwrap().replica)
        .unwrap();
    let other = source % 4 + 1;
    fleet
        .begin(other, r#"{"do":"merge","name":"two","into":"one"}"#)
        .await;
    fleet.kill(source);
    let view = fleet
        .until(other, |view| view.map.hand_over.is_none())
        .await;
    assert!(matches!(&view.map.ranges[..], [one] if one.from == "w" && one.to == "x"));
    writers.go_on(30).await;

    fleet.run(other, "range remove one").unwrap();
    // It returns with replicas of two groups that are gone.
    fleet.restart(source);
    writers.go_on(30).await;
    writers.finish(&fleet).await;
    let snapshots = fleet.data(source).join("ranges");
    crate::rig::until("the snapshots of the ranges are removed", || {
        let left = std::fs::read_dir(&snapshots).map_or(0, Iterator::count);
        (left == 0).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_keep_their_numbers_and_leases_and_their_clients_are_told() {
    let fleet = Fleet::start(1, &[]);
    fleet.leader_of(&[1]).await;
    let run = |line: &str| fleet.run(1, line).unwrap();
    let refusal = |line: &str| fleet.run(1, line).unwrap_err();
    let lease = run("lease grant 3600").trim().to_string();
    for key in ["a", "m"] {
        run(&format!("put {key} leased --lease {lease}"));
    }
    run("put /skydns/local/web {}");
    let opened = fleet.send(1, Method::POST, "/v1/sessions", &[], "").await;
    let opened: SessionOpened = serde_json::from_slice(&opened.unwrap().body).unwrap();
    let session = [
        (HEADER_SESSION, opened.session.to_string()),
        (HEADER_SEQUENCE, "1".to_string()),
    ];
    let once = async || {
        fleet
            .send(1, Method::PUT, "/v1/kv/n", &session, "1")
            .await
            .unwrap()
    };
    assert_eq!(once().await.status, 200);
    let before = everything(&fleet, 1).await;

    assert!(run("range add all .. --dry-run").contains("Watches on these keys end"));
    let empty = run("range add none x..y --dry-run");
    assert!(empty.contains("no keys move") && empty.contains("new boundary"));
    assert!(empty.contains("snapshot save"));
    assert!(run("range add all ..").ends_with("keys 3\n"));
    let split = r#"{"do":"split","name":"all","at":"m","new":"all-2"}"#;
    fleet.begin(1, split).await;
    let file = fleet.data(9);
    let backup = format!("backup {} --force", file.display());
    fleet.until(1, |view| view.map.hand_over.is_none()).await;
    run(&backup);
    let saved = super::backup::stores(&file);
    assert!(saved.iter().map(|(_, keys)| keys.len()).eq([1, 1, 2]));
    assert_eq!(everything(&fleet, 1).await, before);
    assert_eq!(problem(&once().await).kind, "stale_sequence");
    let next = [session[0].clone(), (HEADER_SEQUENCE, "2".to_string())];
    let next = fleet.send(1, Method::PUT, "/v1/kv/n", &next, "2").await;
    assert_eq!(problem(&next.unwrap()).range.unwrap(), "all-2");
    assert!(refusal("put m 2 --range all").contains("handed over"));
    assert!(refusal("get m --range main").contains("are in range all-2"));
    assert!(refusal("watch m --from 2").contains("compacted"));
    for (range, why) in [("all", "handed over"), ("main", "are in range all-2")] {
        let path = format!("/ranges/{range}/v3/kv/range");
        let etcd = fleet.send(1, Method::POST, &path, &[], r#"{"key":"bQ=="}"#);
        assert!(String::from_utf8_lossy(&etcd.await.unwrap().body).contains(why));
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
    run("range merge all all-2");
    run("range remove all-2");
    assert_eq!(everything(&fleet, 1).await, before);
    run(&format!("lease revoke {lease}"));
    assert_eq!(everything(&fleet, 1).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hand_over_that_cannot_go_on_is_aborted() {
    let mut fleet = Fleet::start(5, &["--ranges=low=b..f", "--autopilot-dead-ms=600000"]);
    let view = fleet.until(1, |view| view.reports.len() == 1).await;
    fleet.run(1, "put c 1").unwrap();
    let replicas = &view.map.ranges[0].replicas;
    let (lost, node) = ([replicas[0].node, replicas[1].node], replicas[2].node);
    lost.into_iter().for_each(|id| fleet.kill(id));
    let left = Vec::from_iter(fleet.ids().into_iter().filter(|id| !lost.contains(id)));
    fleet.leader_of(&left).await;

    fleet.begin(node, r#"{"do":"remove","name":"low"}"#).await;
    let view = fleet.begin(node, r#"{"do":"abort"}"#).await;
    assert_eq!(view.map.hand_over.unwrap().phase, Phase::Aborting);
    assert!(
        fleet
            .run(node, "range add high m..")
            .unwrap_err()
            .contains("migrat")
    );
    lost.into_iter().for_each(|id| fleet.restart(id));
    assert!(fleet.run(node, "range abort").unwrap().starts_with("low"));
    assert_eq!(fleet.run(node, "get c --read follower").unwrap(), "1");

    // A recovery aborts it, too.
    lost.into_iter().for_each(|id| fleet.kill(id));
    fleet.leader_of(&left).await;
    fleet.begin(node, r#"{"do":"remove","name":"low"}"#).await;
    fleet
        .until(node, |view| view.advice(&view.map.ranges[0]).is_some())
        .await;
    fleet.recover(node, "low").unwrap();
    let view = fleet.until(node, |view| view.map.hand_over.is_none()).await;
    let mut reasons = view.map.decisions.iter();
    let why = reasons.rfind(|reason| reason.contains("aborted")).unwrap();
    assert!(why.contains("recovered"), "{why}");
    assert_eq!(fleet.run(node, "get c --range low").unwrap(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_of_etcd_wait_at_a_seal_and_go_on_or_learn_of_the_new_range() {
    let leases = [
        "lease grant 3600 --id 7",
        "lease grant 3600 --id 7 --range all",
    ];
    let fleet = Fleet::after(&["range add all ..", leases[0], leases[1]]).await;
    // Writes and reads the key `m` until the hand-over has ended. Returns the refusals.
    let refusals = async |change: &str| {
        let ask = async |what| {
            let (path, key) = (format!("/v3/kv/{what}"), json!({"key": "bQ=="}));
            fleet.json_in("all", Method::POST, &path, key).await
        };
        assert!(ask("put").await["header"].is_object());
        let (mut view, mut refusals) = (fleet.begin(1, change).await, Vec::new());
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
            view = fleet.until(1, |_| true).await;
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
    let fleet = Fleet::start(1, &[]);
    fleet.leader_of(&[1]).await;
    let lock = async || {
        let lease = fleet.run(1, "lease grant 3600").unwrap();
        let body = format!(r#"{{"name":"bQ==","lease":{}}}"#, lease.trim());
        let answer = fleet.send(1, Method::POST, "/v3/lock/lock", &[], &body);
        answer.await.is_ok_and(|answer| answer.status == 200)
    };
    let has_keys = async |count| everything(&fleet, 1).await.len() == count;
    assert!(lock().await);
    let split = async {
        crate::rig::wait_for("the second one waits", async || has_keys(2).await).await;
        fleet.run(1, "range add all ..").unwrap();
    };
    assert!(!tokio::join!(lock(), split).0);
    crate::rig::wait_for("its key is removed", async || has_keys(1).await).await;
}
