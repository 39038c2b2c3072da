//! Fades a node's label while a message passes under it.
//!
//! The layout keeps labels off the links where it can. In a narrow island or around a moved node it
//! cannot, and two texts on top of each other would both be unreadable.

use crate::stage::geometry::{Geometry, Rect, Slot};
use web_sys::Element;

/// Set on a label while a message overlaps it. Yew does not manage this attribute, so renders keep it.
const COVERED: &str = "data-covered";

pub struct Label {
    element: Element,
    bounds: Rect,
    is_covered: bool,
}

impl Label {
    /// The labels of the stage that contains `layer`.
    pub fn find_all(layer: &Element, geometry: &Geometry) -> Vec<Label> {
        let find = |slot: &Slot| {
            let bounds = slot.label_text(geometry.labels, geometry.radius)?;
            let selector = format!("[data-label='{}']", slot.id);
            let element = layer.parent_element()?.query_selector(&selector).ok()??;
            let is_covered = element.has_attribute(COVERED);
            Some(Label {
                element,
                bounds,
                is_covered,
            })
        };
        geometry.slots.iter().filter_map(find).collect()
    }

    /// Fades or restores the label, given the bounds of all messages.
    pub fn update(&mut self, mut messages: impl Iterator<Item = Rect>) {
        let is_covered = messages.any(|message| message.intersects(self.bounds));
        if std::mem::replace(&mut self.is_covered, is_covered) != is_covered {
            let _ = self
                .element
                .toggle_attribute_with_force(COVERED, is_covered);
        }
    }
}
