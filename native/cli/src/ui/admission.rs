//! The checks on every request to a server that is not a node: `play`, or the viewer of `check`.

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use raftwerk_api::http::reverse_proxy::take_node;
use raftwerk_api::http::validation;
use raftwerk_api::wrong_method;
use raftwerk_net::budget::share;
use raftwerk_net::guard::Guard;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::Route;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::Semaphore;

const MAX_CONCURRENT_REQUESTS: usize = 256;

/// Rejects cross-origin requests and limits concurrency.
pub fn guarded(routes: Router, address: IpAddr) -> Router {
    let admission = Admission {
        guard: Guard::new(address, []),
        permits: Semaphore::new(MAX_CONCURRENT_REQUESTS),
    };
    routes
        .method_not_allowed_fallback(wrong_method)
        .layer(from_fn_with_state(Arc::new(admission), admit))
}

/// State for the checks that every request must pass.
struct Admission {
    guard: Guard,
    /// Permits for requests in progress.
    permits: Semaphore,
}

async fn admit(
    State(admission): State<Arc<Admission>>,
    mut request: Request,
    next: Next,
) -> Response {
    // Behind a local reverse proxy, check the host that the browser asked for.
    admission.guard.restore_host(request.headers_mut());
    if let Err(error) = admission.guard.check(request.method(), request.headers()) {
        raftwerk_net::guard::record_rejection(&error, request.headers());
        // Clients of the supervisor expect the same error kind for a bad origin and a bad host.
        return ApiError::new(ErrorKind::Forbidden, &error.problem().detail).into_response();
    }
    let Ok(_permit) = admission.permits.try_acquire() else {
        share::capacity().requests.report();
        let message = "too many requests are in progress. Nothing was done; try again shortly";
        return Limit::Requests.overloaded(message).into_response();
    };
    let route = raftwerk_net::route::of(request.extensions());
    let query = request.uri().query().unwrap_or_default();
    // `?node=N` sends a request to one node, but the supervisor serves these two routes itself.
    let has_node_parameter = || !matches!(take_node(query), Ok((None, _other_parameters)));
    if matches!(route, Route::Chaos | Route::Recording) && has_node_parameter() {
        let message = "`raftwerk play` serves this route for all nodes. Nothing was done; omit the node \
             parameter";
        return ApiError::new(ErrorKind::BadParameter, message).into_response();
    }
    match validation::check(route, request).await {
        Ok(request) => next.run(request).await,
        Err(error) => error.into_response(),
    }
}
