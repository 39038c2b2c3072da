//! Upgrades a cluster with ranges from the previous release to this build while clients write.
//!
//! `cargo xtask test upgrade` builds that release, sets `RAFTWERK_RELEASED` and runs these tests.

use super::moving::FLAGS;
use super::{NodeCount, RangeCount, SHARDED_FLAGS, non_replica_node};
use crate::common::{Cluster, Writers, wait_for};
use raftwerk_wire::ids::NodeId;
use rustix::process::Signal;

/// The number of writes to wait for between upgrade steps.
const WRITES_PER_STEP: u64 = 150;

/// Starts `count` nodes that run the released binary.
fn released(count: usize, flags: &[&str]) -> Cluster {
    let released = std::env::var("RAFTWERK_RELEASED")
        .expect("RAFTWERK_RELEASED names the released binary: run `cargo xtask test upgrade`");
    let mut cluster = Cluster::new(count, flags);
    for id in cluster.ids() {
        cluster.programs.insert(id, released.clone());
        cluster.restart(id);
    }
    cluster
}

async fn upgrade_node(cluster: &mut Cluster, id: u64) {
    cluster.signal(id, Signal::TERM);
    let (status, last) = cluster.wait_for_exit(id).await;
    assert_eq!(status, Some(0), "{last}");
    cluster.programs.remove(&id);
    cluster.restart(id);
    cluster
        .wait_until_settled(id, NodeCount(cluster.ids().len()))
        .await;
}

enum Order {
    LeaderFirst,
    LeaderLast,
    AllAtOnce,
}

async fn upgrade(order: Order) {
    let mut cluster = released(3, &FLAGS);
    cluster.wait_for_range_leaders(1, RangeCount(4)).await;
    cluster.wait_until_settled(1, NodeCount(3)).await;
    let writers = Writers::start(&cluster);
    writers.wait_for_writes(WRITES_PER_STEP).await;

    let leader = cluster.leader().await;
    let mut ids = cluster.ids();
    match order {
        Order::LeaderFirst => ids.sort_by_key(|id| *id != leader),
        Order::LeaderLast => ids.sort_by_key(|id| *id == leader),
        Order::AllAtOnce => {
            ids.drain(..).for_each(|id| cluster.kill(id));
            cluster.programs.clear();
            cluster.ids().into_iter().for_each(|id| cluster.restart(id));
            writers.wait_for_writes(WRITES_PER_STEP).await;
        }
    }
    for id in ids {
        upgrade_node(&mut cluster, id).await;
        writers.wait_for_writes(WRITES_PER_STEP).await;
    }
    // The converted WALs must open again.
    cluster.ids().into_iter().for_each(|id| cluster.kill(id));
    cluster.ids().into_iter().for_each(|id| cluster.restart(id));
    writers.wait_for_writes(WRITES_PER_STEP).await;
    // Keys that the release stored can be migrated, and migrated back.
    cluster.wait_until_settled(1, NodeCount(3)).await;
    for line in ["range split one --new half", "range merge half one"] {
        cluster.run(1, line).unwrap();
        writers.wait_for_writes(WRITES_PER_STEP).await;
    }
    writers.finish(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn the_leader_of_main_is_upgraded_first() {
    upgrade(Order::LeaderFirst).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn the_leader_of_main_is_upgraded_last() {
    upgrade(Order::LeaderLast).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn a_stopped_cluster_starts_on_this_build() {
    upgrade(Order::AllAtOnce).await;
}

/// The forwarding node is upgraded and the replicas are not, and then the other way around.
#[tokio::test]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn streams_are_forwarded_between_versions() {
    for is_forwarder_upgraded in [true, false] {
        let mut cluster = released(5, &SHARDED_FLAGS);
        let node = non_replica_node(&cluster.add_test_ranges().await, "low");
        for id in cluster
            .ids()
            .into_iter()
            .filter(|id| (*id == node) == is_forwarder_upgraded)
        {
            upgrade_node(&mut cluster, id).await;
        }
        let view = cluster.wait_until_settled(node, NodeCount(5)).await;
        assert!(
            view.map
                .named("low")
                .unwrap()
                .replica_on(NodeId(node))
                .is_none()
        );
        cluster.enable_users().await;
        cluster.check_streams(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn shared_leases_survive_the_upgrade() {
    let mut cluster = released(3, &SHARDED_FLAGS);
    cluster.leader().await;
    cluster.run_all(&[
        "lease grant 3600 --id 7",
        "put n leased --lease 7",
        "range add low b..t",
        "range split low m --new top",
    ]);
    // Each round upgrades the node `id`, and makes `leader` the leader of `main`. That leader runs the
    // old version in the first round, and the new one in the other two.
    for (id, leader) in [(1, 3), (2, 1), (3, 2)] {
        upgrade_node(&mut cluster, id).await;
        let transfer = format!("transfer {leader}");
        wait_for("the leader changes", async || {
            cluster.run(1, &transfer).is_ok()
        })
        .await;
        // Lease 7 was granted in `main`, and its key `n` is now in `top`.
        cluster.assert_renewal_reaches("main", "top").await;
        // Create two leases, each with one key, and migrate those keys to the range `last`. One lease
        // is revoked and the other expires. Both must then disappear from every Raft group.
        let revoked_lease = 10 + id;
        let expiring_lease = 20 + id;
        for (lease, seconds) in [(revoked_lease, 3600), (expiring_lease, 6)] {
            cluster.run_all(&[
                &format!("lease grant {seconds} --id {lease}"),
                &format!("put x{lease} leased --lease {lease}"),
            ]);
        }
        cluster.run_all(&[
            "range add last x..",
            &format!("lease revoke {revoked_lease}"),
        ]);
        let is_empty = async || cluster.run(1, "list x").is_ok_and(|keys| keys.is_empty());
        wait_for("the other lease expires", is_empty).await;
        // The two leases have each left a copy in `main`. Once those copies have ended, only lease
        // 7 remains.
        let is_only_lease = async || {
            cluster
                .run(1, "lease list --range main")
                .is_ok_and(|all| all.lines().count() == 1)
        };
        wait_for("its copy in main expires", is_only_lease).await;
        cluster.run_all(&["range remove last"]);
    }
    cluster.run_all(&["range merge top low", "lease revoke 7"]);
    assert!(cluster.run(1, "get n").is_err());
}
