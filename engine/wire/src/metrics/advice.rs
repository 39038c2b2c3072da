//! Advice for a range, or `main`, that needs an operator. The node that collects the metrics writes
//! it, so that the CLI and the web UI agree.

use super::{ClusterMetrics, RangeMetrics};
use crate::ranges::{REPLICAS, RangesView};

/// A store is nearly full above this share of its limit.
const NEAR_LIMIT_PERCENT: u64 = 80;

/// No range is hot below this rate, because one group can handle several times as much.
const HOT_WRITES_PER_SECOND: u64 = 2_000;

/// How long a request waits for a migration of its keys.
const REQUEST_WAIT_SECONDS: u64 = 5;

/// Roughly what a migration copies in the 5 seconds that requests wait for it.
pub const LARGE_MIGRATION_BYTES: u64 = 200 << 20;

/// Formats a size with two or three significant digits.
#[must_use]
pub fn format_size(bytes: u64) -> String {
    // The unit is the largest power of 1,024 that fits.
    let power = (bytes.max(1).ilog2() / 10).min(4);
    let unit = ["B", "KiB", "MiB", "GiB", "TiB"][power as usize];
    // Compute tenths of the unit. A value below 10 is shown with one decimal, except for bytes.
    match bytes.saturating_mul(10) >> (10 * power) {
        tenths if tenths < 100 && power > 0 => format!("{}.{} {unit}", tenths / 10, tenths % 10),
        tenths => format!("{} {unit}", tenths / 10),
    }
}

/// A number and a regular noun, such as "1 key" or "2 keys".
#[must_use]
pub fn pluralize(number: impl ToString, noun: &str) -> String {
    let number = number.to_string();
    let plural = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

impl ClusterMetrics {
    /// Fills in each range's most severe problem and its remedy. `max_bytes` is the hard limit on
    /// a store.
    pub fn advise(&mut self, view: &RangesView, max_bytes: u64) {
        // The effective limit is the smallest quota. A quota of 0 is unknown.
        let quotas = self.nodes.iter().map(|node| node.quota);
        let limit = quotas.filter(|quota| *quota > 0).fold(max_bytes, u64::min);
        let write_rates = self.ranges.iter().map(|range| range.writes);
        let total_writes = write_rates.fold(0, u64::saturating_add);
        // The writes per second that each node would apply if the load were spread evenly. A range
        // is hot only above this rate. With three nodes or fewer, no range exceeds it: every node
        // applies every write, so a split would gain nothing.
        let even_share =
            total_writes.saturating_mul(REPLICAS as u64) / self.nodes.len().max(1) as u64;
        for range in &mut self.ranges {
            let name = &range.name;
            let split_command = format!("raftwerk range split {name}");
            (range.problem_summary, range.remedy) = if let Some(unavailability) =
                range.unavailability(view)
            {
                range.stopped = true;
                unavailability
            } else if range.bytes > limit / 100 * NEAR_LIMIT_PERCENT {
                let used = format_size(range.bytes);
                let limit = format_size(limit);
                (
                    format!("The store of {name} uses {used} of its {limit} limit."),
                    format!("Delete keys and run raftwerk compact, or split it: {split_command}"),
                )
            } else if range.writes >= HOT_WRITES_PER_SECOND && range.writes > even_share {
                range.hot = true;
                let range_writes = range.writes;
                (
                    format!(
                        "The store of {name} is hot: it receives {range_writes} of {total_writes} \
                         writes per second."
                    ),
                    format!("If this persists, split it to spread the load: {split_command}"),
                )
            } else {
                continue;
            };
            // The advice is to split, unless the range is unavailable. A split blocks the keys that
            // it moves, so warn if copying them takes longer than requests wait.
            let moved_bytes = range.bytes / 2;
            if !range.stopped && moved_bytes > LARGE_MIGRATION_BYTES {
                let bytes_per_second = LARGE_MIGRATION_BYTES / REQUEST_WAIT_SECONDS;
                let seconds = moved_bytes.div_ceil(bytes_per_second);
                range.problem_summary = format!(
                    "{} A split in the middle may pause half of its keys for {seconds} seconds.",
                    range.problem_summary
                );
            }
        }
    }
}

impl RangeMetrics {
    /// Why the range (shard) is unavailable, and the remedy. Returns `None` for the default group,
    /// `main`, whose outages the web UI detects by itself.
    fn unavailability(&self, view: &RangesView) -> Option<(String, String)> {
        if let Some(outage) = view.outage(view.map.named(&self.name)?) {
            let problem = format!("The {}.", outage.problem);
            return Some((problem, outage.remedy.replace('`', "")));
        }
        let remedy = match view.leader {
            Some(_) => {
                "An election may be in progress. If this persists, check the nodes that \
                        host its replicas."
            }
            None => "Ranges are unavailable while main has no leader. Start the stopped nodes.",
        };
        let problem = format!("Range {} has no leader.", self.name);
        // Node IDs start at 1.
        let has_no_leader = self.leader == 0;
        has_no_leader.then(|| (problem, remedy.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeId;
    use crate::metrics::NodeMetrics;
    use crate::ranges::{Health, NodeState};

    /// Runs the advice on the range `users`, next to a `main` with 1,000 writes per second.
    fn advised(view: &RangesView, nodes: usize, quota: u64, users: RangeMetrics) -> RangeMetrics {
        let main = RangeMetrics {
            name: "main".to_string(),
            writes: 1_000,
            ..RangeMetrics::default()
        };
        let name = "users".to_string();
        let node = NodeMetrics {
            quota,
            ..NodeMetrics::default()
        };
        let mut metrics = ClusterMetrics {
            ranges: vec![main, RangeMetrics { name, ..users }],
            nodes: vec![node; nodes],
            ..ClusterMetrics::default()
        };
        let max_store_bytes = 10_000;
        metrics.advise(view, max_store_bytes);
        assert_eq!(metrics.ranges[0].problem_summary, "");
        metrics.ranges.remove(1)
    }

    /// A range (shard) gets the advice to split when it is above 80% of its size limit, or takes
    /// more than its share of a high write rate.
    #[test]
    fn split_is_advised_for_full_or_hot_range() {
        // The hard limit is 10,000 bytes, and a `quota` of 0 sets no lower one. Another group takes
        // 1,000 writes per second. An empty `expected` means that there is no advice.
        for (nodes, quota, bytes, writes, expected) in [
            // Not above 80% of the limit, and just below `HOT_WRITES_PER_SECOND` (2,000).
            (5, 0, 8_000, 1_999, ""),
            // Above both thresholds. Only the size is reported, because it is more severe.
            (5, 0, 8_001, 9_000, "of its 9.7 KiB limit"),
            // Above 80% of a quota.
            (3, 1_000, 801, 0, "uses 801 B of its 1000 B limit"),
            // Splitting 6,400 MiB copies 3,200 MiB, at an estimated 40 MiB per second.
            (3, 0, 6_400 << 20, 0, "half of its keys for 80 seconds."),
            // A hot range must also exceed a node's even share. 3,000 writes in total go to 3
            // replicas each, so that share is 9,000 / 5 = 1,800 on 5 nodes, and 2,250 on 4 nodes.
            // On 3 nodes, every node applies every write, and no range is hot.
            (5, 0, 0, 2_000, "is hot: it receives 2000 of 3000"),
            (4, 0, 0, 2_000, ""),
            (3, 0, 0, 50_000, ""),
        ] {
            let users = RangeMetrics {
                bytes,
                writes,
                ..RangeMetrics::default()
            };
            let users = advised(&RangesView::default(), nodes, quota, users);
            assert!(users.problem_summary.contains(expected), "{users:?}");
            let advises_split = users.remedy.ends_with("range split users");
            assert_eq!(advises_split, !expected.is_empty());
            let warns_of_pause = users.problem_summary.contains("pause");
            assert_eq!(warns_of_pause, expected.contains("seconds"));
            assert_eq!(users.hot, expected.contains("hot"));
            assert!(!users.stopped);
        }
    }

    /// A leaderless range (shard) gets the advice to run `range recover` only once most of its
    /// nodes are unreachable.
    #[test]
    fn recovery_is_advised_only_without_majority() {
        let voter = true;
        let health = Health::Steady;
        let mut view = RangesView {
            nodes: Vec::from_iter((1..=3).map(|id| NodeState {
                id: NodeId(id),
                voter,
                health,
            })),
            leader: Some(NodeId(1)),
            ..RangesView::default()
        };
        view.map
            .apply(&view.add("users", "u", "v").unwrap().unwrap());
        // All three nodes are alive, so the range may only be holding an election.
        let nodes = 3;
        let no_quota = 0;
        let users = advised(&view, nodes, no_quota, RangeMetrics::default());
        assert!(users.stopped && users.remedy.starts_with("An election"));
        // Nodes 2 and 3 stop responding.
        view.nodes[1].health = Health::Silent;
        view.nodes[2].health = Health::Dead;
        let users = advised(&view, nodes, no_quota, RangeMetrics::default());
        assert!(users.stopped && users.problem_summary.ends_with("from node 2 and node 3."));
        assert!(users.remedy.ends_with("raftwerk range recover users"));
    }
}
