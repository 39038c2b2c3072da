//! Flags of a node from the environment and from a file.

use crate::commands::{PROGRAM, code, stdout_of};
use crate::common::Cluster;
use raftwerk_launcher::Process;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

fn with_file(dir: &Path, subcommand: &str, text: &[u8]) -> Command {
    let file = dir.join("node.toml");
    std::fs::write(&file, text).unwrap();
    let mut command = Command::new(PROGRAM);
    command.arg(subcommand).env("RAFTWERK_CONFIG", file);
    command
}

#[test]
fn a_flag_overrides_the_environment_which_overrides_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let text = "\u{feff}id = 1\r\nenable-chaos = true\r\nlease_reads = true\r\njoin = [':1', ':2']";
    let mut command = with_file(dir.path(), "config", text.as_bytes());
    command.envs([("RAFTWERK_ID", "2"), ("RAFTWERK_ENABLE_CHAOS", "false")]);
    // `--clock-drift-ppm` requires `lease_reads`, which only the file sets.
    command.args(["--json", "--id", "3", "--clock-drift-ppm", "5"]);
    let settings: Value = serde_json::from_slice(&command.output().unwrap().stdout).unwrap();
    for (name, value, source) in [
        ("id", "3", "flag"),
        ("enable-chaos", "false", "environment"),
        ("lease-reads", "true", "file"),
        ("join", ":1,:2", "file"),
        ("listen", "127.0.0.1:7878", "default"),
    ] {
        assert_eq!(
            settings[name],
            json!({"value": value, "source": source}),
            "{settings}"
        );
    }
}

#[test]
fn flag_with_optional_value_accepts_booleans() {
    let dir = tempfile::tempdir().unwrap();
    for value in ["true", "false", "':1'"] {
        let text = format!("etcd-listen = {value}");
        let output = with_file(dir.path(), "config", text.as_bytes())
            .output()
            .unwrap();
        assert_eq!(code(&output), 0, "{output:?}");
    }
}

/// Each case is an invalid config file and a part of the expected error.
#[test]
fn config_file_errors_are_explained() {
    let dir = tempfile::tempdir().unwrap();
    for (text, expected) in [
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
        (b"log-level = 'loud'", "one of error, warn, info"),
        (b"bootstrap = true\njoin = ':1'", "node.toml, line 2"),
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
        let output = with_file(dir.path(), "config", text).output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            code(&output) == 1 && message.contains(expected),
            "{expected}: {message}"
        );
    }
}

#[test]
fn data_path_is_relative_to_config_file() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::new(1, &[]);
    let address = cluster.url(1).replace("http://", "");
    let text = format!(
        "id=1\ndata='n1'\ncluster='c0'\nlisten='{address}'\ninitial-cluster=['1={address}']"
    );
    let node = with_file(dir.path(), "node", text.as_bytes());
    let _node = Process::start(node, &dir.path().join("log")).unwrap();
    stdout_of(&cluster, &["put", "city", "Basel", "--timeout", "60"]);
    assert!(dir.path().join("n1/identity.json").exists());
}

#[test]
fn incomplete_file_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    for (text, expected) in [
        ("", "`data` is not set"),
        ("bootstrap = true", "`data` is not set"),
        ("data = 'n1'", "contains no node data"),
        ("data = 'n1'\ninitial-cluster = '1=:1'", "needs both --id"),
        ("data = 'n1'\nbootstrap = true", ""),
        ("data = 'n1'\njoin = ':1'", ""),
    ] {
        let output = with_file(dir.path(), "config", text.as_bytes())
            .output()
            .unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            code(&output) == 0 && message.contains(expected),
            "{text}: {message}"
        );
        assert_eq!(message.is_empty(), expected.is_empty(), "{message}");
    }
    assert!(!dir.path().join("n1").exists());
}
