//! Where a message is drawn in flight, and where it stops.

use super::geometry::{Endpoints, Geometry, Point, Segment};
use super::glyph::{Glyph, HEIGHT, Shape};
use super::links::CLOG_POSITION;
use super::menus::condition;
use crate::stage::message::Message;
use raftwerk_wire::view::{ClusterView, NodeCondition};
use std::collections::BTreeMap;

/// A dropped message stops by this fraction of its flight time, so that it is seen to stop.
const DROPPED_BY: f64 = 0.65;
/// A label is no longer readable below this scale.
const MIN_SCALE: f64 = 0.65;

/// Positions are fractions of the segment.
#[derive(Clone, Copy, Debug)]
pub struct Route {
    pub segment: Segment,
    /// The first and the last position, where no node hides the label.
    span: (f64, f64),
    /// It waits here if the link is clogged; otherwise 1.
    limit: f64,
    dropped_at: Option<f64>,
    /// The node that sends or receives several such messages at once, and the distance from it at which
    /// they no longer touch.
    fan: Option<(Point, f64)>,
}

/// A message at one moment.
pub struct Pose {
    pub at: Point,
    pub scale: f64,
    pub is_dropped: bool,
}

impl Route {
    /// `queues` counts the messages that already wait on each clogged link.
    pub fn new(
        message: &Message,
        glyph: &Glyph,
        view: &ClusterView,
        geometry: &Geometry,
        queues: &mut BTreeMap<(u64, u64), u32>,
    ) -> Option<Route> {
        let dead_end = dead_end(message, geometry);
        let segment = dead_end.or_else(|| geometry.segment(message.endpoints))?;
        let along = segment.start.direction(segment.end);
        let length = segment.length().max(1.0);
        // Half the glyph's size along the path, which must stay clear of both nodes.
        let half_extent = match glyph.shape {
            Shape::Dot => 8.0,
            _ => (along.x.abs() * glyph.width() + along.y.abs() * HEIGHT) / 2.0 + 3.0,
        };
        let margin = (half_extent / length).min(0.5);
        // It stops with its front at the obstacle.
        let before = |t: f64| (t - margin).max(margin);
        let (receiver, queue) = match message.endpoints {
            Endpoints::Link(from, to) => (Some(to), queues.get_mut(&(from, to))),
            Endpoints::Request(_, node) => (Some(node), None),
            Endpoints::Response(..) | Endpoints::None => (None, None),
        };
        let limit = queue.map_or(1.0, |waiting| {
            *waiting += 1;
            (before(CLOG_POSITION) - 0.025 * f64::from(*waiting - 1)).max(0.08)
        });
        let is_dead = |node: u64| condition(view, node) == NodeCondition::Crashed;
        let dropped_at = match (message.lost, dead_end) {
            _ if message.held => None,
            (true, None) => Some(before(0.5)),
            (true, Some(_)) => Some(before(1.0)),
            (false, _) => receiver.is_some_and(is_dead).then(|| before(1.0)),
        };
        let fan = fan(message, glyph, geometry).filter(|_| dead_end.is_none());
        let crowded = fan.map_or(0.0, |(_, clear)| {
            (MIN_SCALE * clear - geometry.radius) / length
        });
        let inner = margin.max(crowded.min(0.4));
        let span = if message.content.reply {
            (margin, 1.0 - inner)
        } else {
            (inner, 1.0 - margin)
        };
        Some(Route {
            segment,
            span,
            limit,
            dropped_at,
            fan,
        })
    }

    /// The pose after a fraction of the flight time.
    pub fn pose(&self, progress: f64) -> Pose {
        let (first, last) = self.span;
        let t = match self.dropped_at {
            Some(end) => first.min(end) + (end - first).max(0.0) * (progress / DROPPED_BY).min(1.0),
            None => first + (last - first) * progress,
        };
        let at = self.segment.at(t.min(self.limit));
        let scale = self
            .fan
            .map_or(1.0, |(hub, clear)| hub.distance(at) / clear);
        Pose {
            at,
            scale: scale.clamp(MIN_SCALE, 1.0),
            is_dropped: self.dropped_at.is_some() && progress >= DROPPED_BY && t <= self.limit,
        }
    }
}

/// The path to the cut, for a message that a partition drops.
pub fn dead_end(message: &Message, geometry: &Geometry) -> Option<Segment> {
    match message.endpoints {
        Endpoints::Link(from, to) if message.lost && !message.held => geometry.to_cut(from, to),
        _ => None,
    }
}

/// Requests fan out from their sender, and responses converge on their receiver.
fn fan(message: &Message, glyph: &Glyph, geometry: &Geometry) -> Option<(Point, f64)> {
    let (hub, peer) = match message.endpoints {
        _ if glyph.shape == Shape::Dot => return None,
        Endpoints::Link(from, to) if message.content.reply => (to, from),
        Endpoints::Link(from, to) => (from, to),
        _ => return None,
    };
    let center = geometry.node_center(hub)?;
    let peer_direction = center.direction(geometry.node_center(peer)?);
    let is_neighbor = |start: Point| geometry.crossing(Segment { start, end: center }).is_none();
    let others = geometry
        .slots
        .iter()
        .filter(|slot| slot.id != hub && slot.id != peer);
    let clear = others.filter(|slot| is_neighbor(slot.at)).map(|slot| {
        let other = center.direction(slot.at);
        f64::min(
            glyph.width() / (peer_direction.x - other.x).abs(),
            HEIGHT / (peer_direction.y - other.y).abs(),
        )
    });
    Some((center, clear.fold(1.0, f64::max)))
}
