//! Log corruption (protocol-aware recovery, FAST 2018). A node that has lost entries is *suspect*,
//! and must abstain from elections and quorum reads until it is repaired.

use super::state::{State, last_matching_index, term_at};
use super::{Rule, RuleResult, require};
use raftwerk_core::trace::{Kind, ReadProof, TrustReason};
use raftwerk_core::{Index, Members, NodeId, Suspicion};
use std::sync::Arc;

const FOUND_AT_START: Rule = Rule {
    text: "corruption is detected at startup, by a node that has a disk",
    section: "FAST 2018",
};
const ABSTAINS: Rule = Rule {
    text: "a node that lost part of its log does not vote, campaign or respond to quorum reads",
    section: "FAST 2018",
};
const TRUSTED: Rule = Rule {
    text: "a suspect node is trusted once its disk matches a leader's log up to everything it may \
           have acknowledged, or has an entry of a later term",
    section: "FAST 2018",
};
const RESTARTS_REPLICATION: Rule = Rule {
    text: "a leader restarts replication only with a peer whose log was corrupt, or that was once \
           the only voter",
    section: "FAST 2018",
};

/// The corruption recovery rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[FOUND_AT_START, ABSTAINS, TRUSTED, RESTARTS_REPLICATION];

/// Records the corruption that a starting node has detected. It takes effect at the next `Booted`.
pub(super) fn corruption_found(state: &mut State, id: NodeId, suspicion: Suspicion) -> RuleResult {
    // Only a node that has run before has a log to lose, and it reports corruption once per start.
    let node = state
        .nodes
        .get_mut(&id)
        .filter(|node| node.corruption.is_none());
    let has_started = node.is_some();
    if let Some(node) = node {
        Arc::make_mut(node).corruption = Some(suspicion);
    }
    Arc::make_mut(&mut state.corrupted).insert(id);
    require(has_started, FOUND_AT_START, || format!("{suspicion:?}"))
}

/// A suspect node has lost log entries to corruption. Checks that it does not vote, campaign or
/// take part in a quorum read.
pub(super) fn check_abstains(state: &State, id: NodeId, kind: &Kind) -> RuleResult {
    // `ToldMark` is a response to a quorum read, with the node's last log index.
    let participates = match kind {
        Kind::GrantedVote { .. }
        | Kind::StartedPreVote { .. }
        | Kind::StartedElection { .. }
        | Kind::BecameLeader { .. }
        | Kind::ToldMark { .. } => true,
        Kind::ReadConfirmed {
            proof: ReadProof::Marks { marks, .. },
            ..
        } => marks.iter().any(|(voter, _)| *voter == id),
        _ => false,
    };
    let suspect = state.nodes.get(&id).and_then(|node| node.suspect);
    require(!participates || suspect.is_none(), ABSTAINS, || {
        format!("{suspect:?}")
    })
}

/// Checks events of suspect nodes, which have lost entries to corruption, and of their leaders.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match *kind {
        Kind::Trusted { reason, durable } => trusted(state, id, reason, durable),
        // The election timer fired, and the node did not campaign.
        Kind::ElectionForgone { .. } => {
            let suspect = state.node(id).suspect.is_some();
            require(suspect, ABSTAINS, || "the node is not suspect".to_string())
        }
        // A leader learns that a peer may have lost entries, so its matchIndex is void.
        Kind::PeerSuspect { peer, .. } => {
            let is_leader = state.leader_state_of(id).is_some();
            let corrupted = state.corrupted.contains(&peer);
            // A lagging sole voter reports a loss too: it cannot tell whether its disk was rolled back.
            let is_alone = |members: &Members| members.voters == [peer] && !members.is_joint();
            let may_lack_entries = corrupted || state.memberships.values().any(is_alone);
            require(is_leader && may_lack_entries, RESTARTS_REPLICATION, || {
                format!("{peer}")
            })?;
            state.node_mut(id).matched.remove(&peer);
            Ok(())
        }
        _ => Ok(()),
    }
}

/// A node that lost entries to corruption claims that it may vote again, with its disk holding the log
/// up to `durable`. Checks that it cannot still lack a committed entry that it once acknowledged.
fn trusted(state: &mut State, id: NodeId, reason: TrustReason, durable: Index) -> RuleResult {
    let node = state.node(id);
    let is_repaired = |suspicion: Suspicion| match reason {
        // The corruption was found in term `since`, and the disk now has an entry of a later term. The
        // log up to that entry matches a later leader's, so it has every entry committed until then.
        TrustReason::NewerTerm { since } => {
            since == suspicion.since && term_at(&node.log, durable) > Some(since)
        }
        // Before the corruption, the node may have acknowledged entries up to `suspicion.to`. It claims
        // to have them on disk again.
        TrustReason::Covered { to: repaired_up_to } => {
            // The entries must come from a leader of the corruption's term (`since`) or a later term,
            // or from a snapshot, which holds only committed entries.
            let leaders = state.leader_states.range(suspicion.since..=node.term);
            let mut leader_logs = leaders.map(|(_, leader_state)| &leader_state.log);
            let matches_leader =
                leader_logs.any(|log| last_matching_index(log, &node.log) >= repaired_up_to);
            let is_committed = last_matching_index(&state.committed, &node.log) >= repaired_up_to;
            suspicion
                .to
                .is_some_and(|acknowledged| acknowledged <= repaired_up_to)
                && durable >= repaired_up_to
                && (matches_leader || is_committed)
        }
    };
    let is_valid = durable <= node.durable && node.suspect.is_some_and(is_repaired);
    require(is_valid, TRUSTED, || {
        let suspect = node.suspect;
        let disk = node.durable;
        format!("{reason:?} at {durable}; {suspect:?}, on disk up to {disk}")
    })?;
    state.node_mut(id).suspect = None;
    Ok(())
}
