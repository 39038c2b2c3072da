//! The one layer around all routes: checks every request, limits how many are in progress, and adds
//! the headers that every answer has.

use super::{Server, accepted, chosen, cors, figures};
use crate::access::supervisor;
use crate::problem::{ApiError, ErrorKind};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, header};
use axum::middleware::Next;
use axum::response::IntoResponse;
use raftwerk_net::listener::is_reserved_for;
use raftwerk_wire::client::HEADER_NODE;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Semaphore;

/// Makes a browser ask for a password.
const BASIC: &str = r#"Basic realm="Raftwerk", charset="UTF-8""#;

/// See the module.
pub async fn layer(
    State(server): State<Arc<Server>>,
    mut request: Request<Body>,
    next: Next,
) -> Response<Body> {
    let api = request.uri().path().starts_with("/v1/");
    let began = figures::is_request_of_client(&server, &request).then(Instant::now);
    let sibling = server.take_sibling_origin(&mut request);
    // A program in a page that brings a token does not want the browser to ask for a password.
    let shown = request.headers().get(header::AUTHORIZATION);
    let has_token = shown.is_some_and(|shown| shown.as_bytes().starts_with(b"Bearer"));
    let checked = server.guard.check(request.method(), request.headers());
    let mut response = match checked {
        Err(error) => error.into_response(),
        Ok(()) if sibling.is_some() && request.method() == Method::OPTIONS => Response::default(),
        Ok(()) => match server.turnstile(&request).try_acquire() {
            Ok(_permit)
                if server.peers.settings.may_need_users()
                    || supervisor::is_from_supervisor(request.headers()) =>
            {
                match Box::pin(server.admit(request)).await {
                    Ok(request) => route(&server, request, next).await,
                    Err(error) => error.into_response(),
                }
            }
            Ok(_permit) => route(&server, request, next).await,
            Err(_) => {
                let why = "this node has too many requests in progress. Nothing was done; try \
                           again shortly";
                ApiError::new(ErrorKind::Overloaded, why).into_response()
            }
        },
    };
    if response.status() == StatusCode::UNAUTHORIZED {
        let scheme = HeaderValue::from_static(if has_token { "Bearer" } else { BASIC });
        response
            .headers_mut()
            .insert(header::WWW_AUTHENTICATE, scheme);
    }
    let headers = response.headers_mut();
    if let Some(origin) = sibling {
        cors::allow(origin, headers);
    }
    // An answer of the leader already names the leader.
    headers
        .entry(HeaderName::from_static(HEADER_NODE))
        .or_insert_with(|| HeaderValue::from(server.id));
    if api {
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(
            header::X_CONTENT_TYPE_OPTIONS,
            HeaderValue::from_static("nosniff"),
        );
    }
    server.metrics.answered(response.status().as_u16());
    if let Some(began) = began {
        let failed = response.status().is_server_error();
        server.metrics.served(began.elapsed(), failed);
    }
    response
}

/// Gives a request to its route, if that uses all of it.
async fn route(server: &Server, request: Request<Body>, next: Next) -> Response<Body> {
    let request = match accepted::check(request).await {
        Ok(request) => request,
        Err(error) => return error.into_response(),
    };
    match chosen::other_node(server, &request) {
        Ok(None) => next.run(request).await,
        Ok(Some(url)) => Box::pin(chosen::ask(server, url, request))
            .await
            .into_response(),
        Err(error) => error.into_response(),
    }
}

impl Server {
    /// Busy clients must not keep peers, probes and operators waiting.
    fn turnstile(&self, request: &Request<Body>) -> &Semaphore {
        if is_reserved_for(request) {
            &self.reserved_requests
        } else {
            &self.requests
        }
    }
}
