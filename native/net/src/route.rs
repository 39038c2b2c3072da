//! Finds each request's route once, and keeps it with the request.
//!
//! This crate reads only the route's policy. What a route is for is the server's business.

use axum::http::{Extensions, Request};
use raftwerk_wire::routes::Route;

/// Finds a request's route, and adds it as an extension.
pub fn classify<T>(request: &mut Request<T>) -> Route {
    let route = Route::of(request.method().as_str(), request.uri().path());
    request.extensions_mut().insert(route);
    route
}

/// The route of the request with these extensions.
///
/// # Panics
/// If the request has not come through the listener.
#[must_use]
pub fn of(extensions: &Extensions) -> Route {
    *extensions
        .get()
        .expect("the listener classifies every request")
}
