//! A summary of a whole run: the roles of all nodes over time, and the moments worth a mark.
//!
//! Its size is limited to [`MAX_SPANS`] spans per node and [`MAX_MARKS`] marks. Beyond that, the
//! shortest spans are merged with their neighbours, and every second commit mark is dropped.

mod writes;

use crate::intervention::Intervention;
use crate::text::t;
use crate::world::World;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::NodeCondition;
use serde::{Deserialize, Serialize};

/// Most spans of one lane.
pub const MAX_SPANS: usize = 512;
/// Most marks.
pub const MAX_MARKS: usize = 1_024;

/// The summary of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// Time of the last recorded event, microseconds.
    pub end_time: u64,
    /// One per node, in order of id.
    pub lanes: Vec<Lane>,
    /// In order of time.
    pub marks: Vec<Landmark>,
}

/// One node over time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    /// Which node.
    pub node: u64,
    /// Without gaps, in order of time.
    pub spans: Vec<Span>,
}

/// A period in which a node did not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Start, microseconds.
    pub from: u64,
    /// End, microseconds.
    pub to: u64,
    /// Number of the event that began it.
    pub position: u64,
    /// Its term.
    pub term: u64,
    /// Its role; for a crashed node the last one.
    pub role: Role,
    /// The state of its process.
    pub condition: NodeCondition,
}

/// A moment worth a mark.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Landmark {
    /// When, microseconds.
    pub time: u64,
    /// Event number.
    pub position: u64,
    /// What kind.
    pub kind: LandmarkKind,
    /// A short description.
    pub text: String,
    /// For a fault: the intervention.
    #[serde(default)]
    pub what: Option<Intervention>,
}

/// Kinds of marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LandmarkKind {
    /// Something was committed.
    Commit,
    /// A fault began or ended.
    Fault,
    /// A check failed.
    Violation,
    /// A node became leader.
    Leader,
}

/// Records the timeline while the run is played for the first time.
#[derive(Clone, Debug)]
pub(crate) struct Recorder {
    timeline: Timeline,
    /// Kept apart from `timeline`, because their text depends on the reader's language.
    marks: Vec<Mark>,
    pub writes: writes::Writes,
    committed: u64,
    elections: u64,
    violated: bool,
    /// Only every n-th commit gets a mark; the number doubles when there are too many.
    commit_step: u64,
    /// The last event at which spans were merged or marks dropped.
    pub thinned: u64,
}

impl Recorder {
    /// Starts with the current world.
    pub fn new(world: &World) -> Recorder {
        let timeline = Timeline {
            end_time: world.now(),
            ..Timeline::default()
        };
        let (committed, elections) = (world.committed(), world.counts().elections);
        let mut recorder = Recorder {
            timeline,
            marks: Vec::new(),
            writes: writes::Writes::default(),
            committed,
            elections,
            violated: false,
            commit_step: 1,
            thinned: 0,
        };
        recorder.lanes(world);
        recorder
    }

    /// The same up to an earlier world, for a branch that starts there.
    pub fn until(&self, world: &World) -> Recorder {
        let (time, position) = (world.now(), world.events());
        let mut copy = self.clone();
        copy.timeline.end_time = time;
        copy.writes.truncate(position);
        // Many events may share a time, so their numbers decide what belongs to the branch.
        copy.marks.retain(|mark| mark.position <= position);
        copy.timeline.lanes.truncate(world.nodes.len());
        for lane in &mut copy.timeline.lanes {
            lane.spans.retain(|span| span.position <= position);
            if let Some(last) = lane.spans.last_mut() {
                last.to = last.to.min(time);
            }
        }
        (copy.committed, copy.elections) = (world.committed(), world.counts().elections);
        copy.violated = world.violation().is_some();
        copy
    }

    /// The last faults up to an event, newest first.
    pub fn faults_until(&self, position: u64, count: usize) -> Vec<Landmark> {
        let marks = self.marks.iter().rev();
        let faults =
            marks.filter(|m| matches!(m.subject, Subject::Fault(_)) && m.position <= position);
        faults.take(count).map(Mark::landmark).collect()
    }

    /// Records an intervention.
    pub fn intervention(&mut self, world: &World, what: &Intervention) {
        if !matches!(
            what,
            Intervention::Ask { .. } | Intervention::Propose { .. } | Intervention::Confirm(_)
        ) {
            self.mark(world, Subject::Fault(what.clone()));
        }
    }

    /// Records an event.
    pub fn after(&mut self, world: &World) {
        self.timeline.end_time = world.now();
        self.writes.record(world);
        self.lanes(world);
        let (committed, elections) = (world.committed(), world.counts().elections);
        if elections > self.elections {
            let leader = world.newest_leader().unwrap_or_default();
            self.mark(world, Subject::Leader(leader));
            self.elections = elections;
        }
        if committed > self.committed {
            if committed.is_multiple_of(self.commit_step) {
                self.mark(world, Subject::Commit(committed));
            }
            self.committed = committed;
        }
        if let Some(violation) = world.violation()
            && !self.violated
        {
            self.violated = true;
            self.mark(world, Subject::Violation(violation.check));
        }
    }

    fn lanes(&mut self, world: &World) {
        let (now, position) = (world.now(), world.events());
        let lanes = &mut self.timeline.lanes;
        let new = world.nodes.iter().skip(lanes.len());
        lanes.extend(new.map(|node| Lane {
            node: node.id,
            spans: Vec::new(),
        }));
        for lane in lanes {
            let Some((role, term, condition)) = world.glance(lane.node) else {
                continue;
            };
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
                join_shortest(&mut lane.spans);
                self.thinned = position;
            }
        }
    }

    fn mark(&mut self, world: &World, subject: Subject) {
        let (time, position) = (world.now(), world.events());
        let marks = &mut self.marks;
        marks.push(Mark {
            time,
            position,
            subject,
        });
        if marks.len() <= MAX_MARKS {
            return;
        }
        // Every second commit mark is dropped; if that is not enough, every second mark of any kind
        // except violations.
        self.commit_step *= 2;
        self.thinned = position;
        for all in [false, true] {
            let mut count = 0_u32;
            let marks = &mut self.marks;
            marks.retain(|mark| {
                let thin = match mark.subject {
                    Subject::Violation(_) => false,
                    Subject::Commit(_) => true,
                    _ => all,
                };
                count += u32::from(thin);
                !thin || count.is_multiple_of(2)
            });
            if marks.len() <= MAX_MARKS * 3 / 4 {
                break;
            }
        }
    }

    /// The timeline as it is now.
    pub fn picture(&self) -> Timeline {
        let mut timeline = self.timeline.clone();
        timeline.marks = self.marks.iter().map(Mark::landmark).collect();
        for lane in &mut timeline.lanes {
            if let Some(last) = lane.spans.last_mut() {
                last.to = timeline.end_time;
            }
        }
        timeline
    }

    /// Bytes held, about.
    pub fn memory(&self) -> u64 {
        let spans: usize = self
            .timeline
            .lanes
            .iter()
            .map(|lane| lane.spans.len())
            .sum();
        (spans * size_of::<Span>() + self.marks.len() * size_of::<Mark>()) as u64
    }
}

/// Merges the shortest span into the previous one. The last span still grows and is left alone.
fn join_shortest(spans: &mut Vec<Span>) {
    let inner = 1..spans.len().saturating_sub(1);
    let Some(shortest) = inner.min_by_key(|at| spans[*at].to - spans[*at].from) else {
        return;
    };
    let gone = spans.remove(shortest);
    spans[shortest - 1].to = gone.to;
}

/// A [`Landmark`] without its text.
#[derive(Clone, Debug)]
struct Mark {
    time: u64,
    position: u64,
    subject: Subject,
}

#[derive(Clone, Debug)]
enum Subject {
    Commit(u64),
    Fault(Intervention),
    Violation(&'static str),
    Leader(u64),
}

impl Mark {
    fn landmark(&self) -> Landmark {
        let (kind, text, what) = match &self.subject {
            Subject::Commit(index) => (LandmarkKind::Commit, t!("landmark.commit", index), None),
            Subject::Leader(node) => (LandmarkKind::Leader, t!("landmark.leader", node), None),
            Subject::Fault(what) => (LandmarkKind::Fault, what.to_string(), Some(what.clone())),
            Subject::Violation(check) => {
                let title = crate::describe_check(check).map_or(*check, |(title, _)| title);
                (LandmarkKind::Violation, title.to_string(), None)
            }
        };
        Landmark {
            time: self.time,
            position: self.position,
            kind,
            text,
            what,
        }
    }
}
