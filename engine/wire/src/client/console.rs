//! The API routes that the web console calls.
//!
//! Nodes accept them from another member's page, and the console calls no others. So a missing
//! route fails at once, and not only after a failover.

use crate::routes::{Pages, Route};

/// Whether the console may call `path`, which has no leading slash and may have a query.
#[must_use]
pub fn is_route(path: &str) -> bool {
    let path = path.split_once('?').map_or(path, |(path, _)| path);
    let route = Route::of("GET", &format!("/{path}"));
    matches!(route.policy().pages, Pages::Console | Pages::Both)
}
