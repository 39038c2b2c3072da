//! Any node serves any key, by routing the request to the key's range.

use crate::common::{Cluster, problem, wait_blocking, wait_for};
use crate::ranges::{NodeCount, RangeCount, non_replica_node};
use raftwerk_wire::client::{ListPage, ReadMode};
use raftwerk_wire::ranges::RangesView;
use std::io::{BufRead, BufReader};

#[tokio::test]
async fn any_node_serves_keys_of_all_ranges() {
    let (cluster, view) = Cluster::sharded().await;
    let listed = cluster.run(1, "range list").unwrap();
    assert!(
        listed.contains("low") && listed.contains("high"),
        "{listed}"
    );
    let mut keys = Vec::new();
    for letter in ["a", "b", "g", "m", "z"] {
        for node in cluster.ids() {
            keys.push(format!("{letter}{node}"));
            cluster
                .run(node, &format!("put {letter}{node} {node}"))
                .unwrap();
        }
    }
    // A key outside a range's bounds is visible only to clients that select the range.
    cluster.run(1, "put x hidden --range low").unwrap();
    for node in cluster.ids() {
        // Lease reads are left out, because they need the `--lease-reads` flag.
        for mode in ReadMode::ALL
            .into_iter()
            .filter(|mode| *mode != ReadMode::Lease)
        {
            assert_eq!(
                cluster
                    .run(node, &format!("get b2 --read {}", mode.name()))
                    .unwrap(),
                "2"
            );
        }
        assert_eq!(cluster.run(node, "get x --range low").unwrap(), "hidden");
        // Pagination crosses range boundaries without skipping or repeating a key.
        for limit in [1, 4, 5, 100] {
            let mut next = Some(String::new());
            let mut listed = Vec::new();
            while let Some(cursor) = next {
                let path = format!("/v1/kv?limit={limit}&next={cursor}");
                let response = cluster.client(node).get(&path).await;
                let page: ListPage = serde_json::from_slice(&response.body).unwrap();
                assert!(page.items.len() <= limit);
                let covered = page
                    .revisions
                    .iter()
                    .map(|part| (&part.range[..], part.revision));
                if limit == 100 {
                    // A single page holds all keys, so it reports the revision of every group.
                    // Adding the ranges used a few revisions, and the groups then got 15, 6 and 5
                    // puts.
                    assert!(covered.eq([("main", 20), ("low", 9), ("high", 10)]));
                }
                listed.extend(page.items.into_iter().map(|item| item.key));
                next = page.next;
            }
            assert_eq!(listed, keys, "node {node}, limit {limit}");
        }
    }

    let node = non_replica_node(&view, "low");
    let file = cluster.scratch_file();
    // A transaction must stay within one range.
    let txn = r#"{"if":[{"key":"b1","value":"1"}],"then":[{"do":"put","key":"m1","value":"2"}]}"#;
    let rejected = problem(&cluster.client(node).post("/v1/txn", txn).await);
    assert!(rejected.kind == "across_ranges" && rejected.detail.contains("low and high"));
    let inside = cluster
        .client(node)
        .post("/v1/txn", &txn.replace("m1", "c1"))
        .await;
    assert_eq!(inside.headers["raftwerk-range"], "low");
    assert_eq!(cluster.run(1, "get c1").unwrap(), "2");
    let lease = cluster.run(node, "lease grant 60 --range low").unwrap();
    let leased = format!("put d 1 --lease {}", lease.trim());
    let backup = format!("backup {}", file.display());
    // Each case is a command that must fail, and a part of its error.
    for (line, expected) in [
        (&leased[..], "are in range low"),
        (&format!("{backup} --read stale"), "spans the ranges"),
        ("put b1 1 --range main", "are in range low"),
        ("get b1 --range none", "no range"),
        ("range add wide c..g", "overlaps range low"),
        ("range add low u..v", "is taken"),
    ] {
        let error = cluster.run(node, line).unwrap_err();
        assert!(error.contains(expected), "{line}: {error}");
    }
    // With `--range low`, the leased put and the backup succeed, and a restore brings `b3` back.
    for line in [
        &leased,
        &backup,
        "del b3",
        &format!("restore {} --keys-only", file.display()),
    ] {
        cluster.run(node, &format!("{line} --range low")).unwrap();
    }
    assert_eq!(cluster.run(1, "get b3").unwrap(), "3");
    // Without `--range`, each key is restored to the range that owns it.
    let restored = cluster
        .run(node, &format!("restore {} --keys-only", file.display()))
        .unwrap();
    // Only `x` is written. It is outside the bounds of `low`, so it now goes to `main`.
    assert!(restored.starts_with("wrote 1 of 8 keys"), "{restored}");
    assert_eq!(cluster.run(1, "get x").unwrap(), "hidden");
}

#[tokio::test]
async fn range_list_shows_sizes_and_advises_a_split() {
    let cluster = Cluster::start(1, &["--quota-bytes=100000"]);
    cluster.run(1, "range add low b..f").unwrap();
    cluster
        .run(1, &format!("put c {}", "v".repeat(90_000)))
        .unwrap();
    let listed = wait_blocking("the split is advised", || {
        let output = cluster.command(1, "range list").output().unwrap();
        let note = String::from_utf8(output.stderr).unwrap();
        note.contains("raftwerk range split low")
            .then_some(output.stdout)
    });
    let listed = String::from_utf8(listed).unwrap();
    let lines = Vec::from_iter(listed.lines());
    assert!(
        lines[0].starts_with("low") && lines[0].contains(" KiB\twrites/s "),
        "{listed}"
    );
    assert!(
        lines[1].starts_with("main") && lines[1].contains("size 0 B"),
        "{listed}"
    );
}

#[tokio::test]
async fn range_leadership_transfer_pins_the_leader() {
    let (cluster, view) = Cluster::sharded().await;
    let via = non_replica_node(&view, "low");
    let low = view.map.named("low").unwrap();
    let rejected = cluster.run(via, &format!("transfer {via} --range low"));
    assert!(rejected.unwrap_err().contains("has no replica"));
    // `preferred` is the replica that should lead the range. Transfer leadership to the other two
    // in turn, through the CLI and through the etcd API.
    let mut others = low
        .replicas
        .iter()
        .filter(|candidate| candidate.id != low.preferred);
    for over_etcd in [false, true] {
        let to = others.next().unwrap();
        let line = format!("transfer {} --range low", to.node);
        let path = "/ranges/low/v3/maintenance/transfer-leadership";
        let body = format!(r#"{{"targetID":{}}}"#, to.node);
        let is_transferred = async || {
            if over_etcd {
                let response = cluster.client(via).try_post(path, &body).await;
                response.is_ok_and(|response| response.status == 200)
            } else {
                cluster.run(via, &line) == Ok(format!("node {} leads\n", to.node))
            }
        };
        wait_for("leadership is transferred", is_transferred).await;
        // The new leader becomes the preferred one, and is pinned so that load balancing does not
        // move it.
        let is_pinned = |view: &RangesView| {
            let report = view.report(low.group);
            let low = view.map.named("low").unwrap();
            low.leader_pinned
                && low.preferred == to.id
                && report.is_some_and(|leader_report| leader_report.replica == to.id)
        };
        cluster.wait_for_ranges(via, is_pinned).await;
    }
}

#[tokio::test]
async fn multi_range_watch_survives_move_but_not_new_range() {
    let cluster = Cluster::start(
        5,
        &[&super::SHARDED_FLAGS[..], &["--ranges=low=b..f,high=m..t"]].concat(),
    );
    cluster.wait_for_range_leaders(1, RangeCount(2)).await;
    let view = cluster.wait_until_settled(1, NodeCount(5)).await;
    let node = view.map.named("low").unwrap().replicas[0].node;
    // The two spaces pass an empty prefix, which matches the keys of all groups.
    let mut watch = cluster
        .command(node.0, "watch --prefix  --from 1 --count 6")
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut all = Vec::new();
    let mut put = |key: &str, revision: &str| {
        cluster.run(2, &format!("put {key} v")).unwrap();
        all.push(lines.next().unwrap().unwrap());
        assert_eq!(all[all.len() - 1], format!("{revision}\tput\t{key}\tv"));
    };
    put("a", "main:2");
    put("b", "low:2");
    put("m", "high:2");
    cluster
        .run(
            1,
            &format!("range move low {node} {}", non_replica_node(&view, "low")),
        )
        .unwrap();
    put("c", "low:3");
    put("g", "main:3");
    let replayed = cluster
        .run(3, "watch --prefix  --from 1 --no-follow")
        .unwrap();
    let mut replayed: Vec<&str> = replayed.lines().collect();
    replayed.sort_unstable();
    all.sort();
    assert_eq!(replayed, all);

    cluster.run(1, "range add last x..").unwrap();
    let error = String::from_utf8(watch.wait_with_output().unwrap().stderr).unwrap();
    assert!(error.contains("compacted"), "{error}");
}
