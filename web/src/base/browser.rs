//! Access to the document, the clock and local storage.

use gloo_timers::callback::Timeout;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::JsFuture;
use web_sys::Performance;

/// Milliseconds since the page was opened.
#[must_use]
pub fn real_now() -> f64 {
    // Native tests have no browser.
    if cfg!(not(target_family = "wasm")) {
        return 0.0;
    }
    thread_local! {
        static CLOCK: Option<Performance> = web_sys::window().and_then(|window| window.performance());
    }
    CLOCK.with(|clock| clock.as_ref().map_or(0.0, Performance::now))
}

/// Whether the clipboard is available. Browsers require HTTPS or localhost.
#[must_use]
pub fn can_copy() -> bool {
    web_sys::window().is_some_and(|window| window.is_secure_context())
}

/// Copies text to the clipboard, and then reports whether the browser has allowed it.
pub fn copy(text: &str, report: impl FnOnce(bool) + 'static) {
    let Some(window) = web_sys::window().filter(|_| can_copy()) else {
        return report(false);
    };
    let written = JsFuture::from(window.navigator().clipboard().write_text(text));
    wasm_bindgen_futures::spawn_local(async move { report(written.await.is_ok()) });
}

pub fn find(selector: &str) -> Option<web_sys::Element> {
    document()?.query_selector(selector).ok()?
}

/// Whether an event's target or one of its ancestors matches the selector.
#[must_use]
pub fn is_within(event: &web_sys::Event, selector: &str) -> bool {
    let target = event
        .target()
        .and_then(|target| target.dyn_into::<web_sys::Element>().ok());
    target.is_some_and(|target| matches!(target.closest(selector), Ok(Some(_))))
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

/// Focuses an element that a pending render will show. That can take several timer turns, because
/// Yew continues on a timer of its own after every 16 ms of work.
pub fn focus_after_render(selector: &'static str) {
    const MAX_TURNS: u32 = 10;
    focus_within(MAX_TURNS, selector);
}

fn focus_within(turns: u32, selector: &'static str) {
    let attempt = move || {
        focus(selector);
        let active = document().and_then(|document| document.active_element());
        if turns > 1 && active != find(selector) {
            focus_within(turns - 1, selector);
        }
    };
    Timeout::new(0, attempt).forget();
}

#[must_use]
pub fn document() -> Option<web_sys::Document> {
    web_sys::window()?.document()
}

/// `gloo-storage` would throw where storage is blocked, as in a sandboxed embed. It also stores
/// JSON, whereas `index.html` and earlier releases use plain strings.
pub fn storage() -> Option<web_sys::Storage> {
    web_sys::window()?.local_storage().ok()?
}

/// Reads a value from local storage.
#[must_use]
pub fn stored(key: &str) -> Option<String> {
    storage()?.get_item(key).ok()?
}

/// Stores or removes a value. If that fails, the next visit uses the default.
pub fn store(key: &str, value: Option<&str>) {
    let _ = storage().map(|storage| match value {
        Some(value) => storage.set_item(key, value),
        None => storage.remove_item(key),
    });
}
