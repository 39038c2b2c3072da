//! Replica placement while nodes join and leave under write load.

use super::{NodeCount, RangeCount};
use crate::common::{Cluster, Writers};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::RangesView;
use rustix::process::Signal;
use std::time::Duration;

/// Each plain writer gets its own range, and the session writers use `main`. Frequent snapshots
/// make new replicas need one.
pub(super) const FLAGS: [&str; 3] = [
    "--ranges=one=w1..w2,two=w2..w3,three=w3..w4,idle=x..",
    "--autopilot-stable-ms=500",
    "--snapshot-entries=50",
];

/// Replicas move one at a time, so these tests are long. Several writes still overlap each move.
const WRITE_PAUSE: Duration = Duration::from_millis(25);

fn voters(view: &RangesView) -> usize {
    view.nodes.iter().filter(|node| node.voter).count()
}

async fn started(nodes: usize, more: &[&str]) -> Cluster {
    let cluster = Cluster::start(nodes, &[&FLAGS, more].concat());
    cluster.wait_for_range_leaders(1, RangeCount(4)).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn cluster_grows_and_shrinks_without_losing_writes() {
    let mut cluster = started(3, &["--expect=3", "--leave"]).await;
    let writers = Writers::with_pause(&cluster, WRITE_PAUSE);
    writers.wait_for_writes(600).await;
    cluster.join(1);
    cluster.join(1);
    let view = cluster.wait_until_settled(1, NodeCount(5)).await;
    assert_eq!(voters(&view), 5);
    // Four ranges have twelve replicas, which spread evenly over the five nodes.
    for node in cluster.ids() {
        assert!(
            (2..=3).contains(&view.map.groups_on(NodeId(node)).count()),
            "{view:#?}"
        );
    }
    // With `--leave`, SIGTERM makes a node leave the cluster before it exits.
    for node in [1, 2] {
        cluster.signal(node, Signal::TERM);
    }
    // The leaving nodes must keep waiting while another node is briefly down.
    cluster
        .wait_for_ranges(3, |view| view.map.label(NodeId(1)).leaving)
        .await;
    cluster.kill(4);
    cluster
        .wait_for_ranges(3, |view| !view.health(NodeId(4)).is_alive())
        .await;
    cluster.restart(4);
    for node in [1, 2] {
        let (exit_code, _) = cluster.wait_for_exit(node).await;
        assert_eq!(exit_code, Some(0));
    }
    let view = cluster.wait_until_settled(3, NodeCount(3)).await;
    assert!(
        voters(&view) == 3
            && view
                .map
                .ranges
                .iter()
                .all(|range| range.replicas.len() == 3)
    );
    // A third node cannot leave, because three is the minimum. It stays a member.
    cluster.signal(3, Signal::TERM);
    cluster.wait_for_exit(3).await;
    cluster.restart(3);
    cluster.wait_until_settled(3, NodeCount(3)).await;
    writers.wait_for_writes(100).await;
    // Exclude the nodes that left from the writers' final check.
    cluster.removed = vec![1, 2];
    writers.finish(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn spare_takes_over_vote_and_replicas_of_dead_node() {
    let mut cluster = started(3, &["--expect=3", "--autopilot-dead-ms=4000"]).await;
    let writers = Writers::with_pause(&cluster, WRITE_PAUSE);
    cluster.join(1);
    assert_eq!(
        voters(&cluster.wait_until_settled(1, NodeCount(4)).await),
        3
    );
    cluster.kill(2);
    let view = cluster.wait_until_settled(1, NodeCount(3)).await;
    // The spare, node 4, is now a voter and has a replica of all four ranges.
    assert_eq!(voters(&view), 3);
    assert_eq!(view.map.groups_on(NodeId(4)).count(), 4);
    cluster.removed = vec![2];
    writers.finish(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn drain_survives_full_restart_and_can_be_undone() {
    let mut cluster = started(5, &[]).await;
    let generation = cluster
        .wait_until_settled(2, NodeCount(5))
        .await
        .map
        .generation;
    let writers = Writers::with_pause(&cluster, WRITE_PAUSE);
    writers.wait_for_writes(50).await;
    let error = cluster.run(2, "member remove 1").unwrap_err();
    assert!(error.contains("raftwerk drain 1"), "{error}");
    let mut drain = cluster.command(2, "drain 1").spawn().unwrap();
    // Each change to the range map raises its generation. Wait until the drain is under way.
    cluster
        .wait_for_ranges(2, |view| view.map.generation > generation + 1)
        .await;
    (1..=5).for_each(|node| cluster.kill(node));
    (1..=5).for_each(|node| cluster.restart(node));
    assert!(drain.wait().unwrap().success());
    writers.finish(&cluster).await;
    cluster.run(2, "drain 1 --undo").unwrap();
    assert!(
        cluster
            .wait_until_settled(2, NodeCount(5))
            .await
            .map
            .groups_on(NodeId(1))
            .count()
            >= 2
    );
}

#[tokio::test]
async fn replicas_spread_over_zones_but_not_to_a_full_disk() {
    let mut cluster = started(3, &["--zone=east"]).await;
    assert!(
        cluster
            .run(1, "drain 3")
            .unwrap_err()
            .contains("add a node first")
    );
    cluster.flags = vec![
        "--zone=north".into(),
        format!("--disk-reserve={}", 1_u64 << 60),
    ];
    // No disk has room for that reserve, so this node reports its disk as full.
    let full = cluster.join(1);
    let replicas_on_full = cluster
        .wait_for_ranges(1, |view| view.map.label(NodeId(full)).full)
        .await
        .map
        .groups_on(NodeId(full))
        .count();
    cluster.flags = vec!["--zone=west".into()];
    let west = cluster.join(1);
    // A replica may have moved to the full node before it reported its disk. That replica stays
    // there.
    let view = cluster
        .wait_for_ranges(1, |view| {
            // Each of the four ranges needs a replica outside the first zone.
            view.map.groups_on(NodeId(west)).count() >= 4 - replicas_on_full
        })
        .await;
    assert_eq!(view.map.groups_on(NodeId(full)).count(), replicas_on_full);
}
