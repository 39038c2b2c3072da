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
        // Signing out discards the work, and must not be held up.
        |event| {
            if !endpoint::is_signing_out() {
                event.prevent_default();
            }
        },
    ))
}
