//! Makes the browser warn before it leaves a page with unfinished work.

use crate::source::live::endpoint;
use gloo_events::{EventListener, EventListenerOptions};

/// Reloading or closing the page needs a confirmation until the listener is dropped.
pub fn warn() -> Option<EventListener> {
    let window = web_sys::window()?;
    Some(EventListener::new_with_options(
        &window,
        "beforeunload",
        EventListenerOptions::enable_prevent_default(),
        // The work belongs to a login that is over, so it must not hold up the next one.
        |event| {
            if !endpoint::login_state().is_final() {
                event.prevent_default();
            }
        },
    ))
}
