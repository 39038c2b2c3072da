//! A cluster with ranges of the released program becomes one of this build, while clients write.
//!
//! `cargo xtask test upgrade` builds that program, names it in `RAFTWERK_RELEASED` and runs this.

use super::moving::FLAGS;
use super::{PARTITIONED, outsider};
use crate::load::Writers;
use crate::rig::{Fleet, wait_for};
use rustix::process::Signal;

/// Writes between two steps.
const BETWEEN: u64 = 150;

/// So many nodes of the released program.
fn released(count: usize, flags: &[&str]) -> Fleet {
    let released = std::env::var("RAFTWERK_RELEASED")
        .expect("RAFTWERK_RELEASED names the released program: run `cargo xtask test upgrade`");
    let mut fleet = Fleet::down(count, flags);
    for id in fleet.ids() {
        fleet.programs.insert(id, released.clone());
        fleet.restart(id);
    }
    fleet
}

async fn upgrade_node(fleet: &mut Fleet, id: u64) {
    fleet.signal(id, Signal::TERM);
    let (status, last) = fleet.end_of(id).await;
    assert_eq!(status, Some(0), "{last}");
    fleet.programs.remove(&id);
    fleet.restart(id);
    fleet.settled(id, fleet.ids().len()).await;
}

/// Each node converts its log when it starts, and then serves its ranges beside older nodes.
async fn upgrade(leader_first: bool) {
    let mut fleet = released(3, &FLAGS);
    let view = fleet.until(1, |view| view.reports.len() == 4).await;
    fleet.settled(1, 3).await;
    let writers = Writers::start(&fleet);
    writers.go_on(BETWEEN).await;

    let leader = fleet.leader_of(&fleet.ids()).await;
    // Key migration needs feature level 6 on every node.
    let can_migrate = fleet.status(leader).await.unwrap().level >= 6;
    let mut order = fleet.ids();
    order.sort_by_key(|id| (*id == leader) != leader_first);
    for (id, is_first) in order.into_iter().zip([true, false, false]) {
        upgrade_node(&mut fleet, id).await;
        if is_first && !can_migrate {
            let name = &view.map.ranges[0].name;
            let refusal = fleet.run(id, &format!("range remove {name}")).unwrap_err();
            assert!(refusal.contains("upgrade it first"), "{refusal}");
        }
        writers.go_on(BETWEEN).await;
    }
    // The converted logs open again.
    fleet.ids().into_iter().for_each(|id| fleet.kill(id));
    fleet.ids().into_iter().for_each(|id| fleet.restart(id));
    writers.go_on(BETWEEN).await;
    // Keys that the released program has stored are handed over, and back.
    fleet.settled(1, 3).await;
    for line in ["range split one --new half", "range merge half one"] {
        fleet.run(1, line).unwrap();
        writers.go_on(BETWEEN).await;
    }
    writers.finish(&fleet).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released program: `cargo xtask test upgrade`"]
async fn the_leader_of_main_is_upgraded_first() {
    upgrade(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released program: `cargo xtask test upgrade`"]
async fn the_leader_of_main_is_upgraded_last() {
    upgrade(false).await;
}

#[tokio::test]
#[ignore = "needs the released program: `cargo xtask test upgrade`"]
async fn a_node_without_a_replica_gets_its_streams_from_nodes_of_the_other_version() {
    for is_newer in [true, false] {
        let mut fleet = released(5, &PARTITIONED);
        let node = outsider(&fleet.partition().await, "low");
        for id in fleet
            .ids()
            .into_iter()
            .filter(|id| (*id == node) == is_newer)
        {
            upgrade_node(&mut fleet, id).await;
        }
        let view = fleet.settled(node, 5).await;
        assert!(view.map.named("low").unwrap().on(node).is_none());
        fleet.enable_users().await;
        fleet.check_streams(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released program: `cargo xtask test upgrade`"]
async fn shared_leases_and_out_of_bounds_keys_survive_the_upgrade() {
    let mut fleet = released(3, &PARTITIONED);
    let leader = fleet.leader_of(&fleet.ids()).await;
    // Earlier releases cannot split a range.
    if fleet.status(leader).await.unwrap().level < 6 {
        return;
    }
    fleet.run_all(&[
        "lease grant 3600 --id 7",
        "put n leased --lease 7",
        "range add low b..t",
        "range split low m --new top",
        "put c hidden --range top",
    ]);
    // The leader of `main` is old, then new with an old follower, and finally all nodes are new.
    for (id, leader) in [(1, 3), (2, 1), (3, 2)] {
        upgrade_node(&mut fleet, id).await;
        let transfer = format!("transfer {leader}");
        wait_for("the leader changes", async || {
            fleet.run(1, &transfer).is_ok()
        })
        .await;
        fleet.renewal_reaches("main", "top").await;
        for (lease, seconds) in [(10 + id, 3600), (20 + id, 6)] {
            fleet.run_all(&[
                &format!("lease grant {seconds} --id {lease}"),
                &format!("put x{lease} leased --lease {lease}"),
            ]);
        }
        fleet.run_all(&["range add last x..", &format!("lease revoke {}", 10 + id)]);
        let is_empty = async || fleet.run(1, "list x").is_ok_and(|keys| keys.is_empty());
        wait_for("the other lease expires", is_empty).await;
        let is_alone = async || {
            fleet
                .run(1, "lease list --range main")
                .is_ok_and(|all| all.lines().count() == 1)
        };
        wait_for("its copy in main expires", is_alone).await;
        fleet.run_all(&["range remove last"]);
    }
    assert!(fleet.run(1, "put c again --range top").is_err());
    assert_eq!(fleet.run(1, "get c --range top").unwrap(), "hidden");
    fleet.run_all(&["del c --range top", "range merge top low", "lease revoke 7"]);
    assert!(fleet.run(1, "get n").is_err());
}
