//! The path along which a message is drawn, and where it stops if it is queued or dropped.

use super::geometry::{Endpoints, Geometry, Point, Segment};
use super::glyph::{Glyph, HEIGHT, Shape};
use super::links::CLOG_POSITION;
use super::menus::condition;
use crate::stage::message::Message;
use raftwerk_wire::view::{ClusterView, NodeCondition};
use std::collections::BTreeMap;

/// A dropped message stops after this fraction of its flight time, so that the stop is visible.
const DROP_PROGRESS: f64 = 0.65;
/// A label is no longer readable below this scale.
const MIN_SCALE: f64 = 0.65;
/// The space between two messages of one broadcast (CSS pixels).
const MESSAGE_GAP: f64 = 8.0;
/// The distance between messages that queue on a clogged link, as a fraction of its length.
const QUEUE_SPACING: f64 = 0.025;
/// The closest that a queue gets to the sender, as a fraction of the link's length.
const MIN_QUEUE_POSITION: f64 = 0.08;
/// The largest fraction of a path that is skipped to keep broadcast messages from overlapping.
const MAX_HUB_MARGIN: f64 = 0.4;

/// A message's path. Positions are fractions of the segment's length.
#[derive(Clone, Copy, Debug)]
pub struct Route {
    pub segment: Segment,
    /// The first and the last position, where no node hides the label.
    travel_range: (f64, f64),
    /// Where the message waits if the link is clogged; otherwise 1.
    queue_position: f64,
    /// Where the message stops if it is lost or its receiver has crashed.
    dropped_at: Option<f64>,
    hub: Option<Hub>,
    /// The scale at which the message fits between the two nodes.
    max_scale: f64,
}

/// A node that broadcasts a request or collects the responses. Those messages would overlap near
/// the node, so they shrink as they get closer to it.
#[derive(Clone, Copy, Debug)]
struct Hub {
    center: Point,
    /// The distance from `center` beyond which full-size messages no longer overlap.
    full_size_distance: f64,
}

/// A message's position and appearance at one instant.
pub struct Pose {
    pub at: Point,
    pub scale: f64,
    pub is_dropped: bool,
}

impl Route {
    /// Computes a message's route. `queues` counts the messages that already wait on each clogged
    /// link.
    pub fn new(
        message: &Message,
        glyph: &Glyph,
        view: &ClusterView,
        geometry: &Geometry,
        queues: &mut BTreeMap<(u64, u64), u32>,
    ) -> Option<Route> {
        let path_to_cut = blocked_path(message, geometry);
        let segment = path_to_cut.or_else(|| geometry.segment(message.endpoints))?;
        let direction = segment.start.direction(segment.end);
        let length = segment.length().max(1.0);
        // Half the glyph's size along the path, which must stay clear of both nodes.
        let half_extent = match glyph.shape {
            Shape::Dot => 8.0,
            _ => (direction.x.abs() * glyph.width() + direction.y.abs() * HEIGHT) / 2.0 + 3.0,
        };
        let margin = (half_extent / length).min(0.5);
        let max_scale = (length / (2.0 * half_extent)).clamp(MIN_SCALE, 1.0);
        // The position at which the glyph's front edge touches an obstacle at `t`.
        let stop_before = |t: f64| (t - margin).max(margin);
        let (receiver, queue) = match message.endpoints {
            Endpoints::Link(from, to) => (Some(to), queues.get_mut(&(from, to))),
            Endpoints::Request(_, node) => (Some(node), None),
            Endpoints::Response(..) | Endpoints::None => (None, None),
        };
        // On a clogged link, the message lines up behind those that already wait.
        let queue_position = queue.map_or(1.0, |queue_length| {
            *queue_length += 1;
            (stop_before(CLOG_POSITION) - QUEUE_SPACING * f64::from(*queue_length - 1))
                .max(MIN_QUEUE_POSITION)
        });
        let is_crashed = |node: u64| condition(view, node) == NodeCondition::Crashed;
        // A lost message stops halfway, or at the partition. A message to a crashed node stops
        // there.
        let dropped_at = match (message.lost, path_to_cut) {
            _ if message.held => None,
            (true, None) => Some(stop_before(0.5)),
            (true, Some(_)) => Some(stop_before(1.0)),
            (false, _) => receiver.is_some_and(is_crashed).then(|| stop_before(1.0)),
        };
        let hub = find_hub(message, glyph, geometry).filter(|_| path_to_cut.is_none());
        // Skip the part of the path where messages overlap even at their minimum scale.
        let overlap_fraction = hub.map_or(0.0, |hub| {
            (MIN_SCALE * hub.full_size_distance - geometry.radius) / length
        });
        let hub_margin = margin.max(overlap_fraction.min(MAX_HUB_MARGIN));
        let travel_range = if message.content.reply {
            (margin, 1.0 - hub_margin)
        } else {
            (hub_margin, 1.0 - margin)
        };
        Some(Route {
            segment,
            travel_range,
            queue_position,
            dropped_at,
            hub,
            max_scale,
        })
    }

    /// The pose after a fraction of the flight time.
    pub fn pose(&self, progress: f64) -> Pose {
        let (first, last) = self.travel_range;
        let t = match self.dropped_at {
            Some(end) => {
                first.min(end) + (end - first).max(0.0) * (progress / DROP_PROGRESS).min(1.0)
            }
            None => first + (last - first) * progress,
        };
        let at = self.segment.at(t.min(self.queue_position));
        let scale = self
            .hub
            .map_or(1.0, |hub| hub.center.distance(at) / hub.full_size_distance);
        Pose {
            at,
            scale: scale.clamp(MIN_SCALE, self.max_scale),
            is_dropped: self.dropped_at.is_some()
                && progress >= DROP_PROGRESS
                && t <= self.queue_position,
        }
    }
}

/// For a message that a partition drops, the path to the partition's dividing line.
pub fn blocked_path(message: &Message, geometry: &Geometry) -> Option<Segment> {
    match message.endpoints {
        Endpoints::Link(from, to) if message.lost && !message.held => geometry.to_cut(from, to),
        _ => None,
    }
}

/// The hub of a message between nodes: a request's sender or a response's receiver. Heartbeats are
/// too small to overlap, so they have none.
fn find_hub(message: &Message, glyph: &Glyph, geometry: &Geometry) -> Option<Hub> {
    let (hub, peer) = match message.endpoints {
        _ if glyph.shape == Shape::Dot => return None,
        Endpoints::Link(from, to) if message.content.reply => (to, from),
        Endpoints::Link(from, to) => (from, to),
        _ => return None,
    };
    let center = geometry.node_center(hub)?;
    let peer_direction = center.direction(geometry.node_center(peer)?);
    let is_in_same_island =
        |start: Point| geometry.crossing(Segment { start, end: center }).is_none();
    let other_nodes = geometry
        .slots
        .iter()
        .filter(|slot| slot.id != hub && slot.id != peer);
    // For each other peer, the distance at which the two paths are one glyph apart in x or in y.
    let distances = other_nodes
        .filter(|slot| is_in_same_island(slot.at))
        .map(|slot| {
            let other = center.direction(slot.at);
            f64::min(
                (glyph.width() + MESSAGE_GAP) / (peer_direction.x - other.x).abs(),
                (HEIGHT + MESSAGE_GAP) / (peer_direction.y - other.y).abs(),
            )
        });
    Some(Hub {
        center,
        full_size_distance: distances.fold(1.0, f64::max),
    })
}
