//! Copies of the data that outlive a cluster: backups, and a new cluster from the last directory.

mod backup;
mod recover;
mod whole;

use crate::common::{Cluster, TIMEOUT};
use crate::launcher::PROGRAM;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

/// Runs `raftwerk` to its end, with nobody at its standard input.
fn raftwerk(args: &[&str]) -> Output {
    let mut command = Command::new(PROGRAM);
    command.args(args).stdin(Stdio::null()).output().unwrap()
}

/// Runs it and gives its exit status with all that it said.
fn said(args: &[&str]) -> (i32, String) {
    let done = raftwerk(args);
    let text = [done.stdout, done.stderr].concat();
    let text = String::from_utf8_lossy(&text).into_owned();
    (done.status.code().unwrap(), text)
}

/// Runs it and expects success.
fn done(args: &[&str]) -> String {
    let (status, text) = said(args);
    assert_eq!(status, 0, "{args:?}: {text}");
    text
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// All keys and values at a node, in order.
fn content(url: &str, place: &Path) -> Vec<(Vec<u8>, Vec<u8>)> {
    let file = place.join("content");
    done(&["backup", text(&file), "--force", "--endpoint", url]);
    records(&file)
}

/// The keys and values in a backup.
fn records(file: &Path) -> Vec<(Vec<u8>, Vec<u8>)> {
    let items = items(file).into_iter();
    items
        .map(|item| (item.key.to_vec(), item.value.to_vec()))
        .collect()
}

/// The same with their numbers.
fn items(file: &Path) -> Vec<raftwerk_kv::KeyValue> {
    let file = std::fs::File::open(file).unwrap();
    let mut backup = raftwerk_disk::backup::Reader::open(file).unwrap();
    let mut found = Vec::new();
    while let Some(item) = backup.next_key().unwrap() {
        found.push(item);
    }
    found
}

/// Waits until a node takes writes.
fn ready(url: &str) {
    let end = Instant::now() + TIMEOUT;
    while said(&["put", "ready", "yes", "--endpoint", url]).0 != 0 {
        assert!(Instant::now() < end, "{url} takes no writes");
    }
}

/// Writes under keys and values that no text can hold.
async fn fill(cluster: &Cluster, count: u8) {
    for byte in 0..count {
        let path = format!("/v1/kv/%FF%{byte:02X}");
        let body = format!("value {byte}");
        let put = cluster.client(1).put(&path, &body).await;
        assert_eq!(put.status, 200);
    }
}
