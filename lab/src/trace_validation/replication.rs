//! Replicating the log (P5.3; P figure 2, "AppendEntries RPC", "Leaders").

use super::election::leads;
use super::state::{State, agreement, has, last, term_at};
use super::{Rule, RuleResult, RuleViolation, must};
use raftwerk_core::trace::{Kind, Role};
use raftwerk_core::{Index, LogId, NodeId, Term};

const LEADER_APPENDS: Rule = Rule {
    says: "only the leader of the term makes entries",
    section: "P5.3",
};
const APPEND_ONLY: Rule = Rule {
    says: "a leader puts entries of its own term after the end of its log, one by one",
    section: "P5.3, P5.4",
};
const OPENING: Rule = Rule {
    says: "the first entry of a term is a no-op",
    section: "P8, T6.4",
};
const NOTHING_NEW: Rule = Rule {
    says: "a leader in a transfer accepts no more commands",
    section: "T3.10",
};
const FOLLOWER_ACCEPTS: Rule = Rule {
    says: "entries are taken from the leader of the term, by a follower",
    section: "P5.1, P5.3",
};
const PREVIOUS_FITS: Rule = Rule {
    says: "entries are accepted only after the entry that comes before them",
    section: "P5.3",
};
const AS_THE_LEADER: Rule = Rule {
    says: "after accepting entries the log agrees with the leader's up to the last of them",
    section: "P5.3",
};
const VALID_REJECTION: Rule = Rule {
    says: "entries are rejected only if the one before them is missing or conflicts",
    section: "P5.3",
};
const COMMITTED_STAYS: Rule = Rule {
    says: "what is committed is never cut",
    section: "P5.4",
};
const REAL_CONFLICT: Rule = Rule {
    says: "entries are cut only from the first on that conflicts with the leader's",
    section: "P5.3",
};
const MATCHES: Rule = Rule {
    says: "the matched part of a peer's log agrees with the leader's, on the peer's disk",
    section: "P5.3, T10.2.1",
};
const NEXT_INDEX: Rule = Rule {
    says: "the next index of a peer lies above what matches",
    section: "P5.3",
};

/// The replication rules.
pub(super) const RULES: &[Rule] = &[
    LEADER_APPENDS,
    APPEND_ONLY,
    OPENING,
    NOTHING_NEW,
    FOLLOWER_ACCEPTS,
    PREVIOUS_FITS,
    AS_THE_LEADER,
    VALID_REJECTION,
    COMMITTED_STAYS,
    REAL_CONFLICT,
    MATCHES,
    NEXT_INDEX,
];

/// Checks replication events.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match *kind {
        Kind::AppendedNoop { id: entry } => opened(state, id, entry),
        Kind::AppendedCommand { id: entry, .. } => appended(state, id, entry, true),
        Kind::AcceptedAppend {
            leader,
            prev,
            last,
            new,
        } => accepted(state, id, leader, prev, last, new),
        Kind::RefusedAppend {
            leader, prev, mine, ..
        } => refused(state, id, leader, prev, mine),
        Kind::CutLog {
            at,
            mine,
            theirs,
            removed,
        } => cut(state, id, at, mine, theirs, removed),
        Kind::Matched { peer, to } => matched(state, id, peer, to),
        Kind::Backtracked { peer, next, .. } | Kind::ChangedPace { peer, next, .. } => {
            next_index(state, id, peer, next)
        }
        _ => Ok(()),
    }
}

/// P8: a leader starts its term with a no-op entry.
fn opened(state: &mut State, id: NodeId, entry: LogId) -> RuleResult {
    let leader_state = state.leader_state_of(id);
    let first = leader_state.is_some_and(|leader_state| leader_state.noop.is_none());
    must(first, OPENING, || format!("{entry} comes again"))?;
    append(state, id, entry)?;
    if let Some(leader_state) = state.leader_state_of_mut(id) {
        leader_state.noop = Some(entry.index);
    }
    Ok(())
}

/// P5.3: a command or membership entry.
pub(super) fn appended(state: &mut State, id: NodeId, entry: LogId, command: bool) -> RuleResult {
    let leader_state = state.leader_state_of(id);
    let opened = leader_state.is_some_and(|leader_state| leader_state.noop.is_some());
    must(opened || leader_state.is_none(), OPENING, || {
        format!("{entry}")
    })?;
    let handing = leader_state.is_some_and(|leader_state| leader_state.transfer.is_some());
    must(!(handing && command), NOTHING_NEW, || format!("{entry}"))?;
    append(state, id, entry)
}

fn append(state: &mut State, id: NodeId, entry: LogId) -> RuleResult {
    let node = state.node(id);
    must(state.leader_state_of(id).is_some(), LEADER_APPENDS, || {
        format!("{:?} in term {}", node.role, node.term)
    })?;
    let next = LogId {
        term: node.term,
        index: Index(node.log.len() as u64 + 1),
    };
    must(entry == next, APPEND_ONLY, || {
        format!("{entry}, not {next}")
    })?;
    state.node_mut(id).append(entry.term);
    if let Some(leader_state) = state.leader_state_of_mut(id) {
        leader_state.log.push(entry.term);
    }
    Ok(())
}

/// P figure 2, AppendEntries: if prevLogIndex and prevLogTerm match, append any new entries.
fn accepted(
    state: &mut State,
    id: NodeId,
    leader: NodeId,
    prev: LogId,
    to: Index,
    new: usize,
) -> RuleResult {
    follows(state, id, leader)?;
    let node = state.node(id);
    must(has(&node.log, prev), PREVIOUS_FITS, || {
        format!("{prev} is not in a log that ends at {}", node.last())
    })?;
    let term = node.term;
    let theirs = &state.leader_states[&term].log;
    let from = node.log.len();
    let added = (to.0 as usize).saturating_sub(from);
    let fits = added == new && (to.0 as usize) <= theirs.len();
    must(fits, AS_THE_LEADER, || {
        format!(
            "{new} new up to {to}; log ended at {from}, the leader's at {}",
            last(theirs)
        )
    })?;
    let entries = theirs[from.min(to.0 as usize)..to.0 as usize].to_vec();
    let node = state.node_mut(id);
    entries.into_iter().for_each(|term| node.append(term));
    let (node, theirs) = (state.node(id), &state.leader_states[&term].log);
    let agreed = agreement(&node.log, theirs);
    must(agreed >= to, AS_THE_LEADER, || {
        format!("agrees up to {agreed}, not {to}")
    })
}

fn follows(state: &State, id: NodeId, leader: NodeId) -> RuleResult {
    let node = state.node(id);
    must(node.role == Role::Follower, FOLLOWER_ACCEPTS, || {
        format!("{:?}", node.role)
    })?;
    leads(state, id, leader)
        .map_err(|RuleViolation(_, detail)| RuleViolation(FOLLOWER_ACCEPTS, detail))
}

/// P figure 2, AppendEntries: reject if the log has no entry matching prevLogIndex and prevLogTerm.
fn refused(
    state: &State,
    id: NodeId,
    leader: NodeId,
    prev: LogId,
    mine: Option<Term>,
) -> RuleResult {
    follows(state, id, leader)?;
    let node = state.node(id);
    let is_true = mine.is_none() || term_at(&node.log, prev.index) == mine;
    must(!has(&node.log, prev) && is_true, VALID_REJECTION, || {
        format!(
            "{prev} is rejected, {:?} is there",
            term_at(&node.log, prev.index)
        )
    })
}

/// P figure 2, AppendEntries: delete a conflicting entry and all that follow it.
fn cut(
    state: &mut State,
    id: NodeId,
    at: Index,
    mine: Term,
    theirs: Term,
    removed: u64,
) -> RuleResult {
    let node = state.node(id);
    must(at > node.commit, COMMITTED_STAYS, || {
        format!("{at} is cut, committed up to {}", node.commit)
    })?;
    let leader_state = state.leader_states.get(&node.term);
    let leaders = leader_state.and_then(|leader_state| term_at(&leader_state.log, at));
    let here = term_at(&node.log, at);
    let conflict = here == Some(mine) && leaders == Some(theirs) && mine != theirs;
    let all = node.log.len() as u64 + 1 - at.0.min(node.log.len() as u64 + 1) == removed;
    let follower = node.role == Role::Follower;
    must(conflict && all && follower, REAL_CONFLICT, || {
        format!("{mine} against {theirs} at {at}; here {here:?}, the leader's {leaders:?}")
    })?;
    state.node_mut(id).cut_to(Index(at.0 - 1));
    Ok(())
}

/// P figure 2, matchIndex: known to be replicated, and on disk (T10.2.1).
fn matched(state: &mut State, id: NodeId, peer: NodeId, to: Index) -> RuleResult {
    must(state.leader_state_of(id).is_some(), MATCHES, || {
        format!("{id} does not lead")
    })?;
    let term = state.node(id).term;
    if state.nodes.get(&peer).is_some_and(|node| node.term == term) {
        state.note_claim(peer);
    }
    let claim = state.claims.get(&(term, peer)).copied().unwrap_or_default();
    must(to <= claim, MATCHES, || {
        format!("{peer} up to {to}; its disk agrees up to {claim}")
    })?;
    state.node_mut(id).matched.insert(peer, to);
    Ok(())
}

/// P5.3: nextIndex decreases until the logs match, but stays above matchIndex.
fn next_index(state: &State, id: NodeId, peer: NodeId, next: Index) -> RuleResult {
    let matched = state.node(id).matched.get(&peer).copied();
    let leads = state.leader_state_of(id).is_some();
    let above = next > matched.unwrap_or_default();
    must(leads && above, NEXT_INDEX, || {
        format!("{next} for {peer}, which matches up to {matched:?}")
    })
}
