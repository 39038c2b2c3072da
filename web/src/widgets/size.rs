//! Tracks an element's size with a `ResizeObserver`.

use gloo_timers::callback::Timeout;
use std::cell::Cell;
use std::rc::Rc;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::{Element, ResizeObserver};
use yew::prelude::*;

/// Watches the size of an element until it is dropped.
pub struct SizeWatch {
    observer: ResizeObserver,
    _report: Closure<dyn FnMut()>,
}

impl SizeWatch {
    /// Reports the width and height in CSS pixels, immediately and after every change. Hidden
    /// elements are not reported.
    #[must_use]
    pub fn new(element: &Element, changed: impl Fn((f64, f64)) + 'static) -> Option<SizeWatch> {
        let watched = element.clone();
        let measure = Rc::new(move || {
            let rect = watched.get_bounding_client_rect();
            if rect.width() > 1.0 && rect.height() > 1.0 {
                changed((rect.width().round(), rect.height().round()));
            }
        });
        measure();
        // Reporting a size causes a render, which can resize the element again. For example, the
        // client buttons grow with the node diagram and take space from it. The browser raises an
        // error if that happens inside the observer's callback, so report the size from a timer.
        let pending = Cell::new(None);
        SizeWatch::before_paint(element, move || {
            let measure = measure.clone();
            pending.set(Some(Timeout::new(0, move || measure())));
        })
    }

    /// Reports every change before the browser paints it. `changed` must not resize anything.
    #[must_use]
    pub fn before_paint(element: &Element, changed: impl Fn() + 'static) -> Option<SizeWatch> {
        let report = Closure::<dyn FnMut()>::new(changed);
        let observer = ResizeObserver::new(report.as_ref().unchecked_ref()).ok()?;
        observer.observe(element);
        Some(SizeWatch {
            observer,
            _report: report,
        })
    }
}

impl Drop for SizeWatch {
    fn drop(&mut self) {
        self.observer.disconnect();
    }
}

/// An element's width and height, or zeros before the first layout. The element must live as long
/// as its component.
#[hook]
pub fn use_size(element: &NodeRef) -> (f64, f64) {
    let size = use_state_eq(|| (0.0, 0.0));
    {
        let element = element.clone();
        let size = size.clone();
        use_effect_with((), move |()| {
            let element = element.cast::<Element>();
            let watch = element
                .and_then(|element| SizeWatch::new(&element, move |measured| size.set(measured)));
            move || drop(watch)
        });
    }
    *size
}
