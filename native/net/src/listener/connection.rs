//! Serves one connection: its requests over HTTP/1 or HTTP/2, each admitted by the rules of
//! [`permits`].
//!
//! [`permits`]: super::permits

use super::Protocols;
use super::hangup::Hangup;
use super::parse_errors::{ExplainErrors, Phase};
use super::permits::{ConnectionPermit, ConnectionState, Permits};
use super::policy::{ListenerPolicy, Stream};
use crate::grpc::{self, Code};
use crate::http2;
use crate::limits::{
    FIRST_REQUEST_TIMEOUT, HTTP2_REQUESTS_OF_CONNECTION, LAST_REQUEST, PERMIT_WAIT, REQUEST_HEAD,
    REQUEST_HEAD_BYTES,
};
use crate::problem::ApiError;
use crate::shutdown::{ShutdownPhase, ShutdownPhases, reached};
use crate::tls::Remote;
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use bytes::BytesMut;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::{Service, service_fn};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::watch::EVENT_STREAM;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_util::either::Either;

/// A connection that has to close does so within this time, unless a request is in progress.
const LEAVE: Duration = Duration::from_millis(100);

/// Paths of the cluster itself, of probes and of operators.
const RESERVED: [&str; 11] = [
    "/health",
    "/healthz",
    "/livez",
    "/metrics",
    "/readyz",
    "/v1/chaos",
    "/v1/cluster",
    "/v1/figures",
    "/v1/peer",
    "/v1/propose",
    "/v1/ranges",
];

/// The path of the request with which another node opens a connection for forwarded requests.
pub const FORWARDING_PATH: &str = "/v1/propose";

/// The protocol to which that connection is upgraded.
pub const FORWARDING_PROTOCOL: &str = "raftwerk-propose";

/// All that a port for probes serves.
const PROBES: [&str; 6] = [
    "/health", "/healthz", "/livez", "/metrics", "/readyz", "/version",
];

/// Whether a reserved permit may serve this request.
pub fn is_reserved_for<T>(request: &Request<T>) -> bool {
    let path = request.uri().path();
    let below = |reserved: &str| {
        let rest = path.strip_prefix(reserved);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    request.headers().contains_key(HEADER_FORWARDED) || RESERVED.into_iter().any(below)
}

/// Whether only another node may send this request.
fn is_for_nodes<T>(request: &Request<T>) -> bool {
    matches!(
        request.uri().path(),
        "/v1/cluster/figures" | "/v1/cluster/ids" | "/v1/peer" | "/v1/propose"
    ) || request.headers().contains_key(HEADER_FORWARDED)
}

fn opens_forwarding<T>(request: &Request<T>) -> bool {
    let upgrade = request.headers().get(header::UPGRADE);
    request.uri().path() == FORWARDING_PATH && upgrade.is_some_and(|to| to == FORWARDING_PROTOCOL)
}

/// The header of a stream, without which nginx holds its events back until a buffer is full.
pub const UNBUFFERED: (&str, &str) = ("x-accel-buffering", "no");

/// Marks a response that may go on for ever.
#[derive(Clone, Copy)]
pub struct Endless;

/// The gRPC methods that count as watches: their clients keep them open for as long as they run.
const ENDLESS_CALLS: [&[u8]; 3] = [b"/Watch", b"/Observe", b"/LeaseKeepAlive"];

/// A connection with HTTP/2.
struct Http2<'a> {
    context: &'a Context,
    /// `None`: it serves no gRPC.
    node: Option<Arc<dyn Protocols>>,
}

impl http2::Service for Http2<'_> {
    fn call(&self, head: grpc::Head, requests: grpc::Messages) -> grpc::Responses {
        let Some(node) = self.node.clone() else {
            let why = "this connection does not serve gRPC. Nothing was done; try another member \
                       of the cluster";
            return stream::iter([Err(Code::Unavailable.says(why))]).boxed();
        };
        let Context {
            permits,
            activity,
            remote,
            ..
        } = self.context;
        let is_endless = ENDLESS_CALLS.iter().any(|name| head.path.ends_with(name));
        let responses = node.call(head, remote, requests);
        if !is_endless {
            return responses;
        }
        let permit = permits.begin_stream(activity);
        let hold = move |_: &_| {
            let _held = &permit;
        };
        responses.inspect(hold).boxed()
    }

    fn answer(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        self.context.answer(request).boxed()
    }

    fn most_streams(&self) -> usize {
        let node = self.node.as_ref();
        node.map_or(HTTP2_REQUESTS_OF_CONNECTION, |node| node.most_calls())
    }

    fn most_message_bytes(&self) -> usize {
        let node = self.node.as_ref();
        node.map_or(0, |node| node.most_message_bytes())
    }

    fn set_busy(&self, busy: bool) {
        self.context.activity.set_busy(busy);
    }
}

/// What the requests of one connection share.
struct Context {
    permits: Arc<Permits>,
    activity: Arc<ConnectionState>,
    remote: Arc<Remote>,
    hangup: Hangup,
    /// All permits of clients were taken when it was opened.
    crowded: bool,
    probes_only: bool,
    routes: Router,
    phases: ShutdownPhases,
    /// Another node has upgraded this connection, to forward requests over it.
    forwards: Mutex<Option<OnUpgrade>>,
}

/// Serves a connection until it ends, its permit is needed for another one, or the node stops.
pub async fn connection(
    stream: TcpStream,
    permit: ConnectionPermit,
    policy: ListenerPolicy,
    routes: Router,
    node: Option<Arc<dyn Protocols>>,
    phases: ShutdownPhases,
) {
    let activity = Arc::clone(permit.activity());
    let permits = Arc::clone(permit.permits());
    let Some((stream, remote)) = policy.enter(stream, permit, &phases).await else {
        return;
    };
    let context = Context {
        permits,
        remote,
        hangup: match &stream {
            Either::Left(socket) => socket.hangup(),
            Either::Right(tls) => tls.get_ref().0.hangup(),
        },
        crowded: activity.is_reserved(),
        probes_only: policy.probes_only,
        activity: Arc::clone(&activity),
        routes,
        phases: phases.clone(),
        forwards: Mutex::default(),
    };
    let phase = Phase::default();
    let mut http = Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(if context.crowded {
            FIRST_REQUEST_TIMEOUT
        } else {
            REQUEST_HEAD
        })
        .max_buf_size(REQUEST_HEAD_BYTES)
        // A client that has finished sending may still wait for its answer. Requests that may
        // wait for ever watch for that themselves (`hangup`).
        .half_close(true)
        .serve_connection(
            TokioIo::new(ExplainErrors::new(stream, phase.clone())),
            service_fn(|request| phase.answer(request, |request| context.answer_http1(request))),
        )
        .with_upgrades();
    let (mut connection, mut is_http2) = (Pin::new(&mut http), false);
    let closing = async {
        reached(phases.clone(), ShutdownPhase::Closing).await;
        sleep(LAST_REQUEST).await;
    };
    // Errors are the other side's: it went away or does not speak HTTP.
    tokio::select! {
        ended = connection.as_mut() => is_http2 = ended.is_err_and(|error| error.is_parse_version_h2()),
        () = closing => {
            connection.as_mut().graceful_shutdown();
            drop(connection.await);
        }
        () = activity.dismissed() => {
            connection.as_mut().graceful_shutdown();
            // A request that came at the last moment is finished.
            while timeout(LEAVE, connection.as_mut()).await.is_err() && activity.is_used() {}
        }
    }
    let upgrade = context.forwards().take();
    match (upgrade, node, http.into_parts()) {
        (Some(upgrade), Some(node), _) => node.serve_forwarded(upgrade).await,
        (None, node, Some(parts)) if is_http2 => {
            let socket = parts.io.into_inner().into_inner();
            Box::pin(context.serve_http2(socket, parts.read_buf.into(), node)).await;
        }
        _ => {}
    }
}

impl Context {
    fn forwards(&self) -> MutexGuard<'_, Option<OnUpgrade>> {
        self.forwards.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn serve_http2(
        &self,
        mut socket: Stream,
        mut input: BytesMut,
        node: Option<Arc<dyn Protocols>>,
    ) {
        let has_room = !self.crowded || self.permits.make_room(&self.activity).await;
        let node = node.filter(|_| has_room && !self.probes_only);
        let is_brief = node.is_none();
        if is_brief && !http2::begins_without_call(&mut socket, &mut input).await {
            return;
        }
        let closing = async {
            tokio::select! {
                () = reached(self.phases.clone(), ShutdownPhase::Closing) => {}
                () = self.activity.dismissed() => {}
                // A reserved permit has to be free again soon, and a node that has found its cluster
                // would serve the client better.
                () = sleep(FIRST_REQUEST_TIMEOUT), if is_brief => {}
            }
        };
        let context = self;
        let _ = http2::serve(socket, input, Http2 { context, node }, closing).await;
    }

    /// Answers the one request that a connection with HTTP/1 has at a time.
    async fn answer_http1(
        &self,
        mut request: Request<Incoming>,
    ) -> Result<Response<Body>, Infallible> {
        self.activity.set_busy(true);
        // Only etcd's gateway needs it, and it would cost every other request an allocation.
        if http2::is_cancellable(&request) {
            request.extensions_mut().insert(self.hangup.clone());
        }
        let mut response = self.answer(request.map(Body::new)).await;
        // A WebSocket keeps its permit and is never idle.
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            if has_events(&response) {
                response = response.map(|events| self.hangup.clone().probe(events));
            }
            let watch = is_watch(&response);
            self.activity.set_busy(watch);
            // The next request then goes to a server that stays, and none meets a connection that is just
            // being closed.
            let leaving = *self.phases.borrow() >= ShutdownPhase::Leaving;
            if self.crowded || watch || leaving {
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(header::CONNECTION, close);
            }
        }
        Ok(response)
    }

    async fn answer(&self, mut request: Request<Body>) -> Response<Body> {
        request.extensions_mut().insert(Arc::clone(&self.remote));
        let welcome = !self.activity.is_reserved()
            || is_reserved_for(&request)
            || self.permits.make_room(&self.activity).await;
        let mut response = if !welcome {
            refuse(request).await
        } else if self.probes_only && !PROBES.contains(&request.uri().path()) {
            let why = format!("this port serves only {}", PROBES.join(", "));
            ApiError::new(ErrorKind::NoSuchPath, why).into_response()
        } else if !self.remote.node_routes && is_for_nodes(&request) {
            let why = "only nodes may send this request, on the --listen port and with a peer \
                       certificate if TLS is enabled. Nothing was done";
            ApiError::new(ErrorKind::NodesOnly, why).into_response()
        } else if opens_forwarding(&request) {
            *self.forwards() = Some(hyper::upgrade::on(request));
            let upgrade = [
                (header::CONNECTION, "upgrade"),
                (header::UPGRADE, FORWARDING_PROTOCOL),
            ];
            (StatusCode::SWITCHING_PROTOCOLS, upgrade).into_response()
        } else {
            let routes = TowerToHyperService::new(self.routes.clone());
            let Ok(response) = routes.call(request).await;
            response
        };
        if has_events(&response) {
            let (name, value) = UNBUFFERED;
            let value = HeaderValue::from_static(value);
            response.headers_mut().insert(name, value);
        }
        if is_watch(&response) {
            let permit = self.permits.begin_stream(&self.activity);
            let hold = move |frame| {
                let _held = &permit;
                frame
            };
            response = response.map(|body| Body::new(body.map_frame(hold)));
        }
        response
    }
}

fn is_watch(response: &Response<Body>) -> bool {
    has_events(response) || response.extensions().get::<Endless>().is_some()
}

fn has_events(response: &Response<Body>) -> bool {
    let form = response.headers().get(header::CONTENT_TYPE);
    form.is_some_and(|form| form == EVENT_STREAM)
}

/// Answers 503 after reading the body: an error that arrives while the client is still sending is
/// lost. A long body is not waited for, since this connection uses a permit that is reserved for
/// others.
async fn refuse(request: Request<Body>) -> Response<Body> {
    let body = crate::request_body::read_limited(request.into_body(), 0);
    let _ = timeout(PERMIT_WAIT, body).await;
    ApiError::new(
        ErrorKind::Overloaded,
        "the client connection limit is reached. Nothing was done; try again shortly or use \
         another node",
    )
    .into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_are_kept_for_peers_probes_and_operators() {
        let reserved =
            |path: &str| is_reserved_for(&Request::get(path).body(()).unwrap_or_default());
        for path in [
            "/healthz",
            "/v1/cluster",
            "/v1/cluster/members/3",
            "/v1/peer?x=1",
        ] {
            assert!(reserved(path), "{path}");
        }
        for path in ["/", "/v1/kv/healthz", "/v1/clusters", "/v1/observe"] {
            assert!(!reserved(path), "{path}");
        }
        let passed_on = Request::get("/v1/kv/x")
            .header(HEADER_FORWARDED, "2")
            .body(());
        assert!(passed_on.is_ok_and(|request| is_reserved_for(&request)));
    }
}
