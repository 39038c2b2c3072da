//! Requests that cover every range, while one of them has no quorum.

use crate::common::{Cluster, problem, wait_for};
use raftwerk_wire::ranges::RangesView;
use std::io::Read;
use std::process::Stdio;

/// Two nodes without which `low` has no quorum, but `high` does.
fn replicas_of_low(view: &RangesView) -> [u64; 2] {
    let nodes = |name| {
        let replicas = view.map.named(name).unwrap().replicas.iter();
        Vec::from_iter(replicas.map(|replica| replica.node.0))
    };
    let mut low = nodes("low");
    low.sort_by_key(|node| nodes("high").contains(node));
    assert!(!nodes("high").contains(&low[0]), "{view:?}");
    [low[0], low[1]]
}

#[tokio::test(flavor = "multi_thread")]
async fn unavailable_range_is_named_and_the_others_are_served() {
    let (mut cluster, view) = Cluster::sharded().await;
    let killed = replicas_of_low(&view);
    let node = (1..).find(|node| !killed.contains(node)).unwrap();
    let run = |cluster: &Cluster, line: &str| cluster.run(node, line);
    let reads = ["a", "n"].map(|key| {
        let written = run(&cluster, &format!("put {key} secret")).unwrap();
        run(&cluster, &format!("del {key}")).unwrap();
        format!("get {key} --{}", written.trim())
    });
    run(&cluster, "lease grant 600 --id 8 --range high").unwrap();
    run(&cluster, "lease grant 20 --id 7").unwrap();
    let mut keep = cluster.command(node, "lease keep 7");
    let mut keeper = keep.stderr(Stdio::piped()).spawn().unwrap();
    keeper
        .stdout
        .as_mut()
        .unwrap()
        .read_exact(&mut [0])
        .unwrap();
    for node in killed {
        cluster.kill(node);
    }
    for read in &reads {
        assert_eq!(run(&cluster, read).unwrap(), "secret");
    }

    let client = cluster.client(node);
    let incomplete = problem(&client.post("/v1/compact", "").await);
    assert_eq!(incomplete.kind, "outcome_unknown");
    assert!(
        incomplete.detail.contains("readable in low."),
        "{incomplete:?}"
    );
    for read in &reads {
        let error = run(&cluster, read).unwrap_err();
        assert!(error.contains("compacted"), "{error}");
    }

    let elsewhere = problem(&client.delete("/v1/leases/8").await);
    assert_eq!(elsewhere.range.as_deref(), Some("high"), "{elsewhere:?}");
    run(&cluster, "lease show 8 --range high").unwrap();
    // `low` may have this lease.
    assert_eq!(client.get("/v1/leases/9").await.status, 503);
    run(&cluster, "lease revoke 7").unwrap();
    wait_for("the keeper exits", async || {
        keeper.try_wait().unwrap().is_some()
    })
    .await;
    let error = String::from_utf8(keeper.wait_with_output().unwrap().stderr).unwrap();
    assert!(error.contains("no such lease"), "{error}");
}
