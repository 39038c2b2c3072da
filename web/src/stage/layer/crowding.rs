//! Keeps labeled messages from touching each other.

use crate::stage::geometry::Rect;

/// The outline and padding around a message's text (CSS pixels on each side).
const TEXT_MARGIN: f64 = 4.0;

/// The least distance between two labeled messages (CSS pixels). Their outlines take 2 of these.
const GAP: f64 = 4.0;

/// The space that labeled messages take in one frame.
#[derive(Default)]
pub struct Occupied(Vec<Rect>);

impl Occupied {
    /// Reserves `bounds` and returns true, unless they would touch a reserved message.
    pub fn try_claim(&mut self, bounds: Rect) -> bool {
        let grown = |length: f64| length + 2.0 * GAP;
        let padded = Rect::centered(bounds.center(), grown(bounds.width), grown(bounds.height));
        let is_free = !self.0.iter().any(|other| other.intersects(padded));
        if is_free {
            self.0.push(bounds);
        }
        is_free
    }

    /// The area inside each message's outline and padding.
    pub fn text_areas(&self) -> impl Iterator<Item = Rect> {
        self.0.iter().map(|bounds| {
            let inner = |length: f64| length - 2.0 * TEXT_MARGIN;
            Rect::centered(bounds.center(), inner(bounds.width), inner(bounds.height))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_that_keep_their_label_take_space() {
        let mut occupied = Occupied::default();
        let entry_at = |x: f64| Rect::centered((x, 0.0).into(), 46.0, 26.0);
        // The third entry overlaps only the second, which was rejected.
        let claims = [0.0, 30.0, 60.0].map(|x| occupied.try_claim(entry_at(x)));
        assert_eq!(claims, [true, false, true]);
    }

    #[test]
    fn labels_keep_a_gap() {
        let mut occupied = Occupied::default();
        let entry_at = |y: f64| Rect::centered((0.0, y).into(), 46.0, 26.0);
        let claims = [0.0, 27.0, 31.0].map(|y| occupied.try_claim(entry_at(y)));
        assert_eq!(claims, [true, false, true]);
    }
}
