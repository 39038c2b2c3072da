//! `?node=N` at a node: the client has chosen the node that it asks, as the page does.
//!
//! A request for one key is passed on to that node, which treats it as that of a client. All others
//! are refused, since their answers may have no end. `observe` relays its stream itself.

use super::local_node::LocalNode;
use super::query::Query;
use super::{Answer, ApiCall};
use crate::limits::{CONNECT, LIST_BYTES, REQUEST};
use axum::body::Body;
use axum::http::{HeaderMap, Method, Request};
use raftwerk_kv::MAX_VALUE_BYTES;
use raftwerk_net::client::{ClientError, Limits};
use raftwerk_net::problem::ApiError;
use raftwerk_net::proxy::{pass_back, passed, take_node};
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_SEQUENCE, HEADER_SESSION};
use raftwerk_wire::problem::ErrorKind;

/// The URL of the node that a request names, unless that is this one.
///
/// # Errors
/// There is no such node, or the request cannot be passed on.
pub fn other_node(node: &LocalNode, request: &Request<Body>) -> Result<Option<String>, ApiError> {
    let (path, query) = (request.uri().path(), request.uri().query());
    let Some(query) = query.filter(|query| query.contains("node")) else {
        return Ok(None);
    };
    // The node that was chosen may pass the request on to a leader of an older version as it came.
    let is_forwarded = request.headers().contains_key(HEADER_FORWARDED);
    if is_forwarded || !path.starts_with("/v1/") || path == "/v1/observe" {
        return Ok(None);
    }
    let chosen = Query::read(query)?.number("node")?;
    let Some(chosen) = chosen.filter(|chosen| *chosen != node.id) else {
        return Ok(None);
    };
    let Some(url) = node.url(chosen) else {
        let why = format!("there is no node {chosen}. Nothing was done");
        return Err(ApiError::new(ErrorKind::NoSuchNode, why));
    };
    if !path.starts_with("/v1/kv/") {
        let me = node.id;
        let why = format!(
            "this is node {me}, not node {chosen}. Nothing was done; send the \
                           request to {url}"
        );
        return Err(ApiError::new(ErrorKind::WrongNode, why));
    }
    Ok(Some(url))
}

/// Passes a request on to the node at this URL, once.
pub async fn ask(node: &LocalNode, url: String, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, MAX_VALUE_BYTES).await?.with_body();
    // Without the parameter, so that a wrong address cannot send it in circles.
    let target = format!("{url}{}{}", call.path(), take_node(call.query())?.1);
    let limits = Limits {
        connect: CONNECT,
        total: REQUEST + CONNECT,
        body: 3 * LIST_BYTES,
    };
    let (method, headers, body) = (
        call.method.clone(),
        passed(&call.headers),
        call.body.clone(),
    );
    let answer = node
        .peers
        .client
        .request(method, &target, headers, body, limits);
    answer.await.map(pass_back).map_err(|error| match error {
        ClientError::NotSent(why) | ClientError::Invalid(why) => {
            let why = format!("cannot reach {url}: {why}. Nothing was done; try another node");
            ApiError::new(ErrorKind::Unreachable, why)
        }
        _ if call.reads() => ApiError::read_timeout(),
        error => unknown(call.path(), &error.to_string()),
    })
}

/// Whether executing a request twice has the same effect as once.
pub fn is_idempotent(method: &Method, path: &str, headers: &HeaderMap) -> bool {
    let has = |name| headers.contains_key(name);
    let renews = method == Method::POST && path.starts_with("/v1/leases/");
    matches!(*method, Method::GET | Method::HEAD)
        || renews
        || (has(HEADER_SESSION) && has(HEADER_SEQUENCE))
}

/// The error if a request for this path may or may not have been executed.
pub fn unknown(path: &str, why: &str) -> ApiError {
    if path.starts_with("/v1/cluster/") {
        ApiError::change_unknown(why)
    } else {
        ApiError::outcome_unknown(why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_and_whole_sessions_do_no_harm_twice() {
        let session = [HEADER_SESSION, HEADER_SEQUENCE];
        for (method, path, headers, harmless) in [
            (Method::GET, "/v1/kv/x", &session[..0], true),
            (Method::PUT, "/v1/kv/x", &[], false),
            (Method::PUT, "/v1/kv/x", &session[..1], false),
            (Method::DELETE, "/v1/kv/x", &session, true),
            (Method::POST, "/v1/leases/7", &[], true),
            (Method::POST, "/v1/leases", &[], false),
            (Method::DELETE, "/v1/leases/7", &[], false),
        ] {
            let header = |name: &&str| (name.parse().unwrap(), 1.into());
            let headers: HeaderMap = headers.iter().map(header).collect();
            assert_eq!(is_idempotent(&method, path, &headers), harmless, "{path}");
        }
    }
}
