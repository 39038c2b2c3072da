//! The path along which a message is drawn, and where it stops if it is queued or dropped.
//!
//! All messages on a stage have one scale. They avoid each other by position: a broadcast starts
//! where its links have fanned out, and messages that meet on a link keep to their right.

use super::geometry::{Geometry, Point, Segment};
use super::glyph::{Glyph, Shape};
use super::links::CLOG_POSITION;
use crate::model::message::{Endpoints, Message};
use crate::model::nodes::condition;
use raftwerk_wire::view::{ClusterView, NodeCondition};
use std::collections::BTreeMap;

/// The distance from a link to a message that keeps right (CSS pixels). Oncoming messages then pass
/// far enough apart to keep their labels.
const LANE_MARGIN: f64 = 3.0;
/// A dropped message stops after this fraction of its flight time, so that the stop is visible.
const DROP_PROGRESS: f64 = 0.65;
/// The space that a message without a label keeps from the nodes, from its center (CSS pixels).
const UNLABELED_EXTENT: f64 = 8.0;
/// The space between two messages of one broadcast (CSS pixels).
const MESSAGE_GAP: f64 = 4.0;
/// The distance between messages that queue on a clogged link, as a fraction of its length.
const QUEUE_SPACING: f64 = 0.025;
/// The closest that a queue gets to the sender, as a fraction of the link's length.
const MIN_QUEUE_POSITION: f64 = 0.08;
/// The largest fraction of a path that is skipped to keep broadcast messages from overlapping.
const MAX_HUB_MARGIN: f64 = 0.5;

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
    /// Whether the labeled glyph fits between the two nodes.
    pub has_room: bool,
    /// The distance to the right of the link at which the message travels (CSS pixels).
    lane_offset: f64,
}

/// A message's position and appearance at one instant.
pub struct Pose {
    pub at: Point,
    pub is_dropped: bool,
}

impl Route {
    /// Computes a message's route. `queues` counts the messages that wait on each clogged (stalled)
    /// link, and this adds the message to its link's count.
    pub fn new(
        message: &Message,
        glyph: &Glyph,
        view: &ClusterView,
        geometry: &Geometry,
        queues: &mut BTreeMap<(u64, u64), u32>,
    ) -> Option<Route> {
        let path_to_divider = blocked_path(message, geometry);
        let segment = path_to_divider.or_else(|| geometry.segment(message.endpoints))?;
        let direction = segment.start.direction(segment.end);
        let length = segment.length().max(1.0);
        let size = glyph.size(geometry);
        let has_room = path_to_divider.is_some() || geometry.has_room(message.endpoints, size);
        // Half the glyph's size along the path, which must stay clear of both nodes.
        let clearance = if glyph.shape == Shape::Dot || !has_room {
            UNLABELED_EXTENT
        } else {
            half_extent(size, direction) + 3.0
        };
        // From here on, positions are fractions of the path: 0 is its start, and 1 is its end.
        let margin = (clearance / length).min(0.5);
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
        // A lost message stops halfway, or at a partition's divider. A message to a crashed node
        // stops in front of that node.
        let dropped_at = match (message.lost, path_to_divider) {
            _ if message.held => None,
            (true, None) => Some(stop_before(0.5)),
            (true, Some(_)) => Some(stop_before(1.0)),
            (false, _) => receiver.is_some_and(is_crashed).then(|| stop_before(1.0)),
        };
        // The hub is the node that broadcasts a request or collects the responses. Skip the part of
        // the path next to the hub, where those messages would overlap.
        let fan_out =
            fan_out_distance(message, glyph, geometry).filter(|_| path_to_divider.is_none());
        let overlap_fraction =
            fan_out.map_or(0.0, |distance| (distance - geometry.radius) / length);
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
            has_room,
            lane_offset: 0.0,
        })
    }

    /// Moves a glyph of this size entirely to the right of its link, so that it passes oncoming
    /// messages.
    pub fn keep_right(&mut self, size: (f64, f64)) {
        self.lane_offset = half_extent(size, self.right()) + LANE_MARGIN;
    }

    /// The unit vector to the right of the direction of travel.
    fn right(&self) -> Point {
        let forward = self.segment.start.direction(self.segment.end);
        Point::from((-forward.y, forward.x))
    }

    /// The pose after a fraction of the flight time.
    pub fn pose(&self, progress: f64) -> Pose {
        let (first, last) = self.travel_range;
        // `t` is the position as a fraction of the link, ignoring any queue on a stalled link.
        let t = match self.dropped_at {
            // A dropped message reaches its stop early and stays there. If the stop lies before
            // `first`, the message is at the stop from the beginning.
            Some(stop) => {
                let progress_to_stop = (progress / DROP_PROGRESS).min(1.0);
                first.min(stop) + (stop - first).max(0.0) * progress_to_stop
            }
            None => first + (last - first) * progress,
        };
        // A message that waits in a queue has not reached its stop, so it is not shown as dropped.
        let on_link = self.segment.at(t.min(self.queue_position));
        Pose {
            at: on_link.toward(self.right(), self.lane_offset),
            is_dropped: self.dropped_at.is_some()
                && progress >= DROP_PROGRESS
                && t <= self.queue_position,
        }
    }
}

/// For a message that a partition drops, the path to the partition's dividing line.
pub fn blocked_path(message: &Message, geometry: &Geometry) -> Option<Segment> {
    match message.endpoints {
        Endpoints::Link(from, to) if message.lost && !message.held => {
            geometry.path_to_divider(from, to)
        }
        _ => None,
    }
}

/// Half the extent of a rectangle along a unit vector.
fn half_extent((width, height): (f64, f64), direction: Point) -> f64 {
    (direction.x.abs() * width + direction.y.abs() * height) / 2.0
}

/// The distance from the hub beyond which a message no longer overlaps its copies on other links.
/// The hub is the node that broadcasts a request or collects the responses. `None` for client
/// messages, and for heartbeats, which are too small to overlap.
fn fan_out_distance(message: &Message, glyph: &Glyph, geometry: &Geometry) -> Option<f64> {
    let (hub, peer) = match message.endpoints {
        _ if glyph.shape == Shape::Dot => return None,
        Endpoints::Link(from, to) if message.content.reply => (to, from),
        Endpoints::Link(from, to) => (from, to),
        _ => return None,
    };
    let center = geometry.node_center(hub)?;
    let peer_direction = center.direction(geometry.node_center(peer)?);
    let is_in_same_island = |start: Point| {
        geometry
            .divider_crossing(Segment { start, end: center })
            .is_none()
    };
    let other_nodes = geometry
        .slots
        .iter()
        .filter(|slot| slot.id != hub && slot.id != peer);
    let (width, height) = glyph.size(geometry);
    // For each other peer, the distance at which the two paths are one glyph apart in x or in y.
    let distances = other_nodes
        .filter(|slot| is_in_same_island(slot.at))
        .map(|slot| {
            let other = center.direction(slot.at);
            f64::min(
                (width + MESSAGE_GAP) / (peer_direction.x - other.x).abs(),
                (height + MESSAGE_GAP) / (peer_direction.y - other.y).abs(),
            )
        });
    Some(distances.fold(0.0, f64::max))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::geometry::Rect;

    #[test]
    fn oncoming_messages_pass_each_other() {
        let bounds_halfway = |segment: Segment, size: (f64, f64)| {
            let mut route = Route {
                segment,
                travel_range: (0.0, 1.0),
                queue_position: 1.0,
                dropped_at: None,
                has_room: true,
                lane_offset: 0.0,
            };
            route.keep_right(size);
            Rect::centered(route.pose(0.5).at, size.0, size.1)
        };
        for degrees in (0..360).step_by(15) {
            let (sin, cos) = f64::from(degrees).to_radians().sin_cos();
            let link = Segment {
                start: Point::default(),
                end: Point::from((200.0 * cos, 200.0 * sin)),
            };
            let request = bounds_halfway(link, (46.0, 26.0));
            let response = bounds_halfway(link.reversed(), (76.0, 26.0));
            assert!(!request.intersects(response), "{degrees} degrees");
        }
    }
}
