//! Granting and counting votes (paper 5.2, paper 5.4.1; paper figure 2, "RequestVote RPC"; thesis
//! 9.6, thesis 4.2.3).

use super::state::{Node, State};
use super::{Rule, RuleResult, require};
use raftwerk_core::trace::{Kind, Role, VoteRefusal};
use raftwerk_core::{HardState, LogId, NodeId, Term};
use std::sync::Arc;

const ONE_VOTE: Rule = Rule {
    text: "a node votes for at most one candidate in a term",
    section: "P5.2",
};
const OWN_TERM: Rule = Rule {
    text: "a vote is for the voter's current term, and a pre-vote for that term or a later one",
    section: "P5.1, P5.2, T9.6",
};
const LOG_UP_TO_DATE: Rule = Rule {
    text: "a vote goes only to a candidate whose log is at least as up-to-date as the voter's",
    section: "P5.4.1",
};
const OWN_LAST_ENTRY: Rule = Rule {
    text: "a vote compares the voter's real last log entry",
    section: "P5.4.1",
};
const WAS_REQUESTED: Rule = Rule {
    text: "a vote responds to a request from that candidate with that log",
    section: "P5.2, T9.6",
};
const VALID_REJECTION: Rule = Rule {
    text: "a vote is rejected only for a reason that is true",
    section: "P5.2, P5.4.1, T4.2.3",
};
const CANDIDATE_COUNTS: Rule = Rule {
    text: "only a candidate counts votes, and only a pre-candidate counts pre-votes",
    section: "P5.2, T9.6",
};
const WAS_GRANTED: Rule = Rule {
    text: "a counted vote was granted, and was on disk before it was sent",
    section: "P5.2, P figure 2",
};
const VOTE_COUNT: Rule = Rule {
    text: "only voters are counted, each once, and a majority is more than half",
    section: "P5.2",
};

/// The voting rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[
    ONE_VOTE,
    OWN_TERM,
    LOG_UP_TO_DATE,
    OWN_LAST_ENTRY,
    WAS_REQUESTED,
    VALID_REJECTION,
    CANDIDATE_COUNTS,
    WAS_GRANTED,
    VOTE_COUNT,
];

/// Checks voting events.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match *kind {
        Kind::GrantedVote {
            to,
            pre,
            proposed,
            theirs,
            mine,
        } => {
            check_own_last(state.node(id), mine)?;
            if pre {
                granted_pre_vote(state, id, to, proposed, theirs)
            } else {
                granted(state, id, to, proposed, theirs)
            }
        }
        Kind::RefusedVote {
            to,
            pre,
            proposed,
            reason,
        } => rejected(state, id, to, pre, proposed, reason),
        Kind::CountedVote {
            from,
            pre,
            granted,
            yes,
            need,
        } => {
            let votes_and_quorum_size = (yes, need);
            counted(state, id, from, pre, granted, votes_and_quorum_size)
        }
        _ => Ok(()),
    }
}

/// Checks that a vote compared the voter's real last log entry.
fn check_own_last(node: &Node, voter_last: LogId) -> RuleResult {
    require(voter_last == node.last(), OWN_LAST_ENTRY, || {
        format!("{voter_last}, log ends at {}", node.last())
    })
}

/// Paper figure 2, RequestVote: grant if votedFor is null or the candidate, and its log is at least
/// as up-to-date.
fn granted(
    state: &mut State,
    id: NodeId,
    candidate: NodeId,
    proposed_term: Term,
    candidate_last: LogId,
) -> RuleResult {
    let node = state.node(id);
    require(proposed_term == node.term, OWN_TERM, || {
        format!("term {proposed_term} in {}", node.term)
    })?;
    let is_available = node.vote.is_none_or(|vote| vote == candidate);
    require(is_available, ONE_VOTE, || {
        format!("for {candidate}, given to {:?}", node.vote)
    })?;
    check_up_to_date(node, candidate_last)?;
    let campaign = state.campaigns.get(&(proposed_term, candidate));
    let was_requested =
        campaign.is_some_and(|campaign| campaign.requests_sent && campaign.last == candidate_last);
    require(was_requested, WAS_REQUESTED, || format!("{campaign:?}"))?;
    let node = state.node_mut(id);
    node.vote = Some(candidate);
    node.disk.set_hard_state(HardState {
        term: proposed_term,
        vote: Some(candidate),
    });
    Ok(())
}

/// Thesis 9.6: a pre-vote uses the same log comparison, but does not bind the voter.
fn granted_pre_vote(
    state: &mut State,
    id: NodeId,
    candidate: NodeId,
    proposed_term: Term,
    candidate_last: LogId,
) -> RuleResult {
    let node = state.node(id);
    require(proposed_term >= node.term, OWN_TERM, || {
        format!("term {proposed_term} in {}", node.term)
    })?;
    check_up_to_date(node, candidate_last)?;
    let was_requested = state.pre_campaigns.get(&(proposed_term, candidate));
    let was_requested = was_requested.is_some_and(|logs| logs.contains(&candidate_last));
    require(was_requested, WAS_REQUESTED, || {
        format!("{candidate} about {candidate_last}")
    })?;
    Arc::make_mut(&mut state.pre_votes).insert((proposed_term, id, candidate));
    Ok(())
}

/// Paper 5.4.1: the later last term wins, then the longer log.
fn check_up_to_date(node: &Node, candidate_last: LogId) -> RuleResult {
    let voter_last = node.last();
    let is_valid =
        (candidate_last.term, candidate_last.index) >= (voter_last.term, voter_last.index);
    require(is_valid, LOG_UP_TO_DATE, || {
        format!("{candidate_last} against {voter_last}")
    })
}

/// Paper 5.2, paper 5.4.1: the reason given for a rejection must be true.
fn rejected(
    state: &mut State,
    id: NodeId,
    candidate: NodeId,
    is_pre_vote: bool,
    proposed_term: Term,
    reason: VoteRefusal,
) -> RuleResult {
    let node = state.node(id);
    // `theirs` is the candidate's term or last entry, and `mine` is the voter's.
    let is_valid = match reason {
        VoteRefusal::LeaderAlive { leader, .. } => {
            let leader_state = state.leader_states.get(&node.term);
            leader_state.is_some_and(|leader_state| leader_state.leader == leader)
        }
        VoteRefusal::OlderTerm { theirs, mine } => {
            mine == node.term && theirs == proposed_term && theirs < mine
        }
        VoteRefusal::VotedFor(vote) => {
            node.vote == Some(vote) && vote != candidate && proposed_term == node.term
        }
        VoteRefusal::LogBehind { theirs, mine } => mine == node.last() && theirs < mine,
        VoteRefusal::Leading => node.role == Role::Leader && proposed_term <= node.term,
        VoteRefusal::NoMembership => state.membership(id).is_none(),
        // The voter has lost log entries to corruption.
        VoteRefusal::Suspect => node.suspect.is_some(),
        // The voter has promised not to vote yet, to protect a lease. `quiet_period` checks this.
        VoteRefusal::Silent { .. } => true,
    };
    // A learner has rejected a candidate whose log is behind. If the candidate's last entry is newer
    // than the learner's membership entry, the candidate may hold the learner's promotion and need its
    // vote. Then possibly no voter can win, so the learner is allowed one campaign of its own.
    if let VoteRefusal::LogBehind { theirs, .. } = reason
        && let Some((entry, members)) = state.membership(id)
        && members.learners.contains(&id)
        && theirs > entry
    {
        // Allow this learner one campaign, as long as `entry` remains its active membership.
        let node = state.node_mut(id);
        node.may_campaign_as_learner_under = Some(entry);
        node.has_campaigned_as_learner = false;
    }
    let kind = if is_pre_vote { "pre-vote" } else { "vote" };
    require(is_valid, VALID_REJECTION, || {
        format!("{kind} for {candidate} in {proposed_term} because of {reason:?}")
    })
}

/// Paper 5.2: a response counts only in the campaign that requested it, and only once per voter.
///
/// `reported` holds the number of granted votes and the quorum size, as the candidate has computed them.
fn counted(
    state: &mut State,
    id: NodeId,
    from: NodeId,
    is_pre_vote: bool,
    granted: bool,
    reported: (usize, usize),
) -> RuleResult {
    let node = state.node(id);
    let phase = if is_pre_vote {
        Role::PreCandidate
    } else {
        Role::Candidate
    };
    require(node.role == phase, CANDIDATE_COUNTS, || {
        format!("{:?} counts for {phase:?}", node.role)
    })?;
    if granted {
        check_was_granted(state, id, from, is_pre_vote)?;
    }
    let members = state.membership(id).map(|(_, members)| members.clone());
    let members = members.unwrap_or_default();
    // A candidate that is not a voter, such as one being removed, still reports its own vote. That
    // vote is left out of the count below.
    require(members.is_voter(from) || from == id, VOTE_COUNT, || {
        format!("{from} is not a voter")
    })?;
    let node = state.node_mut(id);
    node.votes.insert(from, granted);
    let voters = node.votes.iter();
    let granted_votes = voters.filter(|(voter, granted)| **granted && members.is_voter(**voter));
    // Compare the number of granted votes and the quorum size with what the node reported.
    let expected = (granted_votes.count(), members.voters.len() / 2 + 1);
    require(expected == reported, VOTE_COUNT, || {
        format!("{reported:?} is reported, {expected:?} is right")
    })
}

/// Checks that a counted vote was actually granted and sent.
fn check_was_granted(state: &State, id: NodeId, from: NodeId, is_pre_vote: bool) -> RuleResult {
    let term = state.node(id).term;
    let was_granted = if from == id {
        let campaign = state.campaigns.get(&(term, id));
        is_pre_vote || campaign.is_some_and(|campaign| campaign.requests_sent)
    } else if is_pre_vote {
        state.pre_votes.contains(&(Term(term.0 + 1), from, id))
    } else {
        state.votes.contains(&(term, from, id))
    };
    require(was_granted, WAS_GRANTED, || {
        format!("by {from} in term {term}")
    })
}
