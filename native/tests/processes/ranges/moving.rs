//! Ranges move, and nodes come and go, while clients write.

use crate::load::Writers;
use crate::rig::Fleet;
use raftwerk_wire::ranges::RangesView;
use rustix::process::Signal;

/// Each writer has a range; the sessions are in `main`. New replicas need a snapshot.
pub(super) const FLAGS: [&str; 3] = [
    "--ranges=one=w1..w2,two=w2..w3,three=w3..w4,idle=x..",
    "--autopilot-stable-ms=500",
    "--snapshot-entries=50",
];

fn voters(view: &RangesView) -> usize {
    view.nodes.iter().filter(|node| node.voter).count()
}

async fn started(nodes: usize, more: &[&str]) -> Fleet {
    let fleet = Fleet::start(nodes, &[&FLAGS, more].concat());
    fleet.until(1, |view| view.reports.len() == 4).await;
    fleet
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn three_nodes_grow_to_five_and_shrink_again_without_losing_a_write() {
    let mut fleet = started(3, &["--expect=3", "--leave"]).await;
    let writers = Writers::start(&fleet);
    writers.go_on(600).await;
    let _ = (fleet.join(1), fleet.join(1));
    let view = fleet.settled(1, 5).await;
    assert_eq!(voters(&view), 5);
    for node in fleet.ids() {
        assert!(
            (2..=3).contains(&view.map.held_by(node).count()),
            "{view:#?}"
        );
    }
    for node in [1, 2] {
        fleet.signal(node, Signal::TERM);
    }
    // They must not give up because another node is away for a moment.
    fleet.until(3, |view| view.map.label(1).leaving).await;
    fleet.kill(4);
    fleet.until(3, |view| !view.health(4).is_alive()).await;
    fleet.restart(4);
    for node in [1, 2] {
        assert_eq!(fleet.end_of(node).await.0, Some(0));
    }
    let view = fleet.settled(3, 3).await;
    assert!(
        voters(&view) == 3
            && view
                .map
                .ranges
                .iter()
                .all(|range| range.replicas.len() == 3)
    );
    // One more would be too many.
    fleet.signal(3, Signal::TERM);
    fleet.end_of(3).await;
    fleet.restart(3);
    fleet.settled(3, 3).await;
    writers.go_on(100).await;
    fleet.gone = vec![1, 2];
    writers.finish(&fleet).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_dead_node_gives_its_vote_and_its_replicas_to_a_spare() {
    let mut fleet = started(3, &["--expect=3", "--autopilot-dead-ms=4000"]).await;
    let writers = Writers::start(&fleet);
    fleet.join(1);
    assert_eq!(voters(&fleet.settled(1, 4).await), 3);
    fleet.kill(2);
    let view = fleet.settled(1, 3).await;
    assert_eq!((voters(&view), view.map.held_by(4).count()), (3, 4));
    fleet.gone = vec![2];
    writers.finish(&fleet).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn all_nodes_are_killed_while_replicas_leave_a_node_and_while_they_return() {
    let mut fleet = started(5, &[]).await;
    let before = fleet.settled(1, 5).await;
    let writers = Writers::start(&fleet);
    writers.go_on(400).await;
    assert!(
        fleet
            .run(2, "member remove 1")
            .unwrap_err()
            .contains("raftwerk drain 1")
    );
    for order in ["drain 1", "drain 1 --undo"] {
        let generation = fleet.settled(2, 5).await.map.generation;
        let mut command = fleet.command(2, order).spawn().unwrap();
        fleet
            .until(2, |view| view.map.generation > generation + 1)
            .await;
        fleet.ids().into_iter().for_each(|node| fleet.kill(node));
        fleet.ids().into_iter().for_each(|node| fleet.restart(node));
        assert!(command.wait().unwrap().success());
        writers.go_on(100).await;
    }
    let after = fleet.settled(1, 5).await;
    assert!(after.map.held_by(1).count() >= 2);
    for range in after.map.held_by(1) {
        assert!(range.on(1).unwrap().id > before.map.group(range.group).unwrap().last_replica);
    }
    writers.finish(&fleet).await;
}

#[tokio::test]
async fn replicas_spread_over_zones_but_not_to_a_full_disk() {
    let mut fleet = started(3, &["--zone=east"]).await;
    assert!(
        fleet
            .run(1, "drain 3")
            .unwrap_err()
            .contains("add a node first")
    );
    fleet.flags = vec![
        "--zone=north".into(),
        format!("--disk-reserve={}", 1_u64 << 60),
    ];
    let full = fleet.join(1);
    let held = fleet
        .until(1, |view| view.map.label(full).full)
        .await
        .map
        .held_by(full)
        .count();
    fleet.flags = vec!["--zone=west".into()];
    let west = fleet.join(1);
    // A range may have moved to the full node before it reported its disk. That one is left alone.
    let view = fleet
        .until(1, |view| view.map.held_by(west).count() >= 4 - held)
        .await;
    assert_eq!(view.map.held_by(full).count(), held);
}
