//! What can be taken out of the page: the picture, the events for other tools, and a line that puts this
//! run into an article.

mod events;
mod logs;
mod menu;
mod picture;
pub mod save;

pub use logs::Colours;
pub use menu::buttons;
pub use picture::{colours, escape};

use crate::look::Look;
use crate::text::t;
use raftwerk_wire::view::{ClusterView, EventView};

/// Most events in a file; the newest stay.
pub const MOST_EVENTS: usize = 20_000;

/// What a person takes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Export {
    /// The picture as a drawing.
    Svg,
    /// The picture as an image.
    Png,
    /// The picture on paper.
    Print,
    /// The events as sentences.
    Text,
    /// The events as data.
    Json,
    /// The events for ShiViz, which draws them as a space-time diagram.
    ShiViz,
    /// A line of HTML that shows this run in an article.
    Frame,
}

/// Saves the picture of a moment, with a sentence above it.
///
/// # Errors
/// Why the browser cannot do it.
pub fn save_picture(
    export: Export,
    view: &ClusterView,
    look: &Look,
    caption: &str,
) -> Result<(), String> {
    let picture = picture::take(view, look, caption).ok_or(t!("export.no-picture"))?;
    match export {
        Export::Png => save::png("raftwerk.png", picture),
        _ => save::text("raftwerk.svg", "image/svg+xml", &picture.svg),
    }
}

/// Saves events, oldest first.
///
/// # Errors
/// Why the browser cannot do it.
pub fn save_events(export: Export, all: &[EventView]) -> Result<(), String> {
    if all.is_empty() {
        return Err(t!("export.no-events").to_string());
    }
    match export {
        Export::Json => save::text("raftwerk.json", "application/json", &events::json(all)),
        Export::ShiViz => save::text("raftwerk-shiviz.log", "text/plain", &events::shiviz(all)),
        _ => save::text("raftwerk.txt", "text/plain", &events::text(all)),
    }
}
