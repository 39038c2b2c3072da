//! Dates the `node_unreachable` and `peer_unreachable` problems, from each node's link history.
//!
//! Both ends of a broken link blame each other. A frozen S2, for example, reports after waking that it
//! lost S1 and S3. So a node counts as failed only while none of its links works: S1 and S3 still had
//! each other. Any other broken link is reported as a link, without blaming either end. So are
//! links that all break together, because any of the running nodes may be the healthy one.
//!
//! Two nodes that hang together seem to keep their link, because neither reports anything. They differ
//! from running nodes in that they notice no fault until they wake.

use raftwerk_wire::metrics::{HISTORY_SECONDS, MAX_LISTED, Outage};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How far apart the peers of a node may notice its failure or its recovery.
const SPREAD_MS: u64 = 2_000;

/// A change of the link from `node` to `peer`, as `node` saw it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct LinkReport {
    pub node: u64,
    pub peer: u64,
    /// Unix milliseconds.
    pub at: u64,
    /// `None` if the peer was removed.
    pub is_up: Option<bool>,
}

/// The state of each direction of each link, at one moment.
#[derive(Default)]
struct Network {
    nodes: BTreeSet<u64>,
    /// The nodes that were running, and whose history is available.
    reporters: BTreeSet<u64>,
    directions: BTreeMap<(u64, u64), Option<bool>>,
}

impl Network {
    fn apply(&mut self, report: LinkReport) {
        self.nodes.extend([report.node, report.peer]);
        self.reporters.insert(report.node);
        self.directions
            .insert((report.node, report.peer), report.is_up);
    }

    /// Whether a link works in every direction that is known.
    fn is_up(&self, a: u64, b: u64) -> Option<bool> {
        let known = [(a, b), (b, a)]
            .into_iter()
            .filter_map(|direction| *self.directions.get(&direction)?);
        known.min()
    }

    fn has_link(&self, node: u64) -> bool {
        self.nodes
            .iter()
            .any(|peer| self.is_up(node, *peer) == Some(true))
    }

    /// Whether a node without links may merely have outlived all of its peers.
    fn may_be_survivor(&self, node: u64) -> bool {
        self.reporters.contains(&node) && !self.nodes.iter().any(|other| self.has_link(*other))
    }
}

/// The recent outages, oldest first. `now` is in Unix milliseconds.
pub fn find(mut reports: Vec<LinkReport>, now: u64) -> Vec<Outage> {
    reports.sort_by_key(|report| report.at);
    let mut network = Network::default();
    let mut open: BTreeMap<(u64, Option<u64>), Outage> = BTreeMap::new();
    let mut all = Vec::new();
    for &report in &reports {
        let was_down = network.is_up(report.node, report.peer) == Some(false);
        network.apply(report);
        let has_broken = report.is_up == Some(false) && !was_down;
        // When all links break together, chance decides which node loses its last one first.
        open.retain(|_, outage| {
            outage.peer.is_some()
                || report.at - outage.start > SPREAD_MS
                || !network.may_be_survivor(outage.node)
        });
        let mut set = |node: u64, peer: Option<u64>, is_up: bool| {
            if is_up {
                let end = Some(report.at);
                all.extend(
                    open.remove(&(node, peer))
                        .map(|outage| Outage { end, ..outage }),
                );
            } else {
                open.entry((node, peer)).or_insert(Outage {
                    node,
                    peer,
                    start: report.at,
                    end: None,
                });
            }
        };
        let low = report.node.min(report.peer);
        let high = report.node.max(report.peer);
        for node in [low, high] {
            let has_link = network.has_link(node);
            if has_link || has_broken && !network.may_be_survivor(node) {
                set(node, None, has_link);
            }
        }
        if let Some(is_up) = network.is_up(low, high) {
            set(low, Some(high), is_up);
        } else {
            open.remove(&(low, Some(high)));
        }
    }
    all.extend(open.into_values());
    let mut all = blame_hung_peers(&all, &reports, now);
    all.sort_by_key(|outage| outage.start);
    let of_nodes = Vec::from_iter(all.iter().copied().filter(|outage| outage.peer.is_none()));
    let oldest = now.saturating_sub(HISTORY_SECONDS * 1_000);
    all.retain(|outage| {
        outage.end.unwrap_or(outage.start) >= oldest
            && (outage.peer.is_none() || !is_explained(outage, &of_nodes, now))
    });
    // Beyond the limit, drop the oldest outages that have ended.
    all.sort_by_key(|outage| outage.end.is_none());
    let mut kept = all.split_off(all.len().saturating_sub(MAX_LISTED));
    kept.sort_by_key(|outage| outage.start);
    kept
}

/// Replaces the outage of a node with outages of its peers, if they noticed it only as it ended. Peers that
/// never noticed were running, and only the node's outgoing links had failed.
fn blame_hung_peers(outages: &[Outage], reports: &[LinkReport], now: u64) -> Vec<Outage> {
    let nodes = BTreeSet::from_iter(reports.iter().flat_map(|report| [report.node, report.peer]));
    let mut all = Vec::new();
    for &outage in outages {
        let end = outage.end.unwrap_or(now);
        let before_end = end.saturating_sub(SPREAD_MS);
        // Whether `node` missed `peer` at some time from the start of the outage to `until`.
        let lost = |node: u64, peer: u64, until: u64| {
            let own = reports
                .iter()
                .filter(|report| (report.node, report.peer) == (node, peer));
            let (earlier, later): (Vec<&LinkReport>, _) =
                own.partition(|report| report.at <= outage.start);
            let mut during = earlier.last().into_iter().chain(&later);
            during.any(|report| report.at <= until && report.is_up == Some(false))
        };
        let was_noticed = |until| nodes.iter().any(|peer| lost(*peer, outage.node, until));
        let have_peers_hung = outage.peer.is_none()
            && outage.start < before_end
            && !was_noticed(before_end)
            && was_noticed(end + SPREAD_MS);
        if !have_peers_hung {
            all.push(outage);
            continue;
        }
        let had_failed = |peer: u64| {
            outages.iter().any(|other| {
                (other.node, other.peer) == (peer, None)
                    && other.start <= outage.start + SPREAD_MS
                    && other.end.is_none_or(|end| end >= before_end)
            })
        };
        let hung = nodes
            .iter()
            .copied()
            .filter(|peer| lost(outage.node, *peer, before_end) && !had_failed(*peer));
        all.extend(hung.map(|node| Outage { node, ..outage }));
    }
    all
}

/// Whether the failures of a link's ends account for its outage, or may yet turn out to.
fn is_explained(link: &Outage, of_nodes: &[Outage], now: u64) -> bool {
    let mut until = link.start;
    for outage in of_nodes {
        let is_end = outage.node == link.node || Some(outage.node) == link.peer;
        if is_end && outage.start <= until.saturating_add(SPREAD_MS) {
            until = until.max(outage.end.unwrap_or(now));
        }
    }
    let remainder = link.end.unwrap_or(now).saturating_sub(until);
    remainder <= SPREAD_MS && (until > link.start || link.end.is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outages at second 100 of three nodes, as text. `lost` lists (node, peer, from, to) in seconds.
    fn outages(reporters: &[u64], lost: &[(u64, u64, u64, Option<u64>)]) -> Vec<String> {
        let report = |node, peer, second: u64, is_up| LinkReport {
            node,
            peer,
            at: second * 1_000,
            is_up: Some(is_up),
        };
        let mut reports = Vec::new();
        for &node in reporters {
            let peers = (1..=3).filter(|peer| *peer != node);
            reports.extend(peers.map(|peer| report(node, peer, 0, true)));
        }
        for &(node, peer, from, to) in lost {
            reports.push(report(node, peer, from, false));
            reports.extend(to.map(|to| report(node, peer, to, true)));
        }
        let text = |outage: Outage| {
            let peer = outage
                .peer
                .map_or(String::new(), |peer| format!("-S{peer}"));
            let end = outage
                .end
                .map_or(String::new(), |end| (end / 1_000).to_string());
            format!("S{}{peer} {}..{end}", outage.node, outage.start / 1_000)
        };
        find(reports, 100_000).into_iter().map(text).collect()
    }

    #[test]
    fn a_woken_node_does_not_shift_the_blame_or_hide_a_later_crash() {
        let frozen = [
            (1, 2, 10, Some(30)),
            (2, 1, 10, Some(31)),
            (2, 3, 11, Some(30)),
        ];
        let crashed = [(1, 3, 42, None), (2, 3, 42, None)];
        assert_eq!(
            outages(&[1, 2], &[&frozen[..], &crashed[..]].concat()),
            ["S2 11..30", "S3 42.."]
        );
    }

    #[test]
    fn ongoing_outage_outlives_many_brief_ones() {
        let report = |node, peer, second: u64, is_up| LinkReport {
            node,
            peer,
            at: second * 1_000,
            is_up: Some(is_up),
        };
        let links = [(1, 2), (2, 3), (3, 4), (4, 1)];
        let mut reports = links
            .map(|(node, peer)| report(node, peer, 0, true))
            .to_vec();
        reports.push(report(1, 2, 1, false));
        reports.extend((1..=120).map(|step| report(3, 4, 4 * step, step % 2 == 0)));
        let outages = find(reports, 500_000);
        assert_eq!(outages.len(), MAX_LISTED);
        assert_eq!((outages[0].start, outages[0].end), (1_000, None));
    }

    #[test]
    fn the_last_survivor_is_not_blamed() {
        assert_eq!(
            outages(&[1], &[(1, 2, 10, None), (1, 3, 20, None)]),
            ["S2 10..", "S3 20.."]
        );
    }

    #[test]
    fn the_survivor_is_not_blamed_after_its_peers_wake_together() {
        let lost = [
            (1, 2, 10, Some(32)),
            (1, 3, 10, Some(32)),
            (2, 3, 11, Some(30)),
            // S2 notices this only after it has reconnected to S3.
            (2, 1, 31, Some(33)),
        ];
        assert_eq!(
            outages(&[1, 2, 3], &lost),
            ["S1-S3 10..32", "S1-S2 10..33", "S2-S3 11..30"]
        );
    }

    #[test]
    fn hung_peers_are_told_apart_from_an_isolated_node() {
        let by_s1 = [(1, 2, 10, Some(25)), (1, 3, 10, Some(25))];
        let with = |others: &[_]| outages(&[1, 2, 3], &[&by_s1[..], others].concat());
        let on_waking = [(2, 1, 24, Some(25)), (3, 1, 24, Some(25))];
        assert_eq!(with(&on_waking), ["S2 10..25", "S3 10..25"]);
        let at_once = [(2, 1, 9, Some(25)), (3, 1, 13, Some(25))];
        for others in [&at_once[..], &[]] {
            assert_eq!(with(others), ["S1 10..25"]);
        }
    }

    #[test]
    fn one_broken_link_blames_neither_end() {
        assert_eq!(
            outages(&[1, 2, 3], &[(3, 1, 10, Some(11))]),
            ["S1-S3 10..11"]
        );
    }
}
