//! Persistent state (paper figure 2, "updated on stable storage before responding"; thesis 3.8,
//! thesis 10.2.1).

use super::disk::Disk;
use super::state::{Log, Node, State, last};
use super::{Rule, RuleResult, RuleViolation, require};
use raftwerk_core::trace::{Event, Held, Kind, Role};
use raftwerk_core::{HardState, Index, LogId, NodeId, Suspicion, Term, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const RUNNING: Rule = Rule {
    text: "only a running node that is not fenced emits events",
    section: "T3.8",
};
const FIRST_START: Rule = Rule {
    text: "a new node has no term, no vote, and at most the initial membership entry",
    section: "P figure 2",
};
const HARD_STATE_KEPT: Rule = Rule {
    text: "term and vote survive a crash once another node relies on them",
    section: "P figure 2, T3.8",
};
const LOG_KEPT: Rule = Rule {
    text: "the log reported as durable survives a crash, and no other entries appear",
    section: "P figure 2, T3.8",
};
const TERM_COVERS_LOG: Rule = Rule {
    text: "no entry has a term above currentTerm",
    section: "P figure 2",
};
const DURABLE: Rule = Rule {
    text: "the durable index stays within the log, and decreases only by truncation",
    section: "T10.2.1",
};
const VOTE_MATCHES: Rule = Rule {
    text: "a vote that is held for the disk or sent equals votedFor",
    section: "P figure 2, T3.8",
};
const ACK_IS_DURABLE: Rule = Rule {
    text: "an acknowledgment covers only durable entries",
    section: "P5.3, T10.2.1",
};

/// The persistence rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[
    RUNNING,
    FIRST_START,
    HARD_STATE_KEPT,
    LOG_KEPT,
    TERM_COVERS_LOG,
    DURABLE,
    VOTE_MATCHES,
    ACK_IS_DURABLE,
];

/// Checks disk events.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match *kind {
        // A message is held until the state that it depends on is durable, and then released.
        Kind::HeldForDisk { what: message } => held(state, id, message),
        Kind::Released { what: message } => released(state, id, message),
        Kind::Persisted { durable, .. } => persisted(state, id, durable),
        Kind::Fenced { .. } => {
            // Thesis 3.8: a node that can no longer trust its state fences itself.
            let node = state.node_mut(id);
            node.is_running = false;
            node.role = Role::Follower;
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Checks that the node is running.
pub(super) fn check_running(state: &State, event: &Event) -> RuleResult {
    let is_running = state
        .nodes
        .get(&event.node)
        .is_some_and(|node| node.is_running);
    // A node that has stopped itself after a fatal error (is fenced) may still emit these two events.
    let is_allowed_when_fenced = matches!(
        event.kind,
        Kind::ReadFailed { .. } | Kind::MembershipCommitted { .. }
    );
    let has_started = state.nodes.contains_key(&event.node);
    require(
        is_running || (has_started && is_allowed_when_fenced),
        RUNNING,
        || format!("{} is not running", event.node),
    )
}

/// Checks that a starting node's state is a possible content of its disk, and resets its volatile
/// state.
pub(super) fn booted(
    state: &mut State,
    id: NodeId,
    term: Term,
    vote: Option<NodeId>,
    last: LogId,
) -> RuleResult {
    let hard_state = HardState { term, vote };
    // These three carry over a restart. The initial values apply to a node's first start.
    let mut snapshots = BTreeSet::new();
    let mut unreported_snapshot = Index(0);
    let mut highest_term = term;
    let log = match state.nodes.get(&id) {
        None => initial_log(state, id, hard_state, last)?,
        Some(before) => {
            check_hard_state(before, hard_state)?;
            // If a snapshot was requested, the host may have finished it and crashed before reporting
            // it. Such a snapshot ends at or before the applied index.
            let unreported_bound = if before.snapshot_requested {
                before.applied
            } else {
                Index(0)
            };
            unreported_snapshot = unreported_bound.max(before.unreported_snapshot);
            snapshots.clone_from(&before.snapshots);
            highest_term = before.highest_term.max(term);
            recover_log(before, last)?
        }
    };
    require(last.term <= term, TERM_COVERS_LOG, || {
        format!("{last} in term {term}")
    })?;
    // Before the old log is replaced, record how much of it the node may have acknowledged.
    if state.nodes.contains_key(&id) {
        state.record_ack_bound(id);
    }
    // Volatile state starts over, and the disk is now known to hold exactly this log.
    let node = Node {
        is_running: true,
        term,
        vote,
        role: Role::Follower,
        commit: Index(0),
        applied: Index(0),
        is_startup_snapshot_unknown: !snapshots.is_empty() || unreported_snapshot > Index(0),
        durable: last.index,
        disk: Disk::holding(log.clone(), hard_state),
        log,
        votes: BTreeMap::new(),
        matched: BTreeMap::new(),
        snapshots,
        snapshot_requested: false,
        may_campaign_as_learner_under: None,
        has_campaigned_as_learner: false,
        unreported_snapshot,
        installing: None,
        highest_term,
        // Corruption that was reported during this start now bars the node from elections.
        suspect: state.nodes.get(&id).and_then(|before| before.corruption),
        corruption: None,
        quiet_until: Time(0),
    };
    state.nodes.insert(id, Arc::new(node));
    Ok(())
}

/// Paper figure 2: the log is initially empty. Here, an initial member usually starts with the
/// membership entry.
fn initial_log(
    state: &State,
    id: NodeId,
    hard_state: HardState,
    end: LogId,
) -> Result<Log, RuleViolation> {
    // If logs start empty, the initial membership is recorded at index 0 instead of index 1.
    let starts_empty = state.memberships.contains_key(&LogId::ORIGIN);
    let log: Log = if state.initial_members.contains(id) && !starts_empty {
        vec![Term(0); 1 + state.initial_commands]
    } else {
        Log::new()
    };
    let is_fresh = hard_state == HardState::default() && last(&log) == end;
    require(is_fresh, FIRST_START, || {
        format!("{hard_state:?}, log ends at {end}")
    })?;
    Ok(log)
}

/// Paper figure 2: currentTerm and votedFor are on stable storage before anything relies on them.
fn check_hard_state(before: &Node, hard_state: HardState) -> RuleResult {
    require(before.disk.may_hold(hard_state), HARD_STATE_KEPT, || {
        format!(
            "{hard_state:?}, the disk may hold {:?}",
            before.disk.hard_states()
        )
    })
}

/// Paper figure 2: log entries are on stable storage before they are acknowledged.
///
/// A node has restarted with a log that ends at `last`. Returns that log, if its disk could have held it.
fn recover_log(before: &Node, last: LogId) -> Result<Log, RuleViolation> {
    // A node may lose durable entries only to corruption, and its report must match the loss: if it
    // reports corruption from index 5, it must restart with at most 4 entries.
    //
    // A node that is still recovering from an earlier corruption (`before.suspect`) is exempt, because
    // it reports the lowest index of both losses. If it lost entries from 5 on, regained 5 to 8, and now
    // loses entry 8, it reports index 5 again but restarts with 7 entries.
    let contradicts_log =
        |corruption: &Suspicion| before.suspect.is_none() && last.index >= corruption.from;
    let corruption = before
        .corruption
        .filter(|corruption| !contradicts_log(corruption));
    // The log must be one that the disk may hold or, after corruption, a prefix of one.
    let found = before.disk.log_ending_at(last);
    let found = found.or_else(|| corruption.and_then(|_| before.disk.log_cut_to(last)));
    found.ok_or_else(|| {
        let durable = before.durable;
        let end = before.last();
        let detail = format!("ends at {last}; was on disk up to {durable}, in memory up to {end}");
        RuleViolation(LOG_KEPT, detail)
    })
}

/// Thesis 10.2.1: the durable index only advances, and never passes the end of the log.
fn persisted(state: &mut State, id: NodeId, durable: Index) -> RuleResult {
    let node = state.node_mut(id);
    let is_valid = durable >= node.durable && durable <= node.last().index;
    require(is_valid, DURABLE, || {
        format!(
            "{durable}, before {}, log ends at {}",
            node.durable,
            node.last()
        )
    })?;
    node.durable = durable;
    node.disk.persisted(durable);
    Ok(())
}

/// Checks a vote, a RequestVote (`OwnVote`) or an acknowledgment that the node holds back until the
/// state behind the message is on disk.
fn held(state: &State, id: NodeId, message: Held) -> RuleResult {
    let node = state.node(id);
    match message {
        Held::Vote(to) => check_voted_for(node, to),
        Held::OwnVote => check_voted_for(node, id),
        Held::Acknowledgement { durable, .. } => check_ack(node, durable),
    }
}

/// A held message is sent, so another node may now rely on the state behind it.
fn released(state: &mut State, id: NodeId, message: Held) -> RuleResult {
    let node = state.node_mut(id);
    let term = node.term;
    match message {
        Held::Vote(to) => {
            check_voted_for(node, to)?;
            node.disk.relied_on_hard_state();
            Arc::make_mut(&mut state.votes).insert((term, id, to));
        }
        Held::OwnVote => {
            check_voted_for(node, id)?;
            require(node.role == Role::Candidate, VOTE_MATCHES, || {
                format!("{id} is {:?}", node.role)
            })?;
            node.disk.relied_on_hard_state();
            let campaigns = Arc::make_mut(&mut state.campaigns);
            if let Some(campaign) = campaigns.get_mut(&(term, id)) {
                campaign.requests_sent = true;
            }
        }
        Held::Acknowledgement { durable, .. } => check_ack(node, durable)?,
    }
    Ok(())
}

/// Checks that votedFor is `to`.
fn check_voted_for(node: &Node, to: NodeId) -> RuleResult {
    require(node.vote == Some(to), VOTE_MATCHES, || {
        format!("for {to}, given to {:?}", node.vote)
    })
}

/// Checks that an acknowledgment covers only durable entries.
fn check_ack(node: &Node, durable: Index) -> RuleResult {
    require(durable <= node.durable, ACK_IS_DURABLE, || {
        format!("{durable}, on disk up to {}", node.durable)
    })
}
