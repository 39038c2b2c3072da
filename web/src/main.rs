//! The web UI: the story, lessons, playground and cluster console.
//!
//! It renders the same view types for simulated and real nodes, and never computes protocol state.
//!
//! `app` owns the state and performs actions. `stage`, `transport`, `timeline` and the panels
//! render it. `driver` owns the simulated history, and `live` the connection to a real cluster.

mod action;
mod app;
mod challenges;
mod checks;
mod cluster;
mod console;
mod course;
mod data;
mod debug_api;
mod display;
mod display_mode;
mod driver;
mod event_list;
mod expandable;
mod explanation;
mod export;
mod figure;
mod figure2;
mod files;
mod frame_loop;
mod help;
mod host;
mod inspector;
mod kv_panel;
mod lanes;
mod lessons;
mod live;
mod logs;
mod media;
mod membership;
mod message;
mod narration;
mod page;
mod palette;
mod panel;
mod panes;
mod playback_controls;
mod ranges;
mod replicas;
mod rules;
mod run_controls;
mod settings;
mod share;
mod shortcuts;
mod size;
mod spacetime;
mod speed;
mod stage;
mod story;
#[cfg(test)]
mod style_scopes;
mod text;
mod timeline;
mod topbar;
mod units;
mod url_state;
mod view_prop;

fn main() {
    let Some(root) = web_sys::window()
        .and_then(|window| window.document())
        .and_then(|document| document.get_element_by_id("app"))
    else {
        return;
    };
    text::restore();
    panes::restore();
    // Remove the placeholder that is shown while the WebAssembly module loads.
    root.set_inner_html("");
    yew::Renderer::<app::App>::with_root(root).render();
}
