//! What the console needs from nodes that have no supervisor.

use crate::common::{Cluster, wait_for};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn injected_crash_closes_sockets_and_recovers_from_disk() {
    let mut cluster = Cluster::start(1, &["--enable-chaos", "--disk-reserve", "0"]);
    cluster.leader_of(&[1]).await;
    cluster.put_with_retry(1, "city", "Basel").await;
    cluster.chaos(1, r#"{"fault":"crash","node":1}"#).await;
    wait_for("the crash", async || cluster.try_status(1).await.is_none()).await;
    cluster.expect_log(1, "crashed by fault injection; restarting in 10 s");
    cluster.expect_curl("http://@1/v1/kv/city", "Basel");
    let log = cluster.log(1);
    assert!(cluster.is_running(1) && !log.contains(": stopped"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn page_at_a_vacated_address_needs_the_cluster_id_and_a_token() {
    let mut cluster = Cluster::start(3, &["--disk-reserve", "0"]);
    cluster.leader_of(&[1, 2, 3]).await;
    cluster.put_with_retry(3, "city", "Basel").await;
    cluster.expect_log(1, "connected to node 3");
    cluster.kill(3);
    cluster.leader_of(&[1, 2]).await;
    cluster.expect_change("member remove 3 --force --endpoint http://@1", "status: 0");
    cluster.expect_log(1, "node 3 is removed");
    let id = cluster.try_status(1).await.unwrap().cluster;
    let write = "-X PUT -d 1 -H origin:http://@3 http://@1/v1/kv/x";
    for (headers, expected) in [
        ("accept:*/*", "foreign_origin"),
        ("raftwerk-cluster:0", "foreign_origin"),
        (&format!("raftwerk-cluster:{id}"), r#""revision""#),
    ] {
        cluster.expect_curl(&format!("-H {headers} {write}"), expected);
    }
    for change in [
        "access add-user root secret",
        "access grant root root",
        "access enable",
    ] {
        cluster.expect_change(&format!("{change} --endpoint http://@1"), "status: 0");
    }
    for (page, expected) in [(2, "Basel"), (3, "401 Unauthorized")] {
        let line = format!(
            "-u root:secret -H raftwerk-cluster:{id} -H origin:http://@{page} http://@1/v1/kv/city"
        );
        cluster.expect_curl(&line, expected);
    }
}
