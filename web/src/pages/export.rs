//! Exports an image, the events for other tools, or an HTML snippet that embeds the run.

mod events;
mod image;
mod logs;
mod menu;
pub mod print;
pub mod save;

pub use menu::buttons;

use crate::base::text::{UserError, t};
use crate::model::action::Export;
use crate::model::display::DisplayOptions;
use crate::model::transcript::Record;
use raftwerk_wire::view::ClusterView;

/// The maximum number of exported events. The newest are kept.
pub const MAX_EVENTS: usize = 20_000;

/// What an image shows besides the stage, which it copies from the page.
pub struct Subject<'a> {
    /// The cluster with its logs.
    pub view: &'a ClusterView,
    pub display: DisplayOptions,
    /// Whether the nodes are real, whose entries have other labels.
    pub is_live: bool,
    pub caption: String,
}

/// Downloads an image of the current state, with a caption above it.
///
/// # Errors
/// No stage is visible, or the browser blocked the download.
pub fn save_image(export: Export, subject: &Subject) -> Result<(), UserError> {
    let captured = image::capture(subject, image::Medium::File)
        .ok_or_else(|| UserError::new(t!("export.no-picture")))?;
    match export {
        Export::Png => save::png("raftwerk.png", captured),
        _ => save::text("raftwerk.svg", "image/svg+xml", &captured.svg),
    }
}

/// Downloads the events, oldest first.
///
/// # Errors
/// There are no events, or the browser blocked the download.
pub fn save_events(export: Export, records: &[Record]) -> Result<(), UserError> {
    if records.is_empty() {
        return Err(UserError::new(t!("export.no-events")));
    }
    match export {
        Export::Json => save::text("raftwerk.json", "application/json", &events::json(records)),
        Export::ShiViz => save::text(
            "raftwerk-shiviz.log",
            "text/plain",
            &events::shiviz(records),
        ),
        _ => save::text("raftwerk.txt", "text/plain", &events::text(records)),
    }
}
