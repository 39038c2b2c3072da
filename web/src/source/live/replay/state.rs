//! The state of the cluster during a replay: each node's last recorded state, updated by its events.

use super::order::{RecordedStep, StepKind};
use raftwerk_core::LogId;
use raftwerk_core::trace::{Event, Kind, Pace};
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::partitions::find_partitions;
use raftwerk_wire::recording::update;
use raftwerk_wire::view::{
    ClusterView, EntryView, LogView, NodeCard, NodeCondition, NodeView, PeerView, SHOWN_ENTRIES,
    StoreView, VoteView,
};
use std::collections::{BTreeMap, BTreeSet};

/// The most nodes on the stage.
const MAX_NODES: usize = 32;

/// Log entries and stores, collected from all states in a recording. Events refer to them only by
/// index.
#[derive(Default)]
pub struct RecordedData {
    /// Each entry and the IDs of the nodes that had it, keyed by (index, term).
    entries: BTreeMap<(u64, u64), (EntryView, BTreeSet<u64>)>,
    /// Stores by applied index, at which all replicas are identical.
    stores: BTreeMap<u64, StoreView>,
}

impl RecordedData {
    pub fn of(steps: &[RecordedStep]) -> RecordedData {
        let mut recorded_data = RecordedData::default();
        for step in steps {
            if let Some(ReportKind::View(view)) = step.report() {
                for entry in &view.log.entries {
                    recorded_data.add(step.node, entry.clone());
                }
                recorded_data
                    .stores
                    .insert(view.applied, view.store.clone());
            }
        }
        // An entry that no recorded state contains is known only by its index and term.
        for event in steps.iter().filter_map(RecordedStep::event) {
            let (id, kind) = match event.kind {
                Kind::AppendedNoop { id } => (id, "noop"),
                Kind::AppendedCommand { id, .. } => (id, "command"),
                _ => continue,
            };
            let placeholder = EntryView {
                index: id.index.0,
                term: id.term.0,
                kind: kind.to_string(),
                text: "\u{2026}".to_string(),
                ..EntryView::default()
            };
            recorded_data.add(event.node.0, placeholder);
        }
        recorded_data
    }

    fn add(&mut self, node: u64, entry: EntryView) {
        let known = self.entries.entry((entry.index, entry.term));
        known.or_insert((entry, BTreeSet::new())).1.insert(node);
    }

    /// The entry at `index` in the log of `leader` during `term`, if it is known.
    pub fn entry(&self, leader: u64, index: u64, term: u64) -> Option<&EntryView> {
        let mut known = self.entries.range((index, 0)..=(index, term));
        // Only the leader creates entries of its own term. An entry of an earlier term counts only
        // if it was seen in the leader's log, because other nodes may hold conflicting entries.
        let held = known.rfind(|((_, entry_term), (_, holders))| {
            *entry_term == term || holders.contains(&leader)
        });
        held.map(|(_, (entry, _))| entry)
    }
}

#[derive(Clone, Default)]
struct NodeState {
    boot: u64,
    /// The process state that the supervisor reported.
    process: NodeCondition,
    view: Option<NodeView>,
    /// The time of the node's last report, on the recording's common clock.
    reported_at: i64,
    cuts: Vec<u64>,
}

impl NodeState {
    fn condition(&self) -> NodeCondition {
        match self.process {
            NodeCondition::Up if self.view.is_none() => NodeCondition::Unknown,
            condition => condition,
        }
    }

    /// The age of `view` at `now`. A running node's view is current, because it reports each change.
    fn age(&self, now: i64) -> u64 {
        if self.view.is_none() || self.process == NodeCondition::Up {
            return 0;
        }
        now.abs_diff(self.reported_at)
    }
}

#[derive(Clone)]
pub struct ClusterState {
    nodes: BTreeMap<u64, NodeState>,
    /// The time of the last applied step.
    now: i64,
}

impl ClusterState {
    /// Every node that has a step or is a member, in an unknown state.
    pub fn with_nodes_of(steps: &[RecordedStep]) -> ClusterState {
        let mut ids = BTreeSet::new();
        for step in steps {
            ids.insert(step.node);
            if let Some(ReportKind::View(view)) = step.report() {
                ids.extend(
                    view.voters
                        .iter()
                        .chain(&view.outgoing)
                        .chain(&view.learners),
                );
            }
        }
        let nodes = ids.into_iter().take(MAX_NODES);
        ClusterState {
            nodes: nodes.map(|id| (id, NodeState::default())).collect(),
            now: 0,
        }
    }

    pub fn node_ids(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    pub fn condition(&self, node: u64) -> NodeCondition {
        let node = self.nodes.get(&node);
        node.map_or(NodeCondition::Unknown, NodeState::condition)
    }

    /// The last log index that a node has on disk, if its state is known.
    pub fn durable_index(&self, node: u64) -> Option<u64> {
        Some(self.nodes.get(&node)?.view.as_ref()?.disk.durable)
    }

    pub fn is_cut(&self, from: u64, to: u64) -> bool {
        self.nodes
            .get(&from)
            .is_some_and(|node| node.cuts.contains(&to))
    }

    /// Updates the state of the step's node.
    pub fn apply(&mut self, step: &RecordedStep, recorded_data: &RecordedData) {
        self.now = step.time;
        let Some(node) = self.nodes.get_mut(&step.node) else {
            return;
        };
        if let StepKind::Condition(condition) = step.kind {
            node.process = condition;
            // Injected link cuts exist only in a node's memory, so a crash removes them.
            if condition == NodeCondition::Crashed {
                node.cuts.clear();
            }
            return;
        }
        let has_restarted = node.boot != step.boot;
        node.boot = step.boot;
        node.reported_at = step.time;
        if has_restarted {
            node.cuts.clear();
        }
        match &step.kind {
            StepKind::Cuts(peers) => node.cuts.clone_from(peers),
            StepKind::Report(ReportKind::View(view)) => node.view = Some(NodeView::clone(view)),
            StepKind::Report(ReportKind::Event(event)) => {
                let view = node.view.get_or_insert_default();
                view.id = step.node;
                update(view, &event.event);
                apply_election(view, &event.event);
                apply_replication(view, &event.event, recorded_data);
            }
            _ => {}
        }
    }

    pub fn into_view(self) -> ClusterView {
        let ids = self.node_ids();
        let links = self.nodes.iter().flat_map(|(from, node)| {
            let peers = node.cuts.iter().filter(|to| ids.contains(to));
            peers.map(move |to| (*from, *to))
        });
        let cuts = Vec::from_iter(links);
        let running = ids
            .iter()
            .filter(|id| self.condition(**id) == NodeCondition::Up);
        let running = Vec::from_iter(running.copied());
        let views = || self.nodes.values().filter_map(|node| node.view.as_ref());
        // Take the voters from the most advanced node. A state that was derived from events alone
        // lists no voters, so it ranks last.
        let newest = views().max_by_key(|view| (!view.voters.is_empty(), view.term, view.commit));
        let groups = find_partitions(
            &ids,
            &cuts,
            newest.map_or(&[], |view| &view.voters),
            &running,
        );
        let committed = views().map(|view| view.commit).max().unwrap_or(0);
        let card = |(id, node): (u64, NodeState)| NodeCard {
            id,
            condition: node.condition(),
            age: node.age(self.now),
            view: node.view,
            last_event: None,
        };
        ClusterView {
            nodes: self.nodes.into_iter().map(card).collect(),
            cuts,
            groups,
            committed,
            ..ClusterView::default()
        }
    }
}

/// Updates a node's vote, vote tally and peer list from an election event.
fn apply_election(view: &mut NodeView, event: &Event) {
    let own_id = view.id;
    match event.kind {
        Kind::StartedPreVote { .. } | Kind::StartedElection { .. } => {
            let vote = |&node: &u64| VoteView {
                node,
                granted: (node == own_id).then_some(true),
            };
            view.votes = view.voters.iter().map(vote).collect();
            if matches!(event.kind, Kind::StartedElection { .. }) {
                view.vote = Some(own_id);
            }
        }
        Kind::CountedVote { from, granted, .. } => {
            if let Some(vote) = view.votes.iter_mut().find(|vote| vote.node == from.0) {
                vote.granted = Some(granted);
            }
        }
        Kind::GrantedVote { to, pre: false, .. } => view.vote = Some(to.0),
        Kind::BecameFollower { .. } => {
            view.votes.clear();
            view.peers.clear();
        }
        Kind::BecameLeader { .. } => {
            let members = view.voters.iter().chain(&view.learners);
            // A new leader probes each follower, starting at the end of its own log.
            let peer = |&id: &u64| PeerView {
                id,
                pace: Pace::Probe,
                next: view.log.last.saturating_add(1),
                matched: 0,
                in_flight: 0,
                full: false,
                round: 0,
                last_contact: None,
                snapshot: None,
                suspect: false,
            };
            view.peers = members.filter(|id| **id != own_id).map(peer).collect();
            view.election = None;
        }
        _ => {}
    }
}

/// Updates a node's log, commitIndex, matchIndex and store from a replication event.
fn apply_replication(view: &mut NodeView, event: &Event, recorded_data: &RecordedData) {
    let mut extend = |leader: u64, last: u64, term: u64| {
        extend_log(&mut view.log, last, |index| {
            recorded_data.entry(leader, index, term)
        });
    };
    match event.kind {
        // Each of these events names the last entry in the node's own log. That also reveals entries
        // that the node appended while it was not recording.
        Kind::AppendedNoop { id }
        | Kind::AppendedCommand { id, .. }
        | Kind::StartedPreVote { last: id, .. }
        | Kind::StartedElection { last: id, .. }
        | Kind::GrantedVote { mine: id, .. } => {
            let LogId { index, term } = id;
            extend(event.node.0, index.0, term.0);
        }
        Kind::AcceptedAppend { leader, last, .. } => extend(leader.0, last.0, event.term.0),
        // The node truncated its log from index `at` on.
        Kind::CutLog { at, .. } => {
            view.log.entries.retain(|entry| entry.index < at.0);
            set_last(&mut view.log, at.0.saturating_sub(1));
        }
        Kind::Committed { to, .. } => view.commit = to.0,
        Kind::Persisted { durable, .. } => view.disk.durable = durable.0,
        Kind::Matched { peer, to } => {
            if let Some(known) = view.peers.iter_mut().find(|known| known.id == peer.0) {
                known.matched = to.0;
            }
        }
        Kind::Applying { to, .. } => {
            // Use the key-value store that was recorded at this applied index. Without one, the
            // previous keys remain valid only if the single applied entry was a no-op.
            let is_noop = |entry: &EntryView| entry.index == to.0 && entry.kind == "noop";
            let is_unchanged =
                to.0.saturating_sub(view.applied) <= 1 && view.log.entries.iter().any(is_noop);
            if let Some(store) = recorded_data.stores.get(&to.0) {
                view.store = store.clone();
            } else if !is_unchanged {
                view.store.items.clear();
            }
            view.applied = to.0;
        }
        _ => {}
    }
}

/// Extends the log to index `last`. `entry` looks up an entry in the recording. The displayed log
/// has no holes, so it keeps only the entries after the last failed lookup.
fn extend_log<'a>(log: &mut LogView, last: u64, entry: impl Fn(u64) -> Option<&'a EntryView>) {
    if last <= log.last {
        return;
    }
    // Collect the new entries newest first. Keep the old entries only if every new one was found.
    let new = (log.last + 1..=last).rev().take(SHOWN_ENTRIES);
    let mut entries = Vec::from_iter(new.map_while(entry).cloned());
    if entries.len() as u64 == last - log.last {
        entries.extend(log.entries.drain(..).rev());
        entries.truncate(SHOWN_ENTRIES);
    }
    entries.reverse();
    log.entries = entries;
    set_last(log, last);
}

fn set_last(log: &mut LogView, last: u64) {
    log.last = last;
    log.last_term = log.entries.last().map_or(log.last_term, |entry| entry.term);
    log.first_shown = log
        .entries
        .first()
        .map_or(last.saturating_add(1), |entry| entry.index);
}
