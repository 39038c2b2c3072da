//! The headline, which states the cluster's situation, and the line below it, which explains it or
//! suggests the next step.

use super::offers::{self, condition, is_cut};
use crate::logs::entry;
use crate::membership;
use crate::narration::node_list;
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, EntryView, NodeCondition, NodeView, OperationView};

/// The button to highlight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suggestion {
    Write,
    Read,
    Crash,
    Partition,
    Heal,
}

/// What the user has tried, or cannot try.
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
    /// `view` must include the logs. Entries of a `reported` cluster change too fast to be named.
    #[must_use]
    pub fn of(view: &ClusterView, reported: bool, tried: Tried) -> Headline {
        let situation = Situation { view, reported };
        let (title, detail) = match offers::leaders(view)[..] {
            [] => situation.without_leader(),
            [leader] if situation.has_quorum(leader) => situation.healthy(leader),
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

#[derive(Clone, Copy)]
struct Situation<'a> {
    view: &'a ClusterView,
    reported: bool,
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
        let outside = membership::outside(self.view);
        let cards = self
            .view
            .nodes
            .iter()
            .filter(|card| !outside.contains(&card.id));
        let down = cards.filter(|card| {
            matches!(
                card.condition,
                NodeCondition::Crashed | NodeCondition::Frozen
            )
        });
        down.map(|card| card.id).collect()
    }

    /// The voters that a node can exchange messages with, including itself.
    fn reachable(self, node: &NodeView, voters: &[u64]) -> usize {
        // A real node that does not report to this page may still be running.
        let responds = |id: u64| {
            matches!(
                condition(self.view, id),
                NodeCondition::Up | NodeCondition::Unknown
            )
        };
        let is_open = |id: u64| !is_cut(self.view, node.id, id) && !is_cut(self.view, id, node.id);
        voters
            .iter()
            .filter(|id| responds(**id) && is_open(**id))
            .count()
    }

    fn has_quorum(self, node: &NodeView) -> bool {
        let sets = [&node.voters, &node.outgoing];
        sets.iter()
            .all(|voters| voters.is_empty() || self.reachable(node, voters) > voters.len() / 2)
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

    /// The last write in a node's log that it knows, or does not know, to be committed.
    fn last_write(self, node: &'a NodeView, committed: bool) -> Option<&'a EntryView> {
        let entries = node.log.entries.iter().filter(|_| !self.reported);
        entries
            .filter(|entry| (entry.index <= node.commit) == committed)
            .rfind(|entry| entry::is_write(entry))
    }

    /// For example "S5 is down."
    fn outage(self) -> String {
        match &self.down()[..] {
            [] => String::new(),
            down => t!("headline.down", nodes = node_list(down), count = down.len()),
        }
    }

    fn without_leader(self) -> (String, String) {
        if self
            .view
            .nodes
            .iter()
            .any(|card| card.condition == NodeCondition::Unknown)
            || self.view.nodes.is_empty()
        {
            return (t!("bar.leader-unknown").to_string(), self.outage());
        }
        if !self
            .running()
            .any(|node| !node.voters.is_empty() && self.has_quorum(node))
            && !self.reported_without_voters()
        {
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
            let (nodes, count) = (node_list(&ids), ids.len());
            let title = match first.role {
                Role::PreCandidate => t!("headline.pre_vote", nodes, count),
                _ => t!("headline.election", nodes, count, term = first.term),
            };
            return (title, votes_needed(first));
        }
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

    /// Whether nodes are running, but none has said who the voters are.
    fn reported_without_voters(self) -> bool {
        self.running().next().is_some() && self.running().all(|node| node.voters.is_empty())
    }

    fn healthy(self, leader: &'a NodeView) -> (String, String) {
        let (node, term) = (leader.id, leader.term);
        let Some(pending) = self.last_write(leader, false) else {
            let title = match self.last_write(leader, true) {
                Some(write) => t!(
                    "headline.committed",
                    node,
                    term,
                    entry = entry::label(write)
                ),
                None => t!("bar.leader", id = node, term),
            };
            return (title, self.outage());
        };
        let holds = |log: &&NodeView| {
            log.log
                .entries
                .iter()
                .any(|entry| (entry.index, entry.term) == (pending.index, pending.term))
        };
        let count = self
            .view
            .nodes
            .iter()
            .filter_map(|card| card.view.as_ref())
            .filter(holds)
            .count();
        let (all, needed) = (leader.voters.len(), leader.voters.len() / 2 + 1);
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

    fn without_quorum(self, leader: &'a NodeView) -> (String, String) {
        let node = leader.id;
        let (count, all) = (self.reachable(leader, &leader.voters), leader.voters.len());
        let reach = t!("headline.reaches", node, count, all, needed = all / 2 + 1);
        if let Some(candidate) = self.candidates().first() {
            return (
                t!("headline.challenged", node, candidate = candidate.id),
                reach,
            );
        }
        let title = match self.last_write(leader, false) {
            Some(write) => t!("headline.stuck_entry", node, entry = entry::label(write)),
            None => t!("headline.stuck", node),
        };
        (title, reach)
    }

    fn two_leaders(self, newest: &NodeView, older: &NodeView) -> (String, String) {
        let (node, term) = (newest.id, newest.term);
        if older.term == term {
            return (
                t!("headline.same_term", node, other = older.id, term),
                String::new(),
            );
        }
        let count = match offers::leaders(self.view).len() {
            2 => t!("headline.two").to_string(),
            more => more.to_string(),
        };
        let title = if self.has_quorum(newest) {
            t!("headline.two_leaders", count, node)
        } else {
            t!("headline.two_stuck", count)
        };
        (title, t!("headline.stale", node = older.id, term))
    }

    fn latest_operation(self) -> Option<&'a OperationView> {
        let clients = self.view.clients.iter();
        let operations =
            clients.filter_map(|client| client.current.as_ref().or(client.done.last()));
        operations.max_by_key(|op| op.started)
    }

    fn next_step(self, tried: Tried) -> (String, Option<Suggestion>) {
        let (leaders, latest) = (offers::leaders(self.view), self.latest_operation());
        let is_down = !self.down().is_empty();
        let has_majority = self.running().any(|node| self.has_quorum(node));
        let (advice, suggestion) = if !self.view.cuts.is_empty() {
            let doomed = leaders
                .get(1)
                .and_then(|older| self.last_write(older, false));
            match (doomed, &leaders[..]) {
                (Some(write), _) => {
                    return (
                        t!("advice.heal_entry", entry = entry::label(write)),
                        Some(Suggestion::Heal),
                    );
                }
                (_, [leader])
                    if has_majority
                        && !self.has_quorum(leader)
                        && latest.is_none_or(|op| op.ended.is_some()) =>
                {
                    (t!("advice.write_minority"), Some(Suggestion::Write))
                }
                (_, [leader]) if has_majority && !self.has_quorum(leader) => {
                    (t!("advice.watch_majority"), None)
                }
                _ => (t!("advice.heal"), Some(Suggestion::Heal)),
            }
        } else if !has_majority {
            (t!("advice.restart"), None)
        } else if leaders.len() != 1 || latest.is_some_and(|op| op.ended.is_none()) {
            ("", None)
        } else if latest.is_none() && !self.view.clients.is_empty() {
            (t!("advice.write"), Some(Suggestion::Write))
        } else if !tried.crash {
            (t!("advice.crash"), Some(Suggestion::Crash))
        } else if !tried.partition {
            (t!("advice.partition"), Some(Suggestion::Partition))
        } else if latest.is_some_and(|op| op.mode.is_none()) {
            (t!("advice.read"), Some(Suggestion::Read))
        } else if is_down {
            (t!("advice.restart"), None)
        } else {
            (t!("advice.explore"), None)
        };
        (advice.to_string(), suggestion)
    }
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

    #[test]
    fn the_headline_follows_a_partition() {
        let mut setup = Setup::playground(5, 1);
        setup.switches = crate::settings::preset(setup.switches, false);
        let mut history = History::new(setup);
        let headline =
            |history: &History| Headline::of(&history.view(history.now()), false, Tried::default());
        let play_until = |history: &mut History, text: &str| {
            while !headline(history).title.contains(text) {
                assert!(
                    history.forward() && history.position() < 5_000,
                    "never: {text}"
                );
            }
        };
        play_until(&mut history, "asking for votes in term 1");
        play_until(&mut history, "leads term 1");
        let node = history.world().newest_leader().unwrap();
        let write = |history: &mut History, client, value: &str| {
            let (key, value) = ("x".to_string(), value.to_string());
            let op = Op::Put { key, value };
            history
                .act(Action::Ask { client, node, op }, history.now())
                .unwrap();
        };
        write(&mut history, 1, "1");
        play_until(&mut history, "is replicating x=1");
        play_until(&mut history, "x=1 is committed");
        history.run_until(history.now() + 100_000, u64::MAX);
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
    }
}
