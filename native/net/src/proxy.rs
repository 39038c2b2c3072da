//! Passes an HTTP request on to the node that its client has chosen, and the answer back.

use crate::client::Response as Answer;
use crate::problem::ApiError;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, header};
use axum::response::Response;
use raftwerk_wire::problem::ErrorKind;

/// Headers that belong to one connection, or to the name of this server.
const NOT_FORWARDED: [HeaderName; 10] = [
    header::CONNECTION,
    header::CONTENT_LENGTH,
    header::HOST,
    header::ORIGIN,
    header::REFERER,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
    header::EXPECT,
];

/// Takes `node=N` out of a query; the rest begins with `?` unless it is empty.
///
/// # Errors
/// The value is not the number of a node.
pub fn take_node(query: &str) -> Result<(Option<u64>, String), ApiError> {
    let (mut pinned, mut rest) = (None, String::new());
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        if let Some(node) = pair.strip_prefix("node=") {
            let node = node.parse().map_err(|_| {
                ApiError::new(
                    ErrorKind::BadNode,
                    format!("node={node}: expected a numeric node ID"),
                )
            })?;
            pinned = Some(node);
        } else {
            rest.push(if rest.is_empty() { '?' } else { '&' });
            rest.push_str(pair);
        }
    }
    Ok((pinned, rest))
}

/// The headers that go on to the next server, or back to the client.
pub fn passed(headers: &HeaderMap) -> HeaderMap {
    let mut passed = headers.clone();
    for name in NOT_FORWARDED {
        passed.remove(name);
    }
    passed
}

/// The answer of a node, for the client.
pub fn pass_back(answer: Answer) -> Response {
    let mut response = Response::new(Body::from(answer.body));
    *response.status_mut() = answer.status;
    *response.headers_mut() = passed(&answer.headers);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_is_taken_out_of_the_query() {
        for (query, node, rest) in [
            ("", None, ""),
            ("node=3", Some(3), ""),
            ("read=stale&node=2", Some(2), "?read=stale"),
            ("a=1&node=2&b=%26", Some(2), "?a=1&b=%26"),
            ("nodes=2", None, "?nodes=2"),
        ] {
            let (pinned, left) = take_node(query).unwrap();
            assert_eq!((pinned, left.as_str()), (node, rest), "{query}");
        }
        assert!(take_node("node=x").is_err());
    }
}
