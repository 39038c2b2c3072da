//! The web UI: the story, lessons, playground and cluster console.
//!
//! It renders the same view types for simulated and real nodes, and never computes protocol state.
//!
//! The modules are layers, and each uses only those before it: `base`, `model`, `source`,
//! `widgets`, `stage`, `panels`, `pages`, `app`. See `ARCHITECTURE.md`.

mod app;
mod base;
#[cfg(test)]
mod layers;
mod model;
mod pages;
mod panels;
mod source;
mod stage;
#[cfg(test)]
mod style_scopes;
mod widgets;

use crate::base::browser::document;
use widgets::panes;

// `t!` expands to `crate::text::get`.
use base::text;

fn main() {
    let Some(root) = document().and_then(|document| document.get_element_by_id("app")) else {
        return;
    };
    app::media::restore_language();
    panes::restore();
    // Remove the placeholder that is shown while the WebAssembly module loads.
    root.set_inner_html("");
    yew::Renderer::<app::App>::with_root(root).render();
}
