//! Positions on the stage, as a pure function of its size, its contents and the layout before. An
//! island is one side of a network partition.
//!
//! ```text
//! +--island--+ > +------island------+
//! | heading  | < |     heading      |      Without a partition, all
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
//! On a ring of five or more, labels stand beside their nodes if the width allows, clear of the links.

mod dock;
mod paths;
mod rings;
mod shapes;

pub use shapes::{Point, Rect, Segment, polygon_contains};

use super::layout::Layout;
use rings::Ring;

/// The distance between a node or label and the edge of its area.
const PADDING: f64 = 6.0;
/// The distance between a node and a label above or below it.
const STACKED_LABEL_GAP: f64 = 7.0;
/// The distance between a node and a label to its left or right.
pub const SIDE_LABEL_GAP: f64 = 12.0;
/// A stage below this width or height uses smaller headings, gaps and clients.
const COMPACT: (f64, f64) = (520.0, 280.0);
/// With smaller nodes than this, messages are smaller too.
const SMALL_NODE_RADIUS: f64 = 30.0;
/// The scale of those messages. It keeps their text above 10 pixels.
const SMALL_MESSAGE_SCALE: f64 = 0.8;

/// How much space each node's label has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LabelSize {
    /// Like `Full`, with a second line.
    WithAddress,
    /// For "follower, term 2".
    #[default]
    Full,
    /// For "follower".
    Short,
    Hidden,
}

impl LabelSize {
    #[must_use]
    pub fn is_wide(self) -> bool {
        matches!(self, LabelSize::Full | LabelSize::WithAddress)
    }

    #[must_use]
    pub fn width(self) -> f64 {
        match self {
            LabelSize::Full | LabelSize::WithAddress => 164.0,
            LabelSize::Short => 88.0,
            LabelSize::Hidden => 0.0,
        }
    }

    /// The height including the distance from the node.
    #[must_use]
    pub fn height(self) -> f64 {
        match self {
            LabelSize::WithAddress => 45.0,
            LabelSize::Full => 26.0,
            LabelSize::Short => 21.0,
            LabelSize::Hidden => 0.0,
        }
    }

    fn min_node_radius(self) -> u32 {
        match self {
            LabelSize::Full | LabelSize::WithAddress => 30,
            LabelSize::Short => 25,
            LabelSize::Hidden => 12,
        }
    }

    fn min_node_gap(self) -> f64 {
        match self {
            LabelSize::Full | LabelSize::WithAddress => 56.0,
            LabelSize::Short => 40.0,
            LabelSize::Hidden => 18.0,
        }
    }
}

/// The side of a node that its label is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Above,
    Below,
    Left,
    Right,
}

/// The position of a node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Slot {
    pub id: u64,
    pub at: Point,
    pub label_side: Side,
}

impl Slot {
    /// The space that is reserved for its label.
    fn label_area(&self, size: LabelSize, radius: f64) -> Rect {
        let width = size.width();
        let height = size.height();
        let (left, top) = match self.label_side {
            Side::Above => (-width / 2.0, -radius - height),
            Side::Below => (-width / 2.0, radius),
            Side::Left => (-radius - width, -height / 2.0),
            Side::Right => (radius, -height / 2.0),
        };
        Rect {
            x: self.at.x + left,
            y: self.at.y + top,
            width,
            height,
        }
    }

    /// The part of that space that a typical label covers. `None` if labels are hidden.
    #[must_use]
    pub fn label_text(&self, size: LabelSize, radius: f64) -> Option<Rect> {
        let reserved = self.label_area(size, radius);
        let width = 0.7 * reserved.width;
        let spare_width = reserved.width - width;
        // The text's offset within the reserved space. It is centered above or below the node, and
        // aligned toward the node at its sides. In each case it keeps a gap from the node.
        let (left, top) = match self.label_side {
            Side::Above => (spare_width / 2.0, 0.0),
            Side::Below => (spare_width / 2.0, STACKED_LABEL_GAP),
            Side::Left => (spare_width - SIDE_LABEL_GAP, STACKED_LABEL_GAP / 2.0),
            Side::Right => (SIDE_LABEL_GAP, STACKED_LABEL_GAP / 2.0),
        };
        (size != LabelSize::Hidden).then_some(Rect {
            x: reserved.x + left,
            y: reserved.y + top,
            width,
            height: reserved.height - STACKED_LABEL_GAP,
        })
    }
}

/// What the stage contains.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contents {
    /// The label size to use if there is space for it.
    pub max_labels: LabelSize,
    pub nodes: Vec<u64>,
    /// The sides of a partition. Empty if there is no partition.
    pub islands: Vec<Vec<u64>>,
    /// Each client with the node that it last contacted.
    pub clients: Vec<(u64, Option<u64>)>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Geometry {
    pub width: f64,
    pub height: f64,
    /// The outer radius of a node, including its timer.
    pub radius: f64,
    pub labels: LabelSize,
    pub max_labels: LabelSize,
    pub slots: Vec<Slot>,
    /// From left to right, each with its index in [`Contents::islands`].
    pub islands: Vec<(usize, Rect)>,
    pub clients: Vec<(u64, Rect)>,
    /// The nodes that each island has places for, from left to right. Some may have left it.
    seats: Vec<Vec<u64>>,
}

impl Geometry {
    #[must_use]
    #[cfg(test)]
    pub fn new(size: (f64, f64), contents: &Contents, layout: &Layout) -> Geometry {
        Geometry::default().next(size, contents, layout)
    }

    /// Lays out the stage, with as few changes to the islands of this layout as possible. Nodes that
    /// the user has moved keep their position unless there is a partition.
    #[must_use]
    pub fn next(
        &self,
        (width, height): (f64, f64),
        contents: &Contents,
        layout: &Layout,
    ) -> Geometry {
        let mut geometry = Geometry {
            width,
            height,
            max_labels: contents.max_labels,
            ..Geometry::default()
        };
        // The row of clients (the dock) takes the bottom of the stage, and the nodes get the rest.
        let (client_height, margin) = geometry.dock_size();
        let client_row_height = if contents.clients.is_empty() {
            0.0
        } else {
            client_height + margin
        };
        let node_area = Rect {
            width,
            height: height - client_row_height,
            ..Rect::default()
        };
        // Start with one ring even in a partition, because islands are ordered by ring position.
        geometry.place_nodes(&[Ring {
            area: node_area,
            seats: &contents.nodes,
            nodes: &contents.nodes,
        }]);
        if contents.islands.is_empty() {
            geometry.apply_moved_nodes(layout);
        } else {
            if !self.islands.is_empty() {
                geometry.slots.clone_from(&self.slots);
            }
            geometry.split_into_islands(node_area, &contents.islands, self);
        }
        geometry.place_clients(&contents.clients);
        geometry
    }

    #[must_use]
    pub fn is_compact(&self) -> bool {
        self.width < COMPACT.0 || self.height < COMPACT.1
    }

    /// The scale at which every message is drawn.
    #[must_use]
    pub fn message_scale(&self) -> f64 {
        if self.radius < SMALL_NODE_RADIUS || self.is_compact() {
            SMALL_MESSAGE_SCALE
        } else {
            1.0
        }
    }

    /// The height of an island's heading.
    #[must_use]
    pub fn heading_height(&self) -> f64 {
        if self.is_compact() { 22.0 } else { 34.0 }
    }

    /// Moves the nodes into islands, each on the side where its nodes were. An island that keeps its
    /// area and gains no new node also keeps its places.
    fn split_into_islands(&mut self, node_area: Rect, islands: &[Vec<u64>], old: &Geometry) {
        let mean_x = |nodes: &[u64]| {
            let sum: f64 = nodes
                .iter()
                .filter_map(|id| self.node_center(*id))
                .map(|at| at.x)
                .sum();
            (sum / nodes.len().max(1) as f64).round() as i64
        };
        let mut order = Vec::from_iter(0..islands.len());
        order.sort_by_key(|index| (mean_x(&islands[*index]), islands[*index].len()));
        // An island's relative width depends on how many nodes its ring must fit.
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
        let usable_width = node_area.width - gap * (islands.len() - 1) as f64;
        let unit = usable_width.max(0.0) / islands.iter().map(weight).sum::<f64>();
        let mut x = 0.0;
        let mut areas = Vec::new();
        for index in order {
            let width = unit * weight(&islands[index]);
            let island = Rect {
                x,
                width,
                ..node_area
            };
            let inner = Rect {
                y: self.heading_height(),
                height: node_area.height - self.heading_height() - 2.0,
                ..island
            };
            let nodes = &islands[index];
            let kept = old
                .islands
                .iter()
                .zip(&old.seats)
                .find(|((_, rect), seats)| {
                    (rect.x, rect.width) == (x, width)
                        && nodes.iter().all(|node| seats.contains(node))
                });
            if kept.is_some() {
                // A returning node takes its own place, however far that is.
                let is_inside = |slot: &Slot| (x..x + width).contains(&slot.at.x);
                self.slots
                    .retain(|slot| is_inside(slot) || !nodes.contains(&slot.id));
            }
            let seats = kept.map_or(nodes, |(_, seats)| seats);
            self.islands.push((index, island));
            self.seats.push(seats.clone());
            areas.push(Ring {
                area: inner,
                seats,
                nodes,
            });
            x += width + gap;
        }
        self.place_nodes(&areas);
    }

    /// Applies the positions to which the user has dragged nodes, clamped to the stage.
    fn apply_moved_nodes(&mut self, layout: &Layout) {
        let clamp_with_margin =
            |value: f64, margin: f64, size: f64| value.min(size - margin).max(margin);
        for slot in &mut self.slots {
            if let Some((x, y)) = layout.of(slot.id) {
                slot.at = Point {
                    x: clamp_with_margin(x * self.width, self.radius + PADDING, self.width),
                    y: clamp_with_margin(y * self.height, self.radius + PADDING, self.height),
                };
                // Keeps the label on the stage.
                let fits_above = slot.at.y > self.radius + self.labels.height();
                slot.label_side = if fits_above { Side::Above } else { Side::Below };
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
                .node_center(slot.id)
                .map_or(slot.at, |start| start.lerp(slot.at, t));
        }
        blended
    }

    /// The nearest center at which a node is wholly on the stage.
    #[must_use]
    pub fn keep_on_stage(&self, at: Point) -> Point {
        let clamp = |value: f64, size: f64| value.min(size - self.radius).max(self.radius);
        (clamp(at.x, self.width), clamp(at.y, self.height)).into()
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
    pub fn node_center(&self, node: u64) -> Option<Point> {
        self.slots
            .iter()
            .find(|slot| slot.id == node)
            .map(|slot| slot.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::message::Endpoints;

    /// The size of the smallest drawn AppendEntries message, in pixels.
    const ENTRY_WIDTH: f64 = 46.0;
    const ENTRY_HEIGHT: f64 = 26.0;

    /// A cluster with one client. The first `cut_off` nodes, if any, are partitioned from the rest.
    fn contents(nodes: u64, cut_off: u64) -> Contents {
        let islands = vec![(1..=cut_off).collect(), (cut_off + 1..=nodes).collect()];
        Contents {
            nodes: (1..=nodes).collect(),
            islands: if cut_off == 0 { Vec::new() } else { islands },
            clients: vec![(1, None)],
            ..Contents::default()
        }
    }

    #[test]
    fn nodes_stay_apart_and_on_the_stage() {
        // Desktop to phone sizes, each with every cluster size and every two-way partition.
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
                let radius = geometry.radius;
                let case = (size, nodes, cut_off);
                let (width, _) = size;
                let (_, client_box) = geometry.clients[0];
                for Slot { id, at, .. } in &geometry.slots {
                    assert!(at.x >= radius && at.x + radius <= width, "{case:?}");
                    assert!(at.y >= radius && at.y + radius <= client_box.y, "{case:?}");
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
    fn seven_nodes_form_a_round_ring_on_a_short_stage() {
        let contents = Contents {
            clients: Vec::new(),
            ..contents(7, 0)
        };
        let geometry = Geometry::new((753.0, 295.0), &contents, &Layout::default());
        let spread = |axis: fn(&Slot) -> f64| {
            let values = || geometry.slots.iter().map(axis);
            values().fold(f64::MIN, f64::max) - values().fold(f64::MAX, f64::min)
        };
        assert_eq!(geometry.labels, LabelSize::Full);
        assert!(spread(|slot| slot.at.x) < 1.25 * spread(|slot| slot.at.y));
    }

    #[test]
    fn entries_in_flight_stay_clear_of_labels() {
        let entry_at = |center: Point| Rect::centered(center, ENTRY_WIDTH, ENTRY_HEIGHT);
        for size in [(790.0, 590.0), (760.0, 370.0)] {
            for nodes in [3, 5, 7] {
                let geometry = Geometry::new(size, &contents(nodes, 0), &Layout::default());
                let slots = geometry.slots.iter();
                let labels =
                    slots.filter_map(|slot| slot.label_text(geometry.labels, geometry.radius));
                let labels = Vec::from_iter(labels);
                let links = (1..=nodes).flat_map(|from| (1..from).map(move |to| (from, to)));
                for (from, to) in links {
                    let path = geometry.segment(Endpoints::Link(from, to)).unwrap();
                    // A message starts and ends a little away from the nodes.
                    for tenth in 3..=7 {
                        let entry = entry_at(path.at(f64::from(tenth) / 10.0));
                        let is_clear = !labels.iter().any(|label| label.intersects(entry));
                        assert!(is_clear, "{size:?}, {nodes} nodes, S{from} to S{to}");
                    }
                }
            }
        }
    }

    #[test]
    fn majority_spreads_across_its_island() {
        // The stage of a 1366x650 window.
        for (nodes, cut_off) in [(5, 1), (5, 2), (7, 1), (7, 2), (7, 3)] {
            let contents = contents(nodes, cut_off);
            let geometry = Geometry::new((773.0, 398.0), &contents, &Layout::default());
            let majority_index = 1;
            let majority = &contents.islands[majority_index];
            let (_, island) = geometry
                .islands
                .iter()
                .find(|(index, _)| *index == majority_index)
                .unwrap();
            let xs = || {
                majority
                    .iter()
                    .map(|id| geometry.node_center(*id).unwrap().x)
            };
            let spread = xs().fold(f64::MIN, f64::max) - xs().fold(f64::MAX, f64::min);
            let used = (spread + 2.0 * geometry.radius) / island.width;
            assert!(used > 0.6, "{nodes} nodes, {cut_off} cut off: {used}");
            // Every link has room for an entry with its label.
            for (from, to) in majority.iter().zip(majority.iter().cycle().skip(1)) {
                assert!(
                    geometry.has_room(Endpoints::Link(*from, *to), (ENTRY_WIDTH, ENTRY_HEIGHT))
                );
            }
        }
    }

    #[test]
    fn wide_message_has_no_room_on_a_short_link() {
        let geometry = Geometry::new((358.0, 220.0), &contents(7, 0), &Layout::default());
        let request_vote = (105.0, 26.0);
        // S4 and S5 are side by side at the bottom of the ring, and S1 is at the top.
        assert!(!geometry.has_room(Endpoints::Link(4, 5), request_vote));
        assert!(geometry.has_room(Endpoints::Link(1, 4), request_vote));
    }

    #[test]
    fn small_stage_hides_labels() {
        // `contents(5, 2)` is a cluster of five nodes, in which S1 and S2 are cut off.
        let labels = |size| Geometry::new(size, &contents(5, 2), &Layout::default()).labels;
        assert_eq!(labels((820.0, 560.0)), LabelSize::Full);
        assert_eq!(labels((358.0, 220.0)), LabelSize::Hidden);
    }

    #[test]
    fn only_messages_between_islands_cross_the_divider() {
        // S1 and S2 are on one side of the partition, and S3 to S5 are on the other.
        let geometry = Geometry::new((820.0, 560.0), &contents(5, 2), &Layout::default());
        let crossing = |from, to| {
            geometry.divider_crossing(geometry.segment(Endpoints::Link(from, to)).unwrap())
        };
        assert!(crossing(1, 3).is_some() && crossing(5, 2).is_some());
        assert!(crossing(1, 2).is_none() && crossing(3, 5).is_none());
    }

    #[test]
    fn client_path_avoids_divider_and_other_nodes() {
        for (cut_off, node) in (0..=2).flat_map(|cut| (1..=5).map(move |node| (cut, node))) {
            let contents = Contents {
                clients: vec![(1, Some(node))],
                ..contents(5, cut_off)
            };
            let geometry = Geometry::new((820.0, 560.0), &contents, &Layout::default());
            let path = geometry.segment(Endpoints::Request(1, node)).unwrap();
            assert_eq!(geometry.divider_crossing(path), None, "{cut_off} {node}");
            for other in geometry.slots.iter().filter(|slot| slot.id != node) {
                let is_clear =
                    |at| path.at(f64::from(at) / 50.0).distance(other.at) > geometry.radius;
                assert!((0..50).all(is_clear), "{cut_off} {node}");
            }
        }
    }

    #[test]
    fn wide_client_stays_on_its_side() {
        // Client 1 talks to S1, which is cut off from six other nodes. Its island is narrower than
        // the client.
        let contents = Contents {
            clients: vec![(1, Some(1))],
            ..contents(7, 1)
        };
        let geometry = Geometry::new((352.0, 170.0), &contents, &Layout::default());
        assert_eq!(
            geometry.divider_crossing(geometry.segment(Endpoints::Request(1, 1)).unwrap()),
            None
        );
    }

    #[test]
    fn messages_across_a_divider_share_one_path() {
        // S1 and S2 are cut off from S3 to S5.
        let geometry = Geometry::new((820.0, 560.0), &contents(5, 2), &Layout::default());
        assert_eq!(
            geometry.path_to_divider(1, 3).unwrap(),
            geometry.path_to_divider(1, 5).unwrap()
        );
        assert_eq!(geometry.path_to_divider(1, 2), None);
    }

    #[test]
    fn a_drop_moves_no_node_of_the_island_that_it_leaves() {
        for size in [(820.0, 560.0), (773.0, 398.0), (358.0, 220.0)] {
            for dropped in 1..=4 {
                let next = |old: &Geometry, islands| {
                    old.next(
                        size,
                        &Contents {
                            islands,
                            ..contents(5, 0)
                        },
                        &Layout::default(),
                    )
                };
                let rest = Vec::from_iter((1..=4).filter(|node| *node != dropped));
                let before = next(&Geometry::default(), vec![vec![1, 2, 3, 4], vec![5]]);
                let after = next(&before, vec![rest.clone(), vec![dropped, 5]]);
                let back = next(&after, vec![vec![1, 2, 3, 4], vec![5]]);
                for (geometry, node) in [&after, &back]
                    .into_iter()
                    .flat_map(|geometry| rest.iter().map(move |node| (geometry, *node)))
                {
                    let moved = before
                        .node_center(node)
                        .unwrap()
                        .distance(geometry.node_center(node).unwrap());
                    // All nodes shrink a little if the other island needs the room.
                    assert!(
                        moved < before.radius / 2.0,
                        "{size:?}, S{dropped}: S{node} moves by {moved}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_moved_node_stays_on_the_stage() {
        // Positions are fractions of the stage, so S4 is dragged into the bottom left corner.
        let mut layout = Layout::default();
        layout.put(2, (0.25, 0.75));
        layout.put(4, (0.0, 1.0));
        let geometry = Geometry::new((600.0, 600.0), &contents(5, 0), &layout);
        assert_eq!(geometry.node_center(2), Some(Point { x: 150.0, y: 450.0 }));
        let corner = geometry.node_center(4).unwrap();
        assert!(corner.x > geometry.radius && corner.y + geometry.radius < 600.0);
    }
}
