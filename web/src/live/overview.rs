//! The last minutes at a glance: the role of each node, the gaps, and the moments worth a mark.
//! Only what was received; a gap stays a gap.

use super::history::{LiveHistory, NodeHistory, RETENTION, State};
use super::node::SILENCE_TIMEOUT;
use crate::panels::narration::node_list;
use crate::ranges::replicas;
use crate::text::t;
use raftwerk_core::NodeId;
use raftwerk_core::trace::{Cause, Kind, Role};
use raftwerk_sim::LandmarkKind;
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeMap;

/// Shortest stretch of time shown (microseconds).
const SHORTEST: u64 = 60_000_000;
/// Stretches shorter than this part of the whole join the one before, unless the node led.
const FINEST: u64 = 1_500;
/// Most marks shown; the newest stay.
const MOST_MARKS: usize = 300;
/// Links are cut one by one. Changes that are closer than this belong to one partition (microseconds).
pub const PARTITION_MERGE_WINDOW: u64 = 300_000;

/// The last minutes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overview {
    /// The moment at its left edge.
    pub from: u64,
    /// The moment at its right edge.
    pub to: u64,
    /// The earliest moment that can be looked at.
    pub oldest: u64,
    /// One per node, in order of id.
    pub lanes: Vec<Lane>,
    /// In order of time.
    pub marks: Vec<Landmark>,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lane {
    /// Which.
    pub node: u64,
    /// In order of time; where there is none, nothing was known of it yet.
    pub spans: Vec<Span>,
    /// Where something of it was not received.
    pub gaps: Vec<(u64, u64)>,
}

/// A stretch in which a node stayed what it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Start.
    pub from: u64,
    /// End.
    pub to: u64,
    /// Its term.
    pub term: u64,
    /// What it was.
    pub state: SpanState,
}

impl Span {
    /// Whether the node was the same in both.
    fn is_like(&self, other: &Span) -> bool {
        (self.term, self.state) == (other.term, other.state)
    }
}

/// How a stretch is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanState {
    /// It said that it leads.
    Leader,
    /// It asked for votes.
    Candidate,
    /// It followed.
    Follower,
    /// Its process did not run.
    Crashed,
    /// Its process stood still.
    Frozen,
    /// There was no contact with it.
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
}

/// A moment worth a mark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Landmark {
    /// When it happened.
    pub at: u64,
    /// What kind of thing it was.
    pub kind: MarkKind,
    /// What, in a few words.
    pub text: String,
    /// Whether links were cut or restored.
    is_link_change: bool,
}

/// Makes the strip as of now.
#[must_use]
pub fn overview(past: &LiveHistory, now: u64) -> Overview {
    let oldest = past.complete_from().max(now.saturating_sub(RETENTION));
    let length = (now - oldest.min(now)).clamp(SHORTEST, RETENTION);
    let from = now.saturating_sub(length);
    let lane = |(node, track): (u64, &NodeHistory)| {
        let mut all = hearsay(past, node, from, track.known_from().unwrap_or(now));
        all.extend(spans(track, from, now));
        Lane {
            node,
            spans: all,
            gaps: gaps(track, from),
        }
    };
    let marks = marks(past).filter(|mark| mark.at >= from);
    let mut marks = merge_link_changes(marks.collect());
    marks.drain(..marks.len().saturating_sub(MOST_MARKS));
    Overview {
        from,
        to: now,
        oldest,
        lanes: past.nodes().map(lane).collect(),
        marks,
    }
}

/// Sorts the marks, and gives each partition or heal a single one. Nodes report them link by link.
fn merge_link_changes(mut marks: Vec<Landmark>) -> Vec<Landmark> {
    marks.sort_by_key(|mark| mark.at);
    marks.dedup_by(|next, first| {
        let is_same = next.is_link_change && first.is_link_change && next.kind == first.kind;
        let is_same = is_same && next.at - first.at < PARTITION_MERGE_WINDOW;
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

/// Every moment worth a mark, node by node.
fn marks(past: &LiveHistory) -> impl Iterator<Item = Landmark> + '_ {
    let tracks = past.nodes();
    let own = tracks.flat_map(|(node, track)| faults(node, track).chain(crowns(node, track)));
    own.chain(silences(past))
}

/// The last faults and recoveries up to a moment, newest last, as the panels take them.
#[must_use]
pub fn last_faults(past: &LiveHistory, moment: u64, most: usize) -> Vec<raftwerk_sim::Landmark> {
    let faults = marks(past).filter(|mark| mark.kind != MarkKind::Election && mark.at <= moment);
    let faults = merge_link_changes(faults.collect());
    let older = faults.len().saturating_sub(most);
    let landmark = |mark: Landmark| raftwerk_sim::Landmark {
        time: mark.at,
        position: mark.at,
        kind: LandmarkKind::Fault,
        text: mark.text,
        action: None,
    };
    faults.into_iter().skip(older).map(landmark).collect()
}

/// Without a supervisor, nobody reports the end of a process, and its past ends with it. What is left
/// of a leader's crash is the first follower of each term that missed it.
fn silences(past: &LiveHistory) -> Vec<Landmark> {
    let mut first: Vec<(u64, Landmark)> = Vec::new();
    for record in past.nodes().flat_map(|(_, track)| track.events().notable()) {
        let (at, event) = (record.at, &record.event.event);
        // If the leader's connection closes, followers start a pre-vote without a timeout.
        let ((
            &Kind::ElectionTimedOut {
                leader: Some(leader),
                ..
            },
            _,
        )
        | (&Kind::StartedPreVote { .. }, &Cause::Link(leader))) = (&event.kind, &event.cause)
        else {
            continue;
        };
        let then = past.state_at(leader.0, at);
        let is_known = then.is_some_and(|node| node.process.is_some() || node.is_unreachable);
        let term = event.term.0;
        if is_known || first.iter().any(|one| one.0 == term && one.1.at <= at) {
            continue;
        }
        first.retain(|one| one.0 != term);
        let named = |replica: NodeId| NodeId(replicas::current_replicas().node(replica.0));
        let text = t!(
            "live.leader_unreachable",
            leader = named(leader),
            node = named(event.node)
        );
        first.push((
            term,
            Landmark {
                at,
                kind: MarkKind::Fault,
                text,
                is_link_change: false,
            },
        ));
    }
    first.into_iter().map(|one| one.1).collect()
}

/// The nearest mark before or after a moment. A real cluster has many events that matter in a
/// simulated run and mean little among so many, such as single pre-votes; these are left out.
#[must_use]
pub fn nearest_mark(past: &LiveHistory, moment: u64, back: bool) -> Option<u64> {
    let all = marks(past).map(|mark| mark.at);
    if back {
        all.filter(|at| *at < moment).max()
    } else {
        all.filter(|at| *at > moment).min()
    }
}

/// Where a node led before anything of it is known: the others said so.
fn hearsay(past: &LiveHistory, node: u64, from: u64, until: u64) -> Vec<Span> {
    if until <= from {
        return Vec::new();
    }
    let mut led: BTreeMap<u64, Span> = BTreeMap::default();
    for (_, track) in past.nodes().filter(|(other, _)| *other != node) {
        let states = track.states();
        for (at, state) in states.iter().enumerate() {
            let to = states.get(at + 1).map_or(until, |next| next.at).min(until);
            let begin = state.at.max(from);
            let view = state
                .node
                .reported_state()
                .filter(|view| view.leader == Some(node));
            let Some(view) = view.filter(|_| begin < to) else {
                continue;
            };
            let known = led.get(&view.term).map(|span| (span.from, span.to));
            let (first, last) = known.unwrap_or((begin, to));
            led.insert(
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
    led.values().copied().collect()
}

/// The stretches of a lane: first what is equal is joined, then what is too short to be seen. A
/// leadership stays, however short.
fn spans(track: &NodeHistory, from: u64, now: u64) -> Vec<Span> {
    let finest = (now - from) / FINEST;
    let mut spans: Vec<Span> = Vec::new();
    for piece in pieces(track, from, now) {
        let short = piece.to - piece.from < finest && piece.state != SpanState::Leader;
        match spans.last_mut() {
            Some(last) if last.to == piece.from && (short || last.is_like(&piece)) => {
                last.to = piece.to;
            }
            _ => spans.push(piece),
        }
    }
    spans
}

/// The stretches in which a node stayed what it was.
fn pieces(track: &NodeHistory, from: u64, now: u64) -> Vec<Span> {
    let mut pieces: Vec<Span> = Vec::new();
    let mut add = |one: Span| match pieces.last_mut() {
        _ if one.to <= one.from => {}
        Some(last) if last.to == one.from && last.is_like(&one) => last.to = one.to,
        _ => pieces.push(one),
    };
    let states = track.states();
    for (at, state) in states.iter().enumerate() {
        let until = states.get(at + 1).map_or(now, |next| next.at);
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
        let silent = state
            .node
            .last_seen
            .map_or(begin, |heard| heard + SILENCE_TIMEOUT);
        let turn = silent.clamp(begin, until);
        add(span(begin, turn, shape(state, begin)));
        add(span(turn, until, shape(state, turn)));
    }
    pieces
}

fn shape(state: &State, moment: u64) -> SpanState {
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

fn gaps(track: &NodeHistory, from: u64) -> Vec<(u64, u64)> {
    let gaps = track.gaps().iter().filter(|gap| gap.to > from);
    gaps.map(|gap| (gap.from.max(from), gap.to)).collect()
}

/// What happened to the process of a node and to its links.
fn faults(node: u64, track: &NodeHistory) -> impl Iterator<Item = Landmark> + '_ {
    // While the page itself had no connection, it knew nothing.
    let states = track.states().iter().filter(|State { node, .. }| {
        node.connected || node.process.is_some() || node.is_unreachable
    });
    states
        .clone()
        .zip(states.skip(1))
        .filter_map(move |(before, after)| {
            let (turn, text) = change(node, before, after)?;
            Some(Landmark {
                at: after.at,
                kind: turn,
                text,
                is_link_change: before.node.cuts != after.node.cuts,
            })
        })
}

fn change(node: u64, before: &State, after: &State) -> Option<(MarkKind, String)> {
    use MarkKind::{Fault, Recovery};
    use NodeCondition::{Crashed, Frozen, Up};
    let replicas = replicas::current_replicas();
    let node = replicas.node(node);
    let (was, is) = (&before.node, &after.node);
    Some(match (was.process, is.process) {
        (Some(Crashed), Some(Up)) => (Recovery, t!("live.started", node)),
        (Some(Up | Frozen), Some(Crashed)) => (Fault, t!("live.crashed", node)),
        (Some(Up), Some(Frozen)) => (Fault, t!("live.frozen", node)),
        (Some(Frozen), Some(Up)) => (Recovery, t!("live.resumed", node)),
        _ if is.is_unreachable && !was.is_unreachable => (Fault, t!("live.unresponsive", node)),
        _ if was.is_unreachable && !is.is_unreachable => (Recovery, t!("live.responsive", node)),
        // A new process starts without cuts.
        _ if was.cuts == is.cuts || was.boot != is.boot => return None,
        _ if is.cuts.is_empty() => (Recovery, t!("live.links_restored", node)),
        _ => {
            let has_new = is.cuts.iter().any(|cut| !was.cuts.contains(cut));
            let peers = Vec::from_iter(is.cuts.iter().map(|peer| replicas.node(*peer)));
            let text = t!("live.links_cut", node, peers = node_list(&peers));
            (if has_new { Fault } else { Recovery }, text)
        }
    })
}

/// When a node reported that it won.
fn crowns(node: u64, track: &NodeHistory) -> impl Iterator<Item = Landmark> + '_ {
    let node = replicas::current_replicas().node(node);
    track.events().notable().filter_map(move |record| {
        let event = &record.event.event;
        matches!(event.kind, Kind::BecameLeader { .. }).then(|| Landmark {
            at: record.at,
            kind: MarkKind::Election,
            is_link_change: false,
            text: t!("live.elected", node, term = event.term),
        })
    })
}
