//! The geometry and descriptions of the diagram's visible part. Painting, hit testing and the
//! accessible list share them.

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

/// The width of the time labels to the left of the lanes.
pub const MARGIN: f64 = 56.0;
/// Items this far outside the viewport are drawn too, because their glyphs reach into it.
pub const EDGE: f64 = 20.0;
/// The fraction of its path at which a lost message ends, as on the stage.
const LOST_AT: f64 = 0.5;
/// The hit test radius, in pixels.
const HIT_RADIUS: f64 = 7.0;
/// The maximum length of the accessible list.
const MAX_LINES: usize = 150;

/// An item of the accessible list.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// The item that it describes.
    pub thing: Thing,
    /// The description.
    pub text: String,
}

/// The visible part of the diagram.
pub struct Scene<'a> {
    /// Maps times to vertical positions.
    pub axis: &'a Axis,
    /// The messages and events loaded so far.
    pub messages: &'a Messages,
    /// Each node's roles over time, and the markers.
    pub timeline: &'a Timeline,
    /// Whether there are clients, which share a lane.
    pub clients: bool,
    /// The times at the top and bottom edges.
    pub time: (u64, u64),
    /// The scroll offset.
    pub top: f64,
    /// Width and height.
    pub size: (f64, f64),
    /// The playhead.
    pub now: u64,
}

/// A message's arrow, in screen coordinates.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Arrow {
    /// The start point.
    pub from: (f64, f64),
    /// The end point.
    pub to: (f64, f64),
    /// Whether the message is lost at the end point.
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

/// The first and last index of the entries that an event affects.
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

/// Describes an event, including the contents of the first few entries that it affects.
#[must_use]
pub fn words(history: &History, event: &EventView) -> String {
    let mut text = explain(&event.event).what;
    if let Some((first, last)) = entries(&event.event) {
        let node = event.event.node.0;
        for entry in (first..=last).take(4) {
            if let Some(content) = history.entry_text(node, entry) {
                text = format!("{text} {entry}: {content}.");
            }
        }
    }
    text
}

impl Scene<'_> {
    /// The screen position of a time.
    #[must_use]
    pub fn y(&self, time: u64) -> f64 {
        self.axis.place(time as f64) - self.top
    }

    /// The distance between lanes.
    #[must_use]
    pub fn pitch(&self) -> f64 {
        let lanes = self.timeline.lanes.len() + usize::from(self.clients);
        (self.size.0 - MARGIN) / lanes.max(1) as f64
    }

    /// The center of a node's lane. Node 0 means the clients' lane.
    #[must_use]
    pub fn x(&self, node: u64) -> f64 {
        let at = match node {
            0 => self.timeline.lanes.len(),
            node => node as usize - 1,
        };
        MARGIN + self.pitch() * (at as f64 + 0.5)
    }

    fn is_visible(&self, time: u64) -> bool {
        (self.time.0..=self.time.1).contains(&time)
    }

    /// A message's arrow, or `None` if it is off screen or is a heartbeat in a collapsed period.
    #[must_use]
    pub fn arrow(&self, traced: &TracedMessage) -> Option<Arrow> {
        let message = Message::from(&traced.sent);
        let (from, to) = match message.way {
            Way::None => return None,
            Way::Link(from, to) => (from, to),
            Way::Request(_, node) => (0, node),
            Way::Answer(_, node) => (node, 0),
        };
        let sent = message.sent;
        let end = traced.end.map_or(self.now, |end| end.time).max(sent + 1);
        // A held message has no arrival time yet.
        let due = message.due.unwrap_or(end).max(sent + 1);
        if sent > self.time.1 || due < self.time.0 || traced.routine && self.axis.is_folded(sent) {
            return None;
        }
        let (top, bottom) = (self.y(sent), self.y(due));
        let is_delivered = traced.end.is_none_or(|end| end.heard);
        let fraction = match traced.end {
            _ if message.lost || message.held => LOST_AT,
            Some(end) if !is_delivered => (end.time - sent) as f64 / (due - sent) as f64,
            _ => 1.0,
        };
        let (left, right) = (self.x(from), self.x(to));
        let point_at = |fraction: f64| {
            (
                left + (right - left) * fraction,
                top + (bottom - top) * fraction,
            )
        };
        Some(Arrow {
            from: point_at(0.0),
            to: point_at(fraction.min(1.0)),
            lost: message.lost || !is_delivered,
        })
    }

    /// The position of a notable event, if it is visible.
    #[must_use]
    pub fn dot(&self, event: &EventView) -> Option<(f64, f64)> {
        let (node, at) = (event.event.node.0, event.event.at.0);
        self.is_visible(at).then(|| (self.x(node), self.y(at)))
    }

    /// The position of a marker, if it is visible.
    #[must_use]
    pub fn mark(&self, mark: &Landmark) -> Option<(f64, f64)> {
        self.is_visible(mark.time)
            .then(|| (MARGIN - 7.0, self.y(mark.time)))
    }

    /// Hit test: the nearest event, message or node at a position, in that order of priority.
    #[must_use]
    pub fn under(&self, at: (f64, f64)) -> Option<Thing> {
        let marks = self.timeline.marks.iter();
        let marks = marks.filter_map(|mark| Some((self.mark(mark)?, mark.position)));
        let events = self.messages.events();
        let events = events.filter_map(|event| Some((self.dot(event)?, event.step)));
        let points = marks.chain(events);
        let points = points.map(|(point, step)| (distance(at, point, point), step));
        let point = points.min_by(|a, b| a.0.total_cmp(&b.0));
        if let Some((_, step)) = point.filter(|(gap, _)| *gap < HIT_RADIUS) {
            return Some(Thing::Event(step));
        }
        let messages = self.messages.all().filter_map(|traced| {
            let arrow = self.arrow(traced)?;
            // Penalize heartbeats by a pixel, so that other messages are easier to hit.
            let gap = distance(at, arrow.from, arrow.to) + f64::from(u8::from(traced.routine));
            Some((gap, Message::from(&traced.sent).id))
        });
        let message = messages.min_by(|a, b| a.0.total_cmp(&b.0));
        if let Some((_, id)) = message.filter(|(gap, _)| *gap < HIT_RADIUS) {
            return Some(Thing::Message(id));
        }
        let mut nodes = self.timeline.lanes.iter().map(|lane| lane.node);
        let node = nodes.find(|node| (self.x(*node) - at.0).abs() < HIT_RADIUS);
        node.map(Thing::Node)
    }

    /// Whether an event is related to the hovered or selected item.
    #[must_use]
    pub fn is_about(&self, target: Thing, event: &EventView) -> bool {
        match target {
            Thing::Event(step) => event.step == step,
            Thing::Node(_) => false,
            Thing::Entry { index, .. } => {
                entries(&event.event).is_some_and(|(first, last)| (first..=last).contains(&index))
            }
            Thing::Message(id) => self.messages.get(id).is_some_and(|traced| {
                traced.end.is_some_and(|end| end.event == event.step)
                    || traced.left == Some(event.step)
            }),
        }
    }

    /// Whether a message is related to the hovered or selected item.
    #[must_use]
    pub fn is_of(&self, target: Thing, traced: &TracedMessage) -> bool {
        match target {
            Thing::Message(id) => Message::from(&traced.sent).id == id,
            Thing::Event(step) => {
                traced.left == Some(step) || traced.end.is_some_and(|end| end.event == step)
            }
            Thing::Node(_) | Thing::Entry { .. } => false,
        }
    }

    /// A CSS selector for the elements of other views that are related to an item.
    #[must_use]
    pub fn elsewhere(&self, target: Thing) -> String {
        let flight = |id: u64| format!("[data-flight='{id}']");
        let row = |step: u64| format!(".events [data-step='{step}']");
        let mut selectors = Vec::new();
        let replicas = replicas::shown();
        match target {
            Thing::Node(node) => {
                selectors.push(format!(".node[data-node='{}']", replicas.node(node)));
            }
            Thing::Entry { node, index } => {
                let node = replicas.node(node);
                selectors.push(format!("[data-log='{node}'][data-entry='{index}']"));
            }
            Thing::Message(id) => {
                selectors.push(flight(id));
                if let Some(traced) = self.messages.get(id) {
                    selectors.extend(traced.left.map(row));
                    selectors.extend(traced.end.map(|end| row(end.event)));
                }
            }
            Thing::Event(step) => {
                selectors.push(row(step));
                let messages = self
                    .messages
                    .all()
                    .filter(|traced| self.is_of(target, traced));
                selectors.extend(messages.map(|traced| flight(Message::from(&traced.sent).id)));
                for event in self.messages.events().filter(|event| event.step == step) {
                    let node = event.event.node;
                    let entries = entries(&event.event).map_or(0..=0, |(from, to)| from..=to);
                    let cell = |entry| {
                        format!(
                            "[data-log='{}'][data-entry='{entry}']",
                            replicas.node(node.0)
                        )
                    };
                    selectors.extend(entries.take(8).map(cell));
                }
            }
        }
        selectors.join(",")
    }

    /// Describes an item, with replica IDs translated to node names.
    #[must_use]
    pub fn describe(&self, history: &History, target: Thing) -> String {
        replicas::shown().text(&self.raw_description(history, target))
    }

    fn raw_description(&self, history: &History, target: Thing) -> String {
        match target {
            Thing::Node(node) => format!("S{node}"),
            Thing::Entry { node, index } => {
                let said = history.entry_text(node, index).unwrap_or_default();
                t!("spacetime.entry", index, node, said)
            }
            Thing::Message(id) => match self.messages.get(id) {
                Some(traced) => describe_message(traced),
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
                let sentences: Vec<String> = mark.chain(events).take(3).collect();
                sentences.join(" ")
            }
        }
    }

    /// The visible faults, events and messages other than heartbeats, in chronological order.
    #[must_use]
    pub fn lines(&self, history: &History) -> Vec<Line> {
        let marks = self
            .timeline
            .marks
            .iter()
            .filter(|mark| mark.kind == LandmarkKind::Fault);
        let marks = marks.filter(|mark| self.mark(mark).is_some());
        let marks = marks.map(|mark| (mark.time, Thing::Event(mark.position)));
        let messages = self.messages.all().filter(|traced| !traced.routine);
        let messages = messages.filter(|traced| self.arrow(traced).is_some());
        let messages = messages.map(|traced| {
            let message = Message::from(&traced.sent);
            (message.sent, Thing::Message(message.id))
        });
        let events = self.messages.events();
        let events = events.filter(|event| self.dot(event).is_some());
        let events = events.map(|event| (event.event.at.0, Thing::Event(event.step)));
        let mut items: Vec<(u64, Thing)> = marks.chain(messages).chain(events).collect();
        items.sort_by_key(|(time, _)| *time);
        items.dedup();
        let line = |(_, thing)| Line {
            thing,
            text: self.describe(history, thing),
        };
        items.into_iter().take(MAX_LINES).map(line).collect()
    }
}

/// Describes a message, with its send time and outcome.
fn describe_message(traced: &TracedMessage) -> String {
    let message = Message::from(&traced.sent);
    let end = match (traced.end, message.held) {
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

/// The distance from a point to a line segment.
fn distance((x, y): (f64, f64), from: (f64, f64), to: (f64, f64)) -> f64 {
    let (dx, dy) = (to.0 - from.0, to.1 - from.1);
    let length_squared = (dx * dx + dy * dy).max(f64::MIN_POSITIVE);
    let fraction = (((x - from.0) * dx + (y - from.1) * dy) / length_squared).clamp(0.0, 1.0);
    f64::hypot(from.0 + fraction * dx - x, from.1 + fraction * dy - y)
}

/// The diagram item that corresponds to the app's selection.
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
