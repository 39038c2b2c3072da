//! A summary of a whole run: each node's role over time, and marks for notable events.
//!
//! Its size is limited to [`MAX_SPANS`] spans per node and [`MAX_MARKS`] marks. Beyond that, the
//! shortest spans are merged with their neighbours, and every second commit mark is dropped.

mod elections;
mod losses;
mod messages;
mod observations;
mod writes;

pub use elections::{Defeat, FailedElection, SplitVote};
pub use losses::LossCause;
pub use messages::MessageKind;
pub use observations::{Observation, Observations, Observed};

use crate::base::action::Action;
use crate::base::text::t;
use crate::history::Simulation;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::NodeCondition;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// Maximum number of spans per lane.
pub const MAX_SPANS: usize = 512;
/// Maximum number of marks.
pub const MAX_MARKS: usize = 1_024;

/// The summary of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// Time of the last recorded event, microseconds.
    pub end_time: u64,
    /// One row of the chart per node, in ID order.
    pub lanes: Vec<Lane>,
    /// The marks, in time order.
    pub marks: Vec<TimelineMarker>,
}

/// One node's row in the timeline chart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    /// The node ID.
    pub node: u64,
    /// Contiguous spans, in time order.
    pub spans: Vec<Span>,
}

/// A period in which a node's role, term and process state did not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Start, microseconds.
    pub from: u64,
    /// End, microseconds.
    pub to: u64,
    /// The number of the event that started the span.
    pub position: u64,
    /// The node's term.
    pub term: u64,
    /// The node's role; for a crashed node, its last role.
    pub role: Role,
    /// The node's process state.
    pub condition: NodeCondition,
}

/// A marker for a notable event on the timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimelineMarker {
    /// The time in microseconds.
    pub time: u64,
    /// Event number.
    pub position: u64,
    /// The kind of event.
    pub kind: TimelineMarkerKind,
    /// A short description.
    pub text: String,
    /// For a fault: the action.
    #[serde(default, rename = "what")]
    pub action: Option<Action>,
    /// For a fault of a real cluster, which has no action: its nodes. Empty for a network fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<u64>,
}

/// Kinds of marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TimelineMarkerKind {
    /// Something was committed.
    Commit,
    /// A fault began or ended.
    Fault,
    /// A check failed.
    Violation,
    /// A node became leader.
    Leader,
    /// A client started an operation. See [`History::requests`](crate::History::requests).
    Request,
}

/// Records the timeline while the run is played for the first time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recorder {
    timeline: Timeline,
    /// The marks, without text. They become the markers of `timeline` only on request, because
    /// their text depends on the reader's language.
    marks: Vec<Mark>,
    /// The recent client writes, so that the UI can point out one that was lost.
    pub writes: writes::Writes,
    pub observations: Observations,
    /// The commit index as of the previous event, to detect a new commit.
    committed: u64,
    /// The number of elections won as of the previous event, to detect a new leader.
    elections: u64,
    /// Whether a check has failed. Only the first failure gets a mark.
    has_violation: bool,
    /// A commit gets a mark only if its index is a multiple of this. Doubles whenever there are too
    /// many marks.
    commits_per_mark: u64,
    /// The last event at which spans were merged or marks dropped.
    pub last_thinned_position: u64,
}

impl Recorder {
    /// Starts with the current world.
    pub fn new(world: &impl Simulation) -> Recorder {
        // `truncated_to` also initializes the counters from `world`.
        let empty = Recorder {
            commits_per_mark: 1,
            ..Recorder::default()
        };
        let mut recorder = empty.truncated_to(world);
        recorder.update_lanes(world);
        recorder
    }

    /// A copy truncated to an earlier world, for a branch that starts there.
    pub fn truncated_to(&self, world: &impl Simulation) -> Recorder {
        let time = world.now();
        let position = world.events();
        let mut copy = self.clone();
        copy.timeline.end_time = time;
        copy.writes.truncate(position);
        // Many events may share a time, so the cut is made by event number.
        copy.marks.retain(|mark| mark.position <= position);
        for lane in &mut copy.timeline.lanes {
            lane.spans.retain(|span| span.position <= position);
            if let Some(last) = lane.spans.last_mut() {
                last.to = last.to.min(time);
            }
        }
        copy.timeline.lanes.retain(|lane| !lane.spans.is_empty());
        // Only a single Raft group has commits, elections and violations to track.
        if let Some(world) = world.as_world() {
            copy.observations.rewind(world);
            copy.committed = world.main().committed();
            copy.elections = world.main().counts().elections;
            copy.has_violation = world.main().violation().is_some();
        }
        copy
    }

    /// The last faults up to an event, newest first.
    pub fn faults_until(&self, position: u64, count: usize) -> Vec<TimelineMarker> {
        let marks = self.marks.iter().rev();
        let faults = marks.filter(|mark| {
            matches!(mark.subject, MarkSubject::Fault(_)) && mark.position <= position
        });
        faults.take(count).map(Mark::to_marker).collect()
    }

    /// The last [`Note`] (an event that the simulation describes itself) up to a position.
    pub fn note_until(&self, position: u64) -> Option<TimelineMarker> {
        let mut notes = self
            .marks
            .iter()
            .filter(|mark| matches!(mark.subject, MarkSubject::Note(_)));
        notes
            .rfind(|mark| mark.position <= position)
            .map(Mark::to_marker)
    }

    /// Records an event.
    pub fn record<S: Simulation>(&mut self, world: &S, action: Option<&S::Action>) {
        self.timeline.end_time = world.now();
        self.update_lanes(world);
        let mut message = None;
        for subject in world.marks(action) {
            if let MarkSubject::Fault(fault) = &subject {
                message = messages::target_of(fault);
            }
            self.add_mark(world, subject);
        }
        let Some(world) = world.as_world() else {
            return;
        };
        // Only a single Raft group has writes, elections, commits and violations to track.
        self.writes.record(world);
        self.observations.record(world, message);
        let committed = world.main().committed();
        let elections = world.main().counts().elections;
        if elections > self.elections {
            let leader = world.main().newest_leader().unwrap_or_default();
            self.add_mark(world, MarkSubject::Leader(leader));
            self.elections = elections;
        }
        if committed > self.committed {
            if committed.is_multiple_of(self.commits_per_mark) {
                self.add_mark(world, MarkSubject::Commit(committed));
            }
            self.committed = committed;
        }
        if let Some(violation) = world.main().violation()
            && !self.has_violation
        {
            self.has_violation = true;
            self.add_mark(world, MarkSubject::Violation(violation.check));
        }
    }

    /// Extends the last span in each node's row (*lane*) to now, or starts a new span if the node's
    /// state has changed.
    fn update_lanes(&mut self, world: &impl Simulation) {
        let now = world.now();
        let position = world.events();
        let lanes = &mut self.timeline.lanes;
        for (node, (role, term, condition)) in world.roles() {
            let index = lanes.partition_point(|lane| lane.node < node);
            if lanes.get(index).is_none_or(|lane| lane.node != node) {
                let spans = Vec::new();
                lanes.insert(index, Lane { node, spans });
            }
            let lane = &mut lanes[index];
            if let Some(last) = lane.spans.last_mut() {
                last.to = now;
                if (last.role, last.term, last.condition) == (role, term, condition) {
                    continue;
                }
            }
            lane.spans.push(Span {
                from: now,
                to: now,
                position,
                term,
                role,
                condition,
            });
            if lane.spans.len() > MAX_SPANS {
                merge_shortest_span(&mut lane.spans);
                self.last_thinned_position = position;
            }
        }
    }

    /// Adds a mark to the timeline at the current event, and thins out the marks if there are too
    /// many.
    fn add_mark(&mut self, world: &impl Simulation, subject: MarkSubject) {
        let time = world.now();
        let position = world.events();
        let marks = &mut self.marks;
        marks.push(Mark {
            time,
            position,
            subject,
        });
        if marks.len() <= MAX_MARKS {
            return;
        }
        // There are too many marks. From now on, only half as many commits get one.
        self.commits_per_mark *= 2;
        self.last_thinned_position = position;
        // Drop every second commit mark. If that frees less than a quarter of the limit, also drop
        // every second mark of any kind except violations.
        for thins_all_kinds in [false, true] {
            let mut count = 0_u32;
            let marks = &mut self.marks;
            marks.retain(|mark| {
                let may_be_dropped = match mark.subject {
                    MarkSubject::Violation(_) => false,
                    MarkSubject::Commit(_) => true,
                    _ => thins_all_kinds,
                };
                count += u32::from(may_be_dropped);
                !may_be_dropped || count.is_multiple_of(2)
            });
            if marks.len() <= MAX_MARKS * 3 / 4 {
                break;
            }
        }
    }

    /// The timeline as it is now.
    pub fn to_timeline(&self) -> Timeline {
        let mut timeline = self.timeline.clone();
        timeline.marks = self.marks.iter().map(Mark::to_marker).collect();
        timeline
    }

    /// Approximate memory use in bytes.
    pub fn memory(&self) -> u64 {
        let spans: usize = self
            .timeline
            .lanes
            .iter()
            .map(|lane| lane.spans.len())
            .sum();
        let marks = self.marks.len() * size_of::<Mark>();
        (spans * size_of::<Span>() + marks + self.observations.memory()) as u64
    }
}

/// Merges the shortest span into the previous one. The last span still grows and is left alone.
fn merge_shortest_span(spans: &mut Vec<Span>) {
    let inner_indexes = 1..spans.len().saturating_sub(1);
    let Some(shortest) = inner_indexes.min_by_key(|at| spans[*at].to - spans[*at].from) else {
        return;
    };
    let removed = spans.remove(shortest);
    spans[shortest - 1].to = removed.to;
}

/// The stored form of a [`TimelineMarker`]. It has no text, which depends on the reader's language.
#[derive(Clone, Debug)]
struct Mark {
    time: u64,
    position: u64,
    subject: MarkSubject,
}

/// What a timeline mark stands for.
#[derive(Clone, Debug)]
pub enum MarkSubject {
    /// The entry with this index was committed.
    Commit(u64),
    /// A fault began or ended.
    Fault(Action),
    /// The check with this name failed.
    Violation(&'static str),
    /// This node became leader.
    Leader(u64),
    /// An event that the simulation describes itself.
    Note(Note),
}

/// A mark whose text is rendered on demand, because the language can change during a run.
#[derive(Clone)]
pub struct Note {
    kind: TimelineMarkerKind,
    text: Arc<dyn Fn() -> String + Send + Sync>,
}

impl Note {
    /// `text` describes the event in the current language.
    pub fn new(
        kind: TimelineMarkerKind,
        text: impl Fn() -> String + Send + Sync + 'static,
    ) -> Note {
        Note {
            kind,
            text: Arc::new(text),
        }
    }
}

impl fmt::Debug for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&(self.text)())
    }
}

impl Mark {
    /// Adds the text, in the current language.
    fn to_marker(&self) -> TimelineMarker {
        let (kind, text, action) = match &self.subject {
            MarkSubject::Commit(index) => (
                TimelineMarkerKind::Commit,
                t!("landmark.commit", index),
                None,
            ),
            MarkSubject::Leader(node) => (
                TimelineMarkerKind::Leader,
                t!("landmark.leader", node),
                None,
            ),
            MarkSubject::Fault(action) => (
                TimelineMarkerKind::Fault,
                action.to_string(),
                Some(action.clone()),
            ),
            MarkSubject::Note(Note { kind, text }) => (*kind, text(), None),
            MarkSubject::Violation(check) => {
                let title =
                    crate::world::checks::describe_check(check).map_or(*check, |(title, _)| title);
                (TimelineMarkerKind::Violation, title.to_string(), None)
            }
        };
        TimelineMarker {
            time: self.time,
            position: self.position,
            kind,
            text,
            action,
            nodes: Vec::new(),
        }
    }
}
