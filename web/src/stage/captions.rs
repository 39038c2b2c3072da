//! Where the words of each node stand: below it, or beside it where they would lie on something else.

use super::geometry::{Geometry, Point};

/// Width and height of the words of a node: two short lines.
pub const SIZE: (f64, f64) = (76.0, 32.0);
/// From the edge of a node to the words beside it, and to those below it.
const BESIDE: f64 = 16.0;
const BELOW: f64 = 17.0;
/// The ring around a node that shows its timer.
const RING: f64 = 9.0;

/// How often all words look for a better place.
const ROUNDS: usize = 3;

/// What covers less than this is not a fault: corners of a rectangle and of the square around a disc.
pub const SLIGHT: f64 = 60.0;

/// A rectangle of the stage.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Area {
    /// Left edge.
    pub left: f64,
    /// Upper edge.
    pub top: f64,
    /// Right edge.
    pub right: f64,
    /// Lower edge.
    pub bottom: f64,
}

impl Area {
    /// The area that both cover.
    #[must_use]
    pub fn shared(self, other: Area) -> f64 {
        let wide = self.right.min(other.right) - self.left.max(other.left);
        let high = self.bottom.min(other.bottom) - self.top.max(other.top);
        wide.max(0.0) * high.max(0.0)
    }

    /// Around a middle, so far to each side.
    #[must_use]
    pub fn around(middle: Point, wide: f64, high: f64) -> Area {
        Area {
            left: middle.x - wide,
            top: middle.y - high,
            right: middle.x + wide,
            bottom: middle.y + high,
        }
    }
}

/// The words of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Caption {
    /// Below (0), left (-1) or right (1) of it.
    pub side: i8,
    /// What they may cover.
    pub area: Area,
}

/// The words of every node, in the order of its places, and how much they cover of each other, of nodes
/// and beyond the stage.
///
/// They begin below their nodes, or beside them, whichever ends better; then each goes where it covers
/// least of the others, which may make room for another.
#[must_use]
pub fn place(geometry: &Geometry) -> (Vec<Caption>, f64) {
    let below = settle(geometry, |_| 0);
    if below.1 <= SLIGHT {
        return below;
    }
    let beside = settle(geometry, |at| {
        let far = (at.x - geometry.center.x) / geometry.wide.max(1.0);
        if far.abs() > 0.4 {
            outwards(geometry, at)
        } else {
            0
        }
    });
    if beside.1 < below.1 { beside } else { below }
}

/// Beside a node, words go away from the middle.
fn outwards(geometry: &Geometry, at: Point) -> i8 {
    if at.x < geometry.center.x { -1 } else { 1 }
}

fn settle(geometry: &Geometry, first: impl Fn(Point) -> i8) -> (Vec<Caption>, f64) {
    let (r, places) = (geometry.node, geometry.places());
    let discs = places
        .iter()
        .map(|(_, at)| Area::around(*at, r + RING, r + RING));
    let discs: Vec<Area> = discs.collect();
    let stage = Area {
        left: 0.0,
        top: 0.0,
        right: geometry.width,
        bottom: geometry.height,
    };
    let first = places.iter().map(|(_, at)| caption(*at, r, first(*at)));
    let mut words: Vec<Caption> = first.collect();
    let mut all = 0.0;
    for _ in 0..ROUNDS {
        all = 0.0;
        for (own, (_, at)) in places.iter().enumerate() {
            let covered = |caption: &Caption| {
                let area = caption.area;
                let cut = area.shared(area) - area.shared(stage);
                let others = words.iter().enumerate().filter(|(other, _)| *other != own);
                let others = others.map(|(_, other)| other.area.shared(area));
                let nodes = discs.iter().map(|disc| disc.shared(area));
                cut + others.chain(nodes).sum::<f64>()
            };
            let out = outwards(geometry, *at);
            let mut best = caption(*at, r, 0);
            for side in [out, -out] {
                let other = caption(*at, r, side);
                if covered(&other) + 1.0 < covered(&best) {
                    best = other;
                }
            }
            all += covered(&best);
            words[own] = best;
        }
    }
    (words, all)
}

fn caption(at: Point, r: f64, side: i8) -> Caption {
    let (wide, high) = (SIZE.0 / 2.0, SIZE.1 / 2.0);
    let middle = if side == 0 {
        Point {
            x: at.x,
            y: at.y + r + BELOW + high,
        }
    } else {
        Point {
            x: at.x + f64::from(side) * (r + BESIDE + wide),
            y: at.y + high - 8.0,
        }
    };
    Caption {
        side,
        area: Area::around(middle, wide, high),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stage::layout::Layout;

    /// The stage in windows of many sizes, with and without a lesson above it.
    const STAGES: [(f64, f64); 14] = [
        (768.0, 500.0),
        (768.0, 378.0),
        (694.0, 380.0),
        (694.0, 300.0),
        (608.0, 340.0),
        (608.0, 260.0),
        (1100.0, 620.0),
        (432.0, 560.0),
        (768.0, 420.0),
        (464.0, 330.0),
        (400.0, 290.0),
        (390.0, 350.0),
        (390.0, 390.0),
        (420.0, 400.0),
    ];

    #[test]
    fn five_captions_fit_below_an_alarm_on_a_phone() {
        let overlap = |height: u32| {
            let size = (390.0, f64::from(height));
            place(&Geometry::new(
                size,
                &[1, 2, 3, 4, 5],
                &[],
                &Layout::default(),
            ))
            .1
        };
        let overlaps = [240, 255, 270, 285].map(overlap);
        assert!(
            overlaps.iter().all(|it| *it <= 3.0 * SLIGHT),
            "{overlaps:?}"
        );
    }

    #[test]
    fn words_lie_on_nothing_else() {
        let mut found = Vec::new();
        for size in STAGES {
            for count in 1..=9_u64 {
                let members: Vec<u64> = (1..=count).collect();
                let geometry = Geometry::new(size, &members, &[], &Layout::default());
                let (r, places) = (geometry.node, geometry.places());
                let discs = places.iter().map(|(_, at)| Area::around(*at, r, r));
                let words: Vec<Area> = geometry.captions().collect();
                let all: Vec<Area> = discs.chain(words.iter().copied()).collect();
                for (i, area) in words.iter().enumerate() {
                    let own = places.len() + i;
                    let others = all.iter().enumerate().filter(|(at, _)| *at != own);
                    let most = others
                        .map(|(_, other)| other.shared(*area))
                        .fold(0.0, f64::max);
                    if most > 3.0 * SLIGHT {
                        found.push(format!("{size:?}, {count} nodes: S{}, {most:.0}", i + 1));
                    }
                }
            }
        }
        assert!(found.is_empty(), "{}", found.join("\n"));
    }
}
