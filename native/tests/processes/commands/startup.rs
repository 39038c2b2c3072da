//! Tests how nodes start: readiness for systemd, a partial bootstrap, and the migration to TLS.

use super::PROGRAM;
use super::running::Running;
use super::tls::authority::Authority;
use crate::common::{Cluster, TIMEOUT};
use std::os::unix::net::UnixDatagram;

const SUCCESS: &str = "status: 0";

#[test]
fn node_waiting_for_first_peers_notifies_systemd() {
    let cluster = Cluster::reserve_addresses(2);
    let path = cluster.directory().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let line = "node --data n1 --listen @1 --advertise http://@1 --join @1,@2 --expect 3";
    let mut node = cluster.command_line(PROGRAM, line);
    node.env("NOTIFY_SOCKET", path);
    let _node = Running::start(node);
    let mut message = [0; 7];
    systemd.recv(&mut message).unwrap();
    assert_eq!(&message, b"READY=1");
}

#[test]
fn node_waits_until_its_certificate_is_valid() {
    let cluster = Cluster::reserve_addresses(1);
    let dir = cluster.directory();
    let authority = Authority::new(dir, "ca");
    authority.sign("valid");
    authority.sign_with("own", |params| {
        params.not_before = rcgen::date_time_ymd(3000, 1, 1)
    });
    let tls = "--listen https://@1 --peer-cert own.pem --peer-key own.key --peer-ca ca.pem";
    let _node = cluster.spawn(1, &format!("node --data n1 --bootstrap {tls}"));
    cluster.expect_log(1, "01 Jan 3000 00:00:00 GMT, and this host's clock shows");
    for (from, to) in [("valid.key", "own.key"), ("valid.pem", "own.pem")] {
        std::fs::rename(dir.join(from), dir.join(to)).unwrap();
    }
    cluster.expect_cli("put a 1 --cacert ca.pem --endpoint https://@1", SUCCESS);
}

/// Both nodes are needed for a quorum, so each write shows that they can reach each other.
#[test]
fn cluster_migrates_to_tls_one_node_at_a_time() {
    let cluster = Cluster::reserve_addresses(2);
    Authority::new(cluster.directory(), "ca").sign("peer");
    let flags =
        "--initial-cluster 1=@1,2=@2 --peer-cert peer.pem --peer-key peer.key --peer-ca ca.pem";
    let launch_secure = |id| cluster.launch_node(id, &format!("{flags} --listen https://@{id}"));
    let [first, second] = [1, 2]
        .map(|id| cluster.launch_node(id, &format!("{flags} --listen @{id} --tls-migration")));
    cluster.expect_cli("put stage plain --endpoint @1", SUCCESS);
    cluster.expect_cli("get stage --cacert ca.pem --endpoint https://@2", "plain");

    drop(first);
    let _first = launch_secure(1);
    cluster.expect_cli("put stage mixed --endpoint @2", SUCCESS);
    cluster.expect_cli("get stage --cacert ca.pem --endpoint https://@1", "mixed");

    drop(second);
    let second = launch_secure(2);
    cluster.expect_cli(
        "status --check --cacert ca.pem --endpoint https://@1",
        SUCCESS,
    );
    cluster.expect_cli("get stage --endpoint @1", "use https://");

    // A member that returns without TLS stays out.
    drop(second);
    let _second = cluster.launch_node(2, "--initial-cluster 1=@1,2=@2 --listen @2");
    cluster.expect_log(2, "400 Bad Request");
    cluster.expect_curl(
        "--cacert ca.pem https://@1/metrics",
        "peers_connected{node=\"1\"} 0",
    );
}

#[test]
fn majority_bootstraps_only_with_the_listed_directories() {
    let cluster = Cluster::reserve_addresses(3);
    let launch = |id: u64, extra: &str| {
        let members = "--initial-cluster 1=@1,2=@2,3=@3";
        cluster.launch_node(id, &format!("--listen @{id} {members} {extra}"))
    };
    // Start and stop two of the three nodes, to read the IDs of their data directories.
    let bootstrap_ids = [1, 2].map(|id| {
        let _waiting = launch(id, "");
        let log = cluster.log(id);
        let (_, rest) = log.split_once("ID of this data directory is ").unwrap();
        rest.split_whitespace().next().unwrap().to_string()
    });
    // This flag lets the two listed data directories bootstrap without waiting for node 3.
    let flag = format!("--bootstrap-members {}", bootstrap_ids.join(","));
    let majority = [1, 2].map(|id| launch(id, &flag));
    cluster.expect_cli("put city Basel --endpoint @1", SUCCESS);
    let third = launch(3, "");
    cluster.expect_cli("get city --read stale --endpoint @3", "Basel");

    // The same flag must not let two wiped nodes form a second cluster.
    drop(third);
    drop(majority);
    let _wiped = [1, 2].map(|id| {
        std::fs::remove_dir_all(cluster.directory().join(format!("n{id}"))).unwrap();
        launch(id, &flag)
    });
    cluster.expect_log(1, "--bootstrap-members has no effect");
    cluster.expect_curl("@1/v1/kv/city", "It waits for node 3:");
}
