//! Checks the page's account against a simulated cluster, whose reports arrive late or never.

mod claims;

use super::*;
use crate::model::live::Status;
use crate::model::live::episodes::Change;
use crate::model::live::headline::{Circumstances, Headline};
use crate::model::names::MemberNames;
use crate::model::periods::Phase;
use crate::source::live::aggregator::Aggregator;
use crate::source::live::health::{Health, headline_metrics};
use crate::source::live::outages::MAX_SILENCE;
use crate::source::live::stats::CachedStats;
use raftwerk_sim::{Action, History, Op, Purpose, Setup, Stream};
use raftwerk_wire::metrics::ClusterMetrics;
use raftwerk_wire::observe::{Chaos, Report, ReportKind};
use raftwerk_wire::view::ClusterView;
use std::assert_matches;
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
    /// The only node that the page can reach. Cuts are then a packet filter, which no node reports.
    tunnel: Option<u64>,
    writes_per_tick: u64,
    metrics: ClusterMetrics,
    record: claims::Record,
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
            tunnel: None,
            writes_per_tick: 0,
            metrics: ClusterMetrics::default(),
            record: claims::Record::default(),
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

    /// These metrics predate every fault of a node or link.
    fn cached(&self) -> CachedStats {
        let mut cached = CachedStats::default();
        cached.stats = Some(self.metrics.clone());
        cached
    }

    fn headline(&self, state: &State) -> Headline {
        state.headline(&Circumstances {
            metrics: headline_metrics(state, self.now, &self.cached(), None),
            ..Circumstances::default()
        })
    }

    /// Opens the page again, if a node serves it. It then knows nothing of the past.
    fn reload(&mut self) {
        let mut cards = self.truth().nodes.into_iter();
        let serving = cards.find(|card| {
            card.condition == NodeCondition::Up && self.tunnel.is_none_or(|relay| relay == card.id)
        });
        let Some(view) = serving.and_then(|card| card.view) else {
            return;
        };
        self.aggregator = Aggregator::new(self.now);
        self.late.clear();
        let report = Report {
            node: view.id,
            boot: self.boots.get(&view.id).copied().unwrap_or(0),
            number: 0,
            clock: view.clock,
            kind: ReportKind::View(Box::new(view)),
        };
        self.aggregator.on_report(self.now, report);
    }

    fn write(&mut self) {
        let truth = self.truth();
        let idle = truth.clients.iter().find(|client| client.current.is_none());
        if let Some((client, leader)) = idle.zip(crate::model::nodes::newest_leader(&truth)) {
            let op = Op::Put {
                key: "x".to_string(),
                value: self.now.to_string(),
            };
            let request = Action::Request {
                client: client.id,
                node: leader.id,
                op,
            };
            self.cluster.act(request, self.now).unwrap();
        }
    }

    fn random_fault(&mut self) -> Action {
        let truth = self.truth();
        let card = &truth.nodes[self.random.below(truth.nodes.len() as u64) as usize];
        match (card.condition, self.random.below(4)) {
            (NodeCondition::Crashed, _) => Action::Restart(card.id),
            (NodeCondition::Frozen, _) => Action::Thaw(card.id),
            (_, 0) if truth.cuts.is_empty() => Action::Isolate(card.id),
            (_, 0) => Action::Heal,
            (_, 1) => Action::Freeze(card.id),
            _ => Action::Crash(card.id),
        }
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
            let end = self.now + TICK;
            for _ in 0..self.writes_per_tick {
                self.write();
                self.now += TICK / self.writes_per_tick;
                self.cluster.run_until(self.now, u64::MAX);
            }
            self.now = end;
            self.cluster.run_until(self.now, u64::MAX);
            self.observe();
            self.check_agreement();
            self.check_claims();
        }
    }

    fn observe(&mut self) {
        let truth = self.truth();
        for report in self.late.drain(..) {
            self.aggregator.on_report(self.now, report);
        }
        let mut running = Vec::new();
        let is_relayed = |node: u64| {
            self.tunnel.is_none_or(|relay| {
                crate::model::nodes::condition(&truth, relay) == NodeCondition::Up
                    && !truth.cuts.contains(&(node, relay))
            })
        };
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
                .filter(|cut| cut.0 == node && self.tunnel.is_none())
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
                    _ if self.blocked == Some(node) || !is_relayed(node) => {}
                    0 => {}
                    1 | 2 => self.late.push(report),
                    _ => self.aggregator.on_report(self.now, report),
                }
            }
        }
        if let Some(&serving) = running
            .iter()
            .find(|id| self.tunnel.is_none_or(|relay| relay == **id))
        {
            let ids = truth.nodes.iter().map(|card| card.id);
            let disconnected =
                ids.filter(|id| !running.contains(id) || truth.cuts.contains(&(serving, *id)));
            self.aggregator.discover_members(serving);
            self.aggregator.on_disconnected_peers(
                self.now + 1_000,
                serving,
                &Vec::from_iter(disconnected),
            );
        }
    }

    /// Header, headline, stage, feed and timeline agree, and call only nodes down that have failed.
    fn check_agreement(&self) {
        let journal = self.journal();
        let state = self.state();
        let status = state.status();
        let headline = self.headline(&state);
        let labels = journal.labels(self.now + TICK / 2);
        let episodes = journal.episodes(u64::MAX);
        let phase = journal.periods(0).last().unwrap().phase;
        assert_eq!(
            headline.title.starts_with("No majority:"),
            phase == Phase::NoMajority
        );
        assert_eq!(
            headline.title.starts_with("No majority here:"),
            phase == Phase::NoMajorityHere
        );
        if state.members.is_empty() {
            return;
        }
        let (header, _) = Health::of_state(&state, self.now, &self.cached());
        assert_eq!(
            header == Health::NoMajority,
            headline.title.starts_with("No majority")
        );
        assert_eq!(
            header == Health::NoLeader,
            headline.title == Health::NoLeader.name()
        );
        if header == Health::Healthy {
            assert_matches!(phase, Phase::Led { .. });
            assert!(headline.remedy.is_empty());
            assert!(
                labels.values().all(|label| label.status.is_none()),
                "{labels:?}"
            );
        }
        assert!(header != Health::NoMajority || !headline.remedy.is_empty());
        for member in &state.members {
            let label = &labels[&member.id];
            assert_eq!(
                label.leads && member.condition == Condition::Up && header != Health::Critical,
                headline.title.contains(&format!("S{} leads", member.id))
            );
            assert_eq!(
                label.leads,
                matches!(phase, Phase::Led { leader, .. } if leader == member.id)
            );
            let name = label.status.as_ref().map(|status| status.0);
            let is_out = matches!(name, Some("down" | "unreachable"));
            let last = episodes.iter().rfind(|episode| {
                episode.change != Change::Cut && episode.nodes.contains(&member.id)
            });
            // The feed has no row for an outage that began before the page was opened.
            let has_been_up =
                |(_, old): &(u64, State)| old.condition(member.id) == Some(Condition::Up);
            if member.condition != Condition::NoContact && journal.0.iter().any(has_been_up) {
                assert_eq!(
                    is_out,
                    last.is_some_and(|episode| episode.is_fault()),
                    "{episodes:?}"
                );
            }
            if is_out && self.tunnel.is_none() {
                assert!(self.failed_at[&member.id] + MAX_SILENCE > self.now);
            }
            if is_out {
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
            && journal
                .0
                .iter()
                .any(|(_, old)| matches!(old.status(), Status::Led { term: old, .. } if old < term))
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
        let ids = state.members.iter().map(|member| member.id);
        let is_out = |id: &u64| {
            matches!(
                state.condition(*id),
                Some(Condition::Down | Condition::Unreachable)
            )
        };
        assert_eq!(Vec::from_iter(ids.filter(is_out)), down);
        let leader = crate::model::nodes::newest_leader(&truth);
        match leader {
            Some(node) => assert_eq!(
                state.status(),
                Status::Led {
                    leader: node.id,
                    term: node.term
                }
            ),
            None => assert_matches!(state.status(), Status::NoMajority | Status::NoMajorityHere),
        }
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
            let action = page.random_fault();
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
        .on_disconnected_peers(page.now + 1_000, 1, &[2]);
    assert_eq!(page.state().nodes(Condition::Unreachable), [2]);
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
