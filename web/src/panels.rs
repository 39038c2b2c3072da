//! The panels beside the stage, each of which shows one aspect of the cluster.

pub mod checks;
pub mod event_list;
pub mod explanation;
pub mod feed;
pub mod figure2;
pub mod inspector;
pub mod kv_panel;
pub mod logs;
pub mod panel;
mod run_controls;
pub mod spacetime;
