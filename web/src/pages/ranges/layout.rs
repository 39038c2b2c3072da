//! The positions in the picture of the ranges, in CSS pixels.
//!
//! ```text
//!             a        g        m    s
//! keys  ┄┄┄┄┄┄┼────────┼────────┼┄┄┄┄┼────────┼┄┄┄┄┄┄┄┄
//!        main   carts    items   main  users     main
//! S1              ●        ○             ○        ○
//! ```
//!
//! The axis is ordered but has no scale. `main` owns every gap between ranges, but has only one
//! column, which comes last. If the columns do not fit, those far from the selected one shrink.

use crate::model::display::truncate;
use crate::source::ranges::Scene;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{KeyRange, MAIN_GROUP, MigrationEvent};

/// A narrower column has no room for a name.
pub const MIN_NAMED_WIDTH: f64 = 44.0;
/// The width of the columns that keep their names while others shrink.
const WIDE_COLUMN: f64 = 84.0;
/// Columns shrink below this width only to keep the selected one wide.
const THIN_COLUMN: f64 = 9.0;
const MAX_GAP_WIDTH: f64 = 44.0;
const MAX_ROW_PITCH: f64 = 132.0;
/// The extra space between the sides of a partition.
const DIVIDE: f64 = 16.0;

/// An interval of the key axis.
#[derive(Debug, PartialEq)]
pub struct Segment {
    pub group: GroupId,
    /// Its first key, or `None` for the column of `main` when a range covers the last keys.
    pub from: Option<String>,
    /// False for a gap between ranges.
    pub is_column: bool,
    pub left: f64,
    pub width: f64,
}

impl Segment {
    pub fn center(&self) -> f64 {
        self.left + self.width / 2.0
    }

    pub fn right(&self) -> f64 {
        self.left + self.width
    }
}

pub struct Layout {
    pub width: f64,
    /// Whether the picture is as narrow as a phone.
    pub is_narrow: bool,
    /// Whether it is so low that the labels above the rows shrink.
    pub is_low: bool,
    pub axis_y: f64,
    pub segments: Vec<Segment>,
    /// The center of each node's row.
    pub rows: Vec<(NodeId, f64)>,
    /// The lines between the sides of a partition.
    pub divides: Vec<f64>,
    pub row_height: f64,
    pub bottom: f64,
}

impl Layout {
    pub fn new(scene: &Scene, (width, height): (f64, f64)) -> Layout {
        let is_narrow = width < 520.0;
        let is_low = is_narrow || height < 200.0 + 44.0 * scene.nodes.len() as f64;
        let (axis_y, header) = if is_low { (46.0, 42.0) } else { (78.0, 64.0) };
        let label_width = if is_narrow { 34.0 } else { 112.0 };
        let side_of = |node: &NodeId| scene.sides.iter().position(|side| side.contains(&node.0));
        let mut nodes = Vec::from_iter(scene.nodes.iter().map(|(node, _)| *node));
        // A side with a lower node ID comes first, so that few rows move.
        nodes.sort_by_key(|node| side_of(node).and_then(|side| scene.sides[side].iter().min()));
        let sides = Vec::from_iter(nodes.chunk_by(|a, b| side_of(a) == side_of(b)));
        let room = height - axis_y - header - 4.0 - DIVIDE * sides.len().saturating_sub(1) as f64;
        let pitch = (room / nodes.len().max(1) as f64).clamp(10.0, MAX_ROW_PITCH);
        let mut rows = Vec::new();
        let mut divides = Vec::new();
        let mut y = axis_y + header;
        for side in sides {
            if !rows.is_empty() {
                divides.push(y + DIVIDE / 2.0);
                y += DIVIDE;
            }
            for node in side {
                rows.push((*node, y + pitch / 2.0));
                y += pitch;
            }
        }
        Layout {
            width,
            is_narrow,
            is_low,
            axis_y,
            segments: segments(&drawn_ranges(scene), scene.selected, label_width, width),
            rows,
            divides,
            row_height: 0.84 * pitch,
            bottom: y + 2.0,
        }
    }

    pub fn row(&self, node: NodeId) -> Option<f64> {
        let row = self.rows.iter().find(|(id, _)| *id == node);
        row.map(|(_, y)| *y)
    }

    pub fn column(&self, group: GroupId) -> Option<&Segment> {
        let mut segments = self.segments.iter();
        segments.find(|segment| segment.is_column && segment.group == group)
    }

    /// The interval of the axis that contains a key.
    pub fn segment_of(&self, key: &str) -> Option<&Segment> {
        let mut segments = self.segments.iter();
        segments.rfind(|segment| segment.from.as_deref().is_some_and(|from| from <= key))
    }

    /// The radius of a leader in a column.
    pub fn radius(&self, column: &Segment) -> f64 {
        (0.42 * self.row_height).min(0.5 * column.width).min(24.0)
    }
}

/// The ranges to draw. A new range appears as soon as keys are being copied to it.
fn drawn_ranges(scene: &Scene) -> Vec<KeyRange> {
    let mut map = scene.view.map.clone();
    // A split's new range enters the map only when ownership of the keys switches to it. To draw
    // the range earlier, apply that switch to a copy of the map. The counts do not matter here.
    let switch = MigrationEvent::Switch {
        keys: 0,
        revision: 0,
    };
    let copies_to_new_range = scene
        .copying()
        .is_some_and(|migration| migration.unrouted_range.is_some());
    if copies_to_new_range && let Some(decision) = map.migration_decision(switch) {
        map.apply(&decision);
    }
    map.ranges
}

/// Divides the axis from `left` to `right` among the sorted `ranges` and `main`.
fn segments(ranges: &[KeyRange], selected: GroupId, mut left: f64, right: f64) -> Vec<Segment> {
    let mut segments = Vec::new();
    let mut push = |group, from: Option<&str>, is_column| {
        segments.push(Segment {
            group,
            from: from.map(str::to_string),
            is_column,
            left: 0.0,
            width: 0.0,
        });
    };
    let mut end = "";
    for range in ranges {
        if range.from != end {
            push(MAIN_GROUP, Some(end), false);
        }
        push(range.group, Some(&range.from), true);
        end = &range.to;
    }
    // An empty end key means that the last range is unbounded.
    push(
        MAIN_GROUP,
        Some(end).filter(|end| ranges.is_empty() || !end.is_empty()),
        true,
    );

    let count = ranges.len() + 1;
    let gaps = (segments.len() - count) as f64;
    let gap = ((right - left) * 0.4 / (count as f64 + gaps)).min(MAX_GAP_WIDTH);
    let room = right - left - gap * gaps;
    let (wide_count, wide) = if room / count as f64 >= MIN_NAMED_WIDTH {
        (count, room / count as f64)
    } else {
        let fitting = (room - THIN_COLUMN * count as f64) / (WIDE_COLUMN - THIN_COLUMN);
        ((fitting as usize).max(1), WIDE_COLUMN.min(room / 2.0))
    };
    let thin = (room - wide * wide_count as f64) / (count - wide_count).max(1) as f64;
    let selected = ranges
        .iter()
        .position(|range| range.group == selected)
        .unwrap_or(ranges.len());
    let first_wide = selected
        .saturating_sub(wide_count / 2)
        .min(count - wide_count);
    let mut column = 0;
    for segment in &mut segments {
        segment.left = left;
        segment.width = match segment.is_column {
            false => gap,
            true if (first_wide..first_wide + wide_count).contains(&column) => wide,
            true => thin,
        };
        column += usize::from(segment.is_column);
        left += segment.width;
    }
    segments
}

/// The estimated width of a text.
pub fn text_width(text: &str, font_size: f64) -> f64 {
    0.56 * font_size * text.chars().count() as f64
}

/// Truncates a text to a width.
pub fn fit(text: &str, width: f64, font_size: f64) -> String {
    truncate(text, ((width / text_width("x", font_size)) as usize).max(2))
}

pub fn translate(x: f64, y: f64) -> String {
    format!("translate({x:.1} {y:.1})")
}

pub fn px(length: f64) -> String {
    format!("{length:.1}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges<T: ToString>(bounds: impl IntoIterator<Item = [T; 2]>) -> Vec<KeyRange> {
        let range = |(group, [from, to]): (u32, [T; 2])| KeyRange {
            group: GroupId(group),
            from: from.to_string(),
            to: to.to_string(),
            ..KeyRange::default()
        };
        (1..).zip(bounds).map(range).collect()
    }

    #[test]
    fn main_owns_every_gap_but_has_one_column() {
        // Each segment is its group and its first key. A gap is in parentheses.
        let describe = |bounds: &[[&str; 2]]| {
            let all = segments(&ranges(bounds.iter().copied()), MAIN_GROUP, 0.0, 700.0);
            let text = |segment: &Segment| {
                let text = format!(
                    "{}:{}",
                    segment.group.0,
                    segment.from.as_deref().unwrap_or("-")
                );
                if segment.is_column {
                    text
                } else {
                    format!("({text})")
                }
            };
            Vec::from_iter(all.iter().map(text)).join(" ")
        };
        assert_eq!(describe(&[]), "0:");
        assert_eq!(describe(&[["", "b"], ["b", ""]]), "1: 2:b 0:-");
        assert_eq!(
            describe(&[["a", "b"], ["ca", "cz"]]),
            "(0:) 1:a (0:b) 2:ca 0:cz"
        );
    }

    #[test]
    fn any_number_of_ranges_fills_the_width_and_the_selected_one_is_named() {
        for count in 0..=64 {
            let all = ranges((0..count).map(|n| [format!("{n:02}/"), format!("{n:02}0")]));
            for (selected, width) in [(0, 260.0), (count / 2, 320.0), (count, 700.0)] {
                let segments = segments(&all, GroupId(selected), 0.0, width);
                let last = segments.last().unwrap();
                assert!((last.right() - width).abs() < 0.01, "{count} in {width}");
                assert!(segments.iter().all(|segment| segment.width > 0.0));
                let column = segments.iter().rfind(|segment| segment.group.0 == selected);
                assert!(
                    column.unwrap().width >= MIN_NAMED_WIDTH,
                    "{count} in {width}"
                );
            }
        }
    }
}
