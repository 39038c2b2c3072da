//! What the UI shows and what the user can do, as plain data and functions.
//!
//! This layer uses neither Yew nor the DOM, so native tests can check it against simulated runs.

pub mod action;
pub mod announcement;
pub mod answers;
pub mod broken_rules;
pub mod challenges;
#[cfg(test)]
pub(crate) mod claim_tests;
pub mod cluster;
pub mod decisions;
pub mod display;
pub mod entry;
pub mod fired_rules;
pub mod foresight;
pub mod headline;
pub mod lessons;
pub mod live;
pub mod local_view;
pub mod membership;
pub mod message;
pub mod names;
pub mod narration;
pub mod nodes;
pub mod page;
pub mod partition;
pub mod periods;
pub mod reading;
pub mod replicas;
pub mod request;
pub mod setup;
pub mod speed;
pub mod transcript;
