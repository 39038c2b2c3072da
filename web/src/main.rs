//! The web UI: the story, lessons, playground and cluster console.
//!
//! It renders the same view types for simulated and real nodes, and never computes protocol state.
//!
//! | Module | Role |
//! |---|---|
//! | `app` | Owns the state, performs actions and lays out the page |
//! | `playground` | Drives the simulated cluster and its history |
//! | `live` | Connects to a real cluster, and holds the console |
//! | `stage` | Draws the nodes, clients and messages |
//! | `panels` | Show logs, events and node details beside the stage |
//! | `ranges` | Shows key ranges and their replicas |
//! | `learn` | The story, lessons and challenges |
//! | `widgets` | Components that several views share |
//! | `export` | Saves a run as an image, a table or a file |
//! | `text` | The message catalog |

mod app;
mod base;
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
