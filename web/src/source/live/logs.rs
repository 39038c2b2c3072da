//! Shows the logs as of one moment: that of the leader's report.
//!
//! Nodes report at different times. Side by side, the reports of a busy cluster show followers ahead of
//! their leader, and commits that no majority has. Two facts of Raft remove that skew:
//!
//! ```text
//!               reported         shown
//! S1, leader    7 8 9|           7 8 9|     matchIndex is 9 for S3
//! S2            7 8 9 10|11      7 8 9|     entries of the leader's term came from the leader, later
//! S3            7|8              7|8 9      a follower has the leader's log up to its matchIndex
//! ```
//!
//! Lag, conflicting entries, and contradictions that are too old to be skew are shown as reported.

use super::aggregator::Aggregator;
use super::history::LiveHistory;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition, NodeView};
use std::collections::BTreeMap;

/// A report reflects what other nodes had reported this long before it (microseconds).
const MAX_SKEW: u64 = 2_000_000;
/// How long the logs of a busy cluster stand still (microseconds).
const READING_TIME: u64 = 1_000_000;
/// A cluster is busy if it commits this many entries in that time.
const BUSY_ENTRIES: u64 = 4;

/// Like [`Aggregator::view`], with each follower as of its leader's report.
pub fn aligned_view(aggregator: &Aggregator, moment: u64, with_details: bool) -> ClusterView {
    let mut view = aggregator.view(moment, with_details);
    let running = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    let views = running.filter_map(|card| card.view.as_ref());
    let leaders = Vec::from_iter(views.filter(|node| node.role == Role::Leader).cloned());
    if view.violation.is_some() {
        return view;
    }
    for node in view.nodes.iter_mut().filter_map(|card| card.view.as_mut()) {
        let followed = leaders.iter().filter(|leader| follows(node, leader));
        if let Some(leader) = followed.max_by_key(|leader| leader.term)
            && is_skew(aggregator.history(), moment, node, leader)
        {
            align(node, leader);
        }
    }
    let nodes = view.nodes.iter().filter_map(|card| card.view.as_ref());
    view.committed = nodes.map(|node| node.commit).max().unwrap_or(0);
    view
}

/// The present, except that the logs of a busy cluster advance only once a second.
pub fn paced_view(aggregator: &Aggregator, now: u64) -> ClusterView {
    let with_details = true;
    let mut view = aligned_view(aggregator, now, with_details);
    let tick = now - now % READING_TIME;
    let commit = |moment| Some(aggregator.history().most_current_state(moment)?.commit);
    let progress = commit(tick.saturating_sub(READING_TIME)).zip(commit(tick));
    if progress.is_none_or(|(old, new)| new.saturating_sub(old) < BUSY_ENTRIES) {
        return view;
    }
    let held = aligned_view(aggregator, tick, with_details);
    let role = |card: &NodeCard| {
        let role = card.view.as_ref().map(|node| (node.role, node.term));
        (card.id, card.condition, role)
    };
    if view.nodes.iter().map(role).eq(held.nodes.iter().map(role)) {
        view.committed = held.committed;
        for (card, held) in view.nodes.iter_mut().zip(held.nodes) {
            if let Some((node, held)) = card.view.as_mut().zip(held.view) {
                hold_log(node, held);
            }
        }
    }
    view
}

/// Takes the log, and every index into it, from an earlier report.
fn hold_log(node: &mut NodeView, held: NodeView) {
    for peer in &mut node.peers {
        if let Some(old) = held.peers.iter().find(|old| old.id == peer.id) {
            peer.matched = old.matched;
            peer.next = old.next;
        }
    }
    node.log = held.log;
    node.first = held.first;
    node.snapshot = held.snapshot;
    node.commit = held.commit;
    node.applied = held.applied;
    node.disk.durable = held.disk.durable;
    node.store = held.store;
}

fn match_index(leader: &NodeView, id: u64) -> u64 {
    let peer = leader.peers.iter().find(|peer| peer.id == id);
    peer.map_or(0, |peer| peer.matched)
}

/// A report can be older than the election. The node's acknowledgement then shows whom it follows.
fn follows(node: &NodeView, leader: &NodeView) -> bool {
    node.term == leader.term && node.role != Role::Leader
        || node.term < leader.term && match_index(leader, node.id) > node.log.last
}

fn is_ahead(node: &NodeView, leader: &NodeView) -> bool {
    node.log.last_term == leader.term
        && (node.log.last > leader.log.last || node.commit > leader.commit)
}

/// Whether two reports contradict each other only because of their times.
fn is_skew(history: &LiveHistory, moment: u64, node: &NodeView, leader: &NodeView) -> bool {
    // What one node had reported well before the other's report.
    let earlier = |id: u64, other: u64| {
        let before = history
            .state_at(other, moment)?
            .reported_at?
            .checked_sub(MAX_SKEW)?;
        let view = history.state_at(id, before)?.reported_state()?;
        (view.term == leader.term).then_some(view)
    };
    let lacks_entries = |leader: &NodeView| match_index(leader, node.id) > node.log.last;
    let has_conflict = || {
        let terms = BTreeMap::from_iter(
            leader
                .log
                .entries
                .iter()
                .map(|entry| (entry.index, entry.term)),
        );
        let mut entries = node.log.entries.iter();
        entries.any(|entry| {
            terms
                .get(&entry.index)
                .is_some_and(|term| *term != entry.term)
        })
    };
    (is_ahead(node, leader) || lacks_entries(leader))
        && node.suspect.is_none()
        && node.exclusion.is_none()
        && !earlier(node.id, leader.id).is_some_and(|node| is_ahead(node, leader))
        && !earlier(leader.id, node.id).is_some_and(lacks_entries)
        && !has_conflict()
}

fn align(node: &mut NodeView, leader: &NodeView) {
    if node.term < leader.term {
        node.term = leader.term;
        node.role = Role::Follower;
        node.leader = Some(leader.id);
        node.vote = None;
        node.votes.clear();
        node.peers.clear();
    }
    let matched = match_index(leader, node.id);
    let last = node.log.last.max(matched).min(leader.log.last);
    let known = leader.log.entries.iter().chain(&node.log.entries);
    let mut known = BTreeMap::from_iter(known.map(|entry| (entry.index, entry)));
    let tail = (node.first..=last)
        .rev()
        .map_while(|index| known.remove(&index));
    let mut entries = Vec::from_iter(tail.cloned());
    entries.reverse();
    if let Some(entry) = entries.last() {
        node.log.last_term = entry.term;
    }
    node.log.last = last;
    node.log.first_shown = entries.first().map_or(last + 1, |entry| entry.index);
    node.log.entries = entries;
    node.disk.durable = node.disk.durable.max(matched).min(last);
    node.commit = node.commit.min(leader.commit);
    if node.applied > node.commit {
        node.applied = leader.applied;
        node.store.clone_from(&leader.store);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry::tests::node;
    use raftwerk_wire::observe::{Report, ReportKind};

    /// The leader S1 of term 2 and a follower report these logs for some seconds. Returns how the
    /// follower is shown: its commit index and its entries' terms.
    fn shown(leader: &[u64], follower: &[u64], seconds: u64) -> (u64, Vec<u64>) {
        let mut aggregator = Aggregator::default();
        let end = (10 + seconds) * READING_TIME;
        for clock in (10..=10 + seconds).map(|second| second * READING_TIME) {
            for (id, role, terms) in [(1, Role::Leader, leader), (2, Role::Follower, follower)] {
                let view = node(id, terms.len() as u64, terms).view.unwrap();
                let kind = ReportKind::View(Box::new(NodeView {
                    role,
                    term: 2,
                    ..view
                }));
                aggregator.on_report(
                    clock,
                    Report {
                        node: id,
                        boot: 1,
                        number: 0,
                        clock,
                        kind,
                    },
                );
            }
        }
        let view = aligned_view(&aggregator, end + 10, true)
            .nodes
            .remove(1)
            .view
            .unwrap();
        (
            view.commit,
            view.log.entries.iter().map(|entry| entry.term).collect(),
        )
    }

    #[test]
    fn only_skew_is_removed() {
        assert_eq!(shown(&[1, 2], &[1, 2, 2], 0), (2, vec![1, 2]));
        assert_eq!(shown(&[1, 2, 2], &[1], 0), (1, vec![1]), "lag");
        assert_eq!(
            shown(&[1, 2], &[2, 2, 2], 0),
            (3, vec![2, 2, 2]),
            "divergence"
        );
        assert_eq!(
            shown(&[1, 2], &[1, 2, 2], 3),
            (3, vec![1, 2, 2]),
            "too old to be skew"
        );
    }
}
