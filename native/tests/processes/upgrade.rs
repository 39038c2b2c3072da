//! Upgrades a cluster from a release to this build while clients write.
//!
//! `cargo xtask test upgrade` builds the last release and sets `RAFTWERK_RELEASED`. Earlier releases
//! upgrade with all nodes stopped, which `released` tests on their stored data.

use crate::common::members::{Learners, Voters, wait_for_members};
use crate::common::{Cluster, TIMEOUT, Writers, problem, wait_for};
use crate::node_key::{as_root, expect_closed, expect_service, protect};
use rustix::process::Signal;
use std::time::Instant;

/// The number of writes to wait for between upgrade steps.
const WRITES_PER_STEP: u64 = 100;

const FLAGS: [&str; 12] = [
    "--heartbeat-ms",
    "50",
    "--election-ms-min",
    "300",
    "--election-ms-max",
    "600",
    // Frequent snapshots make each version send some to the other.
    "--snapshot-entries",
    "150",
    "--snapshot-keep",
    "20",
    "--disk-reserve",
    "0",
];

/// The binary that a node runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    Released,
    /// This build.
    New,
}

fn released_binary() -> String {
    std::env::var("RAFTWERK_RELEASED")
        .expect("RAFTWERK_RELEASED names the released binary: run `cargo xtask test upgrade`")
}

struct Upgrade {
    cluster: Cluster,
    writers: Writers,
    released: String,
}

impl Upgrade {
    /// Starts three nodes of the released binary, with background writers.
    async fn start() -> Upgrade {
        Upgrade::start_with(Cluster::new(3, &FLAGS)).await
    }

    async fn start_bootstrapped(count: usize, flags: &[&str]) -> Upgrade {
        let mut cluster = Cluster::new(count, &[&FLAGS, flags].concat());
        cluster.use_bootstrap();
        Upgrade::start_with(cluster).await
    }

    async fn start_with(mut cluster: Cluster) -> Upgrade {
        let released = released_binary();
        for id in cluster.ids() {
            cluster.programs.insert(id, released.clone());
        }
        cluster.start_in_order().await;
        cluster.leader().await;
        let writers = Writers::start(&cluster);
        writers.wait_for_writes(WRITES_PER_STEP).await;
        Upgrade {
            cluster,
            writers,
            released,
        }
    }

    /// Gracefully restarts a node with this build or the released binary, and waits until
    /// it has caught up.
    async fn restart_as(&mut self, id: u64, version: Version) {
        self.stop(id).await;
        self.start_as(id, version).await;
    }

    async fn stop(&mut self, id: u64) {
        self.cluster.signal(id, Signal::TERM);
        let (status, last) = self.cluster.wait_for_exit(id).await;
        assert_eq!(status, Some(0), "{last}");
    }

    async fn start_as(&mut self, id: u64, version: Version) {
        if version == Version::New {
            self.cluster.programs.remove(&id);
        } else {
            self.cluster.programs.insert(id, self.released.clone());
        }
        self.cluster.restart(id);
        self.cluster.leader().await;
        self.writers.wait_for_writes(WRITES_PER_STEP).await;
        self.caught_up(id).await;
    }

    /// Waits until a node has applied what the leader had committed.
    async fn caught_up(&self, id: u64) {
        let leader = self.cluster.leader().await;
        let goal = self.cluster.status(leader).await.commit;
        let reached = async || self.cluster.status(id).await.applied >= goal;
        wait_for(&format!("node {id} catches up"), reached).await;
    }

    /// Transfers leadership to a node.
    async fn transfer_to(&self, id: u64) {
        let deadline = Instant::now() + TIMEOUT;
        while self.cluster.leader().await != id {
            assert!(Instant::now() < deadline, "node {id} does not lead");
            let path = "/v1/cluster/transfer";
            let to = format!("{{\"to\":{id}}}");
            // A transfer can fail under load, so the loop retries it.
            let _ = self.cluster.client(id).try_post(path, &to).await;
        }
        self.writers.wait_for_writes(WRITES_PER_STEP).await;
    }

    async fn followers(&self) -> Vec<u64> {
        let leader = self.cluster.leader().await;
        let others = self.cluster.ids().into_iter();
        others.filter(|id| *id != leader).collect()
    }
}

/// The released binary leads upgraded followers and is upgraded last. One follower is rolled back
/// along the way.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn with_the_old_leader_to_the_end() {
    let mut upgrade = Upgrade::start().await;
    let leader = upgrade.cluster.leader_of(&upgrade.cluster.ids()).await;
    for id in upgrade.followers().await {
        upgrade.restart_as(id, Version::New).await;
        upgrade.transfer_to(leader).await;
    }
    let rolled_back = upgrade.followers().await[0];
    upgrade.restart_as(rolled_back, Version::Released).await;
    upgrade.restart_as(rolled_back, Version::New).await;
    // While the last old node is down, the others must write nothing that it cannot read.
    upgrade.stop(leader).await;
    upgrade.writers.wait_for_writes(WRITES_PER_STEP).await;
    upgrade.start_as(leader, Version::Released).await;
    upgrade.restart_as(leader, Version::New).await;
    upgrade.writers.finish(&upgrade.cluster).await;
}

/// The whole cluster returns to the release, after this build has led it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn with_every_node_rolled_back() {
    let mut upgrade = Upgrade::start().await;
    for version in [Version::New, Version::Released] {
        for id in upgrade.cluster.ids() {
            upgrade.restart_as(id, version).await;
            upgrade.transfer_to(id).await;
        }
    }
    upgrade.writers.finish(&upgrade.cluster).await;
}

/// The first upgraded node leads older followers, and is rolled back once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn with_a_new_leader_from_the_start() {
    let mut upgrade = Upgrade::start().await;
    let first = upgrade.followers().await[0];
    upgrade.restart_as(first, Version::New).await;
    upgrade.transfer_to(first).await;
    upgrade.restart_as(first, Version::Released).await;
    upgrade.restart_as(first, Version::New).await;
    upgrade.transfer_to(first).await;
    for id in upgrade.followers().await {
        upgrade.restart_as(id, Version::New).await;
        upgrade.transfer_to(first).await;
    }
    upgrade.writers.finish(&upgrade.cluster).await;
}

/// Every node keeps its ID, also through a rollback of the first node and of one that joined.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn bootstrapped_cluster_keeps_its_members() {
    let mut upgrade = Upgrade::start_bootstrapped(3, &[]).await;
    for id in [1, 2] {
        upgrade.restart_as(id, Version::New).await;
        upgrade.transfer_to(id).await;
        upgrade.restart_as(id, Version::Released).await;
        upgrade.restart_as(id, Version::New).await;
    }
    upgrade.restart_as(3, Version::New).await;
    wait_for_members(&upgrade.cluster, 1, Voters(&[1, 2, 3]), Learners(&[])).await;
    upgrade
        .cluster
        .expect_cli("status --check --endpoint @1", "status: 0");
    upgrade.writers.finish(&upgrade.cluster).await;
}

/// A node is down for so long that it is removed. Each version rejoins under a leader of the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn bootstrapped_cluster_readmits_nodes_of_either_version() {
    let mut upgrade = Upgrade::start_bootstrapped(5, &["--autopilot-dead-ms=10s"]).await;
    upgrade.stop(4).await;
    upgrade.stop(5).await;
    let voters = Voters(&[1, 2, 3]);
    wait_for_members(&upgrade.cluster, 1, voters, Learners(&[])).await;
    upgrade.cluster.programs.remove(&4);
    upgrade.cluster.restart(4);
    wait_for_members(&upgrade.cluster, 4, voters, Learners(&[6])).await;
    upgrade.cluster.removed = vec![5];
    for id in [1, 2, 3] {
        upgrade.restart_as(id, Version::New).await;
    }
    upgrade.cluster.removed.clear();
    upgrade.cluster.restart(5);
    wait_for_members(&upgrade.cluster, 5, Voters(&[1, 2, 3, 6, 7]), Learners(&[])).await;
    upgrade.writers.finish(&upgrade.cluster).await;
}

/// Both versions apply the same migrations, and their stores are compared before and after the last upgrade.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn with_migrations_no_replica_is_reported_as_diverged() {
    let mut upgrade = Upgrade::start().await;
    let run = |cluster: &Cluster, line: &str| {
        cluster.expect_change(&format!("{line} --endpoint @1"), "status: 0");
    };
    for id in [1, 2] {
        upgrade.restart_as(id, Version::New).await;
    }
    run(&upgrade.cluster, "range add zoo z..zz");
    // Node 3 runs the released binary during both rounds of migrations. The second round upgrades
    // it before the stores are compared.
    for upgrades_last_node in [false, true] {
        for line in [
            "put zebra 1",
            "put zulu 1",
            "range split zoo zm --new top",
            "range merge top zoo",
        ] {
            run(&upgrade.cluster, line);
        }
        if upgrades_last_node {
            upgrade.restart_as(3, Version::New).await;
        }
        upgrade.transfer_to(1).await;
        let cluster = &upgrade.cluster;
        run(cluster, "transfer 1 --range zoo");
        // Node 1 now leads both groups, and periodically compares their replicas' stores. Wait for
        // one more comparison of each, which must find no difference.
        let counts = async || {
            let of_range = cluster.range_metric(1, "zoo", "comparisons_total").await;
            [Some(cluster.metric(1, "comparisons_total").await), of_range]
        };
        let before = counts().await;
        let are_compared = async || {
            counts()
                .await
                .iter()
                .zip(&before)
                .all(|(now, old)| now > old)
        };
        wait_for("both groups are compared", are_compared).await;
        run(cluster, "status --check");
        for id in cluster.ids() {
            assert!(!cluster.log(id).contains("differs from"));
        }
    }
    upgrade.writers.finish(&upgrade.cluster).await;
}

/// Three nodes of the released binary, with authentication and no TLS.
async fn protected_release() -> Cluster {
    let mut cluster = Cluster::new(3, &FLAGS);
    for id in cluster.ids() {
        cluster.programs.insert(id, released_binary());
    }
    cluster.start_in_order().await;
    cluster.leader().await;
    protect(&cluster, "status: 0");
    cluster
}

/// Restarts one node of such a cluster, and waits until all serve.
fn restart_protected(cluster: &mut Cluster, id: u64, version: Version) {
    cluster.kill(id);
    match version {
        Version::Released => cluster.programs.insert(id, released_binary()),
        Version::New => cluster.programs.remove(&id),
    };
    cluster.restart(id);
    expect_service(cluster, &format!("after-{id}"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn authentication_without_tls_becomes_protected_and_rolls_back() {
    let mut cluster = protected_release().await;
    for id in [1, 2] {
        restart_protected(&mut cluster, id, Version::New);
        as_root(&cluster, id, "status", "runs an older release");
    }
    restart_protected(&mut cluster, 3, Version::Released);
    restart_protected(&mut cluster, 3, Version::New);
    cluster
        .ids()
        .into_iter()
        .for_each(|id| expect_closed(&cluster, id));
    expect_service(&cluster, "protected");

    // Without the flag, a member that has proved itself cannot return as 0.11.0.
    cluster.kill(3);
    cluster.programs.insert(3, released_binary());
    cluster.restart(3);
    cluster.expect_log(3, "has not proved that it is a member");
    expect_closed(&cluster, 1);
    restart_protected(&mut cluster, 3, Version::New);

    cluster.flags.push("--trusted-network".to_string());
    for version in [Version::New, Version::Released, Version::New] {
        for id in cluster.ids() {
            restart_protected(&mut cluster, id, version);
        }
    }
    as_root(&cluster, 1, "status", "because it has --trusted-network");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn dead_member_of_the_release_does_not_keep_the_cluster_open() {
    let mut cluster = protected_release().await;
    cluster.ids().into_iter().for_each(|id| cluster.kill(id));
    cluster.programs.clear();
    cluster.removed.push(3);
    cluster.ids().into_iter().for_each(|id| cluster.restart(id));
    expect_service(&cluster, "upgraded");
    expect_closed(&cluster, 1);
    cluster.removed.clear();
    for version in [Version::Released, Version::New] {
        restart_protected(&mut cluster, 3, version);
    }
    expect_closed(&cluster, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn member_that_moved_before_the_upgrade_stays_connected() {
    let mut cluster = protected_release().await;
    let old_url = cluster.url(3);
    cluster.kill(3);
    cluster.change_port(3);
    cluster.restart(3);
    for id in [1, 2] {
        let has_stored = async || {
            let addresses = std::fs::read_to_string(cluster.data(id).join("addresses.json"));
            addresses.is_ok_and(|addresses| addresses.contains(&cluster.url(3)))
        };
        wait_for("the new address is stored", has_stored).await;
    }
    // The others' flags still name its old address.
    cluster.proxy_urls.insert(3, old_url);
    cluster.kill(3);
    for id in [1, 2] {
        cluster.kill(id);
        cluster.programs.remove(&id);
        cluster.restart(id);
    }
    cluster.proxy_urls.clear();
    cluster.restart(3);
    expect_service(&cluster, "mixed");
    restart_protected(&mut cluster, 3, Version::New);
    expect_closed(&cluster, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn limits_wait_for_the_last_member() {
    let mut cluster = protected_release().await;
    let limit = "access limit-bytes shop/ 1000";
    for id in [1, 2] {
        restart_protected(&mut cluster, id, Version::New);
    }
    as_root(&cluster, 1, limit, "node 3 runs 0.11.0");
    restart_protected(&mut cluster, 3, Version::New);
    cluster.kill(3);
    as_root(&cluster, 1, limit, "status: 0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary: `cargo xtask test upgrade`"]
async fn released_leader_gets_no_write_above_the_quota_and_no_restored_limit() {
    let mut upgrade = Upgrade::start_bootstrapped(3, &["--quota-bytes", "1900000"]).await;
    upgrade.restart_as(3, Version::New).await;
    upgrade.transfer_to(1).await;
    let cluster = &upgrade.cluster;
    cluster.expect_change("range add zoo z..zz --endpoint @3", "status: 0");
    let client = cluster.client(3);
    let value = "x".repeat(1_000_000);
    assert_eq!(client.put("/v1/kv/large1", &value).await.status, 200);
    upgrade.caught_up(3).await;
    let rejected = problem(&client.put("/v1/kv/large2", &value).await);
    assert!(
        rejected.detail.starts_with("main has reached"),
        "{rejected:?}"
    );

    let source = Cluster::start(1, &[]);
    source.expect_change("access limit-bytes shop/ 1000 --endpoint @1", "status: 0");
    let backup = source.client(1).get("/v1/backup").await.body;
    let rejected = problem(&client.post("/v1/restore?do=begin&id=1", &backup).await);
    assert_eq!(rejected.kind, "too_old");
}
