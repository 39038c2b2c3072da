//! The glyph of a message in flight: its shape, label and color.

use super::geometry::{Geometry, Point};
use crate::base::palette::term_class;
use crate::base::text::{escape, t};
use crate::model::display::{shorten_label, truncate};
use crate::model::entry;
use crate::model::message::{Endpoints, Message};
use raftwerk_wire::view::{AppendRejection, ClusterView, NodeView};
use std::fmt::Write;
use yew::Html;

/// The height of a labelled message in CSS pixels.
pub const HEIGHT: f64 = 26.0;
const MAX_LABEL_CHARS: usize = 12;
/// The trail that shows a message's direction. The sprite rotates it.
const TAIL: &str = r#"<path class="tail" d="M0-3.4-19 0 0 3.4z"/>"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A heartbeat, or the response to one.
    Dot,
    /// Log entries, drawn like their cell.
    Entry,
    /// Any other request: a solid pill.
    Request,
    /// Any other response: a hollow pill, with a mark for success or rejection.
    Response(Option<bool>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Glyph {
    pub shape: Shape,
    pub label: String,
    /// The term that determines the color.
    pub term: u64,
}

impl Glyph {
    /// Chooses a message's shape and label from its type and outcome.
    #[must_use]
    pub fn of(message: &Message, view: &ClusterView, short_labels: bool) -> Glyph {
        let content = message.content;
        let response = Shape::Response(content.accepted);
        let is_rejection = content.accepted == Some(false);
        // Message kinds are the core's: `Append` is AppendEntries, and `Vote` is RequestVote.
        let (shape, label) = match (message.endpoints, content.kind.as_str()) {
            (Endpoints::Request(..), "OpenSession") => {
                (Shape::Request, t!("entry.session").to_string())
            }
            (Endpoints::Request(client, _), kind) => {
                (Shape::Request, request_label(view, client, kind))
            }
            (Endpoints::Response(..), _) => {
                let label = match content.accepted {
                    Some(true) => t!("glyph.confirmed"),
                    Some(false) => t!("glyph.rejected"),
                    None => t!("common.unknown"),
                };
                let label = content.read.as_deref().unwrap_or(label);
                (response, shorten_label(label, MAX_LABEL_CHARS))
            }
            (_, "Append") if content.entries == 0 => (Shape::Dot, String::new()),
            (_, "Append") => return Glyph::entries(message),
            (Endpoints::Link(from, to), "AppendReply")
                if is_unsynced_ack(message, view, from, to) =>
            {
                let label = if short_labels {
                    ""
                } else {
                    t!("glyph.received")
                };
                (response, label.to_string())
            }
            (Endpoints::Link(from, to), "AppendReply")
                if is_heartbeat_response(message, view, from, to) =>
            {
                (Shape::Dot, String::new())
            }
            (_, "Vote") if short_labels => (Shape::Request, t!("glyph.vote").to_string() + "?"),
            (_, "Vote") => (Shape::Request, "RequestVote".to_string()),
            (_, "VoteReply" | "PreVoteReply") if is_rejection => {
                (response, t!("glyph.denied").to_string())
            }
            _ if is_rejection => (response, rejection_label(message)),
            (_, "AppendReply") if !short_labels => (response, t!("glyph.stored").to_string()),
            (_, "VoteReply") => (response, t!("glyph.vote").to_string()),
            (_, "PreVoteReply") => (response, t!("logs.pre_vote").to_string()),
            _ if content.reply => (response, String::new()),
            (_, "SnapshotOffer" | "SnapshotChunk") => (Shape::Request, "Snapshot".to_string()),
            (_, kind) => (Shape::Request, truncate(kind, MAX_LABEL_CHARS)),
        };
        Glyph {
            shape,
            label,
            term: content.term,
        }
    }

    /// An AppendEntries request, labeled with its only entry or with the number of entries.
    fn entries(message: &Message) -> Glyph {
        let count = message.content.entries;
        let (label, term) = match message.content.last_entry.as_deref() {
            Some(last) if count == 1 => (
                shorten_label(entry::label(last), MAX_LABEL_CHARS),
                last.term,
            ),
            Some(last) => (t!("glyph.entries", count), last.term),
            None => (t!("glyph.entries", count), message.content.term),
        };
        Glyph {
            shape: Shape::Entry,
            label,
            term,
        }
    }

    /// The width in CSS pixels, estimated from the label.
    #[must_use]
    pub fn width(&self) -> f64 {
        // An average character is 7.7 pixels wide. The other numbers are padding and minimum
        // widths.
        let text = 7.7 * self.label.chars().count() as f64;
        match self.shape {
            Shape::Dot => 10.0,
            Shape::Entry => (text + 14.0).max(46.0),
            Shape::Request => text + 20.0,
            Shape::Response(_) if self.label.is_empty() => 26.0,
            Shape::Response(_) => text + 30.0,
        }
    }

    /// The width and height at which it is drawn on a stage.
    #[must_use]
    pub fn size(&self, geometry: &Geometry) -> (f64, f64) {
        let scale = geometry.message_scale();
        (scale * self.width(), scale * HEIGHT)
    }

    /// The distance from the center at which the tail starts, just inside the outline.
    #[must_use]
    pub fn tail_offset(&self, direction: Point) -> f64 {
        if self.shape == Shape::Dot {
            return 0.0;
        }
        // `direction` is a unit vector. A line along it through the center leaves the glyph's box
        // at the sides or at the top and bottom, whichever comes first. The corners are rounded, so
        // a diagonal counts as no longer than the width.
        let chord = f64::min(self.width() / direction.x.abs(), HEIGHT / direction.y.abs());
        let inset = 4.0;
        chord.min(self.width()) / 2.0 - inset
    }

    /// The drawing for a view that has no [`Layer`](super::layer::Layer), centered on the origin.
    pub fn static_html(&self) -> Html {
        let markup = format!(
            r#"<svg overflow="visible"><g class="flight {}">{}</g></svg>"#,
            term_class(self.term),
            self.markup()
        );
        Html::from_html_unchecked(markup.into())
    }

    /// The SVG markup, centered on the origin.
    #[must_use]
    pub fn markup(&self) -> String {
        let width = self.width();
        let (class, corner) = match self.shape {
            Shape::Dot => {
                return format!(
                    r#"<circle class="hit" r="12"/>{TAIL}<circle class="beat" r="4.5"/>{}"#,
                    drop_marker(0.0, 0.0)
                );
            }
            Shape::Entry => ("carried", 7),
            Shape::Request => ("solid", 13),
            Shape::Response(_) => ("hollow", 13),
        };
        let left = -width / 2.0;
        let mut svg = format!(
            r#"{TAIL}<rect class="{class}" x="{left:.1}" y="-13" width="{width:.1}" height="26" rx="{corner}"/>"#
        );
        // The same shape without text, which CSS shows where the label has no room.
        let mut small = format!(
            r#"<rect class="{class}" x="-8" y="-8" width="16" height="16" rx="{}"/>"#,
            corner * 2 / 3
        );
        let mut text_x = 0.0;
        // A response starts with a check mark, a cross, or a dash for an unknown outcome.
        if let Shape::Response(accepted) = self.shape {
            let mark = match accepted {
                Some(true) => "M-4.5.5-1.5 3.8 4.5-3.8",
                Some(false) => "M-3.8-3.8 3.8 3.8M3.8-3.8-3.8 3.8",
                None => "M-4 0H4",
            };
            let _ = write!(
                svg,
                r#"<path class="verdict" d="{mark}" transform="translate({:.1} 0)"/>"#,
                left + 13.0
            );
            let _ = write!(
                small,
                r#"<path class="verdict" d="{mark}" transform="scale(.8)"/>"#
            );
            text_x = 7.0;
        }
        let _ = write!(svg, r#"<text x="{text_x}" y="4.5">"#);
        // The label may be a user's key and value.
        escape(&mut svg, &self.label);
        let _ = write!(svg, r#"</text><g class="small-shape">{small}</g>"#);
        svg + &drop_marker(width / 2.0 - 4.0, -HEIGHT / 2.0)
    }
}

/// The red cross on a message that has been dropped, at this offset from its center.
fn drop_marker(x: f64, y: f64) -> String {
    format!(
        r#"<g class="drop" transform="translate({x:.1} {y})"><circle r="7"/><path d="M-2.8-2.8 2.8 2.8M2.8-2.8-2.8 2.8"/></g>"#
    )
}

fn request_label(view: &ClusterView, client: u64, kind: &str) -> String {
    let client = view.clients.iter().find(|other| other.id == client);
    let label = match client.and_then(|client| client.current.as_ref()) {
        // Only reads have a mode.
        Some(op) if op.mode.is_some() => t!("glyph.read", key = op.label),
        Some(op) => op.label.clone(),
        None => kind.to_string(),
    };
    shorten_label(&label, MAX_LABEL_CHARS)
}

fn rejection_label(message: &Message) -> String {
    match message.content.rejection {
        Some(AppendRejection::StaleTerm) => t!("node.term", term = message.content.term),
        Some(AppendRejection::LogMismatch) => t!("glyph.mismatch").to_string(),
        None => t!("glyph.rejected").to_string(),
    }
}

/// Whether an AppendEntries response reports new entries that are not on disk yet.
///
/// A follower responds twice: with `received_index` when the entries are in memory, and with the
/// same `match_index` after the fsync. Returns false once that second response is in flight.
fn is_unsynced_ack(message: &Message, view: &ClusterView, follower: u64, leader: u64) -> bool {
    let received = message.content.received_index;
    let mut flights = view.flights.iter();
    let is_superseded = flights.any(|flight| {
        (flight.from, flight.to) == (follower, leader) && flight.content.match_index >= received
    });
    !is_superseded && received.is_some_and(|index| is_unacknowledged(view, follower, leader, index))
}

/// Whether `index` is beyond the leader's matchIndex for a follower. The stage's view of a
/// simulation has no matchIndex (`peers` is empty), so the leader's commitIndex is used instead.
fn is_unacknowledged(view: &ClusterView, follower: u64, leader: u64, index: u64) -> bool {
    let card = view.nodes.iter().find(|card| card.id == leader);
    card.and_then(|card| card.view.as_ref())
        .is_some_and(|node| {
            let peer = node.peers.iter().find(|peer| peer.id == follower);
            index > peer.map_or(node.commit, |peer| peer.matched)
        })
}

/// Whether a successful response tells the leader nothing new.
fn is_heartbeat_response(
    message: &Message,
    view: &ClusterView,
    follower: u64,
    leader: u64,
) -> bool {
    let node = |id: u64| -> Option<&NodeView> {
        view.nodes.iter().find(|card| card.id == id)?.view.as_ref()
    };
    let peer = node(leader).and_then(|leader| leader.peers.iter().find(|peer| peer.id == follower));
    let is_acknowledged = match (message.content.match_index, peer) {
        (Some(index), _) => !is_unacknowledged(view, follower, leader, index),
        // Real nodes do not report the index, so the follower's log stands in for it.
        (None, Some(peer)) => node(follower).is_some_and(|node| node.log.last <= peer.matched),
        (None, None) => false,
    };
    is_acknowledged && message.content.accepted == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::{Action, History, Setup};
    use std::collections::BTreeSet;

    /// The labels of all responses that are drawn until `history` has run for another 100 ms.
    fn response_labels(history: &mut History) -> BTreeSet<String> {
        let end = history.now() + 100_000;
        let mut labels = BTreeSet::new();
        while history.forward() && history.now() < end {
            let view = history.stage(history.now(), None);
            let responses = view.flights.iter().filter(|flight| flight.content.reply);
            labels.extend(responses.map(|flight| Glyph::of(&flight.into(), &view, false).label));
        }
        labels
    }

    #[test]
    fn responses_are_labeled_with_their_result() {
        let mut history = History::new(Setup::playground(3, 1).with_paper_rules());
        let mut run = |commands: &[&str]| {
            for command in commands {
                let action = Action::parse(command).unwrap();
                history.act(action, history.now()).unwrap();
            }
            response_labels(&mut history)
        };
        // S1 wins an election, and client 1 writes through it.
        assert!(run(&["time-out 1"]).contains("vote"));
        assert!(run(&["ask 1 at 1: put x=1"]).contains("stored"));
        // S2 wins term 2 without S1, whose next heartbeat is then rejected.
        run(&["isolate 1", "time-out 2"]);
        assert!(run(&["heal", "beat 1"]).contains("term 2"));
    }

    #[test]
    fn markup_escapes_the_label() {
        let glyph = Glyph {
            shape: Shape::Entry,
            label: "x=<img>".to_string(),
            term: 1,
        };
        assert!(glyph.markup().contains("x=&lt;img&gt;"));
    }
}
