//! The run at a glance, as the timeline draws it: each node's part in `main`, and a mark for every deed,
//! every decision and every new leader of a range.

use super::labels::action_label;
use super::moment::Moment;
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_sim::ranges::{Event, TICK};
use raftwerk_sim::{Landmark, LandmarkKind, Lane, Span, Timeline};
use raftwerk_wire::view::NodeCondition;

/// Later marks, and later stretches of a lane, are left out.
const MOST: usize = 1_024;

struct Mark {
    position: u64,
    kind: LandmarkKind,
    /// Rendered on demand, because the reader can switch languages during a run.
    text: Box<dyn Fn() -> String>,
}

pub struct Track {
    /// The last tick that was played.
    pub end: u64,
    lanes: Vec<Lane>,
    marks: Vec<Mark>,
    /// For each tick at which they changed: the generation of the map, the elections of each range, and the
    /// highest id among the members of `main`.
    known: Vec<(u64, u64, Vec<u64>, u64)>,
}

impl Track {
    pub fn new(first: &Moment) -> Track {
        let mut track = Track {
            end: 0,
            lanes: Vec::new(),
            marks: Vec::new(),
            known: Vec::new(),
        };
        track.add(first, None);
        track
    }

    /// Adds the next tick, which began with this deed.
    pub fn add(&mut self, now: &Moment, done: Option<&Event>) {
        self.end = now.tick;
        if let Some(event) = done.cloned() {
            self.mark(LandmarkKind::Fault, move || action_label(&event));
        }
        for (node, _) in now.cluster.nodes() {
            self.extend(node, now);
        }
        let (cluster, map) = (&now.cluster, now.cluster.map());
        let elections = |group| cluster.world(group).counts().elections;
        let elections: Vec<u64> = cluster.groups().skip(1).map(elections).collect();
        let newest = cluster.world(0).members().all().last().map_or(0, |id| id.0);
        let Some((_, generation, before, highest)) = self.known.last().cloned() else {
            return self
                .known
                .push((now.tick, map.generation, elections, newest));
        };
        // The node has asked for that itself, so it is not among the decisions of the map.
        if newest > highest {
            let text = move || t!("ranges.joined", newest);
            self.mark(LandmarkKind::Commit, text);
        }
        if map.generation > generation
            && let Some(reason) = cluster.with_reasons(map).reasons.pop()
        {
            let text = move || reason.localized().unwrap_or_default();
            self.mark(LandmarkKind::Commit, text);
        }
        for range in map.groups() {
            let at = range.group as usize - 1;
            let leader = cluster.world(range.group).newest_leader();
            if let Some(node) = leader.and_then(|replica| range.node_of(replica))
                && elections[at] > before.get(at).copied().unwrap_or(0)
            {
                let range = range.name.clone();
                let text = move || t!("ranges.elected", node, range);
                self.mark(LandmarkKind::Leader, text);
            }
        }
        if (generation, &before, highest) != (map.generation, &elections, newest) {
            self.known
                .push((now.tick, map.generation, elections, newest));
        }
    }

    fn mark(&mut self, kind: LandmarkKind, text: impl Fn() -> String + 'static) {
        if self.marks.len() < MOST {
            self.marks.push(Mark {
                position: self.end,
                kind,
                text: Box::new(text),
            });
        }
    }

    fn extend(&mut self, node: u64, now: &Moment) {
        if self.lanes.len() < node as usize {
            let spans = Vec::new();
            self.lanes.push(Lane { node, spans });
        }
        let seen = now.cluster.world(0).glance(node);
        let (role, term, condition) = seen.unwrap_or((Role::Follower, 0, NodeCondition::Up));
        let (spans, time) = (&mut self.lanes[node as usize - 1].spans, now.tick * TICK);
        if let Some(last) = spans.last_mut() {
            last.to = time;
            if (last.role, last.term, last.condition) == (role, term, condition) {
                return;
            }
        }
        if spans.len() < MOST {
            spans.push(Span {
                from: time,
                to: time,
                position: now.tick,
                term,
                role,
                condition,
            });
        }
    }

    /// Forgets what came after a tick.
    pub fn cut(&mut self, tick: u64) {
        self.end = tick;
        self.marks.retain(|mark| mark.position <= tick);
        self.known.retain(|known| known.0 <= tick);
        self.lanes.retain_mut(|lane| {
            lane.spans.retain(|span| span.position <= tick);
            let last = lane.spans.last_mut();
            last.map(|last| last.to = last.to.min(tick * TICK))
                .is_some()
        });
    }

    /// The tick of the last mark before this one, or the start.
    pub fn mark_before(&self, tick: u64) -> u64 {
        let found = self.marks.iter().rfind(|mark| mark.position < tick);
        found.map_or(0, |mark| mark.position)
    }

    /// The tick of the first mark after this one.
    pub fn mark_after(&self, tick: u64) -> Option<u64> {
        let found = self.marks.iter().find(|mark| mark.position > tick);
        found.map(|mark| mark.position)
    }

    /// What happened last, up to a tick.
    pub fn newest(&self, tick: u64) -> Option<String> {
        let found = self.marks.iter().rfind(|mark| mark.position <= tick);
        found.map(|mark| (mark.text)())
    }

    pub fn timeline(&self) -> Timeline {
        let landmark = |mark: &Mark| Landmark {
            time: mark.position * TICK,
            position: mark.position,
            kind: mark.kind,
            text: (mark.text)(),
            what: None,
        };
        Timeline {
            end_time: self.end * TICK,
            lanes: self.lanes.clone(),
            marks: self.marks.iter().map(landmark).collect(),
        }
    }
}
