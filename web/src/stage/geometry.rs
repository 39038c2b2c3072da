//! Positions on the stage, as a pure function of its size and contents.
//!
//! ```text
//! +--island--+ > +------island------+
//! | heading  | < |     heading      |      A whole network has no islands: its
//! |  label   | > |      label       |      nodes share one ring.
//! |   (S5)   | < |       (S1)       |
//! |   (S4)   | > |   (S3)    (S2)   |
//! |  label   | < |   label   label  |
//! +----------+   +------------------+
//!            [ clients ]
//! ```
//!
//! Every label has reserved space. The layout is the one with the largest nodes in which nothing
//! overlaps. If that would make the nodes too small, labels are shortened and then dropped.

use super::layout::Layout;
use std::f64::consts::{PI, TAU};

const MAX_RADIUS: u32 = 50;
const MIN_RADIUS: f64 = 11.0;
/// The widest shapes that a ring may take, as width over height. Rounder is preferred.
const ASPECTS: [f64; 4] = [1.2, 1.7, 2.5, 6.0];
/// The fraction by which nodes must grow to justify the next flatter ring.
const FLATNESS_COST: f64 = 0.09;
/// The distance between a node or label and the edge of its area.
const PADDING: f64 = 6.0;
const MAX_CLIENT_WIDTH: f64 = 250.0;
/// A stage below this width or height uses smaller headings, gaps and clients.
const COMPACT: (f64, f64) = (520.0, 280.0);

/// A position in CSS pixels.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Point {
    pub x: f64,
    pub y: f64,
}

impl Point {
    #[must_use]
    pub fn distance(self, to: Point) -> f64 {
        f64::hypot(to.x - self.x, to.y - self.y)
    }

    /// This point moved by a multiple of a direction.
    #[must_use]
    pub fn toward(self, direction: Point, by: f64) -> Point {
        Point {
            x: self.x + direction.x * by,
            y: self.y + direction.y * by,
        }
    }

    /// The unit vector to another point, or zero if they coincide.
    #[must_use]
    pub fn direction(self, to: Point) -> Point {
        let length = self.distance(to).max(1e-9);
        Point {
            x: (to.x - self.x) / length,
            y: (to.y - self.y) / length,
        }
    }

    fn lerp(self, to: Point, t: f64) -> Point {
        Point {
            x: self.x + (to.x - self.x) * t,
            y: self.y + (to.y - self.y) * t,
        }
    }
}

impl From<(f64, f64)> for Point {
    fn from((x, y): (f64, f64)) -> Point {
        Point { x, y }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rect {
    pub x: f64,
    pub y: f64,
    pub width: f64,
    pub height: f64,
}

impl Rect {
    #[must_use]
    pub fn center(self) -> Point {
        (self.x + self.width / 2.0, self.y + self.height / 2.0).into()
    }

    fn intersects(self, other: Rect) -> bool {
        let (a, b) = (self.center(), other.center());
        2.0 * (a.x - b.x).abs() < self.width + other.width
            && 2.0 * (a.y - b.y).abs() < self.height + other.height
    }

    fn distance(self, to: Point) -> f64 {
        let x = to.x.clamp(self.x, self.x + self.width);
        let y = to.y.clamp(self.y, self.y + self.height);
        to.distance(Point { x, y })
    }
}

/// A straight path between the edges of two things.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Segment {
    pub start: Point,
    pub end: Point,
}

impl Segment {
    /// The point at a fraction of the length.
    #[must_use]
    pub fn at(self, t: f64) -> Point {
        self.start.lerp(self.end, t)
    }

    #[must_use]
    pub fn length(self) -> f64 {
        self.start.distance(self.end)
    }

    /// An SVG transform to the point at `t`, with the x axis along the segment.
    #[must_use]
    pub fn transform(self, t: f64) -> String {
        let Point { x, y } = self.at(t);
        let angle = f64::atan2(self.end.y - self.start.y, self.end.x - self.start.x);
        format!("translate({x:.1} {y:.1}) rotate({:.0})", angle.to_degrees())
    }

    /// SVG path data from the start to the point at `t`.
    #[must_use]
    pub fn path(self, t: f64) -> String {
        let (from, to) = (self.start, self.at(t));
        format!("M{:.1} {:.1}L{:.1} {:.1}", from.x, from.y, to.x, to.y)
    }
}

/// The sender and receiver of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Way {
    #[default]
    None,
    /// From node to node.
    Link(u64, u64),
    /// From a client to a node.
    Request(u64, u64),
    /// From a node back to a client, as (client, node).
    Answer(u64, u64),
}

/// How much room each node's label has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LabelSize {
    /// For "follower, term 2".
    #[default]
    Full,
    /// For "follower".
    Short,
    Hidden,
}

impl LabelSize {
    #[must_use]
    pub fn width(self) -> f64 {
        match self {
            LabelSize::Full => 164.0,
            LabelSize::Short => 88.0,
            LabelSize::Hidden => 0.0,
        }
    }

    /// The height including the distance from the node.
    #[must_use]
    pub fn height(self) -> f64 {
        match self {
            LabelSize::Full => 26.0,
            LabelSize::Short => 21.0,
            LabelSize::Hidden => 0.0,
        }
    }

    /// The smallest node radius, and the smallest gap between nodes, that go with this size.
    fn minimums(self) -> (u32, f64) {
        match self {
            LabelSize::Full => (30, 56.0),
            LabelSize::Short => (25, 40.0),
            LabelSize::Hidden => (12, 18.0),
        }
    }
}

/// The position of a node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Slot {
    pub id: u64,
    pub at: Point,
    pub label_above: bool,
}

/// What the stage contains.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contents {
    pub nodes: Vec<u64>,
    /// The sides of a partition. Empty if the network is whole.
    pub islands: Vec<Vec<u64>>,
    pub clients: Vec<u64>,
    /// The island of the node that each client last contacted, by client.
    pub client_islands: Vec<(u64, usize)>,
    /// The width to keep free on the left of the clients.
    pub dock_inset: f64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Geometry {
    pub width: f64,
    pub height: f64,
    /// The outer radius of a node, including its timer.
    pub radius: f64,
    pub labels: LabelSize,
    pub slots: Vec<Slot>,
    /// From left to right, each with its index in [`Contents::islands`].
    pub islands: Vec<(usize, Rect)>,
    pub clients: Vec<(u64, Rect)>,
}

impl Geometry {
    /// Lays out the stage. Nodes that the user has moved keep their position while the network is whole.
    #[must_use]
    pub fn new((width, height): (f64, f64), contents: &Contents, layout: &Layout) -> Geometry {
        let mut geometry = Geometry {
            width,
            height,
            ..Geometry::default()
        };
        let dock = geometry.place_clients(contents);
        let field = Rect {
            width,
            height: height - dock,
            ..Rect::default()
        };
        geometry.place_nodes(&[(field, &contents.nodes[..])]);
        if contents.islands.is_empty() {
            geometry.apply(layout);
        } else {
            geometry.split(field, &contents.islands);
            geometry.align_clients(contents);
        }
        geometry
    }

    #[must_use]
    pub fn is_compact(&self) -> bool {
        self.width < COMPACT.0 || self.height < COMPACT.1
    }

    /// The height of an island's heading.
    #[must_use]
    pub fn heading(&self) -> f64 {
        if self.is_compact() { 22.0 } else { 34.0 }
    }

    /// Returns the height that the clients, and anything beside them, take.
    fn place_clients(&mut self, contents: &Contents) -> f64 {
        if contents.clients.is_empty() && contents.dock_inset == 0.0 {
            return 0.0;
        }
        let (height, margin) = if self.is_compact() {
            (28.0, 4.0)
        } else {
            (36.0, 10.0)
        };
        let (count, room) = (
            contents.clients.len() as f64,
            self.width - contents.dock_inset,
        );
        let pitch = (room / count).min(MAX_CLIENT_WIDTH);
        let left = ((self.width - count * pitch) / 2.0).max(contents.dock_inset);
        for (at, id) in contents.clients.iter().enumerate() {
            let rect = Rect {
                x: left + at as f64 * pitch + 2.0,
                y: self.height - height,
                width: (pitch - 4.0).max(0.0),
                height,
            };
            self.clients.push((*id, rect));
        }
        height + margin
    }

    /// Moves each client below its island, so that its requests do not seem to cross the cut.
    fn align_clients(&mut self, contents: &Contents) {
        let center = |(client, rect): &(u64, Rect)| {
            let island = contents.client_islands.iter().find(|(id, _)| id == client);
            let area = self
                .islands
                .iter()
                .find(|(at, _)| Some(at) == island.map(|(_, at)| at));
            area.map_or(*rect, |(_, area)| *area).center().x
        };
        let mut order = Vec::from_iter(self.clients.iter().map(center).enumerate());
        order.sort_by(|a, b| a.1.total_cmp(&b.1));
        let mut left = contents.dock_inset;
        for (rank, (at, center)) in order.iter().enumerate() {
            let rect = &mut self.clients[*at].1;
            let pitch = rect.width + 4.0;
            let right = self.width - (order.len() - rank) as f64 * pitch;
            left = (center - pitch / 2.0).min(right).max(left);
            rect.x = left + 2.0;
            left += pitch;
        }
    }

    /// Moves the nodes from their ring into islands, each on the side where its nodes were.
    fn split(&mut self, field: Rect, islands: &[Vec<u64>]) {
        let mean_x = |nodes: &[u64]| {
            let sum: f64 = nodes
                .iter()
                .filter_map(|id| self.place(*id))
                .map(|at| at.x)
                .sum();
            (sum / nodes.len().max(1) as f64).round() as i64
        };
        let mut order = Vec::from_iter(0..islands.len());
        order.sort_by_key(|at| (mean_x(&islands[*at]), islands[*at].len()));
        let weight = |nodes: &Vec<u64>| match nodes.len() {
            0..=2 => 1.0,
            3 | 4 => 2.0,
            _ => 2.7,
        };
        let gap = if self.is_compact() || islands.len() > 3 {
            20.0
        } else {
            44.0
        };
        let room = field.width - gap * (islands.len() - 1) as f64;
        let unit = room.max(0.0) / islands.iter().map(weight).sum::<f64>();
        let (mut x, mut areas) = (0.0, Vec::new());
        for at in order {
            let width = unit * weight(&islands[at]);
            let island = Rect { x, width, ..field };
            let inner = Rect {
                y: self.heading(),
                height: field.height - self.heading() - 2.0,
                ..island
            };
            self.islands.push((at, island));
            areas.push((inner, &islands[at][..]));
            x += width + gap;
        }
        self.place_nodes(&areas);
    }

    /// Puts each group on a ring in its area, with one node size and label size for all.
    fn place_nodes(&mut self, areas: &[(Rect, &[u64])]) {
        let arrange = |labels, radius, aspect| {
            let rings = areas
                .iter()
                .map(|(area, nodes)| ring(*area, nodes, labels, radius, aspect));
            rings.collect::<Vec<Vec<Slot>>>()
        };
        let best = |labels: LabelSize| {
            let options = ASPECTS.iter().enumerate().filter_map(|(flatness, aspect)| {
                let mut radii = (labels.minimums().0..=MAX_RADIUS).rev().map(f64::from);
                let radius = radii.find(|radius| {
                    let rings = arrange(labels, *radius, *aspect);
                    rings
                        .iter()
                        .zip(areas)
                        .all(|(ring, (area, _))| fits(ring, *area, labels, *radius))
                })?;
                Some((
                    radius * (1.0 - FLATNESS_COST * flatness as f64),
                    radius,
                    *aspect,
                ))
            });
            let (_, radius, aspect) = options.max_by(|a, b| a.0.total_cmp(&b.0))?;
            Some((labels, radius, aspect))
        };
        let sizes = [LabelSize::Full, LabelSize::Short, LabelSize::Hidden];
        let fallback = (LabelSize::Hidden, MIN_RADIUS, ASPECTS[3]);
        let (labels, radius, aspect) = sizes.into_iter().find_map(best).unwrap_or(fallback);
        let rings = arrange(labels, radius, aspect);
        let mut slots = Vec::from_iter(rings.into_iter().flat_map(|ring| self.rotated(ring)));
        slots.sort_by_key(|slot| slot.id);
        (self.labels, self.radius, self.slots) = (labels, radius, slots);
    }

    /// Rotates the nodes around their ring so that they travel least from where they are now.
    fn rotated(&self, ring: Vec<Slot>) -> Vec<Slot> {
        let rotate = |by: usize| {
            let ids = ring.iter().cycle().skip(by).map(|slot| slot.id);
            Vec::from_iter(ring.iter().zip(ids).map(|(slot, id)| Slot { id, ..*slot }))
        };
        let travel = |slots: &Vec<Slot>| {
            let distance = |slot: &Slot| Some(self.place(slot.id)?.distance(slot.at).powi(2));
            slots.iter().filter_map(distance).sum::<f64>() as u64
        };
        (0..ring.len())
            .map(rotate)
            .min_by_key(travel)
            .unwrap_or_default()
    }

    fn apply(&mut self, layout: &Layout) {
        let within = |value: f64, margin: f64, size: f64| value.min(size - margin).max(margin);
        for slot in &mut self.slots {
            if let Some((x, y)) = layout.of(slot.id) {
                slot.at = Point {
                    x: within(x * self.width, self.radius + PADDING, self.width),
                    y: within(y * self.height, self.radius + PADDING, self.height),
                };
                // Keeps the label on the stage.
                slot.label_above = slot.at.y > self.radius + self.labels.height();
            }
        }
    }

    /// This layout with its nodes a fraction `t` of the way from their positions in `from`.
    #[must_use]
    pub fn blend(&self, from: &Geometry, t: f64) -> Geometry {
        let mut blended = self.clone();
        blended.radius = from.radius + (self.radius - from.radius) * t;
        for slot in &mut blended.slots {
            slot.at = from
                .place(slot.id)
                .map_or(slot.at, |start| start.lerp(slot.at, t));
        }
        blended
    }

    /// A point as fractions of the width and height.
    #[must_use]
    pub fn fraction(&self, point: Point) -> (f64, f64) {
        (
            point.x / self.width.max(1.0),
            point.y / self.height.max(1.0),
        )
    }

    /// The center of a node.
    #[must_use]
    pub fn place(&self, node: u64) -> Option<Point> {
        self.slots
            .iter()
            .find(|slot| slot.id == node)
            .map(|slot| slot.at)
    }

    /// The x coordinates of the cuts between islands, from left to right.
    pub fn cuts(&self) -> impl Iterator<Item = f64> {
        let pairs = self.islands.windows(2);
        pairs.map(|pair| (pair[0].1.x + pair[0].1.width).midpoint(pair[1].1.x))
    }

    /// The fraction of a segment at which it first crosses a cut between islands.
    #[must_use]
    pub fn crossing(&self, segment: Segment) -> Option<f64> {
        let fractions = self
            .cuts()
            .map(|x| (x - segment.start.x) / (segment.end.x - segment.start.x));
        fractions
            .filter(|t| (0.0..=1.0).contains(t))
            .min_by(f64::total_cmp)
    }

    /// The path of a message, from the edge of its sender to the edge of its receiver.
    #[must_use]
    pub fn segment(&self, way: Way) -> Option<Segment> {
        let edge = |node: Point, other: Point| node.toward(node.direction(other), self.radius);
        let dock = |client: u64| {
            let (_, rect) = self.clients.iter().find(|(id, _)| *id == client)?;
            Some(Point::from((rect.center().x, rect.y)))
        };
        let (start, end) = match way {
            Way::None => return None,
            Way::Link(from, to) => {
                let (from, to) = (self.place(from)?, self.place(to)?);
                (edge(from, to), edge(to, from))
            }
            Way::Request(client, node) => (dock(client)?, edge(self.place(node)?, dock(client)?)),
            Way::Answer(client, node) => (edge(self.place(node)?, dock(client)?), dock(client)?),
        };
        Some(Segment { start, end })
    }
}

/// Puts nodes clockwise on an ellipse that is centered in `area`.
fn ring(area: Rect, nodes: &[u64], labels: LabelSize, radius: f64, aspect: f64) -> Vec<Slot> {
    let start = match nodes.len() {
        2 if area.width > 1.5 * area.height => -PI / 2.0,
        4 => -PI / 4.0,
        _ => 0.0,
    };
    let angle = |at: usize| start + TAU * at as f64 / nodes.len() as f64;
    let unit = Vec::from_iter((0..nodes.len()).map(|at| (angle(at).sin(), -angle(at).cos())));
    let extent = |axis: fn(&(f64, f64)) -> f64| {
        let min = unit.iter().map(axis).fold(f64::MAX, f64::min);
        let max = unit.iter().map(axis).fold(f64::MIN, f64::max);
        (min.midpoint(max), (max - min).max(1e-6))
    };
    let ((mid_x, span_x), (mid_y, span_y)) = (extent(|at| at.0), extent(|at| at.1));
    let room_x = area.width - 2.0 * (radius.max(labels.width() / 2.0) + PADDING);
    let room_y = area.height - 2.0 * (radius + labels.height() + PADDING);
    // Few nodes on a large stage stay near each other.
    let limit = radius * (1.0 + 0.75 * nodes.len() as f64);
    let (max_x, max_y) = (room_x.max(0.0) / span_x, room_y.max(0.0) / span_y);
    let ry = max_y.min(limit).min(max_x * 1.5);
    let rx = max_x.min(ry * aspect);
    let center = area.center();
    let slot = |(id, (x, y)): (&u64, &(f64, f64))| Slot {
        id: *id,
        at: (center.x + rx * (x - mid_x), center.y + ry * (y - mid_y)).into(),
        label_above: *y < 0.01,
    };
    nodes.iter().zip(&unit).map(slot).collect()
}

/// Whether a ring stays in its area, with no overlap and with room for messages.
fn fits(ring: &[Slot], area: Rect, labels: LabelSize, radius: f64) -> bool {
    let label = |slot: &Slot| Rect {
        x: slot.at.x - labels.width() / 2.0,
        y: slot.at.y
            + if slot.label_above {
                -radius - labels.height()
            } else {
                radius
            },
        width: labels.width(),
        height: labels.height(),
    };
    let gap = labels.minimums().1.max(1.2 * radius);
    let is_clear = |a: &Slot, b: &Slot| {
        let has_label = labels != LabelSize::Hidden;
        let collides = label(a).intersects(label(b)) || label(a).distance(b.at) < radius + 4.0;
        a.at.distance(b.at) >= 2.0 * radius + gap && !(has_label && collides)
    };
    area.width >= labels.width().max(2.0 * (radius + PADDING))
        && area.height >= 2.0 * (radius + labels.height() + PADDING)
        && ring
            .iter()
            .all(|a| ring.iter().all(|b| a.id == b.id || is_clear(a, b)))
}

/// Whether a point lies inside a polygon (ray casting).
#[must_use]
pub fn inside(outline: &[Point], point: Point) -> bool {
    let edges = outline.iter().zip(outline.iter().cycle().skip(1));
    let crossed = edges.filter(|(a, b)| {
        (a.y > point.y) != (b.y > point.y)
            && point.x < a.x + (point.y - a.y) / (b.y - a.y) * (b.x - a.x)
    });
    crossed.count() % 2 == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cluster whose first `cut_off` nodes are one island.
    fn contents(nodes: u64, cut_off: u64) -> Contents {
        let islands = vec![(1..=cut_off).collect(), (cut_off + 1..=nodes).collect()];
        Contents {
            nodes: (1..=nodes).collect(),
            islands: if cut_off == 0 { Vec::new() } else { islands },
            clients: vec![1],
            ..Contents::default()
        }
    }

    #[test]
    fn nodes_stay_apart_and_on_the_stage() {
        for size in [
            (820.0, 560.0),
            (760.0, 370.0),
            (420.0, 300.0),
            (358.0, 220.0),
        ] {
            for (nodes, cut_off) in
                (1..=9).flat_map(|nodes| (0..nodes).map(move |cut| (nodes, cut)))
            {
                let geometry = Geometry::new(size, &contents(nodes, cut_off), &Layout::default());
                let (radius, case) = (geometry.radius, (size, nodes, cut_off));
                for Slot { id, at, .. } in &geometry.slots {
                    assert!(at.x >= radius && at.x + radius <= size.0, "{case:?}");
                    assert!(
                        at.y >= radius && at.y + radius <= geometry.clients[0].1.y,
                        "{case:?}"
                    );
                    let mut others = geometry.slots.iter().filter(|other| other.id != *id);
                    assert!(
                        others.all(|other| other.at.distance(*at) > 2.0 * radius),
                        "{case:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn labels_are_dropped_only_where_room_is_short() {
        let labels = |size| Geometry::new(size, &contents(5, 2), &Layout::default()).labels;
        assert_eq!(labels((820.0, 560.0)), LabelSize::Full);
        assert_eq!(labels((358.0, 220.0)), LabelSize::Hidden);
    }

    #[test]
    fn only_messages_between_islands_cross_the_cut() {
        let geometry = Geometry::new((820.0, 560.0), &contents(5, 2), &Layout::default());
        let crossing = |from, to| geometry.crossing(geometry.segment(Way::Link(from, to)).unwrap());
        assert!(crossing(1, 3).is_some() && crossing(5, 2).is_some());
        assert!(crossing(1, 2).is_none() && crossing(3, 5).is_none());
    }

    #[test]
    fn a_moved_node_stays_on_the_stage() {
        let mut layout = Layout::default();
        layout.put(2, (0.25, 0.75));
        layout.put(4, (0.0, 1.0));
        let geometry = Geometry::new((600.0, 600.0), &contents(5, 0), &layout);
        assert_eq!(geometry.place(2), Some(Point { x: 150.0, y: 450.0 }));
        let corner = geometry.place(4).unwrap();
        assert!(corner.x > geometry.radius && corner.y + geometry.radius < 600.0);
    }

    #[test]
    fn a_lasso_contains_what_is_inside() {
        let square = [(0.0, 0.0), (10.0, 0.0), (10.0, 10.0), (0.0, 10.0)].map(Point::from);
        assert!(inside(&square, (5.0, 5.0).into()));
        assert!(!inside(&square, (15.0, 5.0).into()));
        assert!(!inside(&[], (5.0, 5.0).into()));
    }
}
