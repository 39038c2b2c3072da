//! The faults that the server's health model reports, each with its start and end.
//!
//! The server dates the outages of nodes and links. Any other problem is dated by the first and the last
//! response that lists it.

use super::requests::without_markup;
use crate::model::names::MemberNames;
use crate::model::narration::node_list;
use raftwerk_wire::client::health::summary::{Summary, summarize};
use raftwerk_wire::client::health::{HealthProblem, PEER_UNREACHABLE, Severity};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::metrics::{ClusterMetrics, MAX_LISTED, Outage};

/// The kind of health problem that a server reports for a member that does not respond.
pub const NODE_UNREACHABLE: &str = "node_unreachable";
/// The kind that a node reports after a long isolation, and until its next check.
pub const CLUSTER_NOT_FOUND: &str = "cluster_not_found";
/// For this long after an outage, a lagging follower is part of the recovery.
const CATCH_UP_MS: u64 = 5_000;
/// The problems that outages, elections, restarts and membership changes already describe.
const COVERED: [&str; 6] = [
    CLUSTER_NOT_FOUND,
    NODE_UNREACHABLE,
    PEER_UNREACHABLE,
    "no_leader",
    "not_ready",
    "too_few_voters",
];

/// How far apart two responses may date the same outage (microseconds).
const OUTAGE_TOLERANCE: u64 = 2_000_000;

/// Times are microseconds on the timeline clock.
#[derive(Clone, Debug, Default)]
pub struct HealthLog {
    /// `None` for a recording, and until the server has reported them.
    pub outages: Option<Vec<Outage>>,
    /// The last [`MAX_LISTED`] other problems.
    pub problems: Vec<ProblemPeriod>,
    pub names: MemberNames,
}

#[derive(Clone, Debug)]
pub struct ProblemPeriod {
    pub problem: HealthProblem,
    /// `None` if it began before the page was opened.
    pub start: Option<u64>,
    pub end: Option<u64>,
}

impl HealthLog {
    /// Returns the log updated with a response. `clock_offset` converts Unix time to the timeline clock.
    #[must_use]
    pub fn with_response(&self, metrics: &ClusterMetrics, clock_offset: i64) -> HealthLog {
        let local = |unix_ms: u64| {
            unix_ms
                .saturating_mul(1_000)
                .saturating_add_signed(clock_offset)
        };
        let convert = |outage: &Outage| Outage {
            start: local(outage.start),
            end: outage.end.map(local),
            ..*outage
        };
        let names = metrics
            .nodes
            .iter()
            .filter_map(|node| Some((node.id, node.name.as_deref()?)));
        HealthLog {
            outages: metrics
                .outages
                .as_ref()
                .map(|all| self.updated_outages(all.iter().map(convert).collect())),
            problems: self.updated_problems(metrics, local(metrics.taken)),
            names: MemberNames::new(names),
        }
    }

    /// Adds the past outages that the cluster no longer reports, because their witnesses have restarted.
    fn updated_outages(&self, reported: Vec<Outage>) -> Vec<Outage> {
        let is_revised = |old: &Outage| {
            let involves = |node| node == old.node || Some(node) == old.peer;
            reported.iter().any(|new| {
                (involves(new.node) || new.peer.is_some_and(involves))
                    && old
                        .end
                        .is_none_or(|end| new.start <= end + OUTAGE_TOLERANCE)
                    && new
                        .end
                        .is_none_or(|end| old.start <= end + OUTAGE_TOLERANCE)
            })
        };
        let known = self.outages.iter().flatten().copied();
        let mut outages = Vec::from_iter(known.filter(|old| old.end.is_some() && !is_revised(old)));
        outages.extend(reported);
        outages.sort_by_key(|outage| outage.start);
        evict_ended(&mut outages, |outage| outage.end.is_some());
        outages
    }

    fn updated_problems(&self, metrics: &ClusterMetrics, now: u64) -> Vec<ProblemPeriod> {
        let current = &metrics.problems;
        let mut recoveries = metrics
            .outages
            .iter()
            .flatten()
            .filter_map(|outage| outage.end);
        let is_catching_up = recoveries.any(|end| metrics.taken.saturating_sub(end) < CATCH_UP_MS);
        let is_same = |new: &HealthProblem, ProblemPeriod { problem: old, .. }: &ProblemPeriod| {
            (&new.kind, new.node, &new.range) == (&old.kind, old.node, &old.range)
        };
        let mut periods = self.problems.clone();
        for period in periods.iter_mut().filter(|period| period.end.is_none()) {
            // A node that does not respond reports no problems, but may still have them.
            let may_persist = current.iter().any(|problem| {
                is_same(problem, period)
                    || problem.kind == NODE_UNREACHABLE && problem.node == period.problem.node
            });
            period.end = (!may_persist).then_some(now);
        }
        let is_fault = |problem: &&HealthProblem| {
            let is_covered = match problem.kind.as_str() {
                "follower_lagging" => is_catching_up,
                // Without a majority in `main`, every range is unavailable.
                "range_unavailable" => metrics.spare_voters.is_none(),
                kind => COVERED.contains(&kind),
            };
            problem.severity != Severity::Warning && !is_covered
        };
        for problem in current.iter().filter(is_fault).take(MAX_LISTED) {
            if !periods
                .iter()
                .any(|period| period.end.is_none() && is_same(problem, period))
            {
                periods.push(ProblemPeriod {
                    problem: problem.clone(),
                    start: self.outages.is_some().then_some(now),
                    end: None,
                });
            }
        }
        evict_ended(&mut periods, |period| period.end.is_some());
        periods
    }
}

/// Keeps [`MAX_LISTED`] entries of a list that is ordered oldest first. Those that have ended go first.
fn evict_ended<T>(list: &mut Vec<T>, has_ended: impl Fn(&T) -> bool) {
    while list.len() > MAX_LISTED {
        list.remove(list.iter().position(&has_ended).unwrap_or(0));
    }
}

/// Formats problems as sentences, each with its first problem. Equal warnings share one.
#[must_use]
pub fn sentences(problems: &[HealthProblem]) -> Vec<(&HealthProblem, String)> {
    let summaries = summarize(problems, &names).into_iter();
    summaries
        .map(|summary| (summary.problem, summary_sentence(&summary)))
        .collect()
}

/// Formats a problem as a sentence.
#[must_use]
pub fn sentence(problem: &HealthProblem) -> String {
    let only = sentences(std::slice::from_ref(problem)).into_iter();
    only.map(|(_, sentence)| sentence).collect()
}

fn names(nodes: &[NodeId]) -> String {
    node_list(&Vec::from_iter(nodes.iter().map(|node| node.0)))
}

fn summary_sentence(summary: &Summary) -> String {
    without_markup(summary.message.trim_end_matches('.')) + "."
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::client::health::failing_writes::{self, Obstacle};

    #[test]
    fn failing_writes_and_equal_warnings_name_their_nodes() {
        let causes = [
            (NodeId(2), Obstacle::Unreachable),
            (NodeId(3), Obstacle::DiskStalled),
        ];
        let slow = HealthProblem {
            latency_ms: Some(2_000),
            ..Severity::Warning.problem("fsync_slow", "its fsyncs take about 2 s", "")
        };
        let ranges = ["node".to_string()];
        let mut problems = vec![failing_writes::problem(&ranges, &causes).on(NodeId(1))];
        problems.extend([1, 2, 3].map(|node| slow.clone().on(NodeId(node))));
        assert_eq!(
            Vec::from_iter(sentences(&problems).into_iter().map(|(_, text)| text)),
            [
                "Writes to node fail: S2 is unreachable, and S3's disk has stalled.",
                "S1, S2 and S3: fsyncs take about 2 s."
            ]
        );
    }

    #[test]
    fn lasting_faults_outlive_many_brief_ones() {
        let problem = |kind: &str| Severity::Degraded.problem(kind, "", "");
        let outage = |node, start, end| Outage {
            node,
            peer: None,
            start,
            end,
        };
        let mut log = HealthLog::default();
        for round in 0..2 * MAX_LISTED as u64 {
            let taken = round * 10_000;
            let metrics = ClusterMetrics {
                taken,
                problems: vec![problem("lasting"), problem(&round.to_string())],
                outages: Some(vec![outage(1, 0, None), outage(2, taken, Some(taken + 1))]),
                ..ClusterMetrics::default()
            };
            log = log.with_response(&metrics, 0);
        }
        let outages = log.outages.unwrap();
        assert_eq!((outages.len(), outages[0].node), (MAX_LISTED, 1));
        assert_eq!(
            (log.problems.len(), log.problems[0].start),
            (MAX_LISTED, None)
        );
    }

    #[test]
    fn lag_is_a_fault_only_if_it_outlasts_the_recovery() {
        for (taken, count) in [(1_000, 0), (1_000 + CATCH_UP_MS, 1)] {
            let metrics = ClusterMetrics {
                taken,
                problems: vec![Severity::Degraded.problem("follower_lagging", "", "")],
                outages: Some(vec![Outage {
                    node: 2,
                    peer: None,
                    start: 0,
                    end: Some(1_000),
                }]),
                ..ClusterMetrics::default()
            };
            let log = HealthLog::default().with_response(&metrics, 0);
            assert_eq!(log.problems.len(), count);
        }
    }

    #[test]
    fn each_unavailable_range_is_a_fault_unless_main_is_too() {
        let problem = Severity::Critical.problem("range_unavailable", "It has no leader.", "");
        let problems = ["a", "b"].map(|name| problem.clone().in_range(name));
        for (spare_voters, count) in [(Some(0), 2), (None, 0)] {
            let metrics = ClusterMetrics {
                problems: problems.to_vec(),
                spare_voters,
                ..ClusterMetrics::default()
            };
            assert_eq!(
                HealthLog::default()
                    .with_response(&metrics, 0)
                    .problems
                    .len(),
                count
            );
        }
    }

    #[test]
    fn a_cluster_that_is_still_promoting_its_nodes_has_no_fault() {
        let metrics = ClusterMetrics {
            problems: vec![Severity::Degraded.problem("too_few_voters", "", "")],
            ..ClusterMetrics::default()
        };
        assert!(
            HealthLog::default()
                .with_response(&metrics, 0)
                .problems
                .is_empty()
        );
    }

    #[test]
    fn the_end_of_a_long_isolation_is_no_new_fault() {
        let metrics = ClusterMetrics {
            problems: vec![Severity::Degraded.problem(CLUSTER_NOT_FOUND, "", "")],
            ..ClusterMetrics::default()
        };
        let log = HealthLog::default().with_response(&metrics, 0);
        assert!(log.problems.is_empty());
    }

    #[test]
    fn past_outage_outlives_its_witnesses_and_is_listed_once() {
        let outage = |node, start| Outage {
            node,
            peer: None,
            start,
            end: Some(start + 10),
        };
        let log = HealthLog {
            outages: Some(vec![outage(1, 0), outage(2, 50)]),
            ..HealthLog::default()
        };
        assert_eq!(
            log.updated_outages(vec![outage(2, 70)]),
            [outage(1, 0), outage(2, 70)]
        );
    }

    #[test]
    fn a_problem_lasts_until_its_node_reports_otherwise() {
        let responses = [
            None,
            Some("disk_full"),
            Some(NODE_UNREACHABLE),
            Some("disk_full"),
            None,
        ];
        let mut log = HealthLog::default();
        for (taken, kind) in (0..).zip(responses) {
            let problem = kind.map(|kind| Severity::Degraded.problem(kind, "", "").on(NodeId(2)));
            let metrics = ClusterMetrics {
                taken,
                problems: Vec::from_iter(problem),
                outages: Some(Vec::new()),
                ..ClusterMetrics::default()
            };
            log = log.with_response(&metrics, 0);
        }
        let periods = log.problems.iter().map(|period| (period.start, period.end));
        assert_eq!(Vec::from_iter(periods), [(Some(1_000), Some(4_000))]);
    }
}
