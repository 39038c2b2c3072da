//! The content of whole pages and tabs.

pub mod console;
pub mod data;
pub mod export;
pub mod learn;
pub mod ranges;
