//! The geometry and descriptions of the diagram's visible part. Painting, hit testing and the
//! accessible list share them.

use super::axis::Axis;
use super::target::HitTarget;
use crate::base::text::t;
use crate::base::units::format_time;
use crate::model::action::Selection;
use crate::model::message::{Endpoints, Message};
use crate::model::replicas::Replicas;
use raftwerk_core::trace::{Event, Kind};
use raftwerk_sim::{
    History, MessageCache, MessageInFlight, Timeline, TimelineMarker, TimelineMarkerKind,
    TracedMessage,
};
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::EventView;

/// The width of the time labels to the left of the lanes.
pub const MARGIN: f64 = 56.0;
/// Items this far outside the viewport are drawn too, because their glyphs reach into it.
pub const EDGE: f64 = 20.0;
/// Stands for the lane that all clients share, where a node ID is expected. Node IDs start at 1.
pub const CLIENT_LANE: u64 = 0;
/// The fraction of its path at which a lost message ends, as on the stage.
const LOST_AT: f64 = 0.5;
/// The hit test radius, in pixels.
const HIT_RADIUS: f64 = 7.0;
/// The maximum number of log entries that an event's description quotes.
const MAX_DESCRIBED_ENTRIES: usize = 4;
/// The maximum number of log cells that are highlighted for one event.
const MAX_HIGHLIGHTED_ENTRIES: usize = 8;
/// The maximum number of sentences that describe one simulation step.
const MAX_SENTENCES: usize = 3;
/// The maximum length of the accessible list.
const MAX_LINES: usize = 150;

/// An item of the accessible list.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// The item that it describes.
    pub target: HitTarget,
    /// The description.
    pub text: String,
}

/// The visible part of the diagram.
pub struct Scene<'a> {
    /// Maps times to vertical positions.
    pub axis: &'a Axis,
    /// The messages and events loaded so far.
    pub messages: &'a MessageCache,
    /// Each node's roles over time, and the markers.
    pub timeline: &'a Timeline,
    pub replicas: &'a Replicas,
    /// Whether there are clients, which share a lane.
    pub has_clients: bool,
    /// The times at the top and bottom edges.
    pub start_time: u64,
    pub end_time: u64,
    /// The scroll offset.
    pub top: f64,
    pub width: f64,
    pub height: f64,
    /// The time of the playhead, the line that marks the displayed moment.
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

impl<'a> From<&'a MessageInFlight> for Message<'a> {
    fn from(sent: &'a MessageInFlight) -> Message<'a> {
        match sent {
            MessageInFlight::Peer(flight) => flight.into(),
            MessageInFlight::Client(flight) => flight.into(),
        }
    }
}

/// The first and last index of the entries that an event affects.
fn affected_entries(event: &Event) -> Option<(u64, u64)> {
    match &event.kind {
        Kind::AppendedNoop { id }
        | Kind::AppendedCommand { id, .. }
        | Kind::AppendedMembership { id, .. } => Some((id.index.0, id.index.0)),
        Kind::AcceptedAppend { last, new, .. } => Some((last.0 + 1 - *new as u64, last.0)),
        Kind::Committed { from, to, .. } => Some((from.0 + 1, to.0)),
        // A truncation that removed this many entries, starting at index `at`.
        Kind::CutLog { at, removed, .. } => Some((at.0, at.0 + removed - 1)),
        _ => None,
    }
}

/// Describes an event, including the contents of the first few entries that it affects.
#[must_use]
pub fn describe_event(history: &History, replicas: &Replicas, event: &EventView) -> String {
    let mut text = explain(&replicas.event(event.clone()).event).what;
    if let Some((first, last)) = affected_entries(&event.event) {
        let node = event.event.node.0;
        for entry in (first..=last).take(MAX_DESCRIBED_ENTRIES) {
            if let Some(view) = history.entry_view(node, entry) {
                let content = replicas.entry_text(view);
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
        self.axis.position(time as f64) - self.top
    }

    #[must_use]
    pub fn lane_spacing(&self) -> f64 {
        let lanes = self.timeline.lanes.len() + usize::from(self.has_clients);
        (self.width - MARGIN) / lanes.max(1) as f64
    }

    /// The center of a node's lane, or of the [`CLIENT_LANE`].
    #[must_use]
    pub fn x(&self, node: u64) -> f64 {
        let lane = match node {
            CLIENT_LANE => self.timeline.lanes.len(),
            node => node as usize - 1,
        };
        MARGIN + self.lane_spacing() * (lane as f64 + 0.5)
    }

    fn is_visible(&self, time: u64) -> bool {
        (self.start_time..=self.end_time).contains(&time)
    }

    /// A message's arrow, or `None` if it is off screen or is a heartbeat in a collapsed period.
    #[must_use]
    pub fn arrow(&self, traced: &TracedMessage) -> Option<Arrow> {
        let message = Message::from(&traced.message);
        let (from, to) = match message.endpoints {
            Endpoints::None => return None,
            Endpoints::Link(from, to) => (from, to),
            Endpoints::Request(_, node) => (CLIENT_LANE, node),
            Endpoints::Response(_, node) => (node, CLIENT_LANE),
        };
        let sent = message.sent;
        // `end` is when the message was delivered or lost, or the playhead if it is still in flight.
        // It is kept after `sent` to avoid a division by zero below.
        let end = traced
            .outcome
            .map_or(self.now, |end| end.time)
            .max(sent + 1);
        // A held message has no arrival time yet.
        let due = message.due.unwrap_or(end).max(sent + 1);
        if sent > self.end_time
            || due < self.start_time
            || traced.is_heartbeat && self.axis.is_collapsed(sent)
        {
            return None;
        }
        let top = self.y(sent);
        let bottom = self.y(due);
        let was_dropped = traced.outcome.is_some_and(|end| !end.delivered);
        // The arrow of a message that does not arrive ends partway to the receiver.
        let fraction = match traced.outcome {
            _ if message.lost || message.held => LOST_AT,
            Some(end) if was_dropped => (end.time - sent) as f64 / (due - sent) as f64,
            _ => 1.0,
        };
        let sender_x = self.x(from);
        let receiver_x = self.x(to);
        let point_at = |fraction: f64| {
            (
                sender_x + (receiver_x - sender_x) * fraction,
                top + (bottom - top) * fraction,
            )
        };
        Some(Arrow {
            from: point_at(0.0),
            to: point_at(fraction.min(1.0)),
            lost: message.lost || was_dropped,
        })
    }

    /// The position of a notable event, if it is visible.
    #[must_use]
    pub fn dot(&self, event: &EventView) -> Option<(f64, f64)> {
        let node = event.event.node.0;
        let at = event.event.at.0;
        self.is_visible(at).then(|| (self.x(node), self.y(at)))
    }

    /// The position of a marker, if it is visible.
    #[must_use]
    pub fn mark(&self, mark: &TimelineMarker) -> Option<(f64, f64)> {
        self.is_visible(mark.time)
            .then(|| (MARGIN - 7.0, self.y(mark.time)))
    }

    /// Hit test: the nearest event, message or node at a position, in that order of priority.
    #[must_use]
    pub fn hit_test(&self, at: (f64, f64)) -> Option<HitTarget> {
        let marks = self.timeline.marks.iter();
        let marks = marks.filter_map(|mark| Some((self.mark(mark)?, mark.position)));
        let events = self.messages.events();
        let events = events.filter_map(|event| Some((self.dot(event)?, event.step)));
        let points = marks.chain(events);
        let points = points.map(|(point, step)| (distance_to_point(at, point), step));
        let point = points.min_by(|a, b| a.0.total_cmp(&b.0));
        if let Some((_, step)) = point.filter(|(gap, _)| *gap < HIT_RADIUS) {
            return Some(HitTarget::Event(step));
        }
        let messages = self.messages.all().filter_map(|traced| {
            let arrow = self.arrow(traced)?;
            // Penalize heartbeats by a pixel, so that other messages are easier to hit.
            let penalty = if traced.is_heartbeat { 1.0 } else { 0.0 };
            let gap = distance_to_segment(at, arrow.from, arrow.to) + penalty;
            Some((gap, Message::from(&traced.message).id))
        });
        let message = messages.min_by(|a, b| a.0.total_cmp(&b.0));
        if let Some((_, id)) = message.filter(|(gap, _)| *gap < HIT_RADIUS) {
            return Some(HitTarget::Message(id));
        }
        let mut nodes = self.timeline.lanes.iter().map(|lane| lane.node);
        let node = nodes.find(|node| (self.x(*node) - at.0).abs() < HIT_RADIUS);
        node.map(HitTarget::Node)
    }

    /// Whether an event is related to the hovered or selected item.
    #[must_use]
    pub fn relates_to_event(&self, target: HitTarget, event: &EventView) -> bool {
        match target {
            HitTarget::Event(step) => event.step == step,
            HitTarget::Node(_) => false,
            HitTarget::Entry { index, .. } => affected_entries(&event.event)
                .is_some_and(|(first, last)| (first..=last).contains(&index)),
            HitTarget::Message(id) => self.messages.get(id).is_some_and(|traced| {
                traced.outcome.is_some_and(|end| end.event == event.step)
                    || traced.sent_in_event == Some(event.step)
            }),
        }
    }

    /// Whether a message is related to the hovered or selected item.
    #[must_use]
    pub fn relates_to_message(&self, target: HitTarget, traced: &TracedMessage) -> bool {
        match target {
            HitTarget::Message(id) => Message::from(&traced.message).id == id,
            HitTarget::Event(step) => {
                traced.sent_in_event == Some(step)
                    || traced.outcome.is_some_and(|end| end.event == step)
            }
            HitTarget::Node(_) | HitTarget::Entry { .. } => false,
        }
    }

    /// A CSS selector for the elements of other views that are related to an item.
    #[must_use]
    pub fn related_selector(&self, target: HitTarget) -> String {
        let stage_message = |id: u64| format!("[data-flight='{id}']");
        let event_row = |step: u64| format!(".events [data-step='{step}']");
        let mut selectors = Vec::new();
        // In a sharded cluster, the diagram shows one Raft group (a range) and uses the IDs of its
        // replicas. The other views use the IDs of the nodes that host those replicas.
        let replicas = self.replicas;
        match target {
            HitTarget::Node(node) => {
                selectors.push(format!(".node[data-node='{}']", replicas.node(node)));
            }
            HitTarget::Entry { node, index } => {
                let node = replicas.node(node);
                selectors.push(format!("[data-log='{node}'][data-entry='{index}']"));
            }
            HitTarget::Message(id) => {
                selectors.push(stage_message(id));
                if let Some(traced) = self.messages.get(id) {
                    selectors.extend(traced.sent_in_event.map(event_row));
                    selectors.extend(traced.outcome.map(|end| event_row(end.event)));
                }
            }
            HitTarget::Event(step) => {
                selectors.push(event_row(step));
                let messages = self
                    .messages
                    .all()
                    .filter(|traced| self.relates_to_message(target, traced));
                selectors.extend(
                    messages.map(|traced| stage_message(Message::from(&traced.message).id)),
                );
                for event in self.messages.events().filter(|event| event.step == step) {
                    let node = event.event.node;
                    // No log has an index 0, so an event that affects no entry matches no cell.
                    let (first, last) = affected_entries(&event.event).unwrap_or((0, 0));
                    let cell = |entry| {
                        format!(
                            "[data-log='{}'][data-entry='{entry}']",
                            replicas.node(node.0)
                        )
                    };
                    selectors.extend((first..=last).take(MAX_HIGHLIGHTED_ENTRIES).map(cell));
                }
            }
        }
        selectors.join(",")
    }

    /// Describes an item, with replica IDs translated to node names.
    #[must_use]
    pub fn describe(&self, history: &History, target: HitTarget) -> String {
        let replicas = self.replicas;
        match target {
            HitTarget::Node(node) => format!("S{}", replicas.node(node)),
            HitTarget::Entry { node, index } => {
                let content =
                    replicas.entry_text(history.entry_view(node, index).unwrap_or_default());
                t!(
                    "spacetime.entry",
                    index,
                    node = replicas.node(node),
                    said = content
                )
            }
            HitTarget::Message(id) => match self.messages.get(id) {
                Some(traced) => describe_message(traced, replicas),
                None => String::new(),
            },
            HitTarget::Event(step) => {
                let marks = self.timeline.marks.iter();
                let mark = marks.filter(|mark| {
                    mark.position == step && mark.kind != TimelineMarkerKind::Commit
                });
                let mark = mark.map(|mark| {
                    let text = replicas.mark_text(mark, &self.timeline.lanes);
                    format!("{}: {text}.", format_time(mark.time))
                });
                let events = self.messages.events().filter(|event| event.step == step);
                let events = events.map(|event| {
                    let at = format_time(event.event.at.0);
                    format!("{at}: {}", describe_event(history, replicas, event))
                });
                let sentences: Vec<String> = mark.chain(events).take(MAX_SENTENCES).collect();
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
            .filter(|mark| mark.kind == TimelineMarkerKind::Fault);
        let marks = marks.filter(|mark| self.mark(mark).is_some());
        let marks = marks.map(|mark| (mark.time, HitTarget::Event(mark.position)));
        let messages = self.messages.all().filter(|traced| !traced.is_heartbeat);
        let messages = messages.filter(|traced| self.arrow(traced).is_some());
        let messages = messages.map(|traced| {
            let message = Message::from(&traced.message);
            (message.sent, HitTarget::Message(message.id))
        });
        let events = self.messages.events();
        let events = events.filter(|event| self.dot(event).is_some());
        let events = events.map(|event| (event.event.at.0, HitTarget::Event(event.step)));
        let mut items: Vec<(u64, HitTarget)> = marks.chain(messages).chain(events).collect();
        items.sort_by_key(|(time, _)| *time);
        items.dedup();
        let line = |(_, target)| Line {
            target,
            text: self.describe(history, target),
        };
        items.into_iter().take(MAX_LINES).map(line).collect()
    }
}

/// Describes a message, with its send time and outcome.
fn describe_message(traced: &TracedMessage, replicas: &Replicas) -> String {
    let mut message = Message::from(&traced.message);
    message.endpoints = match message.endpoints {
        Endpoints::None => Endpoints::None,
        Endpoints::Link(from, to) => Endpoints::Link(replicas.node(from), replicas.node(to)),
        Endpoints::Request(client, node) => Endpoints::Request(client, replicas.node(node)),
        Endpoints::Response(client, node) => Endpoints::Response(client, replicas.node(node)),
    };
    let end = match (traced.outcome, message.held) {
        (Some(end), _) if end.delivered => t!("spacetime.arrived", time = format_time(end.time)),
        (Some(_), _) => t!("spacetime.lost").to_string(),
        (None, true) => t!("spacetime.held").to_string(),
        (None, false) => t!("spacetime.in-flight").to_string(),
    };
    t!(
        "spacetime.message",
        message = message.line(),
        time = format_time(message.sent),
        end
    )
}

fn distance_to_point(at: (f64, f64), point: (f64, f64)) -> f64 {
    distance_to_segment(at, point, point)
}

/// The distance from a point to a line segment.
fn distance_to_segment((x, y): (f64, f64), from: (f64, f64), to: (f64, f64)) -> f64 {
    let dx = to.0 - from.0;
    let dy = to.1 - from.1;
    let length_squared = (dx * dx + dy * dy).max(f64::MIN_POSITIVE);
    let fraction = (((x - from.0) * dx + (y - from.1) * dy) / length_squared).clamp(0.0, 1.0);
    f64::hypot(from.0 + fraction * dx - x, from.1 + fraction * dy - y)
}

/// The diagram item that corresponds to the app's selection.
#[must_use]
pub fn selected(selection: Selection, replicas: &Replicas) -> Option<HitTarget> {
    match selection {
        Selection::Message(id) => Some(HitTarget::Message(id)),
        Selection::Node(node) => Some(HitTarget::Node(replicas.replica_on(node))),
        Selection::Entry { node, index } => Some(HitTarget::Entry {
            node: replicas.replica_on(node),
            index,
        }),
        Selection::Nothing | Selection::Link(..) | Selection::Client(_) => None,
    }
}
