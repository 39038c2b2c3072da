//! Tests backup, restore and recovery from a surviving data directory.

mod backup;
mod damage;
mod full_restore;
mod harmless;
mod recover;

use crate::common::{Cluster, TIMEOUT};
use crate::launcher::PROGRAM;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

/// Runs `raftwerk` to completion with an empty standard input.
fn raftwerk(args: &[&str]) -> Output {
    let mut command = Command::new(PROGRAM);
    command.args(args).stdin(Stdio::null()).output().unwrap()
}

/// Runs `raftwerk` and returns its exit code with its combined stdout and stderr.
fn run_captured(args: &[&str]) -> (i32, String) {
    let output = raftwerk(args);
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy_owned(text);
    (output.status.code().unwrap(), text)
}

/// Runs `raftwerk` and returns its exit code.
fn exit_code(args: &[&str]) -> i32 {
    let (status, _) = run_captured(args);
    status
}

/// Runs `raftwerk`, asserts success and returns its output.
fn run_ok(args: &[&str]) -> String {
    let (status, text) = run_captured(args);
    assert_eq!(status, 0, "{args:?}: {text}");
    text
}

fn path_str(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// All keys and values at a node, in order.
fn key_values_at_node(url: &str, temp_dir: &Path) -> Vec<(Vec<u8>, Vec<u8>)> {
    let file = temp_dir.join("content");
    run_ok(&["backup", path_str(&file), "--force", "--endpoint", url]);
    key_values_in_backup(&file)
}

/// The keys and values in a backup.
fn key_values_in_backup(file: &Path) -> Vec<(Vec<u8>, Vec<u8>)> {
    let items = items(file).into_iter();
    items
        .map(|item| (item.key.to_vec(), item.value.to_vec()))
        .collect()
}

/// The keys in a backup, with their revisions, versions and leases.
fn items(file: &Path) -> Vec<raftwerk_kv::KeyValue> {
    let file = std::fs::File::open(file).unwrap();
    let mut backup = raftwerk_disk::backup::Reader::open(file).unwrap();
    let mut found = Vec::new();
    while let Some(item) = backup.next_key().unwrap() {
        found.push(item);
    }
    found
}

/// Waits until a node accepts writes. This leaves the key `ready` in the store.
fn put_ready_key_once_writable(url: &str) {
    let deadline = Instant::now() + TIMEOUT;
    while exit_code(&["put", "ready", "yes", "--endpoint", url]) != 0 {
        assert!(Instant::now() < deadline, "{url} takes no writes");
    }
}

/// Writes `count` keys that are not valid UTF-8.
async fn fill(cluster: &Cluster, count: u8) {
    for byte in 0..count {
        let path = format!("/v1/kv/%FF%{byte:02X}");
        let body = format!("value {byte}");
        let put = cluster.client(1).put(&path, &body).await;
        assert_eq!(put.status, 200);
    }
}
