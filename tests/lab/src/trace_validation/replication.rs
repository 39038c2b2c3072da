//! Replicating the log (paper 5.3; paper figure 2, "AppendEntries RPC", "Leaders").

use super::election::check_leader;
use super::state::{State, contains, last, last_matching_index, term_at};
use super::{Rule, RuleResult, RuleViolation, require};
use raftwerk_core::trace::{Kind, Role};
use raftwerk_core::{Index, LogId, NodeId, Term};

const LEADER_APPENDS: Rule = Rule {
    text: "only the leader of the term creates entries",
    section: "P5.3",
};
const APPEND_ONLY: Rule = Rule {
    text: "a leader appends entries of its current term at the end of its log, one at a time",
    section: "P5.3, P5.4",
};
const NOOP_FIRST: Rule = Rule {
    text: "the first entry of a term is a no-op",
    section: "P8, T6.4",
};
const NO_COMMANDS_IN_TRANSFER: Rule = Rule {
    text: "a leader accepts no commands during a leadership transfer",
    section: "T3.10",
};
const FOLLOWER_ACCEPTS: Rule = Rule {
    text: "only a follower accepts entries, and only from the leader of its term",
    section: "P5.1, P5.3",
};
const PREV_MATCHES: Rule = Rule {
    text: "entries are accepted only if prevLogIndex and prevLogTerm match",
    section: "P5.3",
};
const MATCHES_LEADER: Rule = Rule {
    text: "after accepting entries, the log matches the leader's up to the last of them",
    section: "P5.3",
};
const VALID_REJECTION: Rule = Rule {
    text: "entries are rejected only if the previous entry is missing or conflicts",
    section: "P5.3",
};
const COMMITTED_STAYS: Rule = Rule {
    text: "a committed entry is never truncated",
    section: "P5.4",
};
const REAL_CONFLICT: Rule = Rule {
    text: "a log is truncated only from an entry that conflicts with the leader's",
    section: "P5.3",
};
const MATCH_INDEX: Rule = Rule {
    text: "a peer's disk matches the leader's log up to its matchIndex",
    section: "P5.3, T10.2.1",
};
const NEXT_INDEX: Rule = Rule {
    text: "a peer's nextIndex is above its matchIndex",
    section: "P5.3",
};

/// The replication rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[
    LEADER_APPENDS,
    APPEND_ONLY,
    NOOP_FIRST,
    NO_COMMANDS_IN_TRANSFER,
    FOLLOWER_ACCEPTS,
    PREV_MATCHES,
    MATCHES_LEADER,
    VALID_REJECTION,
    COMMITTED_STAYS,
    REAL_CONFLICT,
    MATCH_INDEX,
    NEXT_INDEX,
];

/// Checks replication events.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match *kind {
        Kind::AppendedNoop { id: entry } => noop_appended(state, id, entry),
        Kind::AppendedCommand { id: entry, .. } => {
            let is_command = true;
            appended(state, id, entry, is_command)
        }
        Kind::AcceptedAppend {
            leader,
            prev,
            last,
            new,
        } => accepted(state, id, leader, prev, last, new),
        Kind::RefusedAppend {
            leader, prev, mine, ..
        } => rejected(state, id, leader, prev, mine),
        Kind::CutLog {
            at,
            mine,
            theirs,
            removed,
        } => truncated(state, id, at, mine, theirs, removed),
        Kind::Matched { peer, to } => matched(state, id, peer, to),
        // Both report a new nextIndex: after a rejection, or when the follower's replication state
        // (probe, replicate or snapshot) changes.
        Kind::Backtracked { peer, next, .. } | Kind::ChangedPace { peer, next, .. } => {
            next_index(state, id, peer, next)
        }
        _ => Ok(()),
    }
}

/// Paper 8: a leader starts its term with a no-op entry.
fn noop_appended(state: &mut State, id: NodeId, entry: LogId) -> RuleResult {
    let leader_state = state.leader_state_of(id);
    let is_first = leader_state.is_some_and(|leader_state| leader_state.noop.is_none());
    require(is_first, NOOP_FIRST, || {
        format!("{entry} is a second no-op")
    })?;
    append(state, id, entry)?;
    if let Some(leader_state) = state.leader_state_of_mut(id) {
        leader_state.noop = Some(entry.index);
    }
    Ok(())
}

/// Paper 5.3: a leader appends a command or membership entry, which must follow its no-op entry.
pub(super) fn appended(
    state: &mut State,
    id: NodeId,
    entry: LogId,
    is_command: bool,
) -> RuleResult {
    let leader_state = state.leader_state_of(id);
    let has_noop = leader_state.is_some_and(|leader_state| leader_state.noop.is_some());
    // A node that does not lead passes here, so that `append` reports the more fitting rule.
    require(has_noop || leader_state.is_none(), NOOP_FIRST, || {
        format!("{entry}")
    })?;
    let is_transferring = leader_state.is_some_and(|leader_state| leader_state.transfer.is_some());
    require(
        !(is_transferring && is_command),
        NO_COMMANDS_IN_TRANSFER,
        || format!("{entry}"),
    )?;
    append(state, id, entry)
}

/// Paper 5.3: only the leader creates entries, in its own term and at the end of its log.
fn append(state: &mut State, id: NodeId, entry: LogId) -> RuleResult {
    let node = state.node(id);
    require(state.leader_state_of(id).is_some(), LEADER_APPENDS, || {
        format!("{:?} in term {}", node.role, node.term)
    })?;
    let next = LogId {
        term: node.term,
        index: Index(node.log.len() as u64 + 1),
    };
    require(entry == next, APPEND_ONLY, || {
        format!("{entry}, not {next}")
    })?;
    state.node_mut(id).append(entry.term);
    if let Some(leader_state) = state.leader_state_of_mut(id) {
        leader_state.log.push(entry.term);
    }
    Ok(())
}

/// Paper figure 2, AppendEntries: if prevLogIndex and prevLogTerm match, append any new entries.
///
/// The request ends at `last_index`. The event reports only how many of its entries were new to the
/// follower, so the entries themselves are copied from the leader's log.
fn accepted(
    state: &mut State,
    id: NodeId,
    leader: NodeId,
    prev: LogId,
    last_index: Index,
    reported_new_count: usize,
) -> RuleResult {
    check_follows(state, id, leader)?;
    let node = state.node(id);
    require(contains(&node.log, prev), PREV_MATCHES, || {
        format!("{prev} is not in a log that ends at {}", node.last())
    })?;
    let term = node.term;
    let leader_log = &state.leader_states[&term].log;
    let old_len = node.log.len();
    let new_count = (last_index.0 as usize).saturating_sub(old_len);
    let is_valid = new_count == reported_new_count && (last_index.0 as usize) <= leader_log.len();
    require(is_valid, MATCHES_LEADER, || {
        format!(
            "{reported_new_count} new up to {last_index}; log ended at {old_len}, the leader's at {}",
            last(leader_log)
        )
    })?;
    // If the follower already had every entry of the request, this range is empty.
    let entries = leader_log[old_len.min(last_index.0 as usize)..last_index.0 as usize].to_vec();
    let node = state.node_mut(id);
    entries.into_iter().for_each(|term| node.append(term));
    let node = state.node(id);
    let leader_log = &state.leader_states[&term].log;
    let match_len = last_matching_index(&node.log, leader_log);
    require(match_len >= last_index, MATCHES_LEADER, || {
        format!("agrees up to {match_len}, not {last_index}")
    })
}

/// Checks that the node is a follower of `leader`.
fn check_follows(state: &State, id: NodeId, leader: NodeId) -> RuleResult {
    let node = state.node(id);
    require(node.role == Role::Follower, FOLLOWER_ACCEPTS, || {
        format!("{:?}", node.role)
    })?;
    check_leader(state, id, leader)
        .map_err(|RuleViolation(_, detail)| RuleViolation(FOLLOWER_ACCEPTS, detail))
}

/// Paper figure 2, AppendEntries: reject if the log has no entry matching prevLogIndex and
/// prevLogTerm.
fn rejected(
    state: &State,
    id: NodeId,
    leader: NodeId,
    prev: LogId,
    reported_term: Option<Term>,
) -> RuleResult {
    check_follows(state, id, leader)?;
    let node = state.node(id);
    // `reported_term` is the term that the follower reports for its own entry at prevLogIndex, if any.
    let is_accurate = reported_term.is_none() || term_at(&node.log, prev.index) == reported_term;
    require(
        !contains(&node.log, prev) && is_accurate,
        VALID_REJECTION,
        || {
            format!(
                "{prev} is rejected, {:?} is there",
                term_at(&node.log, prev.index)
            )
        },
    )
}

/// Paper figure 2, AppendEntries: delete a conflicting entry and all that follow it.
fn truncated(
    state: &mut State,
    id: NodeId,
    first_removed: Index,
    reported_local_term: Term,
    reported_leader_term: Term,
    removed_count: u64,
) -> RuleResult {
    let node = state.node(id);
    require(first_removed > node.commit, COMMITTED_STAYS, || {
        format!("{first_removed} is cut, committed up to {}", node.commit)
    })?;
    let leader_state = state.leader_states.get(&node.term);
    let leader_term =
        leader_state.and_then(|leader_state| term_at(&leader_state.log, first_removed));
    let local_term = term_at(&node.log, first_removed);
    let conflict = local_term == Some(reported_local_term)
        && leader_term == Some(reported_leader_term)
        && reported_local_term != reported_leader_term;
    // The truncation must remove the whole suffix.
    let suffix_len = (node.log.len() as u64 + 1).saturating_sub(first_removed.0);
    let removes_suffix = removed_count == suffix_len;
    let is_follower = node.role == Role::Follower;
    require(
        conflict && removes_suffix && is_follower,
        REAL_CONFLICT,
        || {
            format!(
                "{reported_local_term} against {reported_leader_term} at {first_removed}; here {local_term:?}, the leader's {leader_term:?}"
            )
        },
    )?;
    state.node_mut(id).truncate(Index(first_removed.0 - 1));
    Ok(())
}

/// Paper figure 2: matchIndex covers only entries that are replicated, and on the peer's disk
/// (thesis 10.2.1).
fn matched(state: &mut State, id: NodeId, peer: NodeId, to: Index) -> RuleResult {
    require(state.leader_state_of(id).is_some(), MATCH_INDEX, || {
        format!("{id} does not lead")
    })?;
    let term = state.node(id).term;
    // The ack bound is the highest index that the peer could have acknowledged to this term's leader.
    // If the peer is still in this term, update the bound from its current disk. If the peer has moved
    // to a later term, the bound was recorded at that time.
    if state.nodes.get(&peer).is_some_and(|node| node.term == term) {
        state.record_ack_bound(peer);
    }
    let ack_bound = state
        .ack_bounds
        .get(&(term, peer))
        .copied()
        .unwrap_or_default();
    require(to <= ack_bound, MATCH_INDEX, || {
        format!("{peer} up to {to}; its disk agrees up to {ack_bound}")
    })?;
    state.node_mut(id).matched.insert(peer, to);
    Ok(())
}

/// Paper 5.3: nextIndex decreases until the logs match, but stays above matchIndex.
fn next_index(state: &State, id: NodeId, peer: NodeId, next: Index) -> RuleResult {
    let matched = state.node(id).matched.get(&peer).copied();
    let is_leader = state.leader_state_of(id).is_some();
    let is_above = next > matched.unwrap_or_default();
    require(is_leader && is_above, NEXT_INDEX, || {
        format!("{next} for {peer}, which matches up to {matched:?}")
    })
}
