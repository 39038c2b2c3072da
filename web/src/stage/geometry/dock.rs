//! The row of clients below the nodes.

use super::paths::nearest_first;
use super::{Geometry, Rect};

/// The preferred width of a client.
const WIDTH: f64 = 248.0;
/// The preferred width of a client on a compact stage.
const COMPACT_WIDTH: f64 = 190.0;
/// The distance between two clients.
const GAP: f64 = 12.0;

impl Geometry {
    /// The height of a client, and its distance from the nodes.
    pub(super) fn dock_size(&self) -> (f64, f64) {
        if self.is_compact() {
            (22.0, 5.0)
        } else {
            (30.0, 16.0)
        }
    }

    /// Puts each client in the row at the bottom of the stage (the dock), where a straight line
    /// reaches its node without crossing a partition or another node.
    pub(super) fn place_clients(&mut self, clients: &[(u64, Option<u64>)]) {
        let (height, _) = self.dock_size();
        let preferred = if self.is_compact() {
            COMPACT_WIDTH
        } else {
            WIDTH
        };
        // The distance between the left edges of adjacent clients.
        let pitch = ((self.width + GAP) / clients.len() as f64).min(preferred + GAP);
        let y = self.height - height;
        let center = |node: Option<u64>| {
            let x = node.and_then(|node| self.dock_below(node, y));
            x.unwrap_or(self.width / 2.0)
        };
        let mut order = Vec::from_iter(clients.iter().map(|(id, node)| (*id, center(*node))));
        order.sort_by(|a, b| a.1.total_cmp(&b.1));
        let width = (pitch - GAP).max(0.0);
        let mut x = 0.0_f64;
        // From left to right, center each client below its node, but do not overlap the previous
        // client, and leave space for the remaining ones.
        for (rank, (id, center)) in order.iter().enumerate() {
            let max_x = self.width + GAP - (order.len() - rank) as f64 * pitch;
            x = (center - width / 2.0).min(max_x).max(x);
            self.clients.push((
                *id,
                Rect {
                    x,
                    y,
                    width,
                    height,
                },
            ));
            x += pitch;
        }
        self.clients.sort_by_key(|(id, _)| *id);
    }

    /// The nearest x coordinate at height `y` that has a clear path to a node.
    fn dock_below(&self, node: u64, y: f64) -> Option<f64> {
        let x = self.node_center(node)?.x;
        let (left, right) = self.between_dividers(node)?;
        let ends = nearest_first(x, left + 2.0 * GAP, right - 2.0 * GAP).map(|x| (x, y).into());
        Some(self.clearest_path(node, ends)?.end.x)
    }
}
