//! When a range, or `main`, needs an operator. The node that collects the figures words it, so that the
//! command line and the page say the same.

use super::{Figures, RangeFigures};
use crate::ranges::{REPLICAS, RangesView};

/// A store is near its limit above so many percent of it.
const NEAR_LIMIT: u64 = 80;

/// With fewer writes a second, no range is hot: one group takes several times as many.
const HOT_WRITES: u64 = 2_000;

/// A hand-over copies about so many bytes in the 5 seconds that requests wait.
pub const LARGE_MOVE: u64 = 200 << 20;

/// A size with two or three digits.
#[must_use]
pub fn size(bytes: u64) -> String {
    let power = (bytes.max(1).ilog2() / 10).min(4);
    let unit = ["B", "KiB", "MiB", "GiB", "TiB"][power as usize];
    match bytes.saturating_mul(10) >> (10 * power) {
        tenths if tenths < 100 && power > 0 => format!("{}.{} {unit}", tenths / 10, tenths % 10),
        tenths => format!("{} {unit}", tenths / 10),
    }
}

/// A number and a regular noun, such as "1 key" or "2 keys".
#[must_use]
pub fn counted(number: impl ToString, noun: &str) -> String {
    let number = number.to_string();
    let plural = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

impl Figures {
    /// Fills in the gravest trouble of each range. No store can have more than `most_bytes`.
    pub fn advise(&mut self, view: &RangesView, most_bytes: u64) {
        let quotas = self.nodes.iter().map(|node| node.quota);
        let limit = quotas.filter(|quota| *quota > 0).fold(most_bytes, u64::min);
        let writes = self.ranges.iter().map(|range| range.writes);
        let writes = writes.fold(0, u64::saturating_add);
        // What each node would have to apply if the writes were spread evenly. With no more nodes than a
        // range has replicas, that is all of them, and a split would gain nothing.
        let share = writes.saturating_mul(REPLICAS as u64) / self.nodes.len().max(1) as u64;
        for range in &mut self.ranges {
            let name = &range.name;
            let split = format!("raftwerk range split {name}");
            (range.trouble, range.remedy) = if let Some(stopped) = range.standstill(view) {
                range.stopped = true;
                stopped
            } else if range.bytes > limit / 100 * NEAR_LIMIT {
                let (has, limit) = (size(range.bytes), size(limit));
                (
                    format!("The store of {name} uses {has} of its {limit} limit."),
                    format!("Delete keys and run raftwerk compact, or split it: {split}"),
                )
            } else if range.writes >= HOT_WRITES && range.writes > share {
                range.hot = true;
                let own = range.writes;
                (
                    format!(
                        "The store of {name} is hot: it receives {own} of {writes} writes per \
                         second."
                    ),
                    format!("If this persists, split it to spread the load: {split}"),
                )
            } else {
                continue;
            };
            if !range.stopped && range.bytes / 2 > LARGE_MOVE {
                let seconds = (range.bytes / 2).div_ceil(LARGE_MOVE / 5);
                range.trouble = format!(
                    "{} A split in the middle may pause half of its keys for {seconds} seconds.",
                    range.trouble
                );
            }
        }
    }
}

impl RangeFigures {
    /// Why it serves no client, and what to do. A console sees that of `main` by itself.
    fn standstill(&self, view: &RangesView) -> Option<(String, String)> {
        let advice = view.advice(view.map.named(&self.name)?).unwrap_or_default();
        if let Some((why, remedy)) = advice.split_once(". ") {
            return Some((format!("The {why}."), remedy.replace('`', "")));
        }
        let remedy = match view.leader {
            Some(_) => {
                "An election may be in progress. If this persists, check the nodes that \
                        host its replicas."
            }
            None => "Ranges are unavailable while main has no leader. Start the stopped nodes.",
        };
        let why = format!("Range {} has no leader.", self.name);
        (self.leader == 0).then(|| (why, remedy.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figures::NodeFigures;
    use crate::ranges::{Health, NodeState};

    /// The figures of the range `users`, beside a `main` with 1,000 writes a second.
    fn advised(view: &RangesView, nodes: usize, quota: u64, users: RangeFigures) -> RangeFigures {
        let main = RangeFigures {
            name: "main".to_string(),
            writes: 1_000,
            ..RangeFigures::default()
        };
        let name = "users".to_string();
        let node = NodeFigures {
            quota,
            ..NodeFigures::default()
        };
        let mut figures = Figures {
            ranges: vec![main, RangeFigures { name, ..users }],
            nodes: vec![node; nodes],
            ..Figures::default()
        };
        figures.advise(view, 10_000);
        assert_eq!(figures.ranges[0].trouble, "");
        figures.ranges.remove(1)
    }

    #[test]
    fn a_split_is_advised_near_the_limit_and_where_other_nodes_could_take_writes() {
        for (nodes, quota, bytes, writes, said) in [
            (5, 0, 8_000, 1_999, ""),
            (5, 0, 8_001, 9_000, "of its 9.7 KiB limit"),
            (3, 0, 6_400 << 20, 0, "half of its keys for 80 seconds."),
            (3, 1_000, 801, 0, "uses 801 B of its 1000 B limit"),
            (5, 0, 0, 2_000, "is hot: it receives 2000 of 3000"),
            (4, 0, 0, 2_000, ""),
            (3, 0, 0, 50_000, ""),
        ] {
            let users = RangeFigures {
                bytes,
                writes,
                ..RangeFigures::default()
            };
            let users = advised(&RangesView::default(), nodes, quota, users);
            assert!(users.trouble.contains(said), "{users:?}");
            assert_eq!(
                users.remedy.ends_with("range split users"),
                !said.is_empty()
            );
            assert_eq!(users.trouble.contains("pause"), said.contains("seconds"));
            assert_eq!((users.hot, users.stopped), (said.contains("hot"), false));
        }
    }

    #[test]
    fn only_a_range_that_has_lost_its_majority_is_to_be_recovered() {
        let (voter, health) = (true, Health::Steady);
        let mut view = RangesView {
            nodes: Vec::from_iter((1..=3).map(|id| NodeState { id, voter, health })),
            leader: Some(1),
            ..RangesView::default()
        };
        view.map
            .apply(&view.add("users", "u", "v").unwrap().unwrap());
        let users = advised(&view, 3, 0, RangeFigures::default());
        assert!(users.stopped && users.remedy.starts_with("An election"));
        (view.nodes[1].health, view.nodes[2].health) = (Health::Silent, Health::Dead);
        let users = advised(&view, 3, 0, RangeFigures::default());
        assert!(users.stopped && users.trouble.ends_with("from node 2 and node 3."));
        assert!(users.remedy.ends_with("raftwerk range recover users"));
    }
}
