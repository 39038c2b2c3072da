//! The columns and rows of the logs, and how large they are.

use crate::model::cluster::Capabilities;
use crate::model::display::DisplayOptions;
use raftwerk_wire::view::{ClusterView, CommandView, EntryView, NodeView};
use std::ops::RangeInclusive;

/// The preferred distance between columns, and the distance in a panel below `NARROW_WIDTH`.
const PITCH: f64 = 57.0;
const NARROW_PITCH: f64 = 54.0;
const NARROW_WIDTH: f64 = 300.0;
/// The distance for labels of over `SHORT_LABEL_CHARS` characters, such as `city=Basel`.
const WIDE_PITCH: f64 = 86.0;
const SHORT_LABEL_CHARS: usize = 6;
/// A lesson's columns shrink this far before its logs scroll: with labels, and with terms only.
const MIN_PITCH: f64 = 47.0;
const MIN_TERM_PITCH: f64 = 22.0;
/// A decision may depend on any entry, so its columns shrink as far as the labels allow.
const MIN_DECISION_PITCH: f64 = 36.0;
/// The range of row heights at scale 1.
const MIN_ROW_HEIGHT: f64 = 17.0;
const MAX_ROW_HEIGHT: f64 = 50.0;
/// The height of the ruler and the scroll bar together.
const RULER_AND_SCROLLBAR_HEIGHT: f64 = 24.0;
/// A wider panel, as in a presentation, scales up its cells and text.
const NATURAL_WIDTH: f64 = 440.0;
/// Columns rendered on each side of the visible ones.
const OVERSCAN_COLUMNS: u64 = 6;
/// Browsers limit the width of an element.
const MAX_COLUMNS: u64 = 20_000;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Grid {
    /// The index of the first column.
    pub first: u64,
    /// The last index in any log.
    pub last: u64,
    /// How many columns are visible at once.
    pub visible: u64,
    /// The distance between columns, in CSS pixels.
    pub pitch: f64,
    pub row_height: f64,
    /// The factor by which text is enlarged.
    pub scale: f64,
}

impl Grid {
    /// Fits a whole number of columns, and all rows, into a width and height.
    #[must_use]
    pub fn new(
        view: &ClusterView,
        display: &DisplayOptions,
        caps: Capabilities,
        (width, height): (f64, f64),
    ) -> Grid {
        let nodes = || view.nodes.iter().filter_map(|card| card.view.as_ref());
        let last = nodes().map(|node| node.log.last).max().unwrap_or(0).max(1);
        // The first column is the earliest entry or snapshot boundary that any node shows.
        let starts = nodes()
            .filter(|node| !node.log.entries.is_empty())
            .map(|node| node.log.first_shown);
        let first = starts
            .chain(nodes().filter_map(compacted_through))
            .min()
            .unwrap_or(1);
        let first = first.max(last.saturating_sub(MAX_COLUMNS)).clamp(1, last);
        let height_per_row = (height - RULER_AND_SCROLLBAR_HEIGHT) / view.nodes.len().max(1) as f64;
        let scale = (width / NATURAL_WIDTH)
            .min(height_per_row / MAX_ROW_HEIGHT)
            .clamp(1.0, 2.0);
        // Reserve 4 pixels for a commitIndex marker to the right of the last column.
        let width = (width - 4.0).max(NARROW_PITCH);
        let is_long = |entry: &EntryView| match &entry.command {
            Some(CommandView::Write(label)) => label.chars().count() > SHORT_LABEL_CHARS,
            Some(CommandView::Configuration(_)) => caps.is_live(),
            _ => false,
        };
        let is_wide = !display.is_lesson && nodes().flat_map(|node| &node.log.entries).any(is_long);
        // The pitch is the distance between columns.
        let preferred_pitch = if is_wide {
            width / (width / (WIDE_PITCH * scale)).floor().max(1.0)
        } else if width < NARROW_WIDTH {
            NARROW_PITCH
        } else {
            PITCH * scale
        };
        // A lesson may shrink its columns to fit the whole log. Cells with large terms may drop
        // their labels, and so shrink further.
        let smallest_pitch = match display.is_lesson {
            false => preferred_pitch,
            true if display.large_terms => MIN_TERM_PITCH,
            true if display.own_node.is_some() => MIN_DECISION_PITCH,
            true => MIN_PITCH,
        };
        let columns = |pitch: f64| (width / pitch).round().max(1.0) as u64;
        let visible = (last - first + 1)
            .min(columns(smallest_pitch))
            .max(columns(preferred_pitch));
        Grid {
            first,
            last,
            visible,
            pitch: width / visible as f64,
            row_height: height_per_row
                .clamp(MIN_ROW_HEIGHT, MAX_ROW_HEIGHT * scale)
                .floor(),
            scale,
        }
    }

    /// The number of columns, including empty ones that fill the visible width.
    #[must_use]
    pub fn columns(self) -> u64 {
        (self.last - self.first + 1).max(self.visible)
    }

    /// The scroll offset at which the last entry is in the last visible column.
    #[must_use]
    pub fn end_offset(self) -> f64 {
        (self.columns() - self.visible) as f64 * self.pitch
    }

    /// The first visible index at a scroll offset.
    #[must_use]
    pub fn index_at(self, offset: f64) -> u64 {
        self.first + (offset / self.pitch).round() as u64
    }

    /// The indexes to render at a scroll offset.
    #[must_use]
    pub fn window(self, offset: f64) -> RangeInclusive<u64> {
        let left = self.index_at(offset);
        let right = (left + self.visible + OVERSCAN_COLUMNS).min(self.first + self.columns() - 1);
        left.saturating_sub(OVERSCAN_COLUMNS).max(self.first)..=right
    }

    /// The style that puts an element in an index's column.
    #[must_use]
    pub fn column_style(self, index: u64) -> String {
        format!("--at:{}", index.saturating_sub(self.first))
    }
}

/// The last index that a node has replaced with a snapshot. `None` if there is no snapshot, or if
/// the view omits entries that directly follow it.
#[must_use]
pub fn compacted_through(node: &NodeView) -> Option<u64> {
    // `node.first` is the index of the first entry that the node's log still holds.
    let last = node.first.checked_sub(1).filter(|last| *last > 0)?;
    let is_adjacent = node.log.entries.is_empty() || node.log.first_shown == node.first;
    (node.snapshot.is_some() && is_adjacent).then_some(last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry::tests::node;

    /// The grid for one node with this many entries, in a 400 by 280 pixel panel.
    fn grid(entries: usize, is_lesson: bool) -> Grid {
        let view = ClusterView {
            nodes: vec![node(1, 0, &vec![1; entries])],
            ..ClusterView::default()
        };
        let display = DisplayOptions {
            is_lesson,
            large_terms: is_lesson,
            ..DisplayOptions::default()
        };
        Grid::new(&view, &display, Capabilities::SIMULATED, (400.0, 280.0))
    }

    #[test]
    fn columns_keep_their_width_except_to_fit_a_lesson() {
        let playground = |entries| grid(entries, false);
        let lesson = |entries| grid(entries, true);
        assert_eq!(playground(1).pitch, playground(40).pitch);
        assert_eq!(lesson(12).visible, 12);
        assert_eq!(lesson(12).end_offset(), 0.0);
    }

    #[test]
    fn only_columns_near_the_visible_ones_are_rendered() {
        let long = grid(10_000, false);
        let window = long.window(long.end_offset());
        assert!(window.contains(&10_000) && window.count() < 30);
    }
}
