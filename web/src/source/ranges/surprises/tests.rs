//! The test for omissions. It finds the surprises of random runs in the nodes' and clients' state,
//! and requires an English sentence that names each one and its cause. `claims` checks the converse.

mod claims;

use crate::source::ranges::link::Operation;
use crate::source::ranges::start::Preset;
use crate::source::ranges::state::State;
use crate::source::ranges::views::group_ids;
use raftwerk_core::rng::Rng;
use raftwerk_core::trace::Role;
use raftwerk_sim::Simulation;
use raftwerk_sim::ranges::{TICK, WRITER_CLIENTS};
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::view::{ClusterView, CommandView, NodeCondition, NodeView};
use std::collections::{BTreeMap, BTreeSet};

const DEFAULT_SEEDS: u64 = 12;
const TICKS: u64 = 400;
/// A request that nothing holds up takes less time than this.
const LONG_WAIT: u64 = 16 * TICK;

struct Run {
    seed: u64,
    state: State,
    /// Each group's state after every tick.
    views: BTreeMap<GroupId, Vec<ClusterView>>,
    /// Every sentence so far, with the cluster's time.
    feed: Vec<(u64, String)>,
    /// For each request, by group and start time: words for the obstacles that it has met.
    obstacles: BTreeMap<(GroupId, u64), BTreeSet<&'static str>>,
    /// The terms that have had a leader.
    won: BTreeSet<(GroupId, u64)>,
    /// The kinds of surprises that have occurred.
    kinds: BTreeSet<&'static str>,
}

fn nodes(view: &ClusterView) -> impl Iterator<Item = &NodeView> {
    view.nodes.iter().filter_map(|card| card.view.as_ref())
}

fn terms_with(view: &ClusterView, role: Role) -> BTreeSet<u64> {
    nodes(view)
        .filter(|node| node.role == role)
        .map(|node| node.term)
        .collect()
}

/// Words for what keeps a replica from serving a request.
fn obstacles(view: &ClusterView, replica: u64) -> Vec<&'static str> {
    let card = &view.nodes[replica as usize - 1];
    let node = card.view.as_ref().unwrap();
    let is_faulty = !view.cuts.is_empty()
        || view
            .nodes
            .iter()
            .any(|card| card.condition != NodeCondition::Up);
    let mut words = match card.condition {
        NodeCondition::Crashed => vec!["down", "not running"],
        NodeCondition::Frozen => vec!["frozen"],
        _ if node.role != Role::Leader || node.transfer.is_some() => vec!["leader"],
        _ => Vec::new(),
    };
    words.extend(is_faulty.then_some("majority"));
    words
}

impl Run {
    /// An action in its link encoding. Crashes favor nodes with unsynced state, which is rare.
    fn random_action(&self, rng: &mut Rng) -> Option<String> {
        let cluster = &self.state.cluster;
        for (group, views) in &self.views {
            if let Some(node) = nodes(views.last()?)
                .find(|node| node.vote != node.disk.vote || node.log.last > node.disk.durable)
                && rng.below(4) == 0
            {
                return Some(format!(
                    "x\t{}",
                    cluster.node_of(*group, ReplicaId(node.id))
                ));
            }
        }
        let node = rng.between(1, 6);
        let key = ["cap", "pin", "pin", "zoo"][rng.below(4) as usize];
        Some(match rng.below(150) {
            0..12 => format!("v\t{key}\t{}", self.state.tick),
            12..16 => format!("g\t{key}"),
            16 => format!("x\t{node}"),
            17 => format!("z\t{node}"),
            18..26 => format!("s\t{node}"),
            26..29 => format!("i\t{node}\t{}", rng.between(1, 6)),
            29..32 => "i".into(),
            32 => "p\torders\tp\tparts".into(),
            33 => "m\tparts\torders".into(),
            _ => return None,
        })
    }

    fn tick(&mut self, action: Option<String>) {
        match action {
            Some(action) => self
                .state
                .act_at(&Operation::try_from(action).unwrap(), 0)
                .unwrap(),
            None => assert!(self.state.step()),
        }
        assert_eq!(self.state.cluster.violation(), None, "seed {}", self.seed);
        let now = self.state.cluster.now();
        let facts = self
            .state
            .facts
            .iter()
            .filter(|(tick, _)| *tick == self.state.tick);
        let facts = Vec::from_iter(facts.map(|(_, fact)| fact.clone()));
        self.feed
            .extend(facts.iter().map(|fact| (now, fact.text())));
        let mut earlier = std::mem::take(&mut self.views);
        for group in Vec::from_iter(group_ids(&self.state.cluster)) {
            let mut views = earlier.remove(&group).unwrap_or_default();
            views.push(self.state.cluster.group(group).view(now));
            if let [.., before, after] = &views[..] {
                self.check_request(group, before, after);
                self.check_losses(group, before, after);
                self.check_elections(group, before, after);
            }
            self.views.insert(group, views);
        }
        for fact in facts {
            assert!(
                self.holds(&fact),
                "seed {}: {:?} is false, in {:#?}",
                self.seed,
                fact.text(),
                self.last_sentences()
            );
        }
    }

    fn last_sentences(&self) -> &[(u64, String)] {
        &self.feed[self.feed.len().saturating_sub(15)..]
    }

    /// Requires a sentence since a time that has all `subjects`, and after a colon, one of the `causes`.
    fn require(&mut self, kind: &'static str, since: u64, subjects: &[&str], causes: &[&str]) {
        self.kinds.insert(kind);
        let recent = self.feed.iter().filter(|(time, _)| *time >= since);
        let is_told = recent
            .filter_map(|(_, text)| text.split_once(": "))
            .any(|(what, reason)| {
                subjects.iter().all(|subject| what.contains(subject))
                    && causes.iter().any(|cause| reason.contains(cause))
            });
        let last = self.last_sentences();
        assert!(
            is_told,
            "seed {}, since {since}: {kind} {subjects:?}, because of one of {causes:?}, is not in {last:#?}",
            self.seed
        );
    }

    fn node_name(&self, group: GroupId, replica: u64) -> String {
        format!("S{}", self.state.cluster.node_of(group, ReplicaId(replica)))
    }

    fn check_request(&mut self, group: GroupId, before: &ClusterView, after: &ClusterView) {
        let client = WRITER_CLIENTS as usize - 1;
        let Some(old) = &before.clients[client].current else {
            // The first attempt goes to the newest leader, and may fail within its tick.
            if let Some(new) = &after.clients[client].current {
                let first = self.state.cluster.group(group).newest_leader().unwrap_or(1);
                self.obstacles.insert(
                    (group, new.started),
                    BTreeSet::from_iter(obstacles(after, first)),
                );
            }
            return;
        };
        let key = old.label.split('=').next().unwrap();
        // This leaves out background writes, and what remains of a request that has followed its key.
        if !["cap", "pin", "zoo"].contains(&key)
            || self.state.cluster.map().group_of(key.as_bytes()) != group
        {
            return;
        }
        let mut requests = self.state.requests.iter();
        if !requests
            .any(|request| request.group == group && request.operation.started == old.started)
        {
            return self.require(
                "followed",
                old.started,
                &[&old.label],
                &["no longer belongs"],
            );
        }
        let met = self.obstacles.entry((group, old.started)).or_default();
        met.extend(
            [before, after]
                .into_iter()
                .flat_map(|view| obstacles(view, old.node)),
        );
        met.extend(
            self.state
                .cluster
                .map()
                .migration
                .as_ref()
                .map(|_| "moving"),
        );
        let causes = Vec::from_iter(met.iter().copied());
        let client = &after.clients[client];
        let Some(new) = &client.current else {
            if client.done.last().unwrap().outcome.as_deref() != Some("ok") {
                self.require("failed", after.now, &["gives up", &old.label], &causes);
            }
            return;
        };
        let node = self.node_name(group, old.node);
        if new.node != old.node {
            self.require("retried", old.started, &["retries", &old.label], &causes);
            self.require("retried", old.started, &[&old.label], &[&node]);
        } else if after.now > old.started + LONG_WAIT {
            self.require("waits", old.started, &[&old.label], &causes);
        }
    }

    fn check_losses(&mut self, group: GroupId, before: &ClusterView, after: &ClusterView) {
        let map = self.state.cluster.map().clone();
        let name = map.name_of(group);
        for (old, card) in nodes(before).zip(&after.nodes) {
            if map
                .group(group)
                .is_some_and(|range| range.has_retired(ReplicaId(old.id)))
            {
                continue;
            }
            let new = card.view.as_ref().unwrap();
            let node = self.node_name(group, old.id);
            if (new.term, new.vote.is_some()) < (old.term, old.vote.is_some()) {
                self.require(
                    "forgot",
                    after.now,
                    &[&node, name, &format!("term {}", old.term)],
                    &["disk"],
                );
            }
            for entry in &old.log.entries {
                let Some(CommandView::Write(label)) = &entry.command else {
                    continue;
                };
                let term = match new
                    .log
                    .entries
                    .iter()
                    .find(|kept| kept.index == entry.index)
                {
                    None if entry.index <= new.log.last => {
                        self.state.cluster.group(group).committed_term(entry.index)
                    }
                    kept => kept.map(|kept| kept.term),
                };
                let (kind, cause) = match card.condition {
                    _ if term == Some(entry.term) => continue,
                    NodeCondition::Crashed => ("unsynced", "disk"),
                    _ => ("overwritten", "leader"),
                };
                self.require(kind, after.now, &[&node, name, label], &[cause]);
            }
        }
    }

    fn check_elections(&mut self, group: GroupId, before: &ClusterView, after: &ClusterView) {
        let name = self.state.cluster.map().name_of(group).to_string();
        self.won.extend(
            terms_with(after, Role::Leader)
                .into_iter()
                .map(|term| (group, term)),
        );
        for term in &terms_with(before, Role::Candidate) - &terms_with(after, Role::Candidate) {
            if !self.won.contains(&(group, term)) {
                let mut candidates = nodes(before)
                    .zip(&after.nodes)
                    .filter(|(old, _)| (old.role, old.term) == (Role::Candidate, term));
                let causes: &[&str] =
                    match candidates.any(|(_, card)| card.condition == NodeCondition::Crashed) {
                        true => &["crashed", "votes"],
                        false => &["majority", "log", "votes"],
                    };
                self.require(
                    "no winner",
                    after.now,
                    &[&name, "fails", &format!(" {term}")],
                    causes,
                );
            }
        }
    }
}

#[test]
fn every_surprise_is_explained_and_every_sentence_is_true() {
    let seeds = crate::model::claim_tests::seeds(DEFAULT_SEEDS);
    let starts =
        [Preset::Quiet, Preset::Quiet, Preset::FiveNodes].map(|preset| State::new(None, preset));
    let mut kinds = BTreeSet::new();
    for seed in seeds.clone() {
        let mut rng = Rng::new(seed);
        let mut run = Run {
            seed,
            state: starts[seed as usize % starts.len()].clone(),
            views: BTreeMap::new(),
            feed: Vec::new(),
            obstacles: BTreeMap::new(),
            won: BTreeSet::new(),
            kinds,
        };
        // The first action needs a state to be compared with.
        run.tick(None);
        for _ in 0..TICKS {
            run.tick(run.random_action(&mut rng));
        }
        kinds = run.kinds;
    }
    if seeds.count() as u64 >= DEFAULT_SEEDS {
        for kind in [
            "waits",
            "retried",
            "failed",
            "unsynced",
            "overwritten",
            "forgot",
            "no winner",
        ] {
            assert!(kinds.contains(kind), "no run has the surprise {kind:?}");
        }
    }
}
