//! Why an election has no winner.

use super::{Narrator, node_list};
use crate::base::text::t;
use raftwerk_core::trace::Kind;
use raftwerk_sim::{Defeat, FailedElection, Observation, Observed};

/// A rival that gives up this many microseconds after a split vote gets its own sentence.
const RIVAL_DELAY: u64 = 100_000;

impl<'a> Narrator<'a> {
    /// The failed elections that get a sentence, oldest first.
    pub(super) fn failed_elections(&self) -> Vec<(&'a Observation, &'a FailedElection)> {
        let mut kept: Vec<(&Observation, &FailedElection)> = Vec::new();
        for seen in self.observations {
            let Observed::FailedElection(election) = &seen.kind else {
                continue;
            };
            let is_same_election =
                |other: &FailedElection| other.term == election.term && !other.is_pre_vote;
            match election.reason {
                // A late vote has broken the tie.
                Defeat::SplitVote(_) if self.has_winner(election.term) => continue,
                // A node that is cut off fails again and again.
                Defeat::NoMajority { .. } => kept.retain(|(earlier, other)| {
                    earlier.node != seen.node || other.reason != election.reason
                }),
                // The first candidate's sentence covers its rivals.
                Defeat::SplitVote(_) | Defeat::LaterTerm | Defeat::TooFewVotes
                    if kept.iter().any(|(earlier, other)| {
                        seen.time - earlier.time <= RIVAL_DELAY
                            && is_same_election(other)
                            && matches!(other.reason, Defeat::SplitVote(_))
                    }) =>
                {
                    continue;
                }
                _ => {}
            }
            kept.push((seen, election));
        }
        kept
    }

    /// Whether a campaign that began without a majority in reach has not succeeded after all. A node
    /// may come back while the requests are in flight.
    pub(super) fn is_futile(&self, start: &Observation, election: &FailedElection) -> bool {
        // Without one of Raft's rules, a minority may be enough.
        if self.broken_rule.is_some() {
            return false;
        }
        let events = self.sources.events.iter();
        let mut later = events
            .filter(|view| view.step > start.position && view.event.node.0 == start.node)
            .map(|view| &view.event);
        let outcome = later.find_map(|event| match event.kind {
            Kind::StartedPreVote { .. } => Some(false),
            Kind::StartedElection { .. } => {
                Some(election.is_pre_vote && event.term.0 == election.term)
            }
            Kind::BecameLeader { .. } => Some(true),
            _ => None,
        });
        outcome != Some(true)
    }

    pub(super) fn has_winner(&self, term: u64) -> bool {
        let mut events = self.sources.events.iter().map(|view| &view.event);
        events.any(|event| event.term.0 == term && matches!(event.kind, Kind::BecameLeader { .. }))
    }
}

pub fn text(node: u64, election: &FailedElection) -> String {
    let term = election.term;
    let reason = match &election.reason {
        Defeat::SplitVote(nodes) => {
            return t!("narration.split_vote", term, nodes = node_list(nodes));
        }
        Defeat::NoMajority { reached, all } => t!("defeat.minority", reached, all),
        Defeat::Crashed => t!("defeat.crashed").into(),
        Defeat::Restarted => t!("defeat.restarted").into(),
        Defeat::SlowDisk { timeout } => t!("defeat.slow_disk", ms = timeout / 1_000),
        Defeat::LogBehind => t!("defeat.log_behind").into(),
        Defeat::StalledDisk => t!("defeat.stalled").into(),
        Defeat::TooFewVotes => t!("defeat.too_few_votes").into(),
        Defeat::LaterTerm => t!("defeat.later_term").into(),
    };
    if election.is_pre_vote {
        t!("narration.failed_pre_vote", node, reason)
    } else {
        t!("narration.failed_election", node, term, reason)
    }
}

pub(super) fn futile_text(node: u64, election: &FailedElection) -> String {
    if election.is_pre_vote {
        t!("narration.futile_pre_vote", node)
    } else {
        t!("narration.futile", node, term = election.term)
    }
}
