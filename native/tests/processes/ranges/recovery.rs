//! Recovery from permanent quorum loss, for one range and for a whole cluster with ranges.

use super::{NodeCount, RangeCount};
use crate::common::{Cluster, problem, wait_blocking, wait_for};
use crate::launcher::PROGRAM;
use axum::Router;
use axum::http::Method;
use axum::routing::get;
use raftwerk_launcher::Process;
use raftwerk_wire::client::ListPage;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::metrics::ClusterMetrics;
use raftwerk_wire::ranges::RangesView;
use rustix::process::Signal;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

const LOCK_ADVICE: &str = "Stop all lock holders";
/// A recovery makes revisions jump to a value derived from the clock, which exceeds this one.
const MIN_RECOVERED_REVISION: u64 = 1_000_000_000;

/// The nodes that hold a range's replicas.
pub(super) fn nodes_of_range(view: &RangesView, name: &str) -> Vec<u64> {
    let range = view.map.groups().find(|range| range.name == name).unwrap();
    range
        .replicas
        .iter()
        .map(|replica| replica.node.0)
        .collect()
}

impl Cluster {
    /// Kills two replicas of `low`. Returns the third replica's node, which has the latest write,
    /// once it has detected the loss of quorum.
    async fn lose_quorum_of_low(&mut self, view: &RangesView) -> u64 {
        let nodes = nodes_of_range(view, "low");
        // A follower read makes the surviving replica catch up.
        self.run(nodes[0], "get c --read follower").unwrap();
        nodes[1..].iter().for_each(|node| self.kill(*node));
        let low = view.map.named("low").unwrap();
        let has_lost_quorum = |view: &RangesView| {
            let main_has_live_leader = view
                .leader
                .is_some_and(|node| !nodes[1..].contains(&node.0));
            // `advice` returns a message once the range needs an operator.
            main_has_live_leader && view.advice(low).is_some()
        };
        self.wait_for_ranges(nodes[0], has_lost_quorum).await;
        nodes[0]
    }

    /// Performs only the first step of recovering `low`: replacing its group with an empty one.
    pub(super) async fn replace_low_with_empty_group(&self, node: u64) {
        let range_header = [("raftwerk-range", "low".to_string())];
        let replace = async || {
            let response = self
                .client(node)
                .with_headers(&range_header)
                .try_post("/v1/restore?do=recover", "");
            response.await.is_ok_and(|response| response.status == 204)
        };
        wait_for("the group is replaced", replace).await;
        let waits = |view: &RangesView| view.awaits_keys(view.map.named("low").unwrap());
        self.wait_for_ranges(node, waits).await;
    }

    /// Runs `range recover` with these arguments.
    pub(super) fn recover_range(&self, node: u64, arguments: &str) -> Result<String, String> {
        let dir = tempfile::tempdir().unwrap();
        let save_dir = dir.path().display();
        self.run(
            node,
            &format!("range recover {arguments} --yes --save-to {save_dir}"),
        )
    }

    /// Runs `recover` on a stopped node and starts it as a new cluster. Returns the command's
    /// stderr and the node's process.
    pub(super) fn recover_cluster(&self, node: u64, others: &[u64]) -> (String, Process) {
        let mut command = std::process::Command::new(PROGRAM);
        command.args(["recover", "--yes", "--cluster", "abc1"]);
        command.arg(self.data(node));
        for other in others {
            command.arg("--ranges-from").arg(self.data(*other));
        }
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");

        let mut command = std::process::Command::new(PROGRAM);
        command.args(["node", "--exit-with-parent", "--listen", &self.url(node)]);
        command.arg("--data").arg(self.data(node));
        let process = Process::start(command, &self.other_scratch_file()).unwrap();
        (String::from_utf8(output.stderr).unwrap(), process)
    }

    /// Renews a lease and returns the HTTP status.
    pub(super) async fn renewal_status(&self, node: u64, range: &str, lease: i64) -> u16 {
        let client = self.client(node).with_headers(&[("raftwerk-range", range)]);
        client
            .post(&format!("/v1/leases/{lease}"), "")
            .await
            .status
            .as_u16()
    }

    /// Waits until `node` has a report from the leader of `low`. Until then, a lease renewal does
    /// not contact that range.
    async fn wait_for_leader_of_low(&self, node: u64) {
        let has_reported =
            |view: &RangesView| view.report(view.map.named("low").unwrap().group).is_some();
        self.wait_for_ranges(node, has_reported).await;
    }

    /// Sets a key to `new`, and returns the revision of that write.
    fn put_new_value(&self, node: u64, key: &str) -> u64 {
        let printed = self.run(node, &format!("put {key} new --json")).unwrap();
        let printed: Value = serde_json::from_str(&printed).unwrap();
        printed["revision"].as_u64().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn range_recovers_from_survivor_and_fences_lost_nodes() {
    let (mut cluster, view) = Cluster::sharded().await;
    cluster.run(1, "put c kept").unwrap();
    let rejected = cluster.run(1, "range recover low --yes").unwrap_err();
    assert!(rejected.contains("has a majority"), "{rejected}");
    let watch = format!("watch b --from {} --count 2", cluster.put_new_value(1, "b"));
    let mut watch = cluster.command(nodes_of_range(&view, "low")[0], &watch);
    let mut watch = watch.stderr(Stdio::piped()).spawn().unwrap();
    // The watch runs at the node that will survive. Its first event shows that it is open.
    let mut events = BufReader::new(watch.stdout.take().unwrap()).lines();
    events.next().unwrap().unwrap();
    let survivor = cluster.lose_quorum_of_low(&view).await;
    let lost = &nodes_of_range(&view, "low")[1..];
    // Every operation that the lost quorum blocks must name the command that fixes it.
    let remedy = "`raftwerk range recover low`";

    let rejected = cluster
        .run(survivor, &format!("drain {}", lost[0]))
        .unwrap_err();
    assert!(rejected.contains(remedy) && !rejected.contains("still in progress"));
    wait_blocking("a removal names the remedy", || {
        let rejected = cluster.run(survivor, &format!("member remove {}", lost[0]));
        rejected.unwrap_err().contains(remedy).then_some(())
    });
    wait_blocking("status names the remedy", || {
        let status = cluster
            .command(survivor, "status --check")
            .output()
            .unwrap();
        assert!(!status.status.success());
        let printed = String::from_utf8(status.stdout).unwrap();
        printed.contains(remedy).then_some(())
    });
    let write = cluster.client(survivor).put("/v1/kv/d", "").await;
    assert!(problem(&write).detail.contains(remedy));
    let metrics = cluster.client(survivor).get("/v1/figures").await;
    let metrics: ClusterMetrics = serde_json::from_slice(&metrics.body).unwrap();
    // The metrics show `low` as unavailable, while `main` still accepts writes.
    assert!(metrics.ranges[1].stopped && metrics.ranges[1].name == "low");
    cluster.put_new_value(survivor, "a");

    // Recovery needs confirmation and a directory for the survivor's backup.
    let dir = tempfile::tempdir().unwrap();
    let line = format!("range recover low --save-to {}", dir.path().display());
    let unconfirmed = cluster.run(survivor, &line).unwrap_err();
    assert!(
        unconfirmed.contains("--yes") && unconfirmed.contains(LOCK_ADVICE),
        "{unconfirmed}"
    );
    let missing_dir = cluster.run(survivor, &format!("{line}/missing --yes --accept-loss"));
    assert!(missing_dir.unwrap_err().contains("Use --save-to"));
    cluster.run(survivor, &format!("{line} --yes")).unwrap();
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    assert_eq!(cluster.run(survivor, "get c").unwrap(), "kept");
    // After a recovery, revisions jump to a value derived from the clock.
    assert!(cluster.put_new_value(survivor, "e") > MIN_RECOVERED_REVISION);
    // A watch must not continue past writes that may be lost.
    cluster.put_new_value(survivor, "b");
    let error = String::from_utf8(watch.wait_with_output().unwrap().stderr).unwrap();
    assert!(error.contains("compacted"), "{error}");

    // The lost nodes return together with their old range map. All other nodes are frozen, so the
    // returning nodes cannot learn of the recovery.
    let others = Vec::from_iter(cluster.ids().into_iter().filter(|id| !lost.contains(id)));
    others
        .iter()
        .for_each(|id| cluster.signal(*id, Signal::STOP));
    lost.iter().for_each(|id| cluster.restart(*id));
    for node in lost {
        let campaigns =
            async || cluster.range_metric(*node, "low", "elections_total").await > Some(0);
        wait_for("the old replica campaigns", campaigns).await;
    }
    // The two old replicas are a majority of the old group, but must not accept a write. A node
    // pauses its ranges while it has no contact with the leader of `main`.
    let write = cluster.client(lost[0]).put("/v1/kv/e", "").await;
    assert!(problem(&write).detail.contains("low is paused"));
    others
        .iter()
        .for_each(|id| cluster.signal(*id, Signal::CONT));
    for node in lost {
        // A recovery records the highest replica ID of the old group in the range map.
        let knows_of_recovery = |view: &RangesView| {
            view.map
                .named("low")
                .is_some_and(|low| low.last_lost_replica > ReplicaId(0))
        };
        cluster.wait_for_ranges(*node, knows_of_recovery).await;
        assert_eq!(cluster.run(*node, "get e").unwrap(), "new");
    }
}

/// After only the first step of a recovery, the range has an empty Raft group. It must reject
/// requests, rather than report its keys as missing, until a backup is restored.
#[tokio::test(flavor = "multi_thread")]
async fn interrupted_recovery_blocks_range_until_restored() {
    let (mut cluster, view) = Cluster::sharded().await;
    let file = cluster.scratch_file().display().to_string();
    for line in ["put c saved", &format!("backup {file}"), "put c later"] {
        cluster.run(1, line).unwrap();
    }
    let survivor = cluster.lose_quorum_of_low(&view).await;
    cluster.replace_low_with_empty_group(survivor).await;
    let range_header = [("raftwerk-range", "low".to_string())];
    for (method, path) in [
        (Method::GET, "/v1/kv/c"),
        (Method::GET, "/v1/kv/c?read=stale"),
        (Method::PUT, "/v1/kv/c"),
        (Method::DELETE, "/v1/kv/c"),
        (Method::POST, "/v1/restore?do=abort"),
    ] {
        let is_refused = async || {
            let response = cluster
                .client(survivor)
                .with_headers(&range_header)
                .send(method.clone(), path, "")
                .await;
            assert!(
                response.status.is_server_error(),
                "{method} {path}: {response:?}"
            );
            problem(&response)
                .detail
                .contains("range recover low --from FILE")
        };
        wait_for(path, is_refused).await;
    }
    let rejected = cluster
        .run(survivor, "range recover low --yes")
        .unwrap_err();
    assert!(rejected.contains("--from FILE"), "{rejected}");
    let line = format!("range recover low --yes --from {file}");
    cluster.run(survivor, &line).unwrap();
    assert_eq!(cluster.run(survivor, "get c").unwrap(), "saved");
    assert!(cluster.put_new_value(survivor, "c") > MIN_RECOVERED_REVISION);
}

#[tokio::test(flavor = "multi_thread")]
async fn recover_merges_ranges_from_surviving_directories() {
    let mut cluster = Cluster::start(3, &["--snapshot-entries=4", "--autopilot-stable-ms=500"]);
    cluster.leader().await;
    for line in [
        "range add low b..f",
        "range add high m..t",
        "put a 1",
        "put n 1",
        "lease grant 3600 --id 7",
        "put z leased --lease 7",
    ] {
        cluster.run(1, line).unwrap();
    }
    let view = cluster.wait_until_settled(1, NodeCount(3)).await;
    assert_eq!(nodes_of_range(&view, "low").len(), 3);
    // Node 1 catches up, and then misses the writes to `low`.
    cluster.run(1, "get n --read follower").unwrap();
    cluster.kill(1);
    for count in 0..6 {
        cluster.run(2, &format!("put c {count}")).unwrap();
    }
    cluster.kill(2);
    cluster.kill(3);
    let [last_of_node_1, last_of_node_2] = [1, 2].map(|node| {
        let found = raftwerk_disk::recover::Survivor::read(&cluster.data(node)).unwrap();
        (found.main.last.term, found.main.last.index)
    });
    // Recover from the node whose log of the group `main` is more up to date. A tie picks node 1,
    // so the writes to the range `low` must then come from the other node's directory.
    let (node, other) = if last_of_node_2 > last_of_node_1 {
        (2, 1)
    } else {
        (1, 2)
    };
    let mut command = std::process::Command::new(PROGRAM);
    let output = command.arg("recover").arg(cluster.data(node)).output();
    let unconfirmed = String::from_utf8(output.unwrap().stderr).unwrap();
    assert!(
        unconfirmed.contains("--yes") && unconfirmed.contains(LOCK_ADVICE),
        "{unconfirmed}"
    );
    let _node = cluster.recover_cluster(node, &[other]);
    for (key, value) in [("a", "1"), ("c", "5"), ("n", "1")] {
        assert_eq!(cluster.run(node, &format!("get {key}")).unwrap(), value);
        assert!(cluster.put_new_value(node, key) > MIN_RECOVERED_REVISION);
    }
    let view = cluster.wait_for_range_leaders(node, RangeCount(2)).await;
    assert_eq!(nodes_of_range(&view, "low"), [node]);
    assert_eq!(cluster.renewal_status(node, "main", 7).await, 200);
    assert_eq!(cluster.run(node, "get z").unwrap(), "leased");
}

/// After the backups, `low` grows by a merge and shrinks by a split. Each backup therefore both
/// lacks keys and has keys that `low` no longer owns.
#[tokio::test(flavor = "multi_thread")]
async fn outdated_backup_is_clipped_to_current_range_bounds() {
    let mut cluster = Cluster::start(5, &super::SHARDED_FLAGS);
    cluster.leader().await;
    let [full, range] = [cluster.other_scratch_file(), cluster.scratch_file()]
        .map(|file| file.display().to_string());
    for line in [
        "range add first b..d",
        "range add low d..x",
        "put c first",
        "put e low",
        "put n old",
        "put z outside --range low",
        &format!("backup {full}"),
        &format!("backup {range} --range low"),
        "range merge first low",
        "put c later",
        "range split low m --new top",
    ] {
        cluster.run(1, line).unwrap();
    }
    let view = cluster.wait_until_settled(1, NodeCount(5)).await;
    let node = cluster.lose_quorum_of_low(&view).await;

    // The backup of `low` alone predates the merge, so it lacks `c`. The cluster backup has that
    // key.
    let rejected = cluster
        .recover_range(node, &format!("low --from {range}"))
        .unwrap_err();
    assert!(
        rejected.contains("may lack keys in") && rejected.contains("full cluster backup"),
        "{rejected}"
    );
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().display();
    let line = format!("range recover low --yes --from {full} --save-to {path}");
    cluster.run(node, &line).unwrap();
    assert_eq!(cluster.run(node, "get c").unwrap(), "first");
    // Before the recovery replaced the surviving replica, it saved that replica to `--save-to`,
    // with the newer value of `c`.
    let saved = std::fs::read_dir(&directory).unwrap().next().unwrap();
    let (preamble, keys) = &crate::common::backup::stores(&saved.unwrap().path())[0];
    assert_eq!(preamble.header.node, NodeId(node));
    assert_eq!(&keys[0].value[..], b"later");

    let page = cluster
        .client(node)
        .with_headers(&[("raftwerk-range", "low")])
        .get("/v1/kv")
        .await;
    let page: ListPage = serde_json::from_slice(&page.body).unwrap();
    // The split moved `n` to the range `top`, so `low` must not get it back from the backup.
    assert!(page.items.iter().map(|item| &item.key).eq(["c", "e", "z"]));
    let rejected = cluster.run(node, "put n unseen --range low").unwrap_err();
    assert!(rejected.contains("handed over"), "{rejected}");
}

/// A lease with keys in several Raft groups has a linked copy in each. This backup is older than
/// the range `low`, so it has each lease only once, in `main`. A recovery of `low` from it must
/// link the restored lease 7 to its copy in `main`. It must not link the restored lease 8, because
/// `main` now uses that ID for an unrelated lease.
#[tokio::test(flavor = "multi_thread")]
async fn lease_from_pre_split_backup_is_relinked() {
    let cluster = &mut Cluster::start(5, &super::SHARDED_FLAGS);
    cluster.leader().await;
    let file = cluster.scratch_file().display().to_string();
    for line in [
        "lease grant 3600 --id 7",
        "put n leased --lease 7",
        "put c leased --lease 7",
        "lease grant 3600 --id 8",
        "put d leased --lease 8",
        &format!("backup {file}"),
        // An unrelated lease reuses ID 8. Its key `z` migrates to `high` and back, so the lease now
        // records where its copies are. It identifies each copy's group by a key that the group
        // owns. For `main`, that key is the DNS prefix `/skydns/`, which sorts within the bounds of
        // `low` (`..f`). The recovery must not mistake that for a copy in `low`.
        "lease revoke 8",
        "lease grant 3600 --id 8",
        "put z other --lease 8",
        "range add high x..",
        "range remove high",
        "range add low ..f",
    ] {
        cluster.run(1, line).expect(line);
    }
    let view = cluster.wait_until_settled(1, NodeCount(5)).await;
    let survivor = cluster.lose_quorum_of_low(&view).await;
    cluster
        .recover_range(survivor, &format!("low --from {file}"))
        .unwrap();
    let renewed = cluster.client(survivor).post("/v1/leases/7", "");
    assert_eq!(renewed.await.status, 200);
    assert_eq!(cluster.run(survivor, "get n").unwrap(), "leased");
    // Revoking lease 7 in `low` also deletes its key in `main`. Revoking lease 8 there does not.
    cluster.run(survivor, "lease revoke 7 --range low").unwrap();
    assert!(cluster.run(survivor, "get n").is_err());
    cluster.run(survivor, "lease revoke 8 --range low").unwrap();
    assert_eq!(cluster.run(survivor, "get z").unwrap(), "other");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_range_renews_exactly_the_leases_in_its_backup() {
    let mut cluster = Cluster::start(5, &super::SHARDED_FLAGS);
    cluster.leader().await;
    let file = cluster.scratch_file().display().to_string();
    // The leases of the range `low`:
    // - 6 has keys in both `main` and `low`, and is in the backup.
    // - 7 exists only in `low`, and is in the backup.
    // - 8 reaches `low` by a merge after the backup, so the recovery loses that copy.
    // - 9 exists only in `main`.
    cluster.run_all(&[
        "lease grant 3600 --id 6",
        "put a6 v --lease 6",
        "put c v --lease 6",
        "range add low b..f",
        "lease grant 3600 --id 7 --range low",
        "put c7 v --lease 7 --range low",
        &format!("backup {file}"),
        "put d6 lock --lease 6 --range low",
        "put d7 lock --lease 7 --range low",
        "lease grant 3600 --id 8",
        "put a8 v --lease 8",
        "put g8 lock --lease 8",
        "range add next f..h",
        "range merge next low",
        "lease grant 3600 --id 9",
        "put a9 v --lease 9",
    ]);
    let node = cluster
        .lose_quorum_of_low(&cluster.wait_until_settled(1, NodeCount(5)).await)
        .await;
    cluster
        .recover_range(node, &format!("low --from {file}"))
        .unwrap();
    cluster.wait_for_leader_of_low(node).await;
    // The expected HTTP status of a renewal in each group. Lease 8 has lost a key, so it cannot be
    // renewed even in `main`.
    for (lease, in_main, in_low) in [(6, 200, 200), (7, 404, 200), (8, 404, 404), (9, 200, 404)] {
        for (range, expected) in [("low", in_low), ("main", in_main)] {
            let status = cluster.renewal_status(node, range, lease).await;
            assert_eq!(status, expected, "lease {lease} in {range}");
        }
    }
    let keys = Vec::from_iter(cluster.all_keys(node).await.into_keys());
    assert_eq!(keys, ["a6", "a8", "a9", "c", "c7"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_missing_on_survivor_is_not_renewed() {
    let mut cluster = Cluster::start(5, &super::SHARDED_FLAGS);
    cluster.leader().await;
    cluster.run_all(&["range add low b..f", "put c kept"]);
    let view = cluster.wait_until_settled(1, NodeCount(5)).await;
    let replica_nodes = nodes_of_range(&view, "low");
    let node = super::non_replica_node(&view, "low");
    cluster
        .run(replica_nodes[0], "get c --read follower")
        .unwrap();
    // The future survivor is down while the lease's key migrates into `low`.
    cluster.kill(replica_nodes[0]);
    cluster
        .wait_for_ranges(node, |view| {
            !view.health(NodeId(replica_nodes[0])).is_alive()
        })
        .await;
    for line in [
        "lease grant 3600 --id 7",
        "put a leased --lease 7",
        "put g lock --lease 7",
        "range add next f..h",
        "range merge next low",
    ] {
        cluster.run(node, line).expect(line);
    }
    cluster
        .wait_for_ranges(node, |view| view.map.migration.is_none())
        .await;
    replica_nodes[1..]
        .iter()
        .for_each(|node| cluster.kill(*node));
    cluster.restart(replica_nodes[0]);
    // Wait until `main` has a live leader, and the survivor is the only live replica of `low`.
    let has_lost_quorum = |view: &RangesView| {
        view.leader
            .is_some_and(|node| !replica_nodes[1..].contains(&node.0))
            && replica_nodes
                .iter()
                .map(|node| view.health(NodeId(*node)).is_alive())
                .eq([true, false, false])
            && view.has_lost_majority(view.map.named("low").unwrap())
    };
    cluster.wait_for_ranges(node, has_lost_quorum).await;
    cluster.recover_range(node, "low --accept-loss").unwrap();
    cluster.wait_for_leader_of_low(node).await;
    // The survivor never received the key `g`, so it is lost. The lease must no longer be
    // renewable, or its owner would believe that it still holds that key.
    assert_eq!(cluster.renewal_status(node, "main", 7).await, 404);
    let keys = Vec::from_iter(cluster.all_keys(node).await.into_keys());
    assert_eq!(keys, ["a", "c"]);
}

/// While a range has no quorum, an ordinary user's permission for the lease's keys there cannot be
/// checked. Root needs no such check.
#[tokio::test(flavor = "multi_thread")]
async fn only_root_revokes_lease_shared_with_lost_range() {
    let mut cluster = Cluster::start(5, &super::SHARDED_FLAGS);
    cluster.leader().await;
    // Each lease gets two keys: its ID (such as `7`), which the user `app` may not access, and its
    // ID with the prefix `n` (such as `n7`), which `app` may access.
    for id in 7..=9 {
        cluster.run_all(&[
            &format!("lease grant 3600 --id {id}"),
            &format!("put {id} v --lease {id}"),
            &format!("put n{id} v --lease {id}"),
        ]);
    }
    // The keys `7` to `9` migrate to `low`, which shares their leases with it. Deleting two of them
    // leaves leases 7 and 8 with only keys that `app` may access.
    cluster.run_all(&["range add low 0..f", "del 7", "del 8"]);
    let view = cluster.wait_until_settled(1, NodeCount(5)).await;
    let replica_nodes = nodes_of_range(&view, "low");
    cluster
        .run(replica_nodes[0], "get 9 --read follower")
        .unwrap();
    cluster.add_users().await;
    replica_nodes[1..]
        .iter()
        .for_each(|node| cluster.kill(*node));
    // Use lease 7 through the surviving replica's node, and lease 8 through a node without a
    // replica of `low`. Lease 9 is never revoked, so its key `n9` must remain.
    for (id, node) in [
        (7, replica_nodes[0]),
        (8, super::non_replica_node(&view, "low")),
    ] {
        let run = |line: &str| cluster.run(node, &format!("{line} --user app:a"));
        run(&format!("get n{id}")).unwrap();
        // The surviving replica of `low` may lack a key of the lease, so it cannot confirm that
        // `app` may access them all. Only root can renew or revoke the lease.
        let app = cluster
            .client(node)
            .with_headers(&[("authorization", "Basic YXBwOmE=")]);
        let lease_path = format!("/v1/leases/{id}");
        // The two Basic credentials are `app:a` and `root:r`.
        let root = [("authorization", "Basic cm9vdDpy")];
        let root = cluster.client(node).with_headers(&root);
        crate::common::wait_until(|| root.post(&lease_path, ""), |reply| reply.status == 200).await;
        assert_eq!(app.post(&lease_path, "").await.status, 503);
        assert_eq!(app.delete(&lease_path).await.status, 503);
        run(&format!("get n{id}")).unwrap();
        cluster
            .run(node, &format!("lease revoke {id} --user root:r"))
            .unwrap();
        assert!(run(&format!("get n{id}")).is_err() && run("get n9").is_ok());
    }
}

/// A mock node reports no leader of `main` three times. The command must get as far as its prompt.
#[tokio::test(flavor = "multi_thread")]
async fn range_recovery_waits_for_an_election_in_main() {
    let (mut cluster, view) = Cluster::sharded().await;
    cluster.run(1, "put c kept").unwrap();
    let survivor = cluster.lose_quorum_of_low(&view).await;
    let elected = cluster
        .wait_for_ranges(survivor, |view| view.leader.is_some())
        .await;
    let electing = RangesView {
        leader: None,
        ..elected.clone()
    };
    let status = cluster.client(survivor).get("/v1/cluster").await.body;
    let requests = Arc::new(AtomicUsize::new(0));
    let ranges = move || async move {
        let is_electing = requests.fetch_add(1, SeqCst) < 3;
        serde_json::to_string(if is_electing { &electing } else { &elected }).unwrap()
    };
    let mock = Router::new()
        .route("/v1/ranges", get(ranges))
        .route("/v1/cluster", get(move || async move { status }));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, mock).into_future());
    let line = format!("range recover low --timeout 60 --endpoint {address}");
    let output = cluster.command_line(PROGRAM, &line).output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(message.contains(LOCK_ADVICE), "{message}");
}
