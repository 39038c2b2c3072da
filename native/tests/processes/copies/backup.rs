//! `raftwerk backup` and `raftwerk restore`.

use super::{
    fill, key_values_at_node, key_values_in_backup, path_str, put_ready_key_once_writable,
    raftwerk, run_captured, run_ok,
};
use crate::common::members::STABLE_TIMING;
use crate::common::{Cluster, wait_blocking};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::RangesView;
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

#[tokio::test(flavor = "multi_thread")]
async fn backup_under_load_restores_to_a_new_cluster() {
    let temp_dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(3, &STABLE_TIMING);
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    fill(&cluster, 50).await;
    let follower = cluster.url(leader % 3 + 1);
    let file = temp_dir.path().join("all.backup");

    // Each round writes `a` and then `b`, so in a consistent backup they are equal or `a` is one
    // ahead.
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in (1..).take_while(|_| !stop.load(SeqCst)) {
                for key in ["a", "b"] {
                    run_ok(&[
                        "put",
                        key,
                        &round.to_string(),
                        "--endpoint",
                        &cluster.url(leader),
                    ]);
                }
            }
        });
        for _ in 0..5 {
            run_ok(&[
                "backup",
                path_str(&file),
                "--force",
                "--endpoint",
                &follower,
            ]);
            let found = key_values_in_backup(&file);
            let number = |key: &[u8]| {
                let item = found.iter().find(|(found, _)| found == key);
                item.map_or(0, |(_, value)| {
                    str::from_utf8(value).unwrap().parse::<u64>().unwrap()
                })
            };
            let a = number(b"a");
            let b = number(b"b");
            assert!(a == b || a == b + 1, "a is {a}, b is {b}");
        }
        stop.store(true, SeqCst);
        writer.join().unwrap();
    });
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!temp_dir.path().join("all.backup.partial").exists());
    let (status, reason) = run_captured(&["backup", path_str(&file), "--endpoint", &follower]);
    assert!(status == 1 && reason.contains("--force"), "{reason}");
    let directory = path_str(temp_dir.path());
    let (status, reason) = run_captured(&["backup", directory, "--force", "--endpoint", &follower]);
    assert!(status == 1 && reason.contains("is not a file"), "{reason}");

    let piped = raftwerk(&["backup", "-", "--endpoint", &follower]);
    assert_eq!(piped.status.code(), Some(0));
    run_ok(&[
        "backup",
        path_str(&file),
        "--force",
        "--endpoint",
        &follower,
    ]);
    std::fs::write(temp_dir.path().join("piped"), piped.stdout).unwrap();
    assert_eq!(
        key_values_in_backup(&temp_dir.path().join("piped")),
        key_values_in_backup(&file)
    );

    let other = Cluster::start(1, &[]);
    let url = other.url(1);
    put_ready_key_once_writable(&url);
    run_ok(&["del", "ready", "--endpoint", &url]);
    check_restore_safety(&url, &file, temp_dir.path());
}

/// Checks that a restore rejects a corrupt file, is idempotent, and overwrites keys only on
/// request.
fn check_restore_safety(url: &str, file: &std::path::Path, temp_dir: &std::path::Path) {
    let all = key_values_in_backup(file);
    let restore = |more: &[&str]| {
        let args = [&["restore", path_str(file), "--endpoint", url], more].concat();
        run_captured(&args)
    };
    let restore_ok = |more: &[&str]| {
        let (status, text) = restore(more);
        assert_eq!(status, 0, "{text}");
    };
    let corrupt = temp_dir.join("damaged");
    let mut bytes = std::fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&corrupt, bytes).unwrap();
    let (status, reason) = run_captured(&["restore", path_str(&corrupt), "--endpoint", url]);
    assert!(
        status == 1 && reason.contains("Nothing was changed"),
        "{reason}"
    );
    assert_eq!(key_values_at_node(url, temp_dir), []);

    restore_ok(&[]);
    assert_eq!(
        key_values_at_node(url, temp_dir),
        all,
        "every byte is there"
    );
    let (status, text) = restore(&["--keys-only"]);
    assert!(status == 0 && text.starts_with("wrote 0 of"), "{text}");

    run_ok(&["put", "a", "mine", "--endpoint", url]);
    let (status, reason) = restore(&["--keys-only"]);
    assert!(
        status == 1 && reason.contains("value: a.") && reason.contains("--overwrite"),
        "{reason}"
    );
    assert_eq!(run_ok(&["get", "a", "--endpoint", url]), "mine");
    restore_ok(&["--below", "old/"]);
    assert_eq!(run_ok(&["get", "a", "--endpoint", url]), "mine");
    restore_ok(&["--overwrite"]);
    let prefixed = all
        .iter()
        .map(|(key, value)| ([b"old/", &key[..]].concat(), value.clone()));
    let mut both: Vec<_> = all.iter().cloned().chain(prefixed).collect();
    both.sort();
    assert_eq!(key_values_at_node(url, temp_dir), both);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_at_a_raised_request_limit_is_restored() {
    let cluster = Cluster::start(1, &["--max-request-bytes", "3000020"]);
    let temp_dir = tempfile::tempdir().unwrap();
    let url = cluster.url(1);
    put_ready_key_once_writable(&url);
    // In base64, `Ymln` is `big` and `eHh4` is `xxx`, so the value has 3,000,000 bytes.
    let put = format!(r#"{{"key":"Ymln","value":"{}"}}"#, "eHh4".repeat(1_000_000));
    let put = cluster.client(1).post("/v3/kv/put", &put).await;
    assert_eq!(put.status, 200);
    let file = temp_dir.path().join("all.backup");
    for [command, argument] in [["backup", path_str(&file)], ["del", "big"]] {
        run_ok(&[command, argument, "--endpoint", &url]);
    }
    run_ok(&[
        "restore",
        path_str(&file),
        "--keys-only",
        "--endpoint",
        &url,
    ]);
    assert_eq!(run_ok(&["get", "big", "--endpoint", &url]).len(), 3_000_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn range_recovery_warns_about_a_foreign_backup() {
    let temp_dir = tempfile::tempdir().unwrap();
    // Take a backup of an unrelated cluster, and offer it for a range that has lost quorum.
    let mut cluster = Cluster::start(5, &[]);
    let file = temp_dir.path().join("foreign");
    let mut other = Cluster::new(1, &[]);
    other.cluster = "f00".to_string();
    other.restart(1);
    put_ready_key_once_writable(&other.url(1));
    run_ok(&["backup", path_str(&file), "--endpoint", &other.url(1)]);
    cluster.leader().await;
    let client_flags =
        ["--endpoint", &cluster.url(1), "--timeout", "60", "--json"].map(String::from);
    let run = |args: &[&str]| {
        run_captured(&[args, &client_flags.each_ref().map(String::as_str)].concat())
    };
    let (status, _) = run(&["range", "add", "users", "u..v"]);
    assert_eq!(status, 0);
    let (_, listed) = run(&["range", "list"]);
    let view: RangesView = serde_json::from_str(&listed).unwrap();
    // Kill two of the range's three replicas, but keep node 1, which is the endpoint.
    let nodes = view.map.ranges[0]
        .replicas
        .iter()
        .map(|replica| replica.node);
    nodes
        .filter(|node| *node != NodeId(1))
        .take(2)
        .for_each(|node| cluster.kill(node.0));
    let output = wait_blocking("the prompt is reached", || {
        let (_, output) = run(&["range", "recover", "users", "--from", path_str(&file)]);
        output.contains("add --yes").then_some(output)
    });
    assert!(output.contains("different cluster"), "{output}");
    assert!(output.contains("has 0 keys for this range"), "{output}");
}
