//! Keeps a browser's `EventSource` reconnecting while its watch cannot be opened.
//!
//! It reconnects after a stream that has ended, but gives up for good after any status except 200.

use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, header};
use futures_util::{StreamExt, stream};
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::routes::{Policy, Reply};
use raftwerk_wire::watch::{EVENT_STREAM, HEADER_LAST_EVENT};

/// A watch request that accepts an event stream.
pub struct EventSource {
    last_event_id: Option<HeaderValue>,
}

impl EventSource {
    pub fn of<T>(policy: &Policy, request: &Request<T>) -> Option<EventSource> {
        if policy.reply != Reply::Events || request.method() != Method::GET {
            return None;
        }
        let headers = request.headers();
        let accept = headers.get(header::ACCEPT)?.to_str().ok()?;
        // A node that proxies the watch needs the status, to try another replica.
        let is_client = !headers.contains_key(HEADER_FORWARDED);
        (is_client && accept.eq_ignore_ascii_case(EVENT_STREAM)).then(|| EventSource {
            last_event_id: headers.get(HEADER_LAST_EVENT).cloned(),
        })
    }

    /// Turns a temporary error into a stream with only an `end` event.
    pub fn respond(self, response: Response<Body>) -> Response<Body> {
        let temporary = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::GATEWAY_TIMEOUT];
        if !temporary.contains(&response.status()) {
            return response;
        }
        let (mut head, problem) = response.into_parts();
        head.status = StatusCode::OK;
        head.headers.remove(header::CONTENT_LENGTH);
        head.headers
            .insert(header::CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
        // By the standard, a stream's first event clears the client's position unless it has an ID.
        let id = self
            .last_event_id
            .map(|id| [b"id: ", id.as_bytes(), b"\n"].concat());
        let start = [&id.unwrap_or_default()[..], b"event: end\ndata: "].concat();
        let event = stream::iter([Ok(Bytes::from(start))])
            .chain(problem.into_data_stream())
            .chain(stream::iter([Ok(Bytes::from_static(b"\n\n"))]));
        Response::from_parts(head, Body::from_stream(event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::problem::ApiError;
    use axum::response::IntoResponse;
    use raftwerk_wire::problem::ErrorKind;
    use raftwerk_wire::routes::Route;

    fn event_source(headers: &[(&str, &str)]) -> Option<EventSource> {
        let mut request = Request::get("/v1/watch?key=a");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        EventSource::of(Route::Watch.policy(), &request.body(()).unwrap())
    }

    #[tokio::test]
    async fn only_a_temporary_error_becomes_an_event() {
        let headers = [("accept", EVENT_STREAM), (HEADER_LAST_EVENT, "main:7")];
        let respond = |error: ApiError| {
            event_source(&headers)
                .unwrap()
                .respond(error.into_response())
        };
        let response = respond(ApiError::stopping());
        assert_eq!(response.status(), StatusCode::OK);
        let body = axum::body::to_bytes(response.into_body(), 1_000)
            .await
            .unwrap();
        let problem = ApiError::stopping().json();
        assert_eq!(body, format!("id: main:7\nevent: end\ndata: {problem}\n\n"));
        for kind in [
            ErrorKind::Unauthenticated,
            ErrorKind::Denied,
            ErrorKind::Compacted,
        ] {
            assert_eq!(respond(ApiError::new(kind, "")).status(), kind.status());
        }
    }

    #[test]
    fn other_clients_and_nodes_keep_the_status() {
        assert!(event_source(&[]).is_none());
        assert!(event_source(&[("accept", "*/*")]).is_none());
        assert!(event_source(&[("accept", EVENT_STREAM), (HEADER_FORWARDED, "2")]).is_none());
    }
}
