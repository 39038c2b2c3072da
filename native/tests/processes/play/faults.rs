//! The crashes, freezes and link cuts that the web UI requests are applied to real processes.

use super::supervisor::{Supervisor, is_running};
use crate::common::{wait_blocking, wait_for};
use crate::launcher::PROGRAM;
use raftwerk_wire::observe::{ProcessView, SupervisorEvent};
use raftwerk_wire::view::NodeCondition;
use rustix::process::Signal;
use serde_json::Value;
use std::process::Command;

/// Keys survive a leader crash and a restart of `raftwerk play`, which leaves no process behind.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_survives_leader_crash_and_full_restart() {
    let temp_dir = tempfile::tempdir().unwrap();
    let mut play = Supervisor::start(temp_dir.path(), 3);
    play.cli_ok(&["put", "city", "Basel"]);
    let (first, term) = play.wait_for_leader_from_term(0).await;

    play.fault("crash", first).await;
    let (status, text) = play
        .chaos(&format!(r#"{{"fault":"crash","node":{first}}}"#))
        .await;
    assert_eq!(status, 409, "{text}");
    let pinned = play
        .client()
        .get(&format!("/v1/kv/city?node={first}"))
        .await;
    assert_eq!(pinned.status.as_u16(), 503);
    let (second, _) = play.wait_for_leader_from_term(term + 1).await;
    assert_ne!(first, second);
    assert_eq!(play.cli_ok(&["get", "city"]), "Basel");
    play.cli_ok(&["put", "river", "Rhine"]);

    play.fault("restart", first).await;
    wait_blocking("the restarted node responds", || {
        let text = play.cli(&["status", "--json"]).stdout;
        let status: Value = serde_json::from_slice(&text).unwrap_or_default();
        let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
        (nodes.len() == 3 && nodes.iter().all(|node| node["reachable"] == true)).then_some(())
    });
    let pids = play.pids().await;
    assert_eq!(pids.len(), 3);
    play.signal(Signal::TERM);
    assert!(play.wait_for_exit().success());
    assert!(!pids.iter().any(|pid| is_running(*pid)), "{pids:?}");

    let play = Supervisor::start(temp_dir.path(), 3);
    assert_eq!(play.cli_ok(&["get", "city"]), "Basel");
    assert_eq!(
        play.cli_ok(&["get", "river", "--read", "follower"]),
        "Rhine"
    );
    assert_eq!(play.cli_ok(&["list"]), "city\tBasel\nriver\tRhine\n");
    let mut busy = Command::new(PROGRAM);
    busy.args(["play", "--no-open", "--port", "0", "--data"]);
    let busy = busy.arg(temp_dir.path()).output().unwrap();
    assert_eq!(busy.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&busy.stderr).contains("another `raftwerk play`"));
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_are_applied_and_reported() {
    let temp_dir = tempfile::tempdir().unwrap();
    let play = Supervisor::start(temp_dir.path(), 3);
    play.cli_ok(&["put", "a", "1"]);
    let (leader, term) = play.wait_for_leader_from_term(0).await;

    play.fault("freeze", leader).await;
    let (next, next_term) = play.wait_for_leader_from_term(term + 1).await;
    let (processes, items) = play.observe(3).await;
    let frozen = |process: &&ProcessView| process.condition == NodeCondition::Frozen;
    let frozen: Vec<u64> = processes
        .iter()
        .filter(frozen)
        .map(|process| process.node)
        .collect();
    assert_eq!(frozen, [leader]);
    let is_cached_from_frozen = |item: &SupervisorEvent| match item {
        SupervisorEvent::Cached { report, .. } => report.node == leader,
        _ => false,
    };
    assert!(
        items.iter().any(is_cached_from_frozen),
        "the frozen node's last report should be replayed"
    );
    assert_eq!(play.cli_ok(&["get", "a"]), "1");
    play.fault("thaw", leader).await;

    // The old leader is back as a follower. Partitioning the new leader must cause another
    // election.
    let split = format!(r#"{{"fault":"partition","groups":[[{next}]]}}"#);
    let (status, text) = play.chaos(&split).await;
    assert_eq!(status, 200, "{text}");
    let (third, term) = play.wait_for_leader_from_term(next_term + 1).await;
    assert_ne!(third, next);
    // Link cuts survive a restart of the node that applies them.
    play.fault("crash", next).await;
    play.fault("restart", next).await;
    play.cli_ok(&["put", "a", "2"]);
    let knows_no_leader = || async {
        play.status(next)
            .await
            .is_some_and(|node_status| node_status.leader.is_none())
    };
    wait_for("the node that is cut off knows no leader", knows_no_leader).await;
    assert_eq!(play.chaos_status(r#"{"fault":"heal"}"#).await, 200);
    let args = ["get", "a", "--read", "follower"];
    assert_eq!(play.cli_ok(&args), "2");
    play.fault("time_out", third).await;
    play.wait_for_leader_from_term(term).await;

    assert_eq!(
        play.chaos_status(r#"{"fault":"crash","node":9}"#).await,
        404
    );
    assert_eq!(
        play.chaos_status(r#"{"fault":"cut","from":1,"to":1}"#)
            .await,
        400
    );
    assert_eq!(play.chaos_status(r#"{"fault":"dance"}"#).await, 400);
}
