//! Components and formatting helpers that several views share.

pub mod expandable;
pub mod lanes;
pub mod palette;
pub mod panes;
pub mod playback_controls;
pub mod size;
pub mod timeline;
pub mod units;
pub mod view_prop;
