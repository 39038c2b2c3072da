//! The middleware around all routes. It checks requests, limits concurrency, charges responses and adds
//! common headers.

use super::cors;
use crate::auth::login::supervisor;
use crate::console::{observe, stats};
use crate::http::response::HttpResult;
use crate::http::sign_in::{ErrorStyle, Visit};
use crate::http::{audit, checks, node_selection, sign_in, validation};
use crate::limits::{HTTP_REQUESTS, HTTP_REQUESTS_PER_CONNECTION, OPENING_WATCHES};
use crate::options::origin::Origin;
use crate::options::{ApiOptions, NodeInfo, PageFn};
use crate::service::group::GroupHandle;
use crate::service::local_node::LocalNode;
use crate::service::users::Users;
use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, Version, header};
use futures_util::future::BoxFuture;
use raftwerk_channels::metrics::Metrics;
use raftwerk_net::budget::{response, share};
use raftwerk_net::guard::{Guard, record_if_blocked, record_rejection};
use raftwerk_net::limits::{FORWARDED_REQUESTS, QUEUE_WAIT};
use raftwerk_net::listener::{is_relayed, is_reserved_for};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_net::route;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::{HEADER_CLUSTER, HEADER_FORWARDED, HEADER_NODE};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::{self, ClusterId, Freshness, Policy, Route};
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// The middleware's state, and the settings for routes that do not use the store.
pub(crate) struct HttpState {
    node: Arc<LocalNode>,
    users: Arc<Users>,
    metrics: Arc<Metrics>,
    guard: Guard,
    /// `--console-urls`.
    console_urls: Vec<Origin>,
    limits: RequestLimits,
    pub page: Option<PageFn>,
    /// `--lease-reads`, for the OpenAPI document.
    pub lease_reads: bool,
}

/// The middleware that wraps every route.
pub async fn handle(
    state: &HttpState,
    mut request: Request<Body>,
    handler: impl FnOnce(Route, Request<Body>) -> BoxFuture<'static, Response<Body>>,
) -> Response<Body> {
    let route = route::of(request.extensions());
    // Only client requests are timed for the console's charts.
    let is_preflight = request.method() == Method::OPTIONS;
    let is_timed = !is_preflight && stats::is_client_request(&state.node, route, &request);
    let started = is_timed.then(Instant::now);
    observe::restore_headers(route, &mut request);
    let cors_origin =
        cors::take_member_origin(&state.node, &state.console_urls, route, &mut request);
    let error_style = ErrorStyle::of(&request);
    let host_check = check_host(&state.guard, &mut request);
    let wants_challenge = host_check.is_ok() && sign_in::wants_challenge(&request);
    let result = match host_check.and_then(|()| check_cluster(&state.node, route, &request)) {
        Err(error) => Err(error),
        // A CORS preflight needs only the headers that are added below.
        Ok(()) if cors_origin.is_some() && is_preflight => Ok(Response::default()),
        Ok(()) if Visit::of(&request) == Some(Visit::SignOut) => Ok(sign_in::sign_out_page()),
        Ok(()) => admit(state, route, request, handler).await,
    };
    let mut response = result.unwrap_or_else(|error| error_style.render(error));
    // The user wants to sign in with another password, which a browser sends only after a 401.
    if wants_challenge && response.status() == StatusCode::FORBIDDEN {
        *response.status_mut() = StatusCode::UNAUTHORIZED;
    }
    error_style.add_challenge(&mut response);
    let headers = response.headers_mut();
    if let Some(origin) = cors_origin {
        cors::allow(origin, headers);
    }
    // Name the node that served the request. The handler may already have named another node, such
    // as the leader to which it forwarded the request.
    headers
        .entry(HeaderName::from_static(HEADER_NODE))
        .or_insert_with(|| HeaderValue::from(state.node.id.0));
    if route.policy().cluster == ClusterId::Return
        && let Ok(id) = HeaderValue::from_str(&state.node.cluster)
    {
        headers.insert(HEADER_CLUSTER, id);
    }
    if route.is_native() {
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(
            header::X_CONTENT_TYPE_OPTIONS,
            HeaderValue::from_static("nosniff"),
        );
        // Otherwise any page could load a value as an image, with the browser's cached password.
        // Pages that CORS admits are not affected.
        headers.insert(
            "cross-origin-resource-policy",
            HeaderValue::from_static("same-origin"),
        );
    }
    state.metrics.record_response(response.status().as_u16());
    if let Some(started) = started {
        let failed = response.status().is_server_error();
        state
            .node
            .activity
            .record_request(started.elapsed(), failed);
    }
    response
}

/// A request's connection permit and node permit.
type Permits<'a> = (Option<OwnedSemaphorePermit>, SemaphorePermit<'a>);

/// The limits on concurrent requests.
struct RequestLimits {
    /// For client requests.
    requests: Semaphore,
    /// For requests from peers, probes and operators, so that busy clients cannot keep them waiting.
    reserved: Semaphore,
    /// For clients' watches, until they are open.
    watches: Semaphore,
}

/// The permits that a request needs.
struct Queue<'a> {
    permits: &'a Semaphore,
    /// Whether it also needs one of its connection's permits.
    is_limited_per_connection: bool,
}

impl RequestLimits {
    fn new() -> RequestLimits {
        RequestLimits {
            requests: Semaphore::new(HTTP_REQUESTS),
            reserved: Semaphore::new(FORWARDED_REQUESTS as usize),
            watches: Semaphore::new(OPENING_WATCHES),
        }
    }

    /// Returns `None` if the request's route has limits of its own.
    fn queue_for(&self, policy: &Policy, request: &Request<Body>) -> Option<Queue<'_>> {
        if policy.queue == routes::Queue::Own {
            return None;
        }
        let is_watch = policy.queue == routes::Queue::Watches;
        let permits = if is_reserved_for(policy, request.headers()) {
            &self.reserved
        } else if is_watch {
            &self.watches
        } else {
            &self.requests
        };
        Some(Queue {
            permits,
            // Only HTTP/2 requests can run concurrently on one connection.
            is_limited_per_connection: request.version() == Version::HTTP_2 && !is_watch,
        })
    }
}

/// Waits for a request's permits, or returns `None` on timeout.
async fn acquire(queue: Queue<'_>) -> Option<Permits<'_>> {
    let permits = queue.permits;
    let mut connection_permit = None;
    if queue.is_limited_per_connection
        && let Some(permits) = share::requests(HTTP_REQUESTS_PER_CONNECTION)
    {
        connection_permit = Some(match Arc::clone(&permits).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => with_queue_timeout(permits.acquire_owned()).await?,
        });
    }
    match permits.try_acquire() {
        Ok(permit) => Some((connection_permit, permit)),
        Err(_) => Some((
            connection_permit,
            with_queue_timeout(share::capacity().requests.wait_for(permits.acquire())).await?,
        )),
    }
}

/// Boxed, so that the future of a request that need not wait stays small.
fn with_queue_timeout<T, E>(
    permit: impl Future<Output = Result<T, E>>,
) -> impl Future<Output = Option<T>> {
    Box::pin(async { timeout(QUEUE_WAIT, permit).await.ok()?.ok() })
}

fn overloaded() -> ApiError {
    let message =
        "this node has too many requests in progress. Nothing was done; try again shortly";
    Limit::Requests.overloaded(message)
}

/// Checks `Host` and `Origin`. A local proxy's forwarded host only gives a rejected request a second
/// chance, because reads through such a proxy need no `--allowed-hosts`.
fn check_host(guard: &Guard, request: &mut Request<Body>) -> Result<(), ApiError> {
    guard
        .check(request.method(), request.headers())
        .or_else(|_| {
            guard.restore_host(request.headers_mut());
            guard.check(request.method(), request.headers())
        })
        .inspect(|()| record_if_blocked(request.headers()))
        .inspect_err(|error| record_rejection(error, request.headers()))
}

/// Rejects a request for another cluster, whose revisions and leases are meaningless here.
fn check_cluster(node: &LocalNode, route: Route, request: &Request<Body>) -> Result<(), ApiError> {
    let is_exempt = route.policy().cluster == ClusterId::Skip;
    match request.headers().get(HEADER_CLUSTER) {
        Some(id) if *id != *node.cluster && !is_exempt => {
            let message = format!(
                "this node belongs to cluster {}, but the client expected {}: the cluster was \
                 replaced, restored or recovered. Nothing was done; restart the client",
                node.cluster,
                id.to_str().unwrap_or("another")
            );
            Err(ApiError::new(ErrorKind::OtherCluster, message))
        }
        _ => Ok(()),
    }
}

/// The address of a request that counts for its client. Those of nodes, probes and the console's
/// statistics do not, and the etcd API counts its own.
fn client_address(route: Route, request: &Request<Body>) -> Option<IpAddr> {
    let headers = request.headers();
    if route.policy().queue == routes::Queue::Reserved
        || !route.is_native()
        || headers.contains_key(HEADER_FORWARDED)
        || is_relayed(headers)
    {
        return None;
    }
    Some(request.extensions().get::<Arc<Remote>>()?.address.ip())
}

/// Authenticates a request, waits for its permits, validates its parameters and runs its handler.
async fn admit(
    state: &HttpState,
    route: Route,
    mut request: Request<Body>,
    handler: impl FnOnce(Route, Request<Body>) -> BoxFuture<'static, Response<Body>>,
) -> HttpResult {
    let address = client_address(route, &request);
    let count = |caller: Option<&Caller>| {
        if address.is_some() {
            let caller = caller.unwrap_or(&Caller::Anonymous);
            state.node.clients.count_request(caller, address);
        }
    };
    // Authenticate before taking a permit, because password hashing may queue for a long time.
    if state.needs_authentication(route, &request) {
        let authenticated = Box::pin(checks::authenticate(&state.users, route, request)).await;
        request = authenticated.inspect_err(|_| count(None))?;
        count(request.extensions().get());
    } else {
        count(None);
    }
    let mut _permits = None;
    let mut has_waited = false;
    if let Some(queue) = state.limits.queue_for(route.policy(), &request) {
        let mut acquired = pin!(acquire(queue));
        // Await the permits, and note whether they were available at once.
        let acquired = poll_fn(|context| {
            let polled = acquired.as_mut().poll(context);
            has_waited |= polled.is_pending();
            polled
        });
        _permits = Some(acquired.await.ok_or_else(overloaded)?);
    }
    // The caller may have lost its permissions while it waited, so authenticate it again.
    if has_waited && state.needs_authentication(route, &request) {
        request = Box::pin(checks::authenticate(&state.users, route, request)).await?;
    }
    let mut request = validation::check(route, request).await?;
    let target = node_selection::target(&state.node, route, &request)?;
    let entry = audit::open(&state.node.audit, route, &mut request);
    let result = match target {
        // Responses outside `/v1/` are not charged to the memory budget here. The web UI's files
        // are static, and the etcd gateway charges each message itself.
        None if !route.is_native() => Ok(handler(route, request).await),
        None => {
            let is_safe = request.method().is_safe();
            let (response, reservation) = response::scope(pin!(handler(route, request))).await;
            response::charge(response, reservation, is_safe).await
        }
        // `?node=` selects another node.
        Some(target) => Box::pin(node_selection::proxy(&state.node, target, request)).await,
    };
    if let Some(entry) = entry {
        audit::close(&entry, &result);
    }
    result
}

impl HttpState {
    pub fn new(
        main: &GroupHandle,
        users: Arc<Users>,
        options: &ApiOptions,
        info: NodeInfo,
    ) -> HttpState {
        HttpState {
            node: Arc::clone(&main.node),
            users,
            metrics: Arc::clone(&main.local().metrics),
            guard: info.guard,
            console_urls: options.console_urls.clone(),
            limits: RequestLimits::new(),
            page: info.page,
            lease_reads: options.lease_reads,
        }
    }

    fn needs_authentication(&self, route: Route, request: &Request<Body>) -> bool {
        self.node.local_settings.may_require_auth()
            || supervisor::is_from_supervisor(request.headers())
            || route.policy().users == Freshness::Always
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use tokio::task::unconstrained;

    #[test]
    fn forwarded_host_must_be_allowed_only_for_writes() {
        let guard = Guard::new([127, 0, 0, 1].into(), []);
        for (method, host, passes) in [
            ("PUT", "localhost:8080", true),
            ("PUT", "public.example", false),
            ("GET", "public.example", true),
        ] {
            let mut request = Request::builder()
                .method(method)
                .header("host", "127.0.0.1:7878")
                .header("x-forwarded-host", host)
                .header("origin", format!("http://{host}"))
                .body(Body::empty())
                .unwrap();
            assert_eq!(
                check_host(&guard, &mut request).is_ok(),
                passes,
                "{method} {host}"
            );
        }
    }

    #[tokio::test]
    async fn one_connection_gets_a_quarter_of_the_permits() {
        let limits = RequestLimits::new();
        let free = || queued(&limits, "/v1/kv/a").now_or_never().flatten();
        let acquire_all = || {
            unconstrained(share::scope(Default::default(), async {
                Vec::from_iter(std::iter::from_fn(free))
            }))
        };
        let first = acquire_all().await;
        let second = acquire_all().await;
        assert_eq!([first.len(), second.len()], [HTTP_REQUESTS / 4; 2]);
    }

    /// Waits for the permits of an HTTP/2 request.
    fn queued<'a>(limits: &'a RequestLimits, path: &str) -> BoxFuture<'a, Option<Permits<'a>>> {
        let request = Request::builder().uri(path).version(Version::HTTP_2);
        acquire(
            limits
                .queue_for(
                    Route::of("GET", path).policy(),
                    &request.body(Body::empty()).unwrap(),
                )
                .unwrap(),
        )
        .boxed()
    }

    #[tokio::test]
    async fn renewals_and_opening_watches_do_not_wait_for_each_other() {
        let (watch, renewal) = ("/v1/watch", "/v1/leases/7");
        for (burst, other) in [(watch, renewal), (renewal, watch)] {
            let limits = RequestLimits::new();
            let connection = async {
                let mut requests =
                    Vec::from_iter((0..2 * HTTP_REQUESTS).map(|_| queued(&limits, burst)));
                let running = Vec::from_iter(
                    requests
                        .iter_mut()
                        .filter_map(|request| request.now_or_never()),
                );
                assert!(running.len() < requests.len());
                assert!(queued(&limits, other).now_or_never().flatten().is_some());
            };
            unconstrained(share::scope(Default::default(), connection)).await;
        }
    }
}
