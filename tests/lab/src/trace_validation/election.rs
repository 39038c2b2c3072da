//! Terms, campaigns and leaders (paper 5.1, paper 5.2; paper figure 2, "Rules for servers"; thesis
//! 9.6, thesis 3.10).

use super::state::{Campaign, LeaderState, State, is_majority};
use super::{Rule, RuleResult, RuleViolation, require};
use raftwerk_core::trace::{ElectionReason, Event, FollowerReason, IgnoreReason, Kind, Role};
use raftwerk_core::{HardState, LogId, Members, NodeId, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const TERM_INCREASES: Rule = Rule {
    text: "currentTerm only increases: by one in a campaign, or to the term of a message",
    section: "P5.1",
};
const TERM_EXISTS: Rule = Rule {
    text: "a node sends only terms that it has reached",
    section: "P5.1",
};
const ROLE: Rule = Rule {
    text: "a role change starts from the node's current role",
    section: "P5.1, P figure 4",
};
const REASON: Rule = Rule {
    text: "a node becomes a follower only for a valid reason",
    section: "P5.1, P5.2",
};
const LEADER_NEVER_CAMPAIGNS: Rule = Rule {
    text: "a leader does not campaign",
    section: "P5.2",
};
const OWN_LOG: Rule = Rule {
    text: "a campaign advertises the candidate's last log entry",
    section: "P5.4.1",
};
const VOTER_CAMPAIGNS: Rule = Rule {
    text: "only a voter campaigns, or a node whose removal is uncommitted, or a learner whose log \
           has blocked a candidate since its last campaign",
    section: "P6, T4.2.2",
};
const NEXT_TERM: Rule = Rule {
    text: "a pre-vote proposes the next term",
    section: "T9.6",
};
const PRE_VOTE_WON: Rule = Rule {
    text: "a campaign after a pre-vote needs a majority of pre-votes",
    section: "T9.6",
};
const TIMEOUT_NOW: Rule = Rule {
    text: "a node campaigns immediately only after a TimeoutNow for the same log",
    section: "T3.10",
};
const MAJORITY_ELECTS: Rule = Rule {
    text: "a leader has the votes of a majority",
    section: "P5.2, P6",
};
const VOTES_COUNTED: Rule = Rule {
    text: "a leader was a candidate whose own vote is on disk, and has counted its votes",
    section: "P5.2, T3.8",
};
const ONE_LEADER: Rule = Rule {
    text: "a term has at most one leader",
    section: "P5.2",
};
const FOLLOWS_LEADER: Rule = Rule {
    text: "a node follows only the leader of its term",
    section: "P5.2",
};

/// The election rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[
    TERM_INCREASES,
    TERM_EXISTS,
    ROLE,
    REASON,
    LEADER_NEVER_CAMPAIGNS,
    OWN_LOG,
    VOTER_CAMPAIGNS,
    NEXT_TERM,
    PRE_VOTE_WON,
    TIMEOUT_NOW,
    MAJORITY_ELECTS,
    VOTES_COUNTED,
    ONE_LEADER,
    FOLLOWS_LEADER,
];

/// Checks election events.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match kind {
        Kind::BecameFollower { was, reason } => {
            if let FollowerReason::HigherTerm { from, theirs, .. } = *reason {
                adopts_term(state, id, from, theirs)?;
            }
            became_follower(state, id, *was, *reason)
        }
        Kind::ElectionTimedOut { .. } => check_not_leader(state, id),
        Kind::StartedPreVote { proposed, last } => started_pre_vote(state, id, *proposed, *last),
        Kind::StartedElection { reason, last } => started_election(state, id, *reason, *last),
        Kind::BecameLeader { votes } => became_leader(state, id, votes),
        Kind::FoundLeader { leader } => found_leader(state, id, *leader),
        Kind::Ignored { reason, .. } => ignored(state, id, reason),
        _ => Ok(()),
    }
}

/// Paper 5.1: checks an event's term. Only a campaign or a message with a higher term may change
/// it.
pub(super) fn check_term(state: &State, event: &Event) -> RuleResult {
    let current = state.node(event.node).term;
    let term = event.term;
    let is_valid = match &event.kind {
        Kind::BecameFollower {
            reason: FollowerReason::HigherTerm {
                mine: old, theirs, ..
            },
            ..
        } => *old == current && *theirs == term && term > current,
        Kind::StartedElection { .. } => term.0 == current.0 + 1,
        // Reads that fail because of a term change are reported just before the change.
        Kind::ReadFailed { .. } => term >= current,
        _ => term == current,
    };
    require(is_valid, TERM_INCREASES, || {
        format!("from {current} to {term}")
    })
}

/// Paper 5.1: a node adopts a higher term from a message, and can vote again.
fn adopts_term(state: &mut State, id: NodeId, from: NodeId, term: Term) -> RuleResult {
    let highest_term = state.nodes.get(&from).map(|node| node.highest_term);
    require(highest_term >= Some(term), TERM_EXISTS, || {
        format!("{from} never had term {term}")
    })?;
    enter_term(state, id, term, None);
    Ok(())
}

/// Moves a node to a new term, after recording what it may have acknowledged in the old one.
fn enter_term(state: &mut State, id: NodeId, term: Term, vote: Option<NodeId>) {
    state.record_ack_bound(id);
    let node = state.node_mut(id);
    node.term = term;
    node.vote = vote;
    node.highest_term = node.highest_term.max(term);
    node.disk.set_hard_state(HardState { term, vote });
}

/// Paper 5.1, paper 5.2: the reason for becoming a follower must be consistent with the node's role
/// and state.
fn became_follower(state: &mut State, id: NodeId, was: Role, reason: FollowerReason) -> RuleResult {
    let role = state.node(id).role;
    require(role == was, ROLE, || format!("was {role:?}, not {was:?}"))?;
    let is_campaigning = matches!(role, Role::Candidate | Role::PreCandidate);
    let is_valid = match reason {
        FollowerReason::HigherTerm { .. } => true,
        // A candidate has received a message from the leader of its term.
        FollowerReason::LeaderSpoke { leader } => {
            check_leader(state, id, leader)?;
            is_campaigning
        }
        FollowerReason::VoteLost => is_campaigning,
        FollowerReason::Voted { to } => {
            // A pre-candidate gives up when it votes for another node, `to`. During a fast failover,
            // or to break a tie, it may also give up when it merely grants that node a pre-vote.
            let node = state.node(id);
            // Look for a pre-vote from this node to `to`, for the current term or a later one. The set is
            // ordered by (proposed term, voter, candidate), so the range skips the earlier terms.
            let mut pre_votes = state.pre_votes.range((node.term, id, to)..);
            let has_granted_pre_vote =
                pre_votes.any(|(_, voter, candidate)| (*voter, *candidate) == (id, to));
            role == Role::PreCandidate && (node.vote == Some(to) || has_granted_pre_vote)
        }
        // The leader has not heard from a majority (CheckQuorum). `heard` and `need` count only the new
        // voters. Under joint consensus, the old voters may be the ones that lack a majority.
        FollowerReason::QuorumSilent { heard, need } => {
            let joint = state
                .membership(id)
                .is_some_and(|(_, members)| members.is_joint());
            role == Role::Leader && (heard < need || joint)
        }
        FollowerReason::DiskStalled { .. } => role == Role::Leader,
        FollowerReason::Removed => {
            let voter = state
                .membership(id)
                .is_some_and(|(_, members)| members.is_voter(id));
            role == Role::Leader && !voter
        }
        FollowerReason::InstallsSnapshot => is_campaigning,
        FollowerReason::Started => false,
    };
    require(is_valid, REASON, || {
        format!("{role:?} because of {reason:?}")
    })?;
    let node = state.node_mut(id);
    node.role = Role::Follower;
    node.votes.clear();
    Ok(())
}

/// Paper 5.2: only followers and candidates have an election timer and campaign.
fn check_not_leader(state: &State, id: NodeId) -> RuleResult {
    let role = state.node(id).role;
    require(role != Role::Leader, LEADER_NEVER_CAMPAIGNS, || {
        format!("{role:?}")
    })
}

/// Thesis 9.6: a pre-vote tests whether a campaign could succeed, and changes neither currentTerm
/// nor votedFor.
fn started_pre_vote(state: &mut State, id: NodeId, proposed: Term, last: LogId) -> RuleResult {
    let follows_pre_vote = false;
    check_may_campaign(state, id, last, follows_pre_vote)?;
    let term = state.node(id).term;
    require(proposed.0 == term.0 + 1, NEXT_TERM, || {
        format!("{proposed} in term {term}")
    })?;
    Arc::make_mut(&mut state.pre_campaigns)
        .entry((proposed, id))
        .or_default()
        .insert(last);
    let node = state.node_mut(id);
    node.role = Role::PreCandidate;
    node.votes.clear();
    Ok(())
}

/// Checks that a node is eligible to campaign, and records if a learner uses up its single attempt.
/// With `follows_pre_vote`, the campaign continues a pre-vote, so it is not a second attempt.
fn check_may_campaign(
    state: &mut State,
    id: NodeId,
    last: LogId,
    follows_pre_vote: bool,
) -> RuleResult {
    check_not_leader(state, id)?;
    let node = state.node(id);
    require(last == node.last(), OWN_LOG, || {
        format!("{last}, log ends at {}", node.last())
    })?;
    let newest = state.membership(id);
    let is_voter = |members: &Members| members.is_voter(id);
    // A removed voter may campaign until its removal is committed, because it may be the only node
    // whose log can win (thesis 4.2.2).
    let is_uncommitted = newest.is_some_and(|(entry, _)| entry.index > node.commit);
    let previous_if_uncommitted = state.membership_before(id).filter(|_| is_uncommitted);
    let is_voter_somewhere = newest.is_some_and(|(_, members)| is_voter(members))
        || previous_if_uncommitted.is_some_and(is_voter);
    // A learner may campaign once after it has rejected a candidate whose log is older. That candidate
    // may hold the learner's promotion and need its vote, and then only the learner's log can win. The
    // permission lasts while the learner keeps the membership entry that it had at the time.
    let is_permitted_learner =
        newest.is_some_and(|(entry, _)| node.may_campaign_as_learner_under == Some(entry));
    let has_attempt_left = follows_pre_vote || !node.has_campaigned_as_learner;
    require(
        is_voter_somewhere || (is_permitted_learner && has_attempt_left),
        VOTER_CAMPAIGNS,
        || format!("{id} is not a voter in {newest:?}"),
    )?;
    if is_permitted_learner && !follows_pre_vote {
        state.node_mut(id).has_campaigned_as_learner = true;
    }
    Ok(())
}

/// Paper 5.2: a candidate increments its term, votes for itself and sends RequestVote to its peers.
fn started_election(
    state: &mut State,
    id: NodeId,
    reason: ElectionReason,
    last: LogId,
) -> RuleResult {
    check_may_campaign(state, id, last, reason == ElectionReason::PreVoteWon)?;
    match reason {
        ElectionReason::Timeout => {}
        ElectionReason::PreVoteWon => pre_vote_won(state, id)?,
        ElectionReason::TimeoutNow => check_timeout_now(state, id, last)?,
    }
    let term = Term(state.node(id).term.0 + 1);
    enter_term(state, id, term, Some(id));
    let node = state.node_mut(id);
    node.role = Role::Candidate;
    node.votes.clear();
    let campaign = Campaign {
        last,
        requests_sent: false,
        is_transfer: reason == ElectionReason::TimeoutNow,
    };
    Arc::make_mut(&mut state.campaigns).insert((term, id), campaign);
    Ok(())
}

/// Thesis 9.6: a campaign that follows a pre-vote needs a majority of granted pre-votes.
fn pre_vote_won(state: &State, id: NodeId) -> RuleResult {
    let node = state.node(id);
    let has_granted = |voter: NodeId| node.votes.get(&voter) == Some(&true);
    let won = state
        .membership(id)
        .is_some_and(|(_, members)| is_majority(members, has_granted));
    let is_expected = node.role == Role::PreCandidate;
    require(won && is_expected, PRE_VOTE_WON, || {
        format!("{:?} with {:?}", node.role, node.votes)
    })
}

/// Thesis 3.10: a campaign for a leadership transfer needs a TimeoutNow for the same log.
fn check_timeout_now(state: &State, id: NodeId, last: LogId) -> RuleResult {
    let leader_state = state.leader_states.get(&state.node(id).term);
    let is_expected = leader_state
        .is_some_and(|leader_state| leader_state.timeout_now_sent.contains(&(id, last)));
    require(is_expected, TIMEOUT_NOW, || format!("log ends at {last}"))
}

/// Paper 5.2: a leader needs votes from a majority, so no other node can win the same term.
fn became_leader(state: &mut State, id: NodeId, votes: &[NodeId]) -> RuleResult {
    let node = state.node(id);
    let term = node.term;
    let members = state.membership(id).map(|(_, members)| members.clone());
    let members = members.unwrap_or_default();
    require(
        is_majority(&members, |voter| votes.contains(&voter)),
        MAJORITY_ELECTS,
        || format!("{votes:?} of {members:?}"),
    )?;
    let campaign = state.campaigns.get(&(term, id));
    let has_requested = campaign.is_some_and(|campaign| campaign.requests_sent);
    let counted = |voter: &NodeId| node.votes.get(voter) == Some(&true);
    let elected = node.role == Role::Candidate && has_requested && votes.iter().all(counted);
    require(elected, VOTES_COUNTED, || {
        format!("{votes:?}, counted {:?} as {:?}", node.votes, node.role)
    })?;
    if let Some(leader_state) = state.leader_states.get(&term) {
        return Err(RuleViolation(
            ONE_LEADER,
            format!("{} leads it", leader_state.leader),
        ));
    }
    let leader_state = LeaderState {
        leader: id,
        log: node.log.clone(),
        noop: None,
        commit: node.highest_commit(),
        transfer: None,
        timeout_now_sent: BTreeSet::new(),
        pending_membership: None,
    };
    state.leader_states.insert(term, Arc::new(leader_state));
    let node = state.node_mut(id);
    node.role = Role::Leader;
    node.votes.clear();
    node.matched = BTreeMap::new();
    Ok(())
}

/// Paper 5.2: a follower learns the leader of its term.
fn found_leader(state: &State, id: NodeId, leader: NodeId) -> RuleResult {
    let role = state.node(id).role;
    require(role == Role::Follower, ROLE, || format!("{role:?}"))?;
    check_leader(state, id, leader)
}

/// Checks that `leader` is the leader of the node's current term.
pub(super) fn check_leader(state: &State, id: NodeId, leader: NodeId) -> RuleResult {
    let term = state.node(id).term;
    let term_leader = state
        .leader_states
        .get(&term)
        .map(|term_leader| term_leader.leader);
    require(term_leader == Some(leader), FOLLOWS_LEADER, || {
        format!("{leader} in term {term}, led by {term_leader:?}")
    })
}

/// Paper 5.1: a message that is ignored as stale must have an older term.
fn ignored(state: &State, id: NodeId, reason: &IgnoreReason) -> RuleResult {
    let term = state.node(id).term;
    match reason {
        IgnoreReason::StaleTerm { theirs, mine } => {
            require(*mine == term && theirs < mine, TERM_INCREASES, || {
                format!("{theirs} is ignored in {term}")
            })
        }
        _ => Ok(()),
    }
}
