//! The API routes that the web console calls.
//!
//! Nodes accept them from another member's page, and the console calls no others. So a missing
//! route fails at once, and not only after a failover.

/// A final slash marks a prefix.
const ROUTES: &[&str] = &[
    "v1/browse",
    "v1/chaos",
    "v1/cluster",
    "v1/cluster/console",
    "v1/cluster/transfer",
    "v1/figures",
    "v1/kv",
    "v1/kv/",
    "v1/leases",
    "v1/leases/",
    "v1/observe",
    "v1/past",
    "v1/ranges",
    "v1/ranges/plan",
    "v1/sessions",
    "v1/sessions/",
    "v1/txn",
    "v1/versions",
    "v3/kv/txn",
    "v3/maintenance/status",
];

/// Whether the console may call `path`, which has no leading slash and may have a query.
#[must_use]
pub fn is_route(path: &str) -> bool {
    let path = path.split_once('?').map_or(path, |(path, _)| path);
    let matches = |route: &&str| path == *route || route.ends_with('/') && path.starts_with(route);
    ROUTES.iter().any(matches)
}
