//! Real processes whose keys are partitioned into ranges.

mod backup;
mod browse;
mod etcd;
mod failover;
mod format_1;
mod history;
mod interrupted;
mod leases;
mod migration;
mod moving;
mod outage;
mod plan;
mod reachability;
mod recovery;
mod released;
mod restore;
mod routing;
mod sharing;
mod siblings;
mod streams;
mod survivor;
mod watch;

use crate::common::{Cluster, wait_until};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{Health, RangesView};
use std::process::{Command, Stdio};

/// The size below which the cluster does not remove dead nodes.
const MIN_NODES: usize = 3;

/// The flags of [`Cluster::sharded`]. A killed node keeps its replicas, however long the test takes.
const SHARDED_FLAGS: [&str; 2] = ["--autopilot-stable-ms=500", "--autopilot-dead-ms=600000"];

/// The most changes to the range map that one wait allows. A map that keeps changing never settles.
const MAX_MAP_CHANGES: usize = 200;

/// The number of nodes that a test expects in the cluster.
#[derive(Clone, Copy)]
struct NodeCount(usize);

/// The number of ranges that a test expects, not counting `main`.
#[derive(Clone, Copy)]
struct RangeCount(usize);

impl Cluster {
    /// Builds a `raftwerk` command with `node` as its endpoint.
    fn command(&self, node: u64, line: &str) -> Command {
        let mut command = Command::new(self.program(node));
        command
            .args(line.split(' '))
            .args(["--timeout", "30", "--endpoint", &self.url(node)]);
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        command
    }

    /// Runs a command against `node`. Returns its stdout on success, or its stderr on failure.
    pub(crate) fn run(&self, node: u64, line: &str) -> Result<String, String> {
        let output = self.command(node, line).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() {
            Ok(text(output.stdout))
        } else {
            Err(text(output.stderr))
        }
    }

    /// Waits until a node's view of the ranges satisfies `holds`. Ranges are created and moved one at a
    /// time, so the timeout restarts with each change to the map.
    async fn wait_for_ranges(&self, node: u64, holds: impl Fn(&RangesView) -> bool) -> RangesView {
        let client = self.client(node);
        let probe = || client.try_json("/v1/ranges");
        let mut generation = None;
        for _ in 0..MAX_MAP_CHANGES {
            let is_news = |view: &RangesView| holds(view) || Some(view.map.generation) > generation;
            let accept = |view: &Option<RangesView>| view.as_ref().is_some_and(is_news);
            let view = wait_until(probe, accept).await.unwrap();
            if holds(&view) {
                return view;
            }
            generation = Some(view.map.generation);
        }
        panic!("the range map keeps changing");
    }

    /// A node's current view of the ranges.
    async fn ranges_view(&self, node: u64) -> RangesView {
        self.wait_for_ranges(node, |_| true).await
    }

    /// Waits until `node` has recent reports from the leaders of exactly `count` ranges.
    async fn wait_for_range_leaders(&self, node: u64, RangeCount(count): RangeCount) -> RangesView {
        self.wait_for_ranges(node, |view| view.reports.len() == count)
            .await
    }

    /// Waits until `node` reports that the cluster has `nodes` nodes, all are healthy, every range
    /// has a leader, and no replica move is pending.
    async fn wait_until_settled(&self, node: u64, NodeCount(nodes): NodeCount) -> RangesView {
        self.wait_for_ranges(node, |view| {
            // `reports` has one entry per range with a leader. `next_step` and `decide` return the
            // membership and placement changes that are still due.
            view.nodes.len() == nodes
                && view.nodes.iter().all(|node| node.health == Health::Steady)
                && view.reports.len() == view.map.ranges.len().max(1)
                && view
                    .reports
                    .iter()
                    .all(|report| view.next_step(report).is_none())
                && view.move_in_progress().is_none()
                && view.decide(Some(MIN_NODES)).is_none()
        })
        .await
    }

    /// Five nodes with the ranges `low` and `high`, and `main` before, between and after them.
    async fn sharded() -> (Cluster, RangesView) {
        let cluster = Cluster::start(5, &SHARDED_FLAGS);
        let view = cluster.add_test_ranges().await;
        (cluster, view)
    }

    /// Adds the ranges `low` and `high` to a five-node cluster.
    async fn add_test_ranges(&self) -> RangesView {
        self.leader().await;
        self.run(1, "range add low b..f").unwrap();
        self.run(1, "range add high m..t").unwrap();
        self.wait_until_settled(1, NodeCount(5)).await
    }
}

/// Returns a node that has no replica of `range`.
fn non_replica_node(view: &RangesView, range: &str) -> u64 {
    let range = view.map.named(range).unwrap();
    (1..)
        .find(|node| range.replica_on(NodeId(*node)).is_none())
        .unwrap()
}
