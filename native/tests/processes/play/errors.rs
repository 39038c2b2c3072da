//! Cross-origin requests, API errors and startup errors of `raftwerk play`.

use super::supervisor::{Supervisor, is_running};
use crate::common::wait_for;
use crate::launcher::PROGRAM;
use hyper::http::{HeaderValue, Method};
use rustix::process::Signal;
use std::process::Command;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

#[tokio::test(flavor = "multi_thread")]
async fn foreign_origins_are_rejected_and_nodes_die_with_supervisor() {
    let temp_dir = tempfile::tempdir().unwrap();
    let mut play = Supervisor::start(temp_dir.path(), 2);
    play.cli_ok(&["put", "a", "1"]);
    let evil = [("origin", "http://evil.example")];
    for (method, path) in [
        (Method::POST, "/v1/chaos"),
        (Method::PUT, "/v1/kv/a"),
        (Method::DELETE, "/v1/kv/a"),
        (Method::POST, "/v1/sessions"),
    ] {
        let response = play
            .client()
            .with_headers(&evil)
            .send(method, path, r#"{"fault":"heal"}"#)
            .await;
        assert_eq!(response.status.as_u16(), 403, "{path}");
    }
    let url = play.url.replace("http://", "ws://") + "/v1/observe";
    let mut foreign = url.into_client_request().unwrap();
    foreign
        .headers_mut()
        .insert("origin", HeaderValue::from_static("null"));
    assert!(tokio_tungstenite::connect_async(foreign).await.is_err());
    let same_origin = [("origin", play.url.as_str())];
    assert_eq!(
        play.client()
            .with_headers(&same_origin)
            .put("/v1/kv/a", "2")
            .await
            .status
            .as_u16(),
        200
    );
    assert_eq!(play.cli_ok(&["get", "a"]), "2");

    // A frozen node cannot notice its closed stdin, so only the parent death signal can end it.
    play.fault("freeze", 1).await;
    let pids = play.pids().await;
    assert_eq!(pids.len(), 2);
    play.signal(Signal::KILL);
    play.wait_for_exit();
    wait_for("the nodes end", async || {
        !pids.iter().any(|pid| is_running(*pid))
    })
    .await;
}

/// Each case is an invalid request, its status and a part of the expected error.
#[tokio::test(flavor = "multi_thread")]
async fn errors_are_problem_json_with_advice() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 1);
    play.cli_ok(&["put", "a", "1"]);
    let long = "x".repeat((1 << 20) + 1);
    let longer = "x".repeat(4 << 20);
    for (method, path, body, status, expected) in [
        (Method::PUT, "/v1/kv/", "1", 400, "the key is empty"),
        (Method::PUT, "/v1/kv/a", &long, 413, "1048576 bytes"),
        (Method::PUT, "/v1/kv/a", &longer, 413, "bytes"),
        (
            Method::PUT,
            "/v1/kv/a?if_revision=x",
            "1",
            400,
            "an integer",
        ),
        (
            Method::GET,
            "/v1/kv/a?read=often",
            "",
            400,
            "leader, lease, follower, quorum or stale",
        ),
        (Method::GET, "/v1/kv/a?read=%ff", "", 400, "UTF-8"),
        (Method::GET, "/v1/past?node=1", "", 400, "for all nodes"),
        (Method::POST, "/v1/chaos?dry_run", "{}", 400, "dry_run"),
        (Method::GET, "/v1/kv/a?node=x", "", 400, "numeric node ID"),
        (Method::GET, "/v1/kv/a?node=7", "", 404, "no node 7"),
        (Method::POST, "/v1/kv/a", "", 405, "Allow"),
        (Method::GET, "/v1/chaos", "", 405, "Allow"),
        (Method::POST, "/v1/chaos", "{", 400, "invalid fault"),
        (Method::POST, "/v1/chaos", &long, 413, "65536 bytes"),
        (Method::GET, "/v1/observe", "", 426, "ws://"),
        (Method::GET, "/v1/peer", "", 404, "no route for"),
        (Method::GET, "/metrics", "", 404, "/metrics"),
        (Method::GET, "/v1/", "", 404, "no route for"),
    ] {
        let response = play.client().send(method.clone(), path, body).await;
        let reply = String::from_utf8_lossy(&response.body).into_owned();
        assert_eq!(response.status, status, "{method} {path}: {reply}");
        let content_type = &response.headers["content-type"];
        assert_eq!(content_type, "application/problem+json", "{method} {path}");
        assert!(reply.contains(expected), "{method} {path}: {reply}");
    }
}

/// Checks the exit status and advice for a busy port, an unreachable cluster, invalid arguments and
/// a node count that differs from the data directory's.
#[test]
fn startup_and_usage_errors_are_explained() {
    let temp_dir = tempfile::tempdir().unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let run = |args: &[&str]| {
        let output = Command::new(PROGRAM)
            .args(args)
            .current_dir(&temp_dir)
            .output()
            .unwrap();
        (
            output.status.code(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let (code, reason) = run(&["play", "--no-open", "--port", &port]);
    assert_eq!(code, Some(1));
    assert!(
        reason.contains(&format!("port {port}")) && reason.contains("--port"),
        "{reason}"
    );
    let (code, reason) = run(&[
        "get",
        "a",
        "--endpoint",
        "http://127.0.0.1:1",
        "--timeout",
        "1",
    ]);
    assert_eq!(code, Some(2), "1 means that there is no such key");
    assert!(reason.contains("raftwerk play"), "{reason}");
    assert_eq!(
        run(&["dance"]).0,
        Some(1),
        "2 means that the outcome is unknown"
    );
    assert_eq!(run(&["--help"]).0, Some(0));
    let invalid = Command::new(PROGRAM)
        .args(["put", "--json"])
        .output()
        .unwrap();
    let reply: serde_json::Value = serde_json::from_slice(&invalid.stdout).unwrap();
    assert_eq!(
        (invalid.status.code(), &reply["kind"]),
        (Some(1), &"usage".into())
    );
    std::fs::create_dir_all(temp_dir.path().join("data/play")).unwrap();
    let file = r#"{"format":1,"cluster":"1","nodes":3,"ports":[]}"#;
    std::fs::write(temp_dir.path().join("data/play/cluster.json"), file).unwrap();
    // The data directory was created for three nodes, so a different count is rejected.
    let (code, reason) = run(&["play", "--no-open", "--port", "0", "--nodes", "5"]);
    assert_eq!(code, Some(1));
    assert!(reason.contains("of 3 nodes, not 5"), "{reason}");
}
