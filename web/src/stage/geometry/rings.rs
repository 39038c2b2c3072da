//! Arranges nodes on rings, as large as they can be without overlapping.

use super::{Geometry, LabelSize, PADDING, Rect, Slot};
use std::f64::consts::{PI, TAU};

const MAX_RADIUS: u32 = 50;
const MIN_RADIUS: f64 = 11.0;
/// The widest shapes that a ring may take, as width over height. Rounder is preferred.
const ASPECTS: [f64; 4] = [1.2, 1.7, 2.5, 6.0];
/// The fraction by which nodes must grow to justify the next flatter ring.
const FLATNESS_COST: f64 = 0.09;

impl Geometry {
    /// Puts each group on a ring in its area, with one node size and label size for all.
    pub(super) fn place_nodes(&mut self, areas: &[(Rect, &[u64])]) {
        let arrange = |labels, radius, aspect| {
            let rings = areas
                .iter()
                .map(|(area, nodes)| ring(*area, nodes, labels, radius, aspect));
            rings.collect::<Vec<Vec<Slot>>>()
        };
        // For one label size, finds the largest radius that fits each aspect, and picks the best.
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
        // Use the largest label size for which some arrangement fits.
        let sizes = [LabelSize::Full, LabelSize::Short, LabelSize::Hidden];
        let fallback = (LabelSize::Hidden, MIN_RADIUS, ASPECTS[3]);
        let (labels, radius, aspect) = sizes.into_iter().find_map(best).unwrap_or(fallback);
        let rings = arrange(labels, radius, aspect);
        let mut slots = Vec::from_iter(rings.into_iter().flat_map(|ring| self.rotated(ring)));
        slots.sort_by_key(|slot| slot.id);
        self.labels = labels;
        self.radius = radius;
        self.slots = slots;
    }

    /// Rotates the nodes around their ring so that they travel least from where they are now.
    fn rotated(&self, ring: Vec<Slot>) -> Vec<Slot> {
        let rotate = |by: usize| {
            let ids = ring.iter().cycle().skip(by).map(|slot| slot.id);
            Vec::from_iter(ring.iter().zip(ids).map(|(slot, id)| Slot { id, ..*slot }))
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
fn ring(area: Rect, nodes: &[u64], labels: LabelSize, radius: f64, aspect: f64) -> Vec<Slot> {
    // The first node's angle, clockwise from the top, in radians.
    let start = match nodes.len() {
        2 if area.width > 1.5 * area.height => -PI / 2.0,
        // Tilted, so that a client can reach the upper node in a straight line.
        2 => -0.25,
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
    let (mid_x, span_x) = extent(|point| point.0);
    let (mid_y, span_y) = extent(|point| point.1);
    let usable_width = area.width - 2.0 * (radius.max(labels.width() / 2.0) + PADDING);
    let usable_height = area.height - 2.0 * (radius + labels.height() + PADDING);
    // Few nodes on a large stage stay near each other.
    let limit = radius * (1.0 + 0.75 * nodes.len() as f64);
    // The ellipse's semi-axes `rx` and `ry` are bounded by the area and by the aspect ratio.
    let max_x = usable_width.max(0.0) / span_x;
    let max_y = usable_height.max(0.0) / span_y;
    let ry = max_y.min(limit).min(max_x * 1.5);
    // A stage that is too short for labels needs a wide ring to leave space for messages.
    let min_aspect = if labels == LabelSize::Hidden {
        ASPECTS[1]
    } else {
        1.0
    };
    let rx = max_x.min(ry * aspect.max(min_aspect));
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
    let label = |slot: &Slot| slot.label(labels, radius);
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
