//! Helpers that know nothing about clusters. Only `browser` uses the DOM.

pub mod browser;
pub mod handle;
pub mod palette;
pub mod text;
pub mod units;
