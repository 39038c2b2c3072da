//! Things that more than one view shows. Every view writes into its elements which thing they are
//! about, so each can be found from any other.

use wasm_bindgen::JsCast;
use web_sys::Element;

/// Something that can be pointed at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thing {
    /// A message, by its number.
    Message(u64),
    /// A node.
    Node(u64),
    /// An entry in the log of a node.
    Entry {
        /// Whose log.
        node: u64,
        /// Position.
        index: u64,
    },
    /// What happened at this event of the run.
    Event(u64),
}

impl Thing {
    /// What an element, or the nearest around it that says so, is about.
    #[must_use]
    pub fn of(element: &Element) -> Option<Thing> {
        const ALL: &str = "[data-flight], [data-step], [data-entry], .node[data-node]";
        let found = element.closest(ALL).ok()??;
        let number = |name: &str| found.get_attribute(name)?.parse::<u64>().ok();
        let replicas = crate::replicas::shown();
        let entry = || {
            let (node, index) = (replicas.on(number("data-log")?), number("data-entry")?);
            Some(Thing::Entry { node, index })
        };
        let message = number("data-flight").map(Thing::Message);
        let event = || number("data-step").map(Thing::Event);
        let node = || number("data-node").map(|node| Thing::Node(replicas.on(node)));
        message.or_else(event).or_else(entry).or_else(node)
    }
}

/// Marks the elements that match, and no others.
pub fn light(selector: &str) {
    let document = web_sys::window().and_then(|window| window.document());
    let each = |selector: &str, on: bool| {
        let all = document.as_ref()?.query_selector_all(selector).ok()?;
        for at in 0..all.length() {
            if let Some(element) = all
                .item(at)
                .and_then(|node| node.dyn_into::<Element>().ok())
            {
                let _ = element.class_list().toggle_with_force("lit", on);
            }
        }
        Some(())
    };
    let _ = each(".lit", false);
    if !selector.is_empty() {
        let _ = each(selector, true);
    }
}
