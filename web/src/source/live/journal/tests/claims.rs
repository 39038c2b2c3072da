//! Checks what the page claims against what really happened, also when it sees only a part of that.

use super::*;
use crate::source::live::health_log::HealthLog;
use crate::source::live::logs::{aligned_view, paced_view};
use raftwerk_core::trace::Role;
use raftwerk_wire::client::health::{HealthProblem, Severity};
use raftwerk_wire::metrics::{Outage, RangeMetrics};
use raftwerk_wire::view::NodeView;
use std::ops::Range;
use std::rc::Rc;

/// What really happened.
#[derive(Default)]
pub struct Record {
    /// Each node's periods without a process.
    crashes: Vec<(u64, Range<u64>)>,
    /// The highest index that each node has had.
    longest_logs: BTreeMap<u64, u64>,
    /// In how many ticks the reports, as they arrived, contradicted each other.
    skewed_ticks: u64,
}

impl Record {
    fn update(&mut self, truth: &ClusterView, now: u64) {
        for card in &truth.nodes {
            let longest = self.longest_logs.entry(card.id).or_default();
            *longest = card
                .view
                .as_ref()
                .map_or(0, |view| view.log.last)
                .max(*longest);
            if card.condition == NodeCondition::Crashed {
                let mut crashes = self.crashes.iter_mut();
                match crashes.rfind(|(id, period)| *id == card.id && period.end + TICK == now) {
                    Some((_, period)) => period.end = now,
                    None => self.crashes.push((card.id, now..now)),
                }
            }
        }
    }
}

/// Whether a follower is ahead of its leader, or the leader has committed what no majority has.
fn is_forbidden(view: &ClusterView) -> bool {
    let nodes = || view.nodes.iter().filter_map(|card| card.view.as_ref());
    let running = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    let mut leaders = running
        .filter_map(|card| card.view.as_ref())
        .filter(|node| node.role == Role::Leader);
    leaders.any(|leader| {
        let is_ahead = |node: &NodeView| {
            node.term == leader.term && node.commit > leader.commit
                || node.log.last_term == leader.term && node.log.last > leader.log.last
        };
        let lacking = nodes().filter(|node| node.log.last < leader.commit);
        nodes()
            .filter(|node| node.term <= leader.term)
            .any(is_ahead)
            || 2 * lacking.count() > leader.voters.len()
    })
}

impl Page {
    pub(super) fn check_claims(&mut self) {
        self.record.update(&self.truth(), self.now);
        self.check_outages();
        self.check_promise();
        let now = self.now + TICK / 2;
        self.record.skewed_ticks += u64::from(is_forbidden(&self.aggregator.view(now, true)));
        for view in [
            aligned_view(&self.aggregator, now, true),
            paced_view(&self.aggregator, now),
        ] {
            assert!(!is_forbidden(&view), "{:?}", view.nodes);
            for node in view.nodes.iter().filter_map(|card| card.view.as_ref()) {
                assert!(
                    node.log.last <= self.record.longest_logs[&node.id],
                    "lag is hidden"
                );
            }
        }
    }

    /// Only a process that ended went down, and no outage is told as shorter than it was.
    fn check_outages(&self) {
        for episode in self.journal().episodes(u64::MAX) {
            for node in &episode.nodes {
                let crashes = self.record.crashes.iter().filter(|(id, _)| id == node);
                let mut crashes = crashes.map(|(_, period)| period);
                if episode.change == Change::Down {
                    assert!(
                        crashes.any(|crash| crash.end + TICK >= episode.at),
                        "{episode:?}"
                    );
                } else if let (Change::Back, Some(length)) = (episode.change, episode.length) {
                    let told = episode.at - length..episode.at;
                    let mut ended = crashes.filter(|crash| told.contains(&crash.end));
                    assert!(
                        ended.all(|crash| told.start <= crash.start + MAX_SILENCE),
                        "{episode:?}"
                    );
                }
            }
        }
    }

    /// A critical problem is the headline, and a promise says which range it is about.
    fn check_promise(&self) {
        let state = self.state();
        if state.members.is_empty() {
            return;
        }
        let Headline {
            title,
            detail,
            remedy,
        } = self.headline(&state);
        let promises = detail.contains("continue if") || detail.contains("no voter to spare");
        assert!(
            !promises || self.metrics.ranges.len() < 2 || detail.contains("Writes to main"),
            "{detail}"
        );
        let Some(problem) = self.metrics.problems.first() else {
            return;
        };
        assert!(!promises, "{detail}");
        if state.leader().is_some() && problem.severity == Severity::Critical {
            assert_eq!(title, problem.message);
            assert_eq!(remedy, problem.remedy.replace('`', ""));
        } else if state.leader().is_some()
            && state.nodes(Condition::Up).len() == state.members.len()
            && !state.has_fault()
        {
            assert!(
                detail.contains(&problem.message) && remedy == problem.remedy,
                "{detail}"
            );
        }
    }

    fn randomize_metrics(&mut self) {
        let problem = match self.random.below(8) {
            0 => Some(HealthProblem::nospace_alarm(None)),
            1 => Some(Severity::Critical.problem(
                "range_unavailable",
                "Range users has no leader",
                "Start it.",
            )),
            2 => Some(Severity::Degraded.problem("disk_full", "A disk is full", "Free it.")),
            3 => Some(Severity::Warning.problem("fsync_slow", "A disk is slow", "Check it.")),
            _ => None,
        };
        self.metrics.problems = Vec::from_iter(problem);
        self.metrics.ranges = vec![RangeMetrics::default(); 1 + self.random.below(2) as usize];
    }
}

#[test]
fn a_partial_view_of_a_busy_cluster_makes_no_false_claim() {
    let mut skewed_ticks = 0;
    // In seeds 4, 9 and 13, a new leader's first commit is reported before its followers' new term.
    for seed in 0..14 {
        println!("seed {seed}");
        let nodes = [3, 3, 5][seed as usize % 3];
        let mut page = Page::open(nodes, seed);
        page.tunnel = (seed % 2 == 0).then(|| 1 + page.random.below(nodes));
        page.writes_per_tick = 1;
        for _ in 0..10 {
            page.randomize_metrics();
            let action = page.random_fault();
            let ticks = [1, 4, SETTLED][page.random.below(3) as usize];
            page.act(action, ticks);
            if page.random.below(4) == 0 {
                page.reload();
                page.run(SETTLED);
            }
        }
        skewed_ticks += page.record.skewed_ticks;
    }
    assert!(skewed_ticks > 20, "{skewed_ticks}");
}

#[test]
fn the_logs_of_a_busy_cluster_change_once_a_second() {
    let mut page = Page::open(3, 1);
    page.writes_per_tick = 2;
    page.run(15);
    let mut commits = Vec::new();
    let mut reported = Vec::new();
    for _ in 0..25 {
        page.run(1);
        commits.push(paced_view(&page.aggregator, page.now + TICK / 2).committed);
        reported.push(aligned_view(&page.aggregator, page.now + TICK / 2, false).committed);
    }
    commits.dedup();
    reported.dedup();
    assert!(
        (5..=7).contains(&commits.len()) && reported.len() > 12,
        "{commits:?} {reported:?}"
    );
}

#[test]
fn an_isolated_node_blames_nobody_and_is_named_afterward() {
    let mut page = Page::open(3, 1);
    let node = page.state().leader().unwrap() % 3 + 1;
    page.tunnel = Some(node);
    let start = page.now;
    page.act(Action::Isolate(node), SETTLED);
    let title = page.headline(&page.state()).title;
    assert!(
        title.starts_with(&format!("No majority here: S{node} cannot reach S")),
        "{title}"
    );
    let outage = Outage {
        node,
        peer: None,
        start,
        end: Some(page.now),
    };
    page.act(Action::Heal, 10);
    assert_eq!(
        page.rows(3, &[])[0],
        "S and S became unreachable, so there was no majority here"
    );

    // The others now report that they never lost each other.
    page.aggregator.set_health(Rc::new(HealthLog {
        outages: Some(vec![outage]),
        ..HealthLog::default()
    }));
    assert_eq!(page.journal().episodes(u64::MAX).len(), 2);
    assert_eq!(
        page.rows(2, &[]),
        ["S was cut off", "The network healed after s"]
    );
    let periods = page.journal().periods(0);
    assert!(
        periods
            .iter()
            .all(|period| !matches!(period.phase, Phase::NoMajority | Phase::NoMajorityHere))
    );
}

#[test]
fn a_leader_that_another_follower_hears_is_not_unreachable() {
    let mut page = Page::open(3, 1);
    let leader = page.state().leader().unwrap();
    let node = leader % 3 + 1;
    page.tunnel = Some(node);
    page.act(
        Action::Cut {
            from: leader,
            to: node,
        },
        0,
    );
    page.act(
        Action::Cut {
            from: node,
            to: leader,
        },
        SETTLED,
    );
    assert_eq!(page.state().condition(leader), Some(Condition::NoContact));
    assert_eq!(page.state().leader(), Some(leader));
}

#[test]
fn an_outage_from_before_the_page_has_no_date_and_no_length() {
    let mut page = Page::open(3, 1);
    for action in [Action::Crash(1), Action::Crash(3)] {
        page.act(action, SETTLED);
    }
    page.reload();
    page.run(SETTLED);
    for action in [Action::Restart(1), Action::Restart(3)] {
        page.act(action, 15);
    }
    assert_eq!(page.journal().episodes(u64::MAX).len(), 2);
    assert_eq!(
        page.rows(2, &[]),
        ["S came back, and S leads term", "S came back"]
    );
}
