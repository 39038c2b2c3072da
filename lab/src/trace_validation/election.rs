//! Terms, campaigns and leaders (P5.1, P5.2; P figure 2, "Rules for servers"; T9.6, T3.10).

use super::state::{Campaign, LeaderState, State, is_majority};
use super::{Rule, RuleResult, RuleViolation, must};
use raftwerk_core::trace::{ElectionReason, Event, FollowerReason, IgnoreReason, Kind, Role};
use raftwerk_core::{HardState, LogId, Members, NodeId, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const TERM_RISES: Rule = Rule {
    says: "a term changes only upwards: by one in a campaign, or to one that a message carries",
    section: "P5.1",
};
const TERM_EXISTS: Rule = Rule {
    says: "a node sends only terms that it has had",
    section: "P5.1",
};
const ROLE: Rule = Rule {
    says: "a node leaves the role it has",
    section: "P5.1, P figure 4",
};
const REASON: Rule = Rule {
    says: "a node becomes a follower because of what happened to it",
    section: "P5.1, P5.2",
};
const LEADER_WAITS: Rule = Rule {
    says: "a leader does not campaign",
    section: "P5.2",
};
const OWN_LOG: Rule = Rule {
    says: "a campaign names the end of the candidate's log",
    section: "P5.4.1",
};
const VOTER_CAMPAIGNS: Rule = Rule {
    says: "only a voter campaigns, or a removed one whose removal is not committed, or a learner \
           whose log has blocked a candidate since its last campaign",
    section: "P6, T4.2.2",
};
const NEXT_TERM: Rule = Rule {
    says: "a pre-vote asks about the next term",
    section: "T9.6",
};
const PRE_VOTE_WON: Rule = Rule {
    says: "a campaign after a pre-vote needs a majority that would vote",
    section: "T9.6",
};
const ASKED_TO_CAMPAIGN: Rule = Rule {
    says: "a node campaigns at once only if the leader asked it to, with the same log",
    section: "T3.10",
};
const MAJORITY_ELECTS: Rule = Rule {
    says: "a leader has the votes of a majority",
    section: "P5.2, P6",
};
const VOTES_COUNTED: Rule = Rule {
    says: "a leader is a candidate whose own vote is on disk, elected by votes it counted",
    section: "P5.2, T3.8",
};
const ONE_LEADER: Rule = Rule {
    says: "a term has at most one leader",
    section: "P5.2",
};
const LEADS: Rule = Rule {
    says: "a node follows only the leader of the term",
    section: "P5.2",
};

/// The election rules.
pub(super) const RULES: &[Rule] = &[
    TERM_RISES,
    TERM_EXISTS,
    ROLE,
    REASON,
    LEADER_WAITS,
    OWN_LOG,
    VOTER_CAMPAIGNS,
    NEXT_TERM,
    PRE_VOTE_WON,
    ASKED_TO_CAMPAIGN,
    MAJORITY_ELECTS,
    VOTES_COUNTED,
    ONE_LEADER,
    LEADS,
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
        Kind::ElectionTimedOut { .. } => timed_out(state, id),
        Kind::StartedPreVote { proposed, last } => started_pre_vote(state, id, *proposed, *last),
        Kind::StartedElection { reason, last } => started_election(state, id, *reason, *last),
        Kind::BecameLeader { votes } => became_leader(state, id, votes),
        Kind::FoundLeader { leader } => found_leader(state, id, *leader),
        Kind::Ignored { reason, .. } => ignored(state, id, reason),
        _ => Ok(()),
    }
}

/// P5.1: an event happens in the node's term; only some events change it.
pub(super) fn term_of(state: &State, event: &Event) -> RuleResult {
    let (mine, term) = (state.node(event.node).term, event.term);
    let fits = match &event.kind {
        Kind::BecameFollower {
            reason: FollowerReason::HigherTerm {
                mine: old, theirs, ..
            },
            ..
        } => *old == mine && *theirs == term && term > mine,
        Kind::StartedElection { .. } => term.0 == mine.0 + 1,
        // Reads that fail because of a term change are reported just before the change.
        Kind::ReadFailed { .. } => term >= mine,
        _ => term == mine,
    };
    must(fits, TERM_RISES, || format!("from {mine} to {term}"))
}

/// P5.1: a node adopts a higher term from a message, and can vote again.
fn adopts_term(state: &mut State, id: NodeId, from: NodeId, term: Term) -> RuleResult {
    let highest = state.nodes.get(&from).map(|node| node.highest);
    must(highest >= Some(term), TERM_EXISTS, || {
        format!("{from} never had term {term}")
    })?;
    enter_term(state, id, term, None);
    Ok(())
}

fn enter_term(state: &mut State, id: NodeId, term: Term, vote: Option<NodeId>) {
    state.note_claim(id);
    let node = state.node_mut(id);
    (node.term, node.vote) = (term, vote);
    node.highest = node.highest.max(term);
    node.disk.hard_state(HardState { term, vote });
}

/// P5.1, P5.2: a node becomes a follower for one of a few reasons.
fn became_follower(state: &mut State, id: NodeId, was: Role, reason: FollowerReason) -> RuleResult {
    let role = state.node(id).role;
    must(role == was, ROLE, || format!("was {role:?}, not {was:?}"))?;
    let campaigns = matches!(role, Role::Candidate | Role::PreCandidate);
    let fits = match reason {
        FollowerReason::HigherTerm { .. } => true,
        FollowerReason::LeaderSpoke { leader } => {
            leads(state, id, leader)?;
            campaigns
        }
        FollowerReason::VoteLost => campaigns,
        FollowerReason::Voted { to } => {
            // After a failover hint, granting a pre-vote is enough to yield.
            let node = state.node(id);
            let mut pre_votes = state.pre_votes.range((node.term, id, to)..);
            let yields = pre_votes.any(|(_, voter, candidate)| (*voter, *candidate) == (id, to));
            role == Role::PreCandidate && (node.vote == Some(to) || yields)
        }
        // The counts cover the new voter set. Under joint consensus the old set may lack a quorum.
        FollowerReason::QuorumSilent { heard, need } => {
            let joint = state.membership(id).is_some_and(|(_, m)| m.is_joint());
            role == Role::Leader && (heard < need || joint)
        }
        FollowerReason::DiskStalled { .. } => role == Role::Leader,
        FollowerReason::Removed => {
            let voter = state.membership(id).is_some_and(|(_, m)| m.is_voter(id));
            role == Role::Leader && !voter
        }
        FollowerReason::InstallsSnapshot => campaigns,
        FollowerReason::Started => false,
    };
    must(fits, REASON, || format!("{role:?} because of {reason:?}"))?;
    let node = state.node_mut(id);
    node.role = Role::Follower;
    node.votes.clear();
    Ok(())
}

/// P5.2: followers and candidates have an election timer, leaders do not.
fn timed_out(state: &State, id: NodeId) -> RuleResult {
    let role = state.node(id).role;
    must(role != Role::Leader, LEADER_WAITS, || format!("{role:?}"))
}

/// T9.6: a pre-vote asks whether a campaign could succeed, and changes neither term nor vote.
fn started_pre_vote(state: &mut State, id: NodeId, proposed: Term, last: LogId) -> RuleResult {
    may_campaign(state, id, last, false)?;
    let term = state.node(id).term;
    must(proposed.0 == term.0 + 1, NEXT_TERM, || {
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

/// `follows_pre_vote`: the campaign continues, so a learner need not have blocked another candidate.
fn may_campaign(state: &mut State, id: NodeId, last: LogId, follows_pre_vote: bool) -> RuleResult {
    timed_out(state, id)?;
    let node = state.node(id);
    must(last == node.last(), OWN_LOG, || {
        format!("{last}, log ends at {}", node.last())
    })?;
    let newest = state.membership(id);
    let votes = |members: &Members| members.is_voter(id);
    // A removed voter may campaign until its removal is committed, because no other node may have a log that
    // can win (T4.2.2).
    let open = newest.is_some_and(|(entry, _)| entry.index > node.commit);
    let before = state.membership_before(id).filter(|_| open);
    let may = newest.is_some_and(|(_, members)| votes(members)) || before.is_some_and(votes);
    let blocks = newest.is_some_and(|(entry, _)| node.blocked_under == Some(entry));
    let is_unused = follows_pre_vote || !node.has_campaigned;
    must(may || (blocks && is_unused), VOTER_CAMPAIGNS, || {
        format!("{id} is in no {newest:?}")
    })?;
    if blocks && !follows_pre_vote {
        state.node_mut(id).has_campaigned = true;
    }
    Ok(())
}

/// P5.2: a candidate increments its term, votes for itself and sends RequestVote to its peers.
fn started_election(
    state: &mut State,
    id: NodeId,
    reason: ElectionReason,
    last: LogId,
) -> RuleResult {
    may_campaign(state, id, last, reason == ElectionReason::PreVoteWon)?;
    match reason {
        ElectionReason::Timeout => {}
        ElectionReason::PreVoteWon => pre_vote_won(state, id)?,
        ElectionReason::TimeoutNow => asked_to_campaign(state, id, last)?,
    }
    let term = Term(state.node(id).term.0 + 1);
    enter_term(state, id, term, Some(id));
    let node = state.node_mut(id);
    node.role = Role::Candidate;
    node.votes.clear();
    let campaign = Campaign {
        last,
        asks: false,
        handed: reason == ElectionReason::TimeoutNow,
    };
    Arc::make_mut(&mut state.campaigns).insert((term, id), campaign);
    Ok(())
}

fn pre_vote_won(state: &State, id: NodeId) -> RuleResult {
    let node = state.node(id);
    let yes = |voter: NodeId| node.votes.get(&voter) == Some(&true);
    let won = state
        .membership(id)
        .is_some_and(|(_, m)| is_majority(m, yes));
    let asked = node.role == Role::PreCandidate;
    must(won && asked, PRE_VOTE_WON, || {
        format!("{:?} with {:?}", node.role, node.votes)
    })
}

fn asked_to_campaign(state: &State, id: NodeId, last: LogId) -> RuleResult {
    let leader_state = state.leader_states.get(&state.node(id).term);
    let asked = leader_state.is_some_and(|leader_state| leader_state.handed.contains(&(id, last)));
    must(asked, ASKED_TO_CAMPAIGN, || format!("log ends at {last}"))
}

/// P5.2: a leader needs votes from a majority, so no other node can win the same term.
fn became_leader(state: &mut State, id: NodeId, votes: &[NodeId]) -> RuleResult {
    let node = state.node(id);
    let term = node.term;
    let members = state.membership(id).map(|(_, members)| members.clone());
    let members = members.unwrap_or_default();
    must(
        is_majority(&members, |voter| votes.contains(&voter)),
        MAJORITY_ELECTS,
        || format!("{votes:?} of {members:?}"),
    )?;
    let campaign = state.campaigns.get(&(term, id));
    let asks = campaign.is_some_and(|campaign| campaign.asks);
    let counted = |voter: &NodeId| node.votes.get(voter) == Some(&true);
    let elected = node.role == Role::Candidate && asks && votes.iter().all(counted);
    must(elected, VOTES_COUNTED, || {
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
        handed: BTreeSet::new(),
        announced: None,
    };
    state.leader_states.insert(term, Arc::new(leader_state));
    let node = state.node_mut(id);
    node.role = Role::Leader;
    node.votes.clear();
    node.matched = BTreeMap::new();
    Ok(())
}

/// P5.2: a follower learns the leader of its term.
fn found_leader(state: &State, id: NodeId, leader: NodeId) -> RuleResult {
    let role = state.node(id).role;
    must(role == Role::Follower, ROLE, || format!("{role:?}"))?;
    leads(state, id, leader)
}

pub(super) fn leads(state: &State, id: NodeId, leader: NodeId) -> RuleResult {
    let term = state.node(id).term;
    let leader_state = state
        .leader_states
        .get(&term)
        .map(|leader_state| leader_state.leader);
    must(leader_state == Some(leader), LEADS, || {
        format!("{leader} in term {term}, led by {leader_state:?}")
    })
}

/// P5.1: a message of an older term has no effect.
fn ignored(state: &State, id: NodeId, reason: &IgnoreReason) -> RuleResult {
    let term = state.node(id).term;
    match reason {
        IgnoreReason::StaleTerm { theirs, mine } => {
            must(*mine == term && theirs < mine, TERM_RISES, || {
                format!("{theirs} is ignored in {term}")
            })
        }
        _ => Ok(()),
    }
}
