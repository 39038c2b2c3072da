//! States of a data directory that must not be reported as data loss.

use crate::common::Cluster;
use crate::launcher::PROGRAM;
use raftwerk_launcher::Process;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::process::Command;

const NODE: &str = "node --data n1 --listen @1 --bootstrap --disk-reserve 0";
const PUT: &str = "put city Basel --endpoint @1";
const SUCCESS: &str = "status: 0";

/// A command to which file modes apply, even if the tests run as root.
fn unprivileged(cluster: &Cluster, line: &str) -> Command {
    if !rustix::process::geteuid().is_root() {
        return cluster.command_line(PROGRAM, line);
    }
    let mut command = cluster.command_line("setpriv", "--bounding-set=-all --inh-caps=-all");
    command.arg(PROGRAM).args(cluster.expand(line).split(' '));
    command
}

#[test]
fn permission_errors_advise_chown() {
    let cluster = Cluster::reserve_addresses(1);
    let chmod = |name: &str, mode| {
        let path = cluster.directory().join("n1").join(name);
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    };
    let node = Process::start(unprivileged(&cluster, NODE), &cluster.scratch_file()).unwrap();
    cluster.expect_cli(PUT, SUCCESS);
    for name in ["", "log"] {
        chmod(name, 0);
        cluster.expect_cli("status --endpoint @1", "chown -R");
        chmod(name, 0o700);
        cluster.expect_cli(PUT, SUCCESS);
    }
    drop(node);
    for name in [
        "identity.json",
        "joining.json",
        "log",
        "log/synced",
        "snapshots",
    ] {
        chmod(name, 0);
        for line in [NODE, "inspect n1", "recover n1 --yes"] {
            let output = unprivileged(&cluster, line).output().unwrap();
            let error = String::from_utf8_lossy(&output.stderr);
            assert!(
                error.contains("chown -R") && !error.contains("aside"),
                "{name}, {line}: {error}"
            );
        }
        chmod(name, 0o700);
    }
}

#[test]
fn recover_warns_if_another_user_owns_the_directory() {
    let cluster = Cluster::reserve_addresses(1);
    let node = cluster.launch(1, NODE);
    cluster.expect_cli(PUT, SUCCESS);
    drop(node);
    // Only root can give a directory away. Other users check that there is no false warning.
    let is_root = rustix::process::geteuid().is_root();
    if is_root {
        chown(cluster.directory().join("n1"), Some(65532), None).unwrap();
    }
    let mut recover = cluster.command_line(PROGRAM, "recover n1 --yes");
    let output = recover.output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{error}");
    assert_eq!(error.contains("chown -R"), is_root, "{error}");
    assert!(!is_root || error.contains("chown -R 65532"), "{error}");
}

#[test]
fn new_node_accepts_an_empty_volume_for_its_wal() {
    let cluster = Cluster::reserve_addresses(1);
    fs::create_dir_all(cluster.directory().join("n1/log/lost+found")).unwrap();
    cluster.expect_cli("node --data n1 --listen @1", "contains no node data");
    let _node = cluster.launch(1, NODE);
    cluster.expect_cli(PUT, SUCCESS);
}

#[test]
fn inspect_reports_an_empty_join_record() {
    let cluster = Cluster::reserve_addresses(1);
    let node = cluster.launch(1, NODE);
    cluster.expect_cli(PUT, SUCCESS);
    drop(node);
    let record = cluster.directory().join("n1/joining.json");
    fs::write(&record, "").unwrap();
    for text in ["joining.json", "keeps its ID and data", "status: 1"] {
        cluster.expect_cli("inspect --check n1", text);
    }
    fs::remove_file(record).unwrap();
    let _node = cluster.launch(1, NODE);
    cluster.expect_cli("get city --endpoint @1", "Basel");
}
