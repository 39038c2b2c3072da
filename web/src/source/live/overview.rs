//! Summarizes the history for the timeline: each node's role over time, gaps in its reports, and
//! marks for elections and faults. Gaps are never interpolated.

mod faults;

use super::changes;
use super::history::{LiveHistory, NodeHistory, RETENTION, State};
use super::node::{Node, SILENCE_TIMEOUT};
use crate::base::text::t;
use crate::model::narration::node_list;
use crate::model::replicas::Replicas;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::TimelineMarkerKind;
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeMap;

/// The minimum time span shown (microseconds).
const MIN_SPAN: u64 = 30_000_000;
/// Spans shorter than the timeline divided by this are merged into their predecessor, except a
/// leader's.
const RESOLUTION: u64 = 1_500;
/// The maximum number of marks. The newest are kept.
const MAX_MARKS: usize = 300;
/// Further former leaders get no lane.
const MAX_LANES: usize = 64;
/// Links are cut one by one. Changes that are closer than this belong to one partition (microseconds).
pub const PARTITION_MERGE_WINDOW: u64 = 300_000;

/// The timeline's lanes and marks. Times are microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overview {
    /// The time at the timeline's left edge.
    pub from: u64,
    /// The time at the timeline's right edge.
    pub to: u64,
    /// The earliest time to which the user can seek.
    pub oldest: u64,
    /// One row per node, in order of ID.
    pub lanes: Vec<Lane>,
    pub marks: Vec<Mark>,
}

/// One node's row in the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lane {
    /// The node's ID.
    pub node: u64,
    /// In time order. There are no spans before the node's state was first known.
    pub spans: Vec<Span>,
    /// The `(from, to)` intervals in which reports were missed.
    pub gaps: Vec<(u64, u64)>,
}

/// An interval in which a node's term and state did not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub from: u64,
    pub to: u64,
    pub term: u64,
    pub state: SpanState,
}

impl Span {
    /// Whether both spans have the same term and state.
    fn has_same_state(&self, other: &Span) -> bool {
        (self.term, self.state) == (other.term, other.state)
    }
}

/// A node's reported role, or the reason why it has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanState {
    Leader,
    /// A candidate or pre-candidate.
    Candidate,
    Follower,
    /// The process was not running.
    Crashed,
    /// The process was suspended.
    Frozen,
    /// The node was not reporting.
    Unknown,
}

/// What a mark stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkKind {
    /// A node became leader.
    Election,
    /// A fault began.
    Fault,
    /// A fault ended.
    Recovery,
    /// A node joined, left or shut down.
    Membership,
}

/// An election, fault or recovery that the timeline marks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// When it happened.
    pub at: u64,
    pub kind: MarkKind,
    /// A short description for the user.
    pub text: String,
    /// Replaces `text` in the feed, which has more space than the timeline.
    long_text: Option<String>,
    /// Whether links were cut or restored.
    is_link_change: bool,
}

/// Builds the overview of the history up to `now`.
#[must_use]
pub fn overview(history: &LiveHistory, replicas: &Replicas, now: u64) -> Overview {
    let oldest = history.complete_from().max(now.saturating_sub(RETENTION));
    let length = (now - oldest.min(now)).clamp(MIN_SPAN, RETENTION);
    let from = now.saturating_sub(length);
    let lane = |(node, node_history): (u64, &NodeHistory)| {
        let first_report_at = node_history.known_from().unwrap_or(now);
        let mut all = inferred_leader_spans(history, node, from, first_report_at);
        all.extend(visible_spans(node_history, from, now));
        Lane {
            node,
            spans: all,
            gaps: gaps(node_history, from),
        }
    };
    let marks = marks(history, replicas).filter(|mark| mark.at >= from);
    let mut marks = merge_link_changes(marks.collect());
    marks.drain(..marks.len().saturating_sub(MAX_MARKS));
    // A leader that was removed before the page was opened has no history of its own.
    let no_history = NodeHistory::default();
    let mut nodes = BTreeMap::from_iter(history.nodes());
    let states = history.nodes().flat_map(|(_, node)| node.states());
    for leader in states.filter_map(|state| state.node.reported_state()?.leader) {
        if nodes.len() < MAX_LANES {
            nodes.entry(leader).or_insert(&no_history);
        }
    }
    Overview {
        from,
        to: now,
        oldest,
        lanes: nodes.into_iter().map(lane).collect(),
        marks,
    }
}

/// Sorts the marks. Nodes report a partition or a heal link by link, so those marks are merged into
/// one.
fn merge_link_changes(mut marks: Vec<Mark>) -> Vec<Mark> {
    marks.sort_by_key(|mark| mark.at);
    marks.dedup_by(|next, first| {
        let is_alike = next.is_link_change && first.is_link_change && next.kind == first.kind;
        let is_same = is_alike && next.at - first.at < PARTITION_MERGE_WINDOW;
        if is_same {
            first.text = match first.kind {
                MarkKind::Fault => t!("live.partitioned").to_string(),
                _ => t!("live.healed").to_string(),
            };
        }
        is_same
    });
    marks
}

/// All marks, not sorted by time.
fn marks(history: &LiveHistory, replicas: &Replicas) -> impl Iterator<Item = Mark> {
    let elections = history
        .nodes()
        .flat_map(|(node, node_history)| election_marks(node, node_history, replicas));
    // Captions and outages name nodes, so only the changes of `main` apply.
    let changes = match replicas.range() {
        None => changes::find(history, u64::MAX),
        Some(_) => Vec::new(),
    };
    let mut marks = faults::marks(history, replicas, &changes);
    marks.extend(changes.iter().filter_map(|change| {
        Some(faults::mark(
            change.at,
            MarkKind::Membership,
            change.caption(history)?,
        ))
    }));
    marks.into_iter().chain(elections)
}

/// The last `limit` faults and recoveries up to `moment`, newest last, in the panels' format.
#[must_use]
pub fn last_faults(
    history: &LiveHistory,
    replicas: &Replicas,
    moment: u64,
    limit: usize,
) -> Vec<raftwerk_sim::TimelineMarker> {
    let faults = marks(history, replicas).filter(|mark| {
        matches!(mark.kind, MarkKind::Fault | MarkKind::Recovery) && mark.at <= moment
    });
    let faults = merge_link_changes(faults.collect());
    let older = faults.len().saturating_sub(limit);
    let to_marker = |mark: Mark| raftwerk_sim::TimelineMarker {
        time: mark.at,
        position: mark.at,
        kind: TimelineMarkerKind::Fault,
        text: mark.long_text.unwrap_or(mark.text),
        action: None,
    };
    faults.into_iter().skip(older).map(to_marker).collect()
}

/// The time of the nearest mark before or after `moment`. Unlike in a simulated run, minor events
/// such as single pre-votes are skipped, because a real cluster has too many of them.
#[must_use]
pub fn nearest_mark(history: &LiveHistory, moment: u64, backward: bool) -> Option<u64> {
    // Only the times are used, so the names in the text do not matter.
    let replicas = Replicas::default();
    let all = marks(history, &replicas).map(|mark| mark.at);
    if backward {
        all.filter(|at| *at < moment).max()
    } else {
        all.filter(|at| *at > moment).min()
    }
}

/// The terms in which `node` led before its own first report, according to the other nodes'
/// reports.
fn inferred_leader_spans(history: &LiveHistory, node: u64, from: u64, until: u64) -> Vec<Span> {
    if until <= from {
        return Vec::new();
    }
    let mut spans_by_term: BTreeMap<u64, Span> = BTreeMap::default();
    for (_, node_history) in history.nodes().filter(|(other, _)| *other != node) {
        let states = node_history.states();
        for (index, state) in states.iter().enumerate() {
            let to = states
                .get(index + 1)
                .map_or(until, |next| next.at)
                .min(until);
            let begin = state.at.max(from);
            let view = state
                .node
                .reported_state()
                .filter(|view| view.leader == Some(node));
            let Some(view) = view.filter(|_| begin < to) else {
                continue;
            };
            // Widen the term's span to cover this report.
            let known = spans_by_term
                .get(&view.term)
                .map(|span| (span.from, span.to));
            let (first, last) = known.unwrap_or((begin, to));
            spans_by_term.insert(
                view.term,
                Span {
                    from: first.min(begin),
                    to: last.max(to),
                    term: view.term,
                    state: SpanState::Leader,
                },
            );
        }
    }
    spans_by_term.values().copied().collect()
}

/// A node's spans, with those too short to see merged into their predecessor. A leader's span is
/// always kept.
fn visible_spans(node_history: &NodeHistory, from: u64, now: u64) -> Vec<Span> {
    let min_length = (now - from) / RESOLUTION;
    let mut spans: Vec<Span> = Vec::new();
    for span in unmerged_spans(node_history, from, now) {
        let short = span.to - span.from < min_length && span.state != SpanState::Leader;
        match spans.last_mut() {
            Some(last) if last.to == span.from && (short || last.has_same_state(&span)) => {
                last.to = span.to;
            }
            _ => spans.push(span),
        }
    }
    spans
}

/// A span for every change of a node's term or state, however short.
fn unmerged_spans(node_history: &NodeHistory, from: u64, now: u64) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    let mut add = |span: Span| match spans.last_mut() {
        _ if span.to <= span.from => {}
        Some(last) if last.to == span.from && last.has_same_state(&span) => last.to = span.to,
        _ => spans.push(span),
    };
    let states = node_history.states();
    for (index, state) in states.iter().enumerate() {
        let until = states.get(index + 1).map_or(now, |next| next.at);
        let begin = state.at.max(from);
        if until <= begin {
            continue;
        }
        let term = state.node.reported_state().map_or(0, |view| view.term);
        let span = |from, to, state| Span {
            from,
            to,
            term,
            state,
        };
        // The state of a silent node becomes unknown after a while, although no report says so.
        let silent_from = state
            .node
            .last_seen
            .map_or(begin, |last_seen| last_seen + SILENCE_TIMEOUT);
        let unknown_from = silent_from.clamp(begin, until);
        add(span(begin, unknown_from, span_state(state, begin)));
        add(span(unknown_from, until, span_state(state, unknown_from)));
    }
    spans
}

fn span_state(state: &State, moment: u64) -> SpanState {
    match state.node.condition(moment) {
        NodeCondition::Crashed => SpanState::Crashed,
        NodeCondition::Frozen => SpanState::Frozen,
        NodeCondition::Unknown => SpanState::Unknown,
        NodeCondition::Up => match state.node.reported_state().map(|view| view.role) {
            Some(Role::Leader) => SpanState::Leader,
            Some(Role::Candidate | Role::PreCandidate) => SpanState::Candidate,
            Some(Role::Follower) => SpanState::Follower,
            None => SpanState::Unknown,
        },
    }
}

fn gaps(node_history: &NodeHistory, from: u64) -> Vec<(u64, u64)> {
    let gaps = node_history.gaps().iter().filter(|gap| gap.to > from);
    gaps.map(|gap| (gap.from.max(from), gap.to)).collect()
}

/// Marks for changes to a node's process and links.
fn injected_marks(
    node: u64,
    node_history: &NodeHistory,
    replicas: &Replicas,
) -> impl Iterator<Item = Mark> {
    // Skip the states that were recorded while the UI itself was disconnected. It could not observe
    // the node then, so they say nothing about the node's faults.
    let was_observed = |node: &Node| node.connected || node.process.is_some();
    let states = node_history
        .states()
        .iter()
        .filter(move |state| was_observed(&state.node));
    states
        .clone()
        .zip(states.skip(1))
        .filter_map(move |(before, after)| {
            let (kind, text) = change(node, before, after, replicas)?;
            Some(Mark {
                at: after.at,
                kind,
                text,
                long_text: None,
                is_link_change: before.node.cuts != after.node.cuts,
            })
        })
}

/// Describes the fault or recovery between two consecutive states of a node, if there is one.
fn change(
    node: u64,
    before: &State,
    after: &State,
    replicas: &Replicas,
) -> Option<(MarkKind, String)> {
    use MarkKind::{Fault, Recovery};
    use NodeCondition::{Crashed, Frozen, Up};
    // In a range's Raft group, reports carry replica IDs. The text names their nodes.
    let node = replicas.node(node);
    let old = &before.node;
    let new = &after.node;
    Some(match (old.process, new.process) {
        (Some(Crashed), Some(Up)) => (Recovery, t!("live.started", node)),
        (Some(Up | Frozen), Some(Crashed)) => (Fault, t!("live.crashed", node)),
        (Some(Up), Some(Frozen)) => (Fault, t!("live.frozen", node)),
        (Some(Frozen), Some(Up)) => (Recovery, t!("live.resumed", node)),
        // A new process starts without cuts.
        _ if old.cuts == new.cuts || old.boot != new.boot => return None,
        _ if new.cuts.is_empty() => (Recovery, t!("live.links_restored", node)),
        _ => {
            let has_new_cut = new.cuts.iter().any(|cut| !old.cuts.contains(cut));
            let peers = Vec::from_iter(new.cuts.iter().map(|peer| replicas.node(*peer)));
            let text = t!("live.links_cut", node, peers = node_list(&peers));
            (if has_new_cut { Fault } else { Recovery }, text)
        }
    })
}

/// Marks for the elections that a node won.
fn election_marks(
    node: u64,
    node_history: &NodeHistory,
    replicas: &Replicas,
) -> impl Iterator<Item = Mark> {
    let node = replicas.node(node);
    node_history.events().notable().filter_map(move |record| {
        let event = &record.event.event;
        matches!(event.kind, Kind::BecameLeader { .. }).then(|| Mark {
            at: record.at,
            kind: MarkKind::Election,
            long_text: None,
            is_link_change: false,
            text: t!("live.elected", node, term = event.term),
        })
    })
}
