//! Summarizes the history for the timeline and the charts: who led when, and marks for the episodes.

pub mod notes;

use super::changes::{self, Change};
use super::history::{LiveHistory, RETENTION};
use super::journal;
use crate::base::text::t;
use crate::model::live::episodes::{self, Episode};
use crate::model::live::{Journal, Status};
use crate::model::periods::Period;
use crate::model::replicas::Replicas;
use raftwerk_core::trace::Kind;
use raftwerk_sim::{TimelineMarker, TimelineMarkerKind};
use raftwerk_wire::metrics::Outage;
use std::collections::BTreeMap;

/// The minimum time span shown (microseconds).
const MIN_SPAN: u64 = 30_000_000;
/// The maximum number of marks. The newest are kept.
const MAX_MARKS: usize = 300;
/// Links are cut one by one. Changes that are closer than this belong to one partition (microseconds).
pub const PARTITION_MERGE_WINDOW: u64 = 300_000;

/// The timeline's periods and marks. Times are microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overview {
    /// The time at the timeline's left edge.
    pub from: u64,
    /// The time at the timeline's right edge.
    pub to: u64,
    /// The earliest time to which the user can seek.
    pub oldest: u64,
    /// Their times count from `from`.
    pub periods: Vec<Period>,
    pub marks: Vec<Mark>,
}

/// What a mark stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkKind {
    /// A node became leader.
    Election { has_replay: bool },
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
    /// Its row in the feed, if that says more.
    pub sentence: Option<String>,
    /// The nodes whose fault or recovery it is. Empty for the network and for the whole cluster.
    pub nodes: Vec<u64>,
}

impl Mark {
    fn new(at: u64, kind: MarkKind, text: String) -> Mark {
        Mark {
            at,
            kind,
            text,
            sentence: None,
            nodes: Vec::new(),
        }
    }
}

/// Builds the overview of the history up to `now`.
#[must_use]
pub fn overview(history: &LiveHistory, replicas: &Replicas, now: u64) -> Overview {
    let oldest = history.complete_from().max(now.saturating_sub(RETENTION));
    let length = (now - oldest.min(now)).clamp(MIN_SPAN, RETENTION);
    let from = now.saturating_sub(length);
    let journal = journal::build(history, replicas, now);
    let mut marks = notes::marks(history, replicas, &journal, now);
    let changes = main_changes(history, replicas, now);
    for episode in journal.episodes(now) {
        let kind = if episode.is_fault() {
            MarkKind::Fault
        } else {
            MarkKind::Recovery
        };
        if episode.change != episodes::Change::Elected && !is_shutdown(&episode, &changes, history)
        {
            let mut mark = Mark::new(episode.at, kind, episode.caption());
            if episode.change != episodes::Change::Cut {
                mark.nodes = episode.nodes;
            }
            marks.push(mark);
        }
    }
    marks.extend(changes.iter().filter_map(|change| {
        Some(Mark::new(
            change.at,
            MarkKind::Membership,
            change.caption(history)?,
        ))
    }));
    marks.extend(election_marks(history, replicas, &journal));
    marks.retain(|mark| (from..=now).contains(&mark.at));
    marks.sort_by_key(|mark| mark.at);
    marks.drain(..marks.len().saturating_sub(MAX_MARKS));
    Overview {
        from,
        to: now,
        oldest,
        periods: journal.periods(from),
        marks,
    }
}

/// Captions and episodes name nodes, so only the changes of `main` apply to them.
pub fn main_changes<'a>(
    history: &'a LiveHistory,
    replicas: &Replicas,
    now: u64,
) -> Vec<Change<'a>> {
    match replicas.range() {
        None => changes::find(history, now),
        Some(_) => Vec::new(),
    }
}

/// Whether a leader went down after it had handed over. That change already says so.
pub fn is_shutdown(episode: &Episode, changes: &[Change], history: &LiveHistory) -> bool {
    let (episodes::Change::Down | episodes::Change::Unreachable, &[node]) =
        (episode.change, &episode.nodes[..])
    else {
        return false;
    };
    let outage = Outage {
        node,
        peer: None,
        start: episode.at,
        end: None,
    };
    !matches!(
        episode.outcome,
        Some(episodes::Outcome::LostMajority | episodes::Outcome::LostMajorityHere)
    ) && changes
        .iter()
        .any(|change| change.explains(&outage, history) && change.is_shutdown(history))
}

/// The last `limit` faults and recoveries up to `moment`, newest last, in the panels' format.
#[must_use]
pub fn last_faults(
    history: &LiveHistory,
    replicas: &Replicas,
    moment: u64,
    limit: usize,
) -> Vec<TimelineMarker> {
    let mut faults = overview(history, replicas, moment).marks;
    faults.retain(|mark| matches!(mark.kind, MarkKind::Fault | MarkKind::Recovery));
    let older = faults.len().saturating_sub(limit);
    let to_marker = |mark: Mark| TimelineMarker {
        time: mark.at,
        position: mark.at,
        kind: TimelineMarkerKind::Fault,
        text: mark.sentence.unwrap_or(mark.text),
        action: None,
        nodes: mark.nodes,
    };
    faults.into_iter().skip(older).map(to_marker).collect()
}

/// The time of the nearest mark before or after `moment`. Unlike in a simulated run, minor events
/// such as single pre-votes are skipped, because a real cluster has too many of them.
#[must_use]
pub fn nearest_mark(history: &LiveHistory, now: u64, moment: u64, backward: bool) -> Option<u64> {
    // Only the times are used, so the names in the text do not matter.
    let marks = overview(history, &Replicas::default(), now).marks;
    let all = marks.iter().map(|mark| mark.at);
    if backward {
        all.filter(|at| *at < moment).max()
    } else {
        all.filter(|at| *at > moment).min()
    }
}

/// One mark for each term that was won. The journal has those whose winner has lost its events.
fn election_marks(history: &LiveHistory, replicas: &Replicas, journal: &Journal) -> Vec<Mark> {
    let mark = |at, node: u64, term: u64, has_replay| {
        Mark::new(
            at,
            MarkKind::Election { has_replay },
            t!("live.elected", node, term),
        )
    };
    let mut marks = BTreeMap::new();
    for (at, state) in &journal.0 {
        if let Status::Led { leader, term } = state.status() {
            marks
                .entry(term)
                .or_insert_with(|| mark(*at, leader, term, false));
        }
    }
    // The first term may have begun before the journal.
    marks.pop_first();
    for (node, node_history) in history.nodes() {
        for record in node_history.events().notable() {
            let event = &record.event.event;
            if matches!(event.kind, Kind::BecameLeader { .. }) {
                marks.insert(
                    event.term.0,
                    mark(record.at, replicas.node(node), event.term.0, true),
                );
            }
        }
    }
    marks.into_values().collect()
}
