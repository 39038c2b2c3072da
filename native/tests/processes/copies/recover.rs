//! `raftwerk recover`: recovery from permanent quorum loss.

use super::{
    PROGRAM, fill, key_values_at_node, path_str, put_ready_key_once_writable, run_captured, run_ok,
};
use crate::common::Cluster;
use crate::common::members::STABLE_TIMING;
use raftwerk_launcher::{Process, free_port};
use std::path::Path;
use std::process::Command;

fn start(args: &[&str], log: &Path) -> Process {
    let mut command = Command::new(PROGRAM);
    command.args(args).arg("--exit-with-parent");
    Process::start(command, log).unwrap()
}

fn free_address() -> String {
    format!("127.0.0.1:{}", free_port().unwrap())
}

fn files(path: &Path) -> Vec<std::ffi::OsString> {
    let mut names: Vec<_> = std::fs::read_dir(path)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn surviving_directory_becomes_a_new_cluster() {
    let temp_dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(3, &[STABLE_TIMING, ["--snapshot-entries", "20"]].concat());
    cluster.leader_of(&[1, 2, 3]).await;
    fill(&cluster, 70).await;
    let all = key_values_at_node(&cluster.url(3), temp_dir.path());
    let data = cluster.data(3);
    let (status, reason) = run_captured(&["recover", path_str(&data), "--yes"]);
    assert!(
        status == 1 && reason.contains("another process"),
        "{reason}"
    );
    for id in [1, 2, 3] {
        cluster.kill(id);
    }
    for id in [1, 2] {
        std::fs::remove_dir_all(cluster.data(id)).unwrap();
    }

    let before = files(&data);
    let (status, reason) = run_captured(&["recover", path_str(&data)]);
    assert!(
        status == 1 && reason.contains("--yes") && reason.contains("Excluded members"),
        "{reason}"
    );
    assert_eq!(files(&data), before);
    let printed = run_ok(&["recover", path_str(&data), "--yes", "--cluster", "abc1"]);
    let command = printed
        .lines()
        .find_map(|line| line.trim().strip_prefix("raftwerk "))
        .unwrap();
    let address = cluster.expand("@3");
    assert!(command.ends_with(&address), "{command}");
    let log = temp_dir.path().join("log");
    let _first = start(&command.split(' ').collect::<Vec<_>>(), &log);
    let url = format!("http://{address}");
    put_ready_key_once_writable(&url);
    run_ok(&["del", "ready", "--endpoint", &url]);
    assert_eq!(
        key_values_at_node(&url, temp_dir.path()),
        all,
        "nothing is lost"
    );

    // A new node can join and receives all the data.
    let other = free_address();
    let new = temp_dir.path().join("new");
    let joiner_url = format!("http://{other}");
    let join = [
        "--id",
        "4",
        "--data",
        path_str(&new),
        "--listen",
        &other,
        "--advertise",
        &joiner_url,
        "--join",
        &url,
    ];
    let _second = start(&[&["node", "--cluster", "abc1"], &join[..]].concat(), &log);
    put_ready_key_once_writable(&joiner_url);
    run_ok(&["member", "promote", "4", "--endpoint", &url]);
    run_ok(&["del", "ready", "--endpoint", &url]);
    assert_eq!(key_values_at_node(&joiner_url, temp_dir.path()), all);
}
