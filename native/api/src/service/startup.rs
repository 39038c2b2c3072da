//! Keeps a restarted node unready until it has restored the cluster's fault tolerance. Otherwise a
//! rolling update would stop the next node too early.
//!
//! Each condition is checked only until it has held once, so later lag does not take the node out of
//! its load balancer.

use raftwerk_wire::client::MemberStatus;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{LeaderReport, RangeMap};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// How long a missing leader report keeps the node unready. After that the range is probably unavailable,
/// and the node must still serve the others.
const REPORT_WAIT: Duration = Duration::from_secs(3);

/// The conditions that have held since the node started.
#[derive(Default)]
pub struct Startup {
    has_caught_up: AtomicBool,
    has_no_voter_to_replace: AtomicBool,
    first_probe: OnceLock<Instant>,
}

/// The progress of a node's range replicas, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Replicas {
    CaughtUp,
    Unreported,
    Behind,
}

impl Replicas {
    fn on(node: NodeId, map: &RangeMap, reports: &[LeaderReport]) -> Replicas {
        let replicated = map.groups().filter(|range| range.replicas.len() > 1);
        let states = replicated.filter_map(|range| {
            let replica = range.replica_on(node)?;
            let report = reports.iter().find(|report| report.group == range.group);
            Some(match report {
                None => Replicas::Unreported,
                Some(report) if report.behind.contains(&replica.id) => Replicas::Behind,
                Some(_) => Replicas::CaughtUp,
            })
        });
        states.max().unwrap_or(Replicas::CaughtUp)
    }
}

impl Startup {
    /// Whether a range leader reports a replica on `node` as lagging, and the node has not caught
    /// up at any time since it started. `map` may be outdated.
    pub fn is_behind(&self, node: NodeId, map: &RangeMap, reports: &[LeaderReport]) -> bool {
        let replicas = Replicas::on(node, map, reports);
        let newest_generation = reports.iter().map(|report| report.generation).max();
        // An outdated map may lack replicas that are behind, so only a map that is as new as the
        // leaders' reports can show that the node has caught up.
        let is_map_current = newest_generation.is_some_and(|newest| newest <= map.generation);
        if is_map_current && replicas == Replicas::CaughtUp {
            self.has_caught_up.store(true, Relaxed);
        }
        replicas == Replicas::Behind && !self.has_caught_up.load(Relaxed)
    }

    /// Whether the range replicas on `node` are ready. Once they have caught up, they stay ready.
    /// A range whose leader does not report delays readiness by at most [`REPORT_WAIT`]. `map` must
    /// be up to date.
    pub fn are_replicas_ready(
        &self,
        now: Instant,
        node: NodeId,
        map: &RangeMap,
        reports: &[LeaderReport],
    ) -> bool {
        let deadline = *self.first_probe.get_or_init(|| now) + REPORT_WAIT;
        let replicas = Replicas::on(node, map, reports);
        if replicas == Replicas::CaughtUp {
            self.has_caught_up.store(true, Relaxed);
        }
        self.has_caught_up.load(Relaxed) || (replicas == Replicas::Unreported && now >= deadline)
    }

    /// Returns an unreachable voter that the learner `node` is about to replace, in a cluster that
    /// manages its own membership (`--expect`). A pod that has lost its volume returns as such a
    /// learner, usually at a new address.
    pub fn voter_to_replace(&self, node: NodeId, members: &[MemberStatus]) -> Option<NodeId> {
        let is_learner = |member: &MemberStatus| member.id == node && member.kind == "learner";
        let mut voters = members.iter().filter(|member| member.kind == "voter");
        let unreachable = voters.find(|voter| !voter.connected);
        let voter = unreachable.filter(|_| members.iter().any(is_learner));
        // This only delays the node's first readiness. Once a check has found no voter to replace,
        // a voter that fails later must not make the node unready again.
        if voter.is_none() {
            self.has_no_voter_to_replace.store(true, Relaxed);
        }
        let voter = voter.filter(|_| !self.has_no_voter_to_replace.load(Relaxed));
        voter.map(|voter| voter.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::ids::{GroupId, ReplicaId};
    use raftwerk_wire::ranges::{KeyRange, Replica};

    /// One range, with replica N on node N.
    fn map() -> RangeMap {
        let range = KeyRange {
            group: GroupId(1),
            replicas: Vec::from_iter((1..=3).map(|id| Replica {
                id: ReplicaId(id),
                node: NodeId(id),
                arriving: false,
                leaving: false,
            })),
            ..KeyRange::default()
        };
        RangeMap {
            generation: 1,
            ranges: vec![range],
            ..RangeMap::default()
        }
    }

    /// The report of that range's leader, which lists the replicas that are `behind`.
    fn reports(behind: &[u64]) -> [LeaderReport; 1] {
        [LeaderReport {
            group: GroupId(1),
            generation: 1,
            behind: behind.iter().copied().map(ReplicaId).collect(),
            ..LeaderReport::default()
        }]
    }

    /// Node 3 restarts. A missing report or an outdated range map must not count as having caught
    /// up.
    #[test]
    fn early_status_does_not_make_lagging_node_ready() {
        let startup = Startup::default();
        let now = Instant::now();
        // Without the range map or the leader's report, node 3 is not known to be behind.
        assert!(!startup.is_behind(NodeId(3), &RangeMap::default(), &[]));
        assert!(!startup.is_behind(NodeId(3), &RangeMap::default(), &reports(&[3])));
        assert!(!startup.is_behind(NodeId(3), &map(), &[]));
        // None of those checks has marked it as caught up, so now that it has both, it is behind.
        assert!(startup.is_behind(NodeId(3), &map(), &reports(&[3])));
        assert!(!startup.are_replicas_ready(now, NodeId(3), &map(), &reports(&[3])));
        // Once node 3 has caught up, it stays ready even if it falls behind again.
        assert!(!startup.is_behind(NodeId(3), &map(), &reports(&[2])));
        assert!(startup.are_replicas_ready(now, NodeId(3), &map(), &reports(&[3])));
    }

    #[test]
    fn an_unavailable_range_only_delays_readiness() {
        let startup = Startup::default();
        let now = Instant::now();
        assert!(!startup.are_replicas_ready(now, NodeId(3), &map(), &[]));
        assert!(startup.are_replicas_ready(now + REPORT_WAIT, NodeId(3), &map(), &[]));
        assert!(!startup.are_replicas_ready(now + REPORT_WAIT, NodeId(3), &map(), &reports(&[3])));
    }
}
