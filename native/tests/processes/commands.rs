//! Tests the CLI against real nodes: endpoint selection, retries and exit statuses.

mod access;
mod config;
mod etcd_flags;
mod every_command;
mod gateway;
mod health;
mod holder;
mod large_results;
mod lease;
mod lock;
mod neighbors;
mod node_process;
mod outcomes;
mod prefixes;
mod proxied;
mod reference;
mod register;
mod running;
mod startup;
mod tenants;
mod terminal;
pub mod tls;
mod txn;
mod unused;
mod usability;
mod watch;
mod wrapper;

use crate::common::{Cluster, TIMEOUT, wait_for};
use crate::launcher::PROGRAM;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use raftwerk_launcher::Process;
use rustix::process::Signal;
use serde_json::Value;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

/// Builds a command with these nodes as its endpoints, in order.
fn command(cluster: &Cluster, nodes: &[u64], args: &[&str]) -> Command {
    let urls: Vec<String> = nodes.iter().map(|id| cluster.url(*id)).collect();
    let mut command = Command::new(PROGRAM);
    command.args(args).env("RAFTWERK_ENDPOINT", urls.join(","));
    command
}

fn run(cluster: &Cluster, args: &[&str]) -> Output {
    command(cluster, &cluster.ids(), args).output().unwrap()
}

/// Runs a command that must succeed, and returns its standard output.
fn stdout_of(cluster: &Cluster, args: &[&str]) -> String {
    let output = run(cluster, args);
    assert!(output.status.success(), "{args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn code(output: &Output) -> i32 {
    output.status.code().unwrap()
}

/// Upgrade errors name a feature level, so operators need to see a binary's level.
#[test]
fn the_version_names_the_feature_level() {
    let output = Command::new(PROGRAM).arg("--version").output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let version = raftwerk_cli::cli::VERSION;
    let level = raftwerk_wire::newer::LEVEL;
    assert_eq!(
        printed,
        format!("raftwerk {version} (feature level {level})\n")
    );
}

#[tokio::test]
async fn bench_warns_about_unoptimized_builds() {
    let cluster = Cluster::start(1, &[]);
    stdout_of(&cluster, &["put", "a", "1", "--timeout", "60"]);
    let output = run(&cluster, &["bench", "--requests", "1", "--json"]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let is_debug = raftwerk_cli::cli::VERSION.ends_with("debug");
    let expected: &[&str] = if is_debug { &["client", "node 1"] } else { &[] };
    assert_eq!(report["unoptimized"], Value::from(expected));
    let warning = String::from_utf8(output.stderr).unwrap();
    assert_eq!(warning.contains("not representative"), is_debug);
}

/// As when the quick start is pasted all at once, no node is listening yet.
#[tokio::test]
async fn the_first_write_waits_for_the_first_leader() {
    let cluster = Cluster::start(3, &[]);
    let wait = ["--timeout", "60"];
    stdout_of(&cluster, &[&["put", "city", "Basel"], &wait[..]].concat());
    assert_eq!(stdout_of(&cluster, &["get", "city"]), "Basel");
}

#[tokio::test]
async fn frozen_node_does_not_block_commands() {
    let cluster = Cluster::start(3, &[]);
    let frozen = cluster.leader().await;
    cluster.signal(frozen, Signal::STOP);
    let others: Vec<u64> = cluster
        .ids()
        .into_iter()
        .filter(|id| *id != frozen)
        .collect();
    let deadline = Instant::now() + TIMEOUT;
    while cluster.leader_of(&others).await == frozen {
        assert!(Instant::now() < deadline, "no other node became leader");
    }
    let order = [&[frozen][..], &others].concat();
    for args in [&["put", "a", "1"][..], &["get", "a"], &["health"]] {
        let output = command(&cluster, &order, args).output().unwrap();
        assert_eq!(code(&output), 0, "{args:?}: {output:?}");
    }
    let mut status = command(&cluster, &order, &["status", "--check", "--json"]);
    let output = status.output().unwrap();
    assert_eq!(
        code(&output),
        1,
        "the check should fail while a member is frozen"
    );
    let status: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(others.contains(&status["leader"].as_u64().unwrap()));
    let reachable = |id: u64| status["nodes"][id as usize - 1]["reachable"] == true;
    assert!(!reachable(frozen), "{status}");
}

#[tokio::test]
async fn exit_status_reflects_the_outcome() {
    let cluster = Cluster::start(1, &[]);
    stdout_of(&cluster, &["put", "a", "1"]);
    // `get` exits with 1 only if the key is missing, and with 2 for any error.
    assert_eq!(code(&run(&cluster, &["get", "none"])), 1);
    assert_eq!(code(&run(&cluster, &["get", "a", "--raed", "stale"])), 2);
    let down = Cluster::new(1, &[]);
    let unreachable = run(&down, &["get", "a", "--timeout", "1"]);
    assert_eq!(code(&unreachable), 2, "{unreachable:?}");

    // If the output cannot be written, a write has still succeeded, but a read has failed.
    let full = |args: &[&str]| {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let mut command = command(&cluster, &[1], args);
        command
            .stdout(full)
            .stderr(Stdio::piped())
            .output()
            .unwrap()
    };
    let written = full(&["put", "a", "2"]);
    let stderr = String::from_utf8_lossy(&written.stderr);
    assert!(
        code(&written) == 0 && stderr.contains("the command succeeded"),
        "{stderr}"
    );
    assert_eq!(stdout_of(&cluster, &["get", "a"]), "2");
    assert_eq!(code(&full(&["get", "a"])), 2);

    let temp_dir = tempfile::tempdir().unwrap();
    let file = temp_dir.path().join("a.backup");
    let written = full(&["backup", file.to_str().unwrap()]);
    assert!(code(&written) == 0 && file.exists(), "{written:?}");
    let mixed = run(&cluster, &["backup", "-", "--json"]);
    let rejected: Value = serde_json::from_slice(&mixed.stdout).unwrap();
    assert_eq!((code(&mixed), &rejected["kind"]), (1, &"usage".into()));
}

/// There is no other voter to wait for, so the command fails without retrying.
#[tokio::test]
async fn transfer_fails_fast_on_a_single_node() {
    let cluster = Cluster::start(1, &[]);
    stdout_of(&cluster, &["put", "a", "1", "--timeout", "60"]);
    let rejected = run(&cluster, &["transfer"]);
    let message = String::from_utf8_lossy(&rejected.stderr);
    assert!(
        code(&rejected) == 1
            && message.contains("no other voter")
            && !message.contains("tried for"),
        "{message}"
    );
}

/// A response from a wrong port or a proxy without a backend must not be read as a result about
/// keys.
#[test]
fn responses_from_other_servers_are_not_trusted() {
    let changes = [
        &["put", "a", "1"][..],
        &["del", "a"],
        &["member", "promote", "4"],
        &["transfer"],
    ];
    // The CLI's exit status is 1 for a definite failure, and 2 if the outcome is unknown.
    for (status_line, write_status) in [("404 Not Found", 1), ("502 Bad Gateway", 2), ("200 OK", 2)]
    {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = listener.local_addr().unwrap().to_string();
        let server = std::thread::spawn(move || {
            // Serve one request for each of the two reads and the four changes.
            for _ in 0..6 {
                let mut stream = listener.accept().unwrap().0;
                let _ = stream.read(&mut [0; 4096]).unwrap();
                write!(
                    stream,
                    "HTTP/1.1 {status_line}\r\ncontent-length: 2\r\n\r\nhi"
                )
                .unwrap();
            }
        });
        // A failed `get` exits with 2, because 1 would mean that the key is missing.
        let reads = [(&["get", "a"][..], 2), (&["list"], 1)];
        let changes = changes.iter().map(|args| (*args, write_status));
        for (args, expected) in reads.into_iter().chain(changes) {
            let mut command = Command::new(PROGRAM);
            let output = command.args(args).args(["--endpoint", &endpoint]).output();
            assert_eq!(code(&output.unwrap()), expected, "{args:?} {status_line}");
        }
        server.join().unwrap();
    }
}

/// `--endpoint` is optional, so usage errors must not list it as required.
#[test]
fn usage_does_not_require_an_endpoint() {
    let output = run(&Cluster::new(1, &[]), &["member", "add", "--odd"]);
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(
        stderr.contains("Usage") && !stderr.contains("--endpoint"),
        "{stderr}"
    );
}

/// Keys may contain anything, including shell syntax. The hint that `list` prints must be safe to
/// paste.
#[tokio::test]
async fn binary_keys_work_in_every_command() {
    let cluster = Cluster::start(1, &[]);
    let keys: [&[u8]; 6] = [
        b"$(exit 7)",
        b"-dash",
        b"a\nb",
        b"it's",
        b"\xfe",
        b"\xff\x00",
    ];
    for key in keys {
        let word = STANDARD.encode(key);
        stdout_of(&cluster, &["put", &word, &word, "--base64"]);
    }
    // Paginate like a user would, by appending the "more follow:" hint to the command in a shell.
    let mut found = Vec::new();
    let mut more = String::new();
    while found.len() < 10 {
        let line = format!(
            "{PROGRAM} list --limit 1 --endpoint {} {more}",
            cluster.url(1)
        );
        let output = Command::new("sh").args(["-c", &line]).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        found.push(String::from_utf8(output.stdout).unwrap());
        let note = String::from_utf8(output.stderr).unwrap();
        match note.trim().strip_prefix("more follow: ") {
            Some(next) => more = next.to_string(),
            None => break,
        }
    }
    let shown = ["$(exit 7)", "-dash", r"a\nb", "it's", r"\xfe", r"\xff\u{0}"];
    assert_eq!(found, shown.map(|key| format!("{key}\t{key}\n")));

    let mut raw = command(&cluster, &[1], &["get"]);
    let raw = raw.arg(OsStr::from_bytes(b"\xfe")).output().unwrap();
    assert_eq!(raw.stdout, b"\xfe", "{raw:?}");
    let page: Value = serde_json::from_str(&stdout_of(&cluster, &["list", "--json"])).unwrap();
    assert_eq!(page["items"][5]["key_base64"], STANDARD.encode(keys[5]));

    // Back up the keys that start with 0xff, and restore them under the prefix 0xfe.
    let temp_dir = tempfile::tempdir().unwrap();
    let file = temp_dir.path().join("some").display().to_string();
    let prefix = ["--base64", "--prefix", &STANDARD.encode(b"\xff")];
    let made = stdout_of(&cluster, &[&["backup", &file], &prefix[..]].concat());
    assert!(made.contains(" 1 key "), "{made}");
    let mut restore = command(&cluster, &[1], &["restore", &file, "--below"]);
    let restored = restore.arg(OsStr::from_bytes(b"\xfe")).output().unwrap();
    assert_eq!(code(&restored), 0, "{restored:?}");
    let copy = STANDARD.encode(b"\xfe\xff\0");
    let copied = run(&cluster, &["get", &copy, "--base64"]);
    assert_eq!(copied.stdout, keys[5], "{copied:?}");
    assert_eq!(
        code(&run(&cluster, &["del", "", "--prefix"])),
        1,
        "--all is missing"
    );
    assert_eq!(
        stdout_of(&cluster, &["del", "", "--prefix", "--all"]),
        "deleted 7 keys\n"
    );
    assert_eq!(stdout_of(&cluster, &["list"]), "");
}

#[tokio::test]
async fn conditional_put_succeeds_once() {
    let cluster = Cluster::start(1, &[]);
    stdout_of(&cluster, &["put", "lock", "me", "--if-absent"]);
    for condition in [
        &["--if-absent"][..],
        &["--if-value", "you"],
        &["--if-revision", "99"],
    ] {
        let args = [&["put", "lock", "you"], condition].concat();
        // Exit status 3 means that the condition was false.
        assert_eq!(code(&run(&cluster, &args)), 3, "{args:?}");
    }
    let before = stdout_of(&cluster, &["del", "lock", "--prev"]);
    assert!(before.contains(": me\n"), "{before}");
    stdout_of(&cluster, &["put", "lock", "you", "--if-absent"]);
}

/// The data directory supplies the remaining flags. An empty directory is rejected instead of
/// bootstrapped.
#[tokio::test]
async fn node_restarts_with_only_data_and_listen_flags() {
    let mut cluster = Cluster::start(1, &[]);
    stdout_of(&cluster, &["put", "a", "1"]);
    cluster.kill(1);
    let port = cluster.url(1).replace("http://127.0.0.1", "");
    let node = |data: &std::path::Path| {
        let mut node = Command::new(PROGRAM);
        node.args(["node", "--listen", &port, "--data"]).arg(data);
        node
    };
    let elsewhere = tempfile::tempdir().unwrap();
    let rejected = node(elsewhere.path()).output().unwrap();
    let message = String::from_utf8(rejected.stderr).unwrap();
    assert!(message.contains("contains no node data"), "{message}");
    let mut node = node(&cluster.data(1));
    node.arg("--exit-with-parent");
    let _node = Process::start(node, &elsewhere.path().join("log")).unwrap();
    let found = run(&cluster, &["get", "a", "--timeout", "60"]);
    assert_eq!(found.stdout, b"1", "{found:?}");
}

/// The removed node is the first endpoint, and its view of the cluster is out of date.
#[tokio::test]
async fn status_ignores_a_removed_node() {
    let cluster = Cluster::start(3, &[]);
    stdout_of(&cluster, &["put", "a", "1", "--timeout", "60"]);
    stdout_of(&cluster, &["member", "remove", "3", "--timeout", "60"]);
    let knows_removal = async || {
        cluster
            .try_status(3)
            .await
            .is_some_and(|status| status.removed)
    };
    wait_for("node 3 knows that it was removed", knows_removal).await;
    let leader = cluster.leader_of(&[1, 2]).await;
    let output = command(&cluster, &[3, 1, 2], &["status"]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.contains(&format!("the leader is node {leader}")),
        "{text}"
    );
    assert!(text.contains("node 3 was removed"), "{text}");
    let out = command(&cluster, &[3, 1, 2], &["get", "a"])
        .output()
        .unwrap();
    assert_eq!(out.stdout, b"1", "{out:?}");
}
