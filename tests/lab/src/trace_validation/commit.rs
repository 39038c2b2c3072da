//! Committing, applying and reading (paper 5.3, paper 5.4.2; paper figure 2, "Leaders", "All
//! servers"; thesis 6.4).

use super::snapshot::record_durable_snapshot;
use super::state::{State, contains, is_majority, term_at};
use super::{Rule, RuleResult, require};
use raftwerk_core::trace::{CommitReason, Kind, ReadProof, Role};
use raftwerk_core::{Index, LogId, NodeId};
use std::sync::Arc;

const COMMIT_ADVANCES: Rule = Rule {
    text: "commitIndex advances from its previous value, and stays within the log",
    section: "P figure 2",
};
const SNAPSHOT_START: Rule = Rule {
    text: "a node starts with commitIndex at 0, or at the end of its snapshot",
    section: "P figure 2, P7",
};
const LEADER_COMMITS: Rule = Rule {
    text: "only a leader commits by counting replicas",
    section: "P5.3",
};
const OWN_TERM: Rule = Rule {
    text: "only entries of the leader's current term are committed by counting replicas",
    section: "P5.4.2",
};
const MAJORITY_DURABLE: Rule = Rule {
    text: "an entry is committed only when it is on the disks of a majority",
    section: "P5.3, P6, T10.2.1",
};
const MATCH_INDEXES: Rule = Rule {
    text: "the replicas that are counted are the voters, each up to its matchIndex",
    section: "P5.3",
};
const LEADER_COMMIT: Rule = Rule {
    text: "a follower commits only what a leader has committed, as far as its log matches its \
           leader's",
    section: "P5.3",
};
const SAFETY: Rule = Rule {
    text: "a committed entry is the same on every node, and never changes",
    section: "P5.4.3",
};
const IN_ORDER: Rule = Rule {
    text: "committed entries are applied in order",
    section: "P5.3, P figure 2",
};
const READ_INDEX: Rule = Rule {
    text: "a read index covers the term's no-op entry, and nothing else that is uncommitted",
    section: "T6.4",
};
const QUORUM_READ: Rule = Rule {
    text: "a quorum read uses the highest last index in a majority of a committed membership",
    section: "HotCloud 2017",
};
const READ_APPLIED: Rule = Rule {
    text: "a read is served only after its read index is applied",
    section: "T6.4",
};

/// The commit, apply and read rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[
    COMMIT_ADVANCES,
    SNAPSHOT_START,
    LEADER_COMMITS,
    OWN_TERM,
    MAJORITY_DURABLE,
    MATCH_INDEXES,
    LEADER_COMMIT,
    SAFETY,
    IN_ORDER,
    READ_INDEX,
    QUORUM_READ,
    READ_APPLIED,
];

/// Checks commit, apply and read events.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match kind {
        Kind::Committed { from, to, reason } => committed(state, id, *from, *to, reason),
        Kind::CommitWithheld {
            at,
            own: noop_index,
        } => withheld(state, id, *at, *noop_index),
        Kind::Applying { from, to } => applying(state, id, *from, *to),
        Kind::ReadConfirmed { proof, index, .. } => match proof {
            ReadProof::Round(_) | ReadProof::Lease { .. } => read_confirmed(state, id, *index),
            // A quorum read, in which each voter reports its last log index.
            ReadProof::Marks {
                membership,
                marks: last_indexes,
            } => quorum_read_confirmed(state, id, *membership, last_indexes, *index),
        },
        Kind::ReadServed { index, .. } => read_served(state, id, *index),
        _ => Ok(()),
    }
}

/// Paper 5.3, paper 5.4.2: checks that commitIndex may advance, and advances it.
fn committed(
    state: &mut State,
    id: NodeId,
    from: Index,
    to: Index,
    reason: &CommitReason,
) -> RuleResult {
    resolve_start_index(state, id, from)?;
    let node = state.node(id);
    let is_valid = from == node.commit && to > from && to.0 <= node.log.len() as u64;
    require(is_valid, COMMIT_ADVANCES, || {
        format!(
            "{from} to {to}; was {}, log ends at {}",
            node.commit,
            node.last()
        )
    })?;
    match reason {
        CommitReason::Quorum { matched } => by_quorum(state, id, to, matched)?,
        CommitReason::Leader(leader) => by_leader_commit(state, id, to, *leader)?,
        CommitReason::Snapshot(last) => {
            require(last.index == to, LEADER_COMMIT, || {
                format!("{last}, not {to}")
            })?;
        }
    }
    check_state_machine_safety(state, id, to)?;
    state.node_mut(id).commit = to;
    if let Some(leader_state) = state.leader_state_of_mut(id) {
        leader_state.commit = leader_state.commit.max(to);
    }
    Ok(())
}

/// Paper figure 2: commitIndex and lastApplied start at 0, or at the end of the snapshot (paper 7).
///
/// A restart event does not say which snapshot the node has loaded. The first event that commits or
/// applies entries reveals its last index, `at`. This function checks that index and adopts it.
fn resolve_start_index(state: &mut State, id: NodeId, at: Index) -> RuleResult {
    let node = state.node_mut(id);
    if !std::mem::take(&mut node.is_startup_snapshot_unknown) {
        return Ok(());
    }
    let is_known_snapshot = node.snapshots.contains(&at);
    // The host may also have finished a snapshot, and crashed before reporting it. Such a snapshot
    // ends at or before `unreported_snapshot`. It cannot be older than the oldest snapshot in
    // `node.snapshots`, because that one is known to be on disk.
    let oldest_durable = node.snapshots.first().copied().unwrap_or_default();
    let may_be_unreported_snapshot = at >= oldest_durable && at <= node.unreported_snapshot;
    let is_possible = at == Index(0) || is_known_snapshot || may_be_unreported_snapshot;
    require(is_possible, SNAPSHOT_START, || {
        let upper_bound = node.unreported_snapshot;
        format!(
            "{at}; its snapshots end at {:?}, or up to {upper_bound}",
            node.snapshots
        )
    })?;
    // The start index is now known, so the upper bound is no longer needed.
    node.unreported_snapshot = Index(0);
    if at > Index(0) && !is_known_snapshot {
        record_durable_snapshot(&mut node.snapshots, at);
    }
    node.commit = node.commit.max(at);
    node.applied = at;
    // While a leader's snapshot is being installed, only the committed part of the old log counts as
    // durable. When the installation began, only an upper bound on the commit index was known. The real
    // commit index was `at`, so lower `durable` to that.
    if node.installing.is_some() {
        node.durable = node.durable.min(at);
    }
    Ok(())
}

/// Paper figure 2, Leaders: a majority has matchIndex >= N, and log[N].term == currentTerm.
fn by_quorum(state: &State, id: NodeId, to: Index, matched: &[(NodeId, Index)]) -> RuleResult {
    let node = state.node(id);
    require(state.leader_state_of(id).is_some(), LEADER_COMMITS, || {
        format!("{:?} in term {}", node.role, node.term)
    })?;
    let term = term_at(&node.log, to);
    require(term == Some(node.term), OWN_TERM, || {
        format!(
            "entry {to} has term {term:?}, but the leader is in term {}",
            node.term
        )
    })?;
    let members = state.membership(id).map(|(_, members)| members.clone());
    let members = members.unwrap_or_default();
    // The leader counts its own copy only as far as it is on disk.
    let match_index = |peer: &NodeId| {
        if *peer == id {
            node.durable
        } else {
            node.matched.get(peer).copied().unwrap_or_default()
        }
    };
    // The event must list exactly the voters, none above its known matchIndex.
    let mut voters = members.all();
    voters.retain(|voter| members.is_voter(*voter));
    let reported_voters: Vec<NodeId> = matched.iter().map(|(voter, _)| *voter).collect();
    let is_accurate = matched
        .iter()
        .all(|(voter, index)| *index <= match_index(voter));
    require(
        reported_voters == voters && is_accurate,
        MATCH_INDEXES,
        || {
            let known: Vec<_> = voters
                .iter()
                .map(|voter| (*voter, match_index(voter)))
                .collect();
            format!("{matched:?} are reported, {known:?} are known")
        },
    )?;
    let has_entry = |voter: NodeId| {
        matched
            .iter()
            .any(|(other, index)| *other == voter && *index >= to)
    };
    require(is_majority(&members, has_entry), MAJORITY_DURABLE, || {
        format!("{to} with {matched:?}")
    })
}

/// Paper figure 2, AppendEntries: commitIndex = min(leaderCommit, index of last new entry).
///
/// The follower's log must match the current leader's up to `to`, and the leader of this or an earlier
/// term must have committed that far. An earlier leader is enough, because the current leader has
/// every entry that was committed before its term (paper 5.4).
fn by_leader_commit(state: &State, id: NodeId, to: Index, leader: NodeId) -> RuleResult {
    let node = state.node(id);
    let leader_state = state
        .leader_states
        .get(&node.term)
        .filter(|leader_state| leader_state.leader == leader);
    let leaders_so_far = state.leader_states.range(..=node.term);
    let highest_leader_commit = leaders_so_far
        .map(|(_, leader_state)| leader_state.commit)
        .max();
    let matches_leader = leader_state
        .is_some_and(|leader_state| term_at(&leader_state.log, to) == term_at(&node.log, to));
    let is_follower = node.role == Role::Follower;
    require(
        is_follower && highest_leader_commit >= Some(to) && matches_leader,
        LEADER_COMMIT,
        || {
            format!(
                "{to}; leaders have committed {highest_leader_commit:?}, matches the log of {leader}: {matches_leader}"
            )
        },
    )
}

/// Paper 5.4.3, State Machine Safety: the node's committed entries must match every entry ever
/// committed.
fn check_state_machine_safety(state: &mut State, id: NodeId, to: Index) -> RuleResult {
    let log = &state.nodes[&id].log;
    let committed_len = state.committed.len();
    let new_len = to.0 as usize;
    let shared = committed_len.min(new_len);
    let same = log[..shared] == state.committed[..shared];
    require(same, SAFETY, || {
        let differ = |at: &usize| log[*at] != state.committed[*at];
        let at = (0..shared).find(differ).unwrap_or_default() + 1;
        format!("the entry at index {at} differs from the committed one")
    })?;
    if new_len > committed_len {
        Arc::make_mut(&mut state.committed).extend_from_slice(&log[committed_len..new_len]);
    }
    Ok(())
}

/// Paper 5.4.2: an entry from an older term is not committed just because a majority holds it.
fn withheld(state: &State, id: NodeId, at: LogId, noop_index: Index) -> RuleResult {
    let node = state.node(id);
    let leader_state = state.leader_state_of(id);
    let noop = leader_state.and_then(|leader_state| leader_state.noop);
    let is_older = contains(&node.log, at) && at.term < node.term && at.index > node.commit;
    require(noop == Some(noop_index) && is_older, OWN_TERM, || {
        format!("{at} in term {}, no-op at {noop:?}", node.term)
    })
}

/// Paper figure 2, All servers: if commitIndex > lastApplied, apply the next entries.
fn applying(state: &mut State, id: NodeId, from: Index, to: Index) -> RuleResult {
    resolve_start_index(state, id, Index(from.0.saturating_sub(1)))?;
    let node = state.node_mut(id);
    let is_valid = from.0 == node.applied.0 + 1 && to >= from && to <= node.commit;
    require(is_valid, IN_ORDER, || {
        format!(
            "{from} to {to}; applied {}, committed {}",
            node.applied, node.commit
        )
    })?;
    node.applied = to;
    Ok(())
}

/// Thesis 6.4: a read index must reach the no-op entry of the leader's term. It must not exceed
/// commitIndex, except that it may be the no-op's index before that entry is committed.
fn read_confirmed(state: &State, id: NodeId, index: Index) -> RuleResult {
    let commit = state.node(id).commit;
    let noop = state
        .leader_state_of(id)
        .and_then(|leader_state| leader_state.noop);
    let is_valid = noop.is_some_and(|noop| index >= noop && index <= commit.max(noop));
    require(is_valid, READ_INDEX, || {
        format!("{index}; no-op at {noop:?}, committed {commit}")
    })
}

/// HotCloud 2017: a quorum read bypasses the leader. A majority of the voters report their last log
/// indexes, and the highest is the read index. The membership that defines the majority must be
/// known to be committed.
fn quorum_read_confirmed(
    state: &State,
    id: NodeId,
    membership: LogId,
    last_indexes: &[(NodeId, Index)],
    index: Index,
) -> RuleResult {
    let node = state.node(id);
    let highest = last_indexes.iter().map(|(_, last)| *last).max();
    let members = state.memberships.get(&membership);
    let reported = |voter: NodeId| last_indexes.iter().any(|(other, _)| *other == voter);
    let majority = members.is_some_and(|members| is_majority(members, reported));
    // After a restart from a snapshot, the exact commit index is not known, so use an upper bound.
    let is_committed = membership.index <= node.highest_commit();
    require(
        is_committed && majority && highest == Some(index),
        QUORUM_READ,
        || {
            format!(
                "{index} of {last_indexes:?}, members by {membership}, committed {}",
                node.highest_commit()
            )
        },
    )
}

/// Thesis 6.4: a read may be served once its read index is applied.
fn read_served(state: &State, id: NodeId, index: Index) -> RuleResult {
    let applied = state.node(id).highest_applied();
    require(index <= applied, READ_APPLIED, || {
        format!("{index}, applied {applied}")
    })
}
