//! Mutates real traces with one change each: a term, an index, a vote or a missing event. Most mutated traces
//! are rejected. Some cannot be, because other events carry the same information, or because no rule
//! constrains the changed value.

use super::simulated::{machine, trace};
use raftwerk_core::trace::{CommitReason, Event, Kind};
use raftwerk_core::{Index, LogId, NodeId, Term};
use raftwerk_sim::{Setup, World};

const EVENTS: u64 = 2_500;
const SEEDS: u64 = 12;
/// The number of events mutated per trace, for each kind of change.
const MUTATIONS_PER_TRACE: usize = 40;

/// A kind of mutation.
struct Mutation {
    name: &'static str,
    /// Returns the events that replace an event, or `None` if the mutation does not apply to it.
    apply: fn(&Event) -> Option<Vec<Event>>,
    /// The minimum percentage of mutated traces that must be rejected. It is below 100, because a
    /// mutation does not always break a rule.
    min_rejected_percent: u64,
}

/// Replaces an event's kind. Returns `None` if that changes nothing.
fn with_kind(event: &Event, kind: Kind) -> Option<Vec<Event>> {
    let kind = Some(kind).filter(|kind| *kind != event.kind);
    kind.map(|kind| {
        vec![Event {
            kind,
            ..event.clone()
        }]
    })
}

/// Increments the event's term.
fn increment_term(event: &Event) -> Option<Vec<Event>> {
    let mut event = event.clone();
    event.term.0 += 1;
    Some(vec![event])
}

/// Increments an index in the event.
fn increment_index(event: &Event) -> Option<Vec<Event>> {
    let mut kind = event.kind.clone();
    let increment = |index: &mut Index| index.0 += 1;
    match &mut kind {
        Kind::StartedElection { last, .. } | Kind::StartedPreVote { last, .. } => {
            increment(&mut last.index);
        }
        Kind::GrantedVote { mine, .. } => increment(&mut mine.index),
        Kind::AppendedNoop { id } | Kind::AppendedCommand { id, .. } => increment(&mut id.index),
        Kind::AcceptedAppend { last, .. } => increment(last),
        Kind::CutLog { at, .. } => increment(at),
        Kind::Matched { to, .. } | Kind::Applying { to, .. } => increment(to),
        Kind::Committed { to, .. } => increment(to),
        _ => return None,
    }
    with_kind(event, kind)
}

/// Changes a vote's voter or candidate, or lets a leader win with only half of its votes.
fn falsify_vote(event: &Event) -> Option<Vec<Event>> {
    let mut kind = event.kind.clone();
    // Pick another node: 1 becomes 2, 2 becomes 3, and 3 becomes 1.
    let change_node = |node: &mut NodeId| node.0 = node.0 % 3 + 1;
    match &mut kind {
        Kind::Booted {
            vote: Some(vote), ..
        } => change_node(vote),
        Kind::GrantedVote { to, .. } => change_node(to),
        Kind::CountedVote {
            from,
            granted: true,
            ..
        } => change_node(from),
        Kind::BecameLeader { votes } => votes.truncate(votes.len() / 2),
        _ => return None,
    }
    with_kind(event, kind)
}

/// Decrements an entry's term.
fn lower_entry_term(event: &Event) -> Option<Vec<Event>> {
    let mut kind = event.kind.clone();
    let older = |id: &mut LogId| id.term = Term(id.term.0.saturating_sub(1));
    match &mut kind {
        Kind::AppendedNoop { id } | Kind::AppendedCommand { id, .. } => older(id),
        Kind::StartedElection { last, .. } | Kind::StartedPreVote { last, .. } => older(last),
        Kind::AcceptedAppend { prev, .. } => older(prev),
        Kind::Booted { last, .. } => older(last),
        _ => return None,
    }
    with_kind(event, kind)
}

/// Lets a leader commit without a quorum, or a follower commit on its own.
fn commit_without_quorum(event: &Event) -> Option<Vec<Event>> {
    let Kind::Committed { from, to, reason } = &event.kind else {
        return None;
    };
    let reason = match reason {
        CommitReason::Quorum { matched } => {
            let mut matched = matched.clone();
            matched.iter_mut().for_each(|(_, index)| *index = *from);
            CommitReason::Quorum { matched }
        }
        CommitReason::Leader(_) => CommitReason::Leader(event.node),
        CommitReason::Snapshot(_) => return None,
    };
    let from = *from;
    let to = *to;
    with_kind(event, Kind::Committed { from, to, reason })
}

/// Drops an event that changes a node's state.
fn drop_event(event: &Event) -> Option<Vec<Event>> {
    let changes_state = matches!(
        event.kind,
        Kind::BecameFollower { .. }
            | Kind::StartedElection { .. }
            | Kind::BecameLeader { .. }
            | Kind::AppendedNoop { .. }
            | Kind::AppendedCommand { .. }
            | Kind::AcceptedAppend { .. }
            | Kind::CutLog { .. }
            | Kind::Committed { .. }
            | Kind::Applying { .. }
    );
    changes_state.then(Vec::new)
}

/// Repeats an event that changes a node's state.
fn repeat_event(event: &Event) -> Option<Vec<Event>> {
    // Call `drop_event` only as a filter: it returns `None` for an event that changes no state.
    let no_events = drop_event(event)?;
    debug_assert!(no_events.is_empty());
    // A follower may well accept the same entries twice, so repeating that event is not an error.
    let is_invalid = !matches!(event.kind, Kind::AcceptedAppend { .. });
    is_invalid.then(|| vec![event.clone(), event.clone()])
}

const MUTATIONS: [Mutation; 7] = [
    Mutation {
        name: "another term",
        apply: increment_term,
        min_rejected_percent: 95,
    },
    Mutation {
        name: "another index",
        apply: increment_index,
        min_rejected_percent: 93,
    },
    Mutation {
        name: "another vote",
        apply: falsify_vote,
        min_rejected_percent: 90,
    },
    Mutation {
        name: "an entry of another term",
        apply: lower_entry_term,
        min_rejected_percent: 98,
    },
    Mutation {
        name: "a commit without copies",
        apply: commit_without_quorum,
        min_rejected_percent: 98,
    },
    Mutation {
        name: "an event is missing",
        apply: drop_event,
        min_rejected_percent: 95,
    },
    Mutation {
        name: "an event comes twice",
        apply: repeat_event,
        min_rejected_percent: 98,
    },
];

/// Whether the machine rejects the trace with the event at `position` replaced.
fn is_rejected(setup: &Setup, trace: &[Event], position: usize, replacement: &[Event]) -> bool {
    let mut machine = machine(setup);
    let before = &trace[..position];
    let after = &trace[position + 1..];
    let mut changed = before.iter().chain(replacement).chain(after);
    changed.any(|event| machine.accept(event).is_err())
}

#[test]
fn most_mutants_are_rejected() {
    let mut tried = [0u64; MUTATIONS.len()];
    let mut rejected = tried;
    for seed in 1..=SEEDS {
        let setup = Setup::random(seed);
        let trace = trace(&mut World::traced(&setup), EVENTS);
        // Do not mutate the last fifth of the trace. A mutation is often detected only through a later
        // event that contradicts it.
        let checked = &trace[..trace.len() - trace.len() / 5];
        for (number, mutation) in MUTATIONS.iter().enumerate() {
            let replacement = |(position, event)| {
                (mutation.apply)(event).map(|replacement| (position, replacement))
            };
            let positions: Vec<_> = checked.iter().enumerate().filter_map(replacement).collect();
            let stride = (positions.len() / MUTATIONS_PER_TRACE).max(1);
            for (position, replacement) in positions.iter().step_by(stride) {
                tried[number] += 1;
                rejected[number] += u64::from(is_rejected(&setup, &trace, *position, replacement));
            }
        }
    }
    for ((mutation, tried), rejected) in MUTATIONS.iter().zip(tried).zip(rejected) {
        let percent = 100 * rejected / tried.max(1);
        assert!(tried >= 100, "{}: {tried} mutants", mutation.name);
        println!("{}: {rejected} of {tried}", mutation.name);
        assert!(
            percent >= mutation.min_rejected_percent,
            "{}: {rejected} of {tried} are rejected",
            mutation.name
        );
    }
}
