//! Items that appear in several views. Each view tags its elements with data attributes, so that
//! hovering over an item in one view can highlight it in the others.

use crate::base::browser::document;
use crate::model::replicas::Replicas;
use wasm_bindgen::JsCast;
use web_sys::Element;

/// An item that can be hovered or selected.
///
/// Nodes are identified by their replica ID in the Raft group that is shown. In the `main` group
/// that is the node ID, but a range (shard) numbers its replicas itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HitTarget {
    /// A message, by ID.
    Message(u64),
    /// A node, by replica ID.
    Node(u64),
    /// An entry in a node's log.
    Entry {
        /// The replica ID of the node that holds it.
        node: u64,
        /// The log index.
        index: u64,
    },
    /// The events of one step of the run.
    Event(u64),
}

impl HitTarget {
    /// The item that an element, or its nearest tagged ancestor, represents.
    #[must_use]
    pub fn of(element: &Element, replicas: &Replicas) -> Option<HitTarget> {
        const TAGGED: &str = "[data-flight], [data-step], [data-entry], .node[data-node]";
        let found = element.closest(TAGGED).ok()??;
        let number = |name: &str| found.get_attribute(name)?.parse::<u64>().ok();
        // `data-log` and `data-node` hold node IDs, which `replica_on` translates to replica IDs.
        let entry = || {
            let node = replicas.replica_on(number("data-log")?);
            let index = number("data-entry")?;
            Some(HitTarget::Entry { node, index })
        };
        let message = number("data-flight").map(HitTarget::Message);
        let event = || number("data-step").map(HitTarget::Event);
        let node = || number("data-node").map(|node| HitTarget::Node(replicas.replica_on(node)));
        message.or_else(event).or_else(entry).or_else(node)
    }
}

/// Highlights the elements that match a selector, and clears all other highlights.
pub fn highlight(selector: &str) {
    let document = document();
    let set_highlight = |selector: &str, on: bool| {
        let elements = document.as_ref()?.query_selector_all(selector).ok()?;
        for index in 0..elements.length() {
            if let Some(element) = elements
                .item(index)
                .and_then(|node| node.dyn_into::<Element>().ok())
            {
                let _ = element.class_list().toggle_with_force("lit", on);
            }
        }
        Some(())
    };
    let _ = set_highlight(".lit", false);
    if !selector.is_empty() {
        let _ = set_highlight(selector, true);
    }
}
