//! What is in sight, where, and in which words: shared by the drawing, the pointer and the list for
//! those who do not see it.

use super::axis::Axis;
use super::thing::Thing;
use crate::action::Selection;
use crate::message::Message;
use crate::panel::moment;
use crate::replicas;
use crate::stage::geometry::Way;
use crate::text::t;
use raftwerk_core::trace::{Event, Kind};
use raftwerk_sim::{History, Landmark, LandmarkKind, Messages, Sent, Timeline, TracedMessage};
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::EventView;

/// Room for times, left of the lanes.
pub const MARGIN: f64 = 56.0;
/// What is that far beyond an edge is drawn, too, because signs have a size.
pub const EDGE: f64 = 20.0;
/// Where on its way a lost message ends, as on the stage.
const LOST_AT: f64 = 0.5;
/// How near the pointer must be (pixels).
const NEAR: f64 = 7.0;
/// Most lines of the list.
const MOST_LINES: usize = 150;

/// A line of the list.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// What it is about.
    pub thing: Thing,
    /// In words.
    pub text: String,
}

/// What is in sight.
pub struct Scene<'a> {
    /// Where moments are.
    pub axis: &'a Axis,
    /// What was read so far.
    pub messages: &'a Messages,
    /// Roles over time, and marks.
    pub timeline: &'a Timeline,
    /// Whether there are clients, which share a lane.
    pub clients: bool,
    /// The moments at its upper and lower edge.
    pub time: (u64, u64),
    /// How far it is scrolled.
    pub top: f64,
    /// Width and height.
    pub size: (f64, f64),
    /// The moment shown.
    pub now: u64,
}

/// The way of a message as it is drawn.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Arrow {
    /// Where it leaves.
    pub from: (f64, f64),
    /// Where it ends.
    pub to: (f64, f64),
    /// It is lost there.
    pub lost: bool,
}

impl<'a> From<&'a Sent> for Message<'a> {
    fn from(sent: &'a Sent) -> Message<'a> {
        match sent {
            Sent::Peer(flight) => flight.into(),
            Sent::Client(flight) => flight.into(),
        }
    }
}

/// The entries that an event is about, as (first, last).
fn entries(event: &Event) -> Option<(u64, u64)> {
    match &event.kind {
        Kind::AppendedNoop { id }
        | Kind::AppendedCommand { id, .. }
        | Kind::AppendedMembership { id, .. } => Some((id.index.0, id.index.0)),
        Kind::AcceptedAppend { last, new, .. } => Some((last.0 + 1 - *new as u64, last.0)),
        Kind::Committed { from, to, .. } => Some((from.0 + 1, to.0)),
        Kind::CutLog { at, removed, .. } => Some((at.0, at.0 + removed - 1)),
        _ => None,
    }
}

/// An event in words, with what the entries say that it is about.
#[must_use]
pub fn words(history: &History, event: &EventView) -> String {
    let mut text = explain(&event.event).what;
    if let Some((first, last)) = entries(&event.event) {
        let node = event.event.node.0;
        for entry in (first..=last).take(4) {
            if let Some(said) = history.entry_text(node, entry) {
                text = format!("{text} {entry}: {said}.");
            }
        }
    }
    text
}

impl Scene<'_> {
    /// Where a moment is on the screen.
    #[must_use]
    pub fn y(&self, time: u64) -> f64 {
        self.axis.place(time as f64) - self.top
    }

    /// From one lane to the next.
    #[must_use]
    pub fn pitch(&self) -> f64 {
        let lanes = self.timeline.lanes.len() + usize::from(self.clients);
        (self.size.0 - MARGIN) / lanes.max(1) as f64
    }

    /// The middle of a node's lane; 0: of the clients'.
    #[must_use]
    pub fn x(&self, node: u64) -> f64 {
        let at = match node {
            0 => self.timeline.lanes.len(),
            node => node as usize - 1,
        };
        MARGIN + self.pitch() * (at as f64 + 0.5)
    }

    fn sees(&self, time: u64) -> bool {
        (self.time.0..=self.time.1).contains(&time)
    }

    /// The way of a message, if it is to be seen.
    #[must_use]
    pub fn arrow(&self, passage: &TracedMessage) -> Option<Arrow> {
        let message = Message::from(&passage.sent);
        let (from, to) = match message.way {
            Way::None => return None,
            Way::Link(from, to) => (from, to),
            Way::Request(_, node) => (0, node),
            Way::Answer(_, node) => (node, 0),
        };
        let sent = message.sent;
        let end = passage.end.map_or(self.now, |end| end.time).max(sent + 1);
        // What is held has no end yet.
        let due = message.due.unwrap_or(end).max(sent + 1);
        if sent > self.time.1 || due < self.time.0 || passage.routine && self.axis.is_folded(sent) {
            return None;
        }
        let (top, bottom) = (self.y(sent), self.y(due));
        let heard = passage.end.is_none_or(|end| end.heard);
        let part = match passage.end {
            _ if message.lost || message.held => LOST_AT,
            Some(end) if !heard => (end.time - sent) as f64 / (due - sent) as f64,
            _ => 1.0,
        };
        let (left, right) = (self.x(from), self.x(to));
        let place = |part: f64| (left + (right - left) * part, top + (bottom - top) * part);
        Some(Arrow {
            from: place(0.0),
            to: place(part.min(1.0)),
            lost: message.lost || !heard,
        })
    }

    /// Where an interesting event is, if it is in sight.
    #[must_use]
    pub fn dot(&self, event: &EventView) -> Option<(f64, f64)> {
        let (node, at) = (event.event.node.0, event.event.at.0);
        self.sees(at).then(|| (self.x(node), self.y(at)))
    }

    /// Where a mark is, if it is in sight.
    #[must_use]
    pub fn mark(&self, mark: &Landmark) -> Option<(f64, f64)> {
        self.sees(mark.time)
            .then(|| (MARGIN - 7.0, self.y(mark.time)))
    }

    /// The message, event or node at a place.
    #[must_use]
    pub fn under(&self, at: (f64, f64)) -> Option<Thing> {
        let marks = self.timeline.marks.iter();
        let marks = marks.filter_map(|mark| Some((self.mark(mark)?, mark.position)));
        let events = self.messages.events();
        let events = events.filter_map(|event| Some((self.dot(event)?, event.step)));
        let points = marks.chain(events);
        let points = points.map(|(place, step)| (distance(at, place, place), step));
        let point = points.min_by(|one, other| one.0.total_cmp(&other.0));
        if let Some((_, step)) = point.filter(|(far, _)| *far < NEAR) {
            return Some(Thing::Event(step));
        }
        let messages = self.messages.all().filter_map(|passage| {
            let arrow = self.arrow(passage)?;
            // What matters is reached more easily than what is pale.
            let far = distance(at, arrow.from, arrow.to) + f64::from(u8::from(passage.routine));
            Some((far, Message::from(&passage.sent).id))
        });
        let message = messages.min_by(|one, other| one.0.total_cmp(&other.0));
        if let Some((_, id)) = message.filter(|(far, _)| *far < NEAR) {
            return Some(Thing::Message(id));
        }
        let mut nodes = self.timeline.lanes.iter().map(|lane| lane.node);
        let node = nodes.find(|node| (self.x(*node) - at.0).abs() < NEAR);
        node.map(Thing::Node)
    }

    /// Whether one thing has to do with another that is pointed at or selected.
    #[must_use]
    pub fn is_about(&self, thing: Thing, event: &EventView) -> bool {
        match thing {
            Thing::Event(step) => event.step == step,
            Thing::Node(_) => false,
            Thing::Entry { index, .. } => {
                entries(&event.event).is_some_and(|(first, last)| (first..=last).contains(&index))
            }
            Thing::Message(id) => self.messages.get(id).is_some_and(|passage| {
                passage.end.is_some_and(|end| end.event == event.step)
                    || passage.left == Some(event.step)
            }),
        }
    }

    /// The same for a message.
    #[must_use]
    pub fn is_of(&self, thing: Thing, passage: &TracedMessage) -> bool {
        match thing {
            Thing::Message(id) => Message::from(&passage.sent).id == id,
            Thing::Event(step) => {
                passage.left == Some(step) || passage.end.is_some_and(|end| end.event == step)
            }
            Thing::Node(_) | Thing::Entry { .. } => false,
        }
    }

    /// The elements of other views that are about a thing.
    #[must_use]
    pub fn elsewhere(&self, thing: Thing) -> String {
        let flight = |id: u64| format!("[data-flight='{id}']");
        let row = |step: u64| format!(".events [data-step='{step}']");
        let (mut all, replicas) = (Vec::new(), replicas::shown());
        match thing {
            Thing::Node(node) => all.push(format!(".node[data-node='{}']", replicas.node(node))),
            Thing::Entry { node, index } => {
                let node = replicas.node(node);
                all.push(format!("[data-log='{node}'][data-entry='{index}']"));
            }
            Thing::Message(id) => {
                all.push(flight(id));
                if let Some(passage) = self.messages.get(id) {
                    all.extend(passage.left.map(row));
                    all.extend(passage.end.map(|end| row(end.event)));
                }
            }
            Thing::Event(step) => {
                all.push(row(step));
                let messages = self.messages.all().filter(|one| self.is_of(thing, one));
                all.extend(messages.map(|one| flight(Message::from(&one.sent).id)));
                for event in self.messages.events().filter(|event| event.step == step) {
                    let node = event.event.node;
                    let entries = entries(&event.event).map_or(0..=0, |(from, to)| from..=to);
                    let cell = |entry| {
                        format!(
                            "[data-log='{}'][data-entry='{entry}']",
                            replicas.node(node.0)
                        )
                    };
                    all.extend(entries.take(8).map(cell));
                }
            }
        }
        all.join(",")
    }

    /// A thing in words.
    #[must_use]
    pub fn describe(&self, history: &History, thing: Thing) -> String {
        replicas::shown().text(&self.in_words(history, thing))
    }

    fn in_words(&self, history: &History, thing: Thing) -> String {
        match thing {
            Thing::Node(node) => format!("S{node}"),
            Thing::Entry { node, index } => {
                let said = history.entry_text(node, index).unwrap_or_default();
                t!("spacetime.entry", index, node, said)
            }
            Thing::Message(id) => match self.messages.get(id) {
                Some(passage) => description(passage),
                None => String::new(),
            },
            Thing::Event(step) => {
                let marks = self.timeline.marks.iter();
                let mark =
                    marks.filter(|mark| mark.position == step && mark.kind != LandmarkKind::Commit);
                let mark = mark.map(|mark| format!("{}: {}.", moment(mark.time), mark.text));
                let events = self.messages.events().filter(|event| event.step == step);
                let events = events.map(|event| {
                    let at = moment(event.event.at.0);
                    format!("{at}: {}", words(history, event))
                });
                let all: Vec<String> = mark.chain(events).take(3).collect();
                all.join(" ")
            }
        }
    }

    /// Everything in sight that matters, in the order of time.
    #[must_use]
    pub fn lines(&self, history: &History) -> Vec<Line> {
        let marks = self
            .timeline
            .marks
            .iter()
            .filter(|mark| mark.kind == LandmarkKind::Fault);
        let marks = marks.filter(|mark| self.mark(mark).is_some());
        let marks = marks.map(|mark| (mark.time, Thing::Event(mark.position)));
        let messages = self.messages.all().filter(|one| !one.routine);
        let messages = messages.filter(|passage| self.arrow(passage).is_some());
        let messages = messages.map(|passage| {
            let message = Message::from(&passage.sent);
            (message.sent, Thing::Message(message.id))
        });
        let events = self.messages.events();
        let events = events.filter(|event| self.dot(event).is_some());
        let events = events.map(|event| (event.event.at.0, Thing::Event(event.step)));
        let mut all: Vec<(u64, Thing)> = marks.chain(messages).chain(events).collect();
        all.sort_by_key(|(time, _)| *time);
        all.dedup();
        let line = |(_, thing)| Line {
            thing,
            text: self.describe(history, thing),
        };
        all.into_iter().take(MOST_LINES).map(line).collect()
    }
}

/// A message in words, with its times.
fn description(passage: &TracedMessage) -> String {
    let message = Message::from(&passage.sent);
    let end = match (passage.end, message.held) {
        (Some(end), _) if end.heard => t!("spacetime.arrived", time = moment(end.time)),
        (Some(_), _) => t!("spacetime.lost").to_string(),
        (None, true) => t!("spacetime.held").to_string(),
        (None, false) => t!("spacetime.in-flight").to_string(),
    };
    t!(
        "spacetime.message",
        message = message.line(),
        time = moment(message.sent),
        end
    )
}

/// From a point to a line.
fn distance((x, y): (f64, f64), from: (f64, f64), to: (f64, f64)) -> f64 {
    let (dx, dy) = (to.0 - from.0, to.1 - from.1);
    let long = (dx * dx + dy * dy).max(f64::MIN_POSITIVE);
    let part = (((x - from.0) * dx + (y - from.1) * dy) / long).clamp(0.0, 1.0);
    f64::hypot(from.0 + part * dx - x, from.1 + part * dy - y)
}

/// What a selection is about.
#[must_use]
pub fn selected(selection: Selection) -> Option<Thing> {
    match selection {
        Selection::Message(id) => Some(Thing::Message(id)),
        Selection::Node(node) => Some(Thing::Node(replicas::shown().on(node))),
        Selection::Entry { node, index } => Some(Thing::Entry {
            node: replicas::shown().on(node),
            index,
        }),
        Selection::Nothing | Selection::Link(..) | Selection::Client(_) => None,
    }
}
