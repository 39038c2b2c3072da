//! Detects elections that end without a winner, and finds the reason.

use crate::world::group::GroupView;
use crate::world::obstacles::{is_connected, is_stalled, minority, running};
use raftwerk_core::trace::{Kind, Role};
use raftwerk_core::{Body, Members, NodeId, Term, View};

/// A candidacy that has ended while its term has no leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedElection {
    /// The term that the candidate wanted to lead.
    pub term: u64,
    /// Whether it only requested pre-votes.
    pub is_pre_vote: bool,
    /// Why it did not win.
    pub reason: Defeat,
}

/// Why a candidate did not win.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Defeat {
    /// It crashed.
    Crashed,
    /// It was restarted with other timeouts.
    Restarted,
    /// It cannot exchange messages with a quorum.
    NoMajority {
        /// The running voters that it reaches, including itself.
        reached: usize,
        /// All voters.
        all: usize,
    },
    /// Too many of the voters that it reaches have a more up-to-date log.
    LogBehind,
    /// Too many of them have voted for others. This lists all candidates.
    SplitVote(Vec<u64>),
    /// A vote that it needs waits for a stalled disk.
    StalledDisk,
    /// Its timer expired while a vote that it needs was being written to a working disk.
    SlowDisk {
        /// How long the timer ran, in microseconds.
        timeout: u64,
    },
    /// It had too few votes for another reason, such as lost messages.
    TooFewVotes,
    /// It learned of a later term first.
    LaterTerm,
}

/// A term in which a majority has voted, but no candidate can win.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitVote {
    /// The term.
    pub term: u64,
    /// At least two nodes that voted for themselves.
    pub candidates: Vec<u64>,
}

impl GroupView<'_> {
    /// The split vote, from when its last vote is counted until the next election starts.
    #[must_use]
    pub fn split_vote(self) -> Option<SplitVote> {
        let nodes = || (1..=self.setup().nodes).filter_map(|node| running(self, node));
        let is_quorum = |view: &View, counts: &dyn Fn(u64) -> bool| {
            view.membership()
                .is_some_and(|known| minority(&known.members, counts).is_none())
        };
        let mut rivals = Vec::from_iter(nodes().filter(|view| {
            view.vote() == Some(view.id())
                && !self.checks.has_leader(view.term().0)
                && is_quorum(view, &|peer| is_connected(self, view.id().0, peer))
        }));
        let term = rivals.iter().map(|view| view.term()).max()?;
        rivals.retain(|view| view.term() == term);
        let has_voted = |peer: &View| peer.term() == term && peer.vote().is_some();
        let is_tied = |view: &View| {
            let reached =
                |peer| running(self, peer).filter(|_| is_connected(self, view.id().0, peer));
            let may_count = |peer: u64| {
                view.votes().contains(&(NodeId(peer), true))
                    || reached(peer).is_some_and(|peer| match has_voted(&peer) {
                        true => peer.vote() == Some(view.id()),
                        false => peer.last() <= view.last(),
                    })
            };
            let mut peers = (1..=self.setup().nodes).filter_map(reached);
            peers.all(|peer| {
                peer.term() <= term && peer.role() != Role::PreCandidate && peer.writing() == 0
            }) && is_quorum(view, &|peer| {
                reached(peer).is_some_and(|peer| has_voted(&peer))
            }) && !is_quorum(view, &may_count)
                && view
                    .membership()
                    .is_some_and(|known| !has_winning_votes(self, &known.members, term))
        };
        let is_counting = || {
            self.messages().any(|(_, _, message)| {
                message.term == term && matches!(message.body, Body::VoteReply { granted: true })
            })
        };
        (rivals.len() > 1 && rivals.iter().all(is_tied) && !is_counting()).then(|| SplitVote {
            term: term.0,
            candidates: rivals.iter().map(|view| view.id().0).collect(),
        })
    }
}

/// The candidates as of the previous event, each with the result if its candidacy ended then.
#[derive(Clone, Debug, Default)]
pub(super) struct Candidates(Vec<(u64, FailedElection)>);

impl Candidates {
    /// Returns the candidacies that failed in the last event.
    pub fn update(&mut self, group: GroupView) -> Vec<(u64, FailedElection)> {
        let rafts = group.replicas().filter_map(|node| node.raft());
        let current = rafts
            .filter_map(|raft| candidacy(group, raft.view()))
            .collect();
        let mut previous = std::mem::replace(&mut self.0, current);
        previous.retain_mut(|(node, election)| self.has_failed(group, *node, election));
        previous
    }

    /// The candidacy that began in the last event, if it reaches no majority. Call after `update`.
    pub fn futile_start(&self, group: GroupView) -> Option<(u64, FailedElection)> {
        let mut events = group
            .world
            .last_step_events()
            .iter()
            .map(|view| &view.event);
        let start = events.find(|event| {
            matches!(
                event.kind,
                Kind::StartedElection { .. } | Kind::StartedPreVote { .. }
            )
        })?;
        let own = self.0.iter().find(|(node, _)| *node == start.node.0);
        own.filter(|(_, election)| matches!(election.reason, Defeat::NoMajority { .. }))
            .cloned()
    }

    /// Also corrects the reason, if the last event is the reason.
    fn has_failed(&self, group: GroupView, node: u64, election: &mut FailedElection) -> bool {
        let happened = |is_match: fn(&Kind) -> bool| {
            let mut events = group.world.last_step_events().iter();
            events.any(|view| view.event.node.0 == node && is_match(&view.event.kind))
        };
        let mut events = group.world.last_step_events().iter();
        let timeout = events.find_map(|view| match view.event.kind {
            Kind::ElectionTimedOut { waited, .. } if view.event.node.0 == node => Some(waited.0),
            _ => None,
        });
        let has_timed_out = timeout.is_some();
        if election.is_pre_vote {
            // A denied pre-vote has its own trace event.
            return has_timed_out && matches!(election.reason, Defeat::NoMajority { .. });
        }
        let is_open = self
            .0
            .iter()
            .any(|(_, other)| other.term == election.term && !other.is_pre_vote);
        // Any node's timeout ends a split vote. The votes are unknown once the voters change terms.
        let mut events = group.world.last_step_events().iter();
        let ends_split = matches!(election.reason, Defeat::SplitVote(_))
            && events.any(|view| matches!(view.event.kind, Kind::ElectionTimedOut { .. }));
        if (is_open && !has_timed_out && !ends_split) || group.checks.has_leader(election.term) {
            return false;
        }
        let term = group.raft(node).map(|raft| raft.view().term().0);
        if let Defeat::SlowDisk { .. } = election.reason {
            election.reason =
                timeout.map_or(Defeat::TooFewVotes, |timeout| Defeat::SlowDisk { timeout });
        }
        if term.is_none() {
            election.reason = Defeat::Crashed;
        } else if happened(|kind| matches!(kind, Kind::Booted { .. })) {
            election.reason = Defeat::Restarted;
        } else if election.reason == Defeat::TooFewVotes
            && !has_timed_out
            && term > Some(election.term)
        {
            election.reason = Defeat::LaterTerm;
        }
        true
    }
}

fn candidacy(group: GroupView, view: View) -> Option<(u64, FailedElection)> {
    let is_pre_vote = match view.role() {
        Role::PreCandidate => true,
        Role::Candidate => false,
        Role::Follower | Role::Leader => return None,
    };
    let election = FailedElection {
        term: view.term().0 + u64::from(is_pre_vote),
        is_pre_vote,
        reason: defeat(group, view)?,
    };
    Some((view.id().0, election))
}

/// Rules out voters for one reason after another, until the rest are no quorum.
fn defeat(group: GroupView, view: View) -> Option<Defeat> {
    let node = view.id().0;
    let members = &view.membership()?.members;
    let is_reached = |peer: u64| peer == node || is_connected(group, node, peer);
    if let Some((reached, all)) = minority(members, is_reached) {
        return Some(Defeat::NoMajority { reached, all });
    }
    let accepts_log = |peer: u64| {
        is_reached(peer) && running(group, peer).is_none_or(|peer| peer.last() <= view.last())
    };
    if minority(members, accepts_log).is_some() {
        return Some(Defeat::LogBehind);
    }
    let vote_of = |peer: u64| {
        let peer = group.raft(peer)?.view();
        peer.vote()
            .filter(|_| peer.term() == view.term())
            .map(|NodeId(id)| id)
    };
    let is_available = |peer: u64| accepts_log(peer) && vote_of(peer).is_none_or(|to| to == node);
    let mut candidates = Vec::from_iter((1..=group.setup().nodes).filter_map(vote_of));
    candidates.sort_unstable();
    candidates.dedup();
    let is_counted = |peer: u64| view.votes().contains(&(NodeId(peer), true));
    let is_syncing = |peer: u64| {
        let on_disk = group.replica(peer).map(|peer| peer.disk.hard_state());
        is_reached(peer)
            && !is_stalled(group, peer)
            && !is_counted(peer)
            && running(group, peer).is_some_and(|peer| peer.writing() > 0)
            && vote_of(peer) == Some(node)
            && on_disk.is_some_and(|state| state.term < view.term() || state.vote.is_none())
    };
    // `has_failed` fills in the timeout.
    let slow_disk = Defeat::SlowDisk { timeout: 0 };
    // A candidate requests no vote before its own is on disk, so it has no rivals yet.
    if is_syncing(node) {
        return Some(slow_disk);
    }
    if minority(members, is_available).is_some() && !has_winning_votes(group, members, view.term())
    {
        return Some(Defeat::SplitVote(candidates));
    }
    let can_store = |peer: u64| is_reached(peer) && !is_stalled(group, peer);
    let will_count = |peer: u64| is_counted(peer) || is_syncing(peer);
    Some(
        if is_stalled(group, node) || minority(members, can_store).is_some() {
            Defeat::StalledDisk
        } else if minority(members, will_count).is_none() {
            slow_disk
        } else {
            Defeat::TooFewVotes
        },
    )
}

/// Whether a quorum has voted for one candidate, even if that has not received all of these votes.
/// A crashed node's vote is the one on its disk.
fn has_winning_votes(group: GroupView, members: &Members, term: Term) -> bool {
    let vote_of = |peer: u64| {
        let peer = group.replica(peer)?;
        let on_disk = peer.disk.hard_state();
        let (own_term, vote) = peer.raft().map_or((on_disk.term, on_disk.vote), |raft| {
            (raft.view().term(), raft.view().vote())
        });
        vote.filter(|_| own_term == term)
    };
    let mut candidates = (1..=group.setup().nodes).filter_map(vote_of);
    candidates.any(|to| minority(members, |peer| vote_of(peer) == Some(to)).is_none())
}
