//! The documented headers. The OpenAPI document, its manual page and CORS all list these.

use super::Inputs;
use super::ValueType::{self, ETag, Number, RangeName, Text};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The request headers that any route takes.
const COMMON: [&str; 3] = ["authorization", "content-type", "raftwerk-cluster"];

/// Conditional headers for caching. A read may ignore them, because a full response is also valid.
pub const CACHE_HEADERS: [&str; 3] = ["if-none-match", "if-modified-since", "if-range"];

/// A response header's name, type, routes and description. A route matches by the start of its
/// method and path, or of its path alone.
type Header = (
    &'static str,
    ValueType,
    &'static [&'static str],
    &'static str,
);

#[rustfmt::skip]
const WITH_REVISION: &[&str] = &["/v1/kv", "/v1/txn", "/v1/leases", "/v1/watch", "/v1/backup", "/v1/sessions"];

#[rustfmt::skip]
const OF_SUCCESS: [Header; 9] = [
    ("Raftwerk-Revision", Number, WITH_REVISION, "The key's revision for a single-key read; otherwise the store revision"),
    ("ETag", ETag, &["/v1/kv/"], "The key's revision, for use with `If-Match`"),
    ("Raftwerk-Node", Number, &["/"], "The responding node"),
    ("Raftwerk-Term", Number, WITH_REVISION, "The responding node's term"),
    ("Raftwerk-Range", RangeName, &["/v1/kv", "/v1/txn", "/v1/leases", "/v1/sessions"], "The range to which the revision belongs, unless that is `main`"),
    ("Raftwerk-Age-Ms", Number, &["get /v1/kv"], "Upper bound on the age of a stale read, if known"),
    ("Raftwerk-Cluster", Text, &["/v1/watch", "/v1/leases"], "Cluster ID, for watches and leases. Send it back to detect a replaced cluster"),
    ("Raftwerk-Lease-Token", Text, &["post /v1/leases"], "With authentication, a bearer token that keeps the granted or renewed lease alive. It survives a password change, unless it stems from the password of `root`"),
    ("Raftwerk-Omitted-Entries", Number, &["/v1/backup"], "Number of possibly committed log entries missing from a backup"),
];

const RETRY_AFTER: Header = (
    "Retry-After",
    Number,
    &["/"],
    "Seconds to wait before retrying",
);

/// The names of all request headers, in lower case.
pub fn of_requests() -> BTreeSet<String> {
    let names = Inputs::all().flat_map(|inputs| inputs.names("header"));
    let names = names.chain(COMMON).chain(CACHE_HEADERS);
    names.map(str::to_ascii_lowercase).collect()
}

/// The names of all response headers, in lower case.
pub fn of_responses() -> BTreeSet<String> {
    all().map(|(name, ..)| name.to_ascii_lowercase()).collect()
}

/// The `headers` of a route's successful response.
pub(super) fn of_success(method: &str, path: &str) -> Value {
    let route = format!("{method} {path}");
    let matches = |start: &&str| path.starts_with(start) || route.starts_with(start);
    let headers = OF_SUCCESS
        .iter()
        .filter(|(_, _, routes, _)| routes.iter().any(matches));
    headers.map(describe).collect()
}

/// The `headers` of an error response.
pub(super) fn of_error() -> Value {
    Value::from_iter([describe(&RETRY_AFTER)])
}

/// The overview's section on response headers, in Markdown.
pub(super) fn manual() -> String {
    let rows = all().map(|(name, .., about)| format!("\n| `{name}` | {about} |"));
    "## Response headers\n\n| Header | Meaning |\n|---|---|".to_string() + &String::from_iter(rows)
}

fn all() -> impl Iterator<Item = Header> {
    OF_SUCCESS.into_iter().chain([RETRY_AFTER])
}

fn describe((name, value_type, _, about): &Header) -> (&'static str, Value) {
    (
        name,
        json!({"description": about, "schema": value_type.schema()}),
    )
}
