//! Tests the CLI behind a proxy that fails selected requests.
//!
//! An operation that may have taken effect must never be reported as failed.

use super::prefixes::import_keys;
use crate::commands::{code, stdout_of};
use crate::common::Cluster;
use axum::Router;
use axum::body::{Bytes, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode};
use raftwerk_net::client::{Limits, request};
use serde_json::Value;
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

/// Starts a proxy for a node. `intercept` gets each `METHOD PATH`, and can return a status to send
/// instead of forwarding.
async fn proxy(
    node: String,
    intercept: impl Fn(&str) -> Option<u16> + Clone + Send + Sync + 'static,
) -> String {
    let forward = async move |incoming: Request| {
        let (head, body) = incoming.into_parts();
        if let Some(status) = intercept(&format!("{} {}", head.method, head.uri.path())) {
            let status = StatusCode::from_u16(status).unwrap();
            return (status, HeaderMap::new(), Bytes::new());
        }
        let body = to_bytes(body, 1 << 20).await.unwrap();
        let url = format!("{node}{}", head.uri);
        let response = request(head.method, &url, HeaderMap::new(), body, Limits::default()).await;
        let response = response.unwrap();
        (response.status, response.headers, response.body)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(forward)).await });
    url
}

/// Runs a command through the proxy.
fn run(proxy: &str, args: &[&str]) -> Output {
    let mut command = Command::new(crate::commands::PROGRAM);
    let command = command.args(args).args(["--endpoint", proxy]);
    command.output().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn prefix_delete_fails_definitely_only_if_nothing_was_deleted() {
    let cluster = Cluster::start(1, &[]);
    let sweep = ["del", "p/", "--prefix", "--json"];
    // The proxy's status for each transaction (`None` forwards it), and the expected result. The
    // keys need two transactions, and one with an unknown outcome is retried once.
    for (statuses, status, outcome, deleted) in [
        ([Some(403), None], 1, "failed", 0),
        ([Some(502), Some(403)], 2, "unknown", 0),
        ([None, Some(403)], 2, "unknown", 128),
    ] {
        import_keys(&cluster, "p/", 130, "v");
        let sent = Arc::new(AtomicUsize::new(0));
        let proxy = proxy(cluster.url(1), move |incoming| match incoming {
            "POST /v1/txn" => statuses[sent.fetch_add(1, SeqCst)],
            _ => None,
        });
        let finished = run(&proxy.await, &sweep);
        let printed: Value = serde_json::from_slice(&finished.stdout).unwrap();
        assert_eq!(
            (code(&finished), &printed["outcome"]),
            (status, &outcome.into()),
            "{printed}"
        );
        let count = format!("{deleted} keys with the prefix");
        assert!(printed.to_string().contains(&count), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_reports_concurrent_delete_as_unknown() {
    let cluster = Cluster::start(1, &[]);
    let temp_dir = tempfile::tempdir().unwrap();
    let file = temp_dir.path().join("all").display().to_string();
    let put_both = |value: &str| {
        for key in ["a", "b"] {
            stdout_of(&cluster, &["put", key, value, "--timeout", "60"]);
        }
    };
    put_both("old");
    stdout_of(&cluster, &["backup", &file]);
    put_both("new");

    // Another client deletes `a` just before the restore writes it.
    let node = cluster.url(1);
    let interfering = proxy(cluster.url(1), move |incoming| {
        if incoming == "POST /v1/txn" {
            assert_eq!(code(&run(&node, &["del", "a"])), 0);
        }
        None
    });
    let restore = ["restore", &file, "--overwrite"];
    let finished = run(&interfering.await, &restore);
    let message = String::from_utf8_lossy(&finished.stderr);
    assert!(
        code(&finished) == 2 && message.contains("stay as they are: a"),
        "{message}"
    );
    assert_eq!(stdout_of(&cluster, &["list"]), "b\told\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partial_restore_exits_with_2_and_can_be_repeated() {
    let old = Cluster::start(1, &[]);
    old.leader().await;
    for key in 0..250 {
        old.put_with_retry(1, &format!("k{key:03}"), "v").await;
    }
    let file = old.scratch_file().display().to_string();
    stdout_of(&old, &["backup", &file]);
    // The proxy forwards `accepted` requests to the route and rejects the rest. `visible` keys
    // exist afterward.
    for (route, accepted, visible, flags) in [
        ("POST /v1/restore", 1, 0, &[][..]),
        ("POST /v1/restore", 2, 0, &[]),
        ("POST /v1/txn", 1, 100, &["--keys-only"]),
    ] {
        let new = Cluster::start(1, &[]);
        let count = Arc::new(AtomicUsize::new(0));
        new.leader().await;
        let failing = proxy(new.url(1), move |incoming| {
            (incoming == route && count.fetch_add(1, SeqCst) >= accepted).then_some(403)
        });
        let restore = [&["restore", &file, "--json"][..], flags].concat();
        let finished = run(&failing.await, &restore);
        let printed = String::from_utf8_lossy(&finished.stdout);
        assert!(
            code(&finished) == 2 && printed.contains("partly_restored"),
            "{finished:?}"
        );
        assert_eq!(new.all_keys(1).await.len(), visible);
        if visible > 0 {
            // The next batch spans two groups.
            stdout_of(&new, &["range", "add", "high", "k137.."]);
        }
        stdout_of(&new, &restore);
        assert_eq!(new.all_keys(1).await.len(), 250);
    }
}
