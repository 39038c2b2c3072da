//! Generated certificates, and the remedies that are printed for a cluster with TLS.

use super::SUCCESS;
use super::authority::Authority;
use crate::common::Cluster;
use crate::launcher::PROGRAM;
use serde_json::Value;
use std::fs;

const CA: &str = "--cacert ca/ca.pem";

#[test]
fn certificate_survives_restarts_and_its_key_is_no_peer_credential() {
    let cluster = Cluster::reserve_addresses(3);
    let start = |n: u64, flags: &str| {
        let line = format!("node --data n{n} --listen https://@{n} --tls-dir ca {flags}");
        let node = cluster.launch(n, &line);
        cluster.expect_cli(&format!("put a 1 {CA} --endpoint https://@{n}"), SUCCESS);
        node
    };
    let _first = start(1, "--bootstrap");
    // A member with a host that is in no flag of the third node.
    let other_host = format!("https://127.0.0.2:{}", cluster.port(2));
    let line = format!("node --data n2 --listen {other_host} --tls-dir ca --join @1");
    let _second = cluster.launch(2, &line);
    let put = format!("put a 1 {CA} --endpoint {other_host}");
    cluster.expect_cli(&put, SUCCESS);
    cluster.expect_cli(&format!("status {CA} --endpoint https://@1"), &other_host);
    let stored = || fs::read_to_string(cluster.directory().join("n3/.node-cert.pem")).unwrap();
    drop(start(3, "--join @1"));
    let before = stored();
    for flags in ["--join @1", ""] {
        drop(start(3, flags));
        assert_eq!(stored(), before, "{flags}");
    }
    // A node that presents the stored certificate to its peers fails the check that they apply.
    let key = "n3/.node-cert.pem";
    let flags = format!("--peer-cert {key} --peer-key {key} --peer-ca ca/ca.pem");
    let line = format!("node --data n4 --listen https://@3 --join @1 {flags}");
    cluster.expect_cli(
        &line,
        "lacks the extended key usage for client authentication",
    );
}

#[test]
fn member_that_moves_logs_under_its_id() {
    let cluster = Cluster::reserve_addresses(3);
    let start = |n: u64, flags: &str| {
        let line = format!("node --listen https://@{n} --tls-dir ca {flags}");
        let node = cluster.launch(n, &line);
        cluster.expect_cli(&format!("put a 1 {CA} --endpoint https://@{n}"), SUCCESS);
        // A node can forward writes before its own log shows that it is a member.
        let read = format!("get a --read follower {CA} --endpoint https://@{n}");
        cluster.expect_cli(&read, SUCCESS);
        node
    };
    let _first = start(1, "--data n1 --bootstrap");
    drop(start(2, "--data n2 --join @1"));
    let _moved = start(3, "--data n2");
    let log = cluster.log(3);
    assert!(log.contains("node 2: using a generated"), "{log}");
    assert!(!log.contains("new node"), "{log}");
}

#[test]
fn name_that_is_not_in_the_certificate_leads_to_the_flag() {
    let cluster = Cluster::reserve_addresses(1);
    let port = cluster.port(1);
    let line = format!(
        "node --data n1 --bootstrap --tls-dir ca --listen https://0.0.0.0:{port} --advertise @1"
    );
    let put = format!("put a 1 {CA} --endpoint https://127.0.0.9:{port} --timeout 2");
    let node = cluster.launch(1, &line);
    cluster.expect_cli(&put, "--allowed-hosts");
    drop(node);
    let _node = cluster.launch(1, &format!("{line} --allowed-hosts 127.0.0.9"));
    cluster.expect_cli(&put, SUCCESS);
}

#[test]
fn recover_prints_a_command_with_the_same_tls() {
    for (flags, client) in [
        ("", "--cacert n1/tls/ca.pem"),
        ("--tls-dir shared", "--cacert shared/ca.pem"),
        (
            "--peer-cert node.pem --peer-key node.key --peer-ca ca.pem --client-ca ca.pem \
             --require-client-cert",
            "--cacert ca.pem --cert node.pem --key node.key",
        ),
    ] {
        let cluster = Cluster::reserve_addresses(1);
        Authority::new(cluster.directory(), "ca").sign("node");
        let line = format!("node --data n1 --bootstrap --listen https://@1 {flags}");
        let node = cluster.launch(1, &line);
        cluster.expect_cli(
            &format!("put a kept {client} --endpoint https://@1"),
            SUCCESS,
        );
        drop(node);
        let mut recover = cluster.command_line(PROGRAM, "recover n1 --yes --json");
        let printed: Value = serde_json::from_slice(&recover.output().unwrap().stdout).unwrap();
        let start = printed["start"].as_str().unwrap();
        let requirement = "--require-client-cert";
        assert_eq!(start.contains(requirement), flags.contains(requirement));
        let _node = cluster.launch(1, start.strip_prefix("raftwerk ").unwrap());
        cluster.expect_cli(&format!("get a {client} --endpoint https://@1"), "kept");
    }
}
