//! What the cluster's state implies: who runs, who reaches whom, and who can commit.

use super::Claim;
use super::recent::Recent;
use crate::model::entry::{self, CommittedLog};
use crate::model::foresight::Foresight;
use crate::model::membership;
use crate::model::nodes::{self, condition, is_cut};
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, EntryView, NodeCondition, NodeView};

/// Queries on a cluster view, from which the headline is built.
#[derive(Clone, Copy)]
pub(super) struct Situation<'a> {
    pub view: &'a ClusterView,
    pub committed: &'a CommittedLog,
    /// Whether the view comes from real nodes instead of the simulator.
    pub is_live: bool,
    pub foresight: Foresight,
    pub recent: &'a Recent,
}

/// Whether the voters that `counts` accepts are a majority in a node's configuration, of both
/// voter sets during joint consensus.
pub(super) fn is_quorum(node: &NodeView, counts: impl Fn(u64) -> bool) -> bool {
    let is_majority =
        |voters: &[u64]| voters.iter().filter(|id| counts(**id)).count() > voters.len() / 2;
    is_majority(&node.voters) && (node.outgoing.is_empty() || is_majority(&node.outgoing))
}

pub(super) fn ids<'a>(nodes: impl Iterator<Item = &'a NodeView>) -> Vec<u64> {
    nodes.map(|node| node.id).collect()
}

/// A claim about a list of nodes, unless the list is empty.
pub(super) fn about(nodes: Vec<u64>, claim: impl FnOnce(Vec<u64>) -> Claim) -> Option<Claim> {
    (!nodes.is_empty()).then(|| claim(nodes))
}

impl<'a> Situation<'a> {
    pub(super) fn node(self, id: u64) -> Option<&'a NodeView> {
        self.view
            .nodes
            .iter()
            .find(|card| card.id == id)?
            .view
            .as_ref()
    }

    /// The nodes that are up and have not halted.
    pub(super) fn running(self) -> impl Iterator<Item = &'a NodeView> {
        let cards = self.view.nodes.iter();
        let up = cards.filter(|card| card.condition == NodeCondition::Up);
        up.filter_map(|card| card.view.as_ref())
            .filter(|node| node.fenced.is_none())
    }

    /// Like `running`, but a live node that does not report to the web UI may still be running.
    pub(super) fn may_run(self, id: u64) -> bool {
        match condition(self.view, id) {
            NodeCondition::Up => self.node(id).is_none_or(|node| node.fenced.is_none()),
            NodeCondition::Unknown => true,
            NodeCondition::Crashed | NodeCondition::Frozen => false,
        }
    }

    /// The running leaders, highest term first.
    pub(super) fn leaders(self) -> Vec<&'a NodeView> {
        let mut leaders = nodes::leaders(self.view);
        leaders.retain(|leader| leader.fenced.is_none());
        leaders
    }

    /// Members that have crashed, have halted or are frozen.
    pub(super) fn down(self) -> Vec<u64> {
        let non_members = membership::non_members(self.view);
        let ids = self.view.nodes.iter().map(|card| card.id);
        ids.filter(|id| !non_members.contains(id) && !self.may_run(*id))
            .collect()
    }

    pub(super) fn has_link_faults(self) -> bool {
        !self.view.cuts.is_empty() || !self.view.clogs.is_empty()
    }

    /// Whether messages pass in this direction.
    pub(super) fn passes(self, from: u64, to: u64) -> bool {
        let mut clogs = self.view.clogs.iter();
        !is_cut(self.view, from, to) && !clogs.any(|clog| (clog.from, clog.to) == (from, to))
    }

    /// Whether the link between two nodes works in both directions.
    pub(super) fn is_open(self, from: u64, to: u64) -> bool {
        self.passes(from, to) && self.passes(to, from)
    }

    /// The running nodes that can exchange messages with a node, including itself.
    pub(super) fn connected(self, node: &'a NodeView) -> impl Iterator<Item = &'a NodeView> {
        self.running()
            .filter(move |other| self.is_open(node.id, other.id))
    }

    /// Whether a node can exchange messages with a majority.
    pub(super) fn has_quorum(self, node: &NodeView) -> bool {
        is_quorum(node, |id| self.may_run(id) && self.is_open(node.id, id))
    }

    /// Whether a leader is certain to commit what it appends, unless it is deposed first.
    pub(super) fn can_commit(self, leader: &'a NodeView) -> bool {
        self.foresight == Foresight::Progress
            && self.has_quorum(leader)
            && self.connected(leader).all(|node| node.term <= leader.term)
    }

    /// Whether a leader is certain not to commit `index`. Even without a quorum, it may have
    /// enough acknowledgments on their way.
    pub(super) fn cannot_commit(self, leader: &NodeView, index: u64) -> bool {
        let may_acknowledge = |id: u64| {
            let has_matched = leader
                .peers
                .iter()
                .any(|peer| peer.id == id && peer.matched >= index);
            let is_in_flight = self.view.flights.iter().any(|message| {
                (message.from, message.to) == (id, leader.id)
                    && !message.lost
                    && message.content.term == leader.term
            });
            let may_respond = self.node(id).is_some_and(|node| {
                let gets_entry = self.passes(leader.id, id) || node.log.last >= index;
                self.may_run(id)
                    && node.term <= leader.term
                    && gets_entry
                    && self.passes(id, leader.id)
            });
            has_matched || is_in_flight || may_respond
        };
        // A membership change can make another set of nodes a quorum.
        let is_predictable = self.keeps_rules() && !self.is_live && leader.change.is_none();
        is_predictable && !is_quorum(leader, may_acknowledge)
    }

    pub(super) fn keeps_rules(self) -> bool {
        self.foresight >= Foresight::Safety
    }

    /// The size of a majority and the number of voters, if one count describes the node's quorum.
    pub(super) fn quorum_size(self, node: &NodeView) -> Option<(usize, usize)> {
        let all = node.voters.len();
        (self.keeps_rules() && node.outgoing.is_empty()).then_some((all / 2 + 1, all))
    }

    /// The candidates that can reach a majority and are furthest along: in the highest term, and
    /// past the pre-vote if any is.
    pub(super) fn candidates(self) -> Vec<&'a NodeView> {
        let campaigns = |node: &&NodeView| {
            matches!(node.role, Role::Candidate | Role::PreCandidate) && self.has_quorum(node)
        };
        let stage = |node: &NodeView| (node.term, node.role);
        let furthest = self.running().filter(campaigns).map(stage).max();
        self.running()
            .filter(campaigns)
            .filter(|node| Some(stage(node)) == furthest)
            .collect()
    }

    /// A new leader's commitIndex lags, so this also asks what the other nodes know.
    pub(super) fn is_committed(self, node: &NodeView, entry: &EntryView) -> bool {
        entry.index <= node.commit || self.committed.contains(entry)
    }

    pub(super) fn last_committed_write(self, node: &'a NodeView) -> Option<&'a EntryView> {
        self.writes(node)
            .rfind(|entry| self.is_committed(node, entry))
    }

    pub(super) fn last_pending_write(self, node: &'a NodeView) -> Option<&'a EntryView> {
        self.writes(node)
            .next_back()
            .filter(|entry| !self.is_committed(node, entry))
    }

    /// The client writes in a node's log. Yields nothing for a real cluster, whose entries change
    /// too fast to name in a headline.
    pub(super) fn writes(
        self,
        node: &'a NodeView,
    ) -> impl DoubleEndedIterator<Item = &'a EntryView> {
        let entries = node.log.entries.iter();
        entries.filter(move |entry| !self.is_live && entry::is_write(entry))
    }

    pub(super) fn is_committing_no_op(self, leader: &NodeView) -> bool {
        let is_pending = |entry: &EntryView| entry.kind == "noop" && entry.index > leader.commit;
        !self.is_live && leader.log.entries.last().is_some_and(is_pending)
    }

    /// For example "S5 is down. S4 is frozen."
    pub(super) fn down_nodes(self) -> Vec<Claim> {
        let is_frozen = |id: &u64| condition(self.view, *id) == NodeCondition::Frozen;
        let (frozen, crashed): (Vec<u64>, Vec<u64>) = self.down().into_iter().partition(is_frozen);
        let crashed = about(crashed, |nodes| Claim::Down { nodes });
        let frozen = about(frozen, |nodes| Claim::Frozen { nodes });
        crashed.into_iter().chain(frozen).collect()
    }
}
