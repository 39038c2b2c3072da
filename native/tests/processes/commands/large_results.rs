//! Commands whose result exceeds one response.

use super::lock::{output_of, started};
use super::{code, command, run};
use crate::common::Cluster;
use serde_json::{Value, json};
use std::io::Read;
use std::process::{Output, Stdio};

/// Writes 1,100 keys of 500 bytes, from `PREFIX0000` on. The prefix `a` belongs to the range `low`.
async fn fill(cluster: &Cluster, prefix: &str, lease: Option<i64>) {
    let range = if prefix == "a" { "low" } else { "main" };
    let client = cluster.client(1).with_headers(&[("raftwerk-range", range)]);
    for batch in 0..11 {
        let put = |key| json!({"do": "put", "key": format!("{prefix}{batch:02}{key:02}"), "value": "v".repeat(500), "lease": lease});
        let txn = json!({"then": Vec::from_iter((0..100).map(put))}).to_string();
        assert_eq!(client.post("/v1/txn", &txn).await.status, 200);
    }
}

/// Runs `changes` while `list` is blocked on printing its first page.
fn list_during(cluster: &Cluster, args: &[&str], changes: &[&str]) -> Output {
    let mut list = command(cluster, &[1], &["list", "--timeout", "60"]);
    let mut list = list
        .args(args)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first = [0];
    list.stdout
        .as_mut()
        .unwrap()
        .read_exact(&mut first)
        .unwrap();
    for change in changes {
        output_of(cluster, change);
    }
    let mut output = list.wait_with_output().unwrap();
    output.stdout.insert(0, first[0]);
    output
}

#[tokio::test]
async fn list_follows_the_cursor_at_one_revision_per_range() {
    let cluster = started(1);
    output_of(&cluster, "range add low a..b");
    fill(&cluster, "a", None).await;
    fill(&cluster, "z", None).await;
    // Only a client that selects the range sees a key outside its bounds.
    output_of(&cluster, "put outside 1 --range low");
    for (flags, count) in [
        ("a --limit 100", 100),
        ("--limit 1001", 1_001),
        ("z --limit 5000", 1_100),
        ("--all", 2_200),
        ("--all --after a0049", 2_150),
        ("--all --range low", 1_101),
    ] {
        assert_eq!(
            output_of(&cluster, &format!("list {flags}"))
                .lines()
                .count(),
            count
        );
        let page: Value =
            serde_json::from_str(&output_of(&cluster, &format!("list {flags} --json"))).unwrap();
        assert_eq!(page["items"].as_array().unwrap().len(), count);
        assert_eq!(page["more"], count < 1_100);
    }
    for (prefix, changes) in [
        ("z", ["del z1050", "put zz 1"]),
        ("", ["del a1050", "put z1099 new"]),
    ] {
        let before = output_of(&cluster, &format!("list {prefix} --all"));
        let during = list_during(&cluster, &[prefix], &changes);
        assert!(
            code(&during) == 0 && during.stdout == before.as_bytes(),
            "{changes:?}"
        );
    }
    for (prefix, changes) in [
        ("z", &["put zz 2", "compact"][..]),
        ("", &["del outside --range low", "range remove low"]),
    ] {
        let interrupted = list_during(&cluster, &[prefix], changes);
        let message = String::from_utf8_lossy(&interrupted.stderr);
        assert!(
            code(&interrupted) == 1 && message.contains("incomplete"),
            "{message}"
        );
    }
    // The output is still one JSON value.
    let interrupted = list_during(&cluster, &["--json"], &["put zz 3", "compact"]);
    let printed: Value = serde_json::from_slice(&interrupted.stdout).unwrap();
    assert_eq!(
        (code(&interrupted), &printed["outcome"]),
        (1, &json!("failed"))
    );
    assert_eq!(printed["items"].as_array().unwrap().len(), 1_000);
}

#[tokio::test]
async fn lease_show_prints_values_that_exceed_one_response() {
    let cluster = started(1);
    output_of(&cluster, "lease grant 600 --id 7");
    let value = "v".repeat(1 << 20);
    for key in 0..6 {
        cluster
            .put_with_retry(1, &format!("{key}?lease=7"), &value)
            .await;
    }
    let lease: Value = serde_json::from_str(&output_of(&cluster, "lease show 7 --json")).unwrap();
    let items = lease["items"].as_array().unwrap();
    assert!(items.len() == 6 && items.iter().all(|item| item["value"] == value));
    assert_eq!(lease["more"], false);
}

#[tokio::test]
async fn lease_show_prints_every_key() {
    let cluster = started(1);
    output_of(&cluster, "range add low a..b");
    output_of(&cluster, "lease grant 600 --id 7");
    output_of(&cluster, "lease grant 600 --id 8 --range low");
    fill(&cluster, "z", Some(7)).await;
    fill(&cluster, "a", Some(8)).await;
    for change in ["add-user root pw", "grant root root", "enable"] {
        output_of(&cluster, &format!("access {change}"));
    }
    for lease in ["7", "8 --range low"] {
        let text = output_of(&cluster, &format!("lease show {lease} --user root:pw"));
        assert_eq!(text.lines().count(), 1 + 1_100);
    }
}

#[test]
fn lease_show_follows_keys_into_other_ranges() {
    let cluster = started(1);
    for line in [
        "lease grant 600 --id 7",
        "put a v --lease 7",
        "put n v --lease 7",
        "range add low b..t",
        "range split low m --new high",
        // This lease has the same ID, but is unrelated.
        "range add other x..y",
        "lease grant 600 --id 7 --range other",
        "put x v --lease 7 --range other",
    ] {
        output_of(&cluster, line);
    }
    for (lease, keys) in [
        ("7", "a\nn\n"),
        ("7 --range high", "a\nn\n"),
        ("7 --range other", "x\n"),
    ] {
        let text = output_of(&cluster, &format!("lease show {lease}"));
        assert_eq!(text.split_once('\n').unwrap().1, keys, "{lease}");
        let json = output_of(&cluster, &format!("lease show {lease} --json"));
        assert_eq!(
            json.matches("\"key\"").count(),
            keys.lines().count(),
            "{json}"
        );
    }
}

#[tokio::test]
async fn txn_with_missing_results_fails_unless_it_wrote() {
    let cluster = started(1);
    fill(&cluster, "z", None).await;
    cluster.put(1, "large", &vec![b'v'; 1 << 20]).await;
    let gets = vec![json!({"do": "get", "key": "large"}); 5];
    let list = json!({"do": "list", "prefix": "z"});
    for (steps, status, is_incomplete) in [
        (json!(gets), 1, true),
        (json!([{"do": "txn", "then": [list]}]), 1, true),
        (
            json!([{"do": "list", "prefix": "z", "limit": 2_000}]),
            1,
            true,
        ),
        (json!([{"do": "list", "prefix": "z", "limit": 2}]), 0, false),
        (json!([{"do": "put", "key": "b"}, list]), 0, true),
    ] {
        let txn = json!({"then": steps}).to_string();
        let output = run(&cluster, &["txn", &txn, "--timeout", "60"]);
        let message = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            (code(&output), message.contains("results are missing")),
            (status, is_incomplete),
            "{txn}: {message}"
        );
        let output = run(&cluster, &["txn", &txn, "--timeout", "60", "--json"]);
        assert_eq!(code(&output), status, "{txn}");
    }
}
