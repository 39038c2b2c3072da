//! `window.raftwerk`: a JavaScript API for tests and debugging.
//!
//! `hash()`, `position()`, `trail(seed, events)`, `frame_stats()`, `reset_stats()`, `drawn()` and
//! `memory()` do not affect the run. `stress(nodes, messages)` starts a run with about that many
//! messages in flight.

use crate::app::frame_loop::{self, Shared};
use js_sys::{Array, Object, Reflect};
use raftwerk_core::Span;
use raftwerk_sim::Setup;
use std::cell::RefCell;
use std::rc::Rc;
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::Closure;

/// The maximum number of events for `state_hashes`, which is about a second of work.
const MAX_HASHED_EVENTS: u64 = 200_000;

/// Formats a hash as 16 hexadecimal digits.
#[must_use]
pub fn hex(hash: u64) -> String {
    format!("{hash:016x}")
}

/// Defines `window.raftwerk`.
pub fn install(shared: &Rc<RefCell<Shared>>) {
    let Some(window) = web_sys::window() else {
        return;
    };
    let object = Object::new();
    let getter = |read: fn(&Shared) -> JsValue| {
        let shared = shared.clone();
        Closure::<dyn Fn() -> JsValue>::new(move || read(&shared.borrow())).into_js_value()
    };
    set_property(
        &object,
        "hash",
        &getter(|shared| hex(shared.driver.history().hash()).into()),
    );
    set_property(
        &object,
        "position",
        &getter(|shared| (shared.driver.history().position() as f64).into()),
    );
    set_property(
        &object,
        "memory",
        &getter(|shared| (shared.driver.history().memory_estimate() as f64).into()),
    );
    set_property(
        &object,
        "drawn",
        &getter(|shared| (shared.layer.0.borrow().drawn() as f64).into()),
    );
    set_property(&object, "frame_stats", &getter(stats));
    let reset = {
        let shared = shared.clone();
        Closure::<dyn Fn()>::new(move || shared.borrow_mut().stats.reset()).into_js_value()
    };
    set_property(&object, "reset_stats", &reset);
    let stress = {
        let shared = shared.clone();
        Closure::<dyn Fn(f64, f64)>::new(move |nodes: f64, messages: f64| {
            let setup = stress_setup(nodes as u64, messages as u64);
            shared.borrow_mut().driver.restart(setup);
            shared.borrow_mut().request_redraw();
            frame_loop::schedule(&shared);
        })
    };
    set_property(&object, "stress", &stress.into_js_value());
    set_property(
        &object,
        "trail",
        &Closure::<dyn Fn(f64, f64) -> Array>::new(state_hashes).into_js_value(),
    );
    set_property(&window, "raftwerk", &object);
}

fn set_property(object: &JsValue, name: &str, value: &JsValue) {
    // Setting a property of a plain object does not fail.
    let _ = Reflect::set(object, &name.into(), value);
}

fn stats(shared: &Shared) -> JsValue {
    let stats = &shared.stats;
    let object = Object::new();
    set_property(&object, "frames", &(stats.frames() as f64).into());
    for (name, quantile) in [("p50", 0.50), ("p95", 0.95), ("p99", 0.99), ("max", 1.0)] {
        set_property(&object, name, &stats.quantile(quantile).into());
    }
    object.into()
}

/// A setup with about `messages` messages in flight at any time. It shortens the heartbeat interval
/// and duplicates every message.
fn stress_setup(nodes: u64, messages: u64) -> Setup {
    let seed = 1;
    let mut setup = Setup::playground(nodes, seed);
    setup.network.duplicate_per_million = 1_000_000;
    // Per peer, a heartbeat round has six messages: two copies of the AppendEntries, and two copies
    // of the response to each.
    let per_round = 6 * setup.nodes.saturating_sub(1).max(1);
    let mean_delay = (setup.network.delay_min + setup.network.delay_max) / 2;
    // Each message is in flight for `mean_delay`, so on average the number in flight is
    // `per_round * mean_delay / heartbeat`. Solve that for the heartbeat interval, but keep the
    // interval at 1 ms or more.
    setup.timing.heartbeat = Span((mean_delay * per_round / messages.max(1)).max(1_000));
    setup
}

/// State hashes after each of the first events of a run, the same on every platform.
fn state_hashes(seed: f64, events: f64) -> Array {
    let count = (events.max(0.0) as u64).min(MAX_HASHED_EVENTS);
    raftwerk_sim::state_hashes(seed.max(0.0) as u64, count)
        .into_iter()
        .map(|hash| JsValue::from(hex(hash)))
        .collect()
}
