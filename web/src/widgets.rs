//! Components that several views share.

pub mod cell;
pub mod colors;
pub mod dropdown;
pub mod expandable;
pub mod lanes;
pub mod panes;
pub mod playback_controls;
pub mod sentence;
pub mod shortcuts;
pub mod size;
pub mod timeline;
pub mod view_prop;
