//! Arranges nodes on rings, as large as they can be without overlapping.

use super::{Geometry, LabelSize, PADDING, Rect, Side, Slot};
use std::f64::consts::{PI, TAU};

const MAX_RADIUS: u32 = 50;
const MIN_RADIUS: f64 = 11.0;
/// The widest shapes that a ring may take, as width over height. Rounder is preferred.
const ASPECTS: [f64; 4] = [1.2, 1.7, 2.5, 6.0];
/// The fraction by which nodes must grow to justify the next flatter ring.
const FLATNESS_COST: f64 = 0.09;
/// From this many nodes on, the links between neighbors cross labels above and below the nodes.
const SIDE_LABEL_NODES: usize = 5;
/// The fraction by which nodes may shrink to make room for labels beside them.
const SIDE_LABEL_COST: f64 = 0.2;
/// The smallest node radius with labels beside the nodes.
const SIDE_LABEL_MIN_RADIUS: u32 = 25;
/// The width over height that an island's ring may always take, so that its links are long.
const ISLAND_ASPECT: f64 = 2.0;

/// A group of nodes in its area.
pub(super) struct Ring<'a> {
    pub area: Rect,
    /// One place for each of these nodes. The places of those that are not in `nodes` stay empty.
    pub seats: &'a [u64],
    pub nodes: &'a [u64],
}

/// The size and shape that all rings of a stage share.
#[derive(Clone, Copy)]
struct Style {
    radius: f64,
    labels: LabelSize,
    /// Whether large rings have their labels to the left and right of the nodes.
    side_labels: bool,
    /// How much wider than tall the ring may be, as an index into [`ASPECTS`]. 0 is a round ring.
    flatness: usize,
    /// Whether the rings are the islands of a partition.
    is_island: bool,
}

impl Style {
    /// The best style for these groups of nodes, each in its area.
    fn choose(areas: &[(Rect, &[u64])], max_labels: LabelSize) -> Style {
        let is_island = areas.len() > 1;
        // The style with the largest nodes that fits every area, if any does.
        let largest = |labels: LabelSize, side_labels: bool, flatness: usize| {
            let min_radius = if side_labels {
                SIDE_LABEL_MIN_RADIUS
            } else {
                labels.min_node_radius()
            };
            let radii = (min_radius..=MAX_RADIUS).rev().map(f64::from);
            let mut styles = radii.map(|radius| Style {
                radius,
                labels,
                side_labels,
                flatness,
                is_island,
            });
            styles.find(|style| areas.iter().all(|(area, nodes)| style.fits(*area, nodes)))
        };
        // The first option has "stacked" labels, above and below the nodes. It takes the largest
        // label size for which some ring fits.
        let best_stacked = |labels| {
            let side_labels = false;
            let stacked = |flatness| largest(labels, side_labels, flatness);
            let styles = (0..ASPECTS.len()).filter_map(stacked);
            styles.max_by(|a, b| a.score().total_cmp(&b.score()))
        };
        let sizes = [
            max_labels,
            LabelSize::Full,
            LabelSize::Short,
            LabelSize::Hidden,
        ];
        let stacked = sizes.into_iter().find_map(best_stacked).unwrap_or(Style {
            radius: MIN_RADIUS,
            labels: LabelSize::Hidden,
            side_labels: false,
            flatness: ASPECTS.len() - 1,
            is_island,
        });
        if areas
            .iter()
            .all(|(_, nodes)| nodes.len() < SIDE_LABEL_NODES)
        {
            return stacked;
        }
        // The second option has labels beside the nodes. In a narrow island they must be short,
        // because full labels on both sides would take more than half of its width.
        let is_narrow = |(area, nodes): &(Rect, &[u64])| {
            nodes.len() >= SIDE_LABEL_NODES && area.width < 4.0 * LabelSize::Full.width()
        };
        let side_label_size = if is_island && areas.iter().any(is_narrow) {
            LabelSize::Short
        } else {
            max_labels
        };
        // Do not give up full labels for short ones.
        if side_label_size == LabelSize::Short && stacked.labels.is_wide() {
            return stacked;
        }
        // Prefer a round ring with labels beside the nodes to the `stacked` option, which has them
        // above and below. Keep `stacked` only if it shows labels and has much larger nodes.
        let is_better = |round: &Style| {
            stacked.labels == LabelSize::Hidden
                || round.radius >= (1.0 - SIDE_LABEL_COST) * stacked.score()
        };
        let side_labels = true;
        let flatness = 0;
        largest(side_label_size, side_labels, flatness)
            .filter(is_better)
            .unwrap_or(stacked)
    }

    /// The node radius, discounted for a flat ring.
    fn score(self) -> f64 {
        self.radius * (1.0 - FLATNESS_COST * self.flatness as f64)
    }

    /// Whether a ring stays in its area, with no overlap and with room for messages.
    fn fits(self, area: Rect, nodes: &[u64]) -> bool {
        let Style { radius, labels, .. } = self;
        let ring = ring(area, nodes, self);
        let label = |slot: &Slot| slot.label_area(labels, radius);
        let gap = if self.side_labels {
            1.5 * radius
        } else {
            labels.min_node_gap().max(1.2 * radius)
        };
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
}

impl Geometry {
    /// Puts each group on a ring in its area, with one node size and label size for all.
    pub(super) fn place_nodes(&mut self, rings: &[Ring]) {
        let areas = Vec::from_iter(rings.iter().map(|group| (group.area, group.seats)));
        let style = Style::choose(&areas, self.max_labels);
        let place = |group: &Ring| self.rotated(ring(group.area, group.seats, style), group.nodes);
        let mut slots = Vec::from_iter(rings.iter().flat_map(place));
        slots.sort_by_key(|slot| slot.id);
        self.labels = style.labels;
        self.radius = style.radius;
        self.slots = slots;
    }

    /// Rotates the nodes around their ring so that they travel least from where they are now.
    fn rotated(&self, ring: Vec<Slot>, nodes: &[u64]) -> Vec<Slot> {
        let rotate = |by: usize| {
            let ids = ring.iter().cycle().skip(by).map(|slot| slot.id);
            let slots = ring.iter().zip(ids).map(|(slot, id)| Slot { id, ..*slot });
            Vec::from_iter(slots.filter(|slot| nodes.contains(&slot.id)))
        };
        let travel = |slots: &Vec<Slot>| {
            let distance = |slot: &Slot| Some(self.node_center(slot.id)?.distance(slot.at).powi(2));
            slots.iter().filter_map(distance).sum::<f64>() as u64
        };
        (0..ring.len())
            .map(rotate)
            .min_by_key(travel)
            .unwrap_or_default()
    }
}

/// Puts nodes clockwise on an ellipse that is centered in `area`.
fn ring(area: Rect, nodes: &[u64], style: Style) -> Vec<Slot> {
    let Style { radius, labels, .. } = style;
    let side_labels = style.side_labels && nodes.len() >= SIDE_LABEL_NODES;
    // The first node's angle, clockwise from the top, in radians.
    let start = match nodes.len() {
        // In a wide area, two nodes are side by side.
        2 if area.width > 1.5 * area.height => -PI / 2.0,
        // Tilted, so that a client can reach the upper node in a straight line.
        2 => -0.25,
        // A square instead of a diamond.
        4 => -PI / 4.0,
        _ => 0.0,
    };
    let angle = |at: usize| start + TAU * at as f64 / nodes.len() as f64;
    // Place the nodes on the unit circle, then stretch their bounding box to fill the area.
    let unit = Vec::from_iter((0..nodes.len()).map(|at| (angle(at).sin(), -angle(at).cos())));
    // The midpoint and length of the bounding box along one axis.
    let extent = |axis: fn(&(f64, f64)) -> f64| {
        let min = unit.iter().map(axis).fold(f64::MAX, f64::min);
        let max = unit.iter().map(axis).fold(f64::MIN, f64::max);
        (min.midpoint(max), (max - min).max(1e-6))
    };
    let (mid_x, span_x) = extent(|(x, _)| *x);
    let (mid_y, span_y) = extent(|(_, y)| *y);
    // The margins between the outermost node centers and the area's edges. With labels at the sides,
    // an odd ring has no node at the very bottom, and so no label below it.
    let x_margin = if side_labels {
        radius + labels.width()
    } else {
        radius.max(labels.width() / 2.0) + PADDING
    };
    let top_margin = radius + labels.height() + PADDING;
    let has_bottom_label = !side_labels || nodes.len().is_multiple_of(2);
    let bottom_margin = if has_bottom_label {
        top_margin
    } else {
        radius + PADDING
    };
    // Limit the ring's height, so that a few nodes on a large stage stay near each other.
    let max_ry = radius * (1.0 + 0.75 * nodes.len() as f64);
    // The ellipse's semi-axes `rx` and `ry` are bounded by the area and by the aspect ratio.
    let fitting_rx = (area.width - 2.0 * x_margin).max(0.0) / span_x;
    let fitting_ry = (area.height - top_margin - bottom_margin).max(0.0) / span_y;
    let max_tallness = if side_labels { 1.1 } else { 1.5 };
    let ry = fitting_ry.min(max_ry).min(fitting_rx * max_tallness);
    // An island, or a stage that is too short for labels, needs a wide ring to leave space for
    // messages.
    let min_aspect = if style.is_island && nodes.len() > 2 {
        ISLAND_ASPECT
    } else if labels == LabelSize::Hidden || labels == LabelSize::WithAddress && ry < 2.5 * radius {
        ASPECTS[1]
    } else {
        1.0
    };
    let rx = fitting_rx.min(ry * ASPECTS[style.flatness].max(min_aspect));
    let center_x = area.center().x;
    let center_y = area.center().y + (top_margin - bottom_margin) / 2.0;
    let slot = |(id, &(x, y)): (&u64, &(f64, f64))| Slot {
        id: *id,
        at: (center_x + rx * (x - mid_x), center_y + ry * (y - mid_y)).into(),
        label_side: outward_side(x, y, side_labels),
    };
    nodes.iter().zip(&unit).map(slot).collect()
}

/// The side that faces away from the ring's center, for a node at `(x, y)` on the unit circle.
fn outward_side(x: f64, y: f64, side_labels: bool) -> Side {
    const ROUNDING_ERROR: f64 = 0.01;
    if side_labels && x < -ROUNDING_ERROR {
        Side::Left
    } else if side_labels && x > ROUNDING_ERROR {
        Side::Right
    } else if y < ROUNDING_ERROR {
        Side::Above
    } else {
        Side::Below
    }
}
