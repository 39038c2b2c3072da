//! The headline while no node leads.

use super::situation::{Situation, ids, is_quorum};
use super::{Claim, Description};
use crate::model::nodes::condition;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{NodeCondition, NodeView};

impl Situation<'_> {
    pub(super) fn split_vote(self) -> Option<Description> {
        let term = self
            .recent
            .split_vote
            .as_ref()
            .filter(|_| self.keeps_rules())?
            .term;
        // Without the cluster's size, a candidate's "2 of 3 votes" reads as a majority.
        let needed = self
            .candidates()
            .first()
            .and_then(|node| self.votes_needed(node));
        let mut details = Vec::from_iter(needed);
        details.push(Claim::NextTerm { term: term + 1 });
        Some((Claim::SplitVote { term }, details))
    }

    fn votes_needed(self, candidate: &NodeView) -> Option<Claim> {
        let (needed, all) = self.quorum_size(candidate)?;
        let is_voter = candidate.voters.contains(&candidate.id);
        is_voter.then_some(Claim::VotesNeeded { needed, all })
    }

    /// No node leads: there is no quorum, an election, or a wait for a timeout.
    pub(super) fn without_leader(self) -> Description {
        // A node whose state is unknown may be the leader.
        let mut cards = self.view.nodes.iter();
        let has_unknown_node = cards.any(|card| card.condition == NodeCondition::Unknown);
        if has_unknown_node || self.view.nodes.is_empty() {
            return (Claim::LeaderUnknown, self.down_nodes());
        }
        if !self.running().any(|node| self.has_quorum(node)) && !self.voters_unknown() {
            let has_enough_nodes = |node| is_quorum(node, |id| self.may_run(id));
            let title = if self.running().any(has_enough_nodes) {
                Claim::NoSideHasMajority
            } else {
                Claim::TooFewRunning
            };
            // An entry in flight may be a configuration that needs fewer nodes.
            let mut messages = self.view.flights.iter();
            let is_settled = messages.all(|message| message.lost || message.content.entries == 0);
            let stall = (self.keeps_rules() && is_settled).then_some(Claim::NothingCommits);
            return (title, Vec::from_iter(stall));
        }
        let candidates = self.candidates();
        if let Some(first) = candidates.first() {
            let nodes = ids(candidates.iter().copied());
            let title = match first.role {
                Role::PreCandidate => Claim::PreVote { nodes },
                _ => Claim::Election {
                    nodes,
                    term: first.term,
                },
            };
            return (title, Vec::from_iter(self.votes_needed(first)));
        }
        // No election has started yet. Mention the previous leader if it has failed.
        let newest = self.running().max_by_key(|node| node.term);
        let previous = newest.and_then(|node| node.leader);
        let title = match previous.map(|id| (id, condition(self.view, id))) {
            Some((node, NodeCondition::Crashed)) => Claim::LeaderCrashed { node },
            Some((node, NodeCondition::Frozen)) => Claim::LeaderFrozen { node },
            _ => Claim::NoLeader,
        };
        (title, vec![Claim::TimersRun])
    }

    /// Whether nodes are running, but none has reported a configuration.
    fn voters_unknown(self) -> bool {
        self.running().next().is_some() && self.running().all(|node| node.voters.is_empty())
    }
}
