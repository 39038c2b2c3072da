//! Flags of a node from the environment and from a file.

use crate::commands::{PROGRAM, code, said};
use crate::common::Cluster;
use raftwerk_launcher::Process;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

fn with_file(folder: &Path, verb: &str, text: &[u8]) -> Command {
    let file = folder.join("node.toml");
    std::fs::write(&file, text).unwrap();
    let mut command = Command::new(PROGRAM);
    command.arg(verb).env("RAFTWERK_CONFIG", file);
    command
}

#[test]
fn a_flag_overrides_the_environment_which_overrides_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let text = "\u{feff}id = 1\r\nenable-chaos = true\r\nlease_reads = true\r\njoin = [':1', ':2']";
    let mut command = with_file(folder.path(), "config", text.as_bytes());
    command.envs([("RAFTWERK_ID", "2"), ("RAFTWERK_ENABLE_CHAOS", "false")]);
    // The last flag needs one that is in the file.
    command.args(["--json", "--id", "3", "--clock-drift-ppm", "5"]);
    let shown: Value = serde_json::from_slice(&command.output().unwrap().stdout).unwrap();
    for (name, value, source) in [
        ("id", "3", "flag"),
        ("enable-chaos", "false", "environment"),
        ("lease-reads", "true", "file"),
        ("join", ":1,:2", "file"),
        ("listen", "127.0.0.1:7878", "default"),
    ] {
        assert_eq!(
            shown[name],
            json!({"value": value, "source": source}),
            "{shown}"
        );
    }
}

#[test]
fn a_flag_whose_value_is_optional_is_also_a_switch() {
    let folder = tempfile::tempdir().unwrap();
    for value in ["true", "false", "':1'"] {
        let text = format!("etcd-listen = {value}");
        let output = with_file(folder.path(), "config", text.as_bytes())
            .output()
            .unwrap();
        assert_eq!(code(&output), 0, "{output:?}");
    }
}

#[test]
fn a_mistake_in_the_file_is_named() {
    let folder = tempfile::tempdir().unwrap();
    for (text, part) in [
        (
            &b"id = 1\nlisen = ':1'"[..],
            "node.toml: line 2: unknown setting",
        ),
        (
            b"id = 2\ninitial-cluster = '1=:1'",
            "does not include this node",
        ),
        (b"client-ca = 'ca.pem'", "needs TLS"),
        (
            b"listen = 'https://:1'\nclient-ca = 'ca.pem'",
            "ca.pem cannot be used",
        ),
        (b"quota-bytes = '2 apples'", "such as 64MiB"),
        (b"name: a", "use --config-file"),
        (b"id = -1", "not valid for id"),
        (b"data = '~/raft'", "unexpanded"),
        (b"id = [1]", "the type array"),
        (b"\nlisten = :1", "line 2"),
        (b"cluster = 0x10", "quoted string"),
        (b"lease-reads = 'yes'", "true or false"),
        (b"heartbeat-ms = 1\nheartbeat_ms = 2", "set twice"),
        (
            b"join = ':1'\ninitial-cluster = '1=:1'",
            "cannot be used with",
        ),
        (b"\xff\xfei\0d\0", "save it as UTF-8"),
    ] {
        let output = with_file(folder.path(), "config", text).output().unwrap();
        let why = String::from_utf8_lossy(&output.stderr);
        assert!(code(&output) == 1 && why.contains(part), "{part}: {why}");
    }
}

#[test]
fn a_node_starts_from_a_file_and_keeps_its_data_beside_it() {
    let (folder, cluster) = (tempfile::tempdir().unwrap(), Cluster::new(1, &[]));
    let at = cluster.url(1).replace("http://", "");
    let text = format!("id=1\ndata='n1'\ncluster='c0'\nlisten='{at}'\ninitial-cluster=['1={at}']");
    let node = with_file(folder.path(), "node", text.as_bytes());
    let _node = Process::start(node, &folder.path().join("log")).unwrap();
    said(&cluster, &["put", "city", "Basel", "--timeout", "60"]);
    assert!(folder.path().join("n1/identity.json").exists());
}
