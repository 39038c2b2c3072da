//! Access to the document, the clock and local storage.

use wasm_bindgen::JsCast;
use web_sys::Performance;

/// Milliseconds since the page was opened.
#[must_use]
pub fn real_now() -> f64 {
    thread_local! {
        static CLOCK: Option<Performance> = web_sys::window().and_then(|window| window.performance());
    }
    CLOCK.with(|clock| clock.as_ref().map_or(0.0, Performance::now))
}

/// The browser's local storage, if it is available.
#[must_use]
pub fn storage() -> Option<web_sys::Storage> {
    web_sys::window().and_then(|window| window.local_storage().ok().flatten())
}

/// Whether the clipboard is available. Browsers require HTTPS or localhost.
#[must_use]
pub fn can_copy() -> bool {
    web_sys::window().is_some_and(|window| window.is_secure_context())
}

pub fn find(selector: &str) -> Option<web_sys::Element> {
    web_sys::window()?
        .document()?
        .query_selector(selector)
        .ok()?
}

/// Focuses the first HTML or SVG element that matches the selector.
pub fn focus(selector: &str) {
    let found = find(selector);
    match found.map(JsCast::dyn_into::<web_sys::SvgElement>) {
        Some(Ok(shape)) => {
            let _ = shape.focus();
        }
        Some(Err(other)) => {
            if let Ok(other) = other.dyn_into::<web_sys::HtmlElement>() {
                let _ = other.focus();
            }
        }
        None => {}
    }
}
