//! `register` while its cluster is replaced.

use super::running::Running;
use crate::common::{Cluster, wait_blocking};
use crate::launcher::PROGRAM;

const NODE: &str = "node --listen @1 --disk-reserve 0 --data";
const SUCCESS: &str = "status: 0";

/// Starts a service, whose lines include standard error, and returns its key.
fn register(cluster: &Cluster) -> (Running, String) {
    let flags = cluster.expand("--port 80 --ttl 2 --endpoint @1 --timeout 60");
    let mut shell = cluster.command_line("sh", "-c");
    shell.arg(format!("exec '{PROGRAM}' register web {flags} 2>&1"));
    let service = Running::start(shell);
    let key = service.line();
    (service, key)
}

#[test]
fn record_returns_after_a_recovery() {
    let cluster = Cluster::reserve_addresses(1);
    let node = cluster.launch(1, &format!("{NODE} n1 --bootstrap"));
    let (service, key) = register(&cluster);
    drop(node);
    cluster.expect_cli("recover n1 --yes", SUCCESS);
    let _node = cluster.launch(1, &format!("{NODE} n1"));
    while !service.line().contains("in the new cluster") {}
    // The recovered record may still be there, so wait for one that is newer than revision 2.
    wait_blocking("the record is written again", || {
        let line = format!("get {key} --json --endpoint @1");
        let output = cluster.command_line(PROGRAM, &line).output().unwrap();
        let record: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        (record["revision"].as_u64() > Some(2)).then_some(())
    });
}

#[test]
fn record_waits_for_the_restore_of_a_new_cluster() {
    replace_and_restore("--bootstrap");
}

#[test]
fn record_waits_for_the_restore_of_a_new_cluster_with_the_same_id() {
    replace_and_restore("--name a --initial-cluster a=http://@1");
}

fn replace_and_restore(flags: &str) {
    let cluster = Cluster::reserve_addresses(1);
    let node = cluster.launch(1, &format!("{NODE} lost {flags}"));
    cluster.expect_change("backup empty.backup --endpoint @1", SUCCESS);
    let (service, key) = register(&cluster);
    drop(node);
    let _node = cluster.launch(1, &format!("{NODE} new {flags}"));
    while !service.line().contains("still empty") {}
    cluster.expect_change(
        "restore empty.backup --json --endpoint @1",
        "\"whole\": true",
    );
    cluster.expect_cli(&format!("get {key} --endpoint @1"), SUCCESS);
}
