//! Which positions the logs span, and where each of them is drawn.

use super::cells::in_snapshot;
use crate::look::{Look, command};
use raftwerk_wire::view::ClusterView;

/// Width of the column of names, and without notes.
pub const NAME: f64 = 104.0;
const SHORT_NAME: f64 = 46.0;
/// The same with what a figure of the paper calls each node.
const FIGURE_NAME: f64 = 60.0;
/// From one index to the next.
const PITCH: f64 = 26.0;
/// Width of a cell.
const CELL: f64 = 22.0;
/// Height of a row and of the ruler, with what is around them.
const ROW: f64 = 38.0;
const RULER: f64 = 46.0;
/// Height of a row without marks below its cells, and of the key below the rows.
const PLAIN_ROW: f64 = 30.0;
const KEY: f64 = 20.0;
/// Most characters of a command in a cell, and the width of each.
pub const COMMAND: usize = 10;
const LETTER: f64 = 7.6;
/// Width of the term before a command.
const TERM: f64 = 14.0;
/// Below this width there is no audience but one reader, who would rather see more cells.
const ROOMY: f64 = 520.0;
/// An audience sees no smaller cells than this many times the usual ones, and no larger ones.
const LARGE: (f64, f64) = (1.35, 2.4);
/// In a low frame they shrink this far before the logs are scrolled.
const SMALLEST: f64 = 0.8;
/// Cells drawn beyond what is in sight.
const MARGIN: u64 = 20;
/// Most positions the grid spans; browsers have a longest element.
const MOST_SPAN: u64 = 50_000;

/// The positions that the grid spans, and how large they are drawn.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Extent {
    /// First position with a place.
    pub first: u64,
    /// Last position in any log.
    pub last: u64,
    /// 1, or what fits for an audience.
    pub unit: f64,
    /// Width of the column of names, before it is enlarged.
    name: f64,
    /// Height of a row, before it is enlarged.
    pub row: f64,
    /// The columns with a command in them, as bits, from the last one back. No log shows more.
    commands: u128,
    /// How much wider than the others these are.
    wider: f64,
}

impl Extent {
    /// From the first entry that any node shows to the last.
    #[must_use]
    pub fn of(view: &ClusterView, look: &Look) -> Extent {
        let logs = || {
            view.nodes
                .iter()
                .filter_map(|card| card.view.as_ref())
                .map(|v| &v.log)
        };
        let last = logs().map(|log| log.last).max().unwrap_or(0).max(1);
        let begins = logs().filter(|log| !log.entries.is_empty());
        let begins = begins.map(|log| log.first_shown);
        // A snapshot needs one place to stand in.
        let nodes = view.nodes.iter().filter_map(|card| card.view.as_ref());
        let snapshots = nodes.filter_map(in_snapshot);
        let first = begins
            .chain(snapshots)
            .min()
            .unwrap_or(1)
            .max(1)
            .max(last.saturating_sub(MOST_SPAN));
        let (mut commands, mut longest) = (0, 0);
        for entry in logs().filter(|_| look.values).flat_map(|log| &log.entries) {
            if let Some(text) = command(entry) {
                commands |= bit(last.saturating_sub(entry.index));
                longest = text.chars().take(COMMAND).count().max(longest);
            }
        }
        let term = if look.terms { TERM } else { 0.0 };
        Extent {
            first,
            last,
            unit: 1.0,
            name: NAME,
            row: if look.details { ROW } else { PLAIN_ROW },
            commands,
            wider: (longest as f64 * LETTER + 12.0 + term - CELL).max(0.0),
        }
    }

    /// The same, as large as this many rows can be in a room of this width and height. `named`:
    /// the rows have the names of a figure.
    #[must_use]
    pub fn enlarged(self, (width, height): (f64, f64), rows: usize, named: bool) -> Extent {
        let name = if named { FIGURE_NAME } else { SHORT_NAME };
        let columns = (self.last - self.first + 3) as f64;
        let wide = width / (name + columns * PITCH + self.widened(self.last + 1));
        let key = if self.row < ROW { KEY } else { 0.0 };
        let high = height / (rows as f64 * self.row + RULER + key);
        let least = if width < ROOMY || self.commands != 0 {
            0.9
        } else {
            LARGE.0
        };
        // Logs that begin with one entry would shrink with every write.
        let most = LARGE.1.min(width / 300.0).max(1.0);
        Extent {
            unit: wide.max(least).min(high).clamp(SMALLEST, most),
            name,
            ..self
        }
    }

    /// Whether it is drawn for an audience.
    #[must_use]
    pub fn is_large(self) -> bool {
        self.name < NAME
    }

    /// From one index to the next.
    #[must_use]
    pub fn pitch(self) -> f64 {
        self.unit * PITCH
    }

    /// What commands add to the width of the columns before this one.
    fn widened(self, index: u64) -> f64 {
        let from_here = bit((self.last + 1).saturating_sub(index)).wrapping_sub(1);
        f64::from((self.commands & !from_here).count_ones()) * self.wider
    }

    /// Width of the column of names.
    #[must_use]
    pub fn names(self) -> f64 {
        self.unit * self.name
    }

    /// Left edge of a position's cell.
    #[must_use]
    pub fn x(self, index: u64) -> f64 {
        let before = index.saturating_sub(self.first) as f64;
        self.unit * (self.name + before * PITCH + self.widened(index) + 4.0)
    }

    /// Right edge of a position's cell.
    #[must_use]
    pub fn end(self, index: u64) -> f64 {
        self.x(index.max(self.first) + 1) - self.unit * (PITCH - CELL)
    }

    /// The style that puts something on a position's cell.
    #[must_use]
    pub fn place(self, index: u64) -> String {
        let left = self.x(index);
        format!("left:{left:.0}px;width:{:.0}px", self.end(index) - left)
    }

    /// The positions to draw for what is in sight.
    #[must_use]
    pub fn window(self, (left, width): (f64, f64)) -> (u64, u64) {
        let (names, wider) = (self.names(), self.unit * self.widened(self.last + 1));
        let at = |x: f64| ((x - names) / self.pitch()).max(0.0) as u64 + self.first;
        let from = at(left + names - wider)
            .saturating_sub(MARGIN)
            .max(self.first);
        (from, (at(left + width) + MARGIN).min(self.last))
    }

    /// Width of all of it, with room on the right so that the newest can stand at 80%; without it,
    /// where everything fits.
    #[must_use]
    pub fn width(self, seen: f64) -> f64 {
        let all = self.x(self.last + 1);
        if self.is_large() && all <= seen {
            return seen;
        }
        all + (0.2 * seen).max(2.0 * self.pitch())
    }
}

/// The number with only this bit; 0 if it has no such bit.
fn bit(at: u64) -> u128 {
    1_u128.checked_shl(at.min(128) as u32).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::view::{EntryView, NodeCard, NodeCondition, NodeView};

    fn up_to(last: u64) -> Extent {
        Extent {
            last,
            ..Extent::of(&ClusterView::default(), &Look::default())
        }
    }

    #[test]
    fn only_columns_with_a_command_are_wide() {
        let extent = Extent {
            commands: 0b0101,
            wider: 20.0,
            ..up_to(5)
        };
        let widths = [1, 2, 3, 4, 5, 6].map(|index| extent.end(index) - extent.x(index));
        assert_eq!(widths, [22.0, 22.0, 42.0, 22.0, 42.0, 22.0]);
    }

    #[test]
    fn only_what_is_in_sight_is_drawn() {
        let (short, extent) = (up_to(3), up_to(10_000));
        let (from, to) = extent.window((26_000.0, 900.0));
        assert!(to - from < 90, "{from} to {to}");
        assert!(from <= 1_000 && to >= 1_030, "{from} to {to}");
        assert_eq!(short.window((0.0, 900.0)), (1, 3));
    }

    #[test]
    fn a_room_sees_as_large_cells_as_fit() {
        let small = up_to(13);
        let (width, height) = (700.0, 560.0);
        let large = small.enlarged((width, height), 7, true);
        assert!(large.unit > 1.5, "{}", large.unit);
        assert!(large.end(13) < width && large.width(width) <= width);
        assert!(large.unit * (7.0 * ROW + RULER) <= height);
        // A long log is scrolled, not shrunk.
        let long = Extent { last: 400, ..small };
        assert_eq!(long.enlarged((width, height), 7, true).unit, LARGE.0);
    }

    #[test]
    fn a_long_log_keeps_a_drawable_width() {
        let mut view = ClusterView::default();
        let mut node = NodeView::default();
        node.log.last = 9_000_000;
        node.log.first_shown = 1;
        node.log.entries = vec![EntryView {
            index: 9_000_000,
            term: 1,
            kind: "noop".into(),
            text: String::new(),
        }];
        view.nodes.push(NodeCard {
            id: 1,
            condition: NodeCondition::Up,
            view: Some(node),
            age: 0,
            last_event: None,
        });
        assert!(Extent::of(&view, &Look::default()).width(900.0) < 1_400_000.0);
    }
}
