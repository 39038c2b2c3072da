//! Corrects two browser defaults for the whole page: a drag selects text, and a menu made of
//! `<details>` stays open.

use crate::base::browser::{document, find, focus, is_within};
use gloo_events::{EventListener, EventListenerOptions, EventListenerPhase};
use std::cell::Cell;
use std::rc::Rc;
use wasm_bindgen::JsCast;
use web_sys::{Event, KeyboardEvent};

const DRAG_SURFACES: &str = ".board, #timeline, .lanes, .grip";
const OPEN_MENU: &str = "details[open]:has(> .popover)";

pub fn install() {
    // WebKit starts a selection once a drag leaves an element with `user-select: none`. Cancelling
    // the press instead would keep the element from getting the focus.
    let is_dragging = Rc::new(Cell::new(false));
    for name in ["pointerdown", "pointerup", "pointercancel", "keydown"] {
        let is_dragging = is_dragging.clone();
        listen(name, move |event| {
            is_dragging.set(name == "pointerdown" && is_within(event, DRAG_SURFACES))
        });
    }
    listen("selectstart", move |event| {
        if is_dragging.get() {
            event.prevent_default();
        }
    });

    // A button that is activated by keyboard gets only the click.
    for name in ["pointerdown", "click"] {
        listen(name, |event| {
            if !is_within(event, OPEN_MENU) {
                close_menu();
            }
        });
    }
    listen("keydown", |event| {
        let key = event.dyn_ref::<KeyboardEvent>().map(KeyboardEvent::key);
        if key.as_deref() == Some("Escape") && find(OPEN_MENU).is_some() {
            event.prevent_default();
            focus(&format!("{OPEN_MENU} > summary"));
            close_menu();
        }
    });
}

fn close_menu() {
    if let Some(menu) = find(OPEN_MENU) {
        let _ = menu.remove_attribute("open");
    }
}

/// Listens for the life of the page, ahead of any handler that could stop the event.
fn listen(name: &'static str, handler: impl FnMut(&Event) + 'static) {
    let options = EventListenerOptions {
        phase: EventListenerPhase::Capture,
        passive: false,
    };
    if let Some(document) = document() {
        EventListener::new_with_options(&document, name, options, handler).forget();
    }
}
