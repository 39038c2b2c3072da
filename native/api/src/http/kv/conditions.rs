//! Conditional request headers (RFC 9110, section 13).
//!
//! A conditional header protects a value, so a write either honors it or is rejected. A value's ETag is
//! the revision that wrote it.

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Response, header};
use axum::response::IntoResponse;
use raftwerk_net::etag::matches_tag;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::HEADER_REVISION;
use raftwerk_wire::problem::ErrorKind;

/// A revision that no key has, so comparing with it always fails.
const NEVER: u64 = u64::MAX;

/// The revision that the key must have for this write, or 0 if it must not exist.
///
/// # Errors
/// The condition cannot be checked.
pub fn revision(headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let both = (
        single_header(headers, &header::IF_MATCH)?,
        single_header(headers, &header::IF_NONE_MATCH)?,
    );
    match both {
        (None, None) => Ok(None),
        (None, Some("*")) => Ok(Some(0)),
        (Some(tag), None) => match tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"')) {
            // An ETag that is not a revision is valid, but never matches.
            Some(tag) if !tag.contains('"') => {
                let number = tag
                    .parse()
                    .ok()
                    .filter(|n: &u64| *n > 0 && n.to_string() == tag);
                Ok(Some(number.unwrap_or(NEVER)))
            }
            _ => Err(bad_condition(
                "If-Match must be a single ETag: the key's revision in double quotes. Nothing was \
                 done",
            )),
        },
        (None, Some(_)) => Err(bad_condition(
            "a write supports only If-None-Match: *, which means that the key must not exist. \
             Nothing was done",
        )),
        (Some(_), Some(_)) => Err(bad_condition(
            "a write takes either If-Match or If-None-Match, not both. Nothing was done",
        )),
    }
}

/// Adds the ETag to a read's response, and applies `If-Match` and `If-None-Match`.
pub fn with_etag(request_headers: &HeaderMap, mut response: Response<Body>) -> Response<Body> {
    let revision = response.headers().get(HEADER_REVISION);
    let revision = revision.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let (true, Some(revision)) = (response.status().is_success(), revision) else {
        return response;
    };
    let tag = format!("\"{revision}\"");
    // Returns `None` if the header is absent. A `strong` comparison rejects weak (`W/`) tags.
    let matches_etag = |name: HeaderName, strong: bool| {
        let mut lists = request_headers.get_all(name).iter().peekable();
        lists.peek()?;
        Some(lists.any(|list| {
            let list = list.to_str().unwrap_or("");
            matches_tag(list, &tag) && !(strong && list.contains("W/"))
        }))
    };
    if matches_etag(header::IF_MATCH, /* strong */ true) == Some(false) {
        let message = format!("the condition does not hold: the key has revision {revision}");
        return ApiError::precondition(message, revision).into_response();
    }
    if matches_etag(header::IF_NONE_MATCH, /* strong */ false) == Some(true) {
        *response.status_mut() = axum::http::StatusCode::NOT_MODIFIED;
        *response.body_mut() = Body::empty();
        response.headers_mut().remove(header::CONTENT_TYPE);
    }
    if let Ok(tag) = HeaderValue::try_from(tag) {
        response.headers_mut().insert(header::ETAG, tag);
    }
    response
}

/// The value of a header that must not be repeated.
fn single_header<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
) -> Result<Option<&'a str>, ApiError> {
    let mut values = headers.get_all(name).iter();
    match (values.next(), values.next()) {
        (None, _) => Ok(None),
        (Some(value), None) => Ok(Some(value.to_str().unwrap_or("").trim())),
        _ => Err(bad_condition(format!(
            "the header {name} was sent twice. Nothing was done"
        ))),
    }
}

fn bad_condition(detail: impl Into<String>) -> ApiError {
    ApiError::new(ErrorKind::BadCondition, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pairs = pairs.iter().map(|(name, value)| {
            (
                HeaderName::from_static(name),
                HeaderValue::from_static(value),
            )
        });
        pairs.collect()
    }

    #[test]
    fn write_condition_is_a_revision_or_rejected() {
        // `expected` is the revision that the key must have, or `None` if the header is rejected.
        for (name, value, expected) in [
            ("if-match", "\"7\"", Some(7)),
            ("if-none-match", "*", Some(0)),
            ("if-match", "\"0\"", Some(NEVER)),
            ("if-match", "\"+7\"", Some(NEVER)),
            ("if-match", "\"other\"", Some(NEVER)),
            ("if-match", "*", None),
            ("if-match", "7", None),
            ("if-match", "W/\"7\"", None),
            ("if-match", "\"7\", \"8\"", None),
            ("if-match", "\"", None),
            ("if-match", "", None),
            ("if-none-match", "\"7\"", None),
        ] {
            let found = revision(&headers(&[(name, value)])).ok();
            assert_eq!(found, expected.map(Some), "{name}: {value}");
        }
        assert_eq!(revision(&HeaderMap::new()).ok(), Some(None));
        assert!(revision(&headers(&[("if-match", "\"7\""), ("if-none-match", "*")])).is_err());
        let mut twice = headers(&[("if-match", "\"7\"")]);
        twice.append(header::IF_MATCH, HeaderValue::from_static("\"8\""));
        assert!(revision(&twice).is_err());
    }
}
