//! The positions of nodes that the user has moved. They are stored in thousandths of the stage's
//! size, so they work in any window. All other nodes are on the ring.

use std::collections::BTreeMap;
use std::fmt::Write;

/// The full width or height, in thousandths.
const FULL: u16 = 1_000;
/// The maximum number of nodes parsed from a URL.
const MAX_NODES: usize = 32;

/// The moved nodes and their positions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout(BTreeMap<u64, (u16, u16)>);

impl Layout {
    /// Whether no node has been moved.
    #[must_use]
    pub fn is_ring(&self) -> bool {
        self.0.is_empty()
    }

    /// Moves a node. The coordinates are fractions of the stage's size, from 0 to 1.
    pub fn put(&mut self, node: u64, (x, y): (f64, f64)) {
        let thousandths =
            |fraction: f64| (fraction.clamp(0.0, 1.0) * f64::from(FULL)).round() as u16;
        self.0.insert(node, (thousandths(x), thousandths(y)));
    }

    /// At the limit of a link, forgets the nodes that are no longer `members`.
    pub fn evict_former(&mut self, members: &[u64]) {
        if self.0.len() >= MAX_NODES {
            self.0.retain(|node, _| members.contains(node));
        }
    }

    /// A moved node's position, as fractions of the stage's size.
    #[must_use]
    pub fn of(&self, node: u64) -> Option<(f64, f64)> {
        let fraction = |thousandths: u16| f64::from(thousandths) / f64::from(FULL);
        self.0.get(&node).map(|(x, y)| (fraction(*x), fraction(*y)))
    }

    /// The URL encoding, such as `1.500.250-3.120.800`.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for (node, (x, y)) in self.0.iter() {
            let dash = if text.is_empty() { "" } else { "-" };
            // Writing to a String cannot fail.
            let _ = write!(text, "{dash}{node}.{x}.{y}");
        }
        text
    }

    /// Parses the output of [`Layout::to_text`], skipping invalid parts.
    #[must_use]
    pub fn parse(text: &str) -> Layout {
        let parse_node = |part: &str| {
            let mut numbers = part.split('.').map(str::parse::<u16>);
            let node = numbers.next()?.ok()?;
            let x = numbers.next()?.ok()?;
            let y = numbers.next()?.ok()?;
            let is_valid = numbers.next().is_none() && x <= FULL && y <= FULL;
            is_valid.then_some((u64::from(node), (x, y)))
        };
        let mut layout = Layout::default();
        for (node, position) in text.split('-').take(MAX_NODES).filter_map(parse_node) {
            layout.0.insert(node, position);
        }
        layout
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_keeps_the_positions_of_members_after_many_replacements() {
        let mut layout = Layout::default();
        for node in 1..100 {
            layout.evict_former(&[1, node]);
            layout.put(node, (0.5, 0.5));
        }
        let parsed = Layout::parse(&layout.to_text());
        assert!(parsed.of(1).is_some() && parsed.of(99).is_some());
    }

    #[test]
    fn layout_round_trips_through_text() {
        let mut layout = Layout::default();
        assert_eq!(layout.to_text(), "");
        // The text is `node.x.y`, in thousandths of the stage. A position beyond the edge is
        // clamped.
        layout.put(3, (0.1204, 0.8));
        layout.put(1, (0.5, 7.0));
        assert_eq!(layout.to_text(), "1.500.1000-3.120.800");
        assert_eq!(Layout::parse(&layout.to_text()), layout);
        assert_eq!(layout.of(3), Some((0.12, 0.8)));
    }

    #[test]
    fn invalid_text_moves_no_node() {
        for text in ["", "x", "1.2", "1.2.3.4", "1.2000.3", "1.-2.3", "1..3"] {
            assert!(Layout::parse(text).is_ring(), "{text:?}");
        }
    }
}
