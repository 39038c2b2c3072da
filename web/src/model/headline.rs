//! The headline, which states the cluster's situation, and the line below it, which explains it or
//! suggests the next step.

mod advice;
pub mod repair;

pub use repair::Repair;

use crate::base::text::t;
use crate::model::display::DisplayOptions;
use crate::model::entry::{self, CommittedLog, Status};
use crate::model::membership;
use crate::model::narration::node_list;
use crate::model::nodes::{self, condition, is_cut};
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, EntryView, NodeCondition, NodeView};

/// The button to highlight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suggestion {
    Write,
    Read,
    Crash,
    Partition,
    Heal,
}

/// The faults that the headline no longer suggests, because the user has tried them or they are not
/// allowed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tried {
    pub crash: bool,
    pub partition: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Headline {
    pub title: String,
    /// Explains the title. May be empty.
    pub detail: String,
    /// The next step. May be empty.
    pub advice: String,
    pub suggestion: Option<Suggestion>,
}

impl Headline {
    /// `view` must include the logs. `is_live` marks a live cluster, whose entries change too fast to name.
    #[must_use]
    pub fn of(view: &ClusterView, is_live: bool, repair: &Repair, tried: Tried) -> Headline {
        let situation = Situation { view, is_live };
        let (title, detail) = match nodes::leaders(view)[..] {
            [] => situation.without_leader(),
            [leader] if situation.has_quorum(leader) => situation
                .repairing(leader, repair)
                .unwrap_or_else(|| situation.healthy(leader)),
            [leader] => situation.without_quorum(leader),
            [newest, older, ..] => situation.two_leaders(newest, older),
        };
        let (advice, suggestion) = situation.next_step(tried);
        Headline {
            title,
            detail,
            advice,
            suggestion,
        }
    }
}

/// Queries on a cluster view, from which the headline is built. A description is (title, detail).
#[derive(Clone, Copy)]
struct Situation<'a> {
    view: &'a ClusterView,
    /// Whether the view comes from real nodes instead of the simulator.
    is_live: bool,
}

impl<'a> Situation<'a> {
    fn running(self) -> impl Iterator<Item = &'a NodeView> {
        let cards = self
            .view
            .nodes
            .iter()
            .filter(|card| card.condition == NodeCondition::Up);
        cards.filter_map(|card| card.view.as_ref())
    }

    /// Members that have crashed or are frozen.
    fn down(self) -> Vec<u64> {
        let non_members = membership::non_members(self.view);
        let cards = self
            .view
            .nodes
            .iter()
            .filter(|card| !non_members.contains(&card.id));
        let down = cards.filter(|card| {
            matches!(
                card.condition,
                NodeCondition::Crashed | NodeCondition::Frozen
            )
        });
        down.map(|card| card.id).collect()
    }

    /// The number of voters that a node can exchange messages with, including itself.
    fn reachable_count(self, node: &NodeView, voters: &[u64]) -> usize {
        // A live node that does not report to the web UI may still be running.
        let responds = |id: u64| {
            matches!(
                condition(self.view, id),
                NodeCondition::Up | NodeCondition::Unknown
            )
        };
        voters
            .iter()
            .filter(|id| responds(**id) && self.is_open(node.id, **id))
            .count()
    }

    /// Whether the link between two nodes works in both directions.
    fn is_open(self, from: u64, to: u64) -> bool {
        !is_cut(self.view, from, to) && !is_cut(self.view, to, from)
    }

    /// The running nodes that can exchange messages with a leader, including itself.
    fn connected(self, leader: &'a NodeView) -> impl Iterator<Item = &'a NodeView> {
        self.running()
            .filter(move |node| self.is_open(leader.id, node.id))
    }

    /// Whether a node can reach a majority, of both voter sets during joint consensus.
    fn has_quorum(self, node: &NodeView) -> bool {
        let sets = [&node.voters, &node.outgoing];
        sets.iter().all(|voters| {
            voters.is_empty() || self.reachable_count(node, voters) > voters.len() / 2
        })
    }

    /// The candidates in the highest term, among those that can reach a majority.
    fn candidates(self) -> Vec<&'a NodeView> {
        let campaigns = |node: &&NodeView| {
            matches!(node.role, Role::Candidate | Role::PreCandidate) && self.has_quorum(node)
        };
        let term = self.running().filter(campaigns).map(|node| node.term).max();
        self.running()
            .filter(campaigns)
            .filter(|node| Some(node.term) == term)
            .collect()
    }

    /// The last client write up to a node's commitIndex.
    fn last_committed_write(self, node: &'a NodeView) -> Option<&'a EntryView> {
        self.writes(node).rfind(|entry| entry.index <= node.commit)
    }

    /// The last client write beyond a node's commitIndex.
    fn last_pending_write(self, node: &'a NodeView) -> Option<&'a EntryView> {
        self.writes(node).rfind(|entry| entry.index > node.commit)
    }

    /// The client writes in a node's log. Yields nothing for a real cluster, whose entries change
    /// too fast to name in a headline.
    fn writes(self, node: &'a NodeView) -> impl DoubleEndedIterator<Item = &'a EntryView> {
        let entries = node.log.entries.iter();
        entries.filter(move |entry| !self.is_live && entry::is_write(entry))
    }

    fn is_committing_no_op(self, leader: &NodeView) -> bool {
        let is_pending = |entry: &EntryView| entry.kind == "noop" && entry.index > leader.commit;
        !self.is_live && leader.log.entries.last().is_some_and(is_pending)
    }

    /// For example "S5 is down. S4 is frozen."
    fn down_nodes_sentence(self) -> String {
        let is_frozen = |id: &u64| condition(self.view, *id) == NodeCondition::Frozen;
        let (frozen, crashed): (Vec<u64>, Vec<u64>) = self.down().into_iter().partition(is_frozen);
        let crashed = match crashed.len() {
            0 => String::new(),
            count => t!("headline.down", nodes = node_list(&crashed), count),
        };
        let frozen = match frozen.len() {
            0 => String::new(),
            count => t!("headline.frozen", nodes = node_list(&frozen), count),
        };
        sentences([crashed, frozen])
    }

    /// The title and detail when no node leads: no quorum, an election, or a wait for a timeout.
    fn without_leader(self) -> (String, String) {
        // A node whose state is unknown may be the leader.
        let mut cards = self.view.nodes.iter();
        let has_unknown_node = cards.any(|card| card.condition == NodeCondition::Unknown);
        if has_unknown_node || self.view.nodes.is_empty() {
            return (
                t!("bar.leader-unknown").to_string(),
                self.down_nodes_sentence(),
            );
        }
        let could_win = |node: &NodeView| !node.voters.is_empty() && self.has_quorum(node);
        if !self.running().any(could_win) && !self.voters_unknown() {
            let title = if self.view.cuts.is_empty() {
                t!("headline.too_few")
            } else {
                t!("headline.no_side")
            };
            return (title.to_string(), t!("headline.stalled").to_string());
        }
        let candidates = self.candidates();
        if let Some(first) = candidates.first() {
            let ids = Vec::from_iter(candidates.iter().map(|node| node.id));
            let nodes = node_list(&ids);
            let count = ids.len();
            let title = match first.role {
                Role::PreCandidate => t!("headline.pre_vote", nodes, count),
                _ => t!("headline.election", nodes, count, term = first.term),
            };
            return (title, votes_needed(first));
        }
        // No election has started yet. Mention the previous leader if it has failed.
        let newest = self.running().max_by_key(|node| node.term);
        let title = match newest
            .and_then(|node| node.leader)
            .map(|id| (id, condition(self.view, id)))
        {
            Some((node, NodeCondition::Crashed)) => t!("headline.leader_crashed", node),
            Some((node, NodeCondition::Frozen)) => t!("headline.leader_frozen", node),
            _ => t!("bar.no-leader").to_string(),
        };
        (title, t!("headline.timers").to_string())
    }

    /// Whether nodes are running, but none has reported a configuration.
    fn voters_unknown(self) -> bool {
        self.running().next().is_some() && self.running().all(|node| node.voters.is_empty())
    }

    /// A write that the leader is about to overwrite on a node that it can reach. Always `None` for
    /// a real cluster, whose entries change too fast to name.
    fn conflicting_write(self, leader: &'a NodeView) -> Option<EntryView> {
        let committed = CommittedLog::of(self.view);
        let is_connected =
            |id: u64| !self.is_live && self.connected(leader).any(|node| node.id == id);
        let cards = self.view.nodes.iter().filter(|card| is_connected(card.id));
        let mut entries =
            cards.flat_map(|card| committed.statuses(card, &DisplayOptions::default()));
        let conflicting = entries
            .find(|(entry, status)| *status == Status::Conflicting && entry::is_write(entry));
        conflicting.map(|(entry, _)| entry.clone())
    }

    /// Describes a step-down and the overwrite that follows it.
    fn repairing(self, leader: &'a NodeView, repair: &Repair) -> Option<(String, String)> {
        let node = leader.id;
        let term = leader.term;
        // Before the overwrite: a connected node still has a conflicting write.
        if let Some(conflicting) = self.conflicting_write(leader) {
            let entry = entry::label(&conflicting);
            let index = conflicting.index;
            let title = match repair.deposed {
                Some(node) => t!("headline.deposed_entry", node, entry),
                None => t!("headline.will_overwrite", node, term, entry),
            };
            return Some((title, t!("headline.conflict", node, term, index)));
        }
        // After the overwrite: nodes have truncated an uncommitted write.
        let lost = self.view.lost.as_ref().filter(|lost| !lost.committed);
        if let Some(lost) = lost.filter(|_| !repair.truncated.is_empty()) {
            let nodes = node_list(&repair.truncated);
            let count = repair.truncated.len();
            let entry = entry::label(&lost.entry);
            let title = t!("headline.overwritten", nodes, count, entry, node);
            return Some((
                title,
                sentences([
                    t!("headline.never_committed", entry),
                    self.down_nodes_sentence(),
                ]),
            ));
        }
        // No write was lost, so report only the step-down.
        let old = repair.deposed.filter(|old| *old != node)?;
        Some((
            t!("headline.deposed", old, node, term),
            self.down_nodes_sentence(),
        ))
    }

    /// Names the nodes that a leader cannot reach, or else those that have yet to learn of a commit.
    fn lagging_nodes(self, leader: &'a NodeView) -> String {
        let cut_off = self
            .running()
            .filter(|node| !self.is_open(leader.id, node.id));
        let cut_off = Vec::from_iter(cut_off.map(|node| node.id));
        if !cut_off.is_empty() {
            return t!(
                "headline.cut_off",
                nodes = node_list(&cut_off),
                count = cut_off.len()
            );
        }
        let last_write_index = self
            .last_committed_write(leader)
            .map_or(0, |write| write.index);
        let is_member = |id: u64| leader.peers.iter().any(|peer| peer.id == id);
        let behind = self
            .running()
            .filter(|node| node.commit < last_write_index && is_member(node.id));
        match &Vec::from_iter(behind.map(|node| node.id))[..] {
            [] => String::new(),
            behind => t!(
                "headline.behind",
                nodes = node_list(behind),
                count = behind.len()
            ),
        }
    }

    /// The title and detail when the only leader has a quorum, including any write in progress.
    fn healthy(self, leader: &'a NodeView) -> (String, String) {
        let node = leader.id;
        let term = leader.term;
        let Some(pending) = self.last_pending_write(leader) else {
            let title = match self.last_committed_write(leader) {
                _ if self.is_committing_no_op(leader) => {
                    t!("headline.committing_no_op", node, term)
                }
                Some(write) => t!(
                    "headline.committed",
                    node,
                    term,
                    entry = entry::label(write)
                ),
                None => t!("bar.leader", id = node, term),
            };
            return (
                title,
                sentences([self.down_nodes_sentence(), self.lagging_nodes(leader)]),
            );
        };
        // A write is being replicated. Count its copies on voters, since no others help to commit it.
        let has_entry = |node: &&NodeView| {
            node.log
                .entries
                .iter()
                .any(|entry| (entry.index, entry.term) == (pending.index, pending.term))
        };
        let count = self
            .view
            .nodes
            .iter()
            .filter_map(|card| card.view.as_ref())
            .filter(|node| leader.voters.contains(&node.id))
            .filter(has_entry)
            .count();
        let all = leader.voters.len();
        let needed = leader.voters.len() / 2 + 1;
        let detail = if pending.term < term {
            t!("headline.earlier_term", entry = entry::label(pending), term)
        } else if count < needed {
            t!("headline.copies", count, all, needed)
        } else {
            t!("headline.awaiting_acks", count, all, node)
        };
        (
            t!(
                "headline.replicating",
                node,
                term,
                entry = entry::label(pending)
            ),
            detail,
        )
    }

    /// The title and detail when the only leader cannot reach a majority.
    fn without_quorum(self, leader: &'a NodeView) -> (String, String) {
        let node = leader.id;
        let count = self.reachable_count(leader, &leader.voters);
        let all = leader.voters.len();
        let needed = all / 2 + 1;
        let detail = match count {
            0 | 1 => t!("headline.alone", node, all, needed),
            _ => t!("headline.reaches", node, others = count - 1, all, needed),
        };
        if let Some(candidate) = self.candidates().first() {
            return (
                t!("headline.challenged", node, candidate = candidate.id),
                detail,
            );
        }
        let title = match self.last_pending_write(leader) {
            Some(write) => t!("headline.stuck_entry", node, entry = entry::label(write)),
            None => t!("headline.stuck", node),
        };
        (title, detail)
    }

    /// The title and detail when several nodes consider themselves leader.
    fn two_leaders(self, newest: &'a NodeView, older: &NodeView) -> (String, String) {
        let node = newest.id;
        let term = newest.term;
        if older.term == term {
            return (
                t!("headline.same_term", node, other = older.id, term),
                String::new(),
            );
        }
        let count = match nodes::leaders(self.view).len() {
            2 => t!("headline.two").to_string(),
            more => more.to_string(),
        };
        let title = if self.has_quorum(newest) {
            t!("headline.two_leaders", count, node)
        } else {
            t!("headline.two_stuck", count)
        };
        let committed_write = self
            .last_committed_write(newest)
            .filter(|write| write.term == term);
        let progress = committed_write
            .map(|write| t!("headline.has_committed", node, entry = entry::label(write)));
        let stale = t!("headline.stale", node = older.id, term = older.term);
        (title, sentences([progress.unwrap_or_default(), stale]))
    }
}

/// Joins the sentences that are not empty.
fn sentences(parts: [String; 2]) -> String {
    parts.join(" ").trim().to_string()
}

fn votes_needed(candidate: &NodeView) -> String {
    match (candidate.votes_needed, candidate.voters.len()) {
        (0, _) => String::new(),
        (needed, all) => t!("headline.votes_needed", needed, all),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::{Action, History, Op, Setup};
    use raftwerk_wire::view::NodeCard;

    #[test]
    fn only_copies_on_voters_count() {
        let write = EntryView {
            index: 1,
            term: 1,
            kind: "command".to_string(),
            text: "x=1".to_string(),
            command: None,
        };
        // The write is on the leader S1, the learner S4 and the non-member S5.
        let card = |id: u64| {
            let mut node = NodeView {
                id,
                role: if id == 1 {
                    Role::Leader
                } else {
                    Role::Follower
                },
                term: 1,
                voters: vec![1, 2, 3],
                learners: vec![4],
                ..NodeView::default()
            };
            if [1, 4, 5].contains(&id) {
                node.log.entries.push(write.clone());
            }
            NodeCard {
                id,
                condition: NodeCondition::Up,
                view: Some(node),
                age: 0,
                last_event: None,
            }
        };
        let view = ClusterView {
            nodes: (1..=5).map(card).collect(),
            ..ClusterView::default()
        };
        let situation = Situation {
            view: &view,
            is_live: false,
        };
        let (_, detail) = situation.healthy(view.nodes[0].view.as_ref().unwrap());
        assert_eq!(detail, "So far 1 of 3 nodes has it; 2 are needed.");
    }

    /// Isolates the leader, writes to it and heals the network, and checks the title at each stage.
    #[test]
    fn the_headline_follows_a_partition() {
        let nodes = 5;
        let seed = 1;
        let mut setup = Setup::playground(nodes, seed);
        let production = false;
        setup.switches = crate::model::setup::preset(setup.switches, production);
        let mut history = History::new(setup);
        let headline = |history: &History| {
            let repair = Repair::of(&history.recent_events(400), &history.recent_faults(1));
            let is_live = false;
            Headline::of(
                &history.view(history.now()),
                is_live,
                &repair,
                Tried::default(),
            )
        };
        // Steps the simulation until the title contains the expected text.
        let play_until = |history: &mut History, text: &str| {
            while !headline(history).title.contains(text) {
                assert!(
                    history.forward() && history.position() < 5_000,
                    "never: {text}"
                );
            }
        };
        play_until(&mut history, "requesting votes in term 1");
        play_until(&mut history, "leads term 1");
        let node = history.world().main().newest_leader().unwrap();
        let write = |history: &mut History, client, value: &str| {
            let key = "x".to_string();
            let value = value.to_string();
            let op = Op::Put { key, value };
            history
                .act(Action::Request { client, node, op }, history.now())
                .unwrap();
        };
        write(&mut history, 1, "1");
        play_until(&mut history, "is replicating x=1");
        play_until(&mut history, "x=1 is committed");
        history.run_until(history.now() + 100_000, u64::MAX);
        // The isolated leader cannot commit, and the majority elects a second leader.
        history.act(Action::Isolate(node), history.now()).unwrap();
        write(&mut history, 1, "2");
        play_until(
            &mut history,
            &format!("S{node} still leads, but cannot commit x=2"),
        );
        play_until(&mut history, "Two leaders, but only");
        assert_eq!(
            headline(&history).advice,
            "Press Heal to see what happens to x=2."
        );
        // After healing, the old leader steps down and loses its uncommitted write.
        history.run_until(history.now() + 100_000, u64::MAX);
        history.act(Action::Heal, history.now()).unwrap();
        play_until(
            &mut history,
            &format!("S{node} steps down, and x=2 will be overwritten"),
        );
        play_until(&mut history, &format!("S{node} has replaced x=2"));
    }
}
