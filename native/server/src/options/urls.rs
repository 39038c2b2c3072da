//! Parsers for flags that name a node.

use raftwerk_wire::ids::NodeId;
use std::convert::Infallible;

/// Completes a URL: `host:port`, `:port` and `https://:port` are enough.
#[must_use]
pub fn complete(text: &str) -> String {
    let is_trailing = |ch: char| ch == '/' || ch.is_whitespace();
    let text = text.trim_start().trim_end_matches(is_trailing);
    let (scheme, address) = text.split_once("://").unwrap_or(("http", text));
    match scheme {
        _ if text.is_empty() => String::new(),
        "http" | "https" if address.starts_with(':') => format!("{scheme}://127.0.0.1{address}"),
        _ => format!("{scheme}://{address}"),
    }
}

/// [`complete`] as a clap value parser.
///
/// # Errors
/// None: the URL is checked when it is used.
pub fn url(text: &str) -> Result<String, Infallible> {
    Ok(complete(text))
}

/// A member that is not of the form `ID=URL`.
#[derive(Debug, thiserror::Error)]
#[error("a member must look like 1=http://host:port")]
pub struct InvalidMember;

/// Parses `ID=URL`.
///
/// # Errors
/// Describes the expected format.
pub fn member(text: &str) -> Result<(NodeId, String), InvalidMember> {
    let member = text.split_once('=');
    let member = member.and_then(|(id, url)| Some((id.trim().parse().ok()?, complete(url))));
    member.ok_or(InvalidMember)
}
