//! The size of an element, whenever it changes.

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
    /// Reports width and height in CSS pixels, now and after every change. An element that is not
    /// drawn is not reported.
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
        // What is drawn for a size may change that size a little: the clients grow with the stage, and take
        // room from it. Within the observer's own call, the browser takes that for an endless loop.
        let pending = Cell::new(None);
        let report = Closure::<dyn FnMut()>::new(move || {
            let measure = measure.clone();
            pending.set(Some(Timeout::new(0, move || measure())));
        });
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

/// Width and height of an element that stays as long as its component; zero before it is drawn.
#[hook]
pub fn use_size(element: &NodeRef) -> (f64, f64) {
    let size = use_state_eq(|| (0.0, 0.0));
    {
        let (element, size) = (element.clone(), size.clone());
        use_effect_with((), move |()| {
            let element = element.cast::<Element>();
            let watch =
                element.and_then(|element| SizeWatch::new(&element, move |now| size.set(now)));
            move || drop(watch)
        });
    }
    *size
}
