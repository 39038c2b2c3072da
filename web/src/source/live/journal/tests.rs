//! Checks the page's account against a simulated cluster, whose reports arrive late or never.

use super::*;
use crate::model::live::Status;
use crate::model::live::episodes::Change;
use crate::model::names::MemberNames;
use crate::model::periods::Phase;
use crate::source::live::aggregator::Aggregator;
use crate::source::live::health::Health;
use crate::source::live::stats::CachedStats;
use raftwerk_sim::{Action, History, Purpose, Setup, Stream};
use raftwerk_wire::metrics::ClusterMetrics;
use raftwerk_wire::observe::{Chaos, Report, ReportKind};
use raftwerk_wire::view::ClusterView;
use std::collections::BTreeMap;

const TICK: u64 = 200_000;
/// After this many ticks, the page must know the truth.
const SETTLED: u64 = 35;

struct Page {
    cluster: History,
    aggregator: Aggregator,
    random: Stream,
    now: u64,
    boots: BTreeMap<u64, u64>,
    /// The reports that are on their way.
    late: Vec<Report>,
    /// A node whose stream does not work.
    blocked: Option<u64>,
    /// When each node was last not running.
    failed_at: BTreeMap<u64, u64>,
}

impl Page {
    fn open(nodes: u64, seed: u64) -> Page {
        let mut page = Page {
            cluster: History::new(Setup::playground(nodes, seed)),
            aggregator: Aggregator::default(),
            random: Stream::new(seed, Purpose::Profile, 0),
            now: 0,
            boots: BTreeMap::new(),
            late: Vec::new(),
            blocked: None,
            failed_at: BTreeMap::new(),
        };
        page.run(10);
        page
    }

    fn truth(&self) -> ClusterView {
        self.cluster.view(self.now)
    }

    fn journal(&self) -> Journal {
        build(
            self.aggregator.history(),
            &Replicas::default(),
            self.now + TICK / 2,
        )
    }

    fn state(&self) -> State {
        self.journal().at(u64::MAX).1
    }

    fn act(&mut self, action: Action, ticks: u64) {
        if let Action::Restart(id) = action {
            *self.boots.entry(id).or_default() += 1;
        }
        self.cluster.act(action, self.now).unwrap();
        self.run(ticks);
    }

    fn run(&mut self, ticks: u64) {
        for _ in 0..ticks {
            self.now += TICK;
            self.cluster.run_until(self.now, u64::MAX);
            self.observe();
            self.check_agreement();
        }
    }

    fn observe(&mut self) {
        let truth = self.truth();
        for report in self.late.drain(..) {
            self.aggregator.on_report(self.now, report);
        }
        let mut running = Vec::new();
        for card in &truth.nodes {
            let node = card.id;
            if card.condition == NodeCondition::Crashed || self.blocked == Some(node) {
                self.aggregator.on_stream_closed(self.now, node);
            }
            if card.condition != NodeCondition::Up {
                self.failed_at.insert(node, self.now);
                continue;
            }
            running.push(node);
            let view = card.view.clone().unwrap();
            let clock = view.clock;
            let boot = self.boots.get(&node).copied().unwrap_or(0);
            let to = truth
                .cuts
                .iter()
                .filter(|cut| cut.0 == node)
                .map(|cut| cut.1)
                .collect();
            let fate = self.random.below(6);
            for kind in [ReportKind::View(Box::new(view)), ReportKind::Cuts { to }] {
                let report = Report {
                    node,
                    boot,
                    number: 0,
                    clock,
                    kind,
                };
                match fate {
                    _ if self.blocked == Some(node) => {}
                    0 => {}
                    1 | 2 => self.late.push(report),
                    _ => self.aggregator.on_report(self.now, report),
                }
            }
        }
        if let Some(&serving) = running.first() {
            let ids = truth.nodes.iter().map(|card| card.id);
            let disconnected =
                ids.filter(|id| !running.contains(id) || truth.cuts.contains(&(serving, *id)));
            self.aggregator.discover_members(serving);
            self.aggregator
                .on_disconnected_peers(self.now + 1_000, &Vec::from_iter(disconnected));
        }
    }

    /// Header, headline, stage, feed and timeline agree, and blame only nodes that have failed.
    fn check_agreement(&self) {
        let journal = self.journal();
        let state = self.state();
        let status = state.status();
        let headline = state.headline(None, false);
        let labels = journal.labels(self.now + TICK / 2);
        let episodes = journal.episodes(u64::MAX);
        let phase = journal.periods(0).last().unwrap().phase;
        assert_eq!(
            headline.title.starts_with("No majority"),
            phase == Phase::NoMajority
        );
        // These metrics predate every fault.
        let mut cached = CachedStats::default();
        cached.stats = Some(ClusterMetrics::default());
        let (header, _) = Health::of_state(&state, self.now, &cached);
        assert_eq!(header == Health::NoMajority, phase == Phase::NoMajority);
        assert_eq!(
            header == Health::NoLeader,
            headline.title == Health::NoLeader.name()
        );
        if header == Health::Healthy {
            assert!(matches!(phase, Phase::Led { .. }) && headline.remedy.is_empty());
            assert!(
                labels.values().all(|label| label.status.is_none()),
                "{labels:?}"
            );
        }
        assert!(status != Status::NoMajority || !headline.remedy.is_empty());
        for member in &state.members {
            let label = &labels[&member.id];
            assert_eq!(
                label.leads && member.condition == Condition::Up,
                headline.title.starts_with(&format!("S{} leads", member.id))
            );
            assert_eq!(
                label.leads,
                matches!(phase, Phase::Led { leader, .. } if leader == member.id)
            );
            let is_down = label
                .status
                .as_ref()
                .is_some_and(|status| status.0 == "down");
            let last = episodes.iter().rfind(|episode| {
                episode.change != Change::Cut && episode.nodes.contains(&member.id)
            });
            if member.condition != Condition::NoContact {
                assert_eq!(
                    is_down,
                    last.is_some_and(|episode| episode.is_fault()),
                    "{episodes:?}"
                );
            }
            if is_down {
                assert!(self.failed_at[&member.id] + MAX_SILENCE > self.now);
                assert!(
                    format!("{} {}", headline.title, headline.detail)
                        .contains(&format!("S{}", member.id))
                        || status == Status::NoContact
                );
            }
        }
        if let Status::Led {
            term: term @ 3.., ..
        } = status
        {
            assert!(
                episodes.iter().any(|episode| episode.term() >= Some(term)),
                "{episodes:?}"
            );
        }
    }

    fn check_truth(&self) {
        let truth = self.truth();
        let state = self.state();
        let (up, down): (Vec<u64>, Vec<u64>) = truth
            .nodes
            .iter()
            .map(|card| card.id)
            .partition(|id| self.failed_at.get(id) != Some(&self.now));
        assert_eq!(state.nodes(Condition::Up), up);
        if up.is_empty() {
            return assert_eq!(state.status(), Status::NoContact);
        }
        assert_eq!(state.nodes(Condition::Down), down);
        let leader = crate::model::nodes::newest_leader(&truth);
        let expected = leader.map_or(Status::NoMajority, |node| Status::Led {
            leader: node.id,
            term: node.term,
        });
        assert_eq!(state.status(), expected);
    }

    /// The last `count` rows of the feed, without their numbers.
    fn rows(&self, count: usize, requested: &[(u64, Chaos)]) -> Vec<String> {
        let episodes = self.journal().episodes(u64::MAX);
        let last = episodes[episodes.len() - count..].iter();
        let sentences =
            last.map(|episode| episode.sentence(&MemberNames::default(), requested, None));
        sentences
            .map(|text| {
                text.replace(|c: char| c.is_ascii_digit() || c == '.', "")
                    .replace("  ", " ")
                    .trim()
                    .to_string()
            })
            .collect()
    }
}

#[test]
fn random_faults_have_one_true_account() {
    for seed in 0..12 {
        println!("seed {seed}");
        let nodes = [3, 3, 5][seed as usize % 3];
        let mut page = Page::open(nodes, seed);
        for _ in 0..12 {
            let truth = page.truth();
            let card = &truth.nodes[page.random.below(nodes) as usize];
            let action = match (card.condition, page.random.below(4)) {
                (NodeCondition::Crashed, _) => Action::Restart(card.id),
                (NodeCondition::Frozen, _) => Action::Thaw(card.id),
                (_, 0) if truth.cuts.is_empty() => Action::Isolate(card.id),
                (_, 0) => Action::Heal,
                (_, 1) => Action::Freeze(card.id),
                _ => Action::Crash(card.id),
            };
            let ticks = [1, 4, SETTLED][page.random.below(3) as usize];
            page.act(action, ticks);
            if ticks == SETTLED {
                page.check_truth();
            }
        }
    }
}

#[test]
fn a_restart_of_all_nodes_is_told_with_its_length() {
    let mut page = Page::open(3, 1);
    let first = page.state().leader().unwrap();
    let order = [first, first % 3 + 1, (first + 1) % 3 + 1];
    for action in [order.map(Action::Crash), order.map(Action::Restart)].concat() {
        page.act(action, 15);
    }
    let expected = [
        "S went down, and S took over in term",
        "S went down, so the cluster lost its majority",
        "S went down",
        "S came back after s",
        "S came back after s, and S leads term",
        "S came back after s",
    ];
    assert_eq!(page.rows(6, &[]), expected);
}

#[test]
fn a_partition_names_who_caused_it() {
    let mut page = Page::open(3, 1);
    let leader = page.state().leader().unwrap();
    let requested = [(
        page.now,
        Chaos::Partition {
            groups: vec![vec![leader]],
        },
    )];
    page.act(Action::Isolate(leader), SETTLED);
    page.act(Action::Heal, 10);
    assert_eq!(
        page.rows(2, &requested),
        [
            "You cut off S, and S took over in term",
            "The network healed after s"
        ]
    );
}

#[test]
fn a_node_whose_stream_alone_fails_is_not_down() {
    let mut page = Page::open(3, 1);
    let leader = page.state().leader();
    page.blocked = leader;
    page.run(SETTLED);
    assert_eq!(
        page.state().nodes(Condition::NoContact),
        Vec::from_iter(leader)
    );
    assert_eq!(page.state().leader(), leader);
}

#[test]
fn an_isolated_witness_leaves_no_outage() {
    let mut page = Page::open(3, 1);
    page.aggregator.on_stream_closed(page.now, 2);
    page.aggregator
        .on_disconnected_peers(page.now + 1_000, &[2]);
    assert_eq!(page.state().nodes(Condition::Down), [2]);
    page.aggregator.on_move(page.now);
    page.failed_at.insert(2, page.now);
    page.run(5);
    assert!(
        page.journal()
            .episodes(u64::MAX)
            .iter()
            .all(|episode| !episode.is_fault())
    );
}
