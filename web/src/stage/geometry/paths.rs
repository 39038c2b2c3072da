//! The straight paths that messages take, and where a partition ends them.

use super::{Geometry, Point, Rect, Segment, Slot};
use crate::model::message::Endpoints;

/// The number of points at which a path is tested for obstacles.
const SAMPLES: u32 = 24;
/// A path is clear if it keeps these distances from nodes and from labels. The first leaves room for
/// a short message.
const NODE_CLEARANCE: f64 = 22.0;
const LABEL_CLEARANCE: f64 = 6.0;
/// A path also keeps this distance from the middle of its node's links, where entries in flight are seen.
const LINK_CLEARANCE: f64 = 28.0;
/// The distance between the end points that are tried for a path.
const STEP: f64 = 14.0;
/// A message may cover this much of a node's edge, where there is no text.
const NODE_EDGE: f64 = 5.0;

impl Geometry {
    /// Whether a message of this width and height fits between its two nodes. A client's message
    /// always does.
    #[must_use]
    pub fn has_room(&self, endpoints: Endpoints, (width, height): (f64, f64)) -> bool {
        let Endpoints::Link(from, to) = endpoints else {
            return true;
        };
        let centers = self.node_center(from).zip(self.node_center(to));
        centers.is_none_or(|(from, to)| {
            let message = Rect::centered(from.lerp(to, 0.5), width, height);
            message.distance(from) >= self.radius - NODE_EDGE
        })
    }

    /// The x coordinates of the dividers, the vertical lines between islands, from left to right.
    pub fn dividers(&self) -> impl Iterator<Item = f64> {
        let pairs = self.islands.array_windows();
        pairs.map(|[(_, left), (_, right)]| (left.x + left.width).midpoint(right.x))
    }

    /// The x coordinates of the nearest dividers to the left and right of a node, or else of the
    /// stage's edges. A divider is the vertical line between two sides (islands) of a partition.
    pub(super) fn between_dividers(&self, node: u64) -> Option<(f64, f64)> {
        let x = self.node_center(node)?.x;
        let left = self
            .dividers()
            .filter(|divider| *divider < x)
            .fold(0.0, f64::max);
        let right = self
            .dividers()
            .filter(|divider| *divider > x)
            .fold(self.width, f64::min);
        Some((left, right))
    }

    /// The fraction of a segment at which it first crosses a divider between islands.
    #[must_use]
    pub fn divider_crossing(&self, segment: Segment) -> Option<f64> {
        let fractions = self
            .dividers()
            .map(|x| (x - segment.start.x) / (segment.end.x - segment.start.x));
        fractions
            .filter(|t| (0.0..=1.0).contains(t))
            .min_by(f64::total_cmp)
    }

    /// The path of a message, from the edge of its sender to the edge of its receiver.
    #[must_use]
    pub fn segment(&self, endpoints: Endpoints) -> Option<Segment> {
        match endpoints {
            Endpoints::None => None,
            Endpoints::Link(from, to) => {
                let from = self.node_center(from)?;
                let to = self.node_center(to)?;
                Some(Segment {
                    start: self.path_from_edge(from, to).start,
                    end: self.path_from_edge(to, from).start,
                })
            }
            Endpoints::Request(client, node) => {
                Some(self.segment(Endpoints::Response(client, node))?.reversed())
            }
            Endpoints::Response(client, node) => {
                let (_, rect) = self.clients.iter().find(|(id, _)| *id == client)?;
                let (left, right) = self.between_dividers(node)?;
                let min = rect.x.max(left) + STEP;
                let max = (rect.x + rect.width).min(right) - STEP;
                // End the path on the client's top edge, as directly below the node as obstacles
                // allow. Other clients may have pushed this one out of the node's island, so clamp
                // to its box.
                let xs = nearest_first(self.node_center(node)?.x, min, max)
                    .map(|x| x.clamp(rect.x, rect.x + rect.width));
                self.clearest_path(node, xs.map(|x| (x, rect.y).into()))
            }
        }
    }

    /// The path from a node to the divider that separates it from another. `None` if they share an
    /// island.
    ///
    /// It depends only on the divider, so everything that a node sends across it shares one path.
    #[must_use]
    pub fn path_to_divider(&self, from: u64, to: u64) -> Option<Segment> {
        let start = self.node_center(from)?;
        let end = self.node_center(to)?;
        let direct = Segment { start, end };
        let x = direct.at(self.divider_crossing(direct)?).x.round();
        let (_, island) = self.islands.first()?;
        let ys = nearest_first(start.y, self.heading_height() + STEP, island.height - STEP);
        self.clearest_path(from, ys.map(|y| (x, y).into()))
    }

    /// The first clear path from a node to one of `ends`, or else the least obstructed one.
    pub(super) fn clearest_path(
        &self,
        node: u64,
        ends: impl Iterator<Item = Point>,
    ) -> Option<Segment> {
        let center = self.node_center(node)?;
        let mut best: Option<(f64, Segment)> = None;
        for path in ends.map(|end| self.path_from_edge(center, end)) {
            let obstruction = self.obstruction(node, path);
            if obstruction == 0.0 {
                return Some(path);
            }
            if best.is_none_or(|(least, _)| obstruction < least) {
                best = Some((obstruction, path));
            }
        }
        best.map(|(_, path)| path)
    }

    /// The path from the edge of the node at `center` to a point.
    fn path_from_edge(&self, center: Point, end: Point) -> Segment {
        let start = center.toward(center.direction(end), self.radius);
        Segment { start, end }
    }

    /// How far a path from `node` intrudes on labels, on the other nodes and on the links to them. Zero
    /// if it is clear.
    fn obstruction(&self, node: u64, path: Segment) -> f64 {
        let center = self.node_center(node).unwrap_or_default();
        let peers = self.slots.iter().filter(|slot| slot.id != node);
        let links = peers.map(|slot| Segment {
            start: center,
            end: slot.at,
        });
        let links = links.filter(|link| self.divider_crossing(*link).is_none());
        let link_middles = Vec::from_iter(links.map(|link| link.at(0.5)));
        // Crossing a link is less confusing than crossing a node or a label, so it counts a tenth
        // as much.
        let on_links = |point: Point| {
            let depths = link_middles
                .iter()
                .map(|middle| LINK_CLEARANCE - point.distance(*middle));
            0.1 * depths.fold(0.0, f64::max)
        };
        let intrusion = |point: Point, slot: &Slot| {
            let on_node = self.radius + NODE_CLEARANCE - point.distance(slot.at);
            let on_label = slot
                .label_text(self.labels, self.radius)
                .map(|text| LABEL_CLEARANCE - text.distance(point));
            let on_node = if slot.id == node { 0.0 } else { on_node };
            on_node.max(on_label.unwrap_or(0.0)).max(0.0)
        };
        let points = (0..=SAMPLES).map(|at| path.at(f64::from(at) / f64::from(SAMPLES)));
        let on_slots = |point| {
            self.slots
                .iter()
                .map(|slot| intrusion(point, slot))
                .sum::<f64>()
        };
        points.map(|point| on_slots(point) + on_links(point)).sum()
    }
}

/// Coordinates from `min` to `max`, ordered by their distance from `start`.
pub(super) fn nearest_first(start: f64, min: f64, max: f64) -> impl Iterator<Item = f64> {
    let start = start.min(max).max(min);
    let steps = 1..=((max - min) / STEP) as u32;
    let others = steps.flat_map(move |at| [-STEP, STEP].map(|step| start + step * f64::from(at)));
    std::iter::once(start).chain(others.filter(move |coordinate| (min..=max).contains(coordinate)))
}
